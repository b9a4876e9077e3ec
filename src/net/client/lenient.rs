//! Reads the status of a response that hyper cannot parse.
//!
//! hyper discards a malformed response head together with its status, so a server that accepts a
//! delivery would get it again on every retry. Once a server has shown this, its deliveries use a
//! connection of their own and the tolerant parser below. reqwest still opens that connection, so
//! TLS and proxy settings apply.

use std::collections::HashMap;
use std::error::Error;
use std::future::Future;
use std::pin::Pin;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use ::http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite,
    AsyncWriteExt as _, BufReader,
};
use tokio::sync::mpsc;
use tower_layer::Layer;
use tower_service::Service;
use url::{Origin, Position, Url};

use super::error::SendError;

/// The number of headers that hyper is configured to accept.
pub(super) const MAX_HEADERS: usize = 256;
const MAX_RESPONSE_BYTES: u64 = 1 << 20;
/// Limits the wait for the rest of the response, once the status is known.
const REST_TIMEOUT: Duration = Duration::from_secs(2);
/// A head that ends early looks like a lost connection, so it must happen this often in a row.
const MAX_STRIKES: u8 = 3;
const MAX_SERVERS: usize = 256;

/// The servers whose response heads could not be read, with a count of strikes for each.
#[derive(Debug, Default)]
pub(super) struct MalformedServers(Mutex<HashMap<Origin, u8>>);

impl MalformedServers {
    pub(super) fn contains(&self, url: &Url) -> bool {
        let servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        !servers.is_empty() && servers.get(&url.origin()) == Some(&MAX_STRIKES)
    }

    /// Records why a request to `url` failed.
    pub(super) fn add(&self, url: &Url, error: &hyper::Error) {
        let added = match error {
            _ if error.is_parse() => MAX_STRIKES,
            _ if error.is_incomplete_message() => 1,
            _ => return,
        };
        let mut servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if servers.len() >= MAX_SERVERS {
            servers.clear();
        }
        let strikes = servers.entry(url.origin()).or_default();
        *strikes = MAX_STRIKES.min(*strikes + added);
    }

    /// Records a well-formed response.
    pub(super) fn remove(&self, url: &Url) {
        let mut servers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !servers.is_empty() {
            servers.remove(&url.origin());
        }
    }
}

/// Sends `request` over a new HTTP/1.1 connection from `builder`. Also returns whether the response
/// head was well-formed.
pub(super) async fn send(
    builder: reqwest::ClientBuilder,
    request: reqwest::Request,
) -> Result<(reqwest::Response, bool), SendError> {
    let message = encode(&request);
    let (sender, mut connections) = mpsc::channel(1);
    let client = builder.connector_layer(HandOver(sender)).build();
    let result = client.map_err(SendError::from_reqwest)?.execute(request).await;
    let Ok(mut connection) = connections.try_recv() else {
        return result.map(|response| (response, true)).map_err(SendError::from_reqwest);
    };
    let closed = |error: std::io::Error| SendError::Closed(error.to_string());
    connection.write_all(&message).await.map_err(closed)?;
    connection.flush().await.map_err(closed)?;
    let (response, is_well_formed) =
        read_response(&mut BufReader::new(connection.take(MAX_RESPONSE_BYTES))).await?;
    Ok((response.into(), is_well_formed))
}

fn encode(request: &reqwest::Request) -> Vec<u8> {
    let url = request.url();
    let body = request.body().and_then(reqwest::Body::as_bytes).unwrap_or_default();
    let mut headers = request.headers().clone();
    if let Ok(host) = HeaderValue::from_str(&url[Position::BeforeHost..Position::AfterPort]) {
        headers.entry(header::HOST).or_insert(host);
    }
    headers.entry(header::ACCEPT).or_insert(HeaderValue::from_static("*/*"));
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    if request.body().is_some() {
        headers.insert(header::CONTENT_LENGTH, body.len().into());
    }
    let target = &url[Position::BeforePath..Position::AfterQuery];
    let mut message = format!("{} {target} HTTP/1.1\r\n", request.method()).into_bytes();
    for (name, value) in &headers {
        message.extend([name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
    }
    message.extend_from_slice(b"\r\n");
    message.extend_from_slice(body);
    message
}

/// Reads a response, of which only the status is required.
async fn read_response(
    input: &mut (impl AsyncBufRead + Unpin),
) -> Result<(Response<Vec<u8>>, bool), SendError> {
    loop {
        let Some(line) = read_line(input).await else {
            return Err(SendError::Closed("connection closed before the response".to_owned()));
        };
        let Some(status) = parse_status(&line) else {
            let problem = "the response is not HTTP: check the port, and whether it needs https";
            return Err(SendError::Closed(problem.to_owned()));
        };

        let (mut headers, mut body, mut is_well_formed) = (HeaderMap::new(), Vec::new(), false);
        let rest = async {
            let is_complete = read_headers(input, &mut headers).await;
            let length = content_length(&headers);
            is_well_formed = is_complete
                && line.starts_with(&format!("HTTP/1.1 {} ", status.as_str()))
                && length.is_some() == headers.contains_key(header::CONTENT_LENGTH);
            if status.is_informational() || status == StatusCode::NO_CONTENT {
                return;
            }
            if headers.contains_key(header::TRANSFER_ENCODING) {
                read_chunks(input, &mut body).await;
            } else {
                (&mut *input).take(length.unwrap_or(u64::MAX)).read_to_end(&mut body).await.ok();
            }
        };
        tokio::time::timeout(REST_TIMEOUT, rest).await.ok();

        // A 1xx response is followed by the final one.
        if !status.is_informational() {
            let mut response = Response::new(body);
            *response.status_mut() = status;
            *response.headers_mut() = headers;
            return Ok((response, is_well_formed));
        }
    }
}

fn parse_status(line: &str) -> Option<StatusCode> {
    let mut words = line.split_ascii_whitespace();
    let (version, code) = (words.next()?, words.next()?);
    version.to_ascii_uppercase().starts_with("HTTP/").then(|| code.parse().ok())?
}

/// Reads the headers and skips invalid ones. Returns true if hyper would have found their end.
async fn read_headers(input: &mut (impl AsyncBufRead + Unpin), headers: &mut HeaderMap) -> bool {
    let mut count = 0;
    while let Some(line) = read_line(input).await {
        if line.is_empty() {
            return count <= MAX_HEADERS;
        }
        count += 1;
        if let Some((name, value)) = line.split_once(':')
            && let Ok(name) = name.trim().parse::<HeaderName>()
            && let Ok(value) = value.trim().parse::<HeaderValue>()
        {
            // This fails only when the map is full.
            headers.try_append(name, value).ok();
        }
    }
    false
}

/// The `Content-Length`, if there is exactly one and it is a number.
fn content_length(headers: &HeaderMap) -> Option<u64> {
    let mut values = headers.get_all(header::CONTENT_LENGTH).iter();
    let length = values.next()?.to_str().ok()?.parse().ok()?;
    values.next().is_none().then_some(length)
}

/// Reads a chunked body up to its end or the first error.
async fn read_chunks(input: &mut (impl AsyncBufRead + Unpin), body: &mut Vec<u8>) -> Option<()> {
    loop {
        let size = u64::from_str_radix(read_line(input).await?.split(';').next()?, 16).ok()?;
        if size == 0 {
            return Some(());
        }
        (&mut *input).take(size).read_to_end(body).await.ok()?;
        read_line(input).await?;
    }
}

/// Reads a line without its ending. Returns `None` at the end of the input or on an error.
async fn read_line(input: &mut (impl AsyncBufRead + Unpin)) -> Option<String> {
    let mut line = Vec::new();
    input.read_until(b'\n', &mut line).await.ok();
    (!line.is_empty()).then(|| String::from_utf8_lossy(&line).trim_end().to_owned())
}

trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

type BoxError = Box<dyn Error + Send + Sync>;

/// A connector layer that sends each new connection to a channel, and fails the request.
#[derive(Clone)]
struct HandOver(mpsc::Sender<Box<dyn Connection>>);

impl<S> Layer<S> for HandOver {
    type Service = HandingOver<S>;

    fn layer(&self, inner: S) -> HandingOver<S> {
        HandingOver(inner, self.clone())
    }
}

#[derive(Clone)]
struct HandingOver<S>(S, HandOver);

impl<S, R> Service<R> for HandingOver<S>
where
    S: Service<R, Error = BoxError>,
    S::Future: Send + 'static,
    S::Response: hyper::rt::Read + hyper::rt::Write + Send + Unpin + 'static,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<S::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: R) -> Self::Future {
        let (connecting, HandOver(sender)) = (self.0.call(request), self.1.clone());
        Box::pin(async move {
            let connection = connecting.await?;
            sender.try_send(Box::new(TokioIo::new(connection))).ok();
            Err("the connection was handed over".into())
        })
    }
}
