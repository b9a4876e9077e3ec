//! The data behind the web UI's alert list. tests/page drives the UI itself.

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{
    Alertmanager, Api, Release, Tocsin, TocsinBuilder, ago, eventually, free_port,
};

const ALERTMANAGER_YML: &str =
    "route: {receiver: team, group_by: [alertname]}\nreceivers: [{name: team}]\n";

fn alert(name: &str, severity: &str, description: &str) -> Value {
    json!({
        "labels": { "alertname": name, "severity": severity },
        "annotations": { "summary": "Something is wrong", "description": description },
        "startsAt": ago(5),
        "endsAt": ago(-600),
    })
}

/// The alert name of each row.
async fn rows(tocsin: &Tocsin, query: &str) -> Vec<Value> {
    let list = tocsin.json(&format!("/api/v1/groups?{query}")).await;
    let groups = list["groups"].as_array().expect("a list").iter();
    groups.map(|group| group["labels"]["alertname"].clone()).collect()
}

async fn silence(at: &Api, name: &str) {
    let silence = json!({
        "matchers": [{ "name": "alertname", "value": name, "isRegex": false }],
        "startsAt": ago(0), "endsAt": ago(-600), "createdBy": "ana", "comment": "",
    });
    let response = at.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert_eq!(response.expect("a response").status(), 200);
}

#[tokio::test]
async fn the_search_covers_descriptions() {
    let tocsin = TocsinBuilder::new(ALERTMANAGER_YML).start().await;
    let alerts = json!([alert("A", "info", "See OPS-4412"), alert("B", "info", "Unknown")]);
    assert_eq!(tocsin.push(&alerts).await, Ok(200));
    assert_eq!(rows(&tocsin, "text=ops-4412").await, ["A"]);
}

#[tokio::test]
async fn an_acknowledged_alert_sorts_by_its_severity() {
    let tocsin = TocsinBuilder::new(ALERTMANAGER_YML).start().await;
    let alerts =
        [("Taken", "critical"), ("Watchdog", "none"), ("Open", "critical"), ("Disk", "warning")];
    let alerts = alerts.map(|(name, severity)| alert(name, severity, ""));
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    assert!(tocsin.command(&["ack", "Taken"]).await.status.success());
    assert_eq!(rows(&tocsin, "").await, ["Open", "Taken", "Disk", "Watchdog"]);
}

#[tokio::test]
async fn a_sidecar_lists_an_alert_as_silenced_if_every_responding_alertmanager_has_silenced_it() {
    let first = TocsinBuilder::new(ALERTMANAGER_YML).start().await;
    let second = TocsinBuilder::new(ALERTMANAGER_YML).start().await;
    let down = format!("127.0.0.1:{}", free_port());
    let addresses = [first.address(), second.address(), down.clone()];
    let sidecar = TocsinBuilder::forwarding_to(&addresses).start().await;
    silence(&first, "AtOne").await;
    silence(&first, "AtBoth").await;
    silence(&second, "AtBoth").await;
    let alerts = ["AtOne", "AtBoth"].map(|name| alert(name, "critical", ""));
    assert_eq!(sidecar.push(&json!(alerts)).await, Ok(200));

    eventually("one silenced alert", || async {
        (rows(&sidecar, "state=silenced").await == ["AtBoth"]).then_some(())
    })
    .await;
    assert_eq!(rows(&sidecar, "").await, ["AtOne"]);
    let silenced = sidecar.json("/api/v1/silenced").await;
    assert_eq!(silenced["upstream"].as_array().map(Vec::len), Some(3), "{silenced}");
    assert_eq!(silenced["alerts"].as_object().map(|ids| ids.len()), Some(2), "{silenced}");
    assert_eq!(silenced["unreadable"][0]["alertmanager"], down, "{silenced}");
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn a_sidecar_shows_the_silences_of_a_real_alertmanager() {
    for release in [Release::Oldest, Release::Newest] {
        let alertmanager = Alertmanager::start(release, ALERTMANAGER_YML).await;
        let sidecar = TocsinBuilder::forwarding_to(&[alertmanager.address()]).start().await;
        silence(&Api::new(alertmanager.port()), "Quiet").await;
        let alerts = ["Quiet", "Loud"].map(|name| alert(name, "critical", ""));
        assert_eq!(sidecar.push(&json!(alerts)).await, Ok(200));
        eventually("one silenced alert", || async {
            (rows(&sidecar, "state=silenced").await == ["Quiet"]).then_some(())
        })
        .await;
        assert_eq!(rows(&sidecar, "").await, ["Loud"], "{release:?}");
    }
}

#[tokio::test]
async fn the_open_row_lists_every_alert_page_by_page() {
    let tocsin = TocsinBuilder::new(ALERTMANAGER_YML).start().await;
    let pods =
        (0..130).map(|pod| json!({ "labels": { "alertname": "Down", "pod": pod.to_string() } }));
    assert_eq!(tocsin.push(&pods.collect::<Value>()).await, Ok(200));
    let row = async |query: &str| {
        tocsin.json(&format!("/api/v1/groups?{query}")).await["groups"][0].clone()
    };
    let open = "open=%7B%22alertname%22%3A%22Down%22%7D";

    let mut pods = std::collections::BTreeSet::new();
    for (asked, offset, count) in [(0, 0, 100), (100, 100, 30), (999, 100, 30)] {
        let row = row(&format!("{open}&offset={asked}")).await;
        let alerts = row["alerts"].as_array().expect("a list");
        assert_eq!((&row["offset"], alerts.len()), (&json!(offset), count));
        pods.extend(alerts.iter().map(|alert| alert["labels"]["pod"].to_string()));
    }
    assert_eq!(pods.len(), 130);
    assert_eq!(row("open=other").await["alerts"].as_array().map(Vec::len), Some(6));
}
