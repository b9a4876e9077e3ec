//! Response constructors, including the error formats that Prometheus and Alertmanager clients
//! expect.

use bytes::Bytes;
use http::StatusCode;
use http::header::{
    ACCEPT, ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderMap, HeaderName, HeaderValue, LOCATION,
};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Frame;

use super::body::Body;
use crate::model::RequestError;

pub type Response = http::Response<Body>;

/// A response with a buffered body.
#[must_use]
pub fn with_body(
    status: StatusCode,
    content_type: Option<&'static str>,
    body: impl Into<Bytes>,
) -> Response {
    let mut response = Response::new(Full::new(body.into()).boxed_unsync());
    *response.status_mut() = status;
    if let Some(content_type) = content_type {
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    }
    response
}

#[must_use]
pub fn empty(status: StatusCode) -> Response {
    with_body(status, None, Bytes::new())
}

#[must_use]
pub fn text(status: StatusCode, text: impl Into<Bytes>) -> Response {
    with_body(status, Some("text/plain; charset=utf-8"), text)
}

#[must_use]
pub fn redirect(status: StatusCode, location: HeaderValue) -> Response {
    let mut response = empty(status);
    response.headers_mut().insert(LOCATION, location);
    response
}

/// A response whose body is already encoded as JSON.
#[must_use]
pub fn json(status: StatusCode, body: impl Into<Bytes>) -> Response {
    with_body(status, Some("application/json"), body)
}

/// An API v2 handler error: the message as a JSON string, followed by a newline.
#[must_use]
pub fn json_string(status: StatusCode, message: &str) -> Response {
    json(status, format!("{}\n", serde_json::Value::from(message)))
}

/// The response to a request body that cannot be decoded.
#[must_use]
pub fn undecodable(error: &RequestError) -> Response {
    json(StatusCode::from_u16(error.status).unwrap_or(StatusCode::BAD_REQUEST), error.to_json())
}

/// An API v2 error in the format of the go-openapi framework: `{"code":N,"message":"…"}`.
#[must_use]
pub fn framework_error(status: StatusCode, code: u16, message: &str) -> Response {
    json(status, format!("{{\"code\":{code},\"message\":{}}}", serde_json::Value::from(message)))
}

/// Returns go-openapi's 406 response if the `Accept` header excludes JSON.
#[must_use]
pub fn check_accept(headers: &HeaderMap) -> Option<Response> {
    let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let mut ranges = values
        .filter(|value| !value.trim().is_empty())
        .flat_map(|value| value.split(','))
        .peekable();
    let accepts_json = |range: &str| {
        let mut parts = range.split(';').map(str::trim);
        let media = parts.next().unwrap_or_default();
        let quality = parts.find_map(|parameter| parameter.strip_prefix("q=")).unwrap_or("1");
        ["*/*", "application/*", "application/json"]
            .iter()
            .any(|known| media.eq_ignore_ascii_case(known))
            && !quality.parse::<f64>().is_ok_and(|quality| quality <= 0.0)
    };
    (ranges.peek().is_some() && !ranges.any(accepts_json)).then(|| {
        let message = "unsupported media type requested, only [application/json] are available";
        framework_error(StatusCode::NOT_ACCEPTABLE, 406, message)
    })
}

/// Returns go-openapi's 415 response if the request body is not JSON.
#[must_use]
pub fn check_content_type(headers: &HeaderMap) -> Option<Response> {
    let given = headers.get(CONTENT_TYPE).and_then(|value| str::from_utf8(value.as_bytes()).ok());
    let content_type = given.unwrap_or("application/octet-stream");
    let media = content_type.split(';').next().unwrap_or_default().trim();
    (!media.eq_ignore_ascii_case("application/json")).then(|| {
        let message =
            format!("unsupported media type {content_type:?}, only [application/json] are allowed");
        framework_error(StatusCode::UNSUPPORTED_MEDIA_TYPE, 415, &message)
    })
}

/// go-openapi's response to an unsupported method on a known path.
#[must_use]
pub fn method_not_allowed(method: &http::Method, allowed: &'static str) -> Response {
    let message = format!("method {method} is not allowed, but [{allowed}] are");
    with_header(framework_error(StatusCode::METHOD_NOT_ALLOWED, 405, &message), ALLOW, allowed)
}

#[must_use]
pub fn with_header(mut response: Response, name: HeaderName, value: &'static str) -> Response {
    response.headers_mut().insert(name, HeaderValue::from_static(value));
    response
}

#[must_use]
pub fn no_store(response: Response) -> Response {
    with_header(response, CACHE_CONTROL, "no-store")
}

/// Keeps `guard` alive until the response body has been sent or dropped.
pub(crate) fn with_guard<T: Send + 'static>(response: Response, guard: T) -> Response {
    // Unlike `body::from_fn`, this preserves the size hint.
    let hold = move |_: &Frame<Bytes>| {
        let _guard = &guard;
    };
    response.map(|body| body.inspect_frame(hold).boxed_unsync())
}

/// The response of every endpoint that needs an `alertmanager.yml` when none is loaded.
pub(crate) fn no_alertmanager_config() -> Response {
    json_string(
        StatusCode::NOT_FOUND,
        "no alertmanager.yml is loaded: tocsin only forwards alerts, so send this request \
         to an Alertmanager",
    )
}
