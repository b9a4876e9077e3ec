//! DingTalk: posts Markdown to a group bot, signed if `secret` is set.

use serde_json::{Value, json};

use crate::config::Secret;
use crate::notify::attempt::Attempt;
use crate::notify::integrations::webhook::error_codes::{ErrorCodes, signature};
use crate::notify::integrations::webhook::preset::{Draft, Limit, MARKDOWN, Preset, TITLE};

#[derive(Debug)]
pub(super) struct DingTalk;

impl Preset for DingTalk {
    fn body(&self) -> Value {
        json!({
            "msgtype": "markdown",
            "markdown": {"title": TITLE, "text": format!("### {TITLE}\n\n{MARKDOWN}")},
        })
    }

    /// Leaves a margin under the 20,000-byte limit for the whole message.
    fn limits(&self) -> &'static [(&'static str, Limit)] {
        &[("/markdown/text", Limit::Bytes(18_000)), ("/text/content", Limit::Bytes(18_000))]
    }

    /// Adds the time in milliseconds and an HMAC of the time and the secret, keyed by the secret.
    fn finish(&self, attempt: &mut Attempt, secret: Option<&Secret>, draft: &mut Draft) {
        let Some(secret) = secret else { return };
        let timestamp = attempt.now().unix_seconds().saturating_mul(1000).to_string();
        let sign = signature(secret.expose(), &format!("{timestamp}\n{}", secret.expose()));
        draft.url.query_pairs_mut().append_pair("timestamp", &timestamp).append_pair("sign", &sign);
    }

    /// -1 means busy; the other codes mean rate limited.
    fn codes(&self) -> Option<ErrorCodes> {
        Some(ErrorCodes { code: &["errcode"], text: &["errmsg"], retried: &[-1, 130_101, 410_100] })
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
            sent.body(),
            r####"{"markdown":{"text":"### [FIRING:1] HighCPU (\u003ceu\u003e critical)\n\n"####
                .to_owned()
                + r#"**FIRING** HighCPU \u003ceu\u003e critical\n\n\u003e summary: CPU ☃ is \"hot\"\n\n"#
                + r#"[Source](http://prom/graph?g0.expr=a\u0026b)\n\n","title":"[FIRING:1] HighCPU (\u003ceu\u003e critical)"},"#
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
                + "\"title\":\"[FIRING:1] HighCPU (\\u003ceu\\u003e critical)\"},\"msgtype\":\"markdown\"}\n"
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
            ("<html>", true, "unexpected response: <html>"),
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
            with_long_text(6000),
            |_| ok(OK),
        )
        .await;
        assert_eq!(sent.json()["markdown"]["text"], format!("x{}…", "汉".repeat(5998)));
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
