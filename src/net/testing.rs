//! Test helpers: a mock HTTP server on loopback that records requests, and a certificate authority.
//!
//! The integration tests have their own mock server. This one serves through tocsin's `Listener` and
//! `TlsServer`, so the client's tests also cover those.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};

use ::http::{HeaderMap, Method, Response, Uri};
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::task::AbortHandle;

use crate::config::{ClientAuth, Position, Secret, ServerTls, Source, TlsVersion};

use super::{ConnectionLimit, ListenAddress, Listener, SocketOptions};
use crate::net::web::TlsServer;

mod authority;

pub(crate) use authority::{Authority, CertifiedKey, self_signed};

/// A request that the server received.
#[derive(Debug, Clone)]
pub(crate) struct RecordedRequest {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    pub(crate) version: ::http::Version,
}

impl RecordedRequest {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }
}

/// The status, headers and body of a response.
pub(crate) type MockResponse = (u16, Vec<(&'static str, String)>, String);

type Handler = dyn Fn(&RecordedRequest) -> MockResponse + Send + Sync;

/// An HTTP server on loopback that stops when dropped.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    seen: Arc<Mutex<Vec<RecordedRequest>>>,
    task: AbortHandle,
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Server {
    pub(crate) async fn start(
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        Self::on(listener("127.0.0.1:0").await, None, handler)
    }

    pub(crate) async fn start_tls(
        tls: TlsServer,
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        Self::on(listener("127.0.0.1:0").await, Some(tls), handler)
    }

    pub(crate) async fn start_unix(
        path: &Path,
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        Self::on(listener(&format!("unix:{}", path.display())).await, None, handler)
    }

    fn on(
        mut listener: Listener,
        tls: Option<TlsServer>,
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        let address =
            listener.local_addr().unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 0)));
        let seen = Arc::new(Mutex::new(Vec::new()));
        let (log, handler): (_, Arc<Handler>) = (Arc::clone(&seen), Arc::new(handler));
        let task = tokio::spawn(async move {
            loop {
                let connection = listener.accept().await;
                let tls = tls.clone();
                let log = Arc::clone(&log);
                let handler = Arc::clone(&handler);
                tokio::spawn(async move {
                    let connection = match tls {
                        Some(tls) => match tls.handshake(connection).await {
                            Ok(connection) => connection,
                            Err(_) => return,
                        },
                        None => connection,
                    };
                    let service = service_fn(|request| {
                        serve(request, Arc::clone(&log), Arc::clone(&handler))
                    });
                    let builder = auto::Builder::new(TokioExecutor::new());
                    let _ = builder.serve_connection(TokioIo::new(connection), service).await;
                });
            }
        });
        Self { address, seen, task: task.abort_handle() }
    }

    pub(crate) fn url(&self, path: &str) -> url::Url {
        url::Url::parse(&format!("http://{}{path}", self.address)).unwrap()
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.seen.lock().unwrap().clone()
    }
}

async fn serve(
    request: hyper::Request<hyper::body::Incoming>,
    log: Arc<Mutex<Vec<RecordedRequest>>>,
    handler: Arc<Handler>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let seen = RecordedRequest {
        method: head.method,
        uri: head.uri,
        headers: head.headers,
        body,
        version: head.version,
    };
    log.lock().unwrap().push(seen.clone());
    let (status, headers, body) = handler(&seen);
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(name, value);
    }
    Ok(response.body(Full::from(body)).unwrap())
}

pub(crate) fn ok(body: &str) -> MockResponse {
    (200, Vec::new(), body.to_owned())
}

/// A loopback port that refuses connections. It stays bound, so that no other test can listen on
/// it.
pub(crate) struct ClosedPort(tokio::net::TcpSocket);

impl ClosedPort {
    pub(crate) fn new() -> Self {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        Self(socket)
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}", self.0.local_addr().unwrap())
    }
}

pub(crate) async fn listener(address: &str) -> Listener {
    let address: ListenAddress = address.parse().unwrap();
    Listener::bind(&address, &SocketOptions::default(), &ConnectionLimit::new(64)).await.unwrap()
}

/// A default server TLS config with this certificate.
pub(crate) fn server_tls(pair: &CertifiedKey) -> ServerTls {
    ServerTls {
        cert: Source::Inline(pair.cert.clone()),
        key: Source::Inline(Secret::new(&pair.key)),
        client_ca: None,
        client_auth: ClientAuth::None,
        client_allowed_sans: None,
        min_version: TlsVersion::Tls12,
        max_version: TlsVersion::Tls13,
        cipher_suites: Vec::new(),
        curve_preferences: Vec::new(),
        prefer_server_cipher_suites: true,
        position: Position::default(),
    }
}
