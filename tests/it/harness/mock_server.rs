//! A mock HTTP server on loopback that responds with a test's handler, optionally over TLS.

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
use tokio::net::{TcpListener, TcpStream};
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;

use super::authority::{Authority, CertifiedKey};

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

type Handler = dyn Fn(&RecordedRequest) -> MockResponse + Send + Sync;

#[derive(Default)]
struct State {
    requests: Mutex<Vec<(RecordedRequest, u16)>>,
    tls: Mutex<Option<Arc<ServerConfig>>>,
}

/// Stops when it is dropped.
pub(crate) struct MockServer {
    address: SocketAddr,
    state: Arc<State>,
    task: AbortHandle,
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl MockServer {
    pub(crate) async fn start(
        handler: impl Fn(&RecordedRequest) -> MockResponse + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
        let address = listener.local_addr().expect("a local address");
        let state = Arc::new(State::default());
        let task = tokio::spawn(accept(listener, Arc::clone(&state), Arc::new(handler)));
        Self { address, state, task: task.abort_handle() }
    }

    /// Serves new connections over TLS with this certificate. With `clients`, it requires a client
    /// certificate from that CA.
    pub(crate) fn set_tls(&self, pair: &CertifiedKey, clients: Option<&Authority>) {
        *self.state.tls.lock().expect("an unpoisoned lock") =
            Some(Arc::new(server_config(pair, clients)));
    }

    /// `127.0.0.1:PORT`
    pub(crate) fn address(&self) -> String {
        self.address.to_string()
    }

    pub(crate) fn requests(&self) -> Vec<RecordedRequest> {
        self.state
            .requests
            .lock()
            .expect("an unpoisoned lock")
            .iter()
            .map(|(recorded, _)| recorded.clone())
            .collect()
    }

    /// The POST requests so far.
    pub(crate) fn pushes(&self) -> Vec<RecordedRequest> {
        self.requests().into_iter().filter(|recorded| recorded.method == "POST").collect()
    }

    /// The number of alerts in requests that got a 200.
    pub(crate) fn accepted(&self) -> usize {
        let recorded = self.state.requests.lock().expect("an unpoisoned lock");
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

async fn accept(listener: TcpListener, state: Arc<State>, handler: Arc<Handler>) {
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        connections.spawn(serve(stream, Arc::clone(&state), Arc::clone(&handler)));
    }
}

/// Serves one connection. Errors are ignored, because tests break connections on purpose.
async fn serve(stream: TcpStream, state: Arc<State>, handler: Arc<Handler>) {
    let tls = state.tls.lock().expect("an unpoisoned lock").clone();
    let service =
        service_fn(move |request| respond(request, Arc::clone(&state), Arc::clone(&handler)));
    let builder = auto::Builder::new(TokioExecutor::new());
    match tls {
        None => drop(builder.serve_connection(TokioIo::new(stream), service).await),
        Some(tls) => {
            if let Ok(stream) = TlsAcceptor::from(tls).accept(stream).await {
                drop(builder.serve_connection(TokioIo::new(stream), service).await);
            }
        }
    }
}

async fn respond(
    request: hyper::Request<Incoming>,
    state: Arc<State>,
    handler: Arc<Handler>,
) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    let recorded =
        RecordedRequest { method: head.method, uri: head.uri, headers: head.headers, body };
    let (status, headers, body) = handler(&recorded);
    state.requests.lock().expect("an unpoisoned lock").push((recorded, status));
    let mut response = Response::builder().status(status);
    for (name, value) in headers {
        response = response.header(name, value);
    }
    Ok(response.body(Full::from(body)).expect("a response"))
}
