//! The kinds of failure of a request to a receiver or an Alertmanager.

use serde::{Deserialize, Serialize};

/// Why a request failed. Decisions depend on this, never on the error message.
///
/// Stored data contains the variant names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FailureReason {
    /// Anything else, such as a lost connection or an unreadable secret file.
    Other,
    /// A 4xx response other than those below.
    ClientError,
    /// A 5xx response other than [`Self::Overloaded`].
    ServerError,
    /// tocsin shut down or reloaded.
    ContextCanceled,
    /// The request or its flush timed out.
    ContextDeadlineExceeded,
    /// 401 or 403.
    AuthError,
    /// 429, or a service's own form of it.
    RateLimited,
    /// 503 with `Retry-After`.
    Overloaded,
    /// 413.
    TooLarge,
    /// A 2xx response that is not in the service's format, such as a proxy's login page.
    Unrecognized,
    /// A 3xx response that was not followed.
    Redirected,
    /// The TLS handshake failed.
    Tls,
    /// No connection could be opened.
    Unreachable,
}

impl FailureReason {
    /// The reasons that Alertmanager's metrics distinguish.
    pub const ALL: [Self; 7] = [
        Self::Other,
        Self::ClientError,
        Self::ServerError,
        Self::ContextCanceled,
        Self::ContextDeadlineExceeded,
        Self::AuthError,
        Self::RateLimited,
    ];

    /// Classifies an HTTP status that is not a success.
    #[must_use]
    pub const fn of_status(status: u16, has_retry_after: bool) -> Self {
        match status {
            300..=399 => Self::Redirected,
            401 | 403 => Self::AuthError,
            413 => Self::TooLarge,
            429 => Self::RateLimited,
            400..=499 => Self::ClientError,
            503 if has_retry_after => Self::Overloaded,
            500..=599 => Self::ServerError,
            _ => Self::Other,
        }
    }

    /// Returns true if the service asks for fewer requests.
    #[must_use]
    pub const fn is_rate_limit(self) -> bool {
        matches!(self, Self::RateLimited | Self::Overloaded)
    }

    /// The reason in [`Self::ALL`] under which the metrics count this one.
    #[must_use]
    pub const fn counted_as(self) -> Self {
        match self {
            Self::Overloaded => Self::ServerError,
            Self::TooLarge => Self::ClientError,
            Self::Unrecognized | Self::Redirected | Self::Tls | Self::Unreachable => Self::Other,
            _ => self,
        }
    }

    /// The label `reason` of `alertmanager_notifications_failed_total`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self.counted_as() {
            Self::ClientError => "clientError",
            Self::ServerError => "serverError",
            Self::ContextCanceled => "contextCanceled",
            Self::ContextDeadlineExceeded => "contextDeadlineExceeded",
            Self::AuthError => "authError",
            Self::RateLimited => "rateLimited",
            _ => "other",
        }
    }
}

/// Returns true if a request that failed with this HTTP status may have been applied all the same.
///
/// That holds for every 5xx. A proxy returns 502, 503, 504 or a code of its own when it loses the
/// response. Alertmanager (503) and Mimir (500) give up waiting for work that then completes.
#[must_use]
pub const fn has_unknown_outcome(status: u16) -> bool {
    matches!(status, 500..=599)
}
