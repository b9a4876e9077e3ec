//! Standalone mode from end to end: from a push to a webhook, across kills, restarts and reloads.

mod kills;

use std::path::Path;
use std::time::Duration;

use bytes::BytesMut;
use serde_json::{Value, json};
use tocsin::model::statepb::{encode_silence, push_entry};
use tocsin::model::{MatchType, Silence, SilenceMatcher, Timestamp};
use tokio::process::Command;
use tokio::sync::watch;

use crate::harness::{
    Alertmanager, Api, MockServer, Release, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, ok,
};

/// One route for everything, to a webhook at the sink.
fn alertmanager_yml(sink: &Sink, group_wait: &str, group_interval: &str) -> String {
    format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: {group_wait}, group_interval: {group_interval}, \
         repeat_interval: 4h}}\n\
         receivers:\n  - name: team\n    webhook_configs: [{{url: 'http://{}/hook'}}]\n",
        sink.address()
    )
}

/// Disables clustering. With only an `alertmanager.yml`, it is on by default, on Alertmanager's
/// port.
fn without_cluster(yaml: &str) -> TocsinBuilder {
    TocsinBuilder::new(yaml).flag("--cluster.listen-address=")
}

async fn notifying(yaml: &str) -> Tocsin {
    without_cluster(yaml).start().await
}

fn firing(name: &str) -> Value {
    json!([{ "labels": { "alertname": name, "instance": "a" }, "startsAt": ago(1) }])
}

fn ended(name: &str) -> Value {
    json!([{ "labels": { "alertname": name, "instance": "a" }, "startsAt": ago(5), "endsAt": ago(0) }])
}

/// The alert name and status of each notification that the sink accepted, in order.
fn received(sink: &Sink) -> Vec<(String, String)> {
    let accepted = sink.received().into_iter().filter(|request| request.accepted);
    accepted
        .map(|request| {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            (text(&request.body["groupLabels"]["alertname"]), text(&request.body["status"]))
        })
        .collect()
}

async fn wait_notified(sink: &Sink, count: usize) -> Vec<(String, String)> {
    eventually(&format!("{count} notifications"), || async {
        let received = received(sink);
        (received.len() >= count).then_some(received)
    })
    .await
}

fn message(name: &str, status: &str) -> (String, String) {
    (name.to_owned(), status.to_owned())
}

#[tokio::test]
async fn an_alert_reaches_the_webhook_firing_and_resolved() {
    let sink = Sink::start().await;
    let tocsin = notifying(&alertmanager_yml(&sink, "0s", "1s")).await;
    assert_eq!(tocsin.push(&firing("Down")).await, Ok(200));
    wait_notified(&sink, 1).await;
    assert_eq!(tocsin.push(&ended("Down")).await, Ok(200));
    assert_eq!(
        wait_notified(&sink, 2).await,
        [message("Down", "firing"), message("Down", "resolved")]
    );
    let first = &sink.received()[0];
    assert_eq!(first.path, "/hook");
    assert_eq!(first.body["version"], "4");
    assert_eq!(first.body["groupKey"], "{}:{alertname=\"Down\"}");
    assert_eq!(first.body["receiver"], "team");
    assert_eq!(first.body["alerts"][0]["endsAt"], "0001-01-01T00:00:00Z");
    // The sink records a request before it responds.
    tocsin.wait_for_metric("tocsin_changes_pending", 0.0).await;
    tocsin.assert_balance().await;
    assert_eq!(
        tocsin.metric("alertmanager_notifications_total", &["integration=\"webhook\""]).await,
        Some(2.0)
    );
    assert_eq!(
        tocsin.metric("alertmanager_notification_latency_seconds_count", &["\"webhook\""]).await,
        Some(2.0)
    );
    assert_eq!(tocsin.metric("alertmanager_receivers", &[]).await, Some(1.0));
}

#[tokio::test]
async fn an_acknowledged_alert_is_not_repeated() {
    let sink = Sink::start().await;
    let yaml =
        alertmanager_yml(&sink, "0s", "1s").replace("repeat_interval: 4h", "repeat_interval: 1s");
    let tocsin = notifying(&yaml).await;
    tocsin.push(&firing("Down")).await.unwrap();
    wait_notified(&sink, 2).await;
    let acknowledge = async |name: &str| {
        let url = format!("--tocsin.url=http://{}", tocsin.address());
        let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
        let output =
            command.args(["ack", name, "-a", "ana", "--for=1h", &url]).output().await.unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let (code, output) = acknowledge("Down").await;
    assert!(
        code == Some(0) && output.starts_with("1 alert acknowledged by ana until it resolves"),
        "{output}"
    );
    let (code, output) = acknowledge("Up").await;
    assert!(code == Some(1) && output.contains("no firing alert matches"), "{output}");

    // Another group's repeats show that enough time has passed for one.
    let before = received(&sink).len();
    tocsin.push(&firing("Other")).await.unwrap();
    let others =
        |received: &[(String, String)]| received.iter().filter(|(name, _)| name == "Other").count();
    let received = eventually("repeats of the other", || async {
        let received = received(&sink)[before..].to_vec();
        (others(&received) >= 4).then_some(received)
    })
    .await;
    // One repeat may have been in flight.
    assert!(received.len() <= others(&received) + 1, "{received:?}");
    let shown = tocsin.json("/api/v1/groups").await;
    assert_eq!(shown["counts"]["acknowledged"], 1, "{shown}");
    tocsin.push(&ended("Down")).await.unwrap();
    sink.wait_for_body(|body| body["status"] == "resolved").await;
}

#[tokio::test]
async fn a_failed_webhook_is_retried() {
    let sink = Sink::start().await;
    sink.set_reply(Reply::Status(503));
    let tocsin = notifying(&alertmanager_yml(&sink, "0s", "10s")).await;
    tocsin.push(&firing("Down")).await.unwrap();
    eventually("two attempts", || async { (sink.received().len() >= 2).then_some(()) }).await;
    assert_eq!(received(&sink), []);
    sink.set_reply(Reply::Ok);
    assert_eq!(wait_notified(&sink, 1).await, [message("Down", "firing")]);
    eventually("the attempts are counted", || async {
        let failed = tocsin
            .metric("alertmanager_notification_requests_failed_total", &["\"webhook\""])
            .await?;
        let failed_permanently =
            tocsin.metric("alertmanager_notifications_failed_total", &["\"webhook\""]).await?;
        (failed >= 2.0 && failed_permanently == 0.0).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_page_that_got_a_server_error_is_resolved_after_the_outage() {
    for status in [500, 502, 503, 524] {
        let sink = Sink::start().await;
        sink.set_reply(Reply::Status(status));
        let tocsin = notifying(&alertmanager_yml(&sink, "0s", "1s")).await;
        tocsin.push(&firing("Down")).await.unwrap();
        sink.wait_for_body(|body| body["status"] == "firing").await;

        tocsin.push(&ended("Down")).await.unwrap();
        sink.wait_for_body(|body| body["status"] == "resolved").await;
        sink.set_reply(Reply::Ok);
        assert_eq!(wait_notified(&sink, 1).await, [message("Down", "resolved")], "{status}");
    }
}

#[tokio::test]
async fn a_clean_restart_neither_repeats_nor_loses_notifications() {
    let sink = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&sink, "0s", "1s")).await;
    tocsin.push(&firing("Down")).await.unwrap();
    wait_notified(&sink, 1).await;
    for _ in 0..2 {
        assert_eq!(tocsin.stop().await, Some(0));
        tocsin.start().await;
    }
    tocsin.push(&firing("Other")).await.unwrap();
    tocsin.push(&ended("Down")).await.unwrap();
    let mut received = wait_notified(&sink, 3).await;
    received[1..].sort();
    assert_eq!(
        received,
        [message("Down", "firing"), message("Down", "resolved"), message("Other", "firing")]
    );
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_group_keeps_its_timer_across_a_kill() {
    let sink = Sink::start().await;
    let mut tocsin = notifying(&alertmanager_yml(&sink, "1h", "1m")).await;
    let due = async |tocsin: &Tocsin| {
        eventually("the time of the pending notification", || async {
            let groups = tocsin.json("/api/v1/groups").await;
            groups["groups"][0]["notifications"][0]["next"].as_str().map(str::to_owned)
        })
        .await
    };
    assert_eq!(tocsin.push(&firing("Down")).await, Ok(200));
    let before = due(&tocsin).await;
    tocsin.kill().await;
    tocsin.start().await;
    assert_eq!(due(&tocsin).await, before);
    assert_eq!(received(&sink), []);
}

#[tokio::test]
async fn alertmanagers_state_files_are_imported_and_written() {
    let sink = Sink::start().await;
    let yaml = alertmanager_yml(&sink, "0s", "1s");
    let builder = without_cluster(&yaml);
    let now = Timestamp::from_unix(jiff::Timestamp::now().as_second(), 0);
    let silence = Silence {
        id: "3f0a6f0e-6a0b-4f5c-9d3c-3a1f2b7c8d9e".into(),
        matcher_sets: vec![vec![SilenceMatcher {
            kind: MatchType::Equal,
            name: "alertname".into(),
            value: "Quiet".into(),
        }]]
        .into(),
        starts_at: now - Duration::from_secs(60),
        ends_at: now + Duration::from_hours(1),
        updated_at: now - Duration::from_secs(60),
        created_by: "alice".to_owned(),
        comment: "maintenance".to_owned(),
        ..Silence::default()
    };
    let mut file = BytesMut::new();
    push_entry(&mut file, &encode_silence(&silence, now + Duration::from_hours(100)));
    std::fs::create_dir_all(builder.directory().join("data")).unwrap();
    std::fs::write(builder.directory().join("data/silences"), &file).unwrap();
    let mut tocsin = builder.start().await;
    tocsin.push(&firing("Quiet")).await.unwrap();
    tocsin.push(&firing("Loud")).await.unwrap();
    assert_eq!(wait_notified(&sink, 1).await, [message("Loud", "firing")]);
    eventually("the silence is counted", || async {
        let suppressed = tocsin
            .metric("alertmanager_notifications_suppressed_total", &["reason=\"silence\""])
            .await?;
        (suppressed >= 1.0).then_some(())
    })
    .await;
    assert_eq!(tocsin.metric("alertmanager_silences", &["state=\"active\""]).await, Some(1.0));
    assert_eq!(tocsin.stop().await, Some(0));
    assert_eq!(std::fs::read(tocsin.directory().join("data/silences")).unwrap(), file);
    // As after a migration from Alertmanager: the state files exist, but no journal does.
    std::fs::remove_dir_all(tocsin.directory().join("data/journal")).unwrap();
    tocsin.start().await;
    tocsin.push(&firing("Loud")).await.unwrap();
    tocsin.push(&firing("Quiet")).await.unwrap();
    tocsin.push(&firing("New")).await.unwrap();
    assert_eq!(
        wait_notified(&sink, 2).await,
        [message("Loud", "firing"), message("New", "firing")]
    );
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn reloads_cause_no_notifications_and_a_bad_file_changes_nothing() {
    let sink = Sink::start().await;
    let tocsin = notifying(&alertmanager_yml(&sink, "0s", "1s")).await;
    tocsin.push(&firing("Down")).await.unwrap();
    wait_notified(&sink, 1).await;
    let file = tocsin.directory().join("prometheus.yml");
    let good = std::fs::read_to_string(&file).unwrap();
    for round in 0..6 {
        let text = if round == 3 {
            good.replace("receiver: team,", "receiver: nobody,")
        } else {
            good.clone()
        };
        std::fs::write(&file, format!("{text}# {round}\n")).unwrap();
        assert_eq!(tocsin.reload().await.0, if round == 3 { 500 } else { 200 });
    }
    assert!(tocsin.log().contains("undefined receiver"), "{}", tocsin.log());
    tocsin.push(&firing("Other")).await.unwrap();
    tocsin.push(&ended("Down")).await.unwrap();
    let mut received = wait_notified(&sink, 3).await;
    received[1..].sort();
    assert_eq!(
        received,
        [message("Down", "firing"), message("Down", "resolved"), message("Other", "firing")]
    );
    tocsin.assert_balance().await;
}

#[tokio::test]
async fn a_hung_receiver_does_not_delay_another() {
    let (dead, alive) = (Sink::start().await, Sink::start().await);
    dead.set_reply(Reply::Never);
    let yaml = format!(
        "route:\n  receiver: alive\n  group_by: [alertname]\n  group_wait: 0s\n  routes:\n    \
         - {{receiver: dead, continue: true}}\n    - {{receiver: alive}}\n\
         receivers:\n  - name: alive\n    webhook_configs: [{{url: 'http://{}/'}}]\n  \
         - name: dead\n    webhook_configs: [{{url: 'http://{}/'}}]\n",
        alive.address(),
        dead.address()
    );
    let tocsin = notifying(&yaml).await;
    for number in 0..50 {
        assert_eq!(tocsin.push(&firing(&format!("Alert{number}"))).await, Ok(200));
    }
    wait_notified(&alive, 50).await;
    eventually("the hung receiver gets its requests too", || async {
        (dead.received().len() == 50).then_some(())
    })
    .await;
    tocsin.assert_balance().await;
}

/// With `--delivery.local=always`, tocsin also notifies about every alert that it forwards.
#[tokio::test]
async fn with_both_kinds_of_file_an_alert_is_forwarded_and_notified() {
    let (alertmanager, hook) = (Sink::start().await, Sink::start().await);
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", alertmanager_yml(&hook, "0s", "1s"))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.local=always")
        .start()
        .await;
    tocsin.push(&firing("Down")).await.unwrap();
    wait_notified(&hook, 1).await;
    alertmanager.wait_for(1).await;
    assert!(tocsin.log().contains("in the Alertmanagers get duplicates"), "{}", tocsin.log());
    tocsin.assert_balance().await;
}

/// The backup notifies each stranded alert once, across a kill, and resolves it after the
/// Alertmanager is back.
#[tokio::test]
async fn the_backup_opens_and_resolves_an_incident_for_each_stranded_alert() {
    let (alertmanager, hook) = (Sink::start().await, Sink::start().await);
    let mut tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", alertmanager_yml(&hook, "0s", "1s"))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-after=3s")
        .start()
        .await;
    tocsin.push(&firing("Theirs")).await.unwrap();
    eventually("the Alertmanager has accepted the alert", || async {
        let idle = tocsin.metric("tocsin_changes_total", &["reason=\"fallback_idle\""]).await?;
        (idle == 1.0).then_some(())
    })
    .await;
    assert_eq!(received(&hook), []);
    alertmanager.set_reply(Reply::Status(503));
    for number in 0..5 {
        tocsin.push(&firing(&format!("Ours{number}"))).await.unwrap();
    }
    // A kill loses none of the alerts that wait for the backup.
    tocsin.kill().await;
    tocsin.start().await;
    tocsin.push(&firing("Theirs")).await.unwrap();
    let names = ["Ours0", "Ours1", "Ours2", "Ours3", "Ours4", "Theirs"];
    let mut opened = wait_notified(&hook, 6).await;
    opened.sort();
    assert_eq!(opened, names.map(|name| message(name, "firing")));
    alertmanager.set_reply(Reply::Ok);
    tocsin.wait_for_metric("tocsin_fallback_stranded_alerts", 0.0).await;
    for name in names {
        tocsin.push(&ended(name)).await.unwrap();
    }
    let mut closed = wait_notified(&hook, 12).await.split_off(6);
    closed.sort();
    assert_eq!(closed, names.map(|name| message(name, "resolved")));
    tocsin.assert_balance().await;
}

/// An Alertmanager accepts an alert and dies during `group_wait`, before it has notified.
#[tokio::test]
async fn the_backup_notifies_an_alert_that_a_dying_alertmanager_accepted() {
    let (alertmanager, hook) = (Sink::start().await, Sink::start().await);
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", alertmanager_yml(&hook, "1s", "1s"))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-after=1s")
        .start()
        .await;
    let late =
        json!([{ "labels": { "alertname": "Late", "instance": "a" }, "startsAt": ago(7200) }]);
    tocsin.push(&late).await.unwrap();
    alertmanager.wait_for(1).await;
    alertmanager.set_reply(Reply::Status(503));
    tocsin.push(&late).await.unwrap();
    assert_eq!(wait_notified(&hook, 1).await, [message("Late", "firing")]);
    alertmanager.set_reply(Reply::Ok);
    tocsin.push(&ended("Late")).await.unwrap();
    assert_eq!(wait_notified(&hook, 2).await[1..], [message("Late", "resolved")]);
    tocsin.assert_balance().await;
}

/// The silences of a dead Alertmanager still apply to the backup.
#[tokio::test]
async fn the_backup_respects_the_alertmanagers_silences() {
    let hook = Sink::start().await;
    let (is_down, state) = watch::channel(false);
    let alertmanager = MockServer::start(move |recorded| {
        if recorded.uri.path() != "/api/v2/silences" {
            return (if *state.borrow() { 503 } else { 200 }, Vec::new(), String::new());
        }
        let silence = json!([{
            "id": "3f0a6f0e-6a0b-4f5c-9d3c-3a1f2b7c8d9e", "status": { "state": "active" }, "updatedAt": ago(60),
            "startsAt": ago(60), "endsAt": ago(-3600), "createdBy": "alice", "comment": "maintenance",
            "matchers": [{ "name": "alertname", "value": "Quiet", "isRegex": false, "isEqual": true }],
        }]);
        ok(silence.to_string())
    })
    .await;
    let tocsin = TocsinBuilder::forwarding_to(&[alertmanager.address().to_string()])
        .file("alertmanager.yml", alertmanager_yml(&hook, "0s", "1s"))
        .flag("--config.file=alertmanager.yml")
        .flag("--delivery.fallback-after=5s")
        .start()
        .await;
    eventually("the silence is copied", || async {
        let active = tocsin.metric("alertmanager_silences", &["state=\"active\""]).await?;
        (active == 1.0).then_some(())
    })
    .await;
    let path = "/api/v2/silence/3f0a6f0e-6a0b-4f5c-9d3c-3a1f2b7c8d9e";
    let end = tocsin.request(reqwest::Method::DELETE, path).send().await.expect("a response");
    assert_eq!(end.status(), 400, "the silence would stay active at the Alertmanager");
    is_down.send_replace(true);
    tocsin.push(&firing("Quiet")).await.unwrap();
    tocsin.push(&firing("Loud")).await.unwrap();
    assert_eq!(wait_notified(&hook, 1).await, [message("Loud", "firing")]);
    eventually("the other one is silenced", || async {
        let silenced = tocsin.metric("tocsin_changes_total", &["reason=\"silence\""]).await?;
        (silenced == 1.0).then_some(())
    })
    .await;
    assert!(
        alertmanager.pushes().iter().any(|push| push.alerts() > 0),
        "tocsin tries the Alertmanager first"
    );
    tocsin.assert_balance().await;
}

/// Copies Alertmanager's state files from one data directory to another.
fn copy_state_files(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    for file in ["silences", "nflog"] {
        std::fs::copy(from.join(file), to.join(file)).expect("a copy");
    }
}

/// The silences stay the same, and no notification is sent twice.
#[tokio::test]
#[ignore = "needs real peers"]
async fn migration_from_a_real_alertmanager_and_back_keeps_the_state() {
    let sink = Sink::start().await;
    let yaml = alertmanager_yml(&sink, "0s", "1s");
    let mut alertmanager = Alertmanager::start(Release::Newest, &yaml).await;
    let theirs = Api::new(alertmanager.port());
    let silence = json!({
        "startsAt": ago(1), "endsAt": ago(-3600), "createdBy": "alice", "comment": "maintenance",
        "matchers": [{ "name": "alertname", "value": "Quiet", "isRegex": false, "isEqual": true }],
    });
    let set = theirs.request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert!(set.expect("a response").status().is_success());
    theirs.push(&firing("Loud")).await.unwrap();
    wait_notified(&sink, 1).await;
    let silences = theirs.json("/api/v2/silences").await;
    alertmanager.stop().await;

    let builder = without_cluster(&yaml);
    copy_state_files(&alertmanager.directory().join("data"), &builder.directory().join("data"));
    let mut tocsin = builder.start().await;
    assert_eq!(tocsin.json("/api/v2/silences").await, silences);
    for name in ["Loud", "Quiet", "New"] {
        tocsin.push(&firing(name)).await.unwrap();
    }
    let received = wait_notified(&sink, 2).await;
    assert_eq!(received, [message("Loud", "firing"), message("New", "firing")]);
    tocsin.assert_balance().await;
    assert_eq!(tocsin.stop().await, Some(0));

    copy_state_files(&tocsin.directory().join("data"), &alertmanager.directory().join("data"));
    alertmanager.start_again().await;
    assert_eq!(theirs.json("/api/v2/silences").await, silences);
    for name in ["Loud", "Quiet", "New", "Newest"] {
        theirs.push(&firing(name)).await.unwrap();
    }
    eventually("the Alertmanager has flushed all groups", || async {
        let silenced =
            theirs.metric("alertmanager_notifications_suppressed_total", &["\"silence\""]).await?;
        let queries = theirs.metric("alertmanager_nflog_queries_total", &[]).await?;
        (silenced >= 1.0 && queries >= 3.0).then_some(())
    })
    .await;
    let received = wait_notified(&sink, 3).await;
    assert_eq!(received[2..], [message("Newest", "firing")]);
}

/// Users search their logs for these messages, which match Alertmanager's.
#[tokio::test]
async fn the_debug_log_traces_an_alert() {
    let sink = Sink::start().await;
    let yaml = alertmanager_yml(&sink, "0s", "1s")
        + "inhibit_rules: [{source_matchers: [alertname=Down], target_matchers: [alertname=Slow]}]\n";
    let tocsin = without_cluster(&yaml).flag("--log.level=debug").start().await;
    tocsin.push(&firing("Down")).await.unwrap();
    tocsin
        .wait_for_log(&["msg=\"Received alert\"", "component=dispatcher alert=Down[", "[active]"])
        .await;
    let group = "aggrGroup=\"{}:{alertname=\\\"Down\\\"}\"";
    tocsin.wait_for_log(&["msg=flushing", group, "alerts=[Down["]).await;
    let success =
        ["msg=\"Notify success\"", "receiver=team integration=webhook[0]", group, "attempts=1"];
    tocsin.wait_for_log(&success).await;
    tocsin.push(&firing("Slow")).await.unwrap();
    let muted =
        ["msg=\"Notifications will not be sent for muted alerts\"", "[Slow[", "reason=inhibition"];
    tocsin.wait_for_log(&muted).await;
}
