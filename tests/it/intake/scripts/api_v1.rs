//! `POST /api/v1/alerts`.

use reqwest::Method;
use serde_json::{Value, json};

use super::{FORM, ROUTING};
use crate::harness::{Alertmanager, Api, Release, TocsinBuilder, eventually};

const PATH: &str = "/api/v1/alerts";

/// One body per line. Each `$` becomes a label with the line's number.
const DECODABLE: &str = r#"[]
null
[{"labels":{$}}] trailing
[{"LABELS":{$,"empty":"","null":null},"annotations":null,"generatorURL":null,"endsAt":null}]
[{"status":"resolved","labels":{$},"annotations":{"a":"<\"é\n","b":""},"generatorURL":"http://h/?a=1%"}]
[{"labels":{$},"startsAt":"2001-01-01T1:00:00.123456789Z","endsAt":"2090-01-01T00:00:00Z"}]
[{"labels":{$},"startsAt":"0001-01-01T00:00:00Z","endsAt":"0001-01-01T00:00:00Z"}]
[{"labels":{$},"endsAt":"2090-01-01T00:00:00+00:00"}]
[{"labels":{$},"endsAt":"2001-01-01T00:00:00-05:00"}]
[{},{"labels":null},{"labels":{"a":""}},{"labels":{$}}]"#;

/// tocsin words these errors itself. The first body is empty.
const REJECTED: &str = r#"
{"alerts":[]}
[{"labels":{$}},]
[{"labels":{$}},{"labels":{"code":2}}]
[{"labels":{$},"generatorURL":1}]
[{"labels":{$},"startsAt":1}]
[{"labels":{$},"startsAt":"2090-01-01T00:00:00Z"}]
[{"labels":{$},"startsAt":"2001-02-30T00:00:00Z"}]"#;

async fn push(api: &Api, headers: &[(&str, &str)], body: &str) -> (u16, Value) {
    let mut request = api.request(Method::POST, PATH).body(body.to_owned());
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let response = request.send().await.expect("a response");
    assert_eq!(response.headers()["content-type"], "application/json");
    (response.status().as_u16(), response.json().await.expect("JSON"))
}

/// The firing alerts, without the times that the server chose.
async fn listed(api: &Api) -> Value {
    let mut alerts = api.json("/api/v2/alerts").await;
    for alert in alerts.as_array_mut().expect("a list") {
        alert["status"].take();
        for field in ["startsAt", "endsAt", "updatedAt"] {
            if !matches!(&alert[field].as_str().expect("a time")[..4], "2001" | "2090") {
                alert[field].take();
            }
        }
    }
    alerts
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn responses_and_alerts_match_an_alertmanager_with_api_v1() {
    let alertmanager = Alertmanager::start(Release::Oldest, ROUTING).await;
    let tocsin = TocsinBuilder::new(ROUTING).start().await;
    let real = alertmanager.api();

    for (number, line) in DECODABLE.lines().chain(REJECTED.lines()).enumerate() {
        let body = line.replace('$', &format!(r#""n":"{number}""#));
        for header in [FORM, ("content-type", "application/json"), ("accept", "text/html")] {
            let mut theirs = push(&real, &[header], &body).await;
            let mut ours = push(&tocsin, &[header], &body).await;
            if number >= DECODABLE.lines().count() {
                assert!(theirs.1["error"].take().is_string(), "{body}");
                assert!(ours.1["error"].take().is_string(), "{body}");
            }
            assert_eq!(ours, theirs, "{body} with {header:?}");
        }
    }

    assert_eq!(listed(&tocsin).await, listed(&real).await);
    assert_eq!(tocsin.firing("n").await.len(), 7);
    let (name, labels) = ("alertmanager_alerts_received_total", ["firing", "v1"]);
    assert_eq!(tocsin.metric(name, &labels).await, real.metric(name, &labels).await);
}

#[tokio::test]
#[ignore = "needs real peers"]
async fn an_alert_with_any_link_reaches_old_and_new_alertmanagers() {
    let kept = ["http://u:p@h:1/a%20b c?d=1%#e", "http://[::1]:9/", "http://<host>/", r"C:\a.ps1"];
    let dropped = [
        "backup.sh",
        " http://h",
        "http://h/\n",
        "http://h/100%",
        "http://h#a",
        "http://h:port/",
        "http://${HOST}/",
        "http://[x]/",
        "http://a b@h/",
    ];
    let peers = [
        Alertmanager::start(Release::Oldest, ROUTING).await,
        Alertmanager::start(Release::Newest, ROUTING).await,
    ];
    let addresses = peers.each_ref().map(Alertmanager::address);
    let tocsin = TocsinBuilder::forwarding_to(&addresses).start().await;

    // Without an end, an alert from before the discovery need only reach one of them.
    let end = "2100-01-01T00:00:00Z";
    let alert = |url| json!({ "labels": { "url": url }, "generatorURL": url, "endsAt": end });
    let alerts: Value = kept.iter().chain(&dropped).map(alert).collect();
    assert_eq!(push(&tocsin, &[FORM], &alerts.to_string()).await.0, 200);

    for peer in &peers {
        let arrived = eventually("every alert arrives", || async {
            Some(peer.alerts().await).filter(|all| all.len() == kept.len() + dropped.len())
        })
        .await;
        for alert in arrived {
            let expected = alert["labels"]["url"].as_str().filter(|url| kept.contains(url));
            assert_eq!(alert["generatorURL"].as_str(), expected, "{alert}");
        }
    }
}

#[tokio::test]
async fn an_invalid_or_oversized_push_is_rejected_and_counted() {
    let tocsin = TocsinBuilder::new(ROUTING).flag("--web.max-body-size=20").start().await;
    for (body, expected) in [("[null]", 400), (r#"[{"labels":{"alertname":"Long"}}]"#, 413)] {
        let (status, response) = push(&tocsin, &[], body).await;
        assert_eq!((status, &response["errorType"]), (expected, &json!("bad_data")));
        let count = tocsin.metric("tocsin_pushes_rejected_total", &[&status.to_string()]).await;
        assert_eq!(count, Some(1.0));
    }
}
