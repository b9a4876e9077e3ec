//! What a service gets over several notifications of one group, and through a failing proxy.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use crate::harness::{MockServer, Tocsin, TocsinBuilder, ago, eventually, ok};

const TELEGRAM: &str = "telegram_configs: [{api_url: $URL, bot_token: t, chat_id: 1}]";
const SENT: &str = r#"{"ok":true}"#;

async fn notifying(service: &MockServer, integration: &str) -> Tocsin {
    let integration = integration.replace("$URL", &format!("'http://{}'", service.address()));
    let yaml = format!(
        "route: {{receiver: team, group_wait: 0s, group_interval: 1s}}\n\
         receivers:\n- name: team\n  {integration}\n"
    );
    TocsinBuilder::new(&yaml).start().await
}

/// Waits until the bodies of the service's requests so far satisfy `is_enough`.
async fn bodies(service: &MockServer, is_enough: impl Fn(&[String]) -> bool) -> Vec<String> {
    eventually("the service's requests", || async {
        let requests = service.requests().into_iter();
        let bodies: Vec<_> =
            requests.map(|request| String::from_utf8_lossy(&request.body).into_owned()).collect();
        is_enough(&bodies).then_some(bodies)
    })
    .await
}

#[tokio::test]
async fn a_message_arrives_after_a_proxy_stops_showing_its_login_page() {
    let requests = AtomicUsize::new(0);
    let service = MockServer::start(move |_| match requests.fetch_add(1, Ordering::Relaxed) {
        0..3 => ok("<html>Sign in</html>"),
        _ => ok(SENT),
    })
    .await;
    let tocsin = notifying(&service, TELEGRAM).await;
    assert_eq!(tocsin.push(&json!([{"labels": {"alertname": "DiskFull"}}])).await, Ok(200));
    assert!(bodies(&service, |bodies| bodies.len() > 3).await[3].contains("DiskFull"));
    tocsin.wait_for_log(&["level=WARN", "web page"]).await;
}

#[tokio::test]
async fn a_shortened_message_starts_with_the_alert_that_caused_it() {
    let service = MockServer::start(|_| ok(SENT)).await;
    let tocsin = notifying(&service, TELEGRAM).await;
    let alert = |name: &str| -> Value {
        json!({"labels": {"alertname": name}, "annotations": {"text": "x".repeat(1500)}})
    };
    let old = ["A", "B", "C", "D"].map(alert);
    assert_eq!(tocsin.push(&json!(old)).await, Ok(200));
    let has = |notice: &'static str| {
        move |bodies: &[String]| bodies.last().is_some_and(|body| body.contains(notice))
    };
    bodies(&service, has("and 2 more")).await;
    assert_eq!(tocsin.push(&json!([alert("PostgresDown")])).await, Ok(200));
    let last = bodies(&service, has("and 3 more")).await.pop().expect("a message");
    let first = last.split("alertname = ").nth(1).expect("an alert");
    assert!(first.starts_with("PostgresDown"), "{last}");
}

#[tokio::test]
async fn an_alert_that_returns_is_not_a_duplicate_for_a_fifo_topic() {
    let service = MockServer::start(|_| ok("<MessageId>1</MessageId>")).await;
    let sns = "sns_configs: [{api_url: $URL, topic_arn: t.fifo, \
               sigv4: {region: r, access_key: a, secret_key: s}}]";
    let tocsin = notifying(&service, sns).await;
    let starts_at = ago(600);
    let mut sent = Vec::new();
    for (index, ended) in [-600, 1, -600].into_iter().enumerate() {
        let alert =
            json!({"labels": {"alertname": "A"}, "startsAt": starts_at, "endsAt": ago(ended)});
        assert_eq!(tocsin.push(&json!([alert])).await, Ok(200));
        sent = bodies(&service, |bodies| bodies.len() > index).await;
    }
    let parameters = sent.iter().flat_map(|body| body.split('&'));
    let ids: BTreeSet<_> =
        parameters.filter(|pair| pair.starts_with("MessageDeduplicationId=")).collect();
    assert_eq!(ids.len(), 3, "{sent:?}");
}
