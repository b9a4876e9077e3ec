//! An SMTP client (RFC 5321) that behaves like Alertmanager's.
//!
//! Each email uses its own connection. A reply is limited to 100 lines of 2 KiB each. The caller
//! sets the timeout: dropping the future closes the connection.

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

/// Limits the wait for the QUIT reply, so that an accepted email does not time out there and get
/// sent again.
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Delivers an email and returns the server's final reply. Authentication is skipped if there are
/// no credentials or the server does not offer AUTH.
///
/// # Errors
///
/// The server is unreachable or rejects a command, or TLS or authentication fails.
pub async fn deliver(
    server: &SmtpServer,
    credentials: Option<&Credentials>,
    envelope: Envelope<'_>,
) -> Result<String, SmtpError> {
    run_session(Stream::connect(server).await?, server, credentials, envelope).await
}

/// Like [`deliver`], but over an existing connection.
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
                tracing::warn!(component = "smtp", %err, "The server accepted the email, but QUIT failed");
            }
            Ok(reply)
        }
        Err(error) => {
            // QUIT is a courtesy. The original error is the one to report.
            session.quit().await.ok();
            Err(error)
        }
    }
}
