//! A mock HTTP server on loopback that responds with a test's handler, optionally over TLS.

use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{HeaderMap, Method, Response, Uri};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ServerConfig, WebPkiClientVerifier};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::authority::{Authority, CertifiedKey};
use super::listener::{ANY_PORT, Listener};

/// The names in the certificate of a server or client on loopback.
pub(crate) const LOOPBACK: &[&str] = &["localhost", "127.0.0.1"];

#[derive(Debug, Clone)]
pub(crate) struct RecordedRequest {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl RecordedRequest {
    /// The first value of a header; empty if there is none.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Returns true for the empty push with which tocsin probes an idle Alertmanager.
    pub(crate) fn is_probe(&self) -> bool {
        self.body == "[]"
    }

    /// The number of alerts in the body.
    pub(crate) fn alerts(&self) -> usize {
        serde_json::from_slice::<Value>(&self.body)
            .ok()
            .and_then(|body| Some(body.as_array()?.len()))
            .unwrap_or(0)
    }
}

/// Status, headers and body.
pub(crate) type MockResponse = (u16, Vec<(&'static str, String)>, String);

/// 200 with this body.
pub(crate) fn ok(body: impl Into<String>) -> MockResponse {
    (200, Vec::new(), body.into())
}

/// Stops when it is dropped.
pub(crate) struct MockServer {
    pub(super) listener: Listener,
    tls: Arc<Mutex<Option<Arc<ServerConfig>>>>,
    /// Each with the status of its response.
    requests: Arc<Mutex<Vec<(RecordedRequest, u16)>>>,
}

impl MockServer {
    /// Records every request.
    pub(crate) async fn start(
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&requests);
        let record = move |request| {
            let response = handler(&request);
            recorded.lock().expect("an unpoisoned lock").push((request, response.0));
            ready(Some(response))
        };
        Self { requests, ..Self::start_at(ANY_PORT, record).await }
    }

    /// Records nothing. If `handler` returns `None`, the connection is closed without a response.
    pub(super) async fn start_at<F: Future<Output = Option<MockResponse>> + Send + 'static>(
        address: SocketAddr,
        handler: impl Fn(RecordedRequest) -> F + Send + Sync + 'static,
    ) -> Self {
        let tls = Arc::new(Mutex::new(None));
        let (current, handler) = (Arc::clone(&tls), Arc::new(handler));
        let accept = move |stream| {
            let tls = current.lock().expect("an unpoisoned lock").clone();
            serve(stream, tls, Arc::clone(&handler))
        };
        Self { listener: Listener::start(address, accept).await, tls, requests: Arc::default() }
    }

    /// Serves new connections over TLS with this certificate. With `clients`, it requires a client
    /// certificate from that CA.
    pub(crate) fn set_tls(&self, pair: &CertifiedKey, clients: Option<&Authority>) {
        *self.tls.lock().expect("an unpoisoned lock") =
            Some(Arc::new(server_config(pair, clients)));
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> String {
        self.listener.address.to_string()
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.requests
            .lock()
            .expect("an unpoisoned lock")
            .iter()
            .map(|(recorded, _)| recorded.clone())
            .collect()
    }

    /// The POST requests so far, apart from probes.
    pub(crate) fn pushes(&self) -> Vec<RecordedRequest> {
        self.requests().into_iter().filter(|it| it.method == "POST" && !it.is_probe()).collect()
    }

    /// The number of alerts in requests that got a 200.
    pub(crate) fn accepted(&self) -> usize {
        let recorded = self.requests.lock().expect("an unpoisoned lock");
        recorded
            .iter()
            .filter(|(_, status)| *status == 200)
            .map(|(recorded, _)| recorded.alerts())
            .sum()
    }

    /// Waits until `count` alerts have been accepted.
    pub(crate) async fn wait_for(&self, count: usize) {
        super::eventually(&format!("{count} alerts at the mock server"), || async {
            (self.accepted() >= count).then_some(())
        })
        .await;
    }
}

/// A TLS server config with this certificate. With `clients`, it requires a client certificate from
/// that CA.
pub(crate) fn server_config(pair: &CertifiedKey, clients: Option<&Authority>) -> ServerConfig {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .expect("versions");
    let builder = match clients {
        None => builder.with_no_client_auth(),
        Some(clients) => {
            let mut roots = RootCertStore::empty();
            let certificate =
                CertificateDer::from_pem_slice(clients.pem.as_bytes()).expect("a certificate");
            roots.add(certificate).expect("an authority");
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
            builder.with_client_cert_verifier(verifier.build().expect("a verifier"))
        }
    };
    let certificate = CertificateDer::from_pem_slice(pair.cert.as_bytes()).expect("a certificate");
    let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).expect("a key");
    builder.with_single_cert(vec![certificate], key).expect("a configuration")
}

async fn serve<F: Future<Output = Option<MockResponse>> + Send + 'static>(
    stream: TcpStream,
    tls: Option<Arc<ServerConfig>>,
    handler: Arc<impl Fn(RecordedRequest) -> F + Send + Sync + 'static>,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let service = service_fn(move |request| respond(request, Arc::clone(&handler)));
    let builder = auto::Builder::new(TokioExecutor::new());
    let Some(tls) = tls else {
        return builder.serve_connection(TokioIo::new(stream), service).await;
    };
    let stream = TlsAcceptor::from(tls).accept(stream).await?;
    builder.serve_connection(TokioIo::new(stream), service).await
}

async fn respond<F: Future<Output = Option<MockResponse>>>(
    request: hyper::Request<Incoming>,
    handler: Arc<impl Fn(RecordedRequest) -> F>,
) -> io::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    // A sender that is killed in the middle of a request has delivered nothing.
    let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let recorded =
        RecordedRequest { method: head.method, uri: head.uri, headers: head.headers, body };
    let (status, headers, body) =
        handler(recorded).await.ok_or(io::ErrorKind::ConnectionAborted)?;
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(name, value);
    }
    Ok(response.body(Full::from(body)).expect("a response"))
}
