//! Failed attempts.

use std::time::Duration;

use crate::model::{DeliveryOutcome, FailureReason, quote};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Whether the attempt should be retried.
    pub retry: bool,
    pub reason: FailureReason,
    /// Whether the service may have received the message, because no response or a 5xx arrived.
    pub unconfirmed: bool,
    /// The error message, which may quote the response. `Attempt::error_text` redacts and truncates
    /// it before it is shown.
    pub error: String,
    /// How long the service asks to wait (`Retry-After`).
    pub retry_after: Option<Duration>,
    pub(super) cause: Cause,
}

/// The failures that `Integration::attempt` treats specially.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The service rejected the message itself, so a simpler one may get through.
    Content,
    /// A 2xx response had a complete body that is not in the service's format.
    Unreadable,
    /// A 2xx response had an empty or broken-off body, so only its status says what happened.
    Incomplete,
    Other,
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
            cause: Cause::Other,
        }
    }

    /// A failure that persists until the config changes.
    pub(super) fn permanent(error: impl Into<String>) -> Self {
        Self { retry: false, ..Self::retryable(error) }
    }

    /// A 2xx response whose body is not in the service's format.
    pub(super) fn unreadable(error: impl Into<String>) -> Self {
        Self { cause: Cause::Unreadable, ..Self::retryable(error).unconfirmed() }
    }

    /// Marks a permanent failure as a rejection of the message, which calls for a simpler one.
    pub(super) fn content_rejected(self) -> Self {
        Self { cause: Cause::Content, ..self }
    }

    /// Rules out the last resort, for a request that has no simpler form.
    pub(super) fn without_last_resort(self) -> Self {
        if self.cause == Cause::Content { Self { cause: Cause::Other, ..self } } else { self }
    }

    pub(super) fn with_reason(self, reason: FailureReason) -> Self {
        Self { reason, ..self }
    }

    /// Marks the failure as one where the service may have received the message.
    pub(super) fn unconfirmed(self) -> Self {
        Self { unconfirmed: true, ..self }
    }

    /// Names the chat channel in the error.
    pub(super) fn in_channel(self, channel: &str) -> Self {
        self.prefixed(&format!("channel {}: ", quote(channel)))
    }

    /// Prepends `prefix` to the error message.
    pub(super) fn prefixed(self, prefix: &str) -> Self {
        Self { error: format!("{prefix}{}", self.error), ..self }
    }
}

impl From<Failure> for DeliveryOutcome {
    fn from(mut failure: Failure) -> Self {
        if failure.cause == Cause::Unreadable {
            failure = failure.prefixed("unrecognized response: ");
            failure.reason = FailureReason::Unrecognized;
        }
        let Failure { retry, reason, unconfirmed, error, retry_after: after, .. } = failure;
        if retry {
            Self::Retry { error, reason, unconfirmed, after }
        } else {
            Self::Failed { error, reason, unconfirmed }
        }
    }
}
