//! Handing a mail to a server: SMTP (RFC 5321) as Go's `net/smtp` and Alertmanager speak it.
//!
//! One mail is one connection. What the server says is bounded: a line to 2 KiB, an answer to 100 lines. Nothing waits
//! for ever, since the caller sets the time: dropping the future closes the connection.

mod auth;
mod error;
#[cfg(test)]
pub(crate) mod mock;
mod session;
mod stream;
#[cfg(test)]
mod tests;
mod types;

use std::time::Duration;

pub use self::error::SmtpError;
use self::session::Session;
use self::stream::Stream;
pub use self::types::{Credentials, Envelope, SmtpServer};

/// How long the answer to QUIT is waited for: a mail that is taken must not run out of time there, and be sent again.
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Delivers a mail; the server's last answer. Without credentials, or where the server offers no AUTH, the mail goes
/// without.
///
/// # Errors
///
/// The server is not there, answers no, or TLS or AUTH is not to be had as wanted.
pub async fn deliver(
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
) -> Result<String, SmtpError> {
    run_session(Stream::connect(server).await?, server, credentials, envelope).await
}

/// [`deliver`] over a connection that is there already.
///
/// # Errors
///
/// As [`deliver`].
#[cfg(feature = "internals")]
pub async fn deliver_over(
    connection: impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Send + Unpin + 'static,
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
) -> Result<String, SmtpError> {
    run_session(Stream::over(connection), server, credentials, envelope).await
}

async fn run_session(
    stream: Stream,
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
) -> Result<String, SmtpError> {
    let mut session = Session::open(stream, server).await?;
    match session.send_mail(server, credentials, envelope).await {
        Ok(reply) => {
            if let Ok(Err(err)) = tokio::time::timeout(QUIT_TIMEOUT, session.quit()).await {
                tracing::warn!(component = "smtp", %err, "the mail was taken, but the connection did not end well");
            }
            Ok(reply)
        }
        Err(error) => {
            // Only politeness: the error that counts is the first.
            session.quit().await.ok();
            Err(error)
        }
    }
}
