//! Which connection a request uses.

use std::convert::Infallible;
use std::sync::Arc;

use http_body_util::Full;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::*;
use crate::config::TlsConfig;
use crate::net::testing::{Authority, listener, server_tls};
use crate::net::web::TlsServer;

/// An HTTPS server with 16 streams per connection. It responds with the status that is the path,
/// and the number of the connection. `/hold` responds only after `release`.
struct Fixture {
    client: HttpClient,
    url: Url,
    held: Arc<watch::Sender<usize>>,
    release: watch::Sender<bool>,
}

impl Fixture {
    async fn start(enable_http2: bool) -> Self {
        let ca = Authority::new("ours");
        let tls = TlsServer::new(&server_tls(&ca.issue(&["localhost"])), true).unwrap();
        let mut listener = listener("127.0.0.1:0").await;
        let url = format!("https://localhost:{}/", listener.local_addr().unwrap().port());
        let held = Arc::new(watch::Sender::new(0));
        let release = watch::Sender::new(false);
        let shared = (Arc::clone(&held), release.subscribe());
        tokio::spawn(async move {
            for number in 0..1000 {
                let connection = listener.accept().await;
                let tls = tls.clone();
                let shared = shared.clone();
                let service = service_fn(move |request: ::http::Request<_>| {
                    let (held, mut released) = shared.clone();
                    let status = request.uri().path()[1..].parse::<u16>();
                    async move {
                        if status.is_err() {
                            held.send_modify(|held| *held += 1);
                            drop(released.wait_for(|is_released| *is_released).await);
                        }
                        let response = ::http::Response::builder().status(status.unwrap_or(200));
                        let body = Full::<Bytes>::from(number.to_string());
                        Ok::<_, Infallible>(response.body(body).unwrap())
                    }
                });
                tokio::spawn(async move {
                    let Ok(connection) = tls.handshake(connection).await else { return };
                    let mut builder = auto::Builder::new(TokioExecutor::new());
                    builder.http2().max_concurrent_streams(16);
                    drop(builder.serve_connection(TokioIo::new(connection), service).await);
                });
            }
        });
        let tls_config = TlsConfig { ca: Some(Source::Inline(ca.pem)), ..TlsConfig::default() };
        let config = HttpClientConfig { tls_config, enable_http2, ..HttpClientConfig::default() };
        Self { client: client(&config), url: Url::parse(&url).unwrap(), held, release }
    }

    /// Returns the number of the connection.
    fn get(&self, path: &str) -> impl Future<Output = Bytes> + use<> {
        let client = self.client.clone();
        let url = self.url.join(path).unwrap();
        async move { get(&client, &url).await.unwrap().body }
    }

    async fn hold(&self, count: usize) -> JoinSet<Bytes> {
        let requests = (0..count).map(|_| self.get("hold")).collect();
        let mut held = self.held.subscribe();
        let arrived = tokio::time::timeout(TIMEOUT, held.wait_for(|held| *held == count)).await;
        assert!(arrived.is_ok(), "requests wait in the client");
        requests
    }
}

#[tokio::test]
async fn hung_requests_do_not_use_up_the_http2_streams() {
    let server = Fixture::start(true).await;
    let first = server.get("200").await;
    let hung = server.hold(40).await;
    server.get("200").await;
    server.release.send_replace(true);
    assert_eq!(hung.join_all().await.len(), 40);
    assert_eq!(server.get("200").await, first, "the first connection stays open");
}

#[tokio::test]
async fn repeated_gateway_errors_replace_the_connection_for_new_requests_only() {
    for enable_http2 in [true, false] {
        let server = Fixture::start(enable_http2).await;
        let hung = server.hold(1).await;
        let mut used = Vec::new();
        for status in ["503", "503", "500", "502", "503", "504"] {
            used.push(server.get(status).await);
        }
        // With HTTP/1.1, a request may start before the previous one has returned its connection.
        assert!(!enable_http2 || used.iter().all(|number| *number == used[0]), "{used:?}");
        assert!(!used.contains(&server.get("200").await));
        server.release.send_replace(true);
        assert_eq!(hung.join_all().await, ["0"]);
    }
}
