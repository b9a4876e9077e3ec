//! Webex: posts to a room as a bot. The bot token is set in `http_config.authorization`.

use serde::Serialize;

use crate::config::alertmanager::WebexConfig;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::Field;
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::ResponsePolicy;
use crate::notify::service::Service;

const MESSAGE_LIMIT: Limit = Limit::Bytes(7439);

#[derive(Debug)]
pub(super) struct Webex {
    service: Service,
    api_url: String,
    room_id: Field,
    message: Field,
}

impl Webex {
    pub(super) fn new(config: &WebexConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        Ok(Self {
            service: build.service(ResponsePolicy::default())?,
            api_url: build.url("api_url", &config.api_url)?.into(),
            room_id: build.text("room_id", &config.room_id),
            message: build.markup("message", &config.message, Markup::Markdown),
        })
    }
}

#[derive(Debug, Serialize)]
struct Body {
    markdown: String,
    #[serde(rename = "roomId", skip_serializing_if = "String::is_empty")]
    room_id: String,
}

impl Notifier for Webex {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let room_id = attempt.render_required(&self.room_id)?;
        let markdown =
            attempt.fit(|attempt| Ok(attempt.render_body(&self.message, MESSAGE_LIMIT)))?;
        let response =
            self.service.post_json(attempt, &self.api_url, &Body { markdown, room_id }).await?;
        Ok(response.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::testing::{self, firing, mixed, with_long_text};

    const MINIMAL_CONFIG: &str = "webex_configs: [{api_url: '$URL/v1/messages', room_id: room, \
        http_config: {authorization: {credentials: hunter2}}}]";

    #[tokio::test]
    async fn posts_markdown() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/v1/messages", "application/json");
        assert_eq!(sent.seen[0].header("authorization"), Some("Bearer hunter2"));
        assert_eq!(
            sent.body(),
            r#"{"markdown":"CPU ☃ is \"hot\"\n\nAlerts Firing:\nLabels:\n - alertname = HighCPU\n - cluster = \\\u003ceu\u003e"#
                .to_owned()
                + r#"\n - severity = critical\nAnnotations:\n - summary = CPU ☃ is \"hot\"\n"#
                + r#"Source: http://prom/graph?g0.expr=a\u0026b\n\n\n\n","roomId":"room"}"#
                + "\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn room_and_message_are_templates() {
        let yaml = MINIMAL_CONFIG
            .replace("room_id: room", "room_id: '{{ .Status }}', message: '{{ len .Alerts }}'");
        assert_eq!(
            testing::send(&yaml, mixed()).await.body(),
            "{\"markdown\":\"2\",\"roomId\":\"firing\"}\n"
        );
    }

    #[tokio::test]
    async fn long_messages_are_truncated() {
        let yaml = MINIMAL_CONFIG
            .replace("room_id: room", "room_id: room, message: '{{ .CommonAnnotations.text }}'");
        let text = |sent: &testing::Sent| sent.json()["markdown"].as_str().unwrap().to_owned();
        // The limit is in bytes, so it applies although the text has fewer characters.
        let cut = text(&testing::send(&yaml, with_long_text(2480)).await);
        assert_eq!(cut, testing::shortened_text(2478));
        assert_eq!(text(&testing::send(&yaml, with_long_text(2479)).await), "汉".repeat(2479));
    }

    #[tokio::test]
    async fn failing_templates_are_handled() {
        let yaml = MINIMAL_CONFIG.replace("room_id: room", "room_id: room, message: '{{ .Nope }}'");
        let text =
            testing::send(&yaml, firing()).await.json()["markdown"].as_str().unwrap().to_owned();
        assert!(
            text.starts_with("[FIRING:1] HighCPU\n") && text.contains("message failed"),
            "{text}"
        );
        let sent = testing::send(
            &MINIMAL_CONFIG.replace("room_id: room", "room_id: '{{ .Nope }}'"),
            firing(),
        )
        .await;
        assert!(!sent.result.unwrap_err().retry && sent.seen.is_empty());
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
