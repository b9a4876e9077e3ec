//! A single request and its response, without authentication or redirects.

use std::time::Duration;

use ::http::{HeaderMap, Method, header};
use bytes::{Bytes, BytesMut};
use url::Url;

use super::error::SendError;
use super::request::Response;
use super::transport::Transport;

/// How much of an answer is read and thrown away to keep its connection; beyond it the connection is closed.
const DISCARDED_MAX: usize = 1 << 20;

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
    // A GET without a body must not say "Content-Length: 0".
    let request = if body.is_empty() && matches!(*method, Method::GET | Method::HEAD) {
        request
    } else {
        request.body(body)
    };
    request.send().await.map_err(SendError::from_reqwest)
}

/// Reads an answer: `max` bytes are kept, the rest is passed over.
pub(in crate::net) async fn read(
    mut answer: reqwest::Response,
    max: usize,
) -> Result<Response, SendError> {
    let status = answer.status();
    let headers = std::mem::take(answer.headers_mut());
    let mut body = BytesMut::new();
    let mut beyond = 0_usize;
    while beyond <= DISCARDED_MAX {
        let Some(chunk) = answer.chunk().await.map_err(SendError::from_reqwest)? else { break };
        let kept = chunk.len().min(max.saturating_sub(body.len()));
        body.extend_from_slice(chunk.get(..kept).unwrap_or_default());
        beyond = beyond.saturating_add(chunk.len() - kept);
    }
    Ok(Response { status, headers, body: body.freeze(), truncated: beyond > 0 })
}

/// The same as [`read`], but without a body if that does not come whole and in time.
pub(super) async fn read_within(answer: reqwest::Response, max: usize, time: Duration) -> Response {
    let status = answer.status();
    let whole = tokio::time::timeout(time, read(answer, max)).await.ok().and_then(Result::ok);
    whole.unwrap_or_else(|| Response {
        status,
        headers: HeaderMap::new(),
        body: Bytes::new(),
        truncated: true,
    })
}
