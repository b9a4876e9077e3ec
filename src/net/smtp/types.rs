//! The inputs of a delivery.

use crate::config::{Secret, TlsConfig};

/// A mail server and how to speak to it.
#[derive(Debug, Clone)]
pub struct SmtpServer {
    /// A name or address, without brackets.
    pub host: String,
    /// A port, or `smtp`, `smtps`, `submission` or `submissions`.
    pub port: String,
    /// The name for EHLO; empty: `localhost`.
    pub hello: String,
    /// TLS from the first byte.
    pub implicit_tls: bool,
    /// No mail without TLS: STARTTLS unless TLS is there already. Without it STARTTLS is not used even if offered.
    pub require_tls: bool,
    /// TLS; its files are read for each mail.
    pub tls: TlsConfig,
}

/// Who we are. What is missing rules out the mechanisms that need it.
#[derive(Debug, Clone, Default)]
pub struct Credentials {
    pub username: String,
    /// For PLAIN and LOGIN.
    pub password: Option<Secret>,
    /// For CRAM-MD5.
    pub secret: Option<Secret>,
    /// On whose behalf, for PLAIN.
    pub identity: String,
}

/// A mail with its addresses, bare and without line breaks.
#[derive(Debug, Clone, Copy)]
pub struct Envelope<'a> {
    pub from: &'a str,
    /// To whom; the first that is refused ends the dialogue.
    pub to: &'a [String],
    /// Headers and body, lines ending with CRLF.
    pub message: &'a [u8],
}
