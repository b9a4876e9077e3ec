use std::io;
use std::time::Duration;

use super::types::{RejectedRecipient, SmtpTimeouts};
use crate::model::format_duration;
use crate::net::client::{describe_tls_error, round_timeout};

/// Step names that decide how an error is handled.
pub(super) const GREETING: &str = "create SMTP client";
pub(super) const AUTH: &str = "authentication failed";
pub(super) const MESSAGE: &str = "delivery failure";

/// Why an email was not delivered. `command` names the step that failed.
#[derive(Debug, thiserror::Error)]
pub enum SmtpError {
    /// Connecting failed.
    #[error("establish connection to server: {0}")]
    Connect(io::Error),
    /// The TLS config is invalid.
    #[error("TLS: {0}")]
    TlsConfig(String),
    /// The handshake failed.
    #[error("TLS handshake with {host}: {}", describe_io(error))]
    Handshake { host: String, error: io::Error },
    /// The connection broke.
    #[error("{command}: {}", describe_io(error))]
    Io { command: &'static str, error: io::Error },
    /// A step exceeded its time limit.
    #[error("{command}: no response within {}", format_duration(round_timeout(*after)))]
    Timeout { command: &'static str, after: Duration },
    /// The server sent no greeting on a plaintext connection.
    #[error("{0}; if this port expects TLS from the first byte, set force_implicit_tls: true")]
    NoGreeting(Box<Self>),
    /// The server does not speak SMTP.
    #[error("{command}: {problem}")]
    Protocol { command: &'static str, problem: &'static str },
    /// The server returned an error code, such as 550.
    #[error("{command}: {code} {text}")]
    Rejected { command: &'static str, code: u16, text: String },
    /// The server rejected every recipient.
    #[error("send RCPT command: {}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    NoRecipients(Vec<RejectedRecipient>),
    /// TLS is required, but the server does not offer STARTTLS.
    #[error(
        "'require_tls' is true (default) but {host:?} does not advertise the STARTTLS extension"
    )]
    NoStartTls { host: String },
    /// None of the offered AUTH mechanisms is usable.
    #[error("find auth mechanism: {0}")]
    NoMechanism(String),
    /// The client aborted authentication.
    #[error("{mechanism} auth: {problem}")]
    Auth { mechanism: &'static str, problem: &'static str },
}

impl SmtpError {
    /// Returns true if sending the same email again cannot help (RFC 5321 4.2.1).
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::TlsConfig(_) | Self::Rejected { code: 500.., .. } => true,
            Self::NoRecipients(rejected) => !rejected.iter().any(RejectedRecipient::is_deferred),
            _ => false,
        }
    }

    /// Returns true if the message was sent without a valid reply, so the server may have it.
    #[must_use]
    pub fn is_unconfirmed(&self) -> bool {
        matches!(
            self,
            Self::Io { command: MESSAGE, .. }
                | Self::Timeout { command: MESSAGE, .. }
                | Self::Protocol { command: MESSAGE, .. }
        )
    }

    /// Returns true if the server permanently rejected the message itself.
    #[must_use]
    pub fn is_content_rejected(&self) -> bool {
        matches!(self, Self::Rejected { command: MESSAGE, code: 500.., .. })
    }

    /// Returns true if the server rejected the credentials.
    #[must_use]
    pub fn is_auth_rejected(&self) -> bool {
        matches!(self, Self::Rejected { command: AUTH, .. })
    }

    /// Returns true if a step exceeded its time limit.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        match self {
            Self::NoGreeting(cause) => cause.is_timeout(),
            _ => matches!(self, Self::Timeout { .. }),
        }
    }
}

/// Runs the step `command` within its time limit.
pub(super) async fn timed<T>(
    timeouts: SmtpTimeouts,
    command: &'static str,
    step: impl Future<Output = Result<T, SmtpError>>,
) -> Result<T, SmtpError> {
    let after = timeouts.next_step();
    let result = tokio::time::timeout(after, step).await;
    result.map_err(|_elapsed| SmtpError::Timeout { command, after })?
}

fn describe_io(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(tls) => describe_tls_error(tls, "set force_implicit_tls: false"),
        None => error.to_string(),
    }
}
