//! Requests to Prometheus and to the Alertmanagers that it lists.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use http::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::task::spawn_blocking;
use url::{Url, form_urlencoded};

use super::origin;
use super::rules::{Rule, RuleGroups};
use super::settings::Settings;
use super::targets::Identity;
use crate::config::HttpClientConfig;
use crate::forward::PeerInfo;
use crate::model::truncate_for_display;
use crate::net::{ClientOptions, HttpClient, Request, Response};

const TIMEOUT: Duration = Duration::from_secs(10);
/// Short, because a dead Alertmanager delays the list by this much.
const STATUS_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_RESPONSE_BYTES: usize = 32 << 20;

/// Why Prometheus is not ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NotReady {
    /// A server rejects the request, so the setup is wrong. This is not an outage.
    Rejected(String),
    /// Nothing responds, or Prometheus is still starting.
    Down(String),
}

#[derive(Debug, Clone)]
pub(super) struct Client {
    /// Without a trailing slash.
    pub(super) base: String,
    prometheus: HttpClient,
    /// Prometheus's credentials must not reach the Alertmanagers.
    plain: HttpClient,
}

impl Client {
    pub(super) fn new(url: &Url, http_config: Option<&Path>) -> anyhow::Result<Self> {
        let config = http_config.map(HttpClientConfig::load).transpose()?.unwrap_or_default();
        Ok(Self {
            base: url.as_str().trim_end_matches('/').to_owned(),
            prometheus: HttpClient::new(&config, ClientOptions::default())?,
            plain: HttpClient::new(&HttpClientConfig::default(), ClientOptions::default())?,
        })
    }

    pub(super) async fn ready(&self) -> Result<(), NotReady> {
        let url = format!("{}/-/ready", self.base);
        let response = get(&self.prometheus, &url, TIMEOUT).await.map_err(NotReady::Down)?;
        match response.status.as_u16() {
            200 => Ok(()),
            401 | 403 | 404 => Err(NotReady::Rejected(response.status_text())),
            _ => Err(NotReady::Down(response.status_text())),
        }
    }

    /// Passes the field `data` of `/api/v1/PATH` to `convert`, off the worker.
    pub(super) async fn data<D: DeserializeOwned, T: Send + 'static>(
        &self,
        path: &str,
        convert: impl FnOnce(D) -> Result<T, String> + Send + 'static,
    ) -> Result<T, String> {
        #[derive(Deserialize)]
        struct Envelope<D> {
            data: D,
        }
        let read = async {
            let url = format!("{}/api/v1/{path}", self.base);
            let response = get(&self.prometheus, &url, TIMEOUT).await?;
            decode(response, |envelope: Envelope<D>| convert(envelope.data)).await
        };
        let name = path.split('?').next().unwrap_or(path);
        let describe = |error: String| format!("/api/v1/{name}: {}", truncate_for_display(&error));
        read.await.map_err(describe)
    }

    /// The push URLs of Prometheus's Alertmanagers.
    pub(super) async fn alertmanagers(&self) -> Result<Vec<String>, String> {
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

    /// All alerting rules, without their alerts. `previous` are those of the previous read.
    pub(super) async fn rules(
        &self,
        settings: Arc<Settings>,
        previous: Arc<[Rule]>,
    ) -> Result<Arc<[Rule]>, String> {
        self.query_rules("exclude_alerts=true", settings, previous).await
    }

    /// The rules that are called `name` or like one of `previous`. Prometheus before 2.44 returns
    /// all rules.
    pub(super) async fn rules_named(
        &self,
        name: &str,
        settings: Arc<Settings>,
        previous: Arc<[Rule]>,
    ) -> Result<Arc<[Rule]>, String> {
        let names: BTreeSet<&str> = previous.iter().map(|rule| &*rule.name).chain([name]).collect();
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(names.into_iter().map(|name| ("rule_name[]", name)))
            .finish();
        self.query_rules(&query, settings, previous).await
    }

    async fn query_rules(
        &self,
        query: &str,
        settings: Arc<Settings>,
        previous: Arc<[Rule]>,
    ) -> Result<Arc<[Rule]>, String> {
        let convert = move |groups: RuleGroups| Ok(groups.into_rules(&settings, &previous).into());
        self.data(&format!("rules?type=alert&{query}"), convert).await
    }

    /// How the origin of this Prometheus's `generatorURL` ends, which tells its pushes from those of
    /// another replica. Empty for a rule engine that does not report its flags.
    pub(super) async fn origin_suffix(&self) -> String {
        let flags: Value = self.data("status/flags", Ok).await.unwrap_or_default();
        let external = origin(flags["web.external-url"].as_str().unwrap_or_default());
        let listen = flags["web.listen-address"].as_str().and_then(|all| all.split(',').next());
        let port = listen.and_then(|address| address.rsplit(':').next()?.parse::<u16>().ok());
        let Some(port) = port.filter(|_| external.is_empty()) else { return external.to_owned() };
        // Older releases do not report the host name.
        let runtime: Value = self.data("status/runtimeinfo", Ok).await.unwrap_or_default();
        let host = runtime["hostname"].as_str().map(|host| format!("//{host}"));
        format!("{}:{port}", host.unwrap_or_default())
    }

    /// Asks a listed target what it is. `None` if it gives no status.
    pub(super) async fn identify(self, push_url: &str, own_id: &str) -> Option<Identity> {
        let url = format!("{}/status", push_url.strip_suffix("/alerts")?);
        let response = get(&self.plain, &url, STATUS_TIMEOUT).await.ok()?;
        if PeerInfo::of(&response.headers).is_some_and(|peer| *peer.id == *own_id) {
            return Some(Identity::Itself);
        }
        decode(response, |status: Value| Ok(Identity::of(&status))).await.ok()
    }
}

async fn get(client: &HttpClient, url: &str, timeout: Duration) -> Result<Response, String> {
    let url = Url::parse(url).map_err(|error| error.to_string())?;
    let mut request = Request::new(Method::GET, url, timeout);
    request.max_response_bytes = MAX_RESPONSE_BYTES;
    client.send(request).await.map_err(|error| error.to_string())
}

async fn decode<D: DeserializeOwned, T: Send + 'static>(
    response: Response,
    convert: impl FnOnce(D) -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    if response.status != StatusCode::OK {
        return Err(response.status_text());
    }
    if response.truncated {
        return Err(format!("the response is larger than {} MiB", MAX_RESPONSE_BYTES >> 20));
    }
    let work =
        move || convert(serde_json::from_slice(&response.body).map_err(|it| it.to_string())?);
    spawn_blocking(work).await.map_err(|error| error.to_string())?
}
