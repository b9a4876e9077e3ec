//! One invalid field costs only that field.

use std::time::Duration;

use serde_json::Value;

use super::services::{Service, json};
use crate::model::Notification;
use crate::notify::testing::{alert, firing, notification};

/// Two alerts without a common annotation.
fn queues() -> Notification {
    let queue = |name| {
        let labels = [("alertname", "Queue stuck"), ("error", "a\nb"), ("queue", name)];
        alert(&labels, &[("summary", name)], Duration::ZERO)
    };
    notification(vec![queue("mail"), queue("orders")])
}

#[tokio::test]
async fn invalid_fields_are_replaced_with_a_warning() {
    let headline = Some("[FIRING:2] Queue stuck");
    let one_line = Some("[FIRING:2] Queue stuck (a b)");
    // `$EMPTY` is a template that renders nothing for these alerts.
    for (name, keys, pointer, expected, warning) in [
        (
            "pagerduty",
            "severity: page",
            "/payload/severity",
            Some("error"),
            r#"severity "page" is invalid; sent "error""#,
        ),
        (
            "pagerduty",
            "source: $EMPTY",
            "/payload/source",
            Some("Alertmanager"),
            r#"source "" is invalid"#,
        ),
        ("pagerduty", "description: $EMPTY", "/payload/summary", headline, "description is empty"),
        (
            "opsgenie",
            "priority: warning",
            "/priority",
            None,
            r#"priority "warning" is invalid; omitted it"#,
        ),
        ("opsgenie", "message: $EMPTY", "/message", headline, "message is empty"),
        (
            "victorops",
            "message_type: page",
            "/message_type",
            Some("CRITICAL"),
            r#"message_type "page" is invalid"#,
        ),
        ("pushover", "priority: high", "/priority", Some(""), r#"priority "high" is invalid"#),
        ("pushover", "retry: 5s", "/retry", Some("30"), "retry or expire is out of range"),
        ("ntfy", "payload: {priority: 8}", "/priority", None, r#"payload.priority "8" is invalid"#),
        ("sns", "message: m", "/Subject", one_line, "subject has line breaks"),
        ("sns", "subject: $EMPTY", "/Subject", None, "subject is empty"),
        (
            "sns",
            "subject: s, attributes: {a: $EMPTY}",
            "/MessageAttributes.entry.1.Name",
            None,
            "attributes.a is empty",
        ),
        ("jira", "description: d", "/fields/summary", one_line, "summary has line breaks"),
        ("jira", "summary: $EMPTY", "/fields/summary", headline, "summary is empty"),
        (
            "jira",
            "summary: s, labels: ['{{ .GroupLabels.alertname }}']",
            "/fields/labels/1",
            Some("Queue_stuck"),
            r#"labels[0] "Queue stuck" is invalid"#,
        ),
    ] {
        let keys = format!("{keys},").replace("$EMPTY", "'{{ .CommonAnnotations.summary }}'");
        let sent = Service::start(name, &keys).await.send(queues()).await;
        assert_eq!(
            sent.message().pointer(pointer),
            expected.map(Value::from).as_ref(),
            "{name}: {keys}"
        );
        let warnings = &sent.receipt.warnings;
        assert!(warnings.len() == 1 && warnings[0].starts_with(warning), "{name}: {warnings:?}");
    }
}

#[tokio::test]
async fn a_blank_message_is_replaced_with_a_list_of_the_alerts() {
    for (name, keys) in [
        ("slack", "title: $EMPTY, text: $EMPTY,"),
        ("telegram", "message: $EMPTY,"),
        ("discord", "title: $EMPTY, message: $EMPTY,"),
        ("msteams", "title: $EMPTY, text: $EMPTY,"),
        ("msteamsv2", "title: $EMPTY, text: $EMPTY,"),
        ("mattermost", "title: $EMPTY, text: $EMPTY,"),
        ("rocketchat", "title: $EMPTY,"),
        ("webex", "message: $EMPTY,"),
        ("wechat", "message: $EMPTY,"),
        ("sns", "subject: s, message: $EMPTY,"),
        ("gotify", "payload: {message: $EMPTY},"),
    ] {
        let keys = keys.replace("$EMPTY", "'{{ .CommonAnnotations.summary }}'");
        let sent = Service::start(name, &keys).await.send(queues()).await;
        assert!(sent.message().to_string().contains("queue=orders"), "{name}: {}", sent.message());
        assert!(sent.receipt.warnings[0].contains("is empty"), "{name}");
    }
}

#[tokio::test]
async fn a_failed_template_is_a_warning() {
    let sent = Service::start("slack", "text: '{{ .Nope }}',").await.send(firing()).await;
    assert!(sent.receipt.warnings[0].starts_with("the template of text failed: "), "{sent:?}");
}

#[tokio::test]
async fn telegram_markup_that_does_not_parse_is_sent_as_plain_text() {
    let error =
        r#"{"ok":false,"error_code":400,"description":"Bad Request: can't parse entities"}"#;
    let parse = move |message: &Value| message.get("parse_mode").map(|_| json(400, error));
    let sent = Service::intercepted("telegram", "parse_mode: MarkdownV2,", parse)
        .await
        .send(firing())
        .await;
    assert_eq!((sent.outcome.error(), sent.log.rejected.len()), (None, 1));
    assert!(sent.log.accepted[0]["text"].as_str().unwrap().contains(" - cluster = <eu>\n"));
    assert!(sent.receipt.warnings[0].starts_with("message is invalid MarkdownV2"), "{sent:?}");
}

#[tokio::test]
async fn telegram_follows_a_chat_that_became_a_supergroup() {
    let error = r#"{"ok":false,"error_code":400,"parameters":{"migrate_to_chat_id":-1004004}}"#;
    let migrate = move |message: &Value| (message["chat_id"] == "1").then(|| json(400, error));
    let sent = Service::intercepted("telegram", "", migrate).await.send(firing()).await;
    assert_eq!(
        (sent.outcome.error(), &sent.log.accepted[0]["chat_id"]),
        (None, &"-1004004".into())
    );
    assert!(sent.receipt.warnings[0].contains("-1004004"), "{sent:?}");
    let again = Service::intercepted("telegram", "", move |_| Some(json(400, error))).await;
    assert!(again.send(firing()).await.outcome.error().is_some());
}
