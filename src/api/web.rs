//! What the web configuration file asks of every connection and request: TLS, rate limit, login, headers.
//!
//! The file is looked at for every connection and request, so whoever is taken out of it is refused at once. While it cannot
//! be used the last good one stays in force, with an error in the log.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::{Request, StatusCode};
use hyper::body::Body;
use tokio::time::Instant;

use super::Api;
use super::answer::{self, Answer};
use crate::net::{Connection, Peer, WebError, WebSettings};

/// A file that opens what was closed may be half written: it has to stay as it is for so long.
const SETTLED: Duration = Duration::from_secs(1);

/// The web configuration (`--web.config.file`).
#[derive(Debug)]
pub struct Web {
    file: Option<PathBuf>,
    /// Held to look up or swap a value only.
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    settings: Arc<WebSettings>,
    /// The file when it was last read.
    version: Option<Version>,
}

/// What tells one version of a file from another: device, inode, size, and the times of the last changes.
type Version = (u64, u64, u64, (i64, i64), (i64, i64));

impl Web {
    /// Reads the file; without one everybody may ask, without TLS.
    ///
    /// # Errors
    ///
    /// The file or something that it names cannot be used.
    pub fn load(file: Option<&Path>) -> Result<Self, WebError> {
        let version =
            file.and_then(|file| std::fs::metadata(file).ok()).map(|metadata| version(&metadata));
        let settings = Arc::new(WebSettings::read(file)?);
        Ok(Self {
            file: file.map(Path::to_owned),
            current: Mutex::new(Current { settings, version }),
        })
    }

    /// Whether connections are under TLS.
    #[must_use]
    pub fn is_tls(&self) -> bool {
        self.current.lock().unwrap_or_else(PoisonError::into_inner).settings.tls.is_some()
    }

    /// What the file says now.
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
            if settings.asks_for_less_than(&before) {
                tokio::time::sleep(SETTLED).await;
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
                tracing::error!(component = "web", err = %error, "The web configuration cannot be used, going on with the last good one");
            }
            Ok(Err(_)) | Err(_) => {}
        }
        Arc::clone(&current.settings)
    }

    /// Makes a connection what the file asks for.
    pub(super) async fn handshake(&self, connection: Connection) -> io::Result<Connection> {
        match &self.settings().await.tls {
            Some(tls) => tls.handshake(connection).await.map_err(io::Error::other),
            None => Ok(connection),
        }
    }

    /// Answers a request of `peer` if it may be answered, in exporter-toolkit's order: rate limit, headers, login.
    pub(super) async fn guard<B>(&self, api: &Api, request: Request<B>, peer: Peer) -> Answer
    where
        B: Body<Data = Bytes> + Unpin + Send,
        B::Error: std::fmt::Display,
    {
        let settings = self.settings().await;
        if settings.limiter.as_ref().is_some_and(|limiter| !limiter.allow(Instant::now())) {
            return answer::text(StatusCode::TOO_MANY_REQUESTS, "Too Many Requests\n");
        }
        let from = match peer {
            Peer::Tcp(address) => address.ip().to_string(),
            Peer::Unix { uid, .. } => uid.to_string(),
        };
        let mut answer =
            match settings.auth.check(request.headers().get(AUTHORIZATION), &from).await {
                Ok(()) => api.handle(request).await,
                Err(error) => answer::with_header(
                    answer::text(StatusCode::UNAUTHORIZED, format!("{error}\n")),
                    WWW_AUTHENTICATE,
                    "Basic",
                ),
            };
        for (name, value) in &settings.headers {
            answer.headers_mut().insert(name, value.clone());
        }
        answer
    }
}

fn version(metadata: &std::fs::Metadata) -> Version {
    let times =
        ((metadata.mtime(), metadata.mtime_nsec()), (metadata.ctime(), metadata.ctime_nsec()));
    (metadata.dev(), metadata.ino(), metadata.size(), times.0, times.1)
}
