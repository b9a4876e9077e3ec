//! Slack's response body, which can report an error with status 200.

use ::http::header;
use serde::Deserialize;
use serde_json::Value;

use crate::model::FailureReason;
use crate::net::Response;
use crate::notify::failure::Failure;
use crate::notify::response::{ResponsePolicy, body_text};

pub(super) fn policy() -> ResponsePolicy {
    ResponsePolicy {
        check_body: |response| Reply::read(response)?.check(),
        ..ResponsePolicy::default()
    }
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Reply {
    ok: Option<bool>,
    /// Rocket.Chat's `ok`.
    #[serde(default)]
    success: Value,
    /// `"success"` from Zulip, whose older versions send no `ok`.
    #[serde(default)]
    result: Value,
    #[serde(default)]
    error: String,
    #[serde(default)]
    pub(super) ts: String,
    #[serde(default)]
    pub(super) channel: String,
}

impl Reply {
    /// The Web API responds with JSON, and webhooks with `ok` or an error code as plain text.
    pub(super) fn read(response: &Response) -> Result<Self, Failure> {
        let kind = response.headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        if kind.is_some_and(|kind| kind.starts_with("application/json")) {
            return serde_json::from_slice(&response.body).map_err(|error| {
                Failure::unreadable(format!("could not unmarshal JSON response: {error}"))
            });
        }
        let body = body_text(response);
        let text = body.trim();
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') {
            return Err(Failure::unreadable(format!("unexpected response: {text}")));
        }
        if response.truncated && text != "ok" {
            return Err(Failure::unreadable(format!("incomplete response: {text}")));
        }
        Ok(Self { ok: Some(text == "ok"), error: text.to_owned(), ..Self::default() })
    }

    /// Returns true if the first message was deleted, or can no longer be edited or replied to.
    pub(super) fn needs_new_message(&self) -> bool {
        matches!(
            self.error.as_str(),
            "message_not_found"
                | "edit_window_closed"
                | "cant_update_message"
                | "thread_not_found"
                | "cannot_reply_to_message"
        )
    }

    fn check(&self) -> Result<(), Failure> {
        match self.ok.or_else(|| self.success.as_bool()) {
            Some(true) => return Ok(()),
            Some(false) => {}
            None if self.result == "success" => return Ok(()),
            None => return Err(Failure::unreadable("the JSON response has no field \"ok\"")),
        }

        let error = format!("error response from Slack: {}", self.error);
        Err(match self.error.as_str() {
            "rate_limited" | "ratelimited" => {
                Failure::retryable(error).with_reason(FailureReason::RateLimited)
            }
            "internal_error" | "fatal_error" | "service_unavailable" | "request_timeout" => {
                Failure::retryable(error).with_reason(FailureReason::ServerError)
            }
            "invalid_arguments"
            | "invalid_attachments"
            | "invalid_payload"
            | "msg_too_long"
            | "no_text"
            | "attachment_payload_limit_exceeded" => {
                Failure::permanent(error).content_rejected().with_reason(FailureReason::ClientError)
            }
            _ => Failure::permanent(error).with_reason(FailureReason::ClientError),
        })
    }
}
