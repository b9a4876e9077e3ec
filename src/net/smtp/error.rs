use std::io;

/// Why an email was not delivered.
#[derive(Debug, thiserror::Error)]
pub enum SmtpError {
    /// Connecting failed.
    #[error("establish connection to server: {0}")]
    Connect(io::Error),
    /// The TLS config is invalid.
    #[error("TLS: {0}")]
    TlsConfig(String),
    /// The handshake failed.
    #[error("TLS handshake with {host}: {error}")]
    Handshake { host: String, error: io::Error },
    /// The connection broke.
    #[error("{command}: {error}")]
    Io {
        /// The step that failed.
        command: &'static str,
        error: io::Error,
    },
    /// The connection broke after message transfer began, so the server may have accepted it.
    #[error("delivery failure: {0}")]
    Unconfirmed(io::Error),
    /// The server does not speak SMTP.
    #[error("{command}: {problem}")]
    Protocol {
        /// The step that failed.
        command: &'static str,
        /// What is wrong with the reply.
        problem: &'static str,
    },
    /// The server returned an error code.
    #[error("{command}: {code} {text}")]
    Rejected {
        command: &'static str,
        /// The code, such as 550.
        code: u16,
        /// The text of the reply.
        text: String,
    },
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
    /// Returns true if retrying cannot help until the config changes.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        matches!(self, Self::TlsConfig(_))
    }
}
