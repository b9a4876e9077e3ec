//! Telegram: sends a message through a bot.

use std::collections::BTreeMap;
use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use serde::Deserialize;
use url::Url;

use crate::config::alertmanager::TelegramConfig;
use crate::config::{Source, text_file};
use crate::model::FailureReason;
use crate::net::Response;
use crate::notify::attempt::Attempt;
use crate::notify::failure::Failure;
use crate::notify::field::{Field, SecretField};
use crate::notify::limit::Limit;
use crate::notify::markup::Markup;
use crate::notify::notifier::{Build, BuildError, Delivered, Notifier};
use crate::notify::response::{ResponsePolicy, body_text, status_failure};
use crate::notify::service::{Service, append_path, json_request};
use crate::notify::warning::WarningKind;

/// Counted after Telegram has parsed the markup.
const MAX_MESSAGE_CHARS: usize = 4096;
/// Counted before.
const MAX_MESSAGE_BYTES: usize = 32_768;

#[derive(Debug)]
pub(super) struct Telegram {
    service: Service,
    api_url: Url,
    bot_token: SecretField,
    chat_id: Source<i64>,
    message_thread_id: i64,
    message: Field,
    /// `message` without escaping, for sending without `parse_mode`.
    plain_message: Field,
    disable_notifications: bool,
    parse_mode: String,
}

impl Telegram {
    pub(super) fn new(config: &TelegramConfig, build: &mut Build<'_>) -> Result<Self, BuildError> {
        // A backup's default message is plain text.
        let is_plain = build.backup_defaults(&config.message).is_some();
        let parse_mode = if is_plain { "" } else { config.parse_mode.as_str() };
        let message = match parse_mode {
            "HTML" => build.html("message", &config.message),
            "Markdown" => build.markup("message", &config.message, Markup::TelegramMarkdown),
            "MarkdownV2" => build.markup("message", &config.message, Markup::TelegramMarkdownV2),
            _ => build.text("message", &config.message),
        };

        let policy = ResponsePolicy { details, check_body, ..ResponsePolicy::default() };
        Ok(Self {
            service: build.service_with(policy, config.timeout)?,
            plain_message: Field::text(
                build.templates_for(&config.message),
                "message",
                &config.message,
            ),
            api_url: build.url("api_url", &config.api_url)?,
            bot_token: SecretField::literal("bot_token", &config.bot_token),
            chat_id: config.chat_id.clone(),
            message_thread_id: config.message_thread_id,
            message,
            disable_notifications: config.disable_notifications,
            parse_mode: parse_mode.to_owned(),
        })
    }

    /// Resolves the chat ID. File errors are retryable, because the file is read for each attempt.
    async fn chat_id(&self) -> Result<i64, Failure> {
        match &self.chat_id {
            Source::Inline(id) => Ok(*id),
            Source::File(path) => {
                let shown = path.display();
                let content = text_file::read_async(path).await;
                let content = content.map_err(|error| {
                    Failure::retryable(format!("chat_id_file: could not read {shown}: {error}"))
                })?;
                let id = content.trim().parse();
                id.map_err(|error| {
                    Failure::retryable(format!(
                        "chat_id_file: {shown} does not contain a chat ID: {error}"
                    ))
                })
            }
        }
    }

    /// Renders the message for `parse_mode`, which is empty for plain text.
    fn text(&self, attempt: &mut Attempt, parse_mode: &str) -> Result<String, Failure> {
        let field = if parse_mode.is_empty() { &self.plain_message } else { &self.message };
        let limit = if field.is_html { Limit::HtmlText } else { Limit::Utf16 };
        attempt.fit(|attempt| {
            let text = attempt.render_body(field, limit(MAX_MESSAGE_CHARS));
            attempt.limit_size(text.len(), MAX_MESSAGE_BYTES);
            Ok(text)
        })
    }

    async fn exchange(
        &self,
        attempt: &mut Attempt,
        url: &Url,
        chat_id: i64,
        parse_mode: &str,
    ) -> Result<Response, Failure> {
        let mut message = BTreeMap::from([
            ("chat_id", chat_id.to_string()),
            ("text", self.text(attempt, parse_mode)?),
            ("disable_web_page_preview", "true".to_owned()),
        ]);
        if self.disable_notifications {
            message.insert("disable_notification", "true".to_owned());
        }
        if !parse_mode.is_empty() {
            message.insert("parse_mode", parse_mode.to_owned());
        }
        if self.message_thread_id != 0 {
            message.insert("message_thread_id", self.message_thread_id.to_string());
        }

        let mut request = json_request(Method::POST, url.as_str(), &message)?;
        let agent = HeaderValue::from_static(concat!("tocsin/", env!("CARGO_PKG_VERSION")));
        request.headers.insert(header::USER_AGENT, agent);
        self.service.exchange(attempt, request).await
    }
}

impl Notifier for Telegram {
    async fn notify(&self, attempt: &mut Attempt) -> Result<Delivered, Failure> {
        let token = attempt.secret(&self.bot_token).await?;
        // `api_url` may or may not end with a slash.
        let slash = if self.api_url.path().ends_with('/') { "" } else { "/" };
        let url = append_path(&self.api_url, &format!("{slash}bot{}/sendMessage", token.expose()));

        let configured_id = self.chat_id().await?;
        let mut moved_to = None;
        let mut parse_mode = if attempt.is_last_resort() { "" } else { self.parse_mode.as_str() };
        // Each of the two repairs is made at most once.
        loop {
            let chat_id = moved_to.unwrap_or(configured_id);
            let response = self.exchange(attempt, &url, chat_id, parse_mode).await?;
            let Reply { description, parameters, .. } =
                serde_json::from_slice(&response.body).unwrap_or_default();

            let warning = if let (None, Some(id)) = (moved_to, parameters.migrate_to_chat_id) {
                moved_to = Some(id);
                format!("the chat became a supergroup; sent to {id}, which should replace chat_id")
            } else if !parse_mode.is_empty() && description.contains("can't parse entities") {
                parse_mode = "";
                format!(
                    "message is invalid {}; sent it as plain text: {description}",
                    self.parse_mode
                )
            } else {
                self.service.check(attempt, &response)?;
                return Ok(response.into());
            };
            attempt.warn(WarningKind::Repaired, warning);
        }
    }
}

/// Telegram's response body.
#[derive(Debug, Default, Deserialize)]
struct Reply {
    ok: bool,
    #[serde(default)]
    error_code: u16,
    #[serde(default)]
    description: String,
    #[serde(default)]
    parameters: Parameters,
}

#[derive(Debug, Default, Deserialize)]
struct Parameters {
    retry_after: Option<u64>,
    migrate_to_chat_id: Option<i64>,
}

fn details(response: &Response) -> String {
    let reply = serde_json::from_slice::<Reply>(&response.body);
    reply.map_or_else(|_error| body_text(response), |reply| reply.description)
}

fn check_body(response: &Response) -> Result<(), Failure> {
    let Ok(reply) = serde_json::from_slice::<Reply>(&response.body) else {
        return Err(Failure::unreadable("the response is not a valid Telegram API response"));
    };
    if reply.ok {
        return Ok(());
    }
    let status = ::http::StatusCode::from_u16(reply.error_code).unwrap_or(response.status);
    let error = format!("telegram: {} ({})", reply.description, status.as_u16());
    Err(match reply.parameters.retry_after {
        Some(seconds) => Failure {
            retry_after: Some(Duration::from_secs(seconds)),
            ..Failure::retryable(error).with_reason(FailureReason::RateLimited)
        },
        None => status_failure(status, error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::testing::MockResponse;
    use crate::notify::testing::{self, firing, send_with_handler, with_long_text};

    const MINIMAL_CONFIG: &str =
        "telegram_configs: [{api_url: '$URL', bot_token: '1:hunter2', chat_id: -100123}]";

    fn accepted() -> MockResponse {
        (200, Vec::new(), r#"{"ok":true,"result":{}}"#.to_owned())
    }

    /// The expected request was captured from Alertmanager 0.33.1.
    #[tokio::test]
    async fn request_matches_alertmanager() {
        let yaml = "telegram_configs:\n- {api_url: '$URL', bot_token: '1:TOK', chat_id: -100123, message_thread_id: 7, \
                    disable_notifications: true}";
        let sent = send_with_handler(yaml, firing(), |_| accepted()).await;
        let seen = &sent.seen[0];
        assert_eq!((seen.method.as_str(), seen.uri.path()), ("POST", "/bot1:TOK/sendMessage"));
        assert_eq!(seen.header("content-type"), Some("application/json"));
        assert_eq!(
            sent.body(),
            concat!(
                r#"{"chat_id":"-100123","disable_notification":"true","disable_web_page_preview":"true","#,
                r#""message_thread_id":"7","parse_mode":"HTML","text":"\n\nAlerts Firing:\nLabels:\n"#,
                r#" - alertname = HighCPU\n - cluster = \u0026lt;eu\u0026gt;\n - severity = critical\nAnnotations:\n"#,
                r#" - summary = CPU ☃ is \u0026#34;hot\u0026#34;\nSource: http://prom/graph?g0.expr=a\u0026amp;b\n\n\n\n"}"#,
                "\n"
            )
        );
        sent.result.unwrap();
    }

    #[tokio::test]
    async fn other_modes_and_long_texts() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("chat");
        let yaml = |mode: &str| {
            format!(
                "telegram_configs:\n- {{api_url: '$URL/base/', bot_token: '1:TOK', chat_id_file: '{}', parse_mode: '{mode}', \
                 message: '<{{{{ .CommonAnnotations.text }}}}'}}",
                path.display()
            )
        };
        let failure =
            send_with_handler(&yaml(""), firing(), |_| accepted()).await.result.unwrap_err();
        assert!(failure.retry && failure.error.contains("could not read"), "{failure:?}");
        std::fs::write(&path, " -42\n").unwrap();
        let sent = send_with_handler(&yaml(""), with_long_text(4097), |_| accepted()).await;
        assert_eq!(sent.seen[0].uri.path(), "/base/bot1:TOK/sendMessage");
        assert_eq!(
            sent.json(),
            serde_json::json!({"chat_id": "-42", "disable_web_page_preview": "true", "text": format!("<{}", testing::shortened_text(4094))})
        );
        let body =
            send_with_handler(&yaml("MarkdownV2"), with_long_text(10), |_| accepted()).await.json();
        assert_eq!(
            (&body["parse_mode"], &body["text"]),
            (&"MarkdownV2".into(), &format!("<{}", "汉".repeat(10)).into())
        );
        let html = yaml("HTML").replace("'<{", "'{");
        let text =
            send_with_handler(&html, with_long_text(4096), |_| accepted()).await.json()["text"]
                .clone();
        assert_eq!(text, "汉".repeat(4096));
        let text =
            send_with_handler(&html, with_long_text(4097), |_| accepted()).await.json()["text"]
                .clone();
        assert_eq!(text, testing::shortened_text(4095));
    }

    #[tokio::test(start_paused = true)]
    async fn the_configured_timeout_applies() {
        let yaml = MINIMAL_CONFIG.replace("chat_id:", "timeout: 1s, chat_id:");
        let failure = testing::send_to_unresponsive(&yaml, firing()).await.unwrap_err();
        assert!(
            failure.retry && failure.error.ends_with("configured telegram timeout reached (1s)"),
            "{failure:?}"
        );
    }

    #[tokio::test]
    async fn a_template_that_fails_still_notifies() {
        let yaml = MINIMAL_CONFIG.replace("}]", ", message: '{{ .Nope }}'}]");
        let text = send_with_handler(&yaml, firing(), |_| accepted()).await.json()["text"].clone();
        let text = text.as_str().unwrap();
        assert!(
            text.contains("cluster=&lt;eu&gt;") && text.contains("The template of message failed"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn replies_are_classified() {
        for (status, body, retry, reason, error, after) in [
            (
                400,
                r#"{"ok":false,"error_code":400,"description":"Bad Request: can't parse entities"}"#,
                false,
                FailureReason::ClientError,
                "unexpected status code 400: Bad Request: can't parse entities",
                None,
            ),
            (
                403,
                r#"{"ok":false,"error_code":403,"description":"Forbidden"}"#,
                false,
                FailureReason::AuthError,
                "unexpected status code 403: Forbidden",
                None,
            ),
            (
                429,
                r#"{"ok":false,"error_code":429,"description":"Too Many","parameters":{"retry_after":9}}"#,
                true,
                FailureReason::RateLimited,
                "unexpected status code 429: Too Many",
                Some(Duration::from_secs(9)),
            ),
            (
                200,
                r#"{"ok":false,"error_code":500,"description":"x"}"#,
                true,
                FailureReason::ServerError,
                "telegram: x (500)",
                None,
            ),
            (
                502,
                "<html>",
                true,
                FailureReason::ServerError,
                "unexpected status code 502: <html>",
                None,
            ),
            (
                200,
                "log in",
                true,
                FailureReason::Other,
                "the response is not a valid Telegram API response",
                None,
            ),
        ] {
            let sent = send_with_handler(MINIMAL_CONFIG, firing(), move |_| {
                (status, Vec::new(), body.to_owned())
            })
            .await;
            let failure = sent.result.unwrap_err();
            assert_eq!(
                (failure.retry, failure.reason, &*failure.error, failure.retry_after),
                (retry, reason, error, after)
            );
        }
        testing::assert_redacts(MINIMAL_CONFIG, &["1:hunter2"]).await;
    }
}
