//! The responses to a push. API v1, which many scripts still use, differs from v2 only in these.

use http::StatusCode;
use http::header::RETRY_AFTER;
use serde_json::Value;

use crate::api::http::response::{self, Response};
use crate::daemon::PushOutcome;
use crate::model::RequestError;

/// The API version of a push.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PushApi {
    /// As in Alertmanager 0.25.
    V1,
    V2,
}

impl PushApi {
    /// The value of the `version` metric label.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::V1 => "v1",
            Self::V2 => "v2",
        }
    }

    /// The response to a push. `invalid` has the error of each alert that is invalid or refused.
    pub fn response(self, pushed: PushOutcome, invalid: &[String]) -> Response {
        let retry_later = |message: &str, seconds: &'static str| {
            let response = self.error(StatusCode::SERVICE_UNAVAILABLE, message);
            response::with_header(response, RETRY_AFTER, seconds)
        };

        match pushed {
            PushOutcome::Full(rejected) => retry_later(
                &format!("the alert store is full: {rejected} new alerts were rejected"),
                "60",
            ),
            PushOutcome::Stopping => {
                retry_later("tocsin is shutting down: no alerts were accepted", "1")
            }
            PushOutcome::Stale => retry_later(
                "tocsin was suspended or down, so these alerts may be stale and were not accepted; \
                 resend their current state",
                "1",
            ),
            PushOutcome::Accepted | PushOutcome::Refused(_) => match (self, invalid) {
                (Self::V1, []) => response::json(StatusCode::OK, r#"{"status":"success"}"#),
                (Self::V2, []) => response::empty(StatusCode::OK),
                (Self::V1, _) => self.error(StatusCode::BAD_REQUEST, &invalid.join("; ")),
                (Self::V2, _) => self.error(StatusCode::BAD_REQUEST, &invalid.join("\n")),
            },
        }
    }

    pub(super) fn undecodable(self, error: &RequestError) -> Response {
        let response = response::undecodable(error);
        match self {
            Self::V1 if response.status() == StatusCode::UNPROCESSABLE_ENTITY => {
                self.error(StatusCode::BAD_REQUEST, &error.message)
            }
            Self::V1 => self.error(response.status(), &error.message),
            Self::V2 => response,
        }
    }

    pub(super) fn error(self, status: StatusCode, message: &str) -> Response {
        if self == Self::V2 {
            return response::json_string(status, message);
        }

        let kind = if status.is_server_error() { "server_error" } else { "bad_data" };
        let message = Value::from(message);
        let body = format!(r#"{{"status":"error","errorType":"{kind}","error":{message}}}"#);
        response::json(status, body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_that_was_not_stored_must_be_retried_even_if_it_has_an_invalid_alert() {
        for api in [PushApi::V1, PushApi::V2] {
            for pushed in [PushOutcome::Full(1), PushOutcome::Stopping, PushOutcome::Stale] {
                let response = api.response(pushed.clone(), &["no labels".to_owned()]);
                assert_eq!(response.status(), 503, "{api:?}, {pushed:?}");
                assert!(response.headers().contains_key(RETRY_AFTER));
            }
        }
    }
}
