//! HTTP helpers shared by the integrations.

use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use bytes::Bytes;
use serde::Serialize;
use url::Url;

use super::attempt::Attempt;
use super::failure::Failure;
use super::response::ResponsePolicy;
use crate::config::{Secret, parse_url};
use crate::model::{FailureReason, format_duration, write_json};
use crate::net::{HttpClient, Request, Response, SendError, authority};

/// Services and proxies recognize Alertmanager by this user agent.
pub(super) const USER_AGENT: &str = "Alertmanager/0.35.0";

/// An integration's HTTP client and response policy.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) client: HttpClient,
    pub(super) policy: ResponsePolicy,
    /// The integration's name in timeout errors.
    pub(super) name: &'static str,
    /// The configured `timeout`, or zero for none.
    pub(super) timeout: Duration,
}

impl Service {
    /// Posts `value` as JSON and checks the response.
    pub(super) async fn post_json<T: Serialize + ?Sized>(
        &self,
        attempt: &Attempt,
        url: &str,
        value: &T,
    ) -> Result<Response, Failure> {
        let request = json_request(Method::POST, url, value)?;
        self.send(attempt, request).await
    }

    /// Sends a request and checks the response.
    pub(super) async fn send(
        &self,
        attempt: &Attempt,
        request: Request,
    ) -> Result<Response, Failure> {
        let response = self.exchange(attempt, request).await?;
        self.check(attempt, &response)?;
        Ok(response)
    }

    /// Checks the response and reads `Retry-After`.
    pub(super) fn check(&self, attempt: &Attempt, response: &Response) -> Result<(), Failure> {
        let Err(mut failure) = self.policy.check(response) else { return Ok(()) };
        let retry_after = response.retry_after(attempt.now());
        failure.retry_after = failure.retry_after.or(retry_after);
        if failure.reason == FailureReason::ServerError && response.status.is_server_error() {
            let status = response.status.as_u16();
            failure.reason = FailureReason::of_status(status, retry_after.is_some());
        }

        // The engine stops repeating an unconfirmed resolve, so as not to flood a service that
        // never responds. A 5xx usually means an outage, and the resolve must outlast that.
        if failure.reason.counted_as() == FailureReason::ServerError && !attempt.is_firing() {
            failure.unconfirmed = false;
        }
        Err(failure)
    }

    /// Sends a request within the attempt's deadline and the configured `timeout`. Returns a
    /// response of any status. Getting no response is retryable.
    pub(super) async fn exchange(
        &self,
        attempt: &Attempt,
        mut request: Request,
    ) -> Result<Response, Failure> {
        attempt.permit_sending()?;

        let Self { name, timeout, .. } = *self;
        let left = attempt.time_left();
        let uses_own_timeout = !timeout.is_zero() && timeout < left;
        request.timeout = if uses_own_timeout { timeout } else { left };

        request.headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static(USER_AGENT));
        // A broken body must not hide the status.
        request.body_is_optional = true;
        // Some services echo the message several times, with extra escaping.
        request.max_response_bytes += 4 * request.body.len();

        // Errors show only the host, because the rest of the URL may be secret.
        let method = request.method.clone();
        let host = authority(&request.url);
        self.client.send(request).await.map_err(|error| {
            let timed_out = matches!(error, SendError::Timeout(_));
            let text = format!("{} \"<redacted>\": {host}: {error}", title_case(&method));
            let unconfirmed = timed_out || matches!(error, SendError::Closed(_));
            let failure = if timed_out && uses_own_timeout {
                Failure::retryable(format!(
                    "{text}: configured {name} timeout reached ({})",
                    format_duration(timeout)
                ))
            } else {
                Failure::retryable(text).with_reason(error.reason())
            };
            if unconfirmed { failure.unconfirmed() } else { failure }
        })
    }
}

/// Serializes a JSON body with a trailing newline, as Alertmanager sends it.
pub(super) fn json_body<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Failure> {
    let mut json = Vec::with_capacity(4096);
    write_json(value, &mut json).map_err(|error| Failure::permanent(format!("json: {error}")))?;
    json.push(b'\n');
    Ok(json)
}

/// Builds a request with a JSON body.
pub(super) fn json_request<T: Serialize + ?Sized>(
    method: Method,
    url: &str,
    value: &T,
) -> Result<Request, Failure> {
    encoded_json_request(method, url, json_body(value)?)
}

/// Builds a request with a body that is already JSON.
pub(super) fn encoded_json_request(
    method: Method,
    url: &str,
    json: Vec<u8>,
) -> Result<Request, Failure> {
    let mut request = request(method, url, json)?;
    request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(request)
}

/// Builds a request with a raw body. The error omits the URL, which may hold a secret.
pub(super) fn request(
    method: Method,
    url: &str,
    body: impl Into<Bytes>,
) -> Result<Request, Failure> {
    let url = parse(&method, url)?;
    Ok(request_to(method, url, body))
}

pub(super) fn request_to(method: Method, url: Url, body: impl Into<Bytes>) -> Request {
    // `Service::exchange` sets the timeout.
    Request { body: body.into(), ..Request::new(method, url, Duration::ZERO) }
}

/// Parses a request URL. The error omits the URL.
pub(super) fn parse(method: &Method, url: &str) -> Result<Url, Failure> {
    parse_url(url).map_err(|error| {
        // Retryable, because the URL may come from a file that is fixed before the next attempt.
        Failure::retryable(format!("{} \"<redacted>\": not a URL: {error}", title_case(method)))
    })
}

/// Builds a sensitive header value from the secret at `key`.
pub(super) fn secret_header(secret: &Secret, key: &str) -> Result<HeaderValue, Failure> {
    let mut value = HeaderValue::from_str(secret.expose()).map_err(|_error| {
        Failure::permanent(format!("{key}: contains a character that is invalid in an HTTP header"))
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// Appends `path`, which may include a query, to the path of `base`.
pub(super) fn append_path(base: &Url, path: &str) -> Url {
    let (path, query) =
        path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
    let mut url = base.clone();
    url.set_path(&format!("{}{path}", base.path()));
    if query.is_some() {
        url.set_query(query);
    }
    url
}

/// Appends `segments` to the path of `base`, escaping each one.
pub(super) fn join_path(base: &Url, segments: &[&str]) -> Url {
    let mut url = base.clone();
    if let Ok(mut path) = url.path_segments_mut() {
        path.pop_if_empty().extend(segments);
    }
    url
}

/// Formats a method as Go's HTTP errors do: `Post`.
fn title_case(method: &Method) -> String {
    let (first, rest) = method.as_str().split_at(1);
    format!("{first}{}", rest.to_ascii_lowercase())
}
