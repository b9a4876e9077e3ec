//! Clients that close their sending side after the request, as socat and `nc -N` do.

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};

use crate::harness::{TocsinBuilder, eventually, firing, numbers};

fn push(number: usize) -> String {
    let body = firing(number..number + 1).to_string();
    let length = body.len();
    format!(
        "POST /api/v2/alerts HTTP/1.1\r\nHost: tocsin\r\nContent-Length: {length}\r\n\r\n{body}"
    )
}

/// Returns the first line of the response.
async fn send_and_close(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> String {
    stream.write_all(request.as_bytes()).await.expect("a request");
    stream.shutdown().await.expect("an open connection");

    let mut response = String::new();
    stream.read_to_string(&mut response).await.expect("a response");
    response.lines().next().unwrap_or_default().to_owned()
}

#[tokio::test]
async fn a_complete_push_is_stored_however_its_client_closes() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let tcp = async || TcpStream::connect(tocsin.address()).await.expect("a connection");
    let unix = async || UnixStream::connect(tocsin.socket()).await.expect("a connection");

    for number in (0..80).step_by(4) {
        assert_eq!(send_and_close(tcp().await, &push(number)).await, "HTTP/1.1 200 OK");
        assert_eq!(send_and_close(unix().await, &push(number + 1)).await, "HTTP/1.1 200 OK");
        tcp().await.write_all(push(number + 2).as_bytes()).await.expect("a request");
        unix().await.write_all(push(number + 3).as_bytes()).await.expect("a request");
    }

    let stored = async || (tocsin.firing("n").await == numbers(0..80)).then_some(());
    eventually("every push is stored", stored).await;
}

#[tokio::test]
async fn a_push_that_breaks_off_is_rejected() {
    let tocsin = TocsinBuilder::forwarding_to(&[]).start().await;
    let stream = TcpStream::connect(tocsin.address()).await.expect("a connection");

    let status = send_and_close(stream, push(0).trim_end_matches(']')).await;
    assert_eq!(status, "HTTP/1.1 400 Bad Request");
    assert_eq!(tocsin.firing("n").await, numbers(0..0));
}
