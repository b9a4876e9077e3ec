//! Conditional responses with `ETag` and `If-None-Match`.

use http::StatusCode;
use http::header::{CACHE_CONTROL, ETAG, HeaderMap, HeaderValue, IF_NONE_MATCH};
use xxhash_rust::xxh64::xxh64;

use super::response::{self, Response};

/// A response that browsers cache and revalidate. An unchanged body is not sent again.
pub(crate) fn with_etag(
    headers: &HeaderMap,
    content_type: &'static str,
    body: bytes::Bytes,
) -> Response {
    // The tag is weak because the same body may also be sent compressed.
    let tag = format!("W/\"{:016x}\"", xxh64(&body, 0));
    let known = headers.get_all(IF_NONE_MATCH).iter().filter_map(|tags| tags.to_str().ok());
    let mut response = if known.flat_map(|tags| tags.split(',')).any(|known| known.trim() == tag) {
        response::empty(StatusCode::NOT_MODIFIED)
    } else {
        response::with_body(StatusCode::OK, Some(content_type), body)
    };
    if let Ok(tag) = HeaderValue::from_str(&tag) {
        response.headers_mut().insert(ETAG, tag);
    }
    response::with_header(response, CACHE_CONTROL, "no-cache")
}

pub(crate) fn json_with_etag(headers: &HeaderMap, body: impl Into<bytes::Bytes>) -> Response {
    with_etag(headers, "application/json", body.into())
}
