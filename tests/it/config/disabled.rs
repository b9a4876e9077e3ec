//! At startup, an invalid optional file disables only its own part.

use serde_json::{Value, json};

use crate::harness::{
    Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, notified, pages, wait_for_check,
    wait_for_pages,
};

const JOBS: &str = "expected_alerts:
  - {name: export, matchers: [alertname=Export], count_resolved: true, within: 1s}
  - {name: dump, matchers: ['alertname=~\"Dump|a b\"'], count_resolved: true, within: 27h}";
const TYPO: &str = "route: [";

/// Its receiver is the sink's path of that name.
fn routes(sink: &Sink, name: &str) -> String {
    format!(
        "global: {{resolve_timeout: 1h}}
route: {{receiver: {name}, group_by: [alertname], group_wait: 0s, group_interval: 200ms}}
receivers: [{{name: {name}, webhook_configs: [{{url: 'http://{}/{name}', headers: {{X-Key: hunter2}}}}]}}]
time_intervals: [{{name: never}}]
templates: [{name}.tmpl]",
        sink.address()
    )
}

fn forwarder(alertmanager: &Sink, sink: &Sink) -> TocsinBuilder {
    TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("fallback.yml", routes(sink, "sms"))
        .file("routes.yml", routes(sink, "chat"))
        .file("jobs.yml", JOBS)
        .flag("--delivery.fallback-after=1s")
}

async fn push(tocsin: &Tocsin, name: &str, seconds: i64) {
    let alert =
        json!({ "labels": { "alertname": name }, "startsAt": ago(60), "endsAt": ago(-seconds) });
    assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
}

async fn wait_for_forwarded(alertmanager: &Sink, name: &str) {
    let has_alert = || alertmanager.accepted_labels("alertname").iter().any(|it| it == name);
    eventually(name, || async { has_alert().then_some(()) }).await;
}

/// Waits until the saved outlines contain `text`, and stops tocsin.
async fn stop(tocsin: &mut Tocsin, text: &str) {
    let file = tocsin.directory().join("data/outlines.json");
    let read = || async { std::fs::read_to_string(&file).ok().filter(|it| it.contains(text)) };
    assert!(!eventually("the outlines", read).await.contains("hunter2"));
    tocsin.stop().await;
}

async fn assert_exits(tocsin: &mut Tocsin, error: &str) {
    tocsin.spawn();
    assert_eq!(tocsin.exit_code().await, Some(1));
    let log = tocsin.log();
    assert!(log.rsplit("\ntocsin: ").next().is_some_and(|it| it.contains(error)), "{log}");
}

fn sorted_pages(sink: &Sink, path: &str) -> Vec<String> {
    let mut pages = pages(sink, path);
    pages.retain(|page| !page.contains("PagesMissed"));
    pages.sort();
    pages
}

async fn wait_for_sorted(sink: &Sink, path: &str, wanted: &[&str]) {
    eventually(path, || async { (sorted_pages(sink, path).len() >= wanted.len()).then_some(()) })
        .await;
    assert_eq!(sorted_pages(sink, path), wanted, "{path}");
}

/// Breaks `file`, whose receiver is at `held`, while two of its incidents are open. The receivers
/// at `working` must notice nothing.
async fn hold_and_repair(flags: &[&str], file: &str, held: &str, working: &[&str], finding: &str) {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    alertmanager.set_reply(Reply::Status(503));
    let builder = flags.iter().copied().fold(forwarder(&alertmanager, &sink), TocsinBuilder::flag);
    let mut tocsin = builder.start().await;
    push(&tocsin, "Ends", 3600).await;
    push(&tocsin, "Lasts", 3600).await;
    for path in working.iter().chain([&held]) {
        wait_for_sorted(&sink, path, &["+Ends", "+Lasts"]).await;
    }

    stop(&mut tocsin, file).await;
    let valid = std::fs::read_to_string(tocsin.directory().join(file)).expect("the file");
    tocsin.set_file(file, TYPO);
    tocsin.start().await;
    // The second startup has only what the first has stored.
    stop(&mut tocsin, file).await;
    tocsin.start().await;

    push(&tocsin, "Ends", -1).await;
    push(&tocsin, "Lasts", 3600).await;
    push(&tocsin, "New", 3600).await;
    let all = ["+Ends", "+Lasts", "+New", "-Ends", "-Lasts", "-New"];
    for path in working {
        wait_for_sorted(&sink, path, &all[..4]).await;
    }
    let printed = wait_for_check(&tocsin, 1, &[finding, &format!("{file}:")]).await;
    assert!(held != "/sms" || !printed.contains("on its way"), "{printed}");
    assert_eq!(tocsin.metric("prometheus_config_last_reload_successful", &[]).await, Some(0.0));
    assert_eq!(sorted_pages(&sink, held), all[..2]);

    tocsin.set_file(file, &valid);
    assert_eq!(tocsin.reload().await.0, 200);
    wait_for_sorted(&sink, held, &all[..4]).await;
    alertmanager.set_reply(Reply::Ok);
    wait_for_forwarded(&alertmanager, "New").await;

    push(&tocsin, "Lasts", -1).await;
    push(&tocsin, "New", -1).await;
    for path in working.iter().chain([&held]) {
        wait_for_sorted(&sink, path, &all).await;
    }
    assert!(!tocsin.printed(&["check"]).await.contains("is invalid"));
    tocsin.assert_balance().await;
}

const BACKUP: &str = "--config.file=fallback.yml";
const LOCAL_ROUTES: &str = "--delivery.local-routes=routes.yml";
const NO_BACKUP: &str = "fallback.yml is invalid, so the backup is disabled";
const NO_LOCAL_ROUTES: &str = "routes.yml is invalid, so the local routes are disabled";

#[tokio::test]
async fn a_backups_incidents_are_held_until_the_repair() {
    tokio::join!(
        hold_and_repair(&[BACKUP], "fallback.yml", "/sms", &[], NO_BACKUP),
        hold_and_repair(&[BACKUP, LOCAL_ROUTES], "fallback.yml", "/sms", &["/chat"], NO_BACKUP),
    );
}

#[tokio::test]
async fn the_local_routes_incidents_are_held_until_the_repair() {
    tokio::join!(
        hold_and_repair(&[LOCAL_ROUTES], "routes.yml", "/chat", &[], NO_LOCAL_ROUTES),
        hold_and_repair(&[BACKUP, LOCAL_ROUTES], "routes.yml", "/chat", &["/sms"], NO_LOCAL_ROUTES),
    );
}

#[tokio::test]
async fn a_typo_in_the_jobs_stops_only_the_heartbeat_and_keeps_their_state() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    let builder = forwarder(&alertmanager, &sink).flag("--config.file=jobs.yml");
    let builder = builder.flag(format!("--heartbeat.url=http://{}/switch", sink.address()));
    let mut tocsin = builder.start().await;
    wait_for_forwarded(&alertmanager, "ExpectedAlertMissing").await;

    stop(&mut tocsin, "export").await;
    tocsin.set_file("jobs.yml", &JOBS.replace("27h", "27 hours"));
    tocsin.start().await;
    let beats = sink.count();
    push(&tocsin, "Dump", 3600).await;
    wait_for_forwarded(&alertmanager, "Dump").await;
    wait_for_check(
        &tocsin,
        1,
        &["✗ Configuration  jobs.yml is invalid", "jobs.yml:3:", "none sent yet"],
    )
    .await;
    assert_eq!(sink.count(), beats);
    assert_eq!(tocsin.firing("expected").await.concat(), "export");

    // The invalid file blocks no other change.
    let other = Sink::start().await;
    let targets = json!([{ "static_configs": [{ "targets": [other.address().to_string()] }] }]);
    tocsin.set_config(&json!({ "alerting": { "alertmanagers": targets } }).to_string());
    assert_eq!(tocsin.reload().await.0, 500);
    push(&tocsin, "Later", 3600).await;
    wait_for_forwarded(&other, "Later").await;

    tocsin.set_file("jobs.yml", &JOBS.replace("1s", "1h"));
    assert_eq!(tocsin.reload().await.0, 200);
    push(&tocsin, "Export", -1).await;
    assert_eq!(tocsin.firing("expected").await.concat(), "");
    let printed = wait_for_check(&tocsin, 0, &["2 watched"]).await;
    assert!(!printed.contains("no run seen"), "{printed}");
    eventually("a heartbeat", || async { (sink.count() > beats).then_some(()) }).await;
}

#[tokio::test]
async fn the_repair_repeats_no_test_page_and_needs_no_drill() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    let valid = "flags: {config.file: fallback.yml}\nreceiver_tests: [{receiver: sms, every: 1w}]";
    let builder = forwarder(&alertmanager, &sink).file("tocsin.yml", valid).file("sms.tmpl", "");
    let mut tocsin = builder.flag("--config.file=tocsin.yml").start().await;
    let backup_status = async |tocsin: &Tocsin| -> Value {
        let verdict = tocsin.json("/api/v1/check").await;
        let mut links = verdict["links"].as_array().expect("the links").iter();
        links.find(|link| link["id"] == "receivers").expect("the backup")["status"].clone()
    };
    eventually("a test", || async { (backup_status(&tocsin).await == "ok").then_some(()) }).await;

    let weekly = valid.replace("1w", "weekly");
    // No error of a template names the file that lists it.
    for (file, typo, repair) in
        [("sms.tmpl", "{{ if }}", ""), ("tocsin.yml", weekly.as_str(), valid)]
    {
        stop(&mut tocsin, "sms").await;
        tocsin.set_file(file, typo);
        tocsin.start().await;
        wait_for_check(&tocsin, 1, &[" is invalid, so ", file]).await;
        stop(&mut tocsin, "sms").await;
        tocsin.start().await;

        tocsin.set_file(file, repair);
        tocsin.wait_for_metric("prometheus_config_last_reload_successful", 1.0).await;
        assert_eq!(backup_status(&tocsin).await, "ok");
    }

    alertmanager.set_reply(Reply::Status(503));
    push(&tocsin, "Later", 3600).await;
    wait_for_pages(&sink, "/sms", &["+Later"]).await;
    assert_eq!(
        notified(&sink, "/sms").iter().filter(|it| it.starts_with("+TocsinTest")).count(),
        1
    );
}

#[tokio::test]
async fn every_other_mistake_still_stops_the_startup() {
    let (alertmanager, sink) = (Sink::start().await, Sink::start().await);
    let flags = "flags: {config.file: jobs.yml, web.config.file: web.yml}";
    let builder = forwarder(&alertmanager, &sink).file("tocsin.yml", flags).file("web.yml", "{}");
    let mut tocsin = builder.file("jobs.yml", TYPO).flag("--config.file=tocsin.yml").build();
    assert_exits(&mut tocsin, "jobs.yml:").await;

    tocsin.set_file("jobs.yml", JOBS);
    tocsin.start().await;
    stop(&mut tocsin, "export").await;
    for (file, typo) in [
        ("prometheus.yml", "alerting: 1"),
        ("web.yml", "a: b"),
        ("tocsin.yml", "flags: {log.level: loud}"),
        ("tocsin.yml", "flags: ["),
        ("tocsin.yml", "flag: {config.file: jobs.yml}"),
        ("tocsin.yml", ""),
    ] {
        let valid = std::fs::read_to_string(tocsin.directory().join(file)).expect("the file");
        tocsin.set_file(file, typo);
        assert_exits(&mut tocsin, &format!("{file}:")).await;
        tocsin.set_file(file, &valid);
    }

    // tocsin has not run with this file.
    tocsin.set_file("fallback.yml", TYPO);
    tocsin.set_flags(&["--config.file=tocsin.yml", BACKUP]);
    assert_exits(&mut tocsin, "fallback.yml:").await;

    // Standalone mode.
    tocsin.set_config(&routes(&sink, "sms"));
    tocsin.set_file("jobs.yml", TYPO);
    tocsin.set_flags(&["--config.file=tocsin.yml"]);
    assert_exits(&mut tocsin, "jobs.yml:").await;
}
