//! The state of local delivery: groups, inhibitor, silences and notification log.
//!
//! The engine passes on each alert in the step that accepts it. Side effects queue up for
//! [`LocalDelivery::next_action`], and timers fire in [`LocalDelivery::fire`]. Without a plan there
//! are no groups.
//!
//! *Local delivery* is tocsin's built-in Alertmanager. The *plan* is the compiled configuration.
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. *Local routes* get
//! every alert, beside the Alertmanagers.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use smol_str::SmolStr;

use super::dispatcher::Dispatcher;
use super::firing::Firings;
use super::marker::AlertState;
use super::nflog::Nflog;
use super::outbox::Outbox;
use crate::engine::action::Action;
use crate::engine::backup::need::state::BackupNeeds;
use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::cluster::Cluster;
use crate::engine::counts::PipelineCounts;
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::definition::Options;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::store::direct_path::DirectPath;
use crate::engine::store::restart_grace::{Extensions, RestartGrace};
#[cfg(test)]
use crate::model::LabelSet;
use crate::model::{AlertId, Balance, Fingerprint, IntegrationId, Timestamp};

/// The built-in Alertmanager, apart from the alert store.
#[derive(Debug, Default)]
pub struct LocalDelivery {
    pub(in crate::engine) plan: Option<Arc<Plan>>,
    /// No group flushes until the next plan. Set for a stored plan that this version cannot run.
    pub(in crate::engine) is_suspended: bool,
    pub(in crate::engine) cluster: Cluster,
    pub(in crate::engine) dispatcher: Dispatcher,
    pub(in crate::engine) inhibitor: Inhibitor,
    pub(in crate::engine) silences: Silences,
    pub(in crate::engine) nflog: Nflog,
    pub(in crate::engine) firings: Firings,
    /// Which alerts need the backup, and so pass the pipeline. `None` if there is no backup.
    pub(in crate::engine) needs: Option<BackupNeeds>,
    /// Which alerts that timed out have really ended. Only a backup or local routes wait for that
    /// before they resolve.
    pub(in crate::engine) timeouts: Timeouts,
    /// Where the Prometheus of `--prometheus.url` sends alerts itself. Only the backup writes it.
    pub(in crate::engine) direct: DirectPath,
    pub(in crate::engine) balance: Balance,
    pub(in crate::engine) counts: PipelineCounts,
    pub(in crate::engine) outbox: Outbox,
    /// Keeps the alerts from disk firing after a startup, until their senders have had time to
    /// resend them.
    pub(in crate::engine) grace: RestartGrace,
    pub(in crate::engine) extensions: Extensions,
    /// After a startup without firing alerts on disk, inhibiting alerts may be missing until this
    /// time.
    pub(in crate::engine) filled_at: Timestamp,
    /// When expired silences and log entries are next removed.
    pub(in crate::engine) maintenance_at: Option<Timestamp>,
}

/// What mutes an alert. It is computed on request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlertStatus {
    /// Silence ids.
    pub silenced_by: Vec<SmolStr>,
    pub inhibited_by: Vec<Fingerprint>,
}

impl LocalDelivery {
    /// The plan, if an `alertmanager.yml` is loaded.
    #[must_use]
    pub fn plan(&self) -> Option<&Arc<Plan>> {
        self.plan.as_ref()
    }

    #[must_use]
    pub fn dispatcher(&self) -> &Dispatcher {
        &self.dispatcher
    }

    #[must_use]
    pub fn silences(&self) -> &Silences {
        &self.silences
    }

    /// How many requests this process has started or withheld.
    pub(in crate::engine) fn requests(&self) -> u64 {
        self.outbox.requests_started
    }

    /// The notification log.
    #[must_use]
    pub fn nflog(&self) -> &Nflog {
        &self.nflog
    }

    /// How many of the alerts' changes are pending, and how the others ended, over all
    /// integrations.
    #[must_use]
    pub fn balance(&self) -> &Balance {
        &self.balance
    }

    /// Counts the pending changes in the groups.
    pub(in crate::engine) fn count_pending(&self) -> u64 {
        let pending = self.dispatcher.groups.iter().flatten().flat_map(|group| group.pending());
        pending.map(|(_, integrations)| integrations.len()).sum()
    }

    #[must_use]
    pub fn counts(&self) -> &PipelineCounts {
        &self.counts
    }

    #[cfg(test)]
    #[must_use]
    pub fn status(&self, labels: &LabelSet, now: Timestamp) -> AlertStatus {
        let Some(plan) = &self.plan else { return AlertStatus::default() };
        AlertStatus {
            silenced_by: self.silences.muting(labels, now),
            inhibited_by: self.inhibitor.inhibitors(plan, labels, now),
        }
    }

    /// The receivers that `labels` are routed to, in route order.
    #[cfg(test)]
    #[must_use]
    pub fn receivers(&self, labels: &LabelSet) -> Vec<Arc<str>> {
        self.plan.as_ref().map(|plan| plan.receivers_of(labels)).unwrap_or_default()
    }

    /// The integrations that groups refer to, including any that a reload has removed.
    #[must_use]
    pub fn integrations_in_use(&self) -> BTreeSet<IntegrationId> {
        let groups = self.dispatcher.groups.iter().flatten();
        let receivers: BTreeMap<*const PlannedReceiver, &PlannedReceiver> =
            groups.map(|group| (Arc::as_ptr(&group.receiver), &*group.receiver)).collect();
        receivers
            .values()
            .flat_map(|receiver| &receiver.integrations)
            .map(|(id, _)| id.clone())
            .collect()
    }

    /// The number of firing alerts in each state, for `alertmanager_alerts`. An alert in several
    /// groups counts once, with its highest state.
    #[must_use]
    pub fn alert_states(&self, now: Timestamp) -> BTreeMap<AlertState, usize> {
        let mut states: HashMap<AlertId, AlertState> = HashMap::new();
        for member in self.dispatcher.groups.iter().flatten().flat_map(|group| &group.members) {
            if self.grace.is_firing(member, now) {
                let state = states.entry(member.id).or_default();
                *state = (*state).max(member.state);
            }
        }
        let mut counts = BTreeMap::new();
        for state in states.into_values() {
            *counts.entry(state).or_default() += 1;
        }
        counts
    }

    pub fn next_action(&mut self) -> Option<Action> {
        self.outbox.next()
    }

    /// Discards the queued actions, after replaying an input.
    pub fn drop_actions(&mut self) {
        self.outbox.clear_actions();
    }

    pub(in crate::engine) fn options(&self) -> Options {
        self.plan.as_ref().map(|plan| plan.options().clone()).unwrap_or_default()
    }

    /// Returns true with `--delivery.pagers`.
    pub(super) fn follows_pagers(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.options().pagers.is_some())
    }
}
