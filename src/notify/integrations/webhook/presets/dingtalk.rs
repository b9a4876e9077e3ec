//! DingTalk: posts Markdown to a group bot, signed if `secret` is set.

use serde_json::{Value, json};

use crate::config::Secret;
use crate::notify::attempt::Attempt;
use crate::notify::integrations::webhook::error_codes::{ErrorCodes, signature};
use crate::notify::integrations::webhook::preset::{
    Draft, MARKDOWN, MARKDOWN_LINK, Preset, Role, TITLE,
};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

const CODES: ErrorCodes = ErrorCodes {
    code: &["errcode"],
    text: &["errmsg"],
    busy: -1,
    rate_limited: &[130_101, 410_100],
};

#[derive(Debug)]
pub(super) struct DingTalk;

impl Preset for DingTalk {
    fn body(&self) -> Value {
        json!({
            "msgtype": "markdown",
            "markdown": {"title": TITLE, "text": format!("### {TITLE}\n\n{MARKDOWN}")},
        })
    }

    fn message_link(&self) -> Option<&'static str> {
        Some(MARKDOWN_LINK)
    }

    fn routing(&self, _given: &Value) -> &'static [&'static str] {
        &["at"]
    }

    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![
            ("/markdown/title", Role::Title(Limit::None, Markup::Plain)),
            ("/markdown/text", Role::Message(Limit::None, Markup::Unescapable)),
            ("/text/content", Role::Message(Limit::None, Markup::Plain)),
        ]
    }

    fn max_request_bytes(&self) -> usize {
        20_000
    }

    /// Adds the time in milliseconds and an HMAC of the time and the secret, keyed by the secret.
    fn finish(&self, attempt: &mut Attempt, secret: Option<&Secret>, draft: &mut Draft) {
        let Some(secret) = secret else { return };
        let timestamp = attempt.now().unix_seconds().saturating_mul(1000).to_string();
        let sign = signature(secret.expose(), &format!("{timestamp}\n{}", secret.expose()));
        draft.url.query_pairs_mut().append_pair("timestamp", &timestamp).append_pair("sign", &sign);
    }

    fn policy(&self) -> ResponsePolicy {
        ResponsePolicy { check_body: |response| CODES.check(response), ..ResponsePolicy::default() }
    }
}

#[cfg(test)]
mod tests {
    use crate::net::testing::ok;
    use crate::notify::testing::{self, firing, with_long_text};

    const MINIMAL_CONFIG: &str = "webhook_configs: [{preset: dingtalk, url: '$URL/robot/send?access_token=hunter2-hunter2'}]";
    const OK: &str = r#"{"errcode":0,"errmsg":"ok"}"#;

    #[tokio::test]
    async fn posts_markdown() {
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| ok(OK)).await;
        sent.post("/robot/send?access_token=hunter2-hunter2", "application/json");
        assert_eq!(
            sent.body().replace('\u{200b}', "·"),
            r####"{"markdown":{"text":"### [FIRING:1] HighCPU (<·eu> critical)\n\n"####.to_owned()
                + r#"**FIRING** HighCPU <·eu> critical\n\n> summary: CPU ☃ is \"hot\"\n\n"#
                + r#"[Source](http://prom/graph?g0.expr=a&b)\n\n"#
                + "[Acknowledge](http://am.example/#/ack?receiver=team&label.alertname=HighCPU)"
                + r#"","title":"[FIRING:1] HighCPU (<eu> critical)"},"#
                + "\"msgtype\":\"markdown\"}\n"
        );
        assert!(sent.result.is_ok());
    }

    /// The expected signature comes from `openssl dgst -sha256 -hmac`.
    #[tokio::test]
    async fn requests_are_signed_and_fields_overridden() {
        let yaml = "webhook_configs: [{preset: dingtalk, url: '$URL/robot/send?access_token=t', secret: SECabc, \
            payload: {markdown: {text: '{{ .Status }}'}, at: {atMobiles: ['{{ .CommonLabels.severity }}'], isAtAll: true}}}]";
        let sent = testing::send_with_handler(yaml, firing(), |_| ok(OK)).await;
        sent.post(
            "/robot/send?access_token=t&timestamp=1795269610000&sign=v6hnr1OuJkxJaP7lQZ3zKRAqF%2BD3E9WUA0yz2fjMuLQ%3D",
            "application/json",
        );
        assert_eq!(
            sent.body(),
            r#"{"at":{"atMobiles":["critical"],"isAtAll":true},"markdown":{"text":"firing","#
                .to_owned()
                + "\"title\":\"[FIRING:1] HighCPU (<eu> critical)\"},\"msgtype\":\"markdown\"}\n"
        );
    }

    #[tokio::test]
    async fn errors_in_a_200_response_are_failures() {
        for (body, retry, error) in [
            (
                r#"{"errcode":310000,"errmsg":"sign not match"}"#,
                false,
                "rejected with code 310000: sign not match",
            ),
            (
                r#"{"errcode":130101,"errmsg":"send too fast"}"#,
                true,
                "rejected with code 130101: send too fast",
            ),
            ("log in", true, "unexpected response: log in"),
        ] {
            let failure = testing::send_with_handler(MINIMAL_CONFIG, firing(), move |_| ok(body))
                .await
                .result
                .unwrap_err();
            assert_eq!((failure.retry, failure.error.as_str()), (retry, error));
        }
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let text = "payload: {markdown: {text: 'x{{ .CommonAnnotations.text }}'}}, url:";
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
            &MINIMAL_CONFIG.replace("url:", "secret: SECabc, url:"),
            &["hunter2", "SECabc"],
        )
        .await;
    }
}
