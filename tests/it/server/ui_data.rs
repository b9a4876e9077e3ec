//! The data behind the web UI's alert list. tests/page drives the UI itself.

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{
    Alertmanager, Api, Release, Sink, Tocsin, TocsinBuilder, ago, eventually, free_port,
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
    assert_eq!(rows(&tocsin, "text=wrong+ops-4412").await, ["A"]);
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

const RELABELING: &str = "
global: {external_labels: {cluster: eu}}
alerting:
  alert_relabel_configs:
    - {source_labels: [severity], regex: debug, action: drop}
    - {source_labels: [severity], regex: page, target_label: severity, replacement: critical}
";

#[tokio::test]
async fn routes_names_the_receivers_that_a_push_notifies() {
    let sink = Sink::start().await;
    let names = ["default", "db", "eu", "oncall"];
    let receiver = |name| json!({ "name": name, "webhook_configs": [{ "url": format!("http://{}/{name}", sink.address()) }] });
    let routes = json!([
        { "matchers": ["team=db"], "receiver": "db", "continue": true },
        { "matchers": ["severity=critical", "cluster=eu"], "receiver": "eu" },
        { "matchers": ["severity=critical"], "receiver": "oncall" },
    ]);
    let config = json!({
        "route": { "receiver": "default", "group_by": ["alertname"], "group_wait": "0s", "routes": routes },
        "receivers": names.map(receiver),
    });
    let builder = TocsinBuilder::new(RELABELING).file("am.yml", config.to_string());
    let tocsin = builder.flag("--config.file=am.yml").flag("--delivery.local=always").start().await;

    let rng = &mut fastrand::Rng::with_seed(1);
    let mut predicted = Vec::new();
    for number in 0..40 {
        let mut pick = |values: &[&'static str]| values[rng.usize(..values.len())];
        let (name, severity) = (format!("A{number}"), pick(&["critical", "page", "debug", "info"]));
        let (cluster, team) = (pick(&["", "eu", "us"]), pick(&["", "db"]));
        let typed = format!("{name}+severity={severity}+cluster={cluster}+team={team}");
        let response = tocsin.json(&format!("/api/v1/routes?typed={typed}")).await;
        let last =
            response["answer"].as_array().and_then(|all| all.last()?.as_str()).expect("an answer");
        let receivers = last.strip_prefix("tocsin routes it to ").unwrap_or_default();
        let receivers =
            Vec::from_iter(receivers.split([',', ' ', '.']).filter(|it| !it.is_empty()));
        assert_eq!(
            response["matched"].as_array().map(Vec::len),
            Some(receivers.len()),
            "{response}"
        );
        predicted.extend(receivers.iter().map(|receiver| format!("/{receiver} {name}")));

        let labels =
            json!({ "alertname": name, "severity": severity, "cluster": cluster, "team": team });
        assert_eq!(tocsin.push(&json!([{ "labels": labels }])).await, Ok(200));
    }

    let notified = eventually("the notifications", || async {
        Some(sink.received()).filter(|all| all.len() >= predicted.len())
    });
    let mut notified = Vec::from_iter(notified.await.iter().map(|it| {
        format!("{} {}", it.path, it.body["groupLabels"]["alertname"].as_str().expect("a name"))
    }));
    notified.sort();
    predicted.sort();
    assert_eq!(notified, predicted);
    assert!(
        names.iter().all(|name| notified.iter().any(|it| it.starts_with(&format!("/{name} "))))
    );
}

/// Waits for the only entry of a search for `name`, and returns the explanation behind it.
async fn explained_from_history(tocsin: &Tocsin, name: &str, outcome: &str) -> String {
    let entry = eventually(&format!("{name} is {outcome}"), || async {
        let found = tocsin.json(&format!("/api/v1/history?firings=true&text={name}")).await;
        let [entry] = found["events"].as_array()?.as_slice() else { return None };
        (entry["outcome"] == outcome && entry["why"] == "").then(|| entry.clone())
    })
    .await;
    let fingerprint = entry["fingerprint"].as_str().expect("a fingerprint");
    let response =
        tocsin.request(Method::GET, &format!("/api/v1/explain/{fingerprint}")).send().await;
    response.expect("a response").text().await.expect("a body")
}

#[tokio::test]
async fn history_finds_the_alerts_that_had_no_notification() {
    let sink = Sink::start().await;
    let forwarder = TocsinBuilder::forwarding_to(&[sink.address().to_string()]).start().await;
    let slow = "route: {receiver: team, group_wait: 1h}\nreceivers: [{name: team}]\n";
    let local = TocsinBuilder::new(RELABELING).file("am.yml", slow).flag("--config.file=am.yml");
    let local = local.flag("--delivery.local=always").start().await;

    let mut brief = alert("Brief", "critical", "");
    for tocsin in [&forwarder, &local] {
        assert_eq!(tocsin.push(&json!([brief, alert("Noise", "debug", "")])).await, Ok(200));
    }
    sink.wait_for(2).await;
    brief["endsAt"] = json!(ago(0));
    for tocsin in [&forwarder, &local] {
        assert_eq!(tocsin.push(&json!([brief])).await, Ok(200));
    }

    assert!(
        explained_from_history(&forwarder, "Brief", "forwarded")
            .await
            .contains("accepted the alert")
    );
    assert!(explained_from_history(&local, "Brief", "fired").await.contains("no integrations"));
    assert!(
        explained_from_history(&local, "Noise", "dropped")
            .await
            .contains("alert_relabel_configs[0]")
    );
}
