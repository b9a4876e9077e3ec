//! Twilio: sends an SMS. Each integration has one recipient, so a retry never reaches a number that
//! already got the message.

use serde::Deserialize;
use serde_json::{Value, json};

use crate::net::Response;
use crate::notify::integrations::webhook::preset::{Preset, Role, TEXT_LINK, TITLE};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

const SMS: &str = "{{ template \"_tocsin.preset.sms\" . }}";

#[derive(Debug)]
pub(super) struct Twilio;

impl Preset for Twilio {
    fn body(&self) -> Value {
        json!({"Body": format!("{TITLE}\n{SMS}")})
    }

    fn message_link(&self) -> Option<&'static str> {
        Some(TEXT_LINK)
    }

    fn is_form(&self) -> bool {
        true
    }

    fn required(&self) -> &'static [&'static str] {
        &["To"]
    }

    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![("/Body", Role::Message(Limit::Sms, Markup::Plain))]
    }

    fn policy(&self) -> ResponsePolicy {
        ResponsePolicy { details, ..ResponsePolicy::default() }
    }
}

/// Extracts the message from a Twilio error response.
fn details(response: &Response) -> String {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct ErrorResponse {
        code: i64,
        message: String,
    }
    match serde_json::from_slice(&response.body) {
        Ok(ErrorResponse { code, message }) if !message.is_empty() => format!("{message} ({code})"),
        _ => String::from_utf8_lossy(&response.body).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use crate::notify::Integration;
    use crate::notify::testing::{self, firing, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: twilio, url: '$URL/2010-04-01/Accounts/AC1/Messages.json', \
        form: {From: '+100', To: '+200'}, http_config: {basic_auth: {username: AC1, password: hunter2}}}]";
    const FORM: &str = "application/x-www-form-urlencoded";

    #[tokio::test]
    async fn posts_a_form() {
        let sent = testing::send(MINIMAL_CONFIG, firing()).await;
        sent.post("/2010-04-01/Accounts/AC1/Messages.json", FORM);
        assert_eq!(sent.seen[0].header("authorization"), Some("Basic QUMxOmh1bnRlcjI="));
        assert_eq!(
            sent.body(),
            "From=%2B100&To=%2B200&Body=%5BFIRING%3A1%5D+HighCPU+%28%3Ceu%3E+critical%29%0AFIRING+HighCPU+%3Ceu%3E+\
             critical%0Asummary%3A+CPU+%E2%98%83+is+%22hot%22%0A%0AAcknowledge%3A+\
             http%3A%2F%2Fam.example%2F%23%2Fack%3Freceiver%3Dteam%26label.alertname%3DHighCPU"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn form_overrides_preset_fields() {
        let form =
            "form: {MessagingServiceSid: MG1, To: '+{{ len .Alerts }}', Body: '{{ .Status }}'}";
        let sent = testing::send(
            &MINIMAL_CONFIG.replace("form: {From: '+100', To: '+200'}", form),
            firing(),
        )
        .await;
        assert_eq!(sent.body(), "MessagingServiceSid=MG1&To=%2B1&Body=firing");
        let receiver = testing::receiver(
            &MINIMAL_CONFIG.replace("$URL", "http://x").replace(", To: '+200'", ""),
        );
        let built =
            Integration::new("team", &receiver.integrations[0], &testing::context()).unwrap();
        assert_eq!(built.broken_reason(), Some("the preset requires To in form"));
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let yaml =
            MINIMAL_CONFIG.replace("form: {", "form: {Body: '{{ .CommonAnnotations.text }}', ");
        let body = testing::send(&yaml, with_long_text(1601)).await.body();
        let text = url::form_urlencoded::parse(body.as_bytes()).last().unwrap().1.into_owned();
        assert_eq!(text, testing::shortened_text(1599));
    }

    #[tokio::test]
    async fn a_template_that_fails_still_notifies() {
        let yaml = MINIMAL_CONFIG.replace("form: {", "form: {Body: '{{ .Nope }}', ");
        let body = testing::send(&yaml, firing()).await.body();
        assert!(body.contains("The+template+of+form.Body+failed"), "{body}");
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2", "QUMxOmh1bnRlcjI="]).await;
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| {
            (400, Vec::new(), r#"{"code":21211,"message":"not a number","status":400}"#.to_owned())
        });
        assert_eq!(
            sent.await.result.unwrap_err().error,
            "unexpected status code 400: not a number (21211)"
        );
    }
}
