//! Gotify: posts an application message.

use serde_json::{Value, json};

use crate::notify::integrations::webhook::preset::{Preset, Role, TEXT, TITLE, by_urgency, link};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;

#[derive(Debug)]
pub(super) struct Gotify;

impl Preset for Gotify {
    fn body(&self) -> Value {
        json!({
            "title": TITLE,
            "message": TEXT,
            "priority": by_urgency("8", "4", "4"),
            "extras": {"client::notification": {"click": {"url": link()}}},
        })
    }

    fn routing(&self, _given: &Value) -> &'static [&'static str] {
        &["priority"]
    }

    /// On MySQL, the message is stored in a `TEXT` column.
    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![
            ("/title", Role::Title(Limit::Chars(1024), Markup::Plain)),
            ("/message", Role::Message(Limit::Bytes(65_535), Markup::Plain)),
            ("/priority", Role::Integer(i64::MIN..=i64::MAX)),
            ("/extras/client::notification/click/url", Role::Link),
        ]
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: gotify, url: '$URL/message', headers: {X-Gotify-Key: hunter2}}]";

    #[tokio::test]
    async fn posts_a_message() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/message", "application/json");
        assert_eq!(sent.seen[0].header("x-gotify-key"), Some("hunter2"));
        assert_eq!(
            sent.body(),
            r#"{"extras":{"client::notification":{"click":{"url":"http://am.example/#/ack?receiver=team&label.alertname=HighCPU"}}},"#.to_owned()
                + r#""message":"FIRING HighCPU <eu> critical\nsummary: CPU ☃ is \"hot\"\n","priority":8,"#
                + "\"title\":\"[FIRING:1] HighCPU (<eu> critical)\"}\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn payload_overrides_preset_fields() {
        let keys = "payload: {title: t, message: '{{ .Status }}', priority: '{{ len .Alerts }}', \
            extras: {'client::display': {contentType: text/markdown}, 'client::notification': {click: {url: x}}}}, url:";
        assert_eq!(
            testing::send(&MINIMAL_CONFIG.replace("url:", keys), firing()).await.body(),
            r#"{"extras":{"client::display":{"contentType":"text/markdown"},"client::notification":{"click":{"url":"x"}}},"#.to_owned()
                + "\"message\":\"firing\",\"priority\":1,\"title\":\"t\"}\n"
        );
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let yaml = MINIMAL_CONFIG
            .replace("url:", "payload: {message: '{{ .CommonAnnotations.text }}'}, url:");
        let body = testing::send(&yaml, with_long_text(30_000)).await.json();
        assert_eq!(body["message"], testing::shortened_text(21_844));
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
