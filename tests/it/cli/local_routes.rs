//! The commands and the web UI's data, on a tocsin that both forwards and has local routes.

use serde_json::{Value, json};
use tokio::process::Command;

use crate::harness::{
    Alertmanager, DEADLINE, MockServer, Release, Reply, Sink, Tocsin, TocsinBuilder, binary,
    eventually, eventually_within, free_addr, ok, wait_for_check, wait_for_pages,
};

/// Forwards to `alertmanager`, and sends each alert to `pager` unless it matches `discarded`.
fn with_routes(alertmanager: &Sink, pager: &Sink, discarded: &str) -> TocsinBuilder {
    routes_beside(&alertmanager.address().to_string(), pager, discarded)
}

fn routes_beside(alertmanager: &str, pager: &Sink, discarded: &str) -> TocsinBuilder {
    let routes = json!({
        "route": {
            "receiver": "pager", "group_by": ["alertname"], "group_wait": "0s",
            "routes": [{ "matchers": [discarded], "receiver": "discard" }],
        },
        "receivers": [
            { "name": "pager", "webhook_configs": [{ "url": format!("http://{}/", pager.address()) }] },
            { "name": "discard" },
        ],
    });
    TocsinBuilder::forwarding_to(&[alertmanager.to_owned()])
        .file("routes.yml", routes.to_string())
        .flag("--config.file=routes.yml")
        .flag("--delivery.local=always")
}

async fn start() -> (Tocsin, Sink, Sink) {
    let (alertmanager, pager) = (Sink::start().await, Sink::start().await);
    let tocsin = with_routes(&alertmanager, &pager, "severity!=critical").start().await;
    (tocsin, alertmanager, pager)
}

async fn fire(tocsin: &Tocsin, name: &str, severity: &str) {
    let labels = json!({ "alertname": name, "severity": severity });
    let alerts = json!([{ "labels": labels, "endsAt": "2100-01-01T00:00:00Z" }]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
}

async fn wait_for_output(tocsin: &Tocsin, arguments: &[&str], text: &str) -> String {
    let printed = || async { Some(tocsin.printed(arguments).await).filter(|it| it.contains(text)) };
    eventually(&format!("{text:?} from {arguments:?}"), printed).await
}

/// The state of each line in the web UI's first row.
async fn row(tocsin: &Tocsin) -> Value {
    let list = tocsin.json("/api/v1/groups?state=firing,silenced").await;
    let lines = list["groups"][0]["notifications"].as_array().expect("a row").iter();
    lines.map(|line| line["state"].clone()).collect()
}

#[tokio::test]
async fn an_outage_shows_for_an_alert_that_the_local_routes_discard() {
    let (tocsin, alertmanager, _pager) = start().await;
    alertmanager.set_reply(Reply::Status(503));
    fire(&tocsin, "CertExpiring", "warning").await;

    let explanation = wait_for_output(&tocsin, &["explain", "CertExpiring"], "503").await;
    assert!(explanation.starts_with("WAITING"), "{explanation}");
    wait_for_output(&tocsin, &["history", "--failed"], "CertExpiring").await;
    assert_eq!(row(&tocsin).await, json!(["pending", "nobody"]));

    alertmanager.set_reply(Reply::Ok);
    let is_sent = || async { (row(&tocsin).await == json!(["sent", "nobody"])).then_some(()) };
    eventually("the acceptance in the row", is_sent).await;
}

#[tokio::test]
async fn working_forwarding_does_not_hide_a_failing_receiver() {
    let (tocsin, _alertmanager, pager) = start().await;
    fire(&tocsin, "CertExpiring", "warning").await;
    wait_for_check(&tocsin, 0, &["Forwarding and the local routes work\n"]).await;
    let verdict = tocsin.json("/api/v1/check").await;
    assert!(verdict["protected"] == false && verdict["path"]["verdict"] == "Both paths work");
    assert_eq!(tocsin.metric("tocsin_protected", &[]).await, Some(1.0));
    let note = "the full check fails";
    assert!(!tocsin.printed(&["check", "--forwarding"]).await.contains(note));

    pager.set_reply(Reply::Status(500));
    fire(&tocsin, "DiskFull", "critical").await;
    wait_for_check(&tocsin, 1, &["NOT PROTECTED  Receivers"]).await;
    assert_eq!(tocsin.json("/api/v1/check").await["path"]["verdict"], "Not protected");
    wait_for_output(&tocsin, &["queues"], "The receiver pager has been failing since").await;
    let output = tocsin.command(&["check", "--forwarding"]).await;
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains(note), "{printed}");
}

#[tokio::test]
async fn an_acknowledgement_says_that_alertmanager_still_repeats() {
    let (tocsin, _alertmanager, _pager) = start().await;
    fire(&tocsin, "DiskFull", "critical").await;
    let printed = tocsin.printed(&["ack", "DiskFull"]).await;
    assert!(printed.contains("Alertmanager still repeats"), "{printed}");
}

#[tokio::test]
async fn a_silence_prints_the_command_that_mutes_alertmanager_too() {
    // A standalone tocsin plays the Alertmanager, because it stores silences.
    let alertmanager = TocsinBuilder::new("{route: {receiver: none}, receivers: [{name: none}]}");
    let alertmanager = alertmanager.start().await;
    let (tocsin, _replaced, _pager) = start().await;
    // The replica that is down comes first.
    tocsin.set_targets(&["127.0.0.1:1".to_owned(), alertmanager.address()]);
    wait_for_check(&tocsin, 1, &["127.0.0.1:1 accepts no alerts"]).await;

    let arguments = ["silence", "add", "DiskFull", "node=~\"db.*\"", "-c", "Ana's $disk", "-d2h"];
    let output = tocsin.command(&arguments).await;
    assert!(output.status.success() && output.stdout.len() == 37, "{output:?}");
    let warning = String::from_utf8(output.stderr).expect("UTF-8");
    let [reason, command] = Vec::from_iter(warning.lines())[..] else { panic!("{warning}") };
    assert!(reason.starts_with("This mutes only tocsin's local routes."), "{warning}");

    let script = command.replacen("tocsin", "\"$0\"", 1);
    let pasted = Command::new("sh").args(["-c", &script, &binary()]).output().await.expect("sh");
    assert!(pasted.status.success() && pasted.stderr.is_empty(), "{pasted:?}");
    let (own, theirs) = (tocsin.json("/api/v2/silences"), alertmanager.json("/api/v2/silences"));
    let (own, theirs) = (own.await, theirs.await);
    assert_eq!(theirs[0]["comment"], "Ana's $disk");
    assert_eq!(theirs[0]["matchers"], own[0]["matchers"]);
}

#[tokio::test]
async fn the_printed_command_has_the_password_file_of_the_entry() {
    let alertmanager = MockServer::start(|request| match request.header("authorization") {
        // tocsin:hunter2
        "Basic dG9jc2luOmh1bnRlcjI=" if request.uri.path() != "/api/v2/silences" => ok("{}"),
        "Basic dG9jc2luOmh1bnRlcjI=" if request.method == "POST" => ok(r#"{"silenceID":"new"}"#),
        "Basic dG9jc2luOmh1bnRlcjI=" => ok("[]"),
        _ => (401, Vec::new(), String::new()),
    })
    .await;
    let pager = Sink::start().await;
    let builder = with_routes(&pager, &pager, "severity!=critical").file("password", "hunter2");
    let entry = json!({
        "static_configs": [{ "targets": [alertmanager.address()] }],
        "basic_auth": { "username": "tocsin", "password_file": builder.directory().join("password") },
    });
    let config = json!({ "alerting": { "alertmanagers": [entry] } });
    let tocsin = builder.file("prometheus.yml", config.to_string()).start().await;
    wait_for_output(&tocsin, &["queues"], &alertmanager.address()).await;

    let output = tocsin.command(&["silence", "add", "DiskFull", "-c", "Work"]).await;
    let warning = String::from_utf8(output.stderr).expect("UTF-8");
    let [_, command] = Vec::from_iter(warning.lines())[..] else { panic!("{warning}") };
    assert!(!command.contains("hunter2"), "{command}");
    let script = command.replacen("tocsin silence", "\"$0\" silence", 1);
    let pasted = Command::new("sh").args(["-c", &script, &binary()]).output().await.expect("sh");
    assert_eq!(pasted.stdout, b"new\n", "{pasted:?}");
}

#[tokio::test]
async fn the_check_warns_of_what_the_local_routes_do_not_cover() {
    let (alertmanager, pager) = (Sink::start().await, Sink::start().await);
    let tocsin = with_routes(&alertmanager, &pager, "serverity!=critical").start().await;
    fire(&tocsin, "CertExpiring", "warning").await;
    let warning = "! Receivers      no route leads {alertname=\"RuleEngineSilent";
    let printed = wait_for_check(&tocsin, 0, &[warning]).await;
    assert_eq!(printed.lines().filter(|line| line.starts_with('!')).count(), 1, "{printed}");
}

#[tokio::test]
async fn a_failing_receiver_stays_marked_across_a_restart() {
    let (mut tocsin, _alertmanager, pager) = start().await;
    pager.set_reply(Reply::Status(400));
    fire(&tocsin, "DiskFull", "critical").await;
    wait_for_check(&tocsin, 1, &["✗ Receivers"]).await;
    tocsin.printed(&["alert", "expire", "DiskFull"]).await;
    tocsin.stop().await;
    tocsin.start().await;
    wait_for_check(&tocsin, 1, &["✗ Receivers", "400"]).await;

    pager.set_reply(Reply::Ok);
    fire(&tocsin, "DbDown", "critical").await;
    wait_for_check(&tocsin, 0, &["✓ Receivers"]).await;
}

/// The pager of a real Alertmanager rejects every page. The local routes get only critical alerts.
async fn with_broken_pager(deadline: &str) -> (Tocsin, Alertmanager, [Sink; 2]) {
    let (on_call, local) = (Sink::start().await, Sink::start().await);
    on_call.set_reply(Reply::Status(403));
    let config = json!({
        "route": { "receiver": "on-call", "group_by": ["alertname"], "group_wait": "1s", "group_interval": "2s" },
        "receivers": [{ "name": "on-call", "webhook_configs": [{ "url": format!("http://{}/", on_call.address()) }] }],
    });
    let flags = [
        format!("--cluster.listen-address={}", free_addr()),
        "--cluster.settle-timeout=1s".to_owned(),
    ];
    let alertmanager = Alertmanager::start_with(Release::Newest, &config.to_string(), &flags).await;
    let builder = routes_beside(&alertmanager.address(), &local, "severity!=critical")
        .flag("--delivery.pagers=webhook")
        .flag("--delivery.confirm-interval=1s")
        .flag(format!("--delivery.fallback-after={deadline}"));
    (builder.start().await, alertmanager, [on_call, local])
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_page_that_reached_no_one_fails_the_check_until_the_pager_delivers() {
    let (mut tocsin, _alertmanager, [on_call, _local]) = with_broken_pager("4s").await;
    fire(&tocsin, "DiskFull", "critical").await;
    wait_for_check(&tocsin, 0, &["✗ Pagers         on-call (webhook) is failing"]).await;

    fire(&tocsin, "DbDown", "warning").await;
    let missed = "has not delivered since; it has missed DbDown\n";
    wait_for_check(&tocsin, 1, &["NOT PROTECTED  DbDown: Alertmanager did not notify", missed])
        .await;
    tocsin.printed(&["alert", "expire", "DbDown"]).await;
    tocsin.stop().await;
    tocsin.start().await;
    wait_for_check(&tocsin, 1, &["has missed DbDown\n"]).await;

    on_call.set_reply(Reply::Ok);
    wait_for_check(&tocsin, 0, &["✓ Pagers"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_brief_page_that_reached_no_one_fails_the_check_too() {
    let (tocsin, _alertmanager, [on_call, local]) = with_broken_pager("1h").await;
    for (name, severity) in [("DiskFull", "critical"), ("DbDown", "warning")] {
        fire(&tocsin, name, severity).await;
        wait_for_check(&tocsin, 0, &["Pagers"]).await;
        let requests = || on_call.bodies().into_iter().filter(|it| it.to_string().contains(name));
        eventually("three failed requests", || async { requests().nth(2) }).await;
        wait_for_pages(&local, "/", &["+DiskFull"]).await;
        tocsin.printed(&["alert", "expire", name]).await;
        wait_for_output(&tocsin, &["history", "--failed", name], "missed").await;
    }
    wait_for_check(&tocsin, 1, &["NOT PROTECTED  Pagers", "it has missed DbDown\n"]).await;
    wait_for_output(&tocsin, &["history", "--failed"], "\nReached no one: DbDown ×1\n").await;
    for (name, answer) in [("DbDown", "MISSED"), ("DiskFull", "NOTIFIED")] {
        let explanation = tocsin.printed(&["explain", name]).await;
        assert!(explanation.starts_with(answer), "{explanation}");
    }

    on_call.set_reply(Reply::Ok);
    fire(&tocsin, "Test", "warning").await;
    wait_for_check(&tocsin, 0, &["✓ Pagers"]).await;
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_local_chat_takes_no_page_over_and_is_told_which_alert_was_missed() {
    let (mut tocsin, _alertmanager, [_on_call, chat]) = with_broken_pager("4s").await;
    let slack = json!({ "api_url": format!("http://{}/", chat.address()), "channel": "#alerts" });
    let routes = json!({
        "route": { "receiver": "chat", "group_by": ["alertname"], "group_wait": "0s" },
        "receivers": [{ "name": "chat", "slack_configs": [slack] }],
    });
    tocsin.stop().await;
    tocsin.set_file("routes.yml", &routes.to_string());
    tocsin.start().await;

    let message = async |part: &str| {
        let found = || chat.bodies().iter().map(Value::to_string).find(|it| it.contains(part));
        eventually(part, || async { found() }).await
    };
    fire(&tocsin, "DiskFull", "critical").await;
    assert!(!message("[FIRING:1] DiskFull").await.contains("Sent by tocsin"));
    wait_for_check(&tocsin, 1, &["✗ Pagers", "has missed DiskFull\n"]).await;
    let explained = tocsin.command(&["explain", "DiskFull"]).await;
    assert!(
        explained.stdout.starts_with(b"MISSED") && !explained.status.success(),
        "{explained:?}"
    );

    tocsin.printed(&["alert", "expire", "DiskFull"]).await;
    message("[FIRING:1] PagesMissed: At least 1 page was missed: DiskFull").await;
    wait_for_check(&tocsin, 1, &["has missed DiskFull\n"]).await;
}

#[tokio::test]
async fn the_postmortem_names_what_reached_no_one_in_an_outage() {
    let (tocsin, alertmanager, pager) = start().await;
    alertmanager.set_reply(Reply::Status(400));
    fire(&tocsin, "DiskFull", "critical").await;
    fire(&tocsin, "CertExpiring", "warning").await;
    wait_for_pages(&pager, "/", &["+DiskFull"]).await;
    wait_for_output(&tocsin, &["history"], "first notification").await;
    tocsin.printed(&["alert", "expire", "alertname=~.+"]).await;

    wait_for_output(&tocsin, &["history", "--failed"], "\nReached no one: CertExpiring ×1\n").await;
    let report = tocsin.printed(&["report"]).await;
    let table = report.split("\n\n").find(|table| table.starts_with("Reached no one"));
    assert!(
        table.is_some_and(|it| it.contains("CertExpiring") && !it.contains("DiskFull")),
        "{report}"
    );
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn the_report_calls_no_local_route_a_backup() {
    let (tocsin, _alertmanager, _sinks) = with_broken_pager("4s").await;
    fire(&tocsin, "DiskFull", "critical").await;
    fire(&tocsin, "DbDown", "warning").await;
    wait_for_output(&tocsin, &["history", "--failed"], "\nReached no one: DbDown ×1\n").await;
    let report = wait_for_output(&tocsin, &["report"], "A local route notified pager.").await;
    assert!(!report.contains("Backup paged") && !report.contains("was due"), "{report}");
    let is_notified = |line: &str| line.starts_with("DiskFull ") && line.ends_with("  Notified");
    assert!(report.lines().any(is_notified), "{report}");
    let report = tocsin.json("/api/v1/report").await;
    assert_eq!(report["pageOutcomes"]["missed"]["current"], 2, "{report}");
}

#[tokio::test]
async fn the_history_tells_a_timeout_from_a_resolve() {
    let pager = Sink::start().await;
    let routes = json!({
        "route": { "receiver": "a", "group_by": ["alertname"], "group_wait": "0s", "group_interval": "1s" },
        "receivers": [{ "name": "a", "webhook_configs": [{ "url": format!("http://{}/", pager.address()) }] }],
    });
    let tocsin = TocsinBuilder::new(&routes.to_string()).start().await;
    fire(&tocsin, "Repaired", "critical").await;
    fire(&tocsin, "Forgotten", "critical").await;
    eventually("both pages", || async { (pager.count() == 2).then_some(()) }).await;
    tocsin.printed(&["alert", "expire", "Repaired"]).await;
    let soon = (jiff::Timestamp::now() + std::time::Duration::from_secs(5)).to_string();
    let labels = json!({ "alertname": "Forgotten", "severity": "critical" });
    assert_eq!(tocsin.push(&json!([{ "labels": labels, "endsAt": soon }])).await, Ok(200));

    wait_for_output(&tocsin, &["history", "Repaired"], "all alerts resolved").await;

    // The history learns of a timeout at the store's sweep, which runs once a minute.
    let has_timed_out = || async {
        let printed = tocsin.printed(&["history", "Forgotten"]).await;
        printed.contains("all alerts timed out").then_some(())
    };
    eventually_within(2 * DEADLINE, "the timeout", has_timed_out).await;
}
