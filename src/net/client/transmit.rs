//! A single request and its response, without authentication or redirects.

use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderMap, Method, header};
use bytes::{Bytes, BytesMut};
use tokio::time::Instant;
use url::Url;

use super::error::{SendError, causes};
use super::pool::PooledClient;
use super::request::Response;
use super::transport::Transport;
use super::{connect_guard, lenient};

/// How much excess body is discarded to keep a connection reusable. Beyond it, the connection is
/// closed.
const MAX_DISCARDED_BYTES: usize = 1 << 20;

/// How long an optional body may stall.
const BODY_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Sends one request over `transport`.
pub(in crate::net) async fn transmit(
    transport: &Transport,
    method: &Method,
    url: &Url,
    headers: HeaderMap,
    body: Bytes,
) -> Result<reqwest::Response, SendError> {
    let (pooled, request) = prepare(transport, method, url, headers, body).await?;
    let sent = pooled.client.execute(request).await.map_err(SendError::from_reqwest);
    let response = sent.map_err(|error| blame_proxy(transport, url, error))?;
    Ok(hold_client(transport, method, pooled, response))
}

/// Like [`transmit`], but learns to read the status from a server whose responses are malformed.
pub(super) async fn transmit_leniently(
    transport: &Transport,
    method: &Method,
    url: &Url,
    headers: HeaderMap,
    body: Bytes,
) -> Result<reqwest::Response, SendError> {
    let (pooled, request) = prepare(transport, method, url, headers, body).await?;
    let sent = if transport.malformed.contains(url) {
        Box::pin(lenient::send(transport.http1_builder(url), request)).await
    } else {
        pooled.client.execute(request).await.map(|response| (response, true)).map_err(|error| {
            // An HTTP proxy writes the head of a plaintext response itself.
            let is_proxied = url.scheme() == "http"
                && transport
                    .proxy_for(url)
                    .is_some_and(|(proxy, _)| proxy.scheme().starts_with("http"));
            if !is_proxied
                && let Some(cause) = causes(&error).find_map(|cause| cause.downcast_ref())
            {
                transport.malformed.add(url, cause);
            }
            SendError::from_reqwest(error)
        })
    };

    let (response, is_well_formed) = sent.map_err(|error| blame_proxy(transport, url, error))?;
    if is_well_formed {
        transport.malformed.remove(url);
    }
    Ok(hold_client(transport, method, pooled, response))
}

/// Records the status, and counts the request as in flight until `response` is dropped.
fn hold_client(
    transport: &Transport,
    method: &Method,
    pooled: Arc<PooledClient>,
    mut response: reqwest::Response,
) -> reqwest::Response {
    // The forwarder's GET checks the connection that its next POST must use, so it may not cause
    // that connection to be replaced.
    if !(transport.options.guards_connections && method == Method::GET) {
        pooled.record_status(response.status());
    }
    pooled.record_keep_alive(&response);
    response.extensions_mut().insert(pooled);
    response
}

async fn prepare(
    transport: &Transport,
    method: &Method,
    url: &Url,
    mut headers: HeaderMap,
    body: Bytes,
) -> Result<(Arc<PooledClient>, reqwest::Request), SendError> {
    if !matches!(url.scheme(), "http" | "https") {
        return Err(SendError::Request(format!("unsupported protocol scheme {:?}", url.scheme())));
    }

    let route = transport.route(url).await?;
    // The guard would wait in vain for that connection to return to the pool.
    if connect_guard::is_reuse_only() && route.client.is_closing() {
        return Err(SendError::NoConnection);
    }

    // SigV4 sets `Host` to sign it. Over HTTP/2, it would duplicate the URL's host.
    headers.remove(header::HOST);
    if let Some(host) = route.host {
        headers.insert(header::HOST, host);
    }

    let request = route.client.client.request(method.clone(), route.url).build();
    let mut request = request.map_err(SendError::from_reqwest)?;
    // The builder has turned credentials in the URL into a header.
    if let Some(login) = request.headers_mut().remove(header::AUTHORIZATION) {
        headers.entry(header::AUTHORIZATION).or_insert(login);
    }
    *request.headers_mut() = headers;

    // A GET without a body must not send `Content-Length: 0`.
    if !body.is_empty() || !matches!(*method, Method::GET | Method::HEAD) {
        *request.body_mut() = Some(body.into());
    }
    Ok((route.client, request))
}

fn blame_proxy(transport: &Transport, url: &Url, error: SendError) -> SendError {
    match transport.proxy_for(url) {
        Some((proxy, setting)) => error.through_proxy(&proxy, setting),
        None => error,
    }
}

/// Reads a response, keeping up to `max` bytes of the body and discarding the rest.
pub(in crate::net) async fn read(
    mut response: reqwest::Response,
    max: usize,
) -> Result<Response, SendError> {
    let mut body = Body::default();
    while !body.is_overlong()
        && let Some(chunk) = response.chunk().await.map_err(SendError::from_reqwest)?
    {
        body.push(&chunk, max);
    }
    Ok(body.into_response(response, true))
}

/// Like [`read`], but if the body breaks off, stalls or passes `deadline`, returns what arrived.
pub(super) async fn read_available(
    mut response: reqwest::Response,
    max: usize,
    deadline: Instant,
) -> Response {
    let mut body = Body::default();
    while !body.is_overlong() {
        let deadline = deadline.min(Instant::now() + BODY_IDLE_TIMEOUT);
        match tokio::time::timeout_at(deadline, response.chunk()).await {
            Ok(Ok(Some(chunk))) => body.push(&chunk, max),
            Ok(Ok(None)) => break,
            Ok(Err(_)) | Err(_) => return body.into_response(response, false),
        }
    }
    body.into_response(response, true)
}

#[derive(Default)]
struct Body {
    kept: BytesMut,
    discarded: usize,
}

impl Body {
    fn push(&mut self, chunk: &[u8], max: usize) {
        let kept = chunk.len().min(max.saturating_sub(self.kept.len()));
        self.kept.extend_from_slice(chunk.get(..kept).unwrap_or_default());
        self.discarded = self.discarded.saturating_add(chunk.len() - kept);
    }

    fn is_overlong(&self) -> bool {
        self.discarded > MAX_DISCARDED_BYTES
    }

    fn into_response(self, mut head: reqwest::Response, is_intact: bool) -> Response {
        Response {
            status: head.status(),
            headers: std::mem::take(head.headers_mut()),
            body: self.kept.freeze(),
            truncated: self.discarded > 0 || !is_intact,
        }
    }
}
