//! Feishu and Lark: posts a card to a group bot, signed if `secret` is set.

use serde_json::{Value, json};

use crate::config::Secret;
use crate::notify::attempt::Attempt;
use crate::notify::integrations::webhook::error_codes::{ErrorCodes, signature};
use crate::notify::integrations::webhook::preset::{
    Draft, MARKDOWN, MARKDOWN_LINK, Preset, Role, TITLE, by_urgency, set,
};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

/// Covers the current and the legacy response format.
const CODES: ErrorCodes = ErrorCodes {
    code: &["code", "StatusCode"],
    text: &["msg", "StatusMessage"],
    busy: 2200,
    rate_limited: &[9499, 11_232, 11_233],
};

#[derive(Debug)]
pub(super) struct Feishu;

impl Preset for Feishu {
    fn body(&self) -> Value {
        json!({
            "msg_type": "interactive",
            "card": {
                "header": {
                    "title": {"tag": "plain_text", "content": TITLE},
                    "template": by_urgency("red", "blue", "green"),
                },
                "elements": [{"tag": "markdown", "content": MARKDOWN}],
            },
        })
    }

    fn message_link(&self) -> Option<&'static str> {
        Some(MARKDOWN_LINK)
    }

    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![
            ("/card/header/title/content", Role::Title(Limit::None, Markup::Plain)),
            ("/card/elements/0/content", Role::Message(Limit::None, Markup::Feishu)),
            ("/content/text", Role::Message(Limit::None, Markup::Unescapable)),
        ]
    }

    fn max_request_bytes(&self) -> usize {
        20_000
    }

    /// Adds the time in seconds and an HMAC of the empty string, keyed by the time and the secret.
    fn finish(&self, attempt: &mut Attempt, secret: Option<&Secret>, draft: &mut Draft) {
        let Some(secret) = secret else { return };
        let timestamp = attempt.now().unix_seconds().to_string();
        let sign = signature(&format!("{timestamp}\n{}", secret.expose()), "");
        set(draft, "timestamp", timestamp);
        set(draft, "sign", sign);
    }

    fn policy(&self) -> ResponsePolicy {
        ResponsePolicy { check_body: |response| CODES.check(response), ..ResponsePolicy::default() }
    }
}

#[cfg(test)]
mod tests {
    use crate::net::testing::ok;
    use crate::notify::testing::{self, firing, with_long_text};

    const MINIMAL_CONFIG: &str =
        "webhook_configs: [{preset: feishu, url: '$URL/open-apis/bot/v2/hook/hunter2'}]";
    const OK: &str = r#"{"code":0,"data":{},"msg":"success"}"#;

    #[tokio::test]
    async fn posts_a_card() {
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| ok(OK)).await;
        sent.post("/open-apis/bot/v2/hook/hunter2", "application/json");
        assert_eq!(
            sent.body(),
            r#"{"card":{"elements":[{"content":"**FIRING** HighCPU &#60;eu> critical\n\n"#
                .to_owned()
                + r#"> summary: CPU ☃ is \"hot\"\n\n[Source](http://prom/graph?g0.expr=a&b)\n\n"#
                + r#"[Acknowledge](http://am.example/#/ack?receiver=team&label.alertname=HighCPU)","#
                + r#""tag":"markdown"}],"header":{"template":"red","title":{"#
                + r#""content":"[FIRING:1] HighCPU (<eu> critical)","tag":"plain_text"}}},"#
                + "\"msg_type\":\"interactive\"}\n"
        );
        assert!(sent.result.is_ok());
    }

    /// The expected signature comes from Python's `hmac`.
    #[tokio::test]
    async fn requests_are_signed_and_the_body_overridden() {
        let keys = "secret: abcd, payload: {msg_type: text, card: [], content: {text: '{{ .Status }}'}}, url:";
        let response = r#"{"StatusCode":0,"StatusMessage":"success"}"#;
        let sent =
            testing::send_with_handler(&MINIMAL_CONFIG.replace("url:", keys), firing(), |_| {
                ok(response)
            })
            .await;
        assert_eq!(
            sent.body(),
            r#"{"card":[],"content":{"text":"firing"},"msg_type":"text","#.to_owned()
                + "\"sign\":\"u/Z4XPsMqurM+IfPoTI6LOaV66s0X4LJHuHGyVCPn0Q=\",\"timestamp\":\"1795269610\"}\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn errors_in_a_200_response_are_failures() {
        for (body, retry, error) in [
            (
                r#"{"code":19021,"msg":"sign match fail"}"#,
                false,
                "rejected with code 19021: sign match fail",
            ),
            (
                r#"{"code":9499,"msg":"too many request"}"#,
                true,
                "rejected with code 9499: too many request",
            ),
            (r#"{"StatusCode":1,"StatusMessage":"no"}"#, false, "rejected with code 1: no"),
            ("", true, "unexpected response: "),
        ] {
            let failure = testing::send_with_handler(MINIMAL_CONFIG, firing(), move |_| ok(body))
                .await
                .result
                .unwrap_err();
            assert_eq!((failure.retry, failure.error.as_str()), (retry, error));
        }
    }

    /// Feishu also reports rate limiting with status 400.
    #[tokio::test]
    async fn rate_limit_codes_in_a_400_are_retried() {
        for (code, retry) in [(11232, true), (19001, false)] {
            let body = format!(r#"{{"code":{code},"msg":"no"}}"#);
            let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), move |_| {
                (400, Vec::new(), body.clone())
            })
            .await;
            let failure = sent.result.unwrap_err();
            assert_eq!(failure.retry, retry);
            assert!(failure.error.starts_with("unexpected status code 400: {"), "{failure:?}");
        }
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let text = "payload: {card: {elements: [{tag: markdown, content: 'x{{ .CommonAnnotations.text }}'}]}}, url:";
        let sent = testing::send_with_handler(
            &MINIMAL_CONFIG.replace("url:", text),
            with_long_text(7000),
            |_| ok(OK),
        )
        .await;
        assert!((19_998..=20_000).contains(&sent.body().len()) && sent.body().contains("汉…"));
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(
            &MINIMAL_CONFIG.replace("url:", "secret: wxyz, url:"),
            &["hunter2", "wxyz"],
        )
        .await;
    }
}
