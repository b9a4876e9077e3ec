//! The jobs in `jobs.yml`: tocsin shows them, and remembers their runs.

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{Sink, TocsinBuilder, binary, eventually};

/// A `jobs.yml` with a name and a `within` for each job. The name is also its `alertname`.
fn jobs_yml(jobs: &[(&str, &str)]) -> String {
    let entries = jobs.iter().map(|(name, within)| {
        let matcher = format!("alertname={name}");
        json!({ "name": name, "matchers": [matcher], "count_resolved": true, "within": within })
    });
    json!({ "expected_alerts": Value::from_iter(entries) }).to_string()
}

fn forwarder(alertmanager: &Sink, jobs: &[(&str, &str)]) -> TocsinBuilder {
    let builder = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()]);
    builder.file("jobs.yml", jobs_yml(jobs)).flag("--config.file=jobs.yml")
}

#[tokio::test]
async fn adding_a_backup_keeps_the_jobs() {
    let alertmanager = Sink::start().await;
    let mut tocsin = forwarder(&alertmanager, &[("prune", "1s")]).start().await;
    alertmanager.wait_for(1).await;
    tocsin.stop().await;

    tocsin.set_file("fallback.yml", "{route: {receiver: backup}, receivers: [{name: backup}]}");
    tocsin.set_file("tocsin.yml", &jobs_yml(&[("export", "1s")]));
    let files = ["fallback", "tocsin", "jobs"].map(|name| format!("--config.file={name}.yml"));
    tocsin.set_flags(&files.each_ref().map(String::as_str));
    tocsin.start().await;
    eventually("both jobs are missing", || async {
        let mut missing = tocsin.firing("expected").await;
        missing.sort();
        (missing == ["export", "prune"]).then_some(())
    })
    .await;

    // The baseline of a replay has every file.
    for file in &files {
        eventually(file, || async {
            let mut replay = Command::new(binary());
            replay.args(["replay", file.as_str()]).current_dir(tocsin.directory());
            let error = replay.output().await.expect("the binary").stderr;
            String::from_utf8_lossy(&error).contains("is the running config").then_some(())
        })
        .await;
    }

    tocsin.set_file("tocsin.yml", &jobs_yml(&[("prune", "1h")]));
    let (status, error) = tocsin.reload().await;
    assert!(status == 500 && error.contains("jobs.yml:1:"), "{error}");
    assert!(error.contains("already in use at tocsin.yml:1:"), "{error}");
}
