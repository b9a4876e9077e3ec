//! The task that computes the verdict, periodically and on request.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use prometheus::{IntGauge, Registry};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::confirmation::Confirmation;
use super::coverage::{Coverage, Examples};
use super::links::{self, Forwarding};
use super::receivers::{self, Versions};
use super::verdict::{Finding, Link, Verdict, list};
use crate::daemon::prometheus::{Observation, SILENT_ALERT, is_implied, silent_labels};
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::daemon::storage::json_file::JsonFile;
use crate::daemon::{Handle, Options, clock};
use crate::engine::{IntegrationCounts, Plan};
use crate::gossip::ClusterView;
use crate::metrics::Instruments;
use crate::model::{IntegrationId, LabelSet, Timestamp};

const INTERVAL: Duration = Duration::from_secs(15);
/// How long a caller waits for a verdict.
const TIMEOUT: Duration = Duration::from_secs(4);
const MAX_WAITING: usize = 64;
/// How many stored alerts are searched for one that must page.
const MAX_SAMPLE: usize = 10_000;
/// Added to two confirmation intervals: the time until a restarted Alertmanager is probed.
const READ_GRACE: Duration = Duration::from_secs(10);

type Counts = std::collections::BTreeMap<IntegrationId, IntegrationCounts>;

/// `check.json` in the data directory: the evidence that outlives a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Evidence {
    has_pushed: bool,
    examples: Examples,
    integrations: Versions,
}

#[derive(Debug)]
pub(crate) struct CheckHandle {
    requests: mpsc::Sender<oneshot::Sender<Arc<Verdict>>>,
    gauge: IntGauge,
    /// Held by the drill that is running.
    pub(super) drill: Arc<Semaphore>,
    /// `--prometheus.poll-interval`
    pub(super) poll_interval: Duration,
}

impl Handle {
    /// Checks every link. With `refresh`, rereads Prometheus first.
    pub async fn check(&self, refresh: bool) -> Arc<Verdict> {
        if let Some(prometheus) = self.prometheus.as_ref().filter(|_| refresh) {
            prometheus.refresh().await;
        }
        let (reply, response) = oneshot::channel();
        let asked = async {
            self.check.requests.send(reply).await.ok()?;
            response.await.ok()
        };
        timeout(TIMEOUT, asked).await.ok().flatten().unwrap_or_else(|| {
            let fix = "Try again. Check tocsin's CPU, and the disks with its data and its secrets.";
            let late =
                Link::new("server", "Server", vec![Finding::unknown("no result in time", fix)]);
            Arc::new(Verdict::new(Vec::from_iter(late), "", clock::now()))
        })
    }
}

pub(crate) struct CheckTask {
    requests: mpsc::Receiver<oneshot::Sender<Arc<Verdict>>>,
    checker: Checker,
}

impl CheckTask {
    /// `address` is where tocsin listens.
    pub(crate) fn new(
        options: &Options,
        address: Option<SocketAddr>,
        registry: &Registry,
    ) -> Result<(CheckHandle, Self), prometheus::Error> {
        let gauges = Instruments(registry).gauges(
            "tocsin_protected",
            "1 if `tocsin check` passes. It is expected to with --prometheus.url or \
             --delivery.must-page.",
            &["expected"],
        )?;
        let is_expected = options.prometheus_url.is_some() || !options.must_page.is_empty();
        let (sender, requests) = mpsc::channel(MAX_WAITING);
        let handle = CheckHandle {
            requests: sender,
            gauge: gauges.with_label_values(&[is_expected.to_string()]),
            drill: Arc::new(Semaphore::new(1)),
            poll_interval: options.prometheus_interval,
        };
        let checker = Checker {
            options: options.clone(),
            address,
            evidence: Evidence::default(),
            confirmation: Confirmation::default(),
        };
        Ok((handle, Self { requests, checker }))
    }

    /// Returns when the engine has stopped.
    pub(crate) async fn run(self, daemon: Arc<Handle>) {
        let Self { mut requests, mut checker } = self;
        let path = checker.options.storage_path.join("check.json");
        let file = JsonFile::new(path, "check", "the evidence for `tocsin check`");
        checker.evidence = file.load("a drill is needed again").await.unwrap_or_default();
        let (stored, changes) = watch::channel(checker.evidence.clone());
        tokio::spawn(file.save_changes(changes));
        let (mut waiting, mut was_protected) = (Vec::new(), false);
        loop {
            let Some(inputs) = Inputs::collect(&daemon, &checker.options).await else { return };
            let handle = Arc::clone(&daemon);
            let mut job = spawn_blocking(move || (checker.verdict(&handle, &inputs), checker));
            let done = match timeout(INTERVAL, &mut job).await {
                Ok(done) => done,
                // A secret file may be on a disk that hangs.
                Err(_elapsed) => {
                    daemon.check.gauge.set(0);
                    job.await
                }
            };
            let Ok((verdict, returned)) = done else { return daemon.check.gauge.set(0) };
            checker = returned;
            let evidence = &checker.evidence;
            stored.send_if_modified(|old| std::mem::replace(old, evidence.clone()) != *evidence);
            daemon.check.gauge.set(verdict.protected.into());
            match (std::mem::replace(&mut was_protected, verdict.protected), verdict.protected) {
                (false, true) => tracing::info!(component = "check", "Protected"),
                (true, false) => {
                    tracing::warn!(component = "check", reason = verdict.summary, "Not protected");
                }
                _ => {}
            }
            let verdict = Arc::new(verdict);
            for reply in waiting.drain(..) {
                drop(oneshot::Sender::send(reply, Arc::clone(&verdict)));
            }
            drop(timeout(INTERVAL, requests.recv_many(&mut waiting, MAX_WAITING)).await);
        }
    }
}

/// What a check needs from other tasks.
struct Inputs {
    now: Timestamp,
    prepared: Arc<PreparedDelivery>,
    prometheus: Option<Observation>,
    forwarding: Forwarding,
    counts: Counts,
    received: Vec<LabelSet>,
}

impl Inputs {
    async fn collect(daemon: &Handle, options: &Options) -> Option<Self> {
        let prepared = Arc::clone(&daemon.prepared.borrow());
        let sample = if fallback_of(&prepared).is_some() { MAX_SAMPLE } else { 0 };
        let read = daemon.engine.read(move |state| {
            let alerts = state.engine.alerts().iter().map(|stored| &stored.alert).take(sample);
            let received = alerts.filter(|alert| alert.name() != SILENT_ALERT);
            let received = received.map(|alert| alert.labels.clone()).collect();
            (state.now, state.engine.delivery().counts().integrations.clone(), received)
        });
        let (now, counts, received) = read.await?;
        let queues = daemon.manager.queues().await;
        let active = daemon.engine.active().borrow().clone();
        let forwarding = Forwarding { active, queues, stuck_before: now - options.fallback_after };
        let prometheus = daemon.prometheus.as_ref().map(|handle| handle.observed.borrow().clone());
        Some(Self { now, prepared, prometheus, forwarding, counts, received })
    }
}

struct Checker {
    options: Options,
    address: Option<SocketAddr>,
    evidence: Evidence,
    confirmation: Confirmation,
}

impl Checker {
    fn verdict(&mut self, daemon: &Handle, inputs: &Inputs) -> Verdict {
        let Inputs { now, prepared, forwarding, .. } = inputs;
        let fallback = fallback_of(prepared);
        let notifies = prepared.plan.is_some() && !prepared.is_shadow();
        let observed = inputs.prometheus.as_ref().filter(|_| is_implied(&prepared.config));
        let mut alertmanagers = Vec::from_iter(observed.and_then(links::unusable_list));
        if alertmanagers.is_empty() {
            alertmanagers = forwarding.findings(&prepared.config, fallback.is_some());
        }
        let summary = daemon.confirmation();
        let grace = self.options.confirm_interval * 2 + READ_GRACE;
        let confirmation = (fallback.is_some() || (summary.is_some() && !notifies))
            .then(|| self.confirmation.findings(summary.as_deref(), forwarding, grace, *now));
        let coverage = fallback.map(|plan| self.coverage(daemon, inputs, plan));
        let versions = &mut self.evidence.integrations;
        let receivers = notifies.then(|| {
            receivers::findings(prepared, &inputs.counts, fallback.is_some(), versions, *now)
        });
        let engine = if inputs.prometheus.is_some() { "Prometheus" } else { "Rule engine" };
        let links = [
            ("mode", "Mode", Vec::from_iter(mode(prepared))),
            ("ruleEngine", engine, self.rule_engine(daemon, inputs)),
            ("alertmanagers", "Alertmanagers", alertmanagers),
            ("confirmation", "Confirmation", confirmation.unwrap_or_default()),
            ("coverage", "Coverage", coverage.unwrap_or_default()),
            ("receivers", "Receivers", receivers.unwrap_or_default()),
            ("peers", "Peers", Vec::from_iter(daemon.cluster().map(|it| self.peers(&it)))),
            ("storage", "Storage", storage(daemon)),
        ];
        let links = links.into_iter().filter_map(|(id, name, found)| Link::new(id, name, found));
        let overdue = list(summary.iter().flat_map(|summary| summary.states.overdue_at()));
        let promise = match fallback {
            Some(_) if !overdue.is_empty() => &format!(
                "Alertmanager has not notified {overdue}, so tocsin's fallback takes over."
            ),
            Some(_) => "If Alertmanager does not page, tocsin does.",
            None => "tocsin receives alerts and can notify its receivers.",
        };
        Verdict::new(links.collect(), promise, *now)
    }

    fn rule_engine(&mut self, daemon: &Handle, inputs: &Inputs) -> Vec<Finding> {
        let (pushes, now) = (&daemon.pushes, inputs.now);
        self.evidence.has_pushed |= pushes.latest("").is_some();
        let own = match &inputs.prometheus {
            Some(observed) => links::prometheus(observed, pushes, self.address, now),
            None => links::rule_engine(pushes, self.evidence.has_pushed, now),
        };
        // Prometheus's API is better evidence than the timeout of its alerts.
        let polled = inputs.prometheus.as_ref().map(Observation::name);
        let silent = daemon.engine.silent_rule_engines();
        let others = silent.iter().filter(|engine| Some(&*engine.name) != polled);
        others.map(|engine| links::silent(engine, now)).chain([own]).collect()
    }

    fn coverage(&mut self, daemon: &Handle, inputs: &Inputs, fallback: &Plan) -> Vec<Finding> {
        let name = inputs.prometheus.as_ref().map_or("…", Observation::name);
        let summary = daemon.confirmation();
        let own_rules = Arc::clone(&daemon.own_rules().borrow());
        let coverage = Coverage {
            fallback,
            config: &inputs.prepared.config,
            must_page: &self.options.must_page,
            confirm_only: self.options.confirm_only.as_ref(),
            confirmation: summary.as_deref(),
            rules: inputs.prometheus.as_ref().map(|observed| &observed.rules),
            relabels: self.options.alerts_relabel,
            silent: silent_labels(name, &own_rules),
        };
        coverage.findings(&inputs.received, &mut self.evidence.examples)
    }

    fn peers(&self, cluster: &ClusterView) -> Finding {
        match cluster.members.len() {
            1 if !self.options.cluster.peers.is_empty() => Finding::warning(
                "no other peer is connected, so notifications may be sent twice",
                "Check --cluster.peer, and that the peers can reach each other's cluster port.",
            ),
            count => Finding::ok(format!("{count} in the cluster")),
        }
    }
}

fn fallback_of(prepared: &PreparedDelivery) -> Option<&Plan> {
    prepared.plan.as_deref().filter(|plan| plan.options().fallback_after.is_some())
}

/// Fails in the modes that never notify.
fn mode(prepared: &PreparedDelivery) -> Option<Finding> {
    if prepared.is_shadow() {
        let fix = "Remove --delivery.local=shadow when the trial is over.";
        return Some(Finding::failed("a shadow sends no notifications", fix));
    }
    let fix = "Pass an alertmanager.yml with a pager in --config.file.";
    prepared
        .plan
        .is_none()
        .then(|| Finding::failed("a sidecar without a fallback pages no one", fix))
}

fn storage(daemon: &Handle) -> Vec<Finding> {
    let (state, fix) =
        (daemon.journal_state(), "Free space in --storage.path, or repair its disk.");
    let mut findings =
        vec![if daemon.is_durable() { Finding::ok(state) } else { Finding::failed(state, fix) }];
    if daemon.has_failed_reload() {
        let message = "the last reload failed, so tocsin would not start with the present files";
        findings.push(Finding::warning(message, "Run `tocsin check-config`."));
    }
    findings
}
