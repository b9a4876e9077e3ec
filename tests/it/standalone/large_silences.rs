//! A large silence applies, is rejected, or reports that it does not apply.

use bytes::BytesMut;
use reqwest::Method;
use serde_json::{Value, json};
use tocsin::model::{MatchType, Silence, SilenceMatcher, Timestamp, statepb};

use crate::harness::{Api, Sink, Tocsin, ago};
use crate::intake::odd_input::{notification, notifying};

const ID: &str = "0c1d7a52-6b0e-4c53-9f7e-3d2a8b4e6f10";

fn hosts(numbers: std::ops::Range<usize>) -> String {
    numbers.map(|number| format!("web-{number:04}.prod.example.org")).collect::<Vec<_>>().join("|")
}

fn alert(name: &str, instance: &str) -> Value {
    json!({ "labels": { "alertname": name, "instance": instance } })
}

/// Starts tocsin on an Alertmanager's data with one active silence, for `instance=~regex`.
async fn migrated(sink: &Sink, regex: &str) -> Tocsin {
    let matcher =
        SilenceMatcher { kind: MatchType::Regex, name: "instance".into(), value: regex.into() };
    let time = |seconds| Timestamp::parse(&ago(seconds)).expect("a time");
    let silence = Silence {
        id: ID.into(),
        matcher_sets: vec![vec![matcher]].into(),
        starts_at: time(60),
        updated_at: time(60),
        ends_at: time(-3600),
        ..Silence::default()
    };
    let mut file = BytesMut::new();
    statepb::push_entry(&mut file, &statepb::encode_silence(&silence, time(-7200)));
    let builder = notifying(sink);
    std::fs::create_dir(builder.directory().join("data")).expect("a directory");
    builder.file("data/silences", file).start().await
}

/// Posts a silence, and returns the status and the body of the response.
async fn post(api: &Api, matchers: Value) -> (u16, String) {
    let silence = json!({
        "matchers": matchers, "startsAt": ago(0), "endsAt": ago(-3600), "createdBy": "me", "comment": "",
    });
    let response = api.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    let response = response.expect("a response");
    (response.status().as_u16(), response.text().await.expect("a body"))
}

async fn silenced(api: &Api) -> Vec<Value> {
    let alerts = api.json("/api/v2/alerts?active=false").await;
    alerts
        .as_array()
        .expect("a list")
        .iter()
        .map(|alert| alert["labels"]["alertname"].clone())
        .collect()
}

async fn readiness(api: &Api) -> String {
    api.get("/-/ready?verbose").await.expect("a response")
}

#[tokio::test]
#[ignore = "slow"]
async fn a_migrated_list_of_2000_hosts_applies() {
    let sink = Sink::start().await;
    let tocsin = migrated(&sink, &hosts(0..2000)).await;
    let alerts = json!([
        alert("Listed", "web-1999.prod.example.org"),
        alert("Other", "web-2000.prod.example.org"),
    ]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    notification(&sink, "Other", "firing").await;
    assert_eq!(silenced(&tocsin).await, ["Listed"]);
    assert_eq!(sink.count(), 1);
    assert_eq!(tocsin.json("/api/v2/silences").await[0].get("warning"), None);
    assert!(!readiness(&tocsin).await.contains(ID));
}

#[tokio::test]
#[ignore = "slow"]
async fn a_silence_with_two_long_lists_applies() {
    let sink = Sink::start().await;
    let tocsin = notifying(&sink).start().await;
    let matchers = json!([
        { "name": "instance", "value": hosts(0..2000), "isRegex": true },
        { "name": "instance", "value": hosts(0..500), "isRegex": true, "isEqual": false },
    ]);
    let (status, text) = post(&tocsin, matchers).await;
    assert_eq!(status, 200, "{text}");
    let alerts = json!([
        alert("Listed", "web-0500.prod.example.org"),
        alert("Excluded", "web-0499.prod.example.org"),
    ]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    assert_eq!(silenced(&tocsin).await, ["Listed"]);
}

#[tokio::test]
async fn a_migrated_silence_beyond_the_limit_is_reported_until_it_expires() {
    let sink = Sink::start().await;
    let regex = r"\pL{300}|db";
    let tocsin = migrated(&sink, regex).await;
    let path = format!("/api/v2/silence/{ID}");
    let silence = tocsin.json(&path).await;
    let warning = silence["warning"].as_str().expect("a warning");
    assert!(warning.starts_with("This silence does not apply") && warning.contains("too large"));
    assert_eq!(tocsin.json("/api/v2/silences").await[0], silence);
    let lines = readiness(&tocsin).await;
    assert!(lines.contains(&format!("{ID}: {warning}")), "{lines}");

    let (status, text) =
        post(&tocsin, json!([{ "name": "instance", "value": regex, "isRegex": true }])).await;
    assert!(status == 400 && text.contains("split it over several silences"), "{status}: {text}");

    tocsin.request(Method::DELETE, &path).send().await.expect("a response");
    assert_eq!(tocsin.json(&path).await.get("warning"), None);
    assert!(!readiness(&tocsin).await.contains(ID));
}

#[tokio::test]
async fn a_silence_that_gives_up_on_a_long_label_is_reported() {
    let sink = Sink::start().await;
    let tocsin = notifying(&sink).start().await;
    let costly = json!({ "name": "instance", "value": ".*a[abc]{990}.*", "isRegex": true });
    let name = json!({ "name": "alertname", "value": "Long", "isRegex": false });
    assert_eq!(post(&tocsin, json!([costly, costly, costly, name])).await.0, 200);
    for (name, is_reported) in [("Unrelated", false), ("Long", true)] {
        assert_eq!(tocsin.push(&json!([alert(name, &"abc".repeat(1000))])).await, Ok(200));
        notification(&sink, name, "firing").await;
        let silences = tocsin.json("/api/v2/silences").await;
        assert_eq!(silences[0]["warning"].is_string(), is_reported, "{name}");
        assert_eq!(readiness(&tocsin).await.contains("labels are too long"), is_reported, "{name}");
    }
}

#[tokio::test]
async fn a_silence_that_alertmanager_could_not_read_is_rejected() {
    let sink = Sink::start().await;
    let tocsin = notifying(&sink).start().await;
    let matchers = |bytes| json!([{ "name": "a", "value": "x".repeat(bytes), "isRegex": false }]);
    // The matchers are encoded twice.
    let (status, text) = post(&tocsin, matchers(2_100_000)).await;
    assert!(status == 400 && text.contains("exceeded maximum size: 4200"), "{status}: {text}");
    assert_eq!(post(&tocsin, matchers(2_090_000)).await.0, 200);
}
