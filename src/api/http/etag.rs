//! Conditional responses with `ETag` and `If-None-Match`.

use http::StatusCode;
use http::header::{CACHE_CONTROL, ETAG, HeaderMap, HeaderValue, IF_NONE_MATCH};
use xxhash_rust::xxh64::xxh64;

use super::response::{self, Answer};

/// A response that browsers cache and revalidate. An unchanged body is not sent again.
pub(crate) fn tagged(
    headers: &HeaderMap,
    content_type: &'static str,
    body: bytes::Bytes,
) -> Answer {
    // The tag is weak because the same body may also be sent compressed.
    let tag = format!("W/\"{:016x}\"", xxh64(&body, 0));
    let known = headers.get_all(IF_NONE_MATCH).iter().filter_map(|tags| tags.to_str().ok());
    let mut answer = if known.flat_map(|tags| tags.split(',')).any(|known| known.trim() == tag) {
        response::empty(StatusCode::NOT_MODIFIED)
    } else {
        response::whole(StatusCode::OK, Some(content_type), body)
    };
    if let Ok(tag) = HeaderValue::from_str(&tag) {
        answer.headers_mut().insert(ETAG, tag);
    }
    response::with_header(answer, CACHE_CONTROL, "no-cache")
}

pub(crate) fn tagged_json(headers: &HeaderMap, body: impl Into<bytes::Bytes>) -> Answer {
    tagged(headers, "application/json", body.into())
}
