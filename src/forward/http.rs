//! The HTTP implementation of [`Post`].

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ::http::{HeaderValue, Method, header};
use memchr::memmem;
use serde::Deserialize;
use serde::de::IgnoredAny;
use smol_str::SmolStr;

use super::chain::{PeerInfo, TOCSIN_PATH};
use super::listing::Filter;
use super::post::{
    Api, BoxFuture, ForwardError, Listed, Post, PostError, PostRequest, PostResponse,
    StatusResponse,
};
use super::reader::{Items, Reader};
use super::start_delay::Dispatch;
use crate::config::{AlertmanagerConfig, parse_url};
use crate::model::{
    ApiTime, ENDED_AT, FailureReason, GettableSilence, LAST_REPORTED_AT, LabelSet, ReportedStatus,
    Silence, Timestamp, base_url, parse_duration, parse_version, status_url,
};
use crate::net::{ClientOptions, HttpClient, NetError, Redirect, Request, Response, SendError};

/// Timeout of a status request. A target that does not respond to it may still accept alerts.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
/// The status response includes the whole Alertmanager config, so it can be large.
const MAX_STATUS_BYTES: usize = 16 << 20;

/// The HTTP client of one `alerting.alertmanagers` entry.
#[derive(Debug)]
pub struct HttpPost {
    client: HttpClient,
    reader: Reader,
    clock: fn() -> Timestamp,
}

impl HttpPost {
    /// Builds the client of an entry. `clock` is the wall clock, needed for dates in headers.
    ///
    /// # Errors
    ///
    /// Fails if a certificate, key or credential of the entry is unusable.
    pub fn new(config: &AlertmanagerConfig, clock: fn() -> Timestamp) -> Result<Self, NetError> {
        let options = ClientOptions {
            sigv4: config.sigv4.clone(),
            guards_connections: true,
            ..ClientOptions::default()
        };
        let client = HttpClient::new(&config.http_client, options)?;
        Ok(Self { reader: Reader::new(client.clone()), client, clock })
    }
}

impl Post for HttpPost {
    fn post(&self, request: PostRequest) -> BoxFuture<Result<PostResponse, PostError>> {
        let (client, clock) = (self.client.clone(), self.clock);
        Box::pin(async move {
            let failed = |error: &dyn std::fmt::Display| {
                PostError::Failed(ForwardError::new(FailureReason::Other, error.to_string()))
            };
            let url = parse_url(&request.url).map_err(|error| failed(&error))?;
            let path = HeaderValue::from_str(&request.path).map_err(|error| failed(&error))?;

            let mut post = Request::new(Method::POST, url.clone(), request.timeout);
            post.body = request.body;
            post.may_connect = request.may_connect;
            post.body_is_optional = true;
            post.headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            post.headers.insert(TOCSIN_PATH, path);

            let response = client.send(post).await.map_err(|error| match error {
                SendError::NoConnection => PostError::NoConnection,
                error => PostError::Failed(error.into()),
            })?;

            Ok(PostResponse {
                status: response.status.as_u16(),
                status_text: response.status_text(),
                retry_after: response.retry_after(clock()),
                body: String::from_utf8_lossy(&response.body).into_owned(),
                is_web_page: response.is_web_page(),
                has_html_type: response.has_html_type(),
                redirect: Redirect::of(&response, &url, "/api/v2/alerts"),
                tocsin: PeerInfo::of(&response.headers),
            })
        })
    }

    fn status(
        &self,
        url: Arc<str>,
        timeout: Duration,
    ) -> BoxFuture<Result<StatusResponse, ForwardError>> {
        let (client, clock) = (self.client.clone(), self.clock);
        Box::pin(async move {
            // If relabeling replaced the path, the status URL cannot be derived from it.
            let Some(status) = status_url(&url).and_then(|status| parse_url(&status).ok()) else {
                return Ok(StatusResponse::default());
            };

            let mut request = Request::new(Method::GET, status, timeout.min(STATUS_TIMEOUT));
            request.max_response_bytes = MAX_STATUS_BYTES;
            let mut sent =
                client.send(Request { follows_redirects: false, ..request.clone() }).await;
            if sent.as_ref().is_ok_and(|response| response.status.is_redirection()) {
                sent = client.send(request).await;
                // The target of the redirect is unreachable. Only a push shows what that means.
                if sent.as_ref().is_err_and(SendError::is_unreachable) {
                    return Ok(StatusResponse::default());
                }
            }

            match sent {
                Ok(response) => Ok(StatusResponse::of(&response, clock())),
                Err(error) if error.is_unreachable() => Err(error.into()),
                Err(_no_response) => Ok(StatusResponse::default()),
            }
        })
    }

    fn firing(
        &self,
        url: Arc<str>,
        filter: Filter,
        timeout: Duration,
    ) -> BoxFuture<Option<HashMap<LabelSet, Listed>>> {
        let reader = self.reader.clone();
        Box::pin(async move {
            let mut url = parse_url(&url).ok()?;
            for matcher in filter.matchers() {
                url.query_pairs_mut().append_pair("filter", &matcher);
            }

            let mut firing = HashMap::new();
            let mut visit =
                |alert: ListedAlert| firing.extend(alert.live().filter(|it| filter.matches(&it.0)));
            let effect = "repeated resolves cannot be checked against its alerts";
            reader.read(url, timeout, effect, &mut Items::new(&mut visit)).await?;
            Some(firing)
        })
    }

    /// Alertmanager has no gauge of its alerts until then.
    fn dispatch(&self, url: Arc<str>, timeout: Duration) -> BoxFuture<Dispatch> {
        let url = base_url(&url).and_then(|base| parse_url(&format!("{base}/metrics")).ok());
        let reader = self.reader.clone();
        Box::pin(async move {
            let (Some(url), mut metrics) = (url, Vec::new()) else { return Dispatch::Unknown };
            let read =
                reader.read(url, timeout, "assuming a start delay of 2m", &mut metrics).await;
            let has =
                |text: &str| read.is_some() && memmem::find(&metrics, text.as_bytes()).is_some();
            if has("\nalertmanager_alerts{") {
                Dispatch::Running
            } else if has("\nalertmanager_build_info{") {
                Dispatch::Delayed
            } else {
                Dispatch::Unknown
            }
        })
    }

    fn silences(&self, url: Arc<str>, timeout: Duration) -> BoxFuture<Vec<Silence>> {
        let url =
            url.strip_suffix("/alerts").and_then(|api| parse_url(&format!("{api}/silences")).ok());
        let reader = self.reader.clone();
        Box::pin(async move {
            let (Some(url), mut silences) = (url, Vec::new()) else { return Vec::new() };
            let mut visit = |silence: GettableSilence| silences.push(Silence::from(silence));
            let effect = "an alert that was silenced may be delivered late";
            reader.read(url, timeout, effect, &mut Items::new(&mut visit)).await;
            silences
        })
    }
}

/// What forwarding needs of a `GettableAlert`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListedAlert {
    labels: BTreeMap<SmolStr, SmolStr>,
    #[serde(default)]
    annotations: BTreeMap<SmolStr, IgnoredAny>,
    starts_at: ApiTime,
    ends_at: ApiTime,
    updated_at: ApiTime,
    #[serde(default, rename = "generatorURL")]
    generator_url: Box<str>,
}

impl ListedAlert {
    /// `None` for a late firing, which is no newer one.
    fn live(self) -> Option<(LabelSet, Listed)> {
        let is_late =
            [ENDED_AT, LAST_REPORTED_AT].iter().any(|name| self.annotations.contains_key(*name));
        let (starts_at, ends_at, updated_at) =
            (self.starts_at.at, self.ends_at.at, self.updated_at.at);
        let listed = Listed { starts_at, ends_at, updated_at, generator_url: self.generator_url };
        (!is_late).then(|| (self.labels.into_iter().collect(), listed))
    }
}

/// Alertmanager prints `global` first, so the rest of a large configuration need not be parsed.
fn read_resolve_timeout(config: &str) -> Option<Duration> {
    let global = config.strip_prefix("global:\n")?;
    let mut lines = global.lines().take_while(|line| line.starts_with(' '));
    let value = lines.find_map(|line| line.trim_start().strip_prefix("resolve_timeout: "))?;
    parse_duration(value.trim_matches('"')).ok().filter(|timeout| !timeout.is_zero())
}

impl StatusResponse {
    /// Reads a response to `GET /api/v2/status` that arrived at `now`.
    pub(crate) fn of(response: &Response, now: Timestamp) -> Self {
        let clock_offset = response.date().map(|date| date.unix_seconds() - now.unix_seconds());
        let status = ReportedStatus::decode(&response.body).unwrap_or_default();
        let Some(started_at) = status.started_at else {
            return Self { api: api_without_status(response), clock_offset, ..Self::default() };
        };

        let resolve_timeout = status.config.as_deref().and_then(read_resolve_timeout);
        let version = parse_version(&status.version);
        let config = status.config.filter(|_| PeerInfo::of(&response.headers).is_none());
        let (api, config) = (Api::V2 { started_at }, config.map(Arc::from));
        Self { api, clock_offset, resolve_timeout, config, version }
    }
}

fn api_without_status(response: &Response) -> Api {
    match response.status.as_u16() {
        200..300 if !response.truncated => Api::Other,
        200..300 | 408 | 429 | 500.. => Api::Unknown,
        _ => Api::Missing,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Mutex;
    use std::time::Duration;

    use bytes::Bytes;
    use tokio::time::Instant;

    use super::*;
    use crate::config::PrometheusConfig;
    use crate::forward::TOCSIN_ID;
    use crate::net::testing::{Server, ok};

    fn entry(extra: &str) -> AlertmanagerConfig {
        let text = format!("alerting:\n  alertmanagers:\n    - timeout: 5s\n      {extra}\n");
        let config = PrometheusConfig::parse(Path::new("prometheus.yml"), &text, &|_| None);
        config.expect("valid config").alerting.alertmanagers.remove(0)
    }

    async fn post(server: &Server, extra: &str) -> Result<PostResponse, PostError> {
        let client =
            HttpPost::new(&entry(extra), || Timestamp::UNIX_EPOCH).expect("valid client config");
        let request = PostRequest {
            url: Arc::from(server.url("/api/v2/alerts").as_str()),
            body: Bytes::from_static(b"[{}]"),
            timeout: Duration::from_secs(5),
            path: Arc::from("them,us"),
            may_connect: true,
        };
        client.post(request).await
    }

    #[tokio::test]
    async fn posts_what_alertmanager_expects() {
        let server =
            Server::start(|_| (200, vec![(TOCSIN_ID, "them".to_owned())], String::new())).await;
        let response = post(&server, "basic_auth: {username: oncall, password: sesame}").await;
        let response = response.expect("a response");
        assert_eq!(
            (response.status, response.tocsin.map(|tocsin| tocsin.id).as_deref()),
            (200, Some("them"))
        );
        let seen = server.requests().remove(0);
        assert_eq!((seen.method.as_str(), seen.uri.path()), ("POST", "/api/v2/alerts"));
        assert_eq!(seen.header("content-type"), Some("application/json"));
        assert_eq!(seen.header(TOCSIN_PATH), Some("them,us"));
        assert_eq!(seen.header("content-length"), Some("4"));
        assert_eq!(seen.header("accept-encoding"), None);
        assert_eq!(seen.header("authorization"), Some("Basic b25jYWxsOnNlc2FtZQ=="));
        assert_eq!(seen.body, &b"[{}]"[..]);
    }

    #[tokio::test]
    async fn a_redirect_that_would_lose_the_alerts_is_a_failure() {
        let server = Server::start(|seen| match seen.method.as_str() {
            "POST" => (301, vec![("location", "/elsewhere".to_owned())], String::new()),
            _ => ok("nothing was delivered"),
        })
        .await;
        let response = post(&server, "").await.expect("a response");
        assert_eq!(response.status_text, "301 Moved Permanently");
        assert_eq!(response.redirect.expect("a target").target, server.url("/elsewhere").as_str());
        assert_eq!(server.requests().len(), 1);
    }

    #[tokio::test]
    async fn a_server_that_redirects_to_an_unreachable_one_is_reachable() {
        let location = || vec![("location", "http://127.0.0.1:1/api/v2/status".to_owned())];
        let server = Server::start(move |_| (301, location(), String::new())).await;
        let client = HttpPost::new(&entry(""), || Timestamp::UNIX_EPOCH).unwrap();
        let url = Arc::from(server.url("/api/v2/alerts").as_str());
        assert_eq!(client.status(url, Duration::from_secs(5)).await, Ok(StatusResponse::default()));
    }

    #[tokio::test]
    async fn error_responses_keep_body_and_retry_after() {
        let server = Server::start(|_| {
            (503, vec![("retry-after", "7".to_owned())], "\"too busy\"".to_owned())
        })
        .await;
        let response = post(&server, "").await.expect("a response");
        assert_eq!(response.status_text, "503 Service Unavailable");
        assert_eq!(response.retry_after, Some(Duration::from_secs(7)));
        assert_eq!(response.body, "\"too busy\"");
    }

    #[tokio::test]
    async fn error_responses_are_redacted() {
        let server =
            Server::start(|seen| (400, Vec::new(), format!("hunter2 {:?}", seen.headers))).await;
        for login in [
            "basic_auth: {username: tim, password: hunter2}".to_owned(),
            format!(
                "oauth2: {{client_id: tim, client_secret: hunter2, token_url: '{}'}}",
                server.url("/")
            ),
            format!("proxy_url: '{}'", server.url("/").as_str().replace("//", "//tim:hunter2@")),
        ] {
            let output = format!("{:?}", post(&server, &login).await);
            assert!(output.contains("Basic <redacted>") && !output.contains("hunter2"), "{output}");
        }
    }

    #[tokio::test]
    async fn start_time_is_read_from_the_status() {
        let responses = [
            (200, r#"{"config":{"original":"x"},"uptime":"2026-12-17T08:25:54.966Z"}"#),
            (200, "<html>"),
            (405, ""),
            (502, ""),
        ];
        let next = Mutex::new(responses.into_iter());
        let server = Server::start(move |_| {
            let (status, text) = next.lock().unwrap().next().unwrap();
            (status, Vec::new(), text.to_owned())
        })
        .await;
        let client = HttpPost::new(&entry(""), || Timestamp::UNIX_EPOCH).unwrap();
        let status = async |url: &str| {
            client.status(Arc::from(url), Duration::from_secs(5)).await.map(|status| status.api)
        };
        let url = server.url("/am/api/v2/alerts").to_string();
        let started_at = Timestamp::parse("2026-12-17T08:25:54.966Z").unwrap();
        for expected in [Api::V2 { started_at }, Api::Other, Api::Missing, Api::Unknown] {
            assert_eq!(status(&url).await, Ok(expected));
        }
        assert_eq!(server.requests()[0].uri.path(), "/am/api/v2/status");
        drop(server);
        assert!(status("http://127.0.0.1:1/api/v2/alerts").await.is_err());
    }

    /// The listener acts like a proxy that accepts connections and never responds.
    #[tokio::test(start_paused = true)]
    async fn an_unresponsive_status_endpoint_is_asked_every_time() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url: Arc<str> =
            format!("http://{}/api/v2/alerts", listener.local_addr().unwrap()).into();
        let client = HttpPost::new(&entry(""), || Timestamp::UNIX_EPOCH).unwrap();
        let status = async || {
            let began = Instant::now();
            let status = client.status(Arc::clone(&url), Duration::from_secs(5)).await;
            assert_eq!(status, Ok(StatusResponse::default()));
            began.elapsed().as_secs()
        };
        assert_eq!((status().await, status().await), (3, 3));
    }

    /// Every push to a replaced target counts as failed, which would page the backup.
    #[test]
    fn a_truncated_status_does_not_show_that_the_alertmanager_was_replaced() {
        let response = Response {
            status: ::http::StatusCode::OK,
            headers: ::http::HeaderMap::new(),
            body: Bytes::from_static(br#"{"config":{"original":"glo"#),
            truncated: true,
        };
        assert_eq!(StatusResponse::of(&response, Timestamp::UNIX_EPOCH).api, Api::Unknown);
    }
}
