//! ntfy: publishes to a topic on ntfy.sh or a self-hosted server. The URL ends with the topic.

use serde_json::{Value, json};

use crate::config::Secret;
use crate::config::alertmanager::WebhookPreset;
use crate::notify::attempt::Attempt;
use crate::notify::integrations::webhook::preset::{
    Draft, Preset, Role, TEXT, TITLE, by_urgency, link, set,
};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;

#[derive(Debug)]
pub(super) struct Ntfy;

impl Preset for Ntfy {
    fn body(&self) -> Value {
        json!({
            "title": TITLE,
            "message": TEXT,
            "priority": by_urgency("4", "3", "3"),
            "tags": [by_urgency("rotating_light", "eyes", "white_check_mark")],
            "click": link(),
        })
    }

    fn routing(&self, _given: &Value) -> &'static [&'static str] {
        &["topic", "priority"]
    }

    /// ntfy treats a message of 4,096 bytes as an attachment.
    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![
            ("/title", Role::Title(Limit::Bytes(250), Markup::Plain)),
            ("/message", Role::Message(Limit::Bytes(4095), Markup::Plain)),
            ("/priority", Role::Integer(WebhookPreset::NTFY_PRIORITIES)),
            ("/click", Role::Link),
        ]
    }

    fn max_request_bytes(&self) -> usize {
        8191
    }

    /// Moves the topic from the URL into the body, because ntfy accepts JSON only at its root.
    fn finish(&self, attempt: &mut Attempt, _secret: Option<&Secret>, draft: &mut Draft) {
        if !draft.body.is_object() {
            return;
        }
        let path = draft.url.path().trim_end_matches('/').to_owned();
        let (server, topic) = path.rsplit_once('/').unwrap_or(("", &path));
        if draft.body.get("topic").is_none() {
            // The response echoes the topic, and knowing a topic is enough to subscribe to it.
            attempt.add_secret(&Secret::new(topic));
            set(draft, "topic", topic);
            draft.url.set_path(&format!("{server}/"));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, resolved, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: ntfy, url: '$URL/ops', http_config: {authorization: {credentials: hunter2}}}]";

    #[tokio::test]
    async fn posts_to_the_topic() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/", "application/json");
        assert_eq!(sent.seen[0].header("authorization"), Some("Bearer hunter2"));
        assert_eq!(
            sent.body(),
            r#"{"click":"http://am.example/#/ack?receiver=team&label.alertname=HighCPU","#
                .to_owned()
                + r#""message":"FIRING HighCPU <eu> critical\nsummary: CPU ☃ is \"hot\"\n","priority":4,"#
                + r#""tags":["rotating_light"],"title":"[FIRING:1] HighCPU (<eu> critical)","topic":"ops"}"#
                + "\n"
        );
        let body = testing::send(MINIMAL_CONFIG, resolved()).await.json();
        assert_eq!(body["click"], "http://am.example/#/alerts?receiver=team");
        assert_eq!((&body["priority"], &body["tags"][0]), (&3.into(), &"white_check_mark".into()));
    }

    #[tokio::test]
    async fn payload_overrides_preset_fields() {
        let keys = "payload: {title: t, message: m, priority: high, tags: ['{{ .Status }}'], click: '', markdown: true}, url: '$URL/base/{{ .Status }}/'";
        let sent = testing::send(&MINIMAL_CONFIG.replace("url: '$URL/ops'", keys), firing()).await;
        sent.post("/base/", "application/json");
        assert_eq!(
            sent.body(),
            "{\"click\":\"\",\"markdown\":true,\"message\":\"m\",\"tags\":[\"firing\"],\"title\":\"t\",\"topic\":\"firing\"}\n"
        );
        let keys = "payload: {topic: other}, url: '$URL/base'";
        let sent = testing::send(&MINIMAL_CONFIG.replace("url: '$URL/ops'", keys), firing()).await;
        sent.post("/base", "application/json");
        assert_eq!(sent.json()["topic"], "other");
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let text = "payload: {message: '{{ .CommonAnnotations.text }}', title: '{{ .CommonAnnotations.text }}'}, url:";
        let body =
            testing::send(&MINIMAL_CONFIG.replace("url:", text), with_long_text(1366)).await.json();
        assert_eq!(body["message"], testing::shortened_text(1364));
        assert_eq!(body["title"], format!("{}…", "汉".repeat(82)));
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(
            &MINIMAL_CONFIG.replace("/ops", "/our-topic"),
            &["hunter2", "our-topic"],
        )
        .await;
    }
}
