//! The inputs and the result of a delivery.

use std::fmt;
use std::time::Duration;

use tokio::time::Instant;

use crate::config::{Secret, TlsConfig};

/// An SMTP server and its connection settings.
#[derive(Debug, Clone)]
pub struct SmtpServer {
    /// A name or address, without brackets.
    pub host: String,
    /// A port, or `smtp`, `smtps`, `submission` or `submissions`.
    pub port: String,
    /// The name sent in EHLO, or empty for `localhost`.
    pub hello: String,
    /// TLS from the first byte.
    pub implicit_tls: bool,
    /// Requires STARTTLS unless `implicit_tls` is set. If false, STARTTLS is not used even when
    /// offered.
    pub require_tls: bool,
    /// Its files are read for each email.
    pub tls: TlsConfig,
}

/// SMTP credentials. A missing field rules out the mechanisms that need it.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    pub username: String,
    /// For PLAIN and LOGIN.
    pub password: Option<Secret>,
    /// For CRAM-MD5.
    pub secret: Option<Secret>,
    /// The authorization identity for PLAIN.
    pub identity: String,
    /// The OAuth 2 access token for XOAUTH2.
    pub token: Option<Secret>,
}

/// An email with its sender and recipients. Addresses have no display name or line break.
#[derive(Debug, Clone, Copy)]
pub struct Envelope<'a> {
    pub from: &'a str,
    pub to: &'a [String],
    /// Headers and body, lines ending with CRLF.
    pub message: &'a [u8],
}

/// The time limits of a delivery.
#[derive(Debug, Clone, Copy)]
pub struct SmtpTimeouts {
    /// Limits each step before the message is sent. The message itself gets all the remaining time,
    /// because giving up on it can cause a duplicate.
    pub step: Duration,
    /// Limits the whole delivery.
    pub deadline: Instant,
}

impl SmtpTimeouts {
    /// The limit of a step that starts now.
    #[must_use]
    pub fn next_step(&self) -> Duration {
        self.step.min(self.deadline.saturating_duration_since(Instant::now()))
    }
}

/// An email that the server accepted for at least one recipient.
#[derive(Debug)]
pub struct Accepted {
    /// The server's final reply.
    pub reply: String,
    pub rejected: Vec<RejectedRecipient>,
}

/// A recipient and the server's reply to its RCPT command.
#[derive(Debug)]
pub struct RejectedRecipient {
    pub address: String,
    pub code: u16,
    pub text: String,
    /// Whether the server had accepted another recipient of this email.
    pub follows_accepted: bool,
}

impl RejectedRecipient {
    /// Returns true if the server asks for a retry (RFC 5321 4.2.1). Some servers report "too many
    /// recipients" as 552 instead of 452 (4.5.3.1.10). Another enhanced status rules that out.
    #[must_use]
    pub fn is_deferred(&self) -> bool {
        let may_be_limit = self.text.starts_with("5.5.3") || !self.text.starts_with("5.");
        self.code < 500 || (self.code == 552 && self.follows_accepted && may_be_limit)
    }
}

impl fmt::Display for RejectedRecipient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{}>: {} {}", self.address, self.code, self.text)
    }
}
