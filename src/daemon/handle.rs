//! The interface through which the HTTP server uses the running daemon.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use smol_str::SmolStr;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::clock;
use super::cluster::ClusterPeer;
use super::delivery::PreparedDelivery;
use super::delivery_metrics::DeliveryMetrics;
use super::intake_rules::IntakeRules;
use super::live::LiveCache;
use super::mailbox::{EngineHandle, SilenceResult};
use super::metrics::DaemonMetrics;
use super::reload::{NO_DELIVERY_WARNING, Reloader};
use super::unreadable::UnreadableFiles;
use super::upstream::{StatusThere, Upstream};
use crate::config::AlertmanagerFile;
use crate::engine::{
    AlertView, DeliveryView, Edition, GroupView, Live, Notifying, Report, SilenceError,
};
use crate::events::Recorder;
use crate::forward::Manager;
use crate::gossip::ClusterView;
use crate::history::{Fact, History, Push, Rules};
use crate::journal::{Journal, Status};
use crate::model::{Alert, LabelSet, Silence, SilenceState, Timestamp};
use crate::notify::{GroupRoute, rendered_route_labels};

/// Handles to the daemon's components, shared by all requests.
pub struct Handle {
    pub(super) id: Arc<str>,
    pub(super) rules: watch::Receiver<Arc<IntakeRules>>,
    pub(super) configuration: watch::Receiver<Arc<str>>,
    pub(super) prepared: watch::Receiver<Arc<PreparedDelivery>>,
    pub(super) engine: EngineHandle,
    pub(super) live: LiveCache,
    pub(super) journal: Journal,
    pub(super) unreadable: watch::Receiver<UnreadableFiles>,
    pub(super) history: Option<History>,
    /// Alertmanager's event recorder, if its feature is enabled.
    pub(super) events: Option<Recorder>,
    pub(super) manager: Manager,
    pub(super) upstream: Arc<Upstream>,
    pub(super) reloader: Reloader,
    pub(super) cluster: Option<ClusterPeer>,
    pub(super) metrics: DaemonMetrics,
    pub(super) delivery_metrics: Arc<DeliveryMetrics>,
    pub(super) started: Timestamp,
    /// True until shutdown begins.
    pub(super) ready: AtomicBool,
    /// Serializes metric updates, so that concurrent scrapes share one.
    pub(super) metrics_lock: Semaphore,
    /// When the last metric update began.
    pub(super) metrics_updated_at: Mutex<Option<Instant>>,
}

/// The result of a push, once it is on disk or the journal has reported that it cannot write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pushed {
    Accepted,
    /// The store is full, so this many new alerts were rejected.
    Full(usize),
    /// Nothing was accepted, because the daemon is shutting down.
    Stopping,
    /// Nothing was accepted, because the request may have waited in the socket during a clock gap.
    Stale,
}

/// Why a silence was not created, updated or expired.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SilenceRefusal {
    /// The engine rejected the change.
    #[error(transparent)]
    Refused(#[from] SilenceError),
    /// Nothing was changed, because the daemon is shutting down.
    #[error("tocsin is stopping")]
    Stopping,
}

/// The content of `/-/ready`.
#[derive(Debug, Clone)]
pub struct Readiness {
    /// True from the first loaded configuration until shutdown.
    pub ready: bool,
    /// The name and state of each component, for `?verbose`.
    pub details: Vec<(String, String)>,
}

/// How long `/-/ready?verbose` waits for the engine.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(2);
/// A push is split into chunks of this size, so that a huge request cannot block the engine.
/// Prometheus sends at most 256 alerts at a time.
const MAX_CHUNK_ALERTS: usize = 1_000;

fn chunks(alerts: Vec<Alert>) -> impl Iterator<Item = Vec<Alert>> {
    let mut rest = alerts.into_iter();
    std::iter::from_fn(move || {
        let chunk: Vec<Alert> = rest.by_ref().take(MAX_CHUNK_ALERTS).collect();
        (!chunk.is_empty()).then_some(chunk)
    })
}

impl Handle {
    /// This instance's ID in `Tocsin-Path`, which detects forwarding loops.
    #[must_use]
    pub fn id(&self) -> &Arc<str> {
        &self.id
    }

    /// The chain of tocsin IDs, starting with this one, that leads to something that notifies.
    /// `asking` is the tocsin that sends alerts here. If two fallbacks forward to each other, only
    /// the one with the lower ID claims to notify.
    #[must_use]
    pub fn path_to_people(&self, asking: &str) -> Option<String> {
        let notifies = match self.engine.notifying() {
            Notifying::Always => true,
            Notifying::Fallback => *self.id < *asking || !self.manager.forwards_to(asking),
            Notifying::Nobody => false,
        };
        if notifies { Some(self.id.to_string()) } else { self.manager.path_to_people(asking) }
    }

    /// The current intake rules. A reload replaces them.
    #[must_use]
    pub fn intake_rules(&self) -> &watch::Receiver<Arc<IntakeRules>> {
        &self.rules
    }

    /// Passes alerts to the engine and waits until they are durable. `path` is the comma-separated
    /// list of tocsins that they came through, and is empty for a rule engine.
    pub async fn push(&self, alerts: Vec<Alert>, path: Arc<str>, push: Push) -> Pushed {
        let path = (!path.is_empty()).then_some(path);
        let push = Arc::new(push);
        let mut last = None;
        let mut refused = 0;
        for chunk in chunks(alerts) {
            let Some(result) = self.engine.push(chunk, path.clone(), Arc::clone(&push)).await
            else {
                return Pushed::Stopping;
            };
            if result.is_stale {
                return Pushed::Stale;
            }
            last = result.position.or(last);
            refused += result.refused;
        }
        if let Some(position) = last {
            // The alerts are accepted even if the disk has failed and they are only in memory.
            self.journal.durable(position).await;
        }
        if refused > 0 { Pushed::Full(refused) } else { Pushed::Accepted }
    }

    /// Records in the history the alerts that relabelling dropped, each with its rule's index.
    pub fn record_dropped(
        &self,
        dropped: Vec<(LabelSet, usize)>,
        rules: &IntakeRules,
        at: Timestamp,
    ) {
        let Some(history) = self.history.as_ref().filter(|_| !dropped.is_empty()) else { return };
        let unknown = Rules::default();
        history.record(dropped.into_iter().map(|(labels, rule)| {
            let report = Report::Dropped { labels, by: rules.name(rule) };
            Fact::new(at, report, &unknown)
        }));
    }

    /// All firing alerts, in no particular order.
    pub async fn alerts(&self) -> Vec<AlertView> {
        self.engine.read(|state| state.engine.firing(state.now)).await.unwrap_or_default()
    }

    /// A copy of the routes, silences and inhibitions that can be queried without blocking the
    /// engine. `None` without an `alertmanager.yml`.
    pub async fn delivery(&self) -> Option<DeliveryView> {
        self.engine.delivery().await
    }

    /// The aggregation groups with their alerts, oldest first.
    pub async fn groups(&self) -> Vec<GroupView> {
        self.engine.read(|state| state.engine.delivery().groups()).await.unwrap_or_default()
    }

    /// The version of the state, for validating cached lists of alerts and groups. `None` during
    /// shutdown.
    pub async fn edition(&self) -> Option<Edition> {
        // Readers use the wall clock, which may be slightly behind the engine's.
        self.engine
            .read(|state| state.engine.edition(clock::now(), state.counters.configurations))
            .await
    }

    /// The firing alerts with their past and upcoming notifications. All readers share one copy
    /// until the state changes. `None` during shutdown.
    pub async fn live(&self) -> Option<Arc<Live>> {
        self.live.get(&self.engine).await
    }

    /// Renders the labels of the group's route, leaving out those that fail.
    #[must_use]
    pub fn route_labels(&self, group: &GroupView) -> BTreeMap<String, String> {
        let prepared = Arc::clone(&self.prepared.borrow());
        let Some(context) = &prepared.context else { return BTreeMap::new() };
        let route = GroupRoute {
            id: &group.route_id,
            labels: &group.route_labels,
            receiver: &group.receiver,
            group_labels: &group.labels,
        };
        rendered_route_labels(&route, group.alerts.iter().map(|view| &*view.alert), context)
    }

    /// Creates a silence, or updates the one with its ID, and waits until the change is durable.
    /// Returns the ID of the resulting silence. A zero start time means now.
    pub async fn set_silence(&self, silence: Silence) -> Result<SmolStr, SilenceRefusal> {
        // Compiling regexes can be slow, so it must not happen on the engine task.
        static COMPILING: Semaphore = Semaphore::const_new(1);
        let permit = COMPILING.acquire().await;
        let compiled = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            silence.matcher_sets.compiled();
            silence
        });
        let silence = compiled.await.map_err(|_stopping| SilenceRefusal::Stopping)?;
        self.await_durable(self.engine.set_silence(silence).await).await
    }

    /// Expires a silence and waits until the change is durable. Expiring it twice is not an error.
    /// An idle fallback rejects the request, because the silence would stay active at the
    /// Alertmanagers.
    pub async fn expire_silence(&self, id: SmolStr) -> Result<(), SilenceRefusal> {
        let is_active_silence = |silence: &Arc<Silence>| {
            !silence.is_acknowledgement() && silence.state_at(clock::now()) != SilenceState::Expired
        };
        if self.engine.notifying() == Notifying::Nobody
            && let Some(delivery) = self.engine.delivery().await
            && delivery.plan().options().fallback_after.is_some()
            && delivery.silences().get(&id).is_some_and(is_active_silence)
        {
            return Err(SilenceError::NotHere.into());
        }
        self.await_durable(self.engine.expire_silence(id).await).await.map(|_id| ())
    }

    /// Waits until a silence change is durable, and returns its result.
    async fn await_durable(
        &self,
        result: Option<SilenceResult>,
    ) -> Result<SmolStr, SilenceRefusal> {
        let result = result.ok_or(SilenceRefusal::Stopping)?;
        if let Some(position) = result.position {
            self.journal.durable(position).await;
        }
        self.upstream.edits.save().await;
        Ok(result.id?)
    }

    /// The loaded `alertmanager.yml`, if any.
    #[must_use]
    pub fn alertmanager_config(&self) -> Option<Arc<AlertmanagerFile>> {
        self.prepared.borrow().file.clone()
    }

    /// Reloads the configuration. After an error the previous one stays active.
    pub async fn reload(&self) -> Result<(), String> {
        self.reloader.reload().await
    }

    /// Makes `/-/ready` fail, because shutdown has begun.
    pub fn set_stopping(&self) {
        self.ready.store(false, Ordering::Release);
    }

    #[must_use]
    pub fn readiness(&self) -> Readiness {
        let mut journal = match self.journal.status() {
            Status::Durable => "durable".to_owned(),
            Status::NotDurable { reason, since } => {
                format!(
                    "not durable for {} s: {reason}; alerts are kept in memory",
                    since.elapsed().as_secs()
                )
            }
            Status::Closed => "closed".to_owned(),
        };
        let stats = self.journal.stats();
        if stats.damaged_records > 0 {
            journal = format!(
                "{journal}; {} records were damaged: their alerts were lost until pushed again",
                stats.damaged_records
            );
        }
        if let Some(aside) = stats.set_aside {
            journal.push_str("; ");
            journal.push_str(&aside);
        }
        let reload = self.reloader.status();
        let state = match &reload.last_error {
            None => "as in the files".to_owned(),
            Some(error) => format!("the last reload failed, nothing was changed: {error}"),
        };
        let is_shadow = self.prepared.borrow().is_shadow();
        let configuration = if is_shadow {
            format!("{state}; nobody is notified from here (--delivery.local=shadow)")
        } else if reload.delivers {
            state
        } else {
            format!("{state}; alerts reach nobody: {NO_DELIVERY_WARNING}")
        };
        let found = self.manager.alertmanagers();
        let nobody = if !self.lacks_alertmanagers() {
            ""
        } else if self.prepared.borrow().plan.is_some() && !is_shadow {
            ": alerts wait for one; people are notified from here"
        } else {
            ": alerts wait for one, and nobody is notified meanwhile"
        };
        let failing = match found.failing() {
            0 => String::new(),
            count => format!(" ({count} take nothing)"),
        };
        let active = found.active.len();
        let dropped = found.dropped.len();
        let alertmanagers = format!("{active} active{failing}, {dropped} dropped{nobody}");
        let silent = self.engine.silent_rule_engines();
        let silent: Vec<String> = silent
            .iter()
            .map(|silent| {
                let heard_at = silent.heard_at.to_rfc3339_millis();
                format!(
                    "{} is silent since {heard_at}, when {} of its alerts fired",
                    silent.name, silent.alerts
                )
            })
            .collect();
        let rule_engines =
            if silent.is_empty() { "none is silent".to_owned() } else { silent.join("; ") };
        let mut details = vec![
            ("journal".to_owned(), journal),
            ("configuration".to_owned(), configuration),
            ("alertmanagers".to_owned(), alertmanagers),
            ("rule engines".to_owned(), rule_engines),
            ("history".to_owned(), self.history_state()),
        ];
        details.extend(
            self.unreadable.borrow().describe().map(|files| ("unreadable files".to_owned(), files)),
        );
        Readiness { ready: self.ready.load(Ordering::Acquire), details }
    }

    fn history_state(&self) -> String {
        match &self.history {
            None => "off".to_owned(),
            Some(history) => match history.health().error {
                None => "written".to_owned(),
                Some(error) => format!("not written: {error}"),
            },
        }
    }

    /// The push URLs of the active and the dropped Alertmanagers.
    #[must_use]
    pub fn alertmanagers(&self) -> (Vec<String>, Vec<String>) {
        let found = self.manager.alertmanagers();
        let list = |urls: &[Arc<str>]| urls.iter().map(ToString::to_string).collect();
        (list(&found.active), list(&found.dropped))
    }

    /// Asks the Alertmanagers with these push URLs what mutes an alert. Leaves out those that do
    /// not respond quickly.
    pub async fn statuses(&self, urls: &[Arc<str>], labels: &LabelSet) -> Vec<StatusThere> {
        self.upstream.statuses(urls, labels).await
    }

    /// Returns true if Alertmanagers are configured but none is discovered.
    #[must_use]
    pub fn lacks_alertmanagers(&self) -> bool {
        self.reloader.status().forwards && self.manager.alertmanagers().active.is_empty()
    }

    /// The push URLs of the Alertmanagers whose requests currently fail.
    pub async fn failing_alertmanagers(&self) -> Vec<String> {
        let queues = self.manager.queues().await.into_iter();
        queues.filter(|queue| queue.failing).map(|queue| queue.alertmanager).collect()
    }

    /// The lines of `/-/ready?verbose` that need the engine: the fallback's state, unreadable
    /// silences, failing receivers and missed alerts.
    pub async fn unheard(&self) -> Vec<(String, String)> {
        let view =
            tokio::time::timeout(ENGINE_TIMEOUT, self.engine.forwarding()).await.ok().flatten();
        let Some(view) = view else {
            return vec![("alerts".to_owned(), "the engine does not answer".to_owned())];
        };
        let receivers = view.failing().map(|failing| ("receivers".to_owned(), failing));
        let silences =
            self.upstream.warnings().into_iter().map(|warning| ("silences".to_owned(), warning));
        let is_active = self.engine.notifying() == Notifying::Fallback;
        let fallback = view.fallback(is_active).map(|state| ("fallback".to_owned(), state));
        let alerts = ("alerts".to_owned(), view.missed.to_string());
        fallback.into_iter().chain(silences).chain(receivers).chain([alerts]).collect()
    }

    /// Returns true while accepted alerts are written to disk.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.journal.status().is_durable()
    }

    /// The data of `GET /api/v1/queues`.
    pub async fn queues(&self) -> Value {
        let (queues, view) = tokio::join!(self.manager.queues(), self.engine.forwarding());
        let view = view.unwrap_or_default();
        // When an entry loses its last Alertmanager, the changes stay pending for the next one.
        let is_discovered = |url: &str| queues.iter().any(|queue| queue.alertmanager == url);
        let waiting = view.balances.iter().filter(|(to, _)| !is_discovered(&to.url));
        let reload = self.reloader.status();
        json!({
            "alertmanagers": queues.iter().map(|queue| view.complete(queue)).collect::<Vec<_>>(),
            "forwards": reload.forwards,
            "reloadError": reload.last_error.as_ref().map(ToString::to_string),
            "unheard": view.missed,
            "shadow": self.prepared.borrow().is_shadow(),
            "undiscovered": waiting.map(|(_, balance)| balance.pending).sum::<u64>(),
            "receivers": view.receivers(),
            "started": self.started.to_rfc3339_millis(),
            "journal": { "durable": self.is_durable(), "bytes": self.journal.stats().disk_bytes },
            "cluster": self.cluster().map(|cluster| json!({
                "status": cluster.status.as_str(),
                "members": cluster.members.iter().map(|(name, _)| name).collect::<Vec<_>>(),
            })),
        })
    }

    /// The labels of the alerts that an Alertmanager has permanently rejected.
    pub async fn rejected(&self) -> Vec<LabelSet> {
        let view = self.engine.forwarding().await.unwrap_or_default();
        view.rejected.into_iter().map(|(alert, _)| alert.labels).collect()
    }

    /// Resends the current state of these rejected alerts. Returns how many were queued, or `None`
    /// during shutdown.
    pub async fn retry_rejected(&self, wanted: Vec<LabelSet>) -> Option<usize> {
        self.engine.retry_rejected(wanted).await
    }

    /// `None` with `--history.enabled=false`.
    #[must_use]
    pub fn history(&self) -> Option<&History> {
        self.history.as_ref()
    }

    /// The file and line of each rule in the loaded `alertmanager.yml`.
    #[must_use]
    pub fn rules(&self) -> Rules {
        self.prepared.borrow().rules.clone()
    }

    /// The loaded configuration, with secrets redacted.
    #[must_use]
    pub fn configuration(&self) -> String {
        self.configuration.borrow().to_string()
    }

    /// `None` if clustering is disabled.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterView> {
        self.cluster.as_ref().map(ClusterPeer::view)
    }

    /// When the daemon started.
    #[must_use]
    pub fn started(&self) -> Timestamp {
        self.started
    }

    /// Updates the metrics before a scrape.
    pub async fn publish(&self) {
        let asked = Instant::now();
        let _permit = self.metrics_lock.acquire().await;
        let began = Instant::now();
        if *self.metrics_updated_at.lock().unwrap_or_else(PoisonError::into_inner) >= Some(asked) {
            return;
        }
        if let Some(stats) = self.engine.stats().await {
            self.metrics.set_engine(&stats);
            self.delivery_metrics.set(&stats);
        }
        self.metrics.set_silent(&self.engine.silent_rule_engines());
        self.metrics.set_unreadable(&self.unreadable.borrow());
        self.metrics.set_journal(&self.journal.status(), &self.journal.stats());
        if let Some(history) = &self.history {
            self.metrics.set_history(&history.health());
        }
        let reload = self.reloader.status();
        self.metrics.set_reload(
            reload.last_error.is_none(),
            reload.last_success,
            reload.hash as f64,
        );
        self.metrics.set_ready(self.ready.load(Ordering::Acquire));
        *self.metrics_updated_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(began);
    }
}
