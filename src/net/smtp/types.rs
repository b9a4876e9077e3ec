//! The inputs of a delivery.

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
}

/// An email with its sender and recipients. Addresses have no display name or line break.
#[derive(Debug, Clone, Copy)]
pub struct Envelope<'a> {
    pub from: &'a str,
    /// The first rejected recipient aborts the delivery.
    pub to: &'a [String],
    /// Headers and body, lines ending with CRLF.
    pub message: &'a [u8],
}
