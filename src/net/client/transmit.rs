//! A single request and its response, without authentication or redirects.

use std::time::Duration;

use ::http::{HeaderMap, Method, header};
use bytes::{Bytes, BytesMut};
use url::Url;

use super::error::SendError;
use super::request::Response;
use super::transport::Transport;

/// How much excess body is discarded to keep a connection reusable. Beyond it, the connection is
/// closed.
const MAX_DISCARDED_BYTES: usize = 1 << 20;

/// Sends one request over `transport`.
pub(in crate::net) async fn transmit(
    transport: &Transport,
    method: &Method,
    url: &Url,
    mut headers: HeaderMap,
    body: Bytes,
) -> Result<reqwest::Response, SendError> {
    if !matches!(url.scheme(), "http" | "https") {
        return Err(SendError::Request(format!("unsupported protocol scheme {:?}", url.scheme())));
    }
    let route = transport.route(url).await?;
    if let Some(host) = route.host {
        headers.entry(header::HOST).or_insert(host);
    }
    let request = route.client.request(method.clone(), route.url).headers(headers);
    // A GET without a body must not send `Content-Length: 0`.
    let request = if body.is_empty() && matches!(*method, Method::GET | Method::HEAD) {
        request
    } else {
        request.body(body)
    };
    request.send().await.map_err(SendError::from_reqwest)
}

/// Reads a response, keeping up to `max` bytes of the body and discarding the rest.
pub(in crate::net) async fn read(
    mut response: reqwest::Response,
    max: usize,
) -> Result<Response, SendError> {
    let status = response.status();
    let headers = std::mem::take(response.headers_mut());
    let mut body = BytesMut::new();
    let mut discarded = 0_usize;
    while discarded <= MAX_DISCARDED_BYTES {
        let Some(chunk) = response.chunk().await.map_err(SendError::from_reqwest)? else { break };
        let kept = chunk.len().min(max.saturating_sub(body.len()));
        body.extend_from_slice(chunk.get(..kept).unwrap_or_default());
        discarded = discarded.saturating_add(chunk.len() - kept);
    }
    Ok(Response { status, headers, body: body.freeze(), truncated: discarded > 0 })
}

/// Like [`read`], but returns an empty body if reading fails or times out.
pub(super) async fn read_within(
    response: reqwest::Response,
    max: usize,
    timeout: Duration,
) -> Response {
    let status = response.status();
    let complete =
        tokio::time::timeout(timeout, read(response, max)).await.ok().and_then(Result::ok);
    complete.unwrap_or_else(|| Response {
        status,
        headers: HeaderMap::new(),
        body: Bytes::new(),
        truncated: true,
    })
}
