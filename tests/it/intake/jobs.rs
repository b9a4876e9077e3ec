//! The jobs in `jobs.yml`: tocsin shows them, and remembers their runs.

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{Sink, Tocsin, TocsinBuilder, binary, eventually, wait_for_check};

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

/// Pushes what `alert-on-failure` does after a run.
async fn report_run(tocsin: &Tocsin, name: &str, has_failed: bool) {
    let ends_at = if has_failed { "2100-01-01T00:00:00Z" } else { "2000-01-01T00:00:00Z" };
    let alert = json!([{ "labels": { "alertname": name }, "endsAt": ends_at }]);
    assert_eq!(tocsin.push(&alert).await, Ok(200));
}

async fn listed(tocsin: &Tocsin) -> Value {
    tocsin.json("/api/v1/queues").await["data"]["expectedAlerts"].take()
}

#[tokio::test]
async fn the_check_names_the_jobs_that_are_overdue_or_have_matched_nothing() {
    let alertmanager = Sink::start().await;
    let jobs = [("export", "27h"), ("mistyped", "27h"), ("stopped", "1s")];
    let tocsin = forwarder(&alertmanager, &jobs).start().await;
    report_run(&tocsin, "export", true).await;
    report_run(&tocsin, "stopped", false).await;

    let line = "! Jobs           3 watched; overdue: stopped; no run seen yet: mistyped\n";
    let parts = [line, "Forwarding works, with warnings", "! Senders", "see Jobs", "cron line"];
    wait_for_check(&tocsin, 0, &parts).await;
    tocsin.wait_for_log(&["expected_alerts is overdue", "stopped"]).await;
    let output = tocsin.command(&["check", "--forwarding"]).await;
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains(line), "{output:?}");

    let rows = listed(&tocsin).await;
    let row = |index: usize| json!([rows[index]["failed"], rows[index]["overdue"]]);
    assert_eq!(
        json!([row(0), row(1), row(2)]),
        json!([[true, false], [null, false], [false, true]])
    );

    tocsin.set_file("jobs.yml", &jobs_yml(&jobs[..1]));
    assert_eq!(tocsin.reload().await.0, 200);
    let text = tocsin.printed(&["check", "--forwarding"]).await;
    assert!(text.starts_with("Forwarding works\n"), "{text}");
    assert!(text.contains("✓ Jobs           1 watched, none overdue\n"), "{text}");
}

#[tokio::test]
async fn a_missing_alert_marks_senders_and_gets_no_advice_about_cron() {
    let alertmanager = Sink::start().await;
    let entry = "expected_alerts: [{name: eu, matchers: [alertname=Watchdog], within: 1s}]";
    let tocsin = forwarder(&alertmanager, &[]).file("jobs.yml", entry).start().await;

    let parts = ["! Senders", "overdue: eu; not arrived yet: eu", "sender runs"];
    let text = wait_for_check(&tocsin, 0, &parts).await;
    assert!(!text.contains("cron") && !text.contains(" job"), "{text}");
    let output = tocsin.command(&["check", "--forwarding"]).await;
    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn expiring_a_jobs_alert_is_no_run_but_adding_its_resolve_is() {
    let alertmanager = Sink::start().await;
    let tocsin = forwarder(&alertmanager, &[("export", "27h")]).start().await;
    report_run(&tocsin, "export", true).await;
    let mut failed = listed(&tocsin).await;
    assert_eq!(failed[0]["firing"], true);

    assert_eq!(tocsin.printed(&["alert", "expire", "export"]).await, "1 alerts resolved\n");
    failed[0]["firing"] = false.into();
    assert_eq!(listed(&tocsin).await, failed);

    tocsin.printed(&["alert", "add", "export", "--end=-1m"]).await;
    assert_eq!(listed(&tocsin).await[0]["failed"], false);
}

#[tokio::test]
async fn a_job_has_failed_while_any_of_its_alerts_fires() {
    let alertmanager = Sink::start().await;
    let tocsin = forwarder(&alertmanager, &[("dump", "27h")]).start().await;
    let dump = async |database: &str, job: &str| {
        let mut command = Command::new(binary());
        command.args(["alert-on-failure", "dump", database, "--", job]);
        command.env("TOCSIN_URL", tocsin.url("")).output().await.expect("the wrapper");
        listed(&tocsin).await[0]["failed"].take()
    };

    assert_eq!(dump("db=orders", "false").await, true);
    assert_eq!(dump("db=users", "true").await, true);
    assert_eq!(dump("db=orders", "true").await, false);
}

#[tokio::test]
async fn explain_says_that_a_job_is_overdue() {
    let alertmanager = Sink::start().await;
    let tocsin = forwarder(&alertmanager, &[("export", "27h"), ("prune", "1s")]).start().await;
    let explain = async |name| {
        Vec::from_iter(tocsin.printed(&["explain", name]).await.split_whitespace()).join(" ")
    };
    for name in ["export", "prune"] {
        report_run(&tocsin, name, false).await;
    }

    let text = eventually("the job is overdue", || async {
        Some(explain("prune").await).filter(|text| text.contains("The job prune is overdue"))
    })
    .await;
    assert!(!text.contains("healthy"), "{text}");
    assert!(explain("export").await.contains("A healthy job"));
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

fn stored(tocsin: &Tocsin) -> Value {
    let text = std::fs::read(tocsin.directory().join("data/expected_alerts.json"));
    serde_json::from_slice(&text.unwrap_or_default()).unwrap_or_default()
}

/// Waits until the file has `value` at `pointer`, and expects the jobs to be the same after a crash.
async fn assert_survives_a_crash(tocsin: &mut Tocsin, pointer: &str, value: Value) {
    let has_value = || *stored(tocsin).pointer(pointer).unwrap_or(&Value::Null) == value;
    eventually(pointer, || async { has_value().then_some(()) }).await;

    let before = listed(tocsin).await;
    tocsin.crash_and_restart().await;
    let mut after = listed(tocsin).await;
    for (index, job) in after.as_array_mut().expect("a list").iter_mut().enumerate() {
        // A run may have been lost, so a job that has run can be due later.
        let was_due_at = &before[index]["dueAt"];
        if !job["lastRunAt"].is_null() && job["dueAt"].as_str() > was_due_at.as_str() {
            job["dueAt"] = was_due_at.clone();
        }
    }
    assert_eq!(after, before, "{pointer}");
}

#[tokio::test]
async fn each_change_of_a_job_survives_a_crash() {
    let alertmanager = Sink::start().await;
    let tocsin = &mut forwarder(&alertmanager, &[("export", "27h")]).start().await;
    assert_survives_a_crash(tocsin, "/export/missing", json!(false)).await;

    for has_failed in [false, true, false] {
        report_run(tocsin, "export", has_failed).await;
        assert_survives_a_crash(tocsin, "/export/lastFailed", json!(has_failed)).await;
    }

    let reload = async |tocsin: &Tocsin, text: &str| {
        tocsin.set_file("jobs.yml", text);
        assert_eq!(tocsin.reload().await.0, 200);
    };
    let both = jobs_yml(&[("export", "27h"), ("prune", "1h")]);
    reload(tocsin, &both).await;
    assert_survives_a_crash(tocsin, "/prune/missing", json!(false)).await;

    reload(tocsin, &both.replace("1h", "1s")).await;
    assert_survives_a_crash(tocsin, "/prune/missing", json!(true)).await;

    let labeled = both.replace(r#""name":"prune""#, r#""name":"prune","labels":{"team":"db"}"#);
    reload(tocsin, &labeled).await;
    assert_survives_a_crash(tocsin, "/prune/labels/team", json!("db")).await;

    report_run(tocsin, "prune", false).await;
    assert_survives_a_crash(tocsin, "/prune/missing", json!(false)).await;

    reload(tocsin, &jobs_yml(&[("export", "27h")])).await;
    assert_survives_a_crash(tocsin, "/prune", Value::Null).await;
}

#[tokio::test]
async fn a_repeated_run_is_written_only_at_shutdown() {
    let alertmanager = Sink::start().await;
    let mut tocsin = forwarder(&alertmanager, &[("export", "27h")]).start().await;
    report_run(&tocsin, "export", false).await;
    let last_stored = |tocsin: &Tocsin| stored(tocsin)["export"]["lastReceived"].as_i64();
    let first = eventually("the first run", || async { last_stored(&tocsin) }).await;

    let earlier = listed(&tocsin).await;
    let later = eventually("a run in another second", || async {
        report_run(&tocsin, "export", false).await;
        Some(listed(&tocsin).await).filter(|jobs| *jobs != earlier)
    })
    .await;
    tocsin.printed(&["check"]).await;
    assert_eq!(last_stored(&tocsin), Some(first));

    tocsin.stop().await;
    tocsin.start().await;
    assert_eq!(listed(&tocsin).await, later);
}
