//! All of the audit's I/O: GET requests to Prometheus and its Alertmanagers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use serde::Deserialize as _;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::forwarders::Forwarders;
use super::options::AuditOptions;
use super::samples::{self, Sample};
use crate::check::common;
use crate::confirm::Counters;
use crate::daemon::backup::alertmanagers::logs::UNSUPPORTED;
use crate::daemon::clock;
use crate::engine::Plan;
use crate::model::{GettableSilence, ReportedStatus, Silence, Timestamp, ui_url};
use crate::net::Redirect;
use crate::remote::alertmanager::{DeliveryStatus, compile_config, parse_counters};
use crate::remote::prometheus::{
    Client, FiringAlert, Identity, MAX_EMPTY_AT_STARTUP, Metrics, ReadError, ReadErrorKind, Rule,
    Server, Settings,
};

pub(super) const MAX_ALERTMANAGERS: usize = 100;
const RELIST_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const STATUS: &str = "/api/v2/status";
const PASS_A_URL: &str = "Pass a reachable address, such as a port-forward: \
                          --alertmanager.url=http://localhost:9093";

/// What the servers have reported.
pub(crate) struct AuditedSetup {
    pub(super) url: String,
    /// `None` for a rule engine that does not serve its configuration, such as vmalert.
    pub(super) settings: Option<Arc<Settings>>,
    pub(super) rules: Arc<[Rule]>,
    /// The name and the error of each recording rule that fails.
    pub(super) failed_recordings: Result<Vec<(String, String)>, ReadError>,
    pub(super) read_at: Timestamp,
    pub(super) server: Server,
    pub(super) metrics: Result<Metrics, ReadError>,
    pub(super) firing: Result<Vec<FiringAlert>, ReadError>,
    pub(super) samples: Arc<[Sample]>,
    /// The URLs in Prometheus's list, except for known sidecars.
    pub(super) listed: BTreeSet<String>,
    /// What each tocsin reports through which all alerts pass.
    pub(super) passed: Vec<DeliveryStatus>,
    /// The listed URLs with a redirect that would lose Prometheus's pushes.
    pub(super) redirects: BTreeMap<String, Redirect>,
    /// Whether Prometheus's list leads to no Alertmanager.
    pub(super) lists_none: bool,
    /// Why that list is unknown, unless the rule engine has none.
    pub(super) list_error: Option<ReadError>,
    /// The listed targets for which Prometheus has counted push errors, except for known sidecars.
    pub(super) failed_targets: Vec<String>,
    /// Whether `--http.config.file` has any.
    pub(super) has_credentials: bool,
    /// How many Alertmanagers exceed the limit.
    pub(super) skipped: usize,
    /// Empty only if Prometheus lists none.
    pub(super) alertmanagers: Vec<Alertmanager>,
    /// The other Alertmanagers, by URL.
    pub(super) unreadable: Vec<(String, ReadError)>,
}

pub(super) struct Alertmanager {
    pub(super) url: String,
    pub(super) plan: Arc<Plan>,
    pub(super) is_clustered: bool,
    pub(super) started_at: Option<Timestamp>,
    /// For each of the samples, whether it has that alert.
    pub(super) has_samples: Result<Vec<bool>, ReadError>,
    pub(super) silences: Result<Vec<Arc<Silence>>, ReadError>,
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

        let settings = read_settings(&client).await.map_err(failed)?;
        let other =
            Client::new(url, options.http_config.as_deref()).context("--http.config.file")?;

        // This comes first, because it waits for a Prometheus that is starting.
        let listed = read_list(&client).await;
        let relabeling = settings.clone().unwrap_or_default();
        let rules = client.rules(Arc::clone(&relabeling), Arc::default()).await.map_err(failed)?;

        let mut urls = urls_to_read(options, &client, &listed)?;
        let targets = listed.clone().unwrap_or_default();
        // The credentials are only for the Alertmanagers that the audit reads.
        let asker = if urls == targets { other.clone() } else { Client::new(url, None)? };
        let (forwarders, firing, metrics, server, failed_recordings, redirects) = tokio::join!(
            Forwarders::follow(&asker, &targets),
            client.firing_alerts(Arc::clone(&relabeling)),
            client.metrics(),
            client.server(),
            client.failed_recordings(),
            read_redirects(&asker, &targets, &relabeling),
        );

        if options.alertmanager_urls.is_empty() && !forwarders.alertmanagers.is_empty() {
            urls = forwarders.alertmanagers;
        }
        let is_beside =
            |url: &String| forwarders.passed.is_empty() && forwarders.urls.contains(url);

        let (server, read_at) = (server.unwrap_or_default(), clock::now());
        let alerts = firing.as_deref().unwrap_or_default();
        // Prometheus can keep a removed target's counters until it restarts.
        let failed_targets = metrics.iter().flat_map(Metrics::failed_targets).map(base);
        let failed_targets = failed_targets.filter(|url| listed.is_err() || targets.contains(url));
        let failed_targets = failed_targets.filter(|url| !is_beside(url)).collect();
        let mut setup = Self {
            samples: samples::pick(&rules, alerts, settings.as_deref(), &server, read_at).into(),
            failed_targets,
            lists_none: listed.as_ref().is_ok_and(BTreeSet::is_empty),
            list_error: listed.err().filter(|error| error.kind != ReadErrorKind::NotFound),
            has_credentials: other.has_credentials,
            skipped: urls.len().saturating_sub(MAX_ALERTMANAGERS),
            url: client.base,
            settings,
            rules,
            failed_recordings,
            listed: &targets - &forwarders.urls,
            passed: forwarders.passed,
            redirects,
            read_at,
            server,
            metrics,
            firing,
            alertmanagers: Vec::new(),
            unreadable: Vec::new(),
        };

        setup.read_alertmanagers(&other, &urls).await?;
        if setup.alertmanagers.is_empty() && !urls.is_empty() {
            return Err(alertmanager_error(options, &setup));
        }
        Ok(setup)
    }

    async fn read_alertmanagers(
        &mut self,
        client: &Client,
        urls: &BTreeSet<String>,
    ) -> anyhow::Result<()> {
        let start = |url: &String| {
            tokio::spawn(read_alertmanager(client.at(url), Arc::clone(&self.samples)))
        };
        let reads = Vec::from_iter(urls.iter().take(MAX_ALERTMANAGERS).map(start));
        for (url, read) in urls.iter().zip(reads) {
            match read.await? {
                Ok(Some(alertmanager)) => self.alertmanagers.push(alertmanager),
                Ok(None) => {
                    self.failed_targets.retain(|failed| failed != url);
                    self.listed.remove(url);
                }
                Err(error) => self.unreadable.push((url.clone(), error)),
            }
        }
        Ok(())
    }
}

/// `None` for a rule engine that does not serve its configuration.
async fn read_settings(prometheus: &Client) -> Result<Option<Arc<Settings>>, ReadError> {
    match prometheus.settings().await {
        Ok(settings) => Ok(Some(Arc::new(settings))),
        Err(error) if error.kind == ReadErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// The Alertmanagers that `--alertmanager.url` names, or else those that Prometheus lists.
fn urls_to_read(
    options: &AuditOptions,
    prometheus: &Client,
    listed: &Result<BTreeSet<String>, ReadError>,
) -> anyhow::Result<BTreeSet<String>> {
    if !options.alertmanager_urls.is_empty() {
        return Ok(options.alertmanager_urls.iter().map(|url| base(url.as_str())).collect());
    }

    match listed {
        Ok(listed) => Ok(listed.clone()),
        Err(error) if error.kind == ReadErrorKind::NotFound => {
            let url = &prometheus.base;
            Err(anyhow!("cannot read the Alertmanagers of {url}\n{PASS_A_URL}"))
        }
        Err(error) => Err(prometheus_error(options, prometheus, error)),
    }
}

/// Prometheus's targets. Empty if none leads to an Alertmanager, even after time for discovery.
async fn read_list(prometheus: &Client) -> Result<BTreeSet<String>, ReadError> {
    let deadline = Instant::now() + MAX_EMPTY_AT_STARTUP;
    loop {
        let is_last = Instant::now() >= deadline;
        let listed =
            BTreeSet::from_iter(prometheus.alertmanagers().await?.iter().map(|url| base(url)));
        for url in listed.iter().take(MAX_ALERTMANAGERS) {
            if !prometheus.at(url).forwards_nowhere().await {
                return Ok(listed);
            }
        }
        if is_last {
            return Ok(BTreeSet::new());
        }
        sleep(RELIST_INTERVAL).await;
    }
}

async fn read_redirects(
    client: &Client,
    urls: &BTreeSet<String>,
    settings: &Settings,
) -> BTreeMap<String, Redirect> {
    let clients = urls.iter().take(MAX_ALERTMANAGERS).map(|url| client.at(url));
    let reads: JoinSet<_> = clients
        .map(|client| async move { Some((client.base.clone(), client.redirect().await?)) })
        .collect();
    let found = reads.join_all().await.into_iter().flatten();
    found.filter(|(url, redirect)| settings.loses_pushes(url, redirect)).collect()
}

/// Without the API's path or a trailing slash.
pub(super) fn base(url: &str) -> String {
    ui_url(url).trim_end_matches('/').to_owned()
}

/// `None` for a tocsin sidecar.
async fn read_alertmanager(
    client: Client,
    samples: Arc<[Sample]>,
) -> Result<Option<Alertmanager>, ReadError> {
    let status = match client.read(STATUS, decode_status).await {
        Ok(Some(status)) => status,
        Ok(None) => return Ok(None),
        Err(error) if error.kind == ReadErrorKind::Denied && client.is_tocsin().await => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    };
    if let Some(why) = status.hidden {
        return Err(ReadError::other(format!("{STATUS}: {why}")));
    }
    let plan = status.plan.map_err(|error| ReadError::not_understood(STATUS, &error))?;

    let (silences, counters, has_samples) = tokio::join!(
        client.read("/api/v2/silences", decode_silences),
        client.read("/metrics", |body| Ok(parse_counters(&String::from_utf8_lossy(body)))),
        samples::look_up(&client, &samples),
    );

    Ok(Some(Alertmanager {
        url: client.base,
        plan,
        is_clustered: status.is_clustered,
        started_at: status.started_at,
        has_samples,
        silences,
        counters,
    }))
}

struct Status {
    plan: Result<Arc<Plan>, String>,
    /// Why a tocsin hides its configuration from this user.
    hidden: Option<String>,
    is_clustered: bool,
    started_at: Option<Timestamp>,
}

fn decode_status(body: &[u8]) -> Result<Option<Status>, String> {
    let status = ReportedStatus::decode(body).unwrap_or_default();
    if Identity::of(&status) == Identity::Sidecar {
        return Ok(None);
    }
    let text = status.config.ok_or("the response is not an Alertmanager's status")?;
    let tocsin = DeliveryStatus::deserialize(&status.tocsin).ok();
    Ok(Some(Status {
        hidden: status.tocsin["configHidden"].as_str().map(str::to_owned),
        plan: compile_config(&text, tocsin.as_ref()),
        is_clustered: status.cluster_name.is_some(),
        started_at: status.started_at,
    }))
}

fn decode_silences(body: &[u8]) -> Result<Vec<Arc<Silence>>, String> {
    let all: Vec<GettableSilence> = serde_json::from_slice(body).map_err(|it| it.to_string())?;
    Ok(all.into_iter().map(|silence| Arc::new(silence.into())).collect())
}

fn prometheus_error(options: &AuditOptions, client: &Client, error: &ReadError) -> anyhow::Error {
    let fix = error.prometheus_fix(options.prometheus_http_config.is_some());
    anyhow!("cannot read {}\n{fix}", error.at(&client.base))
}

fn alertmanager_error(options: &AuditOptions, setup: &AuditedSetup) -> anyhow::Error {
    let Some((url, error)) = setup.unreadable.first() else {
        return anyhow!("found only tocsin sidecars, and no Alertmanager\n{PASS_A_URL}");
    };
    let mut lines = vec![format!("cannot read any Alertmanager: {}", error.at(url))];
    if let Some(redirect) = setup.redirects.get(url) {
        lines.push(common::redirected(url, redirect).sentences());
        return anyhow!(lines.join("\n"));
    }

    let fix = match error.kind {
        ReadErrorKind::Denied | ReadErrorKind::WebPage if options.http_config.is_some() => {
            "Correct the credentials or the CA in --http.config.file."
        }
        ReadErrorKind::Denied | ReadErrorKind::WebPage => {
            "Pass its credentials or its CA with --http.config.file."
        }
        ReadErrorKind::NotUnderstood | ReadErrorKind::TooLarge => error.prometheus_fix(false),
        _ if !options.alertmanager_urls.is_empty() => {
            "Check the host, the port and the path in --alertmanager.url."
        }
        _ if setup.failed_targets.contains(url) => {
            "Check that it runs at this address. If so, pass a reachable one in --alertmanager.url."
        }
        _ => PASS_A_URL,
    };

    lines.extend(common::push_errors(&setup.failed_targets).map(|it| it.sentences()));
    lines.push(fix.to_owned());
    if matches!(error.kind, ReadErrorKind::NotFound | ReadErrorKind::Invalid) {
        lines.push(format!("{UNSUPPORTED}."));
    }
    anyhow!(lines.join("\n"))
}
