//! The event recorder: tocsin and the real Alertmanager record the same events for the same
//! scenario.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};

use crate::harness::{Alertmanager, Api, MockServer, Release, TocsinBuilder, ago, eventually, ok};

fn alertmanager_yml(sink: &MockServer, more: &str) -> String {
    format!(
        "route:\n  receiver: team\n  group_by: [alertname]\n  group_wait: 1s\n  group_interval: 1s\n  \
         routes: [{{matchers: ['alertname=~\"A|B\"']}}]\n\
         receivers: [{{name: team, webhook_configs: [{{url: 'http://{0}/notify'}}]}}]\n\
         inhibit_rules: [{{source_matchers: [alertname=Source], target_matchers: [alertname=Target], equal: [b, a]}}]\n\
         event_recorder: {{file_outputs: [{{path: events.jsonl}}]{more}}}\n",
        sink.address()
    )
}

/// Triggers every kind of event, and waits until each is written in `directory`.
async fn run_scenario(api: &Api, directory: &Path) {
    let written = async |parts: &'static [&'static str]| {
        eventually(parts[0], || async {
            let events =
                std::fs::read_to_string(directory.join("events.jsonl")).unwrap_or_default();
            events.lines().any(|event| parts.iter().all(|part| event.contains(part))).then_some(())
        })
        .await;
    };
    let silence = async |silence: Value| {
        let request = api.request(reqwest::Method::POST, "/api/v2/silences").json(&silence);
        let response: Value = request.send().await.expect("a response").json().await.expect("JSON");
        response["silenceID"].clone()
    };
    let matching =
        |name: &str, value: &str| json!([{ "name": name, "value": value, "isRegex": true }]);
    let ends_at = "2099-01-01T00:00:00Z";
    silence(
        json!({ "matchers": matching("instance", "2|3"), "startsAt": ago(0), "endsAt": ends_at,
        "createdBy": "ops", "comment": "moving" }),
    )
    .await;
    // Pending, because a start in the past is moved to now, and an edit with another start replaces
    // an active silence.
    let unused = json!({ "matchers": matching("instance", "x.*"), "startsAt": "2098-01-01T00:00:00Z",
        "endsAt": ends_at, "createdBy": "ops", "comment": "once" });
    let id = silence(unused.clone()).await;
    let mut changed = unused;
    changed["id"] = id;
    changed["comment"] = json!("twice");
    silence(changed).await;
    written(&["silenceUpdated"]).await;

    let alert = |name: &str, instance: &str| {
        json!({ "labels": { "alertname": name, "instance": instance }, "annotations": { "summary": "full" },
            "startsAt": ago(0) })
    };
    let first = alert("A", "1");
    api.push(&json!([first, alert("A", "2")])).await.expect("a response");
    written(&["FIRST_NOTIFICATION", "mutedAlerts"]).await;
    written(&["silenceMutedAlert"]).await;
    api.push(&json!([{ "labels": { "alertname": "Source" } }])).await.expect("a response");
    written(&["\"notification\"", "Source"]).await;
    api.push(&json!([{ "labels": { "alertname": "Target" } }])).await.expect("a response");
    written(&["inhibitionMutedAlert"]).await;
    let mut resolved = first;
    resolved["endsAt"] = json!(ago(0));
    api.push(&json!([resolved])).await.expect("a response");
    written(&["alertResolved"]).await;
}

/// The distinct events in `directory`, without the fields that differ between runs.
fn events(directory: &Path) -> BTreeSet<String> {
    let text = std::fs::read_to_string(directory.join("events.jsonl")).expect("the events");
    let events = text.lines().map(|line| {
        let mut event: Value = serde_json::from_str(line).expect("JSON");
        assert!(event["@timestamp"].is_string() && event["instance"].is_string(), "{event}");
        let mut data = event["data"].take();
        remove_variable_fields(&mut data);
        data.to_string()
    });
    // Alertmanager records this event for every update of an alert.
    events
        .filter(|event| !(event.contains("alertGrouped") && event.contains("\"resolved\":true")))
        .collect()
}

fn remove_variable_fields(value: &mut Value) {
    const VARIABLE_FIELDS: [&str; 8] = [
        "id",
        "startsAt",
        "updatedAt",
        "groupUuid",
        "flushId",
        "version",
        "buildContext",
        "endsAt",
    ];
    match value {
        Value::Object(fields) => {
            fields.retain(|name, value| {
                !VARIABLE_FIELDS.contains(&name.as_str()) || *value == "0001-01-01T00:00:00Z"
            });
            fields.values_mut().for_each(remove_variable_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_variable_fields),
        _ => {}
    }
}

/// The events that tocsin writes, checked to have reached the file and both webhooks.
async fn events_of_tocsin(sink: &MockServer) -> BTreeSet<String> {
    let webhook = format!(
        ", webhook_outputs: [{{url: 'http://{}/events', batch: true}}, {{url: 'http://{0}/each'}}], stdout_outputs: [{{}}]",
        sink.address()
    );
    let mut ours = TocsinBuilder::new(&alertmanager_yml(sink, &webhook))
        .flag("--enable-feature=event-recorder")
        .start()
        .await;
    run_scenario(&ours, ours.directory()).await;
    // After the file is rotated, the next event goes to a new file.
    let (log, old) = (ours.directory().join("events.jsonl"), ours.directory().join("old"));
    let before = events(ours.directory());
    std::fs::rename(&log, &old).expect("a file to move");
    assert_eq!(ours.stop().await, Some(0));
    // A group may flush between the rename and the shutdown.
    let new = std::fs::read_to_string(&log).expect("a new file");
    assert!(
        new.lines().last().is_some_and(|last| last.contains("alertmanagerShutdownEvent")),
        "{new}"
    );
    let mut all = before;
    all.extend(events(ours.directory()));
    for kind in
        ["alertmanagerStartupEvent", "silenceCreated", "alertCreated", "alertmanagerShutdownEvent"]
    {
        assert!(all.iter().any(|event| event.contains(kind)), "{kind}: {all:#?}");
    }

    let (mut one_by_one, mut together) = (0, 0);
    for recorded in sink.requests() {
        let body: Value = serde_json::from_slice(&recorded.body).expect("JSON");
        match recorded.uri.path() {
            "/each" => one_by_one += usize::from(body["data"].is_object()),
            "/events" => together += body.as_array().expect("an array").len(),
            _ => {}
        }
    }
    let written =
        std::fs::read_to_string(old).expect("the events").lines().count() + new.lines().count();
    assert_eq!((one_by_one, together), (written, written));
    all
}

#[tokio::test]
async fn every_output_receives_every_event() {
    events_of_tocsin(&MockServer::start(|_| ok("")).await).await;
}

#[tokio::test]
async fn a_named_output_writes_labels_as_maps() {
    let config = "route: {receiver: team}\nreceivers: [{name: team}]\n\
        event_recorder: {file_outputs: [{name: audit, path: events.jsonl}, {path: unnamed.jsonl}]}";
    let tocsin = TocsinBuilder::new(config).flag("--enable-feature=event-recorder").start().await;
    let labels = json!({ "alertname": "A", "labels": "b" });
    assert_eq!(tocsin.push(&json!([{ "labels": labels }])).await, Ok(200));
    let created = async |file: &str| {
        eventually(file, || async {
            let text = std::fs::read_to_string(tocsin.directory().join(file)).ok()?;
            let line = text.lines().find(|line| line.contains("alertCreated"))?;
            Some(serde_json::from_str::<Value>(line).ok()?["data"]["alertCreated"]["alert"].take())
        })
        .await
    };
    let named = created("events.jsonl").await;
    assert_eq!((&named["labels"], named.get("annotations")), (&labels, None));
    let unnamed = created("unnamed.jsonl").await;
    assert_eq!(unnamed["labels"]["labels"][0], json!({ "key": "alertname", "value": "A" }));
    let written = "alertmanager_event_recorder_bytes_written_total";
    assert!(tocsin.metric(written, &["output=\"file:audit\""]).await.is_some());
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn tocsin_and_alertmanager_record_the_same_events() {
    let sink = MockServer::start(|_| ok("")).await;
    let all = events_of_tocsin(&sink).await;
    let flags = ["--cluster.listen-address=", "--enable-feature=event-recorder"].map(str::to_owned);
    let mut theirs =
        Alertmanager::start_with(Release::Newest, &alertmanager_yml(&sink, ""), &flags).await;
    run_scenario(&Api::new(theirs.port()), theirs.directory()).await;
    theirs.stop().await;
    let theirs = events(theirs.directory());
    let missing: Vec<_> = theirs.difference(&all).collect();
    let other: Vec<_> = all.difference(&theirs).collect();
    assert!(
        missing.is_empty() && other.is_empty(),
        "only Alertmanager: {missing:#?}\nonly tocsin: {other:#?}"
    );
}
