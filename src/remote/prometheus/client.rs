//! Requests to Prometheus and to the Alertmanagers that it lists.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::task::spawn_blocking;
use url::{Url, form_urlencoded};

use super::metrics::Metrics;
use super::rules::{Rule, RuleGroups};
use super::server::Server;
use super::settings::Settings;
use super::targets::{Identity, Reply};
use crate::config::HttpClientConfig;
use crate::forward::PeerInfo;
use crate::model::{
    LabelSet, ReportedStatus, Timestamp, printable_line, status_url, truncate_for_display,
    with_api_v2,
};
use crate::net::{ClientOptions, HttpClient, Redirect, Request, Response, SendError};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Short, because a dead Alertmanager delays the list by this much.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
// About 45,000 rules. Before 2.49, Prometheus also includes each rule's active alerts.
const MAX_RESPONSE_BYTES: usize = 32 << 20;
/// More rule names could make a URL too long for a proxy.
const MAX_FILTER_NAMES: usize = 50;
/// The last path segments of the web UIs' pages.
const UI_PAGES: [&str; 12] = [
    "alertmanager-discovery",
    "alerts",
    "config",
    "flags",
    "graph",
    "groups",
    "query",
    "rules",
    "service-discovery",
    "status",
    "targets",
    "tsdb-status",
];

/// Why a request did not return what tocsin asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReadError {
    pub(crate) kind: ReadErrorKind,
    pub(crate) message: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadErrorKind {
    /// The credentials or a certificate are rejected, or tocsin cannot load its own.
    Denied,
    /// Something else responds in its place, such as a login page.
    WebPage,
    /// The server has no such endpoint.
    NotFound,
    TooLarge,
    /// The server is a Prometheus in agent mode.
    Agent,
    /// tocsin cannot parse the configuration that the server has loaded.
    NotUnderstood,
    /// The response is not what this API returns.
    Invalid,
    /// Nothing responds, or the server has an error.
    Other,
}

impl ReadError {
    pub(crate) fn new(kind: ReadErrorKind, message: impl ToString) -> Self {
        Self { kind, message: truncate_for_display(&message.to_string()).into_owned() }
    }

    pub(crate) fn other(message: impl ToString) -> Self {
        Self::new(ReadErrorKind::Other, message)
    }

    pub(crate) fn not_understood(path: &str, error: &str) -> Self {
        let error = error.lines().next().unwrap_or_default();
        Self::new(
            ReadErrorKind::NotUnderstood,
            format!("{path}: cannot parse the configuration: {error}"),
        )
    }

    /// The message with the whole URL. `base` is that of the client.
    pub(crate) fn at(&self, base: &str) -> String {
        printable_line(&format!("{base}{}", self.message))
    }

    /// What to change if this is an error of Prometheus.
    pub(crate) fn prometheus_fix(&self, has_http_config: bool) -> &'static str {
        match self.kind {
            ReadErrorKind::Denied if has_http_config => {
                "Correct the credentials or the CA in --prometheus.http.config.file."
            }
            ReadErrorKind::Denied => {
                "Pass its credentials or its CA with --prometheus.http.config.file."
            }
            ReadErrorKind::WebPage => {
                "Point --prometheus.url at Prometheus's own port, not at a proxy that asks for a login."
            }
            ReadErrorKind::NotFound => {
                "Check the port and the path in --prometheus.url. Behind a proxy, check that Prometheus runs."
            }
            ReadErrorKind::Agent => {
                "A Prometheus agent has no rules. Point --prometheus.url at the server that evaluates them."
            }
            ReadErrorKind::TooLarge => "tocsin cannot read a response of this size.",
            ReadErrorKind::NotUnderstood => {
                "Upgrade tocsin, or change that part of the configuration."
            }
            ReadErrorKind::Invalid | ReadErrorKind::Other => {
                "Check that Prometheus runs and responds at --prometheus.url."
            }
        }
    }

    fn unsent(error: SendError) -> Self {
        match error {
            SendError::Tls(_) | SendError::AuthFile { .. } | SendError::Token(_) => {
                Self::new(ReadErrorKind::Denied, error)
            }
            _ => Self::other(error),
        }
    }

    /// Accepts only a complete 200 that is not a web page.
    fn check(response: &Response) -> Result<(), Self> {
        use ReadErrorKind::{Agent, Denied, NotFound, TooLarge, WebPage};
        match response.status.as_u16() {
            200 if response.is_web_page() => {
                Err(Self::new(WebPage, "the response is a web page, such as a login page"))
            }
            200 if response.truncated => {
                let limit = MAX_RESPONSE_BYTES >> 20;
                Err(Self::new(TooLarge, format!("the response is larger than {limit} MiB")))
            }
            200 => Ok(()),
            401 | 403 | 407 => Err(Self::new(Denied, response.status_text())),
            // vmalert responds with 400 to a path that it does not know.
            400 | 404 | 405 | 501 => Err(Self::new(NotFound, response.status_text())),
            // Prometheus has this status for failed queries too, but tocsin sends none.
            422 => Err(Self::new(Agent, response.status_text())),
            _ => Err(Self::other(response.status_text())),
        }
    }
}

pub(crate) struct FiringAlert {
    /// As Prometheus sends them.
    pub(crate) labels: LabelSet,
    /// When it became pending.
    pub(crate) active_at: Option<Timestamp>,
}

#[derive(Debug, Clone)]
pub(crate) struct Client {
    /// Without a trailing slash.
    pub(crate) base: String,
    /// See [`Self::root`].
    root: Arc<OnceLock<String>>,
    pub(crate) has_credentials: bool,
    configured: HttpClient,
    /// Prometheus's credentials must not reach the Alertmanagers.
    plain: HttpClient,
}

impl Client {
    pub(crate) fn new(url: &Url, http_config: Option<&Path>) -> anyhow::Result<Self> {
        let config = http_config.map(HttpClientConfig::load).transpose()?.unwrap_or_default();
        Ok(Self {
            base: url.as_str().trim_end_matches('/').to_owned(),
            root: Arc::default(),
            has_credentials: config.has_credentials(),
            configured: HttpClient::new(&config, ClientOptions::default())?,
            plain: HttpClient::new(&HttpClientConfig::default(), ClientOptions::default())?,
        })
    }

    /// A client for another server, with the same credentials.
    pub(crate) fn at(&self, base: &str) -> Self {
        Self { base: base.to_owned(), root: Arc::new(base.to_owned().into()), ..self.clone() }
    }

    /// The URL below which the API is. A path such as `/alerts` is a page of the web UI or a route
    /// prefix, and only the server can tell which.
    pub(crate) async fn root(&self) -> &str {
        if let Some(root) = self.root.get() {
            return root;
        }
        let parent = match self.base.rsplit_once('/') {
            Some((parent, page)) if UI_PAGES.contains(&page) && !parent.ends_with('/') => parent,
            _ => return &self.base,
        };
        // Debian's Prometheus 2 has only the classic UI.
        for root in [&self.base, parent].into_iter().chain(parent.strip_suffix("/classic")) {
            let url = format!("{root}/api/v1/rules?type=alert&exclude_alerts=true");
            let response = get(&self.configured, &url, TIMEOUT).await;
            match response.and_then(|it| ReadError::check(&it)).map_err(|error| error.kind) {
                Ok(()) => return self.root.get_or_init(|| root.to_owned()),
                Err(ReadErrorKind::NotFound | ReadErrorKind::WebPage) => {}
                Err(_) => return root,
            }
        }
        &self.base
    }

    /// A tocsin reveals that even without credentials.
    pub(crate) async fn is_tocsin(&self) -> bool {
        let response =
            get(&self.plain, &format!("{}/api/v2/status", self.base), STATUS_TIMEOUT).await;
        response.is_ok_and(|response| PeerInfo::of(&response.headers).is_some())
    }

    /// A tocsin's queues, or null. This sends no credentials.
    pub(crate) async fn queues(&self) -> Value {
        let response =
            get(&self.plain, &format!("{}/api/v1/queues", self.base), STATUS_TIMEOUT).await;
        let body = response.ok().and_then(|it| serde_json::from_slice::<Value>(&it.body).ok());
        body.unwrap_or_default()["data"].clone()
    }

    /// Returns true for a tocsin sidecar that has no Alertmanager.
    pub(crate) async fn forwards_nowhere(&self) -> bool {
        let queues = self.queues().await;
        (queues["forwards"] == true || queues["shadow"] == true)
            && queues["alertmanagers"].as_array().is_some_and(Vec::is_empty)
    }

    /// The redirect with which an Alertmanager's address responds to a request for its status.
    pub(crate) async fn redirect(&self) -> Option<Redirect> {
        let path = "/api/v2/status";
        let url = Url::parse(&format!("{}{path}", self.base)).ok()?;
        let mut request = Request::new(Method::GET, url.clone(), STATUS_TIMEOUT);
        request.follows_redirects = false;
        Redirect::of(&self.configured.send(request).await.ok()?, &url, path)
    }

    pub(crate) async fn ready(&self) -> Result<(), ReadError> {
        let response =
            get(&self.configured, &format!("{}/-/ready", self.root().await), TIMEOUT).await?;
        ReadError::check(&response)
    }

    /// The push URLs of Prometheus's Alertmanagers.
    pub(crate) async fn alertmanagers(&self) -> Result<Vec<String>, ReadError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct List {
            active_alertmanagers: Vec<Target>,
        }
        #[derive(Deserialize)]
        struct Target {
            url: String,
        }
        let urls =
            |list: List| Ok(list.active_alertmanagers.into_iter().map(|it| it.url).collect());
        self.data("alertmanagers", urls).await
    }

    pub(crate) async fn metrics(&self) -> Result<Metrics, ReadError> {
        self.read("/metrics", |body| Ok(Metrics::parse(&String::from_utf8_lossy(body)))).await
    }

    /// This is expensive for Prometheus, which serializes all its scrape jobs for each request.
    pub(crate) async fn settings(&self) -> Result<Settings, ReadError> {
        let parsed = self.data("status/config", |status| Ok(Settings::from_status(status))).await?;
        parsed.map_err(|error| ReadError::not_understood("/api/v1/status/config", &error))
    }

    /// `None` for a rule engine that does not report its flags.
    pub(crate) async fn server(&self) -> Option<Server> {
        let flags: Value = self.data("status/flags", Ok).await.ok()?;
        let runtime: Value = self.data("status/runtimeinfo", Ok).await.unwrap_or_default();
        Some(Server::new(&flags, &runtime))
    }

    /// All alerting rules, without their alerts. `previous` are those of the previous read.
    pub(crate) async fn rules(
        &self,
        settings: Arc<Settings>,
        previous: Arc<[Rule]>,
    ) -> Result<Arc<[Rule]>, ReadError> {
        self.query_rules("exclude_alerts=true", settings, previous).await
    }

    /// The name and the error of each recording rule that fails.
    pub(crate) async fn failed_recordings(&self) -> Result<Vec<(String, String)>, ReadError> {
        self.data("rules?type=record", |groups: RuleGroups| Ok(groups.into_failed_recordings()))
            .await
    }

    /// The rules that are called `name` or like one of `previous`, with their alerts. It returns all
    /// rules if there are many names, or if an old Prometheus ignores the filter.
    pub(crate) async fn rules_named(
        &self,
        name: &str,
        settings: Arc<Settings>,
        previous: Arc<[Rule]>,
    ) -> Result<Arc<[Rule]>, ReadError> {
        let mut names = BTreeSet::from_iter(previous.iter().map(|rule| &*rule.name).chain([name]));
        if names.len() > MAX_FILTER_NAMES {
            names.clear();
        }

        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(names.into_iter().map(|name| ("rule_name[]", name)))
            .finish();
        self.query_rules(&query, settings, previous).await
    }

    /// The alerts that are firing, unless global relabeling drops them.
    pub(crate) async fn firing_alerts(
        &self,
        settings: Arc<Settings>,
    ) -> Result<Vec<FiringAlert>, ReadError> {
        #[derive(Deserialize)]
        struct List {
            #[serde(alias = "Alerts")]
            alerts: Option<Vec<Alert>>,
        }
        #[derive(Deserialize)]
        struct Alert {
            state: String,
            #[serde(rename = "activeAt")]
            active_at: Option<String>,
            labels: BTreeMap<String, String>,
        }

        let convert = move |list: List| {
            let rules = settings.intake_rules();
            let firing = list.alerts.iter().flatten().filter(|alert| alert.state == "firing");
            let mut all = Vec::from_iter(firing.map(|alert| FiringAlert {
                labels: LabelSet::from_iter(&alert.labels),
                active_at: alert.active_at.as_deref().and_then(|at| Timestamp::parse(at).ok()),
            }));
            all.retain_mut(|alert| rules.relabel(&mut alert.labels).is_none());
            Ok(all)
        };
        self.data("alerts", convert).await
    }

    /// Asks a listed target what it is, without credentials. `None` if the response does not say.
    pub(crate) async fn identify(self, push_url: &str, own_id: &str) -> Option<Reply> {
        let url = status_url(&with_api_v2(push_url))?;
        let response = get(&self.plain, &url, STATUS_TIMEOUT).await.ok()?;
        let tocsin = match PeerInfo::of(&response.headers) {
            Some(peer) if *peer.id == *own_id => Some(Identity::Itself),
            Some(_) => Some(Identity::Sidecar),
            None => None,
        };
        match ReadError::check(&response) {
            Ok(()) if tocsin == Some(Identity::Itself) => Some(Reply::Status(Identity::Itself)),
            Ok(()) => {
                let decode =
                    move || ReportedStatus::decode(&response.body).map(|it| Identity::of(&it));
                Some(Reply::Status(spawn_blocking(decode).await.ok()?.ok()?))
            }
            Err(error) if error.kind == ReadErrorKind::Denied => tocsin.map(Reply::Denied),
            Err(_) => None,
        }
    }

    async fn query_rules(
        &self,
        query: &str,
        settings: Arc<Settings>,
        previous: Arc<[Rule]>,
    ) -> Result<Arc<[Rule]>, ReadError> {
        let convert = move |groups: RuleGroups| Ok(groups.into_rules(&settings, &previous).into());
        self.data(&format!("rules?type=alert&{query}"), convert).await
    }

    /// Passes the field `data` of `/api/v1/PATH` to `convert`.
    async fn data<D: DeserializeOwned, T: Send + 'static>(
        &self,
        path: &str,
        convert: impl FnOnce(D) -> Result<T, String> + Send + 'static,
    ) -> Result<T, ReadError> {
        #[derive(Deserialize)]
        struct Envelope<D> {
            data: D,
        }
        let decode = |body: &[u8]| match serde_json::from_slice::<Envelope<D>>(body) {
            Ok(envelope) => convert(envelope.data),
            Err(error) => Err(format!("the response is not from Prometheus's API: {error}")),
        };
        self.read(&format!("/api/v1/{path}"), decode).await
    }

    /// Passes the body to `decode`, off the worker. An error names the path.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        path: &str,
        decode: impl FnOnce(&[u8]) -> Result<T, String> + Send + 'static,
    ) -> Result<T, ReadError> {
        let read = async {
            let response =
                get(&self.configured, &format!("{}{path}", self.root().await), TIMEOUT).await?;
            ReadError::check(&response)?;
            let decoded = spawn_blocking(move || decode(&response.body)).await;
            decoded
                .map_err(ReadError::other)?
                .map_err(|it| ReadError::new(ReadErrorKind::Invalid, it))
        };
        let name = path.split('?').next().unwrap_or(path);
        read.await.map_err(|error: ReadError| ReadError {
            kind: error.kind,
            message: format!("{name}: {}", error.message),
        })
    }
}

async fn get(client: &HttpClient, url: &str, timeout: Duration) -> Result<Response, ReadError> {
    let url = Url::parse(url).map_err(ReadError::other)?;
    let mut request = Request::new(Method::GET, url, timeout);
    request.max_response_bytes = MAX_RESPONSE_BYTES;
    client.send(request).await.map_err(ReadError::unsent)
}
