//! `examples/alert-on-failure`.

mod recipe;
mod shells;

use std::path::Path;
use std::process::{Output, Stdio};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::ROUTING;
use crate::harness::{Alertmanager, Release, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually};

const WRAPPER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/alert-on-failure");

fn search_path() -> String {
    let binaries = Path::new(env!("CARGO_BIN_EXE_tocsin")).parent().expect("a directory");
    format!("{}:/usr/bin:/bin", binaries.display())
}

/// A command with the environment of a cron job.
fn job_command(tocsin: &Tocsin, program: &str) -> Command {
    let mut command = Command::new(program);
    command
        .env_clear()
        .env("PATH", search_path())
        .env("HOME", tocsin.directory())
        .env("TOCSIN_URL", tocsin.url(""))
        .kill_on_drop(true);
    command
}

fn wrapper(tocsin: &Tocsin, arguments: &[&str]) -> Command {
    let mut command = job_command(tocsin, WRAPPER);
    command.args(arguments);
    command
}

async fn run(tocsin: &Tocsin, arguments: &[&str]) -> Output {
    wrapper(tocsin, arguments).output().await.expect("the wrapper")
}

async fn only_alert(tocsin: &Tocsin) -> Value {
    let mut alerts = tocsin.json("/api/v2/alerts").await;
    assert_eq!(alerts.as_array().map(Vec::len), Some(1), "{alerts}");
    alerts[0].take()
}

#[tokio::test]
async fn a_failure_fires_for_a_year_with_the_end_of_the_output() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let job = r#"seq 50000; printf '\377\000"C:\\new" is full\n'; exit 3"#;
    let output = run(&tocsin, &["Export", "path=~/a, \"b\"", "sh", "-c", job, "not=label"]).await;
    let alone = Command::new("sh").args(["-c", job]).output().await.expect("a shell");
    assert!(output == alone, "{}", String::from_utf8_lossy(&output.stderr));

    let alert = only_alert(&tocsin).await;
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("the host name");
    let labels = json!({ "alertname": "Export", "instance": host.trim(), "path": "~/a, \"b\"" });
    assert_eq!(alert["labels"], labels);
    assert_eq!(alert["annotations"]["summary"], "The job exited with status 3");
    let description = alert["annotations"]["description"].as_str().expect("the output");
    assert!(description.ends_with("\n50000\n\u{fffd}\"C:\\new\" is full"), "{description}");
    assert!(alert["startsAt"].as_str() < Some(ago(-1).as_str()), "{alert}");
    assert!(alert["endsAt"].as_str() > Some(ago(-364 * 86_400).as_str()), "{alert}");
}

/// The lines that 0.10.0 documents.
#[tokio::test]
async fn a_released_line_keeps_its_labels() {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").expect("the host name");
    let labels =
        json!({ "alertname": "ExportFailed", "instance": host.trim(), "severity": "critical" });
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let start = ["ExportFailed", "severity=critical"];

    for job in ["/usr/local/bin/export-orders", "export-orders --all", "false", "-- false"] {
        wrapper(&tocsin, &start).args(job.split(' ')).output().await.expect("the wrapper");
        assert_eq!(only_alert(&tocsin).await["labels"], labels, "{job}");

        let output = wrapper(&tocsin, &start).arg("true").output().await.expect("the wrapper");
        assert!(output.stderr.is_empty() && tocsin.firing("alertname").await.is_empty());
    }
}

#[tokio::test]
async fn a_variable_reaches_the_job_and_a_secret_stays_out_of_the_alert() {
    // The arguments, the labels, what the job prints, and the number of warnings.
    let cases: [(&str, &[&str], &str, usize); 8] = [
        ("ENV=prod team=db --", &["ENV", "team"], ",,0", 0),
        ("-- ENV=prod team=db PGPASSWORD=hunter2", &[], "prod,db,7", 0),
        ("ENV=prod team=db PGPASSWORD=hunter2", &["ENV", "team"], "prod,,7", 2),
        ("SECRET_KEY=hunter2 S3_TOKEN=hunter2", &[], ",,0", 2),
        ("PGPASSWORD=hunter2 env --", &[], ",,7", 1),
        ("PATH=/srv/data", &["PATH"], ",,0", 1),
        ("K8S.POD=a Team=db", &["K8S.POD", "Team"], ",,0", 0),
        ("-- timeout 1h PGPASSWORD=hunter2", &[], "", 0),
    ];
    let job = ["sh", "-c", "printf %s $ENV,$team,${#PGPASSWORD}; exit 1"];
    let tocsin = TocsinBuilder::new(ROUTING).start().await;

    for (number, (line, labels, printed, warnings)) in cases.into_iter().enumerate() {
        let mut command = wrapper(&tocsin, &[&format!("Job{number}")]);
        let output = command.args(line.split(' ')).args(job).output().await.expect("the wrapper");
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(String::from_utf8_lossy(&output.stdout), printed, "{line}");
        assert_eq!(errors.matches("=VALUE -- COMMAND").count(), warnings, "{line}: {errors}");
        assert!(warnings == 0 || !errors.contains("hunter2"), "{errors}");

        let alerts = tocsin.json(&format!("/api/v2/alerts?filter=alertname=Job{number}")).await;
        let mut names: Vec<_> = alerts[0]["labels"].as_object().expect(line).keys().collect();
        names.retain(|name| !["alertname", "instance"].contains(&name.as_str()));
        assert_eq!(names, labels, "{line}");
        assert!(!alerts.to_string().contains("hunter2"), "{alerts}");
    }
}

#[tokio::test]
async fn a_label_that_looks_like_a_secret_is_sent_with_a_warning() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let output = run(&tocsin, &["Renew", "TOKEN_TYPE=api", "--", "false"]).await;

    assert!(String::from_utf8_lossy(&output.stderr).contains("TOKEN_TYPE is a label"));
    assert_eq!(tocsin.firing("TOKEN_TYPE").await, ["api"]);
}

#[tokio::test]
async fn a_success_resolves_only_its_own_hosts_failure() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    run(&tocsin, &["Export", "false"]).await;
    run(&tocsin, &["Export", "instance=other", "false"]).await;
    assert_eq!(tocsin.firing("instance").await.len(), 2);

    let output = run(&tocsin, &["Export", "--", "sh", "-c", "echo out; echo err >&2"]).await;
    assert!(output.status.success());
    assert_eq!([output.stdout, output.stderr], [b"out\n", b"err\n"]);
    assert_eq!(tocsin.firing("instance").await, ["other"]);
}

#[tokio::test]
async fn a_job_that_is_missing_or_killed_has_failed() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for (arguments, code, text) in [
        (&["Export", "/missing/a=b"][..], 127, "/missing/a=b"),
        (&["Export", "--"], 2, "Usage"),
        (&["Export", "sh", "-c", "echo started; kill -9 $$"], 137, "started"),
    ] {
        assert_eq!(run(&tocsin, arguments).await.status.code(), Some(code));
        let alert = only_alert(&tocsin).await;
        assert!(alert["annotations"]["description"].to_string().contains(text), "{alert}");
    }
}

#[tokio::test]
async fn a_job_whose_output_cannot_be_written_has_failed() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let full = std::fs::File::options().write(true).open("/dev/full").expect("a device");
    let mut command = wrapper(&tocsin, &["Dump", "echo", "rows"]);
    let status = command.stdout(full).stderr(Stdio::null()).status().await.expect("the wrapper");

    assert_eq!(status.code(), Some(1));
    assert_eq!(tocsin.firing("alertname").await, ["Dump"]);
}

#[tokio::test]
async fn the_output_and_status_are_passed_on_while_tocsin_is_down() {
    let tocsin = TocsinBuilder::new(ROUTING).build();
    std::fs::create_dir_all(tocsin.directory().join(".config/amtool")).expect("a directory");
    tocsin.set_file(".config/amtool/config.yml", "timeout: 1s");

    let socket = format!("unix:{}", tocsin.socket().display());
    for (code, url) in [(0, tocsin.url("")), (3, socket)] {
        let mut command =
            wrapper(&tocsin, &["Export", "sh", "-c", &format!("echo out; exit {code}")]);
        let output = command.env("TOCSIN_URL", &url).output().await.expect("the wrapper");
        assert_eq!((output.status.code(), &output.stdout[..]), (Some(code), &b"out\n"[..]));
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains("could not push Export") && errors.contains(&url), "{errors}");
    }
}

#[tokio::test]
async fn the_push_is_retried_until_tocsin_is_back_despite_a_signal() {
    let mut tocsin = TocsinBuilder::new(ROUTING).start().await;
    let socket = format!("unix:{}", tocsin.socket().display());
    for (name, url) in [("Port", tocsin.url("")), ("Socket", socket)] {
        tocsin.stop().await;
        let mut command = wrapper(&tocsin, &[name, "false"]);
        command.env("TOCSIN_URL", url).stderr(Stdio::piped()).process_group(0);
        let mut job = command.spawn().unwrap();
        let mut errors = BufReader::new(job.stderr.take().expect("a pipe")).lines();
        let warning = errors.next_line().await.unwrap().expect("a warning");
        assert!(warning.contains("retrying"), "{warning}");
        let group = format!("-{}", job.id().expect("a process"));
        let signal = Command::new("kill").args(["-TERM", "--", &group]).status().await;
        assert!(signal.expect("kill").success());

        tocsin.start().await;
        assert_eq!(errors.next_line().await.unwrap(), None);
    }
    assert_eq!(tocsin.firing("alertname").await, ["Port", "Socket"]);
}

#[tokio::test]
async fn a_503_is_retried_and_a_rejection_is_not() {
    let (tocsin, server) = (TocsinBuilder::new(ROUTING).build(), Sink::start().await);
    let is_first = std::cell::Cell::new(true);
    server.set_handler(move |request| {
        Reply::Status(if !request.alerts().is_empty() && is_first.take() { 503 } else { 400 })
    });

    let mut command = wrapper(&tocsin, &["Export", "false"]);
    command.env("TOCSIN_URL", format!("http://{}", server.address())).output().await.unwrap();
    assert_eq!(server.count(), 2);
}

/// A script that resolves `BackupOk` when it fails must still be reported missing.
#[tokio::test]
async fn a_success_counts_as_the_expected_alert_only_with_count_resolved() {
    let entries = "expected_alerts:
- {name: any, matchers: [alertname=Export], within: 1h, count_resolved: true}
- {name: firing, matchers: [alertname=Export], within: 1h}";
    let builder = TocsinBuilder::new(ROUTING).file("tocsin.yml", entries.replace("1h", "1s"));
    let tocsin = builder.flag("--config.file=tocsin.yml").start().await;
    let are_missing = || async { (tocsin.firing("expected").await.len() == 2).then_some(()) };
    eventually("both are missing", are_missing).await;
    tocsin.set_file("tocsin.yml", entries);
    assert_eq!(tocsin.reload().await.0, 200);

    run(&tocsin, &["Export", "true"]).await;
    assert_eq!(tocsin.firing("expected").await, ["firing"]);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn alertmanager_pages_for_each_failure_and_resolves_it() {
    let pager = Sink::start().await;
    let config = format!(
        "route: {{receiver: a, group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: a, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
        pager.address()
    );
    let alertmanager = Alertmanager::start(Release::Newest, &config).await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;

    run(&tocsin, &["Export", "true"]).await;
    let runs = [("false", "firing"), ("true", "resolved"), ("false", "firing")];
    for (index, (job, status)) in runs.into_iter().enumerate() {
        run(&tocsin, &["Export", job]).await;
        let body = eventually(status, || async { pager.bodies().into_iter().nth(index) }).await;
        assert_eq!(body["status"], status);
    }

    let check = tocsin.printed(&["check", "--forwarding"]).await;
    assert!(check.starts_with("Forwarding works") && !check.contains("Export"), "{check}");
}
