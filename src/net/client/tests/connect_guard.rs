//! Reuse-only requests fail unless a connection is open, on every transport.

use super::TIMEOUT;
use crate::config::{HttpClientConfig, Source, TlsConfig};
use crate::net::testing::{Authority, Server, ok, server_tls};
use crate::net::web::TlsServer;
use crate::net::{ClientOptions, HttpClient, Request, Response, SendError};
use bytes::Bytes;
use http::Method;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::time::Instant;
use url::Url;

fn options() -> ClientOptions {
    ClientOptions { guards_connections: true, ..ClientOptions::default() }
}

fn client(config: &HttpClientConfig) -> HttpClient {
    HttpClient::new(config, options()).unwrap()
}

async fn post(client: &HttpClient, url: &Url) -> Result<Response, SendError> {
    let mut request = Request::new(Method::POST, url.clone(), TIMEOUT);
    request.body = Bytes::from_static(b"[]");
    request.may_connect = false;
    client.send(request).await
}

async fn assert_reuses_connection(server: &Server, client: &HttpClient, url: &Url) {
    for _ in 0..2 {
        assert!(matches!(post(client, url).await, Err(SendError::NoConnection)));
    }
    assert!(server.requests().is_empty());
    client
        .send(Request::new(Method::GET, url.clone(), TIMEOUT))
        .await
        .expect("the server responds");
    for _ in 0..50 {
        post(client, url).await.expect("the connection is open");
    }
    assert_eq!(server.requests().len(), 51);
}

#[tokio::test]
async fn over_tcp() {
    let server = Server::start(|_| ok("")).await;
    assert_reuses_connection(&server, &client(&HttpClientConfig::default()), &server.url("/"))
        .await;
}

#[tokio::test]
async fn over_tls_with_and_without_http2() {
    for enable_http2 in [true, false] {
        let ca = Authority::new("ours");
        let tls = TlsServer::new(&server_tls(&ca.issue(&["localhost"])), true).unwrap();
        let server = Server::start_tls(tls, |_| ok("")).await;
        let tls_config =
            TlsConfig { ca: Some(Source::Inline(ca.pem.clone())), ..TlsConfig::default() };
        let config = HttpClientConfig { tls_config, enable_http2, ..HttpClientConfig::default() };
        let url = Url::parse(&format!("https://localhost:{}/", server.address.port())).unwrap();
        assert_reuses_connection(&server, &client(&config), &url).await;
    }
}

#[tokio::test]
async fn over_a_unix_socket() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("socket");
    let server = Server::start_unix(&path, |_| ok("")).await;
    let client = HttpClient::plain(ClientOptions { unix_socket: Some(path), ..options() });
    assert_reuses_connection(&server, &client.unwrap(), &Url::parse("http://localhost/").unwrap())
        .await;
}

#[tokio::test]
async fn fails_after_the_server_closes_the_connection() {
    for options in ["close", "Upgrade, Close"] {
        let closes = move |_: &_| (200, vec![("connection", options.to_owned())], String::new());
        let server = Server::start(closes).await;
        let client = client(&HttpClientConfig::default());
        client.send(Request::new(Method::GET, server.url("/"), TIMEOUT)).await.unwrap();
        assert_fails_at_once(&client, &server.url("/")).await;
        assert_eq!(server.requests().len(), 1);
        tokio::time::resume();
    }
}

#[tokio::test]
async fn fails_after_an_http_1_0_response() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = Url::parse(&format!("http://{}/", listener.local_addr().unwrap())).unwrap();
    let respond = async {
        let mut stream = BufReader::new(listener.accept().await.unwrap().0);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
        }
        stream.write_all(b"HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n").await.unwrap();
    };

    let client = client(&HttpClientConfig::default());
    let get = client.send(Request::new(Method::GET, url.clone(), TIMEOUT));
    tokio::join!(get, respond).0.unwrap();
    assert_fails_at_once(&client, &url).await;
}

/// Any wait would be repeated for each of the hundreds of requests that bisect a rejected batch.
async fn assert_fails_at_once(client: &HttpClient, url: &Url) {
    tokio::time::pause();
    let began = Instant::now();
    assert!(matches!(post(client, url).await, Err(SendError::NoConnection)));
    assert_eq!(Instant::now(), began);
}
