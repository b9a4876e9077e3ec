//! Why was somebody (not) notified? Each situation is brought about, and asked about while it lasts and after a restart.

use std::process::Stdio;

use rusqlite::Connection;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::harness::{
    Peer, Reply, Sink, Tocsin, TocsinBuilder, ago, eventually, free_addr, free_port, full, ok,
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

/// An alert, the answer in a word, a part of the answer for people, and a part of the line that decided.
const SITUATIONS: [(&str, &str, &str, &str); 27] = [
    ("Notified", "notified", "team was notified after", "route:"),
    ("ClusterDown", "notified", "team was notified after", "route:"),
    ("Resolved", "notified", "team was notified after", "route:"),
    ("Late", "notified", "Now ops has silenced this alert.", "route:"),
    ("Silenced", "silenced", "Nobody was notified: ops has silenced this alert.", ""),
    ("Inhibited", "inhibited", "ClusterDown is firing and inhibits", "source_matchers"),
    ("Muted", "muted", "the route is muted by always", "alertname=Muted"),
    ("Inactive", "muted", "the route is muted outside of never", "alertname=Inactive"),
    ("Waiting", "pending", "team will be when the group is due", "alertname=~Waiting"),
    ("Short", "resolved", "before a notification of it was sent.", "alertname=~Waiting"),
    ("Unheard", "nobody", "the receiver nobody has no integrations", "alertname=~Nobody"),
    ("Partly", "notified", "team was notified after", "alertname=Partly"),
    ("Failing", "failed", "failing is failing", "alertname=~Failing"),
    ("Outage", "failed", "503: as wanted. Now ops has silenced this alert.", "alertname=~Failing"),
    ("Message", "notified", "team was notified after", "route:"),
    ("Refused", "failed", "400", "alertname=Refused"),
    ("Nobody", "nobody", "the receiver nobody has no integrations", "alertname=~Nobody"),
    ("Early", "notified", "team was notified after", "alertname=~Early"),
    ("Joined", "pending", "team will be when the group is due", "alertname=~Early"),
    ("Retried", "notified", "retried was notified after", "alertname=Retried"),
    ("Both", "notified", " and ", "alertname="),
    ("Half", "notified", "failing is failing.", "alertname=~Both"),
    ("Acknowledged", "notified", "ana works on it: there are no repeats.", "route:"),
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
        "startsAt": ago(2),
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
    let (silence_members, more) =
        (silence.as_object_mut().expect("members"), more.as_object().expect("members"));
    silence_members.extend(more.clone());
    let set = tocsin.request(reqwest::Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert!(set.expect("an answer").status().is_success());
}

async fn bring_about(tocsin: &Tocsin, sink: &Sink) {
    silence(tocsin, "Silenced").await;
    post_silence(tocsin, "Freed", 10, json!({ "createdBy": "ops", "comment": "soon over" })).await;
    tocsin.push(&firing("Early")).await.expect("an answer");
    sink.wait_for_body(|body| body["alerts"][0]["labels"]["alertname"] == "Early").await;
    tocsin.push(&firing("ClusterDown")).await.expect("an answer");
    for (name, ..) in SITUATIONS {
        let mut alert = firing(name);
        if name == "TimedOut" {
            alert[0]["endsAt"] = json!(ago(-10));
        }
        tocsin.push(&alert).await.expect("an answer");
    }
    let mut beyond = firing("Limited");
    beyond[0]["labels"]["instance"] = json!("db2");
    tocsin.push(&beyond).await.expect("an answer");
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Acknowledged").await;
    let working = json!({ "createdBy": "ana", "comment": "on it", "annotations": { "acknowledgement": "true" } });
    post_silence(tocsin, "Acknowledged", 3600, working).await;
    eventually("the first attempt has failed", || async {
        (explain(tocsin, "Retried").await["verdict"]["answer"] == "failed").then_some(())
    })
    .await;
    sink.set_reply_at("/retried", Reply::Ok);
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Late").await;
    silence(tocsin, "Late").await;
    // The receiver fails first, and then there is a silence.
    eventually("the failure is known", || async {
        (explain(tocsin, "Outage").await["verdict"]["answer"] == "failed").then_some(())
    })
    .await;
    silence(tocsin, "Outage").await;
    for name in ["Short", "Resolved", "Unheard"] {
        let mut over = firing(name);
        over[0]["endsAt"] = json!(ago(0));
        tocsin.push(&over).await.expect("an answer");
    }
}

async fn explain(tocsin: &Tocsin, name: &str) -> Value {
    tocsin.json(&format!("/api/v1/explain?filter=alertname=%22{name}%22")).await
}

/// `at` is the time that is asked about; empty for now.
async fn check(tocsin: &Tocsin, yaml: &str, when: &str, at: &str) {
    for (name, word, sentence, line) in SITUATIONS {
        let is_right = |answer: &Value| {
            let verdict = &answer["verdict"];
            let number =
                verdict["line"].as_u64().and_then(|line| usize::try_from(line).ok()).unwrap_or(0);
            // A list or a block begins in the line after its name.
            let lines: Vec<&str> = yaml.lines().skip(number.saturating_sub(2)).take(2).collect();
            let is_placed = verdict["file"] == "prometheus.yml"
                && verdict["rule"].is_string()
                && lines.iter().any(|decided| decided.contains(line));
            // Of the past other sentences are said.
            let is_said = !at.is_empty()
                || verdict["text"].as_str().is_some_and(|text| text.contains(sentence));
            verdict["answer"] == word && is_said && (line.is_empty() || is_placed)
        };
        let began = tokio::time::Instant::now();
        loop {
            let answer =
                tocsin.json(&format!("/api/v1/explain?filter=alertname={name}&at={at}")).await;
            if is_right(&answer) {
                break;
            }
            let is_late = began.elapsed() > crate::harness::DEADLINE;
            assert!(!is_late, "{when}: {name} should be {word}, {sentence}, {line}: {answer:#}");
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test]
async fn every_situation_is_explained_with_the_line_that_decided() {
    let sink = Sink::start().await;
    sink.set_reply_at("/failing", Reply::Status(503));
    sink.set_reply_at("/refusing", Reply::Status(400));
    sink.set_reply_at("/retried", Reply::Status(503));
    let yaml = alertmanager_yml(&sink);
    let mut tocsin = TocsinBuilder::new(&yaml).flag("--alerts.per-alertname-limit=1").start().await;
    bring_about(&tocsin, &sink).await;
    check(&tocsin, &yaml, "live", "").await;

    let over = eventually("it is over", || async {
        let over = explain(&tocsin, "TimedOut").await;
        over["firings"][0]["to"].is_string().then_some(over)
    })
    .await;
    let end = over["firings"][0]["to"].as_str().expect("a time");
    assert!(end.ends_with(".000Z"), "its own end, not the time of the question: {end}");
    assert!(over["events"].to_string().contains("Timed out: nobody has repeated it"), "{over:#}");
    let answer = explain(&tocsin, "Silenced").await;
    let by_fingerprint = answer["alert"]["fingerprint"].as_str().expect("a fingerprint").to_owned();
    assert_eq!(
        tocsin.json(&format!("/api/v1/explain/{by_fingerprint}")).await["verdict"],
        answer["verdict"]
    );
    let kinds: Vec<&str> = answer["events"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|event| event["kind"].as_str())
        .collect();
    assert_eq!(kinds, ["silenced", "accepted", "firing"], "{answer:#}");
    assert_eq!(answer["events"][0]["detail"], "moving disks");
    assert_eq!(answer["events"][2]["detail"], "Pushed by prometheus-1:9090");
    assert!(answer["verdict"]["until"].is_string() && answer["firings"][0]["to"].is_null());

    let partly = tocsin.json("/api/v1/explain?filter=alertname=Partly&receiver=other").await;
    assert_eq!(partly["verdict"]["text"], "Nobody was notified: the route is muted by always.");
    assert_eq!(partly["next"], json!([]));
    let muted = tocsin.json("/api/v1/groups?state=muted&filter=alertname=Inactive").await;
    assert_eq!(muted["groups"][0]["notifications"][0]["outside"], true, "{muted:#}");
    let ready = tocsin.get("/-/ready?verbose").await.expect("an answer");
    assert!(ready.contains("--alerts.per-alertname-limit=1 dropped 1"), "{ready}");

    let ask =
        || tocsin.request(reqwest::Method::GET, "/api/v1/explain?filter=alertname=%22Muted%22");
    let tag = ask().send().await.expect("an answer").headers()["etag"].clone();
    assert_eq!(ask().header("if-none-match", tag).send().await.expect("an answer").status(), 304);

    let failed = tocsin.json("/api/v1/history?outcome=failed&text=REFUSED").await;
    assert_eq!(failed["counts"], json!({ "failed": 1 }));
    assert_eq!(failed["events"][0]["receivers"], json!(["refusing"]));
    assert_eq!(failed["events"][0]["summary"], "Refused on db1");

    let shown = tocsin.command(&["explain", "Inhibited"]).await;
    let text = String::from_utf8(shown.stdout).unwrap();
    assert!(text.starts_with("INHIBITED   Nobody was notified: ClusterDown is firing"), "{text}");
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

    let nearly =
        tocsin.command(&["explain", "Notified{instance=\"db1\"}", "--receiver=teem"]).await;
    let text = String::from_utf8(nearly.stderr).unwrap();
    assert!(
        text.contains("no receiver \"teem\": there are team, failing, refusing, nobody"),
        "{text}"
    );
    assert_eq!(nearly.status.code(), Some(2));
    let tomorrow =
        tocsin.command(&["explain", "Notified", &format!("--at={}", ago(-86_400))]).await;
    assert!(String::from_utf8(tomorrow.stderr).unwrap().contains("still to come"));
    let other = tocsin.command(&["explain", "Notified", "--receiver=failing"]).await;
    let text = String::from_utf8(other.stdout).unwrap();
    assert!(
        text.starts_with("NOT NOTIFIED   failing is not notified of this alert: it goes to team."),
        "{text}"
    );
    let message = tocsin.json("/api/v1/history?text=message%20on").await;
    assert_eq!(message["events"][0]["summary"], "Message on db1");

    let misspelt = tocsin.command(&["history", "--receiver=teem"]).await;
    let text = String::from_utf8(misspelt.stderr).unwrap();
    assert!(text.contains("no receiver \"teem\": there are team"), "{text}");
    let newest = tocsin.printed(&["history", "--limit=2"]).await;
    assert!(newest.lines().count() == 4 && newest.contains("older ones are not shown"), "{newest}");
    assert!(tocsin.printed(&["history", "--until=-1h"]).await.ends_with("nothing.\n"));

    follow(&tocsin).await;
    let then = jiff::Timestamp::now().to_string();
    assert_eq!(tocsin.stop().await, Some(0));
    tocsin.start().await;
    check(&tocsin, &yaml, "after a restart", "").await;
    let limited = tocsin.printed(&["explain", "Limited", "instance=db2"]).await;
    assert!(limited.starts_with("DROPPED   --alerts.per-alertname-limit=1 dropped"), "{limited}");

    // What is over leaves its trace, and a reload moves alerts.
    let mut over = firing("Acknowledged");
    over[0]["startsAt"] = explain(&tocsin, "Acknowledged").await["alert"]["startsAt"].clone();
    over[0]["endsAt"] = json!(ago(0));
    tocsin.push(&over).await.expect("an answer");
    tocsin.set_config(
        &yaml.replace("[alertname=Moved], receiver: team", "[alertname=Moved], receiver: other"),
    );
    assert_eq!(tocsin.reload().await.0, 200);
    // What is only remembered enters no new group.
    tocsin.push(&firing("Moved")).await.expect("an answer");
    eventually("both have heard of it", || async {
        let text = explain(&tocsin, "Moved").await["verdict"]["text"].clone();
        text.as_str()?.contains("team and other were notified").then_some(())
    })
    .await;
    let answer = explain(&tocsin, "Acknowledged").await;
    let mut events = answer["events"].as_array().unwrap().iter();
    assert!(events.any(|event| event["text"] == "Acknowledged by ana"), "{answer:#}");

    let expired = tocsin.command(&["alert", "expire", "instance=db1"]).await;
    assert!(expired.status.success(), "{expired:?}");
    check(&tocsin, &yaml, "when all is over", &then).await;
}

/// Who comes first in a cluster notifies; the others wait, and then know.
#[tokio::test]
async fn members_of_a_cluster_explain_each_other() {
    let sink = Sink::start().await;
    let members = [free_addr(), free_addr()];
    let member = |side: usize| {
        TocsinBuilder::new(&alertmanager_yml(&sink))
            .flag(format!("--cluster.listen-address={}", members[side]))
            .flag(format!("--cluster.peer={}", members[1 - side]))
            .flag(format!("--cluster.peer-name={}", ["a", "b"][side]))
            .flag("--cluster.peer-timeout=15s")
            .flag("--cluster.settle-timeout=0s")
            .flag("--dispatch.max-aggregation-groups=2")
    };
    let (first, mut second) = (member(0).start().await, member(1).start().await);
    eventually("they are a cluster", || async {
        let peers =
            second.json("/api/v2/status").await["cluster"]["peers"].as_array().map(Vec::len);
        (peers == Some(2)).then_some(())
    })
    .await;
    let says = async |tocsin: &Tocsin, name: &str, sentence: &str| {
        eventually(sentence, || async {
            let text = explain(tocsin, name).await["verdict"]["text"].clone();
            text.as_str()?.contains(sentence).then_some(())
        })
        .await;
    };
    for name in ["Notified", "Alone", "Crowded"] {
        second.push(&firing(name)).await.expect("an answer");
    }
    let waits = "ask the other members of the cluster too. From here: nobody is notified yet: \
                 it is the turn of other members of the cluster to notify team";
    says(&second, "Alone", waits).await;
    says(&second, "Crowded", "--dispatch.max-aggregation-groups").await;
    first.push(&firing("Notified")).await.expect("an answer");
    says(&second, "Notified", "team was notified by another member of the cluster after").await;
    says(&second, "Alone", "team was notified after").await;
    assert_eq!(second.stop().await, Some(0));
    second.start().await;
    says(&second, "Notified", "team was notified by another member of the cluster after").await;
    let page = explained(&second, "Notified").await;
    assert!(page.contains(&format!(" at {}", members[0])), "which member: {page}");
    second.assert_replayed().await;
}

/// What happens while somebody looks is one more line.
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
    let mut lines = BufReader::new(following.stdout.take().expect("its output")).lines();
    let mut next = async || lines.next_line().await.expect("a line").unwrap_or_default();
    assert!(next().await.starts_with("ID"));
    assert_eq!(next().await, "nothing.");
    tocsin.push(&firing("New")).await.expect("an answer");
    let line = next().await;
    assert!(line.contains("team  New ×1  first notification  "), "{line}");
}

/// The journal has what the history could not write any more.
#[tokio::test]
async fn a_kill_leaves_no_gap() {
    let sink = Sink::start().await;
    let mut tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    eventually("the history", || async { tocsin.get("/api/v1/history").await }).await;
    tocsin.push(&firing("Notified")).await.expect("an answer");
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == "Notified").await;
    // What follows from the answer is in the journal before anything else happens.
    tocsin.push(&firing("Silenced")).await.expect("an answer");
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
    let answer = explain(&tocsin, "Notified").await;
    assert_eq!(answer["firings"].as_array().map(Vec::len), Some(1), "{answer:#}");
}

/// What the history could not write is not in the records behind the last snapshot, but before it.
#[tokio::test]
async fn a_snapshot_leaves_no_gap() {
    let (mut tocsin, sink) = stopped_while_locked().await;
    tocsin.start().await;
    notify(&tocsin, &sink, "After").await;
    wait_for_notified(&tocsin, 3).await;
    let history = tocsin.json("/api/v1/history").await;
    assert_eq!((&history["counts"], &history["notes"]), (&json!({ "notified": 3 }), &json!([])));
}

/// What the history could not write has left the journal too.
#[tokio::test]
async fn what_nobody_has_any_more_is_said_to_be_missing() {
    let (mut tocsin, _sink) = stopped_while_locked().await;
    let first = tocsin.directory().join("data/journal/00000000000000000001.log");
    std::fs::remove_file(first).expect("the records before the snapshot");
    tocsin.start().await;
    eventually("a note", || async {
        tocsin.json("/api/v1/history").await["notes"]
            .to_string()
            .contains("could not keep all")
            .then_some(())
    })
    .await;
}

/// It has notified twice, and its history has only the first.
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
    tocsin.push(&firing(name)).await.expect("an answer");
    sink.wait_for_body(|body| body["groupLabels"]["alertname"] == name).await;
}

async fn wait_for_notified(tocsin: &Tocsin, count: u64) {
    eventually("the history has caught up", || async {
        (tocsin.json("/api/v1/history").await["counts"]["notified"] == count).then_some(())
    })
    .await;
}

/// Nobody else writes the history until this is dropped.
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
async fn a_deleted_history_is_made_anew_from_the_journal() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    silence(&tocsin, "Silenced").await;
    for name in ["Silenced", "Notified"] {
        tocsin.push(&firing(name)).await.expect("an answer");
    }
    let both = || async {
        let history: Value = serde_json::from_str(&tocsin.get("/api/v1/history").await?).ok()?;
        (history["counts"] == json!({ "notified": 1, "silenced": 1 })).then_some(history)
    };
    let before = eventually("both are recorded", both).await;
    // All before it is on disk with it.
    tocsin.push(&firing("Notified")).await.expect("an answer");
    std::fs::write(tocsin.directory().join("data/history.db"), "").expect("the history");
    eventually("an emptied one has both again", both).await;
    std::fs::remove_file(tocsin.directory().join("data/history.db")).expect("the history");
    let after = eventually("both are there again", both).await;
    for name in ["at", "alertname", "file", "line"] {
        assert_eq!(after["events"][0][name], before["events"][0][name], "{name}");
    }
    let page = tocsin.printed(&["history", "show", &after["events"][1]["id"].to_string()]).await;
    assert!(page.contains("team  not notified: silenced by"), "{page}");
    let page = tocsin.printed(&["explain", "--verbose", "Notified"]).await;
    assert!(
        page.contains("passes by  route: alertname=")
            && page.contains(r#"does not match "Notified""#),
        "{page}"
    );
}

#[tokio::test]
async fn who_pushed_an_alert_and_its_labels_before_relabelling_are_kept() {
    let yaml = "global: {external_labels: {cluster: eu1}}\n\
                alerting: {alert_relabel_configs: [{regex: replica, action: labeldrop}]}\n";
    let tocsin = TocsinBuilder::new(yaml).start().await;
    let push = tocsin
        .request(reqwest::Method::POST, "/api/v2/alerts")
        .header("user-agent", "Prometheus/3.5.3");
    push.json(&json!([{ "labels": { "alertname": "Disk", "replica": "a" } }]))
        .send()
        .await
        .expect("an answer");
    let arrival = r#"from Prometheus/3.5.3 at 127.0.0.1; cluster="eu1" added; replica="a" removed"#;
    eventually(arrival, || async {
        tocsin.printed(&["explain", "Disk"]).await.contains(arrival).then_some(())
    })
    .await;
}

/// Who notifies is an Alertmanager: what became of an alert on the way there is known, with a history and without.
#[tokio::test]
async fn forwarded_alerts_are_explained() {
    let alertmanager = Peer::start(|seen| {
        let is_refused = String::from_utf8_lossy(&seen.body).contains("Refused");
        if is_refused { (400, Vec::new(), "no such label".to_owned()) } else { ok("{}") }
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
            tocsin.push(&firing(name)).await.expect("an answer");
        }
        eventually("it is known that it was forwarded", || async {
            let answer = explain(&tocsin, "Forwarded").await;
            let text = answer["verdict"]["text"].as_str()?.contains("has acknowledged this alert");
            (text && answer["verdict"]["answer"] == "forwarded").then_some(())
        })
        .await;
        let dropped = explained(&tocsin, "Dropped").await;
        assert!(
            dropped.contains("prometheus.yml:3: alert_relabel_configs[0] dropped"),
            "{dropped}"
        );
        let rows = tocsin.json("/api/v1/groups").await;
        let rows = rows["groups"].as_array().expect("rows");
        let spared =
            rows.iter().find(|row| row["labels"]["alertname"] == "Spared").expect("its row");
        let nobody =
            json!([{ "state": "dropped", "receiver": alertmanager.address().to_string() }]);
        assert_eq!(spared["notifications"], nobody);
        let never = explained(&tocsin, "Never").await;
        assert_eq!(never.contains("--history.enabled=false"), flag.ends_with("false"), "{never}");
        if flag.ends_with("true") {
            eventually("it is known that it was refused", || async {
                let answer = explain(&tocsin, "Refused").await;
                answer["verdict"]["text"].as_str()?.contains("refuses this alert").then_some(())
            })
            .await;
            assert_eq!(tocsin.stop().await, Some(0));
            tocsin.start().await;
            let dropped = explained(&tocsin, "Dropped").await;
            assert!(
                dropped.contains("prometheus.yml:3: alert_relabel_configs[0] dropped"),
                "{dropped}"
            );
            let spared = &explain(&tocsin, "Spared").await["verdict"];
            let text = spared["text"].as_str().unwrap_or_default();
            assert!(
                text.contains("Nobody was notified: the alert_relabel_configs for"),
                "{spared}"
            );
            assert_eq!(
                (&spared["rule"], &spared["line"]),
                (&json!("alert_relabel_configs[0]"), &json!(6))
            );
        }
    }
}

#[tokio::test]
async fn an_alertmanager_says_what_it_makes_of_an_alert() {
    let alertmanager = Peer::start(|seen| {
        let is_asked = seen.method == reqwest::Method::GET && seen.uri.path() == "/api/v2/alerts";
        if seen.uri.path() == "/api/v2/silence/3f2c" {
            return ok(json!({
                "id": "3f2c", "status": { "state": "active" }, "updatedAt": ago(9), "comment": "", "createdBy": "bob",
                "startsAt": ago(3600), "endsAt": ago(-3600), "matchers": [],
            })
            .to_string());
        }
        let by = if seen.uri.query().is_some_and(|query| query.contains("Quiet")) { json!(["3f2c"]) } else { json!([]) };
        let alert = |name: &str| {
            json!({
                "labels": { "alertname": name, "instance": "db1" }, "fingerprint": "0",
                "startsAt": ago(2), "endsAt": ago(-60), "updatedAt": ago(1), "annotations": {}, "receivers": [],
                "status": { "state": "suppressed", "silencedBy": by, "inhibitedBy": [], "mutedBy": [] },
            })
        };
        ok(if is_asked { json!([alert("Quiet"), alert("Loud")]).to_string() } else { "{}".to_owned() })
    })
    .await;
    let yaml = format!(
        "alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{}']}}]}}]}}",
        alertmanager.address()
    );
    let tocsin = TocsinBuilder::new(&yaml).start().await;
    for (name, word, sentence) in [
        ("Quiet", "silenced", "has this alert, where bob has silenced it."),
        (
            "Loud",
            "forwarded",
            "has acknowledged this alert. Who is notified is decided there: http://127.0.0.1:",
        ),
    ] {
        tocsin.push(&firing(name)).await.expect("an answer");
        eventually("it is known what becomes of it", || async {
            let verdict = explain(&tocsin, name).await["verdict"].clone();
            (verdict["answer"] == word && verdict["text"].as_str()?.contains(sentence))
                .then_some(())
        })
        .await;
    }
}

/// No Alertmanager answers: at first nobody is notified, then somebody is from here.
#[tokio::test]
async fn a_fallback_is_explained_before_and_after() {
    let sink = Sink::start().await;
    let dead = free_port();
    for (after, word, sentence) in [
        (
            "1h",
            "pending",
            format!(
                "127.0.0.1:{dead} has not acknowledged this alert. If no Alertmanager does, team"
            ),
        ),
        ("1s", "notified", "team was notified after".to_owned()),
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
        tocsin.push(&firing("Notified")).await.expect("an answer");
        eventually(word, || async {
            let verdict = explain(&tocsin, "Notified").await["verdict"].clone();
            (verdict["answer"] == word && verdict["text"].as_str()?.contains(&sentence))
                .then_some(())
        })
        .await;
        if word == "notified" {
            eventually("the history marks it", || async {
                let listed = tocsin.printed(&["history"]).await;
                listed.contains("first notification (fallback)").then_some(())
            })
            .await;
            tocsin.assert_replayed().await;
        }
    }
}

#[tokio::test]
async fn what_no_alertmanager_took_is_explained_when_it_is_over() {
    let target = format!("127.0.0.1:{}", free_port());
    let yaml =
        format!("alerting: {{alertmanagers: [{{static_configs: [{{targets: ['{target}']}}]}}]}}");
    let tocsin = TocsinBuilder::new(&yaml).start().await;
    let mut alert = firing("Brief");
    tocsin.push(&alert).await.expect("an answer");
    alert[0]["endsAt"] = json!(ago(0));
    tocsin.push(&alert).await.expect("an answer");
    eventually("it is over", || async {
        let verdict = explain(&tocsin, "Brief").await["verdict"].clone();
        let sentence = "before an Alertmanager had acknowledged it.";
        (verdict["answer"] == "resolved" && verdict["text"].as_str()?.ends_with(sentence))
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn what_waits_is_counted_when_the_last_alertmanager_is_gone() {
    let target = format!("127.0.0.1:{}", free_port());
    let yaml = |targets: &str| {
        format!("alerting: {{alertmanagers: [{{static_configs: [{{targets: [{targets}]}}]}}]}}")
    };
    let tocsin = TocsinBuilder::new(&yaml(&format!("'{target}'"))).start().await;
    let count = async |name: &str| tocsin.json("/api/v1/queues").await["data"][name].clone();
    eventually("it is discovered", || async { count("alertmanagers").await.get(0).map(drop) })
        .await;
    tocsin.push(&firing("Waiting")).await.expect("an answer");
    tocsin.set_config(&yaml(""));
    assert_eq!(tocsin.reload().await.0, 200);
    eventually("it waits", || async { (count("undiscovered").await == 1).then_some(()) }).await;
}

/// Why there is no answer.
async fn explained(tocsin: &Tocsin, name: &str) -> String {
    let path = format!("/api/v1/explain?filter=alertname=%22{name}%22");
    let answer = tocsin.request(reqwest::Method::GET, &path).send().await.expect("an answer");
    answer.text().await.expect("a text")
}

/// Another program keeps the file of the history locked: people are notified as ever, and nothing is lost.
#[tokio::test]
async fn a_locked_history_delays_no_notification() {
    let sink = Sink::start().await;
    let tocsin = TocsinBuilder::new(&alertmanager_yml(&sink))
        .flag("--cluster.listen-address=")
        .start()
        .await;
    let other = lock(&tocsin).await;
    notify(&tocsin, &sink, "Notified").await;
    eventually("it is said that the history is not written", || async {
        tocsin.get("/-/ready?verbose").await.filter(|page| page.contains("history: not written"))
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
async fn a_notification_becomes_a_test() {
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
        tocsin.push(&json!([{ "labels": labels, "startsAt": ago(0) }])).await.expect("an answer");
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
        String::from_utf8(output.expect("the binary").stdout).expect("text")
    };
    let page = tocsin.printed(&["history", "show", &id]).await;
    assert!(
        page.contains("team/webhook[0]  new alerts added: 200 OK") && page.lines().count() == 3,
        "{page}"
    );
    let test = tocsin.printed(&["history", "show", &id, "--as-test"]).await;
    tocsin.set_file("then.yml", &test);
    let result = run(&["test", "--config.file=prometheus.yml", "then.yml"]).await;
    assert_eq!(result, "PASS team is notified of Disk\n1 passed, 0 failed\n", "{test}");
    assert_eq!(test.matches("receiver: team").count(), 2, "{test}");
}
