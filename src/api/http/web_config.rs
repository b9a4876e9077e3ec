//! Applies `--web.config.file` to connections and requests: TLS, rate limit, basic auth and
//! headers.
//!
//! The file is checked for changes on every connection and request, so a removed user is rejected
//! immediately. If the file is invalid, tocsin logs an error and keeps the last valid settings.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::{Method, Request, StatusCode};
use tokio::time::Instant;

use super::refusals;
use super::response::{self, Response};
use crate::net::{Connection, HandshakeError, Peer, Rereader, WebError, WebSettings};

/// How long a file must stay unchanged before it may relax security. It could be half written.
const SETTLE_TIME: Duration = Duration::from_secs(1);
const FLAG: &str = "--web.config.file";

/// The web configuration (`--web.config.file`).
#[derive(Debug)]
pub struct WebConfig {
    file: Option<PathBuf>,
    /// Locked only to read or swap the value.
    current: Mutex<Current>,
    rereader: Rereader,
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
        let version = file.and_then(version);
        let settings = Arc::new(WebSettings::read(file)?);
        if let Some(file) = file {
            warn_if_unprotected(file, &settings);
        }

        Ok(Self {
            file: file.map(Path::to_owned),
            current: Mutex::new(Current { settings, version }),
            rereader: Rereader::default(),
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

        let check = || {
            let path = file.clone();
            self.rereader.run(FLAG, move || version(&path))
        };
        let Some(version) = check().await.filter(|version| *version != current().version) else {
            return Arc::clone(&current().settings);
        };

        let path = file.clone();
        let read = self.rereader.run(FLAG, move || WebSettings::read(Some(&path))).await;
        let before = Arc::clone(&current().settings);
        let Some(read) = read else { return before };

        if read.as_ref().is_ok_and(|settings| settings.is_less_secure_than(&before)) {
            tokio::time::sleep(SETTLE_TIME).await;
            if check().await != Some(version) {
                return before;
            }
        }

        let mut current = current();
        let is_new = std::mem::replace(&mut current.version, version) != version;
        match read {
            Ok(settings) => {
                current.settings = Arc::new(settings);
                if is_new {
                    tracing::info!(component = "web", file = %file.display(), "Web configuration changed");
                    warn_if_unprotected(file, &current.settings);
                }
            }
            Err(error) if is_new => {
                tracing::error!(component = "web", err = %error, "Invalid web configuration; keeping the last valid one");
            }
            Err(_) => {}
        }
        Arc::clone(&current.settings)
    }

    pub(crate) async fn requires_login(&self) -> bool {
        self.settings().await.requires_login()
    }

    /// Performs the TLS handshake if TLS is configured.
    pub(crate) async fn handshake(
        &self,
        connection: Connection,
    ) -> Result<Connection, HandshakeError> {
        let settings = self.settings().await;
        let peer = Some(connection.peer());
        let Some(tls) = &settings.tls else { return Ok(connection) };
        tls.handshake(connection).await.inspect_err(|error| match error {
            HandshakeError::Unused => {}
            HandshakeError::PlainHttp => {
                refusals::log("Rejected a request without TLS", peer, error)
            }
            _ => refusals::log("TLS handshake failed", peer, error),
        })
    }

    /// Passes a request to `handler` if it is allowed, and tells it whether the client has logged in.
    /// As in exporter-toolkit, the rate limit comes first, and the configured headers are also set
    /// when authentication fails.
    pub(crate) async fn guard<B, F>(
        &self,
        request: Request<B>,
        peer: Peer,
        handler: impl FnOnce(Request<B>, bool) -> F,
    ) -> Response
    where
        F: Future<Output = Response>,
    {
        let settings = self.settings().await;
        if settings.limiter.as_ref().is_some_and(|limiter| !limiter.allow(Instant::now())) {
            let err = "rate_limit in --web.config.file is reached";
            refusals::log("Rejected a request over the rate limit", Some(peer), &err);
            return response::text(StatusCode::TOO_MANY_REQUESTS, "Too Many Requests\n");
        }

        let from = match peer {
            Peer::Tcp(address) => address.ip().to_string(),
            Peer::Unix { uid, .. } => uid.to_string(),
        };
        let mut response =
            match settings.auth.check(request.headers().get(AUTHORIZATION), &from).await {
                Ok(()) => handler(request, settings.requires_login()).await,
                Err(error) => {
                    // A browser's first GET never has credentials.
                    if request.method() == Method::POST {
                        let err = "its credentials match no basic_auth_users in --web.config.file";
                        refusals::log("Rejected an unauthorized POST", Some(peer), &err);
                    }
                    let response = response::text(StatusCode::UNAUTHORIZED, format!("{error}\n"));
                    response::with_header(response, WWW_AUTHENTICATE, "Basic")
                }
            };

        for (name, value) in &settings.headers {
            response.headers_mut().insert(name, value.clone());
        }
        response
    }
}

fn warn_if_unprotected(file: &Path, settings: &WebSettings) {
    if settings.tls.is_none() && !settings.auth.is_required() {
        tracing::warn!(
            component = "web",
            file = %file.display(),
            "The web configuration sets neither TLS nor a user, so any client can connect. Add \
             tls_server_config or basic_auth_users"
        );
    }
}

fn version(file: &Path) -> Option<FileVersion> {
    let metadata = std::fs::metadata(file).ok()?;
    let times =
        ((metadata.mtime(), metadata.mtime_nsec()), (metadata.ctime(), metadata.ctime_nsec()));
    Some((metadata.dev(), metadata.ino(), metadata.size(), times.0, times.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_password_stays_required_while_the_file_is_rewritten() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let users = format!("basic_auth_users: {{me: '{}'}}", bcrypt::hash("secret", 4).unwrap());
        std::fs::write(&file, &users).unwrap();
        let config = WebConfig::load(Some(file.path())).unwrap();

        std::fs::write(&file, "").unwrap();
        let finish_writing = async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            std::fs::write(&file, &users).unwrap();
        };
        let (settings, ()) = tokio::join!(config.settings(), finish_writing);
        assert!(settings.auth.is_required());

        std::fs::write(&file, "").unwrap();
        assert!(!config.settings().await.auth.is_required(), "a file that stays empty applies");
    }
}
