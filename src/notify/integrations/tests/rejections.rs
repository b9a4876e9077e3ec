//! A message that the service rejects loses as little as it can.

use std::sync::Mutex;

use serde_json::Value;

use super::services::{Sent, Service, json};
use crate::notify::testing::mixed;

/// Sends to a service that responds 400 with each of `errors`, and then accepts.
async fn send_after(name: &'static str, keys: &str, errors: &[&str]) -> Sent {
    let errors = Mutex::new(errors.iter().rev().map(|error| json(400, error)).collect::<Vec<_>>());
    let reject = move |_: &Value| errors.lock().unwrap().pop();
    let sent = Service::intercepted(name, &format!("{keys},"), reject).await.send(mixed()).await;
    assert_eq!((sent.outcome.error(), sent.log.accepted.len()), (None, 1), "{name}: {sent:?}");
    sent
}

const PAGERDUTY: &str =
    "group: g, class: c, component: o, source: s, details: {team: db}, images: [{src: i}]";

/// Each row has the keys that stay, the key that is rejected, and the service's error.
#[tokio::test]
async fn only_the_field_that_the_error_names_is_omitted() {
    for (name, kept, rejected, error) in [
        (
            "pagerduty",
            "group: g, class: c, source: s, links: [{href: h}]",
            "images: [{src: i}]",
            r#"{"message":"Event object is invalid","errors":["'images[0].src' is invalid"]}"#,
        ),
        ("pagerduty", "class: c", "group: g", r#"{"errors":["'payload.group' is invalid"]}"#),
        ("discord", "content: '<@&1>'", "username: u", r#"{"username":["Not allowed"]}"#),
        ("slack", "footer: f", "image_url: i", "invalid_image_url"),
        ("mattermost", "username: u", "icon_url: i", "Invalid icon_url"),
        ("rocketchat", "emoji: e", "icon_url: i", "Invalid avatar"),
        ("opsgenie", "entity: e, note: n", "tags: t", r#"{"errors":{"tags":"too long"}}"#),
        ("pushover", "device: d", "sound: s", r#"{"sound":"invalid"}"#),
        ("victorops", "state_message: m", "custom_fields: {a: b}", "Field 'a' is invalid"),
        ("incidentio", "max_alerts: 5", "metadata: {a: b}", r#"{"message":"bad 'metadata'"}"#),
        ("jira", "labels: [l]", "fields: {team: a}", r#"{"errors":{"team":"unknown"}}"#),
        ("ntfy", "max_alerts: 5", "payload: {actions: a}", "invalid request: actions invalid"),
        ("google_chat", "max_alerts: 5", "payload: {cardsV2: a}", "Invalid value at 'cardsV2'"),
    ] {
        let expected = Service::start(name, &format!("{kept},")).await.send(mixed()).await;
        let sent = send_after(name, &format!("{kept}, {rejected}"), &[error]).await;
        assert_eq!(&sent.log.accepted[0], expected.message(), "{name}");
        let warnings = &sent.receipt.warnings;
        assert!(warnings.len() == 1 && warnings[0].starts_with("tried without "), "{warnings:?}");
    }
}

#[tokio::test]
async fn fields_that_are_named_one_at_a_time_are_all_omitted() {
    let keys = "content: c, username: u, avatar_url: 'http://x/'";
    let sent = send_after("discord", keys, &["bad username", "bad avatar_url"]).await;
    let expected = Service::start("discord", "content: c,").await.send(mixed()).await;
    assert_eq!(&sent.log.accepted[0], expected.message());
}

#[tokio::test]
async fn an_error_that_names_too_much_costs_no_routing_field() {
    let echo = r#"{"errors":["invalid: 'group', 'class', 'images'"]}"#;
    let unrelated = r#"{"errors":["unknown 'group'"]}"#;
    for errors in [&[echo][..], &[unrelated, unrelated]] {
        let sent = send_after("pagerduty", PAGERDUTY, errors).await;
        let payload = &sent.log.accepted[0]["payload"];
        assert_eq!((&payload["group"], &payload["class"]), (&"g".into(), &"c".into()));
    }
}

#[tokio::test]
async fn the_minimal_message_keeps_short_routing_fields() {
    let long = format!("group: {}", "x".repeat(300));
    let wecom = "payload: {msgtype: text, text: {content: c, mentioned_list: [ann]}}";
    for (name, keys, pointer, expected) in [
        ("pagerduty", PAGERDUTY, "/payload/group", Some("g")),
        ("pagerduty", PAGERDUTY, "/payload/class", Some("c")),
        ("pagerduty", PAGERDUTY, "/payload/component", Some("o")),
        ("pagerduty", PAGERDUTY, "/payload/source", Some("s")),
        ("pagerduty", PAGERDUTY, "/payload/custom_details/team", Some("db")),
        ("pagerduty", PAGERDUTY, "/images", None),
        ("pagerduty", long.as_str(), "/payload/group", None),
        ("opsgenie", "entity: e", "/entity", Some("e")),
        ("opsgenie", "tags: t", "/tags/0", Some("t")),
        ("opsgenie", "details: {team: db}", "/details/team", Some("db")),
        ("victorops", "custom_fields: {team: db}", "/team", Some("db")),
        ("pushover", "sound: siren", "/sound", Some("siren")),
        ("discord", "content: 'wake <@&1>'", "/content", Some("wake <@&1>")),
        ("wecom", wecom, "/text/mentioned_list/0", Some("ann")),
    ] {
        let sent = send_after(name, keys, &[""]).await;
        assert!(sent.receipt.warnings[0].starts_with("tried a minimal message"), "{name}");
        let value = sent.log.accepted[0].pointer(pointer);
        assert_eq!(value, expected.map(Value::from).as_ref(), "{name}: {pointer}");
    }
}

#[tokio::test]
async fn the_minimal_message_keeps_mentions() {
    for (name, keys, mention, pointer) in [
        ("discord", "content: $TEXT", "<@&1>", "/content"),
        ("slack", "message_text: $TEXT", "<!here>", "/text"),
        ("slack", "pretext: $TEXT", "<@U1>", "/attachments/0/pretext"),
        ("slack", "text: $TEXT", "<!subteam^S1>", "/attachments/0/text"),
        ("slack", "fields: [{title: t, value: $TEXT}]", "<@U1>", "/attachments/0/text"),
        ("mattermost", "text: $TEXT", "@channel", "/attachments/0/text"),
        ("mattermost", "attachments: [{text: $TEXT}]", "@ann", "/text"),
        ("rocketchat", "message_text: $TEXT", "@all", "/text"),
        ("telegram", "message: $TEXT", "@on_call", "/text"),
        ("webex", "message: $TEXT", "<@personEmail:a@b.example>", "/markdown"),
        ("google_chat", "payload: {text: $TEXT}", "<users/all>", "/text"),
        ("dingtalk", "payload: {markdown: {text: $TEXT}}", "@13800000000", "/markdown/text"),
        (
            "feishu",
            "payload: {content: {text: $TEXT}}",
            "<at id=1></at>",
            "/card/elements/0/content",
        ),
    ] {
        let keys = keys.replace("$TEXT", &format!("'{} {mention}'", "x".repeat(300)));
        let sent = send_after(name, &keys, &[""]).await;
        let text = sent.log.accepted[0].pointer(pointer).and_then(Value::as_str).unwrap_or("");
        assert!(text.starts_with(mention) && !text.contains("xxx"), "{name}, {pointer}: {text}");
    }
}

#[tokio::test]
async fn the_minimal_message_does_not_update_an_opsgenie_alert() {
    // `send_after` checks that no request follows the one that creates the alert.
    let sent = send_after("opsgenie", "update_alerts: true", &[""]).await;
    assert!(sent.log.accepted[0].get("alias").is_some());
}
