//! The running daemon, as the HTTP server sees it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use smol_str::SmolStr;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use super::clock;
use super::cluster::ClusterMember;
use super::delivery::PreparedDelivery;
use super::delivery_metrics::DeliveryMetrics;
use super::intake_rules::IntakeRules;
use super::live::LiveState;
use super::mailbox::{EngineHandle, SilenceResult};
use super::metrics::DaemonMetrics;
use super::reload::{NOBODY, Reloader};
use super::unreadable::Unreadable;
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

/// Handles to the parts of the daemon.
pub struct Handle {
    pub(super) id: Arc<str>,
    pub(super) rules: watch::Receiver<Arc<IntakeRules>>,
    pub(super) configuration: watch::Receiver<Arc<str>>,
    pub(super) prepared: watch::Receiver<Arc<PreparedDelivery>>,
    pub(super) engine: EngineHandle,
    pub(super) live: LiveState,
    pub(super) journal: Journal,
    pub(super) unreadable: watch::Receiver<Unreadable>,
    pub(super) history: Option<History>,
    /// Alertmanager's event recorder, if its feature is enabled.
    pub(super) events: Option<Recorder>,
    pub(super) manager: Manager,
    pub(super) upstream: Arc<Upstream>,
    pub(super) reloader: Reloader,
    /// Our part in a cluster.
    pub(super) cluster: Option<ClusterMember>,
    pub(super) metrics: DaemonMetrics,
    pub(super) delivery_metrics: Arc<DeliveryMetrics>,
    pub(super) started: Timestamp,
    /// Until we stop.
    pub(super) ready: AtomicBool,
    /// The instruments are brought up to date by one after the other, for all that wait.
    pub(super) publishing: Semaphore,
    /// When the last of them began.
    pub(super) published: Mutex<Option<Instant>>,
}

/// What became of a push, once it is on disk or the journal has said that it cannot be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pushed {
    /// Every alert is accepted.
    Accepted,
    /// So many unknown alerts were not accepted: the store is full.
    Full(usize),
    /// The daemon is stopping; nothing was accepted.
    Stopping,
    /// They may have waited in the socket while the process was stopped; nothing was accepted.
    Stale,
}

/// Why a silence was not set or ended.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SilenceRefusal {
    /// It says something wrong, or there is no such silence.
    #[error(transparent)]
    Refused(#[from] SilenceError),
    /// The daemon is stopping; nothing was changed.
    #[error("tocsin is stopping")]
    Stopping,
}

/// Whether requests find a configured daemon, and what an operator should know.
#[derive(Debug, Clone)]
pub struct Readiness {
    /// Whether the first configuration is applied and the daemon is not stopping.
    pub ready: bool,
    /// One line a part: its name and how it is.
    pub details: Vec<(String, String)>,
}

/// How long the page that says how everything is waits for the engine.
const PATIENCE: Duration = Duration::from_secs(2);
/// How many alerts the engine takes at a time, so that a request of 100,000 holds up nobody. Prometheus sends 256.
const PIECE: usize = 1_000;

/// The alerts in their order, in pieces that the engine takes at a time.
fn pieces(alerts: Vec<Alert>) -> impl Iterator<Item = Vec<Alert>> {
    let mut rest = alerts.into_iter();
    std::iter::from_fn(move || {
        let piece: Vec<Alert> = rest.by_ref().take(PIECE).collect();
        (!piece.is_empty()).then_some(piece)
    })
}

impl Handle {
    /// The id by which we recognise what comes back to us.
    #[must_use]
    pub fn id(&self) -> &Arc<str> {
        &self.id
    }

    /// Through which tocsins, this one first, somebody is reached who notifies people: what whoever sends us alerts has to
    /// know. `asking` is the tocsin that does. Of two that send each other their alerts one notifies when nobody else
    /// does.
    #[must_use]
    pub fn path_to_people(&self, asking: &str) -> Option<String> {
        let notifies = match self.engine.notifying() {
            Notifying::Always => true,
            Notifying::Fallback => *self.id < *asking || !self.manager.forwards_to(asking),
            Notifying::Nobody => false,
        };
        if notifies { Some(self.id.to_string()) } else { self.manager.path_to_people(asking) }
    }

    /// By what rules alerts are accepted, as the configuration changes.
    #[must_use]
    pub fn intake_rules(&self) -> &watch::Receiver<Arc<IntakeRules>> {
        &self.rules
    }

    /// Hands alerts to the engine and waits until they are durable. `path` has the ids of the tocsins that they came
    /// through, separated by commas; it is empty for a rule engine.
    pub async fn push(&self, alerts: Vec<Alert>, path: Arc<str>, push: Push) -> Pushed {
        let (path, push) = ((!path.is_empty()).then_some(path), Arc::new(push));
        let (mut last, mut refused) = (None, 0);
        for piece in pieces(alerts) {
            let Some(result) = self.engine.push(piece, path.clone(), Arc::clone(&push)).await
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
            // Synced, or kept in memory and said so: either way the alerts are accepted.
            self.journal.durable(position).await;
        }
        if refused > 0 { Pushed::Full(refused) } else { Pushed::Accepted }
    }

    /// Records which alerts were not accepted, each with the place of the rule that dropped it.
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

    /// All alerts of the store that are not resolved, in no particular order.
    pub async fn alerts(&self) -> Vec<AlertView> {
        self.engine.alerts().await.unwrap_or_default()
    }

    /// Local delivery as it is now: where alerts go, what holds them, and the silences; `None` without an
    /// `alertmanager.yml`. Asking it holds up nobody.
    pub async fn delivery(&self) -> Option<DeliveryView> {
        self.engine.delivery().await
    }

    /// The aggregation groups with their alerts, oldest first.
    pub async fn groups(&self) -> Vec<GroupView> {
        self.engine.groups().await.unwrap_or_default()
    }

    /// By which whoever has listed alerts or groups sees that they are still so; `None` when the engine has stopped.
    pub async fn edition(&self) -> Option<Edition> {
        self.engine.edition().await
    }

    /// What fires, who was notified of it and who will be; the same copy for everybody until something changes. `None`
    /// when the daemon is stopping.
    pub async fn live(&self) -> Option<Arc<Live>> {
        self.live.get(&self.engine).await
    }

    /// The labels of the group's route, rendered for it; one that cannot be rendered is left out.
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

    /// Sets a silence, new or, with an id, in place of another, and waits until it is durable; gives the id of the
    /// silence that holds what was asked for. A zero start means now.
    pub async fn set_silence(&self, silence: Silence) -> Result<SmolStr, SilenceRefusal> {
        // Compiling its expressions may take a while, and the engine's task has no time for that.
        static COMPILING: Semaphore = Semaphore::const_new(1);
        let turn = COMPILING.acquire().await;
        let compiled = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            silence.matcher_sets.compiled();
            silence
        });
        let silence = compiled.await.map_err(|_stopping| SilenceRefusal::Stopping)?;
        self.silence_kept(self.engine.set_silence(silence).await).await
    }

    /// Ends a silence now, and waits until that is durable. One that has ended already stays as it is. While the
    /// Alertmanagers notify it would go on there.
    pub async fn expire_silence(&self, id: SmolStr) -> Result<(), SilenceRefusal> {
        let holds = |silence: &Arc<Silence>| {
            !silence.is_acknowledgement() && silence.state_at(clock::now()) != SilenceState::Expired
        };
        if self.engine.notifying() == Notifying::Nobody
            && let Some(delivery) = self.engine.delivery().await
            && delivery.plan().options().fallback_after.is_some()
            && delivery.silences().get(&id).is_some_and(holds)
        {
            return Err(SilenceError::NotHere.into());
        }
        self.silence_kept(self.engine.expire_silence(id).await).await.map(|_id| ())
    }

    /// Waits until a change of a silence is durable; what it came to.
    async fn silence_kept(&self, result: Option<SilenceResult>) -> Result<SmolStr, SilenceRefusal> {
        let result = result.ok_or(SilenceRefusal::Stopping)?;
        if let Some(position) = result.position {
            self.journal.durable(position).await;
        }
        self.upstream.edits.save().await;
        Ok(result.id?)
    }

    /// The `alertmanager.yml` in use, for receivers with their labels and for the status page; `None` without one.
    #[must_use]
    pub fn alertmanager_config(&self) -> Option<Arc<AlertmanagerFile>> {
        self.prepared.borrow().file.clone()
    }

    /// Reads the configuration again; the error says what was wrong, and nothing was changed.
    pub async fn reload(&self) -> Result<(), String> {
        self.reloader.reload().await
    }

    /// From now on we are not ready: we are about to stop.
    pub fn set_stopping(&self) {
        self.ready.store(false, Ordering::Release);
    }

    /// How ready the daemon is.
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
            format!("{state}; alerts reach nobody: {NOBODY}")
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
        let (active, dropped) = (found.active.len(), found.dropped.len());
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

    /// The Alertmanagers' push URLs: active ones and dropped ones.
    #[must_use]
    pub fn alertmanagers(&self) -> (Vec<String>, Vec<String>) {
        let found = self.manager.alertmanagers();
        let list = |urls: &[Arc<str>]| urls.iter().map(ToString::to_string).collect();
        (list(&found.active), list(&found.dropped))
    }

    /// What holds an alert back at the Alertmanagers with these push URLs, as far as they say it in a moment.
    pub async fn statuses(&self, urls: &[Arc<str>], labels: &LabelSet) -> Vec<StatusThere> {
        self.upstream.statuses(urls, labels).await
    }

    /// Whether alerts wait for an Alertmanager, since none is discovered.
    #[must_use]
    pub fn lacks_alertmanagers(&self) -> bool {
        self.reloader.status().forwards && self.manager.alertmanagers().active.is_empty()
    }

    /// The push URLs of the Alertmanagers that take nothing now.
    pub async fn failing_alertmanagers(&self) -> Vec<String> {
        let queues = self.manager.queues().await.into_iter();
        queues.filter(|queue| queue.failing).map(|queue| queue.alertmanager).collect()
    }

    /// Whose silences cannot be read, which receivers fail, and of how many alerts nobody heard: a line for each part, as far as the engine says it in a
    /// moment.
    pub async fn unheard(&self) -> Vec<(String, String)> {
        let known = tokio::time::timeout(PATIENCE, self.engine.forwarding()).await.ok().flatten();
        let Some(known) = known else {
            return vec![("alerts".to_owned(), "the engine does not answer".to_owned())];
        };
        let receivers = known.failing().map(|failing| ("receivers".to_owned(), failing));
        let silences =
            self.upstream.warnings().into_iter().map(|warning| ("silences".to_owned(), warning));
        let is_active = self.engine.notifying() == Notifying::Fallback;
        let fallback = known.fallback(is_active).map(|state| ("fallback".to_owned(), state));
        let alerts = ("alerts".to_owned(), known.unheard.to_string());
        fallback.into_iter().chain(silences).chain(receivers).chain([alerts]).collect()
    }

    /// Whether what is accepted is on disk.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.journal.status().is_durable()
    }

    /// The state of every queue, as `GET /api/v1/queues` shows it.
    pub async fn queues(&self) -> Value {
        let (queues, known) = tokio::join!(self.manager.queues(), self.engine.forwarding());
        let known = known.unwrap_or_default();
        // The last Alertmanager that is gone keeps what is owed to the next.
        let is_discovered = |url: &str| queues.iter().any(|queue| queue.alertmanager == url);
        let waiting = known.balances.iter().filter(|(to, _)| !is_discovered(&to.url));
        let reload = self.reloader.status();
        json!({
            "alertmanagers": queues.iter().map(|queue| known.complete(queue)).collect::<Vec<_>>(),
            "forwards": reload.forwards,
            "reloadError": reload.last_error.as_ref().map(ToString::to_string),
            "unheard": known.unheard,
            "shadow": self.prepared.borrow().is_shadow(),
            "undiscovered": waiting.map(|(_, balance)| balance.pending).sum::<u64>(),
            "receivers": known.receivers(),
            "started": self.started.to_rfc3339_millis(),
            "journal": { "durable": self.is_durable(), "bytes": self.journal.stats().disk_bytes },
            "cluster": self.cluster().map(|cluster| json!({
                "status": cluster.status.as_str(),
                "members": cluster.members.iter().map(|(name, _)| name).collect::<Vec<_>>(),
            })),
        })
    }

    /// The labels of the alerts that Alertmanagers have refused for good.
    pub async fn rejected(&self) -> Vec<LabelSet> {
        let known = self.engine.forwarding().await.unwrap_or_default();
        known.rejected.into_iter().map(|(alert, _)| alert.labels).collect()
    }

    /// Sends what is true now of such alerts. Gives of how many there is something to say; `None` when the daemon is
    /// stopping.
    pub async fn retry_rejected(&self, wanted: Vec<LabelSet>) -> Option<usize> {
        self.engine.retry_rejected(wanted).await
    }

    /// What people ask about the past; `None` with `--history.enabled=false`.
    #[must_use]
    pub fn history(&self) -> Option<&History> {
        self.history.as_ref()
    }

    /// The rules of the `alertmanager.yml` in use, with their lines.
    #[must_use]
    pub fn rules(&self) -> Rules {
        self.prepared.borrow().rules.clone()
    }

    /// The configuration as it was read, without secrets.
    #[must_use]
    pub fn configuration(&self) -> String {
        self.configuration.borrow().to_string()
    }

    /// Our part in a cluster; `None` where there is none.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterView> {
        self.cluster.as_ref().map(ClusterMember::view)
    }

    /// When the daemon started.
    #[must_use]
    pub fn started(&self) -> Timestamp {
        self.started
    }

    /// Brings the instruments up to date before the metrics page is made.
    pub async fn publish(&self) {
        let asked = Instant::now();
        let _turn = self.publishing.acquire().await;
        let began = Instant::now();
        if *self.published.lock().unwrap_or_else(PoisonError::into_inner) >= Some(asked) {
            return;
        }
        if let Some(figures) = self.engine.figures().await {
            self.metrics.set_engine(&figures);
            self.delivery_metrics.set(&figures.delivery);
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
        *self.published.lock().unwrap_or_else(PoisonError::into_inner) = Some(began);
    }
}
