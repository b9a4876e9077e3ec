//! What the pipeline asks the outside to do, what it has to report, and what it counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::rule_engines::SilentRuleEngine;
use super::silence::SilenceError;
use crate::model::{
    Alert, DeliveryId, DeliveryOutcome, FailureReason, IntegrationId, LogEntry, LogKey,
    Notification, Silence, Suppression, Timestamp,
};

/// Something to be done outside. Actions of replayed events are dropped: what matters is decided anew.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Make one attempt to deliver this, and report how it ended, always and once.
    Deliver(Box<Notification>),
    /// Give the attempt up; it is out of time.
    Cancel(DeliveryId),
    /// Tell the peers of this version of a silence.
    GossipSilence(Arc<Silence>, Timestamp),
    /// Give the peers what was notified to an integration.
    GossipEntry(LogKey, LogEntry),
    /// Take this alert of our own, with the labels that pushed ones get ([`Engine::raised`](super::Engine::raised)).
    Raise(Box<Alert>),
    /// Tell the operator.
    Notice(Notice),
}

/// Something that an operator can act on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// There are as many groups as there may be: an alert waits until one is gone.
    GroupLimitReached {
        /// How many groups there are.
        groups: usize,
        /// `--dispatch.max-aggregation-groups`.
        limit: usize,
        /// The alert's name.
        alert: String,
    },
    /// A flush failed. It is made again at the group's next tick.
    NotifyFailed {
        /// The group.
        group_key: Arc<str>,
        /// How many alerts it has.
        alerts: usize,
        /// What each integration that failed said last.
        errors: Vec<String>,
    },
    /// An attempt failed for a reason that is not that of the attempt before, and is made again.
    NotifyRetry {
        /// The group.
        group_key: Arc<str>,
        /// Who was to be notified.
        integration: IntegrationId,
        /// How many attempts there were.
        attempts: u32,
        /// What went wrong.
        error: String,
    },
    /// A silence of a peer has no effect here, or only some of its sets of matchers have.
    SilenceRefused {
        /// Which one.
        id: SmolStr,
        /// Why.
        error: SilenceError,
    },
    /// All alerts of a rule engine that fired have timed out: it has fallen silent.
    RuleEngineSilent(SilentRuleEngine),
    /// An attempt after the first succeeded.
    NotifyRecovered {
        /// The group.
        group_key: Arc<str>,
        /// Who was notified.
        integration: IntegrationId,
        /// How many attempts it took.
        attempts: u32,
    },
}

/// Where we stand in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// Our place among the peers, sorted by name: how many are to notify before us.
    pub position: u32,
    /// Whether the cluster has settled; until then nobody is notified.
    pub settled: bool,
}

impl Default for Cluster {
    /// No cluster: the first place, settled.
    fn default() -> Self {
        Self { position: 0, settled: true }
    }
}

/// What happens to local delivery. With the alerts and the time, it is all that decides.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum DeliveryEvent {
    /// An attempt ended.
    Finished {
        /// Of which delivery.
        delivery: DeliveryId,
        /// How.
        outcome: DeliveryOutcome,
    },
    /// A peer, a snapshot file or an import tells of a version of a silence.
    PeerSilence {
        /// The version.
        silence: Box<Silence>,
        /// Until when it is kept.
        expires_at: Timestamp,
    },
    /// A peer's or a snapshot file's entry of the notification log.
    PeerEntry {
        /// Which integration, and of which group.
        key: LogKey,
        /// What.
        entry: LogEntry,
    },
    /// Our place in the cluster changed, or it settled.
    ClusterChanged(Cluster),
    /// The clock was set back.
    ClockSetBack(Duration),
    /// Nothing happened here for so long: the process was stopped, the machine slept, or the clock was set forward.
    Gap(Duration),
    /// We start, or start again: what was in flight is decided anew.
    Started {
        /// Our place in the cluster.
        cluster: Cluster,
        /// Until when we certainly ran ([`Engine::ran_until`](super::Engine::ran_until)).
        stopped_at: Timestamp,
    },
    /// The configuration was reloaded. The plan does not show a receiver's corrected URL or secret.
    ReceiversReloaded,
    /// We are about to stop: no more requests are asked for.
    Stopping,
    /// With the fallback: no Alertmanager has the silence with this id any more.
    SilenceGone(SmolStr),
}

/// What the metrics of the pipeline read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PipelineCounts {
    /// `alertmanager_dispatcher_aggregation_group_limit_reached_total`.
    pub group_limit_reached: u64,
    /// `alertmanager_notifications_suppressed_total` by reason: of silence, inhibition, mute and active time.
    pub suppressed: BTreeMap<Suppression, u64>,
    /// `alertmanager_alerts_subscriber_channel_writes_total`: states that the inhibitor was given.
    pub inhibitor_writes: u64,
    /// The same of the dispatcher.
    pub dispatcher_writes: u64,
    /// By integration, for those that had something to do.
    pub integrations: BTreeMap<IntegrationId, IntegrationCounts>,
    /// Log entries and silences from peers that were new, to be passed on.
    pub entries_propagated: u64,
    /// Silences from peers that were new.
    pub silences_propagated: u64,
}

/// The counts of one integration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IntegrationCounts {
    /// `alertmanager_notifications_total`.
    pub notifications: u64,
    /// Those that a shadow did not send.
    pub withheld: u64,
    /// `alertmanager_notifications_failed_total` by reason.
    pub failed: BTreeMap<FailureReason, u64>,
    /// `alertmanager_notification_requests_total`.
    pub requests: u64,
    /// `alertmanager_notification_requests_failed_total`.
    pub requests_failed: u64,
    /// When the last request succeeded.
    pub succeeded_at: Option<Timestamp>,
    /// What goes wrong since then.
    pub trouble: Option<Trouble>,
}

/// Requests to an integration that all have failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// When the first of them failed.
    pub since: Timestamp,
    /// How many there were.
    pub requests: u64,
    /// What went wrong last.
    pub error: String,
}

impl IntegrationCounts {
    /// Counts a request that has ended; `error` says why it failed.
    pub(super) fn add_request(&mut self, error: Option<&str>, now: Timestamp) {
        self.requests += 1;
        let Some(error) = error else {
            (self.succeeded_at, self.trouble) = (Some(now), None);
            return;
        };
        self.requests_failed += 1;
        let new = || Trouble { since: now, requests: 0, error: String::new() };
        let trouble = self.trouble.get_or_insert_with(new);
        trouble.requests += 1;
        error.clone_into(&mut trouble.error);
    }
}
