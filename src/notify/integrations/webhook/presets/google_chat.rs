//! Google Chat: posts to a space through an incoming webhook, with one thread per group.

use serde_json::{Value, json};

use crate::config::Secret;
use crate::notify::attempt::Attempt;
use crate::notify::integrations::webhook::preset::{Draft, Preset, Role, TITLE, set};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;

/// Each alert with its annotations and source link, in Google Chat's markup.
const CHAT: &str = "{{ template \"_tocsin.preset.google_chat\" . }}";

#[derive(Debug)]
pub(super) struct GoogleChat;

impl Preset for GoogleChat {
    fn body(&self) -> Value {
        json!({"text": format!("*{TITLE}*\n{CHAT}")})
    }

    fn message_link(&self) -> Option<&'static str> {
        Some("<{{ template \"tocsin.ack_url\" . }}|Acknowledge>")
    }

    fn routing(&self, _given: &Value) -> &'static [&'static str] {
        &["thread"]
    }

    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![("/text", Role::Message(Limit::None, Markup::Unescapable))]
    }

    fn max_request_bytes(&self) -> usize {
        32_000
    }

    /// Replies in the group's thread unless the config sets one. A deleted thread is started again.
    fn finish(&self, attempt: &mut Attempt, _secret: Option<&Secret>, draft: &mut Draft) {
        if draft.body.get("thread").is_none() {
            set(draft, "thread", json!({"threadKey": attempt.key_hash()}));
        }
        let is_given = draft.url.query_pairs().any(|(name, _)| name == "messageReplyOption");
        if !is_given {
            let option = "REPLY_MESSAGE_FALLBACK_TO_NEW_THREAD";
            draft.url.query_pairs_mut().append_pair("messageReplyOption", option);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::data::key_hash;
    use crate::notify::testing::{self, firing, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: google_chat, url: '$URL/v1/spaces/S/messages?key=k&token=hunter2-hunter2'}]";

    #[tokio::test]
    async fn posts_to_a_thread() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        let path = "/v1/spaces/S/messages?key=k&token=hunter2-hunter2\
            &messageReplyOption=REPLY_MESSAGE_FALLBACK_TO_NEW_THREAD";
        sent.post(path, "application/json");
        let hash = key_hash(&firing().group_key);
        assert_eq!(
            sent.body().replace('\u{200b}', "·"),
            r#"{"text":"*[FIRING:1] HighCPU (<·eu> critical)*\n*FIRING* HighCPU <·eu> critical\n"#
                .to_owned()
                + r#"summary: CPU ☃ is \"hot\"\n<http://prom/graph?g0.expr=a&b|Source>\n\n"#
                + r#"<http://am.example/#/ack?receiver=team&label.alertname=HighCPU|Acknowledge>","#
                + &format!("\"thread\":{{\"threadKey\":\"{hash}\"}}}}\n")
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn thread_and_reply_option_can_be_overridden() {
        let yaml = MINIMAL_CONFIG.replace(
            "preset:",
            "query: {messageReplyOption: X}, payload: {text: '{{ .Status }}', thread: {threadKey: k}}, preset:",
        );
        let sent = testing::send(&yaml, firing()).await;
        sent.post(
            "/v1/spaces/S/messages?key=k&token=hunter2-hunter2&messageReplyOption=X",
            "application/json",
        );
        assert_eq!(sent.body(), "{\"text\":\"firing\",\"thread\":{\"threadKey\":\"k\"}}\n");
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let yaml = MINIMAL_CONFIG
            .replace("preset:", "payload: {text: 'x{{ .CommonAnnotations.text }}'}, preset:");
        let body = testing::send(&yaml, with_long_text(11_000)).await.body();
        assert!((31_998..=32_000).contains(&body.len()) && body.contains("汉…"));
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
