//! `tocsin alert-on-failure`, and the shim `examples/alert-on-failure`.

mod jobs;
mod pushing;
mod recipe;
mod signals;
mod spool;

use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::{Child, Command};

use super::ROUTING;
use crate::harness::{Alertmanager, Release, Sink, Tocsin, TocsinBuilder, ago, binary, eventually};

const SHIM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/alert-on-failure");

fn search_path() -> String {
    let binary = binary();
    let binaries = Path::new(&binary).parent().expect("a directory");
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

/// Returns the wrapper's stderr up to `text`.
async fn read_until(wrapper: &mut Child, text: &str) -> String {
    let stderr = wrapper.stderr.as_mut().expect("a pipe");
    let mut read = String::new();
    while !read.ends_with(text) {
        let byte = stderr.read_u8().await;
        read.push(byte.unwrap_or_else(|_| panic!("no {text:?} in {read:?}")).into());
    }
    read
}

#[tokio::test]
async fn a_failure_fires_for_a_year_without_the_output() {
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
    let description = alert["annotations"]["description"].as_str().expect("a description");
    let (duration, place) = description.split_once("s. ").expect(description);
    assert!(duration.starts_with("It ran for "), "{description}");
    assert_eq!(
        place,
        "Look for its output in cron's mail, the systemd journal or the container's log."
    );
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
async fn the_alert_says_where_stderr_went() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for (target, place) in [("log", "/log on its host."), ("/dev/null", "stderr was discarded.")] {
        let line = format!("cd; tocsin alert-on-failure Export false 2>{target}");
        job_command(&tocsin, "sh").args(["-c", &line]).status().await.expect("a shell");

        let description = only_alert(&tocsin).await["annotations"]["description"].take();
        assert!(description.as_str().is_some_and(|text| text.ends_with(place)), "{description}");
    }
}

#[tokio::test]
async fn no_output_argument_or_variable_reaches_the_alert() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let lines: [&[&str]; 6] = [
        &["--", "sh", "-c", "echo postgres://app:hunter2@db >&2; exit 1"],
        &["--", "sh", "-xc", "false --token hunter2"],
        &["--", "sh", "-c", "echo row hunter2; exit 2"],
        &["--", "mysqldump -phunter2 shop"],
        &["--", "timeout", "1h", "PGPASSWORD=hunter2", "true"],
        &["MYSQL_PWD=hunter2", "false"],
    ];
    for line in lines {
        wrapper(&tocsin, &["Export"]).args(line).output().await.expect("the wrapper");
        let alert = only_alert(&tocsin).await;
        assert!(!alert.to_string().contains("hunter2"), "{alert}");
        run(&tocsin, &["Export", "true"]).await;
    }
}

#[tokio::test]
async fn include_stderr_adds_its_last_bytes_and_no_stdout() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let job = ["--", "sh", "-c", r"seq 50000 >&2; printf '\377\000 full\n' >&2; echo row; exit 1"];
    for start in [
        ["--include-stderr", "Export", "team=db"],
        ["Export", "--include-stderr", "team=db"],
        ["Export", "team=db", "--include-stderr"],
    ] {
        wrapper(&tocsin, &start).args(job).output().await.expect("the wrapper");

        let alert = only_alert(&tocsin).await;
        let description = alert["annotations"]["description"].as_str().expect("a description");
        let (_, stderr) = description.split_once("Its stderr ends with:\n").expect(description);
        assert!(stderr.ends_with("\n50000\n\u{fffd} full"), "{description}");
        assert_eq!((stderr.len(), &alert["labels"]["team"]), (1_000, &json!("db")));
        run(&tocsin, &["Export", "team=db", "true"]).await;
    }
}

#[tokio::test]
async fn without_a_separator_an_uppercase_assignment_is_only_a_variable() {
    // The arguments, the labels, and what the job prints.
    let cases: [(&str, &[&str], &str); 5] = [
        ("ENV=prod team=db --", &["ENV", "team"], ",,set"),
        ("-- ENV=prod team=db DAY=1", &[], "prod,db,1"),
        ("ENV=prod team=db DAY=1", &["team"], "prod,,1"),
        ("DAY=1 env --", &[], ",,1"),
        ("K8S.POD=a Team=db", &["K8S.POD", "Team"], ",,set"),
    ];
    let job = ["sh", "-c", "printf %s $ENV,$team,$DAY; exit 1"];
    let tocsin = TocsinBuilder::new(ROUTING).start().await;

    for (number, (line, labels, printed)) in cases.into_iter().enumerate() {
        let mut command = wrapper(&tocsin, &[&format!("Job{number}")]);
        command.env("DAY", "set").args(line.split(' ')).args(job);
        let output = command.output().await.expect("the wrapper");
        assert_eq!([&output.stdout[..], &output.stderr[..]], [printed.as_bytes(), &[]], "{line}");

        let alerts = tocsin.json(&format!("/api/v2/alerts?filter=alertname=Job{number}")).await;
        let mut names: Vec<_> = alerts[0]["labels"].as_object().expect(line).keys().collect();
        names.retain(|name| !["alertname", "instance"].contains(&name.as_str()));
        assert_eq!(names, labels, "{line}");
    }
}

/// What follows `kubectl exec db --` must not run on this host if kubectl is missing.
#[tokio::test]
async fn the_first_word_that_is_no_assignment_is_the_command() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    for (line, hint) in [
        ("missing-lxc exec db --env HOME=/root", "must be on PATH"),
        ("severity:critical lxc exec db", "cannot run 'severity:critical'"),
        ("Failed severity=critical", "Usage"),
        ("/missing/dotenv", "No such file"),
        ("-- cd /srv", "-- bash -c"),
    ] {
        let mut command = wrapper(&tocsin, &["Export"]);
        command.args(line.split(' ')).args(["--", "echo", "local"]);
        let output = command.output().await.expect("the wrapper");

        assert_eq!((output.status.code(), &output.stdout[..]), (Some(127), &b""[..]), "{line}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(hint), "{output:?}");
        assert_eq!(tocsin.firing("alertname").await, ["Export"], "{line}");
        run(&tocsin, &["Export", "true"]).await;
    }
}

/// The job's host has a clock that is 10m ahead.
#[tokio::test]
async fn a_success_from_the_future_does_not_fire() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let resolve = json!([{ "labels": { "alertname": "Export" }, "endsAt": ago(-540) }]);
    let push = tocsin.request(reqwest::Method::POST, "/api/v2/alerts").json(&resolve);
    let response = push.header("user-agent", "tocsin/0.14.0 (job)").send().await;

    assert_eq!(response.expect("a response").status(), 200);
    assert_eq!(tocsin.firing("alertname").await, [""; 0]);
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
        (&["Export", "/missing/a=b"][..], 127, "127 (a command was not found)"),
        (&["Export", "/dev/null"], 126, "126 (a command cannot be run)"),
        (&["Export", "--"], 2, "status 2"),
        (&["Export", "sh", "-c", "kill -9 $$"], 137, "137 (killed by SIGKILL)"),
    ] {
        assert_eq!(run(&tocsin, arguments).await.status.code(), Some(code));
        let alert = only_alert(&tocsin).await;
        assert!(alert["annotations"]["summary"].to_string().contains(text), "{alert}");
    }
}

#[tokio::test]
async fn the_jobs_arguments_are_not_tocsins_flags() {
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let job = ["printf", "%s,", "--include-stderr", "--", "--help", ""];
    let output = wrapper(&tocsin, &["Export"]).args(job).output().await.expect("the wrapper");
    assert_eq!(output.stdout, b"--include-stderr,--,--help,,");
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
