//! The history and `explain`: each situation is set up, then explained while it lasts and after a
//! restart.

mod delivery;
mod names;
mod period;

use std::process::Stdio;

use rusqlite::Connection;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::harness::{
    MockServer, Reply, Sink, Tocsin, TocsinBuilder, ago, binary, eventually, free_addr, free_port,
    full, ok,
};

/// Each route has the situation that its matcher names.
fn alertmanager_yml(sink: &Sink) -> String {
    let url = format!("http://{}", sink.address());
    format!(
        "\
route:
  receiver: team
  group_by: [alertname]
  group_wait: 0s
  group_interval: 1s
  routes:
    - {{matchers: [alertname=Muted], mute_time_intervals: [always]}}
    - {{matchers: [alertname=Inactive], active_time_intervals: [never]}}
    - {{matchers: [alertname=~Waiting|Short], group_wait: 1h}}
    - {{matchers: [alertname=Partly], receiver: other, mute_time_intervals: [always], continue: true}}
    - {{matchers: [alertname=Partly], receiver: team}}
    - {{matchers: [alertname=~Failing|Outage], receiver: failing, group_interval: 1h}}
    - {{matchers: [alertname=Refused], receiver: refusing, group_interval: 1h}}
    - {{matchers: [alertname=~Nobody|Unheard], receiver: nobody}}
    - {{matchers: [alertname=~Early|Joined], group_by: [instance], group_interval: 1h}}
    - {{matchers: [alertname=Retried], receiver: retried, group_interval: 1h}}
    - {{matchers: [alertname=~Both|Half], continue: true}}
    - {{matchers: [alertname=Both], receiver: other}}
    - {{matchers: [alertname=Half], receiver: failing, group_interval: 1h}}
    - {{matchers: [alertname=Moved], receiver: team}}
inhibit_rules:
  - {{source_matchers: [alertname=ClusterDown], target_matchers: [alertname=Inhibited]}}
receivers:
  - {{name: team, webhook_configs: [{{url: '{url}/team'}}]}}
  - {{name: failing, webhook_configs: [{{url: '{url}/failing'}}]}}
  - {{name: refusing, webhook_configs: [{{url: '{url}/refusing'}}]}}
  - {{name: nobody}}
  - {{name: retried, webhook_configs: [{{url: '{url}/retried'}}]}}
  - {{name: other, webhook_configs: [{{url: '{url}/other'}}]}}
time_intervals:
  - {{name: always, time_intervals: [{{}}]}}
  - {{name: never, time_intervals: [{{months: []}}]}}
"
    )
}

/// An alert name, the expected verdict, a part of its text, and a part of the config line that
/// decided it.
const SITUATIONS: [(&str, &str, &str, &str); 27] = [
    ("Notified", "notified", "team was notified after", "route:"),
    ("ClusterDown", "notified", "team was notified after", "route:"),
    ("Resolved", "notified", "team was notified after", "route:"),
    ("Late", "notified", "The alert is now silenced by ops", "route:"),
    ("Silenced", "silenced", "The alert is silenced by ops (silence ", ""),
    ("Inhibited", "inhibited", "inhibited by ClusterDown", "source_matchers"),
    ("Muted", "muted", "is muted by always", "alertname=Muted"),
    ("Inactive", "muted", "is muted outside of never", "alertname=Inactive"),
    ("Waiting", "pending", "team is waiting for group_wait (1h)", "alertname=~Waiting"),
    ("Short", "resolved", "ended within group_wait (1h)", "alertname=~Waiting"),
    ("Unheard", "nobody", "The receiver nobody had no integrations", "alertname=~Nobody"),
    ("Partly", "notified", "team was notified after", "alertname=Partly"),
    ("Failing", "failed", "failing/webhook[0] failed", "alertname=~Failing"),
    ("Outage", "failed", "408: as wanted. The alert is now silenced by ops", "alertname=~Failing"),
    ("Message", "notified", "team was notified after", "route:"),
    ("Refused", "failed", "400", "alertname=Refused"),
    ("Nobody", "nobody", "The receiver nobody has no integrations", "alertname=~Nobody"),
    ("Early", "notified", "team was notified after", "alertname=~Early"),
    ("Joined", "pending", "waiting for group_interval (1h)", "alertname=~Early"),
    ("Retried", "notified", "retried was notified after", "alertname=Retried"),
    ("Both", "notified", " and ", "alertname="),
    ("Half", "partial", "failing/webhook[0] failed", "alertname=~Both"),
    ("Acknowledged", "notified", "ana acknowledged the alert until", "route:"),
    ("TimedOut", "notified", "team was notified after", "route:"),
    ("Freed", "notified", "team was notified after", "route:"),
    ("Moved", "notified", "team was notified after", "alertname=Moved"),
    ("Limited", "notified", "team was notified after", "route:"),
];

fn firing(name: &str) -> Value {
    json!([{
        "labels": { "alertname": name, "instance": "db1" },
        "annotations": { if name == "Message" { "message" } else { "summary" }: format!("{name} on db1") },
        "generatorURL": "http://prometheus-1:9090/graph",
        "startsAt": ago(0),
    }])
}

async fn silence(tocsin: &Tocsin, name: &str) {
    post_silence(tocsin, name, 3600, json!({ "createdBy": "ops", "comment": "moving disks" }))
        .await;
}

async fn post_silence(tocsin: &Tocsin, name: &str, seconds: i64, more: Value) {
    let mut silence = json!({
        "startsAt": ago(0), "endsAt": ago(-seconds),
        "matchers": [{ "name": "alertname", "value": name, "isRegex": false, "isEqual": true }],
    });
    let (fields, more) =
        (silence.as_object_mut().expect("an object"), more.as_object().expect("an object"));
    fields.extend(more.clone());
    let set = tocsin.request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert!(set.expect("a response").status().is_success());
}

async fn set_up_situations(tocsin: &Tocsin, sink: &Sink) {
    silence(tocsin, "Silenced").await;
    post_silence(tocsin, "Freed", 10, json!({ "createdBy": "ops", "comment": "soon over" })).await;
    tocsin.push(&firing("Early")).await.expect("a response");
    sink.wait_for_body(|body| body["alerts"][0]["labels"]["alertname"] == "Early").await;
    tocsin.push(&firing("ClusterDown")).await.expect("a response");
    for (name, ..) in SITUATIONS {
        let mut alert = firing(name);
        if name == "TimedOut" {
            alert[0]["endsAt"] = json!(ago(-10));
        }
        tocsin.push(&alert).await.expect("a response");
    }
    let mut beyond = firing("Limited");
    beyond[0]["labels"]["instance"] = json!("db2");
    tocsin.push(&beyond).await.expect("a response");
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Acknowledged").await;
    let working = json!({ "createdBy": "ana", "comment": "on it", "annotations": { "acknowledgement": "true" } });
    post_silence(tocsin, "Acknowledged", 3600, working).await;
    eventually("the first attempt has failed", || async {
        (explain(tocsin, "Retried").await["verdict"]["kind"] == "failed").then_some(())
    })
    .await;
    sink.set_reply_at("/retried", Reply::Ok);
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Late").await;
    silence(tocsin, "Late").await;
    // The receiver fails before the silence is created.
    eventually("the failure is recorded", || async {
        (explain(tocsin, "Outage").await["verdict"]["kind"] == "failed").then_some(())
    })
    .await;
    silence(tocsin, "Outage").await;
    for name in ["Short", "Resolved", "Unheard"] {
        let mut resolved = firing(name);
        resolved[0]["endsAt"] = json!(ago(0));
        tocsin.push(&resolved).await.expect("a response");
    }
}

async fn explain(tocsin: &Tocsin, name: &str) -> Value {
    tocsin.json(&format!("/api/v1/explain?filter=alertname=%22{name}%22")).await
}

/// Checks every situation in the firing of the time `at`, which has ended, or in the latest if that is
/// empty.
async fn check(tocsin: &Tocsin, yaml: &str, when: &str, at: &str) {
    for (name, kind, sentence, line) in SITUATIONS {
        let is_expected = |response: &Value| {
            let verdict = &response["verdict"];
            let number =
                verdict["line"].as_u64().and_then(|line| usize::try_from(line).ok()).unwrap_or(0);
            // A YAML list or block begins on the line after its key.
            let lines: Vec<&str> = yaml.lines().skip(number.saturating_sub(2)).take(2).collect();
            let has_location = verdict["file"] == "prometheus.yml"
                && verdict["rule"].is_string()
                && lines.iter().any(|decided| decided.contains(line));
            // A firing that has ended is worded differently, and is no longer pending.
            let printed = format!("{} {}", verdict["text"], response["notes"]);
            let has_sentence = !at.is_empty() || printed.contains(sentence);
            let kind = if !at.is_empty() && kind == "pending" { "resolved" } else { kind };
            verdict["kind"] == kind && has_sentence && (line.is_empty() || has_location)
        };
        let began = tokio::time::Instant::now();
        loop {
            let response =
                tocsin.json(&format!("/api/v1/explain?filter=alertname={name}&at={at}")).await;
            if is_expected(&response) {
                break;
            }
            let is_late = began.elapsed() > crate::harness::DEADLINE;
            assert!(!is_late, "{when}: {name} should be {kind}, {sentence}, {line}: {response:#}");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn every_situation_is_explained_with_the_line_that_decided() {
    let sink = Sink::start().await;
    sink.set_reply_at("/failing", Reply::Status(408));
    sink.set_reply_at("/refusing", Reply::Status(400));
    sink.set_reply_at("/retried", Reply::Status(408));
    let yaml = alertmanager_yml(&sink);
    let mut tocsin = TocsinBuilder::new(&yaml).flag("--alerts.per-alertname-limit=1").start().await;
    set_up_situations(&tocsin, &sink).await;
    check(&tocsin, &yaml, "live", "").await;

    let resolved = eventually("the alert has timed out", || async {
        let resolved = explain(&tocsin, "TimedOut").await;
        resolved["firings"][0]["to"].is_string().then_some(resolved)
    })
    .await;
    let end = resolved["firings"][0]["to"].as_str().expect("a time");
    assert!(
        end.ends_with(".000Z"),
        "expected the alert's endsAt, not the time of the query: {end}"
    );
    assert!(
        resolved["events"].to_string().contains("Its sender did not resend it"),
        "{resolved:#}"
    );
    let response = explain(&tocsin, "Silenced").await;
    let by_fingerprint =
        response["alert"]["fingerprint"].as_str().expect("a fingerprint").to_owned();
    assert_eq!(
        tocsin.json(&format!("/api/v1/explain/{by_fingerprint}")).await["verdict"],
        response["verdict"]
    );
    let kinds: Vec<&str> = response["events"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|event| event["kind"].as_str())
        .collect();
    assert_eq!(kinds, ["silenced", "accepted", "firing"], "{response:#}");
    assert_eq!(response["events"][0]["detail"], "moving disks");
    assert_eq!(response["events"][2]["detail"], "Pushed by prometheus-1:9090");
    assert!(response["verdict"]["until"].is_string() && response["firings"][0]["to"].is_null());

    let partly = tocsin.json("/api/v1/explain?filter=alertname=Partly&receiver=other").await;
    assert_eq!(
        partly["verdict"]["summary"],
        "The alert is muted by always, so other is not notified."
    );
    assert_eq!(partly["next"], json!([]));
    let muted = tocsin.json("/api/v1/groups?state=muted&filter=alertname=Inactive").await;
    assert_eq!(muted["groups"][0]["notifications"][0]["outside"], true, "{muted:#}");
    let ready = tocsin.get("/-/ready?verbose").await.expect("a response");
    assert!(ready.contains("1 dropped by --alerts.per-alertname-limit=1"), "{ready}");

    let request =
        || tocsin.request(reqwest::Method::GET, "/api/v1/explain?filter=alertname=%22Muted%22");
    let tag = request().send().await.expect("a response").headers()["etag"].clone();
    assert_eq!(
        request().header("if-none-match", tag).send().await.expect("a response").status(),
        304
    );

    let failed = tocsin.json("/api/v1/history?outcome=failed&text=REFUSED").await;
    assert_eq!(failed["counts"], json!({ "failed": 1 }));
    assert_eq!(failed["events"][0]["receivers"], json!(["refusing"]));
    assert_eq!(failed["events"][0]["summary"], "Refused on db1");

    let shown = tocsin.command(&["explain", "Inhibited"]).await;
    let text = String::from_utf8(shown.stdout).unwrap();
    assert!(text.starts_with("NO PAGE DUE   The alert is inhibited by ClusterDown"), "{text}");
    assert!(text.contains("prometheus.yml:"), "{text}");
    assert_eq!(shown.status.code(), Some(1));
    assert_eq!(
        tocsin.command(&["explain", "alertname=Notified", "instance=db1"]).await.status.code(),
        Some(0)
    );
    let unknown = tocsin.command(&["explain", "NeverPushed"]).await;
    assert_eq!(unknown.status.code(), Some(3));
    assert!(String::from_utf8(unknown.stdout).unwrap().contains("has arrived"));
    let listed = tocsin.printed(&["history", "--failed"]).await;
    assert!(listed.contains("Refused ×1") && listed.contains("FAILED"), "{listed}");
    assert!(listed.contains("refusing/webhook[0]"), "{listed}");

    let misspelt_receiver =
        tocsin.command(&["explain", "Notified{instance=\"db1\"}", "--receiver=teem"]).await;
    let text = String::from_utf8(misspelt_receiver.stderr).unwrap();
    assert!(
        text.contains("no receiver \"teem\". The receivers are team, failing, refusing, nobody"),
        "{text}"
    );
    assert_eq!(misspelt_receiver.status.code(), Some(2));
    let tomorrow =
        tocsin.command(&["explain", "Notified", &format!("--at={}", ago(-86_400))]).await;
    assert!(String::from_utf8(tomorrow.stderr).unwrap().contains("is in the future"));
    let other = tocsin.command(&["explain", "Notified", "--receiver=failing"]).await;
    let text = String::from_utf8(other.stdout).unwrap();
    assert!(
        text.starts_with("NO PAGE DUE   The alert is routed to team, not to failing."),
        "{text}"
    );
    let message = tocsin.json("/api/v1/history?text=message%20on").await;
    assert_eq!(message["events"][0]["summary"], "Message on db1");

    let misspelt = tocsin.command(&["history", "--receiver=teem"]).await;
    let text = String::from_utf8(misspelt.stderr).unwrap();
    assert!(text.contains("no receiver \"teem\". The receivers are team"), "{text}");
    let newest = tocsin.printed(&["history", "--limit=2"]).await;
    assert!(
        newest.lines().count() == 4 && newest.contains("older entries are not shown"),
        "{newest}"
    );
    assert!(tocsin.printed(&["history", "--until=-1h"]).await.ends_with("No notifications.\n"));
    let none = tocsin.printed(&["history", "--failed", "--until=-1h"]).await;
    assert!(none.ends_with("No missed page or failed notification is recorded.\n"), "{none}");

    follow(&tocsin).await;
    let then = jiff::Timestamp::now().to_string();
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    check(&tocsin, &yaml, "after a restart", "").await;
    let limited = tocsin.printed(&["explain", "Limited", "instance=db2"]).await;
    assert!(limited.starts_with("DROPPED   --alerts.per-alertname-limit=1 dropped"), "{limited}");

    // A resolved alert keeps its events, and a reload moves an alert to another receiver.
    let mut resolved = firing("Acknowledged");
    resolved[0]["startsAt"] = explain(&tocsin, "Acknowledged").await["alert"]["startsAt"].clone();
    resolved[0]["endsAt"] = json!(ago(0));
    tocsin.push(&resolved).await.expect("a response");
    tocsin.set_config(
        &yaml.replace("[alertname=Moved], receiver: team", "[alertname=Moved], receiver: other"),
    );
    assert_eq!(tocsin.reload().await.0, 200);
    // A restored alert enters no new group until it is resent.
    tocsin.push(&firing("Moved")).await.expect("a response");
    eventually("both receivers are notified", || async {
        let text = explain(&tocsin, "Moved").await["verdict"]["text"].clone();
        text.as_str()?.contains("tocsin notified team, other.").then_some(())
    })
    .await;
    let response = explain(&tocsin, "Acknowledged").await;
    let mut events = response["events"].as_array().unwrap().iter();
    assert!(events.any(|event| event["text"] == "Acknowledged by ana"), "{response:#}");

    let expired = tocsin.command(&["alert", "expire", "instance=db1"]).await;
    assert!(expired.status.success(), "{expired:?}");
    check(&tocsin, &yaml, "after all alerts have resolved", &then).await;
}

/// The first peer notifies. The others wait, and then learn of it from the notification log.
#[tokio::test]
#[ignore = "slow"]
async fn explain_covers_notifications_by_other_peers() {
    let sink = Sink::start().await;
    let addresses = [free_addr(), free_addr()];
    let peer = |side: usize| {
        TocsinBuilder::new(&alertmanager_yml(&sink))
            .flag(format!("--cluster.listen-address={}", addresses[side]))
            .flag(format!("--cluster.peer={}", addresses[1 - side]))
            .flag(format!("--cluster.peer-name={}", ["a", "b"][side]))
            .flag("--cluster.peer-timeout=15s")
            .flag("--cluster.settle-timeout=0s")
            .flag("--dispatch.max-aggregation-groups=2")
    };
    let (first, mut second) = (peer(0).start().await, peer(1).start().await);
    eventually("the peers have formed a cluster", || async {
        let peers =
            second.json("/api/v2/status").await["cluster"]["peers"].as_array().map(Vec::len);
        (peers == Some(2)).then_some(())
    })
    .await;
    let wait_for_verdict = async |tocsin: &Tocsin, name: &str, sentence: &str| {
        eventually(sentence, || async {
            let text = explain(tocsin, name).await["verdict"]["text"].clone();
            text.as_str()?.contains(sentence).then_some(())
        })
        .await;
    };
    for name in ["Notified", "Alone", "Crowded"] {
        second.push(&firing(name)).await.expect("a response");
    }
    let waits = "team is waiting for the cluster peers that notify first.";
    wait_for_verdict(&second, "Alone", waits).await;
    wait_for_verdict(&second, "Crowded", "--dispatch.max-aggregation-groups").await;
    first.push(&firing("Notified")).await.expect("a response");
    wait_for_verdict(&second, "Notified", "team was notified by a cluster peer after").await;
    wait_for_verdict(&second, "Alone", "team was notified after").await;
    assert_eq!(second.stop().await, Some(0));
    second.start().await;
    wait_for_verdict(&second, "Notified", "team was notified by a cluster peer after").await;
    let output = explain_body(&second, "Notified").await;
    assert!(
        output.contains(&format!(" at {}", addresses[0])),
        "the peer's address is missing: {output}"
    );
    second.assert_replayed().await;
}

/// Asserts that `history --follow` prints a line for a new notification.
async fn follow(tocsin: &Tocsin) {
    let mut following = Command::new(env!("CARGO_BIN_EXE_tocsin"))
        .args([
            "history",
            "alertname=~New|Notified",
            "--follow",
            "--since=1ms",
            &format!("--tocsin.url={}", tocsin.url("")),
        ])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("the binary");
    let mut lines = BufReader::new(following.stdout.take().expect("stdout")).lines();
    let mut next = async || lines.next_line().await.expect("a line").unwrap_or_default();
    assert!(next().await.starts_with("ID"));
    assert_eq!(next().await, "No notifications.");
    tocsin.push(&firing("New")).await.expect("a response");
    let line = next().await;
    assert!(line.contains(r#"team  New ×1 {instance="db1"}  first notification  "#), "{line}");
}

/// The history is completed from the journal after a kill.
#[tokio::test]
async fn a_kill_leaves_no_gap() {
    let sink = Sink::start().await;
    let mut tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    eventually("the history", || async { tocsin.get("/api/v1/history").await }).await;
    tocsin.push(&firing("Notified")).await.expect("a response");
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Notified").await;
    // The notification's outcome reaches the journal before this push is accepted.
    tocsin.push(&firing("Silenced")).await.expect("a response");
    tocsin.kill().await;
    tocsin.start().await;
    eventually("the history has both", || async {
        let events = tocsin.json("/api/v1/history").await["events"].clone();
        let notified = |name| {
            let mut events = events.as_array().into_iter().flatten();
            events.any(|event| event["alertname"] == name && event["outcome"] == "notified")
        };
        (notified("Notified") && notified("Silenced")).then_some(())
    })
    .await;
    let response = explain(&tocsin, "Notified").await;
    assert_eq!(response["firings"].as_array().map(Vec::len), Some(1), "{response:#}");
}

/// The events that the history missed precede the last snapshot, so older segments must be read.
#[tokio::test]
async fn a_snapshot_leaves_no_gap() {
    let (mut tocsin, sink) = stopped_while_locked().await;
    tocsin.start().await;
    notify(&tocsin, &sink, "After").await;
    wait_for_notified(&tocsin, 3).await;
    let history = tocsin.json("/api/v1/history").await;
    assert_eq!((&history["counts"], &history["notes"]), (&json!({ "notified": 3 }), &json!([])));
}

/// The events that the history missed are gone from the journal too.
#[tokio::test]
async fn a_gap_that_cannot_be_filled_is_reported() {
    let (mut tocsin, _sink) = stopped_while_locked().await;
    let first = tocsin.directory().join("data/journal/00000000000000000001.log");
    std::fs::remove_file(first).expect("the records before the snapshot");
    tocsin.start().await;
    eventually("a note", || async {
        tocsin.json("/api/v1/history").await["notes"]
            .to_string()
            .contains("were not recorded")
            .then_some(())
    })
    .await;
}

/// Returns a stopped tocsin that has notified twice, but whose history has only the first
/// notification.
async fn stopped_while_locked() -> (Tocsin, Sink) {
    let sink = Sink::start().await;
    let mut tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    notify(&tocsin, &sink, "Before").await;
    wait_for_notified(&tocsin, 1).await;
    let other = lock(&tocsin).await;
    notify(&tocsin, &sink, "Locked").await;
    assert_eq!(tocsin.stop().await, Some(0));
    drop(other);
    (tocsin, sink)
}

async fn notify(tocsin: &Tocsin, sink: &Sink, name: &str) {
    tocsin.push(&firing(name)).await.expect("a response");
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == name).await;
}

async fn wait_for_notified(tocsin: &Tocsin, count: u64) {
    eventually("the history has caught up", || async {
        (tocsin.json("/api/v1/history").await["counts"]["notified"] == count).then_some(())
    })
    .await;
}

/// Holds the history's write lock until the connection is dropped.
async fn lock(tocsin: &Tocsin) -> Connection {
    eventually("the history", || async { tocsin.get("/api/v1/history").await }).await;
    eventually("the lock", || async {
        let other = Connection::open(tocsin.directory().join("data/history.db")).ok()?;
        other.execute_batch("BEGIN IMMEDIATE").ok()?;
        Some(other)
    })
    .await
}

#[tokio::test]
async fn a_deleted_history_is_rebuilt_from_the_journal() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    silence(&tocsin, "Silenced").await;
    for name in ["Silenced", "Notified"] {
        tocsin.push(&firing(name)).await.expect("a response");
    }
    let both = || async {
        let history: Value = serde_json::from_str(&tocsin.get("/api/v1/history").await?).ok()?;
        (history["counts"] == json!({ "notified": 1, "silenced": 1 })).then_some(history)
    };
    let before = eventually("both are recorded", both).await;
    // Once this push is accepted, all earlier records are on disk.
    tocsin.push(&firing("Notified")).await.expect("a response");
    std::fs::write(tocsin.directory().join("data/history.db"), "").expect("the history");
    eventually("the truncated history is rebuilt", both).await;
    std::fs::remove_file(tocsin.directory().join("data/history.db")).expect("the history");
    let after = eventually("the deleted history is rebuilt", both).await;
    for name in ["at", "alertname", "file", "line"] {
        assert_eq!(after["events"][0][name], before["events"][0][name], "{name}");
    }
    let output = tocsin.printed(&["history", "show", &after["events"][1]["id"].to_string()]).await;
    assert!(output.contains("team  not notified: silenced by"), "{output}");
    let output = tocsin.printed(&["explain", "--verbose", "Notified"]).await;
    assert!(
        output.contains("no match   route: alertname=")
            && output.contains(r#"does not match "Notified""#),
        "{output}"
    );
}

#[tokio::test]
async fn the_sender_and_the_labels_before_relabeling_are_recorded() {
    let yaml = "global: {external_labels: {cluster: eu1}}\n\
                alerting: {alert_relabel_configs: [{regex: replica, action: labeldrop}]}\n";
    let tocsin = TocsinBuilder::new(yaml).start().await;
    let push = tocsin
        .request(reqwest::Method::POST, "/api/v2/alerts")
        .header("user-agent", "Prometheus/3.5.3");
    push.json(&json!([{ "labels": { "alertname": "Disk", "replica": "a" } }]))
        .send()
        .await
        .expect("a response");
    let arrival = r#"from Prometheus/3.5.3 at 127.0.0.1; cluster="eu1" added; replica="a" removed"#;
    eventually(arrival, || async {
        tocsin.printed(&["explain", "Disk"]).await.contains(arrival).then_some(())
    })
    .await;
}

/// In sidecar mode, `explain` reports the outcome of forwarding, with or without a history.
#[tokio::test]
async fn forwarded_alerts_are_explained() {
    let alertmanager = MockServer::start(|recorded| {
        let is_rejected = String::from_utf8_lossy(&recorded.body).contains("Refused");
        if is_rejected { (400, Vec::new(), "no such label".to_owned()) } else { ok("{}") }
    })
    .await;
    let yaml = format!(
        "alerting:\n  alert_relabel_configs:\n    - {{source_labels: [alertname], regex: Dropped, action: drop}}\n  \
         alertmanagers:\n    - static_configs: [{{targets: ['{}']}}]\n      \
         alert_relabel_configs: [{{source_labels: [alertname], regex: Spared, action: drop}}]\n",
        alertmanager.address()
    );
    for flag in ["--history.enabled=true", "--history.enabled=false"] {
        let mut tocsin = TocsinBuilder::new(&yaml).flag(flag).start().await;
        for name in ["Forwarded", "Dropped", "Refused", "Spared"] {
            tocsin.push(&firing(name)).await.expect("a response");
        }
        eventually("explain reports the forwarding", || async {
            let response = explain(&tocsin, "Forwarded").await;
            let text = response["verdict"]["text"].as_str()?.contains("accepted the alert");
            (text && response["verdict"]["kind"] == "forwarded").then_some(())
        })
        .await;
        let dropped = explain_body(&tocsin, "Dropped").await;
        assert!(
            dropped.contains("prometheus.yml:3: alert_relabel_configs[0] dropped"),
            "{dropped}"
        );
        let dropped_row = json!([{ "state": "dropped", "receiver": alertmanager.address().to_string(), "upstream": true }]);
        // An entry relabels an alert when it is next to be sent, so `Spared` is pending until then.
        eventually("the row of Spared shows the drop", || async {
            let rows = tocsin.json("/api/v1/groups").await;
            let rows = rows["groups"].as_array().expect("rows");
            let spared = rows.iter().find(|row| row["labels"]["alertname"] == "Spared")?;
            (spared["notifications"] == dropped_row).then_some(())
        })
        .await;
        let never = explain_body(&tocsin, "Never").await;
        assert_eq!(never.contains("--history.enabled=false"), flag.ends_with("false"), "{never}");
        if flag.ends_with("true") {
            eventually("explain reports the rejection", || async {
                let response = explain(&tocsin, "Refused").await;
                response["verdict"]["text"].as_str()?.contains("rejected the alert").then_some(())
            })
            .await;
            assert_eq!(tocsin.stop().await, Some(0));
            tocsin.start().await;
            let dropped = explain_body(&tocsin, "Dropped").await;
            assert!(
                dropped.contains("prometheus.yml:3: alert_relabel_configs[0] dropped"),
                "{dropped}"
            );
            let spared = &explain(&tocsin, "Spared").await["verdict"];
            let text = spared["text"].as_str().unwrap_or_default();
            assert!(text.contains("The alert_relabel_configs for"), "{spared}");
            assert_eq!(
                (&spared["rule"], &spared["line"]),
                (&json!("alert_relabel_configs[0]"), &json!(6))
            );
        }
    }
}

#[tokio::test]
async fn explain_includes_the_state_at_the_alertmanager() {
    let alertmanager = MockServer::start(|recorded| {
        let is_list_request = recorded.method == reqwest::Method::GET && recorded.uri.path() == "/api/v2/alerts";
        if recorded.uri.path() == "/api/v2/silences" {
            return ok(json!([{
                "id": "3f2c", "status": { "state": "active" }, "updatedAt": ago(9), "comment": "", "createdBy": "bob",
                "startsAt": ago(3600), "endsAt": ago(-3600),
                "matchers": [{ "name": "alertname", "value": "Quiet", "isRegex": false }],
            }])
            .to_string());
        }
        let by = if recorded.uri.query().is_some_and(|query| query.contains("Quiet")) { json!(["3f2c"]) } else { json!([]) };
        let alert = |name: &str| {
            json!({
                "labels": { "alertname": name, "instance": "db1" }, "fingerprint": "0",
                "startsAt": ago(2), "endsAt": ago(-60), "updatedAt": ago(1), "annotations": {}, "receivers": [],
                "status": { "state": "suppressed", "silencedBy": by, "inhibitedBy": [], "mutedBy": [] },
            })
        };
        ok(if is_list_request { json!([alert("Quiet"), alert("Loud")]).to_string() } else { "{}".to_owned() })
    })
    .await;
    let yaml = format!(
        "alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{}']}}]}}]}}",
        alertmanager.address()
    );
    let tocsin = TocsinBuilder::new(&yaml).start().await;
    for (name, kind, sentence) in [
        ("Quiet", "silenced", "The alert is silenced there by bob (silence 3f2c)"),
        ("Loud", "forwarded", &format!("http://{} accepted the alert.", alertmanager.address())),
    ] {
        tocsin.push(&firing(name)).await.expect("a response");
        eventually("explain reports the upstream state", || async {
            let verdict = explain(&tocsin, name).await["verdict"].clone();
            (verdict["kind"] == kind && verdict["text"].as_str()?.contains(sentence)).then_some(())
        })
        .await;
    }
}

/// No Alertmanager responds. The alert is pending at first, and then the backup notifies.
#[tokio::test]
async fn a_backup_is_explained_before_and_after() {
    let sink = Sink::start().await;
    let dead = free_port();
    for (after, kind, sentence) in [
        ("1h", "unknown", format!("127.0.0.1:{dead} has not accepted the alert from tocsin")),
        ("1s", "notified", "Backup: team was notified after".to_owned()),
    ] {
        let yaml = format!(
            "alerting: {{alertmanagers: [{{static_configs: [{{targets: ['127.0.0.1:{dead}']}}]}}]}}"
        );
        let tocsin = TocsinBuilder::new(&yaml)
            .file("alertmanager.yml", alertmanager_yml(&sink))
            .flag("--config.file=alertmanager.yml")
            .flag(format!("--delivery.fallback-after={after}"))
            .start()
            .await;
        tocsin.push(&firing("Notified")).await.expect("a response");
        eventually(kind, || async {
            let verdict = explain(&tocsin, "Notified").await["verdict"].clone();
            (verdict["kind"] == kind && verdict["text"].as_str()?.contains(&sentence)).then_some(())
        })
        .await;
        if kind == "notified" {
            eventually("the history marks it", || async {
                let listed = tocsin.printed(&["history"]).await;
                listed.contains("first notification (backup)").then_some(())
            })
            .await;
            tocsin.assert_replayed().await;
        }
    }
}

#[tokio::test]
async fn an_alert_that_resolved_before_it_was_forwarded_is_explained() {
    let target = format!("127.0.0.1:{}", free_port());
    let yaml =
        format!("alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{target}']}}]}}]}}");
    let tocsin = TocsinBuilder::new(&yaml).flag("--alertmanager.late-max-age=0s").start().await;
    let mut alert = firing("Brief");
    tocsin.push(&alert).await.expect("a response");
    alert[0]["endsAt"] = json!(ago(0));
    tocsin.push(&alert).await.expect("a response");
    eventually("the alert has resolved", || async {
        let verdict = explain(&tocsin, "Brief").await["verdict"].clone();
        let sentence = "No Alertmanager accepted the alert from tocsin.";
        (verdict["kind"] == "unknown" && verdict["text"].as_str()?.contains(sentence)).then_some(())
    })
    .await;
}

#[tokio::test]
async fn pending_alerts_are_counted_after_the_last_alertmanager_is_removed() {
    let target = format!("127.0.0.1:{}", free_port());
    let yaml = |targets: &str| {
        format!("alerting: {{alertmanagers: [{{static_configs: [{{targets: [{targets}]}}]}}]}}")
    };
    let tocsin = TocsinBuilder::new(&yaml(&format!("'{target}'"))).start().await;
    let count = async |name: &str| tocsin.json("/api/v1/queues").await["data"][name].clone();
    eventually("the Alertmanager is discovered", || async {
        count("alertmanagers").await.get(0).map(drop)
    })
    .await;
    tocsin.push(&firing("Waiting")).await.expect("a response");
    tocsin.set_config(&yaml(""));
    assert_eq!(tocsin.reload().await.0, 200);
    eventually("the alert is pending", || async {
        (count("undiscovered").await == 1).then_some(())
    })
    .await;
}

/// The raw body of the `explain` response, which may be an error.
async fn explain_body(tocsin: &Tocsin, name: &str) -> String {
    let path = format!("/api/v1/explain?filter=alertname=%22{name}%22");
    let response = tocsin.request(reqwest::Method::GET, &path).send().await.expect("a response");
    response.text().await.expect("a body")
}

/// While another program locks the history, notifications go out as usual and no event is lost.
#[tokio::test]
async fn a_locked_history_delays_no_notification() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    let other = lock(&tocsin).await;
    notify(&tocsin, &sink, "Notified").await;
    eventually("readiness reports that the history is not written", || async {
        tocsin
            .get("/-/ready?verbose")
            .await
            .filter(|output| output.contains("history: not recording"))
    })
    .await;
    let more = if full() { 60 } else { 0 };
    for name in (0..more).map(|number| format!("Locked{number}")) {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        notify(&tocsin, &sink, &name).await;
    }
    assert_eq!(tocsin.json("/api/v1/history").await["counts"], json!({}));
    let listed = tocsin.command(&["history"]).await;
    assert!(String::from_utf8(listed.stderr).unwrap().contains("Note: The history "));
    drop(other);
    wait_for_notified(&tocsin, 1 + more).await;
}

#[tokio::test]
async fn a_notification_can_be_exported_as_a_test() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&format!(
        "route: {{receiver: team, group_by: [alertname], group_wait: 2s, group_interval: 2s}}\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
        sink.address()
    ))
    .start()
    .await;
    for alerts in 1..=2 {
        let labels = json!({ "alertname": "Disk", "instance": alerts.to_string() });
        tocsin.push(&json!([{ "labels": labels, "startsAt": ago(0) }])).await.expect("a response");
        sink.wait_for_body(|body| body["alerts"].as_array().is_some_and(|all| all.len() == alerts))
            .await;
    }
    let id = eventually("both are in the history", || async {
        let history = tocsin.json("/api/v1/history?outcome=notified").await;
        (history["counts"]["notified"] == 2).then(|| history["events"][0]["id"].to_string())
    })
    .await;
    let run = async |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tocsin"));
        let output = command.current_dir(tocsin.directory()).args(arguments).output().await;
        String::from_utf8(output.expect("the binary").stdout).expect("UTF-8")
    };
    let output = tocsin.printed(&["history", "show", &id]).await;
    assert!(
        output.contains("team/webhook[0]  new alerts added: 200 OK") && output.lines().count() == 3,
        "{output}"
    );
    let test = tocsin.printed(&["history", "show", &id, "--as-test"]).await;
    tocsin.set_file("then.yml", &test);
    let result = run(&["test", "--config.file=prometheus.yml", "then.yml"]).await;
    assert_eq!(result, "PASS team is notified of Disk\n1 passed, 0 failed\n", "{test}");
    assert_eq!(test.matches("receiver: team").count(), 2, "{test}");
}

#[tokio::test]
async fn a_list_that_lacks_something_says_so_and_fails() {
    for (is_incomplete, error) in
        [(true, "the list is incomplete"), (false, "the period is too long")]
    {
        let server = MockServer::start(move |request| match request.uri.path() {
            "/api/v1/history" => {
                ok(json!({ "events": [], "counts": {}, "incomplete": is_incomplete }).to_string())
            }
            _ => (400, Vec::new(), r#"{"error": "the period is too long"}"#.to_owned()),
        })
        .await;
        let mut command = Command::new(binary());
        command.args(["history", "--failed"]).env("TOCSIN_URL", server.address());
        let output = command.output().await.expect("the binary");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(1), "{text}");
        assert!(
            text.contains(error) && !text.contains("No missed") && !text.contains("no failure"),
            "{text}"
        );
    }
}
