//! Signal: sends through the signal-cli REST API.

use serde_json::{Value, json};

use crate::notify::integrations::webhook::preset::{Preset, Role, TEXT, TEXT_LINK, TITLE};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

#[derive(Debug)]
pub(super) struct Signal;

impl Preset for Signal {
    fn body(&self) -> Value {
        json!({"message": format!("{TITLE}\n{TEXT}")})
    }

    fn message_link(&self) -> Option<&'static str> {
        Some(TEXT_LINK)
    }

    fn required(&self) -> &'static [&'static str] {
        &["number", "recipients"]
    }

    /// Signal shows long text as an attachment, so this limit only keeps the size reasonable.
    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![("/message", Role::Message(Limit::Bytes(65_536), Markup::Plain))]
    }

    /// The API returns 400 for every failure to send, including network errors.
    fn policy(&self) -> ResponsePolicy {
        ResponsePolicy { retried: &[400], ..ResponsePolicy::default() }
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::Integration;
    use crate::notify::testing::{self, firing, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: signal, url: '$URL/v2/send', \
        payload: {number: '+100', recipients: ['+200', '{{ .Status }}']}, http_config: {authorization: {credentials: hunter2}}}]";

    #[tokio::test]
    async fn posts_to_the_recipients() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/v2/send", "application/json");
        assert_eq!(
            sent.body(),
            r#"{"message":"[FIRING:1] HighCPU (<eu> critical)\nFIRING HighCPU <eu> critical\n"#
                .to_owned()
                + "summary: CPU ☃ is \\\"hot\\\"\\n\\n"
                + "Acknowledge: http://am.example/#/ack?receiver=team&label.alertname=HighCPU"
                + "\",\"number\":\"+100\",\"recipients\":[\"+200\",\"firing\"]}\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn a_recipient_is_needed() {
        let yaml = "webhook_configs: [{preset: signal, url: 'http://x/', payload: {message: x}}]";
        let receiver = testing::receiver(yaml);
        let built =
            Integration::new("team", &receiver.integrations[0], &testing::context()).unwrap();
        assert_eq!(
            built.broken_reason(),
            Some("the preset requires number and recipients in payload")
        );
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let yaml = MINIMAL_CONFIG
            .replace("payload: {", "payload: {message: '{{ .CommonAnnotations.text }}', ");
        let body = testing::send(&yaml, with_long_text(30_000)).await.json();
        assert_eq!(body["message"], testing::shortened_text(21_844));
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[400]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
