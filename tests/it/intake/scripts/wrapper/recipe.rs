//! The parts of the recipe for cron jobs that depend on what a site already has.

use tokio::process::Command;

use super::{ROUTING, only_alert, run};
use crate::docs::markdown::{Page, read};
use crate::harness::{Release, Sink, Tocsin, TocsinBuilder, eventually};

/// The last version of `file` that the page shows.
fn block(file: &str) -> String {
    let mut blocks = Page::section("docs/setup.md#8-watch-a-cron-job").blocks.into_iter();
    blocks.rfind(|block| block.text.starts_with(&format!("# {file}"))).expect(file).text
}

/// Runs the line of the crontab, with another `timeout` and another job.
async fn run_line(tocsin: &Tocsin, timeout: &str, job: &str) {
    let crontab = block("/etc/cron.d/export");
    let (_, line) = crontab.split_once("alert-on-failure").expect("the wrapper");
    let line = line.replace("timeout", timeout).replace("/usr/local/bin/export-orders", job);
    run(tocsin, &line.split_whitespace().collect::<Vec<_>>()).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn beside_a_backup_both_alerts_are_routed_to_the_pager() {
    let backup = Sink::start().await;
    let config = read("examples/compose/tocsin/fallback.yml")
        .replace("hooks.example.org", &backup.address().to_string());
    let entry = block("/etc/tocsin/jobs.yml").replace("27h", "1s");
    let tocsin = TocsinBuilder::new(&config)
        .file("tocsin.yml", read("examples/compose/tocsin/tocsin.yml") + &entry)
        .flag("--config.file=tocsin.yml")
        .start()
        .await;
    run_line(&tocsin, "timeout", "false").await;
    eventually("the job is missing", || async { tocsin.firing("expected").await.pop() }).await;

    // A route without a receiver would inherit chat.
    let rest = "    - {matchers: [severity=critical], receiver: on-call}
  receiver: chat
receivers: [{name: chat}, {name: on-call}]";
    tocsin.set_file("site.yml", &(block("alertmanager.yml") + rest));

    let alerts = tocsin.json("/api/v2/alerts").await;
    for alert in [&alerts[0], &alerts[1]] {
        let labels = alert["labels"].as_object().expect("two alerts");
        let output = Command::new(Release::Newest.amtool())
            .args(["config", "routes", "test", "--config.file=site.yml", "--tree"])
            .args(labels.iter().map(|(name, value)| format!("{name}={value}")))
            .current_dir(tocsin.directory())
            .output()
            .await
            .expect("amtool");
        let tree = String::from_utf8_lossy(&output.stdout);
        assert!(tree.contains(r#"source="cron""#) && tree.ends_with("\non-call\n"), "{output:?}");
    }
}

/// That `timeout` spares a hung job's children, and passes on a signal handler's status 0.
#[tokio::test]
#[ignore = "needs busybox"]
async fn the_first_run_with_busyboxs_timeout_fires() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    run_line(&tocsin, "busybox timeout", "true").await;

    let alert = only_alert(&tocsin).await;
    assert_eq!(alert["annotations"]["summary"], "The job exited with status 1");
}

#[tokio::test]
async fn alert_expire_clears_a_retired_job_on_a_forwarder() {
    let alertmanager = Sink::start().await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]).start().await;
    run_line(&tocsin, "timeout", "false").await;
    only_alert(&tocsin).await;

    let output = tocsin.command(&["alert", "expire", "ExportFailed"]).await;
    assert!(tocsin.firing("alertname").await.is_empty(), "{output:?}");
}
