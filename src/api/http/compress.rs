//! gzip compression of responses. A list of alerts shrinks to a twentieth of its size.

use std::io::Write as _;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_LENGTH, HeaderMap, HeaderValue, VARY,
};
use hyper::body::Body as _;

use super::body::{self, Body};
use super::response::Response;

/// Smaller responses gain little from compression.
const MIN_BYTES: u64 = 1 << 10;
/// How many bytes are compressed and sent at a time.
const CHUNK_BYTES: usize = 32 << 10;

/// Returns true if the client accepts gzip.
pub(crate) fn is_accepted(headers: &HeaderMap) -> bool {
    let codings = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    codings.flat_map(|codings| codings.split(',')).any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        let is_gzip = parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let quality = parts.find_map(|parameter| parameter.strip_prefix("q=")).unwrap_or("1");
        is_gzip && quality.parse::<f64>().is_ok_and(|quality| quality > 0.0)
    })
}

/// Compresses the response, unless it is small or already compressed.
pub(crate) fn gzip(response: Response) -> Response {
    let headers = response.headers();
    let size = response.body().size_hint().upper();
    if size.is_some_and(|size| size < MIN_BYTES) || headers.contains_key(CONTENT_ENCODING) {
        return response;
    }
    // Browsers cache immutable files, so the best compression is worth its CPU time.
    let is_immutable =
        headers.get(CACHE_CONTROL).is_some_and(|how| how.as_bytes().ends_with(b"immutable"));
    let level = if is_immutable { Compression::best() } else { Compression::fast() };
    let encoder = GzEncoder::new(Vec::new(), level);
    with_gzip_headers(response).map(|body| {
        let mut compressed = GzipStream { body, encoder: Some(encoder), rest: Bytes::new() };
        body::from_fn(move |context| compressed.poll_chunk(context))
    })
}

/// Sets the headers of a gzip response.
pub(crate) fn with_gzip_headers(mut response: Response) -> Response {
    let headers = response.headers_mut();
    headers.remove(CONTENT_LENGTH);
    headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    headers.append(VARY, HeaderValue::from_static("Accept-Encoding"));
    response
}

struct GzipStream {
    body: Body,
    /// `None` once the last chunk has been sent.
    encoder: Option<GzEncoder<Vec<u8>>>,
    /// Input that has not been compressed yet.
    rest: Bytes,
}

impl GzipStream {
    fn poll_chunk(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        while let Some(encoder) = &mut self.encoder {
            if self.rest.is_empty() {
                let Some(chunk) = ready!(body::poll_chunk(&mut self.body, context)) else {
                    // Writing to a `Vec` cannot fail.
                    let end = self.encoder.take().and_then(|encoder| encoder.finish().ok());
                    return Poll::Ready(end.map(Bytes::from));
                };
                self.rest = chunk;
                continue;
            }
            let chunk = self.rest.split_to(self.rest.len().min(CHUNK_BYTES));
            if encoder.write_all(&chunk).is_err() {
                self.encoder = None;
            } else if encoder.get_ref().len() >= CHUNK_BYTES {
                return Poll::Ready(Some(std::mem::take(encoder.get_mut()).into()));
            }
        }
        Poll::Ready(None)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use http::StatusCode;
    use http_body_util::BodyExt as _;

    use super::*;
    use crate::api::http::response;

    #[tokio::test]
    async fn compresses_only_large_responses() {
        let text: String = (0..20_000).map(|number| format!("alert {number} fires,")).collect();
        let response = gzip(response::text(StatusCode::OK, text.clone()));
        assert_eq!(response.headers()[CONTENT_ENCODING], "gzip");
        let compressed = response.into_body().collect().await.unwrap().to_bytes();
        assert!(compressed.len() < text.len() / 2);
        let mut decompressed = String::new();
        flate2::read::GzDecoder::new(&compressed[..]).read_to_string(&mut decompressed).unwrap();
        assert_eq!(decompressed, text);
        assert!(
            !gzip(response::text(StatusCode::OK, "OK")).headers().contains_key(CONTENT_ENCODING)
        );
    }

    #[test]
    fn parses_accept_encoding() {
        for (codings, accepted) in [
            ("gzip", true),
            ("deflate, GZIP;q=0.5", true),
            ("gzip;q=0", false),
            ("br", false),
            ("", false),
        ] {
            let headers =
                HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(codings))]);
            assert_eq!(is_accepted(&headers), accepted, "{codings}");
        }
    }
}
