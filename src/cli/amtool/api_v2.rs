//! A client for the API v2 operations that amtool uses.

use bytes::Bytes;
use http::{HeaderValue, Method, StatusCode, header};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;
use url::Url;

use crate::model::{
    AlertmanagerStatus, Endpoint, GettableAlert, GettableSilence, PostableSilence,
    without_credentials,
};
use crate::net::{HttpClient, Request, SendError};

/// Enough for several hundred thousand alerts.
const MAX_RESPONSE_BYTES: usize = 512 << 20;
/// How much of a non-JSON response body an error message includes.
const MAX_ERROR_CHARS: usize = 300;

/// An operation as named in the OpenAPI specification.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Operation {
    method: Method,
    /// The path template, with `{silenceID}` as a placeholder.
    path: &'static str,
    id: &'static str,
}

const GET_STATUS: Operation = Operation { method: Method::GET, path: "/status", id: "getStatus" };
const GET_ALERTS: Operation = Operation { method: Method::GET, path: "/alerts", id: "getAlerts" };
const POST_ALERTS: Operation =
    Operation { method: Method::POST, path: "/alerts", id: "postAlerts" };
const GET_SILENCES: Operation =
    Operation { method: Method::GET, path: "/silences", id: "getSilences" };
const POST_SILENCES: Operation =
    Operation { method: Method::POST, path: "/silences", id: "postSilences" };
const GET_SILENCE: Operation =
    Operation { method: Method::GET, path: "/silence/{silenceID}", id: "getSilence" };
const DELETE_SILENCE: Operation =
    Operation { method: Method::DELETE, path: "/silence/{silenceID}", id: "deleteSilence" };

/// A failed operation. The messages match amtool's, but include the server's response where amtool
/// omits it.
#[derive(Debug, thiserror::Error)]
pub(in crate::cli) enum ApiError {
    /// The request got no response.
    #[error("{method} {url}: {source}")]
    Send {
        method: Method,
        /// The request URL, without credentials.
        url: Box<Url>,
        source: SendError,
    },
    /// A failure that the OpenAPI specification declares: 400, 404 or 500, with a JSON string or an
    /// empty body.
    #[error("[{method} {path}][{}] {id}{}{}", .status.as_u16(), failure_name(*.status), with_leading_space(.payload))]
    Refused {
        method: Method,
        /// The path template, with `{silenceID}` as a placeholder.
        path: &'static str,
        id: &'static str,
        status: StatusCode,
        /// The response body: a JSON string, or empty.
        payload: String,
    },
    /// Any other error status, or a response that does not follow the API.
    #[error("[{method} {path}] {id} (status {}): {message}", .status.as_u16())]
    Unexpected {
        method: Method,
        /// The path template, with `{silenceID}` as a placeholder.
        path: &'static str,
        id: &'static str,
        status: StatusCode,
        /// The server's message, or why the response is invalid.
        message: String,
    },
}

impl ApiError {
    /// Returns true if the requested object does not exist.
    #[must_use]
    pub(in crate::cli) fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { status: StatusCode::NOT_FOUND, .. })
    }
}

fn failure_name(status: StatusCode) -> &'static str {
    match status {
        StatusCode::BAD_REQUEST => "BadRequest",
        StatusCode::NOT_FOUND => "NotFound",
        _ => "InternalServerError",
    }
}

fn with_leading_space(payload: &str) -> String {
    if payload.is_empty() { String::new() } else { format!(" {payload}") }
}

/// A filter for alerts. States that are set to false are excluded, so the default matches no alert.
/// Start from [`AlertQuery::all`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::cli) struct AlertQuery {
    /// Include alerts that are not silenced, inhibited or muted.
    pub(in crate::cli) active: bool,
    /// Include inhibited alerts.
    pub(in crate::cli) inhibited: bool,
    /// Include silenced alerts.
    pub(in crate::cli) silenced: bool,
    /// Include alerts that have not been processed yet.
    pub(in crate::cli) unprocessed: bool,
    /// A regular expression for the receiver name. Empty matches every receiver.
    pub(in crate::cli) receiver: String,
    /// Label matchers, which the server parses.
    pub(in crate::cli) filter: Vec<String>,
}

impl AlertQuery {
    /// Matches every alert, in any state.
    #[must_use]
    pub(in crate::cli) fn all() -> Self {
        Self { active: true, inhibited: true, silenced: true, unprocessed: true, ..Self::default() }
    }
}

/// An API v2 client for one task. All its requests share one deadline.
#[derive(Debug, Clone)]
pub(in crate::cli) struct ApiV2 {
    http: HttpClient,
    endpoint: Endpoint,
    deadline: Instant,
}

impl ApiV2 {
    /// Creates a client for the server at `endpoint`. `http` supplies the credentials and, if there
    /// is one, the Unix socket.
    #[must_use]
    pub(in crate::cli) fn new(http: HttpClient, endpoint: Endpoint, deadline: Instant) -> Self {
        Self { http, endpoint, deadline }
    }

    /// Returns the server's status.
    pub(in crate::cli) async fn status(&self) -> Result<AlertmanagerStatus, ApiError> {
        self.query(&GET_STATUS, self.url(&GET_STATUS)).await
    }

    /// Returns the matching alerts in the server's order.
    pub(in crate::cli) async fn alerts(
        &self,
        query: &AlertQuery,
    ) -> Result<Vec<GettableAlert>, ApiError> {
        self.query(&GET_ALERTS, self.alerts_url(query)).await
    }

    /// Like [`Self::alerts`], with the events that a tocsin keeps past their timeout. Alertmanager
    /// ignores the additional parameter.
    pub(in crate::cli) async fn alerts_with_still_forwarded(
        &self,
        query: &AlertQuery,
    ) -> Result<Vec<GettableAlert>, ApiError> {
        let mut url = self.alerts_url(query);
        url.query_pairs_mut().append_pair("waiting", "true");
        self.query(&GET_ALERTS, url).await
    }

    fn alerts_url(&self, query: &AlertQuery) -> Url {
        let mut url = self.url(&GET_ALERTS);
        let states = [
            ("active", query.active),
            ("inhibited", query.inhibited),
            ("silenced", query.silenced),
            ("unprocessed", query.unprocessed),
        ];
        for (state, wanted) in states {
            url.query_pairs_mut().append_pair(state, if wanted { "true" } else { "false" });
        }
        if !query.receiver.is_empty() {
            url.query_pairs_mut().append_pair("receiver", &query.receiver);
        }
        append_filter(&mut url, &query.filter);
        url
    }

    /// Posts alerts.
    ///
    /// A server that rejects some of them still accepts the valid ones.
    pub(in crate::cli) async fn post_alerts(
        &self,
        alerts: &[impl Serialize],
    ) -> Result<(), ApiError> {
        self.post_alerts_with(alerts, None).await
    }

    /// Like [`Self::post_alerts`], with a query parameter for tocsin. Alertmanager ignores it.
    pub(in crate::cli) async fn post_alerts_with(
        &self,
        alerts: &[impl Serialize],
        parameter: Option<(&str, &str)>,
    ) -> Result<(), ApiError> {
        let mut url = self.url(&POST_ALERTS);
        if let Some((name, value)) = parameter {
            url.query_pairs_mut().append_pair(name, value);
        }
        self.send(&POST_ALERTS, url, json(&POST_ALERTS, alerts)?).await.map(drop)
    }

    /// Returns the silences, in any state, that have all the matchers in `filter`.
    pub(in crate::cli) async fn silences(
        &self,
        filter: &[String],
    ) -> Result<Vec<GettableSilence>, ApiError> {
        let mut url = self.url(&GET_SILENCES);
        append_filter(&mut url, filter);
        self.query(&GET_SILENCES, url).await
    }

    /// Returns the silence with this ID, in any state.
    pub(in crate::cli) async fn silence(&self, id: &str) -> Result<GettableSilence, ApiError> {
        self.query(&GET_SILENCE, self.silence_url(id)).await
    }

    /// Creates or updates a silence and returns its ID. If an update cannot be made in place, the
    /// server expires the old silence and returns a new ID.
    pub(in crate::cli) async fn post_silence(
        &self,
        silence: &PostableSilence,
    ) -> Result<String, ApiError> {
        Ok(self.set_silence(silence).await?.0)
    }

    /// Also returns tocsin's warning, if the silence does not apply in the Alertmanagers.
    pub(in crate::cli) async fn set_silence(
        &self,
        silence: &PostableSilence,
    ) -> Result<(String, Option<String>), ApiError> {
        #[derive(serde::Deserialize)]
        struct Created {
            #[serde(rename = "silenceID")]
            id: String,
            warning: Option<String>,
        }
        let url = self.url(&POST_SILENCES);
        let response = self.send(&POST_SILENCES, url, json(&POST_SILENCES, silence)?).await?;
        decode(&POST_SILENCES, &response).map(|created: Created| (created.id, created.warning))
    }

    /// Expires a silence. Returns tocsin's warning, if it is still in effect in an Alertmanager.
    pub(in crate::cli) async fn delete_silence(
        &self,
        id: &str,
    ) -> Result<Option<String>, ApiError> {
        let response = self.send(&DELETE_SILENCE, self.silence_url(id), Bytes::new()).await?;
        let body: serde_json::Value = decode(&DELETE_SILENCE, &response).unwrap_or_default();
        Ok(body["warning"].as_str().map(str::to_owned))
    }

    fn url(&self, operation: &Operation) -> Url {
        self.endpoint.url(&format!("/api/v2{}", operation.path))
    }

    fn silence_url(&self, id: &str) -> Url {
        let mut url = self.endpoint.url("/api/v2/silence");
        if let Ok(mut segments) = url.path_segments_mut() {
            segments.push(id);
        }
        url
    }

    async fn query<T: DeserializeOwned>(
        &self,
        operation: &Operation,
        url: Url,
    ) -> Result<T, ApiError> {
        decode(operation, &self.send(operation, url, Bytes::new()).await?)
    }

    /// Sends one request and returns the body of a 2xx response.
    async fn send(&self, operation: &Operation, url: Url, body: Bytes) -> Result<Bytes, ApiError> {
        let timeout = self.deadline.saturating_duration_since(Instant::now());
        let mut request = Request::new(operation.method.clone(), url, timeout);
        request.max_response_bytes = MAX_RESPONSE_BYTES;
        request.headers.insert(header::ACCEPT, HeaderValue::from_static("application/json"));
        if !body.is_empty() {
            request
                .headers
                .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        }
        request.body = body;

        let (method, url) = (request.method.clone(), Box::new(without_credentials(&request.url)));
        let response = self.http.send(request).await.map_err(|source| ApiError::Send {
            method,
            url,
            source,
        })?;

        if response.truncated {
            return Err(unexpected(
                operation,
                response.status,
                format!("the response exceeds {} MiB", MAX_RESPONSE_BYTES >> 20),
            ));
        }
        if response.status.is_success() {
            return Ok(response.body);
        }
        Err(error_from_response(operation, response.status, &response.body))
    }
}

fn append_filter(url: &mut Url, filter: &[String]) {
    for matcher in filter {
        url.query_pairs_mut().append_pair("filter", matcher);
    }
}

fn json(operation: &Operation, value: &(impl Serialize + ?Sized)) -> Result<Bytes, ApiError> {
    let body = serde_json::to_vec(value)
        .map_err(|error| unexpected(operation, StatusCode::BAD_REQUEST, error.to_string()))?;
    Ok(Bytes::from(body))
}

fn decode<T: DeserializeOwned>(operation: &Operation, body: &[u8]) -> Result<T, ApiError> {
    serde_json::from_slice(body).map_err(|error| {
        unexpected(
            operation,
            StatusCode::OK,
            format!("not a valid Alertmanager API v2 response: {error}"),
        )
    })
}

fn unexpected(operation: &Operation, status: StatusCode, message: String) -> ApiError {
    let Operation { method, path, id } = operation.clone();
    ApiError::Unexpected { method, path, id, status, message }
}

/// Converts an error response. Handlers return a JSON string, go-openapi returns an object with
/// `message`, and a proxy may return anything.
fn error_from_response(operation: &Operation, status: StatusCode, body: &[u8]) -> ApiError {
    #[derive(serde::Deserialize)]
    struct OpenApiError {
        message: String,
    }
    let declared = matches!(
        status,
        StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::INTERNAL_SERVER_ERROR
    );
    let text = String::from_utf8_lossy(body).trim().to_owned();
    if declared && (text.is_empty() || serde_json::from_slice::<String>(body).is_ok()) {
        let Operation { method, path, id } = operation.clone();
        return ApiError::Refused { method, path, id, status, payload: text };
    }
    let message = match serde_json::from_slice::<OpenApiError>(body) {
        Ok(error) => error.message,
        Err(_) if text.is_empty() => {
            status.canonical_reason().unwrap_or("empty response").to_owned()
        }
        Err(_) => text.chars().take(MAX_ERROR_CHARS).collect(),
    };
    unexpected(operation, status, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::ClientOptions;

    #[test]
    fn error_messages_match_amtool() {
        let cases: [(&Operation, u16, &str, &str); 7] = [
            (
                &GET_ALERTS,
                400,
                "\"bad matcher format: nope\"\n",
                "[GET /alerts][400] getAlertsBadRequest \"bad matcher format: nope\"",
            ),
            (&DELETE_SILENCE, 404, "", "[DELETE /silence/{silenceID}][404] deleteSilenceNotFound"),
            (
                &GET_SILENCE,
                500,
                "\"x\"",
                "[GET /silence/{silenceID}][500] getSilenceInternalServerError \"x\"",
            ),
            (
                &DELETE_SILENCE,
                422,
                "{\"code\":601,\"message\":\"silenceID in path must be of type uuid: \\\"foo\\\"\"}",
                "[DELETE /silence/{silenceID}] deleteSilence (status 422): silenceID in path must be of type uuid: \"foo\"",
            ),
            (
                &GET_ALERTS,
                404,
                "404 page not found\n",
                "[GET /alerts] getAlerts (status 404): 404 page not found",
            ),
            (
                &GET_ALERTS,
                404,
                "{\"code\":404,\"message\":\"path /x was not found\"}",
                "[GET /alerts] getAlerts (status 404): path /x was not found",
            ),
            (&GET_STATUS, 502, "", "[GET /status] getStatus (status 502): Bad Gateway"),
        ];
        for (operation, status, body, expected) in cases {
            let error = error_from_response(
                operation,
                StatusCode::from_u16(status).unwrap(),
                body.as_bytes(),
            );
            assert_eq!(error.to_string(), expected);
            assert_eq!(error.is_not_found(), status == 404 && body.is_empty(), "{expected}");
        }
    }

    #[test]
    fn ids_are_escaped_and_credentials_are_redacted() {
        let endpoint = Endpoint::parse("http://user:secret@am:9093/prefix").unwrap();
        let client = ApiV2::new(
            HttpClient::plain(ClientOptions::default()).unwrap(),
            endpoint,
            Instant::now(),
        );
        let url = client.silence_url("a/b?c");
        assert_eq!(url.path(), "/prefix/api/v2/silence/a%2Fb%3Fc");
        assert_eq!(
            without_credentials(&url).as_str(),
            "http://am:9093/prefix/api/v2/silence/a%2Fb%3Fc"
        );
    }
}
