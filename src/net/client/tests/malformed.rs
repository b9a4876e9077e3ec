//! Responses that violate HTTP.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::http::Method;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use url::Url;

use super::{TIMEOUT, client};
use crate::config::HttpClientConfig;
use crate::model::Timestamp;
use crate::net::{HttpClient, Request, Response, SendError};

/// Responds to the first request of each connection with fixed bytes, and closes it.
pub(super) struct RawServer {
    pub(super) port: u16,
    requests: Arc<Mutex<Vec<String>>>,
    _task: JoinSet<()>,
}

impl RawServer {
    pub(super) async fn start(response: &str, tls: Option<TlsAcceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (log, response, mut task) =
            (Arc::clone(&requests), response.to_owned(), JoinSet::new());
        task.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                match &tls {
                    None => respond(stream, &response, &log).await,
                    Some(tls) => match tls.accept(stream).await {
                        Ok(stream) => respond(stream, &response, &log).await,
                        Err(_) => None,
                    },
                };
            }
        });
        Self { port, requests, _task: task }
    }

    async fn deliver(&self, client: &HttpClient) -> Result<Response, SendError> {
        let url = Url::parse(&format!("http://me:pass@127.0.0.1:{}/a?b=c", self.port)).unwrap();
        let request = Request::new(Method::POST, url, TIMEOUT);
        client.send(Request { body: "[]".into(), body_is_optional: true, ..request }).await
    }
}

async fn respond(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    response: &str,
    log: &Mutex<Vec<String>>,
) -> Option<()> {
    let mut request = String::new();
    while !request.ends_with(if request.starts_with("POST") { "[]" } else { "\r\n\r\n" }) {
        request.push(stream.read_u8().await.ok()?.into());
    }
    log.lock().unwrap().push(request);
    stream.write_all(response.as_bytes()).await.ok()?;
    stream.shutdown().await.ok()
}

#[tokio::test]
async fn a_broken_body_keeps_the_status_and_headers() {
    let client = client(&HttpClientConfig::default());
    for status in [200, 429] {
        for rest in ["Content-Length: 9\r\n\r\nok", "Transfer-Encoding: chunked\r\n\r\nzz\r\n"] {
            let raw = format!("HTTP/1.1 {status} X\r\nRetry-After: 7\r\n{rest}");
            let response = RawServer::start(&raw, None).await.deliver(&client).await.unwrap();
            assert_eq!((response.status.as_u16(), response.truncated), (status, true));
            assert_eq!(response.retry_after(Timestamp::UNIX_EPOCH), Some(Duration::from_secs(7)));
        }
    }
}

#[tokio::test]
async fn the_status_of_a_malformed_head_is_read_after_a_few_failures() {
    let headers = |count| format!("HTTP/1.1 200 OK\r\n{}\r\nok", "X-A: b\r\n".repeat(count));
    let chunked =
        "HTTP/1.1  200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n";
    for (raw, failures, status, body) in [
        (&*headers(150), 0, 200, "ok"),
        (&*headers(2000), 1, 200, "ok"),
        ("HTTP/1.1  200 OK\r\nContent-Length: 2\r\n\r\nok", 1, 200, "ok"),
        ("HTTP/1.1  503 Busy\r\n\r\nlater", 1, 503, "later"),
        ("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1  200 OK\r\n\r\nok", 1, 200, "ok"),
        (chunked, 1, 200, "ok"),
        ("HTTP/1.1 200 OK\r\nContent-Length: two\r\n\r\nok", 1, 200, "ok"),
        ("HTTP/1.1 200 OK\n", 3, 200, ""),
    ] {
        let server = RawServer::start(raw, None).await;
        let client = client(&HttpClientConfig::default());
        for _ in 0..failures {
            let result = server.deliver(&client).await;
            assert!(matches!(result, Err(SendError::Closed(_))), "{raw}: {result:?}");
        }
        for _ in 0..2 {
            let response = server.deliver(&client).await.unwrap();
            assert_eq!((response.status.as_u16(), &response.body[..]), (status, body.as_bytes()));
        }
        // Every request is the same, apart from the `Connection` header and the header order.
        let requests = server.requests.lock().unwrap().clone();
        let lines = |request: &String| {
            let lines = request.lines().filter(|line| *line != "connection: close");
            lines.map(str::to_owned).collect::<std::collections::BTreeSet<_>>()
        };
        assert_eq!(requests.len(), failures + 2, "{raw}");
        assert!(
            requests.iter().all(|request| lines(request) == lines(&requests[0])),
            "{requests:?}"
        );
    }
}

#[tokio::test]
async fn a_response_without_a_status_is_never_a_delivery() {
    for (raw, expected) in [("", "closed before"), ("220 200 mail ready\r\n", "is not HTTP")] {
        let server = RawServer::start(raw, None).await;
        let client = client(&HttpClientConfig::default());
        for _ in 0..3 {
            server.deliver(&client).await.unwrap_err();
        }
        let error = server.deliver(&client).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn credentials_in_the_url_apply_unless_the_request_has_its_own() {
    let server = RawServer::start("HTTP/1.1 200 OK\r\nConnection: close\r\n\r\n", None).await;
    let client = client(&HttpClientConfig::default());
    server.deliver(&client).await.unwrap();
    let url = Url::parse(&format!("http://me:pass@127.0.0.1:{}/", server.port)).unwrap();
    let mut request = Request::new(Method::GET, url, TIMEOUT);
    request.headers.insert("authorization", "Bearer own".parse().unwrap());
    client.send(request).await.unwrap();
    let requests = server.requests.lock().unwrap().concat();
    let sent: Vec<_> =
        requests.lines().filter_map(|line| line.strip_prefix("authorization: ")).collect();
    assert_eq!(sent, ["Basic bWU6cGFzcw==", "Bearer own"]);
}
