//! All of the audit's I/O: GET requests to Prometheus and its Alertmanagers.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context as _, anyhow, bail};
use serde::Deserialize as _;
use serde_json::Value;

use super::options::AuditOptions;
use crate::daemon::protection::alertmanagers::logs::{
    DeliveryStatus, compile_config, parse_counters,
};
use crate::daemon::protection::prometheus::{
    Client, Identity, ReadError, ReadErrorKind, Rule, Settings,
};
use crate::engine::{Counters, Plan};
use crate::model::{GettableSilence, LabelSet, Silence};

const MAX_ALERTMANAGERS: usize = 100;
const PASS_A_URL: &str = "Pass a reachable address, such as a port-forward: \
                          --alertmanager.url=http://localhost:9093";

/// What the servers have reported.
pub(crate) struct AuditedSetup {
    pub(super) url: String,
    /// `None` for a rule engine that does not serve its configuration, such as vmalert.
    pub(super) settings: Option<Arc<Settings>>,
    pub(super) rules: Arc<[Rule]>,
    /// With the labels that Prometheus sends.
    pub(super) firing: Result<Vec<LabelSet>, ReadError>,
    /// Empty only if Prometheus lists none.
    pub(super) alertmanagers: Vec<Alertmanager>,
    /// The other Alertmanagers, by URL.
    pub(super) unreadable: Vec<(String, ReadError)>,
}

pub(super) struct Alertmanager {
    pub(super) url: String,
    pub(super) plan: Arc<Plan>,
    pub(super) is_clustered: bool,
    pub(super) silences: Result<Vec<Silence>, ReadError>,
    pub(super) counters: Result<Option<Counters>, ReadError>,
}

impl AuditedSetup {
    /// Fails if the rules, their relabeling or the routes stay unknown.
    pub(crate) async fn read(options: &AuditOptions) -> anyhow::Result<Self> {
        let url = &options.prometheus_url;
        let client = Client::new(url, options.prometheus_http_config.as_deref())
            .context("--prometheus.http.config.file")?;
        let client = client.at(client.root().await);
        let failed = |error: ReadError| prometheus_error(options, &client, &error);
        let settings = match client.settings().await {
            Ok(settings) => Some(Arc::new(settings)),
            Err(error) if error.kind == ReadErrorKind::NotFound => None,
            Err(error) => return Err(failed(error)),
        };
        let relabeling = settings.clone().unwrap_or_default();
        let rules = client.rules(Arc::clone(&relabeling), Arc::default()).await.map_err(failed)?;

        let urls = alertmanager_urls(options, &client).await?;
        let other =
            Client::new(url, options.http_config.as_deref()).context("--http.config.file")?;
        let start = |url: &String| tokio::spawn(read_alertmanager(other.at(url)));
        let reads = Vec::from_iter(urls.iter().take(MAX_ALERTMANAGERS).map(start));
        let firing = client.firing_alerts(relabeling).await;
        let (mut alertmanagers, mut unreadable) = (Vec::new(), Vec::new());
        for (url, read) in urls.iter().zip(reads) {
            match read.await? {
                Ok(alertmanager) => alertmanagers.extend(alertmanager),
                Err(error) => unreadable.push((url.clone(), error)),
            }
        }
        if alertmanagers.is_empty() && !urls.is_empty() {
            return Err(alertmanager_error(options, &unreadable));
        }
        Ok(Self { url: client.base, settings, rules, firing, alertmanagers, unreadable })
    }
}

/// Without the API's path or a trailing slash.
async fn alertmanager_urls(
    options: &AuditOptions,
    prometheus: &Client,
) -> anyhow::Result<BTreeSet<String>> {
    let mut urls = Vec::from_iter(options.alertmanager_urls.iter().map(ToString::to_string));
    if urls.is_empty() {
        urls = match prometheus.alertmanagers().await {
            Ok(listed) => listed,
            Err(error) if error.kind == ReadErrorKind::NotFound => {
                bail!("{} does not list its Alertmanagers\n{PASS_A_URL}", prometheus.base)
            }
            Err(error) => return Err(prometheus_error(options, prometheus, &error)),
        };
    }
    let base = |url: &String| {
        let url = url.trim_end_matches("/api/v2/alerts").trim_end_matches("/api/v1/alerts");
        url.trim_end_matches('/').to_owned()
    };
    Ok(urls.iter().map(base).collect())
}

/// `None` for a tocsin sidecar.
async fn read_alertmanager(client: Client) -> Result<Option<Alertmanager>, ReadError> {
    let Status { plan, is_clustered } = match client.read("/api/v2/status", decode_status).await {
        Ok(Some(status)) => status,
        Ok(None) => return Ok(None),
        Err(error) if error.kind == ReadErrorKind::Denied && client.is_tocsin().await => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    let (silences, counters) = tokio::join!(
        client.read("/api/v2/silences", decode_silences),
        client.read("/metrics", |body| Ok(parse_counters(&String::from_utf8_lossy(body)))),
    );
    Ok(Some(Alertmanager { url: client.base, plan, is_clustered, silences, counters }))
}

struct Status {
    plan: Arc<Plan>,
    is_clustered: bool,
}

fn decode_status(body: &[u8]) -> Result<Option<Status>, String> {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    if Identity::of(&status) == Identity::Sidecar {
        return Ok(None);
    }
    let text = status["config"]["original"].as_str();
    let text = text.ok_or("the response is not an Alertmanager's status")?;
    let tocsin = DeliveryStatus::deserialize(&status["tocsin"]).ok();
    let is_clustered = status["cluster"]["name"].as_str().is_some_and(|name| !name.is_empty());
    compile_config(text, tocsin.as_ref()).map(|plan| Some(Status { plan, is_clustered })).map_err(
        |error| {
            format!("cannot parse the configuration: {}", error.lines().next().unwrap_or_default())
        },
    )
}

fn decode_silences(body: &[u8]) -> Result<Vec<Silence>, String> {
    let all: Vec<GettableSilence> = serde_json::from_slice(body).map_err(|it| it.to_string())?;
    Ok(all.into_iter().filter(|it| it.status.state == "active").map(Silence::from).collect())
}

fn prometheus_error(options: &AuditOptions, client: &Client, error: &ReadError) -> anyhow::Error {
    let fix = error.prometheus_fix(options.prometheus_http_config.is_some());
    anyhow!("cannot read {}\n{fix}", error.at(&client.base))
}

fn alertmanager_error(options: &AuditOptions, unreadable: &[(String, ReadError)]) -> anyhow::Error {
    let Some((url, error)) = unreadable.first() else {
        return anyhow!("found only tocsin sidecars, and no Alertmanager\n{PASS_A_URL}");
    };
    let fix = match error.kind {
        ReadErrorKind::Denied if options.http_config.is_some() => {
            "Correct the credentials or the CA in --http.config.file."
        }
        ReadErrorKind::Denied => "Pass its credentials or its CA with --http.config.file.",
        _ if options.alertmanager_urls.is_empty() => PASS_A_URL,
        _ => "Check the host, the port and the path in --alertmanager.url.",
    };
    anyhow!("cannot read any Alertmanager: {}\n{fix}", error.at(url))
}
