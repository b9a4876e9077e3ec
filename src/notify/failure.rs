//! Failed attempts and the classification of HTTP statuses.

use std::time::Duration;

use ::http::StatusCode;

use crate::model::{DeliveryOutcome, FailureReason};
use crate::net::Response;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Whether the attempt should be retried.
    pub retry: bool,
    /// The `reason` label in metrics.
    pub reason: FailureReason,
    /// Whether the service may have received the message: it was sent, but no response arrived.
    pub unconfirmed: bool,
    /// The error message, which may quote the response. `Attempt::error_text` redacts and truncates
    /// it before it is shown.
    pub error: String,
    /// How long the service asks to wait (`Retry-After`).
    pub retry_after: Option<Duration>,
}

impl Failure {
    /// A failure that a retry may fix, such as a refused connection.
    pub(super) fn retryable(error: impl Into<String>) -> Self {
        Self {
            retry: true,
            reason: FailureReason::Other,
            unconfirmed: false,
            error: error.into(),
            retry_after: None,
        }
    }

    /// A failure that persists until the config changes.
    pub(super) fn permanent(error: impl Into<String>) -> Self {
        Self { retry: false, ..Self::retryable(error) }
    }

    pub(super) fn with_reason(self, reason: FailureReason) -> Self {
        Self { reason, ..self }
    }

    /// Marks the failure as one where the service may have received the message.
    pub(super) fn unconfirmed(self) -> Self {
        Self { unconfirmed: true, ..self }
    }

    /// Prepends `prefix` to the error message.
    pub(super) fn prefixed(self, prefix: &str) -> Self {
        Self { error: format!("{prefix}{}", self.error), ..self }
    }
}

impl From<Failure> for DeliveryOutcome {
    fn from(failure: Failure) -> Self {
        let Failure { retry, reason, unconfirmed, error, retry_after: after } = failure;
        if retry {
            Self::Retry { error, reason, unconfirmed, after }
        } else {
            Self::Failed { error, reason, unconfirmed }
        }
    }
}

/// How an integration classifies HTTP statuses. 2xx is always success; 429 and 5xx are always
/// retried.
#[derive(Debug, Clone, Copy)]
pub(super) struct StatusPolicy {
    /// Additional statuses to retry.
    pub(super) retried: &'static [u16],
    /// Extracts the error details from a response.
    pub(super) details: fn(&Response) -> String,
}

impl Default for StatusPolicy {
    /// Retries no additional status and quotes the whole body.
    fn default() -> Self {
        Self { retried: &[], details: body_text }
    }
}

impl StatusPolicy {
    /// Returns a failure unless the status is 2xx.
    pub(super) fn check(&self, response: &Response) -> Result<(), Failure> {
        if response.status.is_success() {
            return Ok(());
        }
        let code = response.status.as_u16();
        let mut error = format!("unexpected status code {code}");
        let details = (self.details)(response);
        if !details.is_empty() {
            error.push_str(": ");
            error.push_str(&details);
        }
        let retry =
            code == 429 || response.status.is_server_error() || self.retried.contains(&code);
        // On 504, the proxy has already forwarded the request.
        let unconfirmed = response.status == StatusCode::GATEWAY_TIMEOUT;
        Err(Failure {
            retry,
            reason: failure_reason(response.status),
            unconfirmed,
            error,
            retry_after: None,
        })
    }
}

pub(super) fn body_text(response: &Response) -> String {
    String::from_utf8_lossy(&response.body).into_owned()
}

/// The `reason` metric label for a status.
pub(super) fn failure_reason(status: StatusCode) -> FailureReason {
    match status.as_u16() {
        401 | 403 => FailureReason::AuthError,
        429 => FailureReason::RateLimited,
        400..=499 => FailureReason::ClientError,
        500..=599 => FailureReason::ServerError,
        _ => FailureReason::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statuses_are_classified() {
        let policy = |status: u16, retried: &'static [u16]| {
            let response = Response {
                status: StatusCode::from_u16(status).unwrap(),
                headers: ::http::HeaderMap::new(),
                body: "why".into(),
                truncated: false,
            };
            let result = StatusPolicy { retried, ..StatusPolicy::default() }.check(&response);
            result.map_err(|failure| (failure.retry, failure.reason, failure.error))
        };
        use FailureReason::{AuthError, ClientError, Other, RateLimited, ServerError};
        assert_eq!(policy(200, &[]), Ok(()));
        assert_eq!(policy(299, &[]), Ok(()));
        for (status, retried, retry, reason) in [
            (301, &[][..], false, Other),
            (400, &[], false, ClientError),
            (401, &[], false, AuthError),
            (403, &[403], true, AuthError),
            (429, &[], true, RateLimited),
            (500, &[], true, ServerError),
            (599, &[], true, ServerError),
        ] {
            let error = format!("unexpected status code {status}: why");
            assert_eq!(policy(status, retried), Err((retry, reason, error)));
        }
    }
}
