//! An SMTP client (RFC 5321) that behaves like Alertmanager's.
//!
//! Each email uses its own connection. A reply is limited to 100 lines of 2 KiB each. Each step
//! has a timeout, and its error names the step.

mod auth;
mod error;
#[cfg(test)]
pub(crate) mod mock;
mod session;
mod stream;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use self::auth::xoauth2_response;
pub use self::error::SmtpError;
use self::error::timed;
use self::session::Session;
use self::stream::Stream;
pub use self::types::{
    Accepted, Credentials, Envelope, RejectedRecipient, SmtpServer, SmtpTimeouts,
};

/// Delivers an email to the recipients that the server accepts. Authentication is skipped if there
/// are no credentials or the server does not offer AUTH.
///
/// # Errors
///
/// The server is unreachable, times out, or rejects a command or every recipient, or TLS or
/// authentication fails.
pub async fn deliver(
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
    timeouts: SmtpTimeouts,
) -> Result<Accepted, SmtpError> {
    let stream = timed(timeouts, "establish connection to server", Stream::connect(server)).await?;
    run_session(stream, server, credentials, envelope, timeouts).await
}

/// Like [`deliver`], but over an existing connection and within a minute.
///
/// # Errors
///
/// See [`deliver`].
#[cfg(feature = "internals")]
pub async fn deliver_over(
    connection: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + 'static,
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
) -> Result<Accepted, SmtpError> {
    let minute = std::time::Duration::from_mins(1);
    let timeouts =
        SmtpTimeouts { step: minute / 6, deadline: tokio::time::Instant::now() + minute };
    run_session(Stream::over(connection), server, credentials, envelope, timeouts).await
}

async fn run_session(
    stream: Stream,
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
    timeouts: SmtpTimeouts,
) -> Result<Accepted, SmtpError> {
    let mut session = Session::open(stream, server, timeouts).await?;
    let result = session.send_mail(server, credentials, envelope).await;
    // After a failure, QUIT is a courtesy, and the original error is the one to report.
    if !result.as_ref().is_err_and(SmtpError::is_timeout)
        && let Err(err) = session.quit().await
        && result.is_ok()
    {
        tracing::warn!(component = "smtp", %err, "The server accepted the email, but QUIT failed");
    }
    result
}
