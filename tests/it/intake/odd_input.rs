//! Unusual input that Alertmanager accepts loses no page and keeps its meaning.

use reqwest::Method;
use serde_json::{Value, json};

use crate::harness::{Sink, TocsinBuilder, ago, eventually};

/// A tocsin that notifies `sink` of each alert name at once.
pub(crate) fn notifying(sink: &Sink) -> TocsinBuilder {
    TocsinBuilder::new(&format!(
        "route: {{receiver: hook, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{}/'}}]}}]\n",
        sink.address()
    ))
}

/// Waits for a notification about the alert `name` with this status, and returns it.
pub(crate) async fn notification(sink: &Sink, name: &str, status: &str) -> Value {
    let is_wanted =
        |body: &Value| body["groupLabels"]["alertname"] == name && body["status"] == status;
    eventually(&format!("{name} is notified as {status}"), || async {
        sink.bodies().into_iter().find(is_wanted)
    })
    .await
}

#[tokio::test]
async fn alerts_with_any_host_in_their_link_are_notified() {
    let sink = Sink::start().await;
    let tocsin = notifying(&sink).start().await;
    let links = [
        ("NumericHost", "http://720194483105:9090/graph?g0.expr=up"),
        ("NumericSuffix", "http://prometheus.zone.2:9090"),
        ("EmptyHost", "http://:9090/graph?g0.expr=up"),
        ("OnlyScheme", "http://"),
        ("Zone", "http://[fe80::1%25eth0]:9090/graph"),
        ("NoLink", ""),
    ];
    let alerts =
        links.map(|(name, link)| json!({ "labels": { "alertname": name }, "generatorURL": link }));
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    for (name, link) in links {
        assert_eq!(notification(&sink, name, "firing").await["alerts"][0]["generatorURL"], link);
    }
}

#[tokio::test]
async fn the_external_url_may_have_any_host() {
    for host in ["720194483105:9093", ":9093", "[fe80::1%25eth0]"] {
        let (sink, url) = (Sink::start().await, format!("http://{host}/am"));
        let mut tocsin = notifying(&sink).flag(format!("--web.external-url={url}")).build();
        tocsin.spawn();
        eventually("the path of the URL is the route prefix", || async {
            tocsin.get("/am/-/ready").await.filter(|response| response == "OK")
        })
        .await;
        let push = tocsin.request(Method::POST, "/am/api/v2/alerts");
        push.json(&json!([{ "labels": { "alertname": "Up" } }])).send().await.expect("a response");
        assert_eq!(notification(&sink, "Up", "firing").await["externalURL"], url);
        assert!(!tocsin.log().contains("external-url is invalid"), "{}", tocsin.log());
    }
}

#[tokio::test]
async fn a_negative_matcher_in_another_case_silences_the_other_alerts() {
    let sink = Sink::start().await;
    let tocsin = notifying(&sink).start().await;
    let silence = json!({
        "matchers": [
            { "name": "job", "value": "web", "isRegex": false },
            { "name": "env", "value": "prod", "isRegex": false, "IsEqual": false },
        ],
        "startsAt": ago(0), "endsAt": ago(-600), "createdBy": "me", "Comment": "upgrade",
    });
    let response = tocsin.request(Method::POST, "/api/v2/silences").json(&silence).send().await;
    assert_eq!(response.expect("a response").status(), 200);
    let alerts = [("Staging", "staging"), ("Production", "prod")]
        .map(|(name, env)| json!({ "labels": { "alertname": name, "job": "web", "env": env } }));
    assert_eq!(tocsin.push(&json!(alerts)).await, Ok(200));
    notification(&sink, "Production", "firing").await;
    let silenced = tocsin.json("/api/v2/alerts?active=false").await;
    assert_eq!(silenced[0]["labels"]["alertname"], "Staging");
    assert_eq!(sink.count(), 1);
}

#[tokio::test]
async fn a_resolve_with_lowercase_fields_is_notified() {
    let sink = Sink::start().await;
    let tocsin = notifying(&sink).start().await;
    let (labels, start) = (json!({ "alertname": "Stuck" }), ago(60));
    assert_eq!(tocsin.push(&json!([{ "labels": labels }])).await, Ok(200));
    notification(&sink, "Stuck", "firing").await;
    let resolve = json!([{ "labels": labels, "startsat": start, "endsat": ago(0) }]);
    assert_eq!(tocsin.push(&resolve).await, Ok(200));
    notification(&sink, "Stuck", "resolved").await;
}

#[tokio::test]
async fn curl_needs_no_uppercase_method_and_no_encoded_quotes() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let body = r#"[{"labels":{"job":"db"}},{"labels":{"job":"web"}}]"#;
    let push = format!(
        "post /api/v2/alerts HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let response = tocsin.raw_request(&push).await;
    assert!(response.starts_with("HTTP/1.0 200"), "{response}");
    let list = tocsin.raw_request("GET /api/v2/alerts?filter=job=\"db\" HTTP/1.0\r\n\r\n").await;
    assert!(list.contains(r#"{"job":"db"}"#) && !list.contains(r#""web""#), "{list}");
}
