//! Talking to a service over HTTP.

use std::fmt::Write as _;
use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use bytes::Bytes;
use serde::Serialize;
use url::Url;

use super::attempt::Attempt;
use super::failure::{Failure, StatusPolicy};
use crate::config::Secret;
use crate::model::{FailureReason, format_duration, write_json};
use crate::net::{HttpClient, Request, Response, SendError, authority};

/// How requests introduce themselves: services and proxies know Alertmanager by it.
pub(super) const USER_AGENT: &str = "Alertmanager/0.34.0";

/// The client of one integration, and how it judges answers.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) client: HttpClient,
    pub(super) policy: StatusPolicy,
    /// The integration's name in timeout errors.
    pub(super) name: &'static str,
    /// The configured `timeout`, or zero for none.
    pub(super) timeout: Duration,
}

impl Service {
    /// Posts a value as JSON and judges the answer.
    pub(super) async fn post_json<T: Serialize + ?Sized>(
        &self,
        attempt: &Attempt,
        url: &str,
        value: &T,
    ) -> Result<Response, Failure> {
        let request = json_request(Method::POST, url, value)?;
        self.send(attempt, request).await
    }

    /// Sends a request and judges the status of the answer.
    pub(super) async fn send(
        &self,
        attempt: &Attempt,
        request: Request,
    ) -> Result<Response, Failure> {
        let response = self.exchange(attempt, request).await?;
        self.check_status(attempt, &response)?;
        Ok(response)
    }

    /// Judges the status of an answer.
    pub(super) fn check_status(
        &self,
        attempt: &Attempt,
        response: &Response,
    ) -> Result<(), Failure> {
        let checked = self.policy.check(response);
        checked.map_err(|failure| Failure { after: response.retry_after(attempt.now()), ..failure })
    }

    /// Sends a request within the time of the attempt and of the integration's own `timeout`. An answer may have any
    /// status; having none is worth another attempt.
    pub(super) async fn exchange(
        &self,
        attempt: &Attempt,
        mut request: Request,
    ) -> Result<Response, Failure> {
        let Self { name, timeout, .. } = *self;
        let left = attempt.time_left();
        let uses_own_timeout = !timeout.is_zero() && timeout < left;
        request.timeout = if uses_own_timeout { timeout } else { left };
        request.headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static(USER_AGENT));
        // Some repeat the message, more than once and escaped anew.
        request.max_answer += 4 * request.body.len();
        // The rest of the URL may be a secret.
        let method = title_case(&request.method);
        let host = authority(&request.url);
        self.client.send(request).await.map_err(|error| {
            let timed_out = matches!(error, SendError::Timeout(_));
            let text = format!("{method} \"<redacted>\": {host}: {error}");
            let unconfirmed = timed_out || matches!(error, SendError::Closed(_));
            let failure = if timed_out && uses_own_timeout {
                Failure::retryable(format!(
                    "{text}: configured {name} timeout reached ({})",
                    format_duration(timeout)
                ))
            } else if timed_out {
                Failure::retryable(text).with_reason(FailureReason::ContextDeadlineExceeded)
            } else {
                Failure::retryable(text)
            };
            if unconfirmed { failure.unconfirmed() } else { failure }
        })
    }
}

/// A value as the JSON body of a request, which ends with a line break as Go's encoder leaves it.
pub(super) fn json_body<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Failure> {
    let mut json = Vec::with_capacity(4096);
    write_json(value, &mut json).map_err(|error| Failure::permanent(format!("json: {error}")))?;
    json.push(b'\n');
    Ok(json)
}

/// A request with a value as its JSON body.
pub(super) fn json_request<T: Serialize + ?Sized>(
    method: Method,
    url: &str,
    value: &T,
) -> Result<Request, Failure> {
    let mut request = request(method, url, json_body(value)?)?;
    request.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(request)
}

/// A request with a body of any kind. The error of a URL that is none does not repeat it: it may hold a secret.
pub(super) fn request(
    method: Method,
    url: &str,
    body: impl Into<Bytes>,
) -> Result<Request, Failure> {
    let url = parse(&method, url)?;
    Ok(request_to(method, url, body))
}

pub(super) fn request_to(method: Method, url: Url, body: impl Into<Bytes>) -> Request {
    // The time that is left is known when the request is sent.
    Request { body: body.into(), ..Request::new(method, url, Duration::ZERO) }
}

/// The URL of a request. The error does not repeat it.
pub(super) fn parse(method: &Method, url: &str) -> Result<Url, Failure> {
    Url::parse(url).map_err(|error| {
        // A file may be written anew before the next attempt.
        Failure::retryable(format!("{} \"<redacted>\": not a URL: {error}", title_case(method)))
    })
}

/// The value of a header that holds a secret from `key`.
pub(super) fn secret_header(secret: &Secret, key: &str) -> Result<HeaderValue, Failure> {
    let mut value = HeaderValue::from_str(secret.expose()).map_err(|_error| {
        Failure::permanent(format!("{key}: holds a character that no header may"))
    })?;
    value.set_sensitive(true);
    Ok(value)
}

/// The URL with `path`, which may have a query, after its own path.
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

/// A text as Go's `url.QueryEscape` writes it.
pub(super) fn query_escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b' ' => escaped.push('+'),
            b'-' | b'_' | b'.' | b'~' => escaped.push(char::from(byte)),
            byte if byte.is_ascii_alphanumeric() => escaped.push(char::from(byte)),
            byte => {
                // Writing to a string does not fail.
                write!(escaped, "%{byte:02X}").ok();
            }
        }
    }
    escaped
}

/// `Post`, as errors of Go's client begin.
fn title_case(method: &Method) -> String {
    let (first, rest) = method.as_str().split_at(1);
    format!("{first}{}", rest.to_ascii_lowercase())
}
