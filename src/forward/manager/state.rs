//! The state of the manager's task, and the results of the tasks that it spawns.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::{self, JoinSet};
use tokio::time::Instant;

use super::publish::Gauges;
use crate::config::ConfigHash;
use crate::discovery::TargetSets;
use crate::forward::alertmanager::{Alertmanager, Batch, Step};
use crate::forward::chain::PeerInfo;
use crate::forward::known_targets::KnownTargets;
use crate::forward::observed::Observed;
use crate::forward::post::{
    Api, ForwardError, PostError, PostResponse, PostVerdict, StatusResponse,
};
use crate::forward::set::{AlertmanagerSet, Entry};
use crate::forward::start_delay::{Dispatch, Gauge};
use crate::forward::store::Store;
use crate::forward::unanswered::Unanswered;
use crate::forward::view::QueueView;
use crate::model::{
    AlertId, Contact, Destination, FailureReason, Fetch, GateReason, PendingAlerts, Refill,
    Timestamp,
};

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) sets: BTreeMap<ConfigHash, AlertmanagerSet>,
    /// Removed Alertmanagers that still have a task running, by that task.
    pub(super) leaving: HashMap<task::Id, Destination>,
    pub(super) known: watch::Sender<KnownTargets>,
    pub(super) targets: TargetSets,
    pub(super) tasks: JoinSet<TaskResult>,
    pub(super) random: fastrand::Rng,
    pub(super) is_configured: bool,
    /// The destinations last reported to the store.
    pub(super) reported: Option<Vec<Destination>>,
    /// When the removed Alertmanagers are next contacted, and the tasks that do so.
    pub(super) removed_at: Option<Instant>,
    pub(super) removed_tasks: JoinSet<()>,
    pub(super) grace_tasks: JoinSet<()>,
    /// The published values by URL, because finding a series is expensive.
    pub(super) gauges: BTreeMap<Arc<str>, Gauges>,
}

/// What a spawned task needs to know about its Alertmanager.
#[derive(Debug)]
pub(super) struct Recipient {
    pub(super) contact: Contact,
    /// When the task began.
    pub(super) now: Timestamp,
    pub(super) entry: Arc<Entry>,
    /// The start time of its known process.
    pub(super) started_at: Option<Timestamp>,
    /// Since when other senders can reach that process.
    pub(super) serving_since: Option<Timestamp>,
    pub(super) observed: Observed,
    pub(super) unanswered: Unanswered,
    /// When it last accepted alerts.
    pub(super) delivered_at: Option<Instant>,
    /// How many alerts wait behind this request.
    pub(super) queued: usize,
    /// Whether the last request failed.
    pub(super) is_failing: bool,
    pub(super) gate_reason: Option<GateReason>,
    /// Whether a rejection is verified only once the other parts of the batch have been tried.
    pub(super) defers_verification: bool,
}

impl Recipient {
    /// Returns true if resolves must wait, and the store did not know that when it chose the batch.
    pub(super) fn has_begun_to_hold(&self) -> bool {
        self.observed.holds_resolves() && !self.contact.is_unidentified
    }

    pub(super) fn of(
        alertmanager: &Alertmanager,
        entry: &Arc<Entry>,
        step: &Step,
        now: Timestamp,
    ) -> Self {
        Self {
            contact: alertmanager.contact(now),
            now,
            entry: Arc::clone(entry),
            started_at: alertmanager.restart.started_at,
            serving_since: alertmanager.restart.serving_since,
            observed: alertmanager.observed.clone(),
            unanswered: alertmanager.unanswered.clone(),
            delivered_at: alertmanager.delivered_at,
            queued: alertmanager.queue.len(),
            is_failing: alertmanager.is_failing(),
            gate_reason: alertmanager.gate_reason(),
            defers_verification: alertmanager.defers_verification(step),
        }
    }

    pub(super) fn destination(&self) -> Destination {
        self.contact.destination.clone()
    }

    /// Opens a connection and checks for a restart. Then lets the store hand over what the
    /// Alertmanager needs before alerts.
    pub(super) async fn handshake(&self, store: &dyn Store) -> SendResult {
        let url = &self.contact.destination.url;
        let status =
            match self.entry.client.status(Arc::clone(url), self.entry.config.timeout).await {
                Ok(status) => status,
                Err(error) => return SendResult::Unreachable(error),
            };
        self.observed.record(url, &status);
        self.check_start_delay(&status).await;
        if let Some(config) = status.config.filter(|it| self.observed.is_new_config(it)) {
            let rules = self.entry.config.alert_relabel_configs.clone();
            store.configured(self.destination(), config, rules).await;
        }

        let result = match status.api {
            Api::V2 { started_at } if self.observed.is_new_process(started_at, self.started_at) => {
                self.log_new_process(started_at);
                SendResult::Restarted(started_at)
            }
            Api::V2 { .. } | Api::Other | Api::Missing | Api::Unknown => SendResult::Connected,
        };

        store.before_first_send(self.destination()).await;
        result
    }

    /// Only an Alertmanager has a start delay, and its status has a configuration.
    async fn check_start_delay(&self, status: &StatusResponse) {
        let Api::V2 { started_at } = status.api else { return };
        if !self.observed.start_delay(|it| it.on_status(started_at, self.now)) {
            return;
        }

        let url = Arc::clone(&self.contact.destination.url);
        let dispatch = match Gauge::of(status.version) {
            _ if status.config.is_none() => Dispatch::Running,
            Gauge::NotNeeded => Dispatch::Running,
            Gauge::Misleading => Dispatch::Unknown,
            Gauge::ShowsDelay => self.entry.client.dispatch(url, self.entry.config.timeout).await,
        };
        self.observed.start_delay(|it| it.on_read(dispatch, self.now));
    }

    fn log_new_process(&self, started_at: Timestamp) {
        let message = match self.started_at {
            None => return,
            Some(known) if started_at > known => "Alertmanager has restarted",
            Some(_) => "Another Alertmanager has taken over the address",
        };
        tracing::info!(
            component = "notifier",
            alertmanager = &*self.contact.destination.url,
            "{message}"
        );
    }

    /// Like [`Self::handshake`], unless one has just gone without a status and pushes still work.
    pub(super) async fn handshake_before_alerts(&self, store: &dyn Store) -> SendResult {
        if !self.is_failing && self.observed.identity(|it, now| it.has_just_failed(now)) {
            return SendResult::Connected;
        }
        self.handshake(store).await
    }

    /// Like [`Self::handshake_before_alerts`]. The resolves that were pushed before it share its status.
    pub(super) async fn handshake_before_resolves(&self, store: &dyn Store) -> SendResult {
        let began = Instant::now();
        let result = self.handshake_before_alerts(store).await;
        if matches!(result, SendResult::Connected) {
            self.observed.set_read_for_resolves(began);
        }
        result
    }

    /// Fetches the Alertmanager's pending alerts from the store.
    pub(super) async fn fetch_backlog(self, store: &dyn Store, fetch: Fetch) -> TaskResult {
        let (destination, refill) = (self.destination(), fetch.refill);
        if let Some(since) = self.serving_since
            && (refill.is_restart() || refill == Refill::Interrupted)
        {
            store.restarted(self.destination(), since).await;
        }

        let backlog = store.backlog(self.contact, fetch).await;
        TaskResult::Backlog { destination, refill, backlog }
    }

    /// The result of a POST that has ended.
    pub(super) fn responded(
        &self,
        response: Result<PostResponse, PostError>,
        took: Duration,
    ) -> SendResult {
        let response = response.map_err(|error| match error {
            PostError::NoConnection => {
                ForwardError::new(FailureReason::Unreachable, "no connection is open")
            }
            PostError::Failed(error) => error,
        });
        // A 5xx may come from a proxy whose Alertmanager is down.
        if response.as_ref().is_ok_and(|response| response.status < 500) {
            self.observed.identity(|it, now| it.on_push_response(now));
        }

        let verdict = PostVerdict::of(&response, self.observed.trust());
        let tocsin = response.ok().and_then(|response| response.tocsin);
        SendResult::Responded { verdict, tocsin, took }
    }

    /// The result of a step that has sent no alerts. `ids` were meant to be sent.
    pub(super) fn unsent(&self, ids: Vec<AlertId>, sent: SendResult) -> TaskResult {
        TaskResult::Posted {
            destination: self.destination(),
            batch: Batch { ids, ..Batch::default() },
            later: Vec::new(),
            sent,
        }
    }
}

/// The result of a spawned task.
#[derive(Debug)]
pub(super) enum TaskResult {
    Backlog {
        destination: Destination,
        refill: Refill,
        backlog: PendingAlerts,
    },
    Posted {
        destination: Destination,
        batch: Batch,
        /// Alerts that were left for a later request.
        later: Vec<AlertId>,
        sent: SendResult,
    },
}

/// The result of trying to send a batch.
#[derive(Debug)]
pub(super) enum SendResult {
    /// No alert of the batch needed sending any more.
    Nothing,
    /// Not sent: a new process responds, which started at this time.
    Restarted(Timestamp),
    /// Not sent: since the batch was read, an alert has timed out or a hold on resolves has begun.
    Outdated,
    /// The handshake has connected, and found no new process.
    Connected,
    /// Not sent: the connection failed.
    Unreachable(ForwardError),
    Responded {
        verdict: PostVerdict,
        tocsin: Option<PeerInfo>,
        took: Duration,
    },
}

impl SendResult {
    pub(super) fn is_rejected(&self) -> bool {
        matches!(self, Self::Responded { verdict: PostVerdict::Rejected { .. }, .. })
    }
}

impl State {
    pub(super) fn new(seed: u64, known: watch::Sender<KnownTargets>) -> Self {
        Self { known, random: fastrand::Rng::with_seed(seed), ..Self::default() }
    }

    pub(super) fn active(&self) -> impl Iterator<Item = &Alertmanager> {
        self.sets.values().flat_map(AlertmanagerSet::active)
    }

    /// Whether any entry has an Alertmanager with this URL.
    pub(super) fn has_url(&self, url: &str) -> bool {
        self.active().any(|am| *am.destination.url == *url)
    }

    pub(super) fn active_mut(&mut self) -> impl Iterator<Item = &mut Alertmanager> {
        self.sets.values_mut().flat_map(AlertmanagerSet::active_mut)
    }

    /// An Alertmanager has restarted or left. An alert that only it had is pending for the others.
    pub(super) fn refetch_backlogs(&mut self, except: Option<&Destination>) {
        for other in self.active_mut().filter(|other| Some(&other.destination) != except) {
            other.refetch_backlog();
        }
    }

    /// Changes the known targets. The store saves them only if that makes a difference.
    pub(super) fn update_known(&self, change: impl FnOnce(&mut KnownTargets)) {
        self.known.send_if_modified(|known| {
            let before = known.clone();
            change(known);
            *known != before
        });
    }

    /// Takes each entry's `resolve_timeout` from the statuses that have been read.
    pub(super) fn update_resolve_timeouts(&mut self) {
        for (hash, set) in &mut self.sets {
            let longest = set.active().filter_map(|it| it.observed.resolve_timeout()).max();
            if let Some(timeout) = longest
                && set.resolve_timeout != longest
            {
                set.resolve_timeout = longest;
                self.known.send_modify(|known| known.set_resolve_timeout(*hash, timeout));
            }
        }
    }

    pub(super) fn find(&mut self, destination: &Destination) -> Option<&mut Alertmanager> {
        let set = self.sets.get_mut(&ConfigHash::from_bytes(destination.set))?;
        set.alertmanagers.get_mut(&destination.url)
    }

    pub(super) fn next_timeout(&self, now: Instant, probe_interval: Duration) -> Option<Instant> {
        // An Alertmanager that waits for a request of a removed entry is woken when that request ends.
        let is_free =
            |am: &&Alertmanager| self.leaving.values().all(|gone| gone.url != am.destination.url);
        self.active()
            .filter(is_free)
            .filter_map(|alertmanager| alertmanager.next_timeout(now, probe_interval))
            .chain(self.removed_at)
            .min()
    }

    pub(super) fn views(&self, instant: Instant, now: Timestamp) -> Vec<QueueView> {
        self.active().map(|alertmanager| QueueView::of(alertmanager, instant, now)).collect()
    }
}
