//! WeCom: posts Markdown to a group bot.

use serde_json::{Value, json};

use crate::notify::integrations::webhook::error_codes::ErrorCodes;
use crate::notify::integrations::webhook::preset::{MARKDOWN, MARKDOWN_LINK, Preset, Role, TITLE};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::response::ResponsePolicy;

const CODES: ErrorCodes =
    ErrorCodes { code: &["errcode"], text: &["errmsg"], busy: -1, rate_limited: &[45_009] };

#[derive(Debug)]
pub(super) struct WeCom;

impl Preset for WeCom {
    fn body(&self) -> Value {
        json!({"msgtype": "markdown", "markdown": {"content": format!("### {TITLE}\n{MARKDOWN}")}})
    }

    fn message_link(&self) -> Option<&'static str> {
        Some(MARKDOWN_LINK)
    }

    /// Only a text message has `mentioned_list`.
    fn routing(&self, given: &Value) -> &'static [&'static str] {
        if given["msgtype"] == "text" { &["msgtype", "text"] } else { &[] }
    }

    fn roles(&self) -> Vec<(&'static str, Role)> {
        vec![
            ("/markdown/content", Role::Message(Limit::Bytes(4096), Markup::Unescapable)),
            ("/text/content", Role::Message(Limit::Bytes(2048), Markup::Plain)),
        ]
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
        "webhook_configs: [{preset: wecom, url: '$URL/cgi-bin/webhook/send?key=hunter2-hunter2'}]";
    const OK: &str = r#"{"errcode":0,"errmsg":"ok"}"#;

    #[tokio::test]
    async fn posts_markdown() {
        let sent = testing::send_with_handler(MINIMAL_CONFIG, firing(), |_| ok(OK)).await;
        sent.post("/cgi-bin/webhook/send?key=hunter2-hunter2", "application/json");
        assert_eq!(
            sent.body().replace('\u{200b}', "·"),
            r####"{"markdown":{"content":"### [FIRING:1] HighCPU (<·eu> critical)\n"####.to_owned()
                + r#"**FIRING** HighCPU <·eu> critical\n\n> summary: CPU ☃ is \"hot\"\n\n"#
                + "[Source](http://prom/graph?g0.expr=a&b)\\n\\n"
                + "[Acknowledge](http://am.example/#/ack?receiver=team&label.alertname=HighCPU)"
                + "\"},\"msgtype\":\"markdown\"}\n"
        );
        assert!(sent.result.is_ok());
    }

    #[tokio::test]
    async fn errors_in_a_200_response_are_failures() {
        for (code, retry) in [(93000, false), (45009, true), (-1, true)] {
            let body = format!(r#"{{"errcode":{code},"errmsg":"no"}}"#);
            let sent =
                testing::send_with_handler(MINIMAL_CONFIG, firing(), move |_| ok(&body)).await;
            let failure = sent.result.unwrap_err();
            assert_eq!(
                (failure.retry, failure.error),
                (retry, format!("rejected with code {code}: no"))
            );
        }
    }

    #[tokio::test]
    async fn long_text_is_truncated() {
        let yaml = MINIMAL_CONFIG.replace(
            "url:",
            "payload: {markdown: {content: '{{ .CommonAnnotations.text }}'}}, url:",
        );
        for (characters, expected) in
            [(1366, testing::shortened_text(1364)), (1365, "汉".repeat(1365))]
        {
            let sent =
                testing::send_with_handler(&yaml, with_long_text(characters), |_| ok(OK)).await;
            assert_eq!(sent.json()["markdown"]["content"], expected);
        }
    }

    #[tokio::test]
    async fn classifies_statuses_and_redacts_secrets() {
        testing::assert_status_handling(MINIMAL_CONFIG, &[]).await;
        testing::assert_redacts(MINIMAL_CONFIG, &["hunter2"]).await;
    }
}
