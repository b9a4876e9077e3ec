//! Handing a mail to a server: SMTP (RFC 5321) as Go's `net/smtp` and Alertmanager speak it.
//!
//! One mail is one connection. What the server says is bounded: a line to 2 KiB, an answer to 100 lines. Nothing waits
//! for ever, since the caller sets the time: dropping the future closes the connection.

mod auth;
mod dialogue;
mod error;
#[cfg(test)]
pub(crate) mod mock;
mod stream;
#[cfg(test)]
mod tests;
mod types;

use std::time::Duration;

use self::dialogue::Dialogue;
pub use self::error::SmtpError;
use self::stream::Stream;
pub use self::types::{Credentials, Envelope, SmtpServer};

/// How long the answer to QUIT is waited for: a mail that is taken must not run out of time there, and be sent again.
const QUIT_TIME: Duration = Duration::from_secs(2);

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
    converse(Stream::connect(server).await?, server, credentials, envelope).await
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
    converse(Stream::over(connection), server, credentials, envelope).await
}

async fn converse(
    stream: Stream,
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
) -> Result<String, SmtpError> {
    let mut dialogue = Dialogue::open(stream, server).await?;
    match dialogue.talk(server, credentials, envelope).await {
        Ok(answer) => {
            if let Ok(Err(err)) = tokio::time::timeout(QUIT_TIME, dialogue.quit()).await {
                tracing::warn!(component = "smtp", %err, "the mail was taken, but the connection did not end well");
            }
            Ok(answer)
        }
        Err(error) => {
            // Only politeness: the error that counts is the first.
            dialogue.quit().await.ok();
            Err(error)
        }
    }
}
