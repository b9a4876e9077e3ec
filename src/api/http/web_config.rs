//! Applies `--web.config.file` to connections and requests: TLS, rate limit, basic auth and
//! headers.
//!
//! The file is checked for changes on every connection and request, so a removed user is rejected
//! immediately. If the file is invalid, tocsin logs an error and keeps the last valid settings.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::{Request, StatusCode};
use tokio::time::Instant;

use super::response::{self, Response};
use crate::net::{Connection, Peer, WebError, WebSettings};

/// How long a file must stay unchanged before it may relax security. It could be half written.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// The web configuration (`--web.config.file`).
#[derive(Debug)]
pub struct WebConfig {
    file: Option<PathBuf>,
    /// Locked only to read or swap the value.
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    settings: Arc<WebSettings>,
    /// The version of the file that was last read.
    version: Option<FileVersion>,
}

/// Detects changes to a file: device, inode, size, mtime and ctime.
type FileVersion = (u64, u64, u64, (i64, i64), (i64, i64));

impl WebConfig {
    /// Reads the file. Without a file, there is no authentication and no TLS.
    ///
    /// # Errors
    ///
    /// Fails if the file, or a file that it refers to, is unreadable or invalid.
    pub fn load(file: Option<&Path>) -> Result<Self, WebError> {
        let version =
            file.and_then(|file| std::fs::metadata(file).ok()).map(|metadata| version(&metadata));
        let settings = Arc::new(WebSettings::read(file)?);
        Ok(Self {
            file: file.map(Path::to_owned),
            current: Mutex::new(Current { settings, version }),
        })
    }

    #[must_use]
    pub fn is_tls(&self) -> bool {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).settings.tls.is_some()
    }

    /// Returns the current settings, reloading the file if it has changed.
    async fn settings(&self) -> Arc<WebSettings> {
        let current = || self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(file) = &self.file else { return Arc::clone(&current().settings) };
        let version = tokio::fs::metadata(file).await.ok().map(|metadata| version(&metadata));
        {
            let current = current();
            if current.version == version {
                return Arc::clone(&current.settings);
            }
        }
        let path = file.clone();
        let read = tokio::task::spawn_blocking(move || WebSettings::read(Some(&path))).await;
        if let Ok(Ok(settings)) = &read {
            let before = Arc::clone(&current().settings);
            if settings.is_less_secure_than(&before) {
                tokio::time::sleep(SETTLE_TIME).await;
                if version
                    != tokio::fs::metadata(file).await.ok().map(|metadata| self::version(&metadata))
                {
                    return before;
                }
            }
        }
        let mut current = current();
        let is_new = std::mem::replace(&mut current.version, version) != version;
        match read {
            Ok(Ok(settings)) => {
                current.settings = Arc::new(settings);
                if is_new {
                    tracing::info!(component = "web", file = %file.display(), "Web configuration changed");
                }
            }
            Ok(Err(error)) if is_new => {
                tracing::error!(component = "web", err = %error, "Invalid web configuration; keeping the last valid one");
            }
            Ok(Err(_)) | Err(_) => {}
        }
        Arc::clone(&current.settings)
    }

    /// Performs the TLS handshake if TLS is configured.
    pub(crate) async fn handshake(&self, connection: Connection) -> io::Result<Connection> {
        match &self.settings().await.tls {
            Some(tls) => tls.handshake(connection).await.map_err(io::Error::other),
            None => Ok(connection),
        }
    }

    /// Passes a request to `handler` if it is allowed. As in exporter-toolkit, the rate limit comes
    /// first, and the configured headers are also set when authentication fails.
    pub(crate) async fn guard<B, F>(
        &self,
        request: Request<B>,
        peer: Peer,
        handler: impl FnOnce(Request<B>) -> F,
    ) -> Response
    where
        F: Future<Output = Response>,
    {
        let settings = self.settings().await;
        if settings.limiter.as_ref().is_some_and(|limiter| !limiter.allow(Instant::now())) {
            return response::text(StatusCode::TOO_MANY_REQUESTS, "Too Many Requests\n");
        }
        let from = match peer {
            Peer::Tcp(address) => address.ip().to_string(),
            Peer::Unix { uid, .. } => uid.to_string(),
        };
        let mut response =
            match settings.auth.check(request.headers().get(AUTHORIZATION), &from).await {
                Ok(()) => handler(request).await,
                Err(error) => response::with_header(
                    response::text(StatusCode::UNAUTHORIZED, format!("{error}\n")),
                    WWW_AUTHENTICATE,
                    "Basic",
                ),
            };
        for (name, value) in &settings.headers {
            response.headers_mut().insert(name, value.clone());
        }
        response
    }
}

fn version(metadata: &std::fs::Metadata) -> FileVersion {
    let times =
        ((metadata.mtime(), metadata.mtime_nsec()), (metadata.ctime(), metadata.ctime_nsec()));
    (metadata.dev(), metadata.ino(), metadata.size(), times.0, times.1)
}
