//! Local delivery: groups, inhibition, silences, notification log and pipeline, held together.
//!
//! The engine hands it every accepted alert in the same step, and the events that concern it. What it wants done
//! outside waits in a queue of actions ([`LocalDelivery::next_action`]); what is due fires by [`LocalDelivery::fire`],
//! each timer at its own time. Without a plan, which is without an `alertmanager.yml`, it holds nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use smol_str::SmolStr;

use super::dispatcher::Dispatcher;
use super::marker::AlertState;
use super::nflog::Nflog;
use super::outbox::Outbox;
use crate::engine::action::Action;
use crate::engine::cluster::Cluster;
use crate::engine::counts::PipelineCounts;
use crate::engine::fallback::coverage::Coverage;
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::definition::Options;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, Balance, Fingerprint, IntegrationId, LabelSet, Timestamp};

/// Everything behind the store of alerts.
#[derive(Debug, Default)]
pub struct LocalDelivery {
    pub(in crate::engine) plan: Option<Arc<Plan>>,
    pub(in crate::engine) cluster: Cluster,
    pub(in crate::engine) dispatcher: Dispatcher,
    pub(in crate::engine) inhibitor: Inhibitor,
    pub(in crate::engine) silences: Silences,
    pub(in crate::engine) nflog: Nflog,
    /// `None` unless tocsin is a fallback.
    pub(in crate::engine) coverage: Option<Coverage>,
    pub(in crate::engine) balance: Balance,
    pub(in crate::engine) counts: PipelineCounts,
    pub(in crate::engine) outbox: Outbox,
    pub(in crate::engine) grace: RestartGrace,
    /// When expired silences and log entries are removed next.
    pub(in crate::engine) maintenance_at: Option<Timestamp>,
}

/// What an alert's status is made of, computed when it is asked for.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AlertStatus {
    /// The ids of the silences that hold it.
    pub silenced_by: Vec<SmolStr>,
    /// The fingerprints of the alerts that inhibit it.
    pub inhibited_by: Vec<Fingerprint>,
}

impl LocalDelivery {
    /// The plan, if an `alertmanager.yml` is loaded.
    #[must_use]
    pub fn plan(&self) -> Option<&Arc<Plan>> {
        self.plan.as_ref()
    }

    /// The groups and their timers.
    #[must_use]
    pub fn dispatcher(&self) -> &Dispatcher {
        &self.dispatcher
    }

    /// The silences.
    #[must_use]
    pub fn silences(&self) -> &Silences {
        &self.silences
    }

    /// How many requests have been asked for.
    pub(in crate::engine) fn requests(&self) -> u64 {
        self.outbox.requests_started
    }

    /// The notification log.
    #[must_use]
    pub fn nflog(&self) -> &Nflog {
        &self.nflog
    }

    /// The balance of all integrations together.
    #[must_use]
    pub fn balance(&self) -> &Balance {
        &self.balance
    }

    /// Counts the pending changes in the groups.
    pub(in crate::engine) fn count_pending(&self) -> u64 {
        let pending = self.dispatcher.groups.iter().flatten().flat_map(|group| group.pending());
        pending.map(|(_, integrations)| integrations.len()).sum()
    }

    /// What the metrics of the pipeline read.
    #[must_use]
    pub fn counts(&self) -> &PipelineCounts {
        &self.counts
    }

    /// Which silences hold an alert with `labels` now, and which alerts inhibit it.
    #[cfg(test)]
    #[must_use]
    pub fn status(&self, labels: &LabelSet, now: Timestamp) -> AlertStatus {
        let Some(plan) = &self.plan else { return AlertStatus::default() };
        AlertStatus {
            silenced_by: self.silences.muting(labels, now),
            inhibited_by: self.inhibitor.inhibitors(plan, labels, now),
        }
    }

    /// The names of the receivers that an alert with `labels` goes to, in the order of the routes.
    #[cfg(test)]
    #[must_use]
    pub fn receivers(&self, labels: &LabelSet) -> Vec<Arc<str>> {
        self.plan.as_ref().map(|plan| plan.receivers_of(labels)).unwrap_or_default()
    }

    /// The integrations that a group still has to do with, those that the plan has lost included.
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

    /// How many alerts that fire are in which state, each counted once by the highest: `alertmanager_alerts`.
    #[must_use]
    pub fn alert_states(&self, now: Timestamp) -> BTreeMap<AlertState, usize> {
        let mut states: HashMap<AlertId, AlertState> = HashMap::new();
        for member in self.dispatcher.groups.iter().flatten().flat_map(|group| &group.members) {
            if self.grace.is_firing(&member.alert, now) {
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

    /// What is to be done outside next.
    pub fn next_action(&mut self) -> Option<Action> {
        self.outbox.next()
    }

    /// Drops all actions: those of replayed events.
    pub fn drop_actions(&mut self) {
        self.outbox.clear_actions();
    }

    pub(in crate::engine) fn options(&self) -> Options {
        self.plan.as_ref().map(|plan| plan.options().clone()).unwrap_or_default()
    }
}
