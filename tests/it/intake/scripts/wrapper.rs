//! `tocsin alert-on-failure`, and the shim `examples/alert-on-failure`.

mod jobs;
mod pushing;
mod recipe;
mod signals;

use std::path::Path;
use std::process::{Output, Stdio};

use serde_json::{Value, json};
use tokio::process::Command;

use super::ROUTING;
use crate::harness::{Alertmanager, Release, Sink, Tocsin, TocsinBuilder, ago, eventually};

const SHIM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/alert-on-failure");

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
    let mut command = job_command(tocsin, "tocsin");
    command.arg("alert-on-failure").args(arguments);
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
        let mut shim = job_command(&tocsin, SHIM);
        shim.args(start).args(job.split(' ')).output().await.expect("the shim");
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
async fn a_typo_before_the_separator_costs_neither_the_job_nor_a_label() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    // The words before `--`, and the first that is ignored.
    let cases = [
        ("Failed severity=critical", "Failed"),
        ("severity=critical failed", "failed"),
        ("--tocsin.url=http://localhost:1 severity=critical", "--tocsin.url=http://localhost:1"),
        ("severity=critical --http.config.file /etc/passwd", "--http.config.file"),
        ("severity=critical team: db", "team:"),
        ("severity=critical team = db", "team"),
        ("summary=Export has failed severity=critical", "has"),
        ("severity=critical ", ""),
    ];

    for (number, (line, ignored)) in cases.into_iter().enumerate() {
        let mut command = wrapper(&tocsin, &[&format!("Job{number}")]);
        command.args(line.split(' ')).args(["--", "sh", "-c", "exit 3"]);
        let output = command.output().await.expect("the wrapper");

        assert_eq!(output.status.code(), Some(3), "{line}");
        let warning = format!("alert-on-failure: ignoring '{ignored}',");
        assert!(output.stderr.starts_with(warning.as_bytes()), "{output:?}");
        let alerts = tocsin.json(&format!("/api/v2/alerts?filter=alertname=Job{number}")).await;
        assert_eq!(alerts[0]["labels"]["severity"], "critical", "{line}");
    }
}

/// What follows `kubectl exec db --` must not run on this host if kubectl is missing.
#[tokio::test]
async fn a_commands_own_separator_is_not_the_wrappers() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for (line, code, printed) in [
        ("echo a=b", 0, "a=b -- echo local\n"),
        ("Failed /bin/echo", 0, "-- echo local\n"),
        ("team=db missing-kubectl exec db", 127, ""),
        ("/missing/dotenv", 127, ""),
    ] {
        let mut command = wrapper(&tocsin, &["Export"]);
        command.args(line.split(' ')).args(["--", "echo", "local"]);
        let output = command.output().await.expect("the wrapper");
        assert_eq!((output.status.code(), &output.stdout[..]), (Some(code), printed.as_bytes()));
    }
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
        (&["Export", "/dev/null"], 126, "Permission denied"),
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
async fn output_that_is_lost_after_the_resolve_fires_again() {
    let (tocsin, server) = (TocsinBuilder::new(ROUTING).build(), Sink::start().await);
    tocsin.set_file("hold", "");
    let full = std::fs::File::options().write(true).open("/dev/full").expect("a device");
    let job = "(while [ -e ~/hold ]; do sleep 0.1; done; echo rows) &";
    let mut command = wrapper(&tocsin, &["Dump", "sh", "-c", job]);
    command.env("TOCSIN_URL", format!("http://{}", server.address()));
    let mut child = command.stdout(full).stderr(Stdio::null()).spawn().expect("the wrapper");

    server.wait_for(1).await;
    std::fs::remove_file(tocsin.directory().join("hold")).expect("the file");
    assert_eq!(child.wait().await.expect("the wrapper").code(), Some(1));

    let is_firing = |alert: &Value| alert["endsAt"].as_str() > Some(ago(0).as_str());
    assert_eq!(Vec::from_iter(server.accepted().iter().map(is_firing)), [false, true]);
}

/// Python writes its buffered stdout at exit, after the error.
#[tokio::test]
async fn the_error_ends_the_description_whatever_follows_on_stdout() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    run(&tocsin, &["Export", "sh", "-c", "echo the bucket is full >&2; seq 50000; exit 1"]).await;

    let alert = only_alert(&tocsin).await;
    let description = alert["annotations"]["description"].as_str().expect("the output");
    assert!(description.ends_with("\n50000\nthe bucket is full"), "{description}");
    assert_eq!(description.len(), 1_000);
}

#[tokio::test]
async fn the_jobs_arguments_are_not_tocsins_flags() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let job = ["printf", "%s,", "--no-verbose", "--", "--help", ""];
    let output = wrapper(&tocsin, &["Export"]).args(job).output().await.expect("the wrapper");
    assert_eq!(output.stdout, b"--no-verbose,--,--help,,");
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
