//! What a stage can read and change besides the flush itself.
//!
//! A stage is one step of the notification pipeline. It cannot borrow the whole dispatcher while it
//! changes one of its flushes, so it gets these parts.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. An alert that does
//! not need it is *left to Alertmanager*. A *derived* group belongs to an escalation rule, and
//! notifies only the alerts that are *due* under that rule.

use std::sync::Arc;

use crate::engine::backup::need::state::BackupNeeds;
use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::cluster::Cluster;
use crate::engine::counts::{IntegrationCounts, PipelineCounts};
use crate::engine::dispatch::backup::held::is_held;
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::firing::Firings;
use crate::engine::dispatch::group::{AggregationGroup, GroupSlot};
use crate::engine::dispatch::nflog::Nflog;
use crate::engine::dispatch::outbox::Outbox;
use crate::engine::dispatch::receipts::Receipts;
use crate::engine::dispatch::scheduler::Scheduler;
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::mute::silence::Silences;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, Balance, IntegrationId, LogKey, Timestamp};

pub(crate) struct FlushContext<'a> {
    pub(crate) now: Timestamp,
    pub(crate) plan: &'a Plan,
    pub(crate) cluster: Cluster,
    pub(crate) grace: RestartGrace,
    pub(crate) slot: GroupSlot,
    pub(crate) group: &'a mut AggregationGroup,
    pub(crate) scheduler: &'a mut Scheduler,
    pub(crate) inhibitor: &'a Inhibitor,
    pub(crate) silences: &'a mut Silences,
    pub(crate) nflog: &'a mut Nflog,
    pub(in crate::engine) firings: &'a mut Firings,
    /// `None` unless the backup's decisions apply to the group.
    pub(crate) needs: Option<&'a BackupNeeds>,
    pub(crate) timeouts: Option<&'a Timeouts>,
    /// The alerts that are due for escalation, sorted by id. `None` unless the group is derived.
    pub(crate) due: Option<&'a [AlertId]>,
    pub(crate) counts: &'a mut PipelineCounts,
    pub(crate) balance: &'a mut Balance,
    pub(crate) outbox: &'a mut Outbox,
}

impl FlushContext<'_> {
    pub(super) fn root(&self) -> Root {
        self.plan.root_of(self.group.role())
    }

    /// Marks the alerts whose state at the backup this flush can change, so that the engine updates
    /// what it records of their pages.
    pub(super) fn touch(&mut self, batch: &FlushBatch) {
        let Some(needs) = self.needs else { return };
        let is_sent = |alert: &FlushAlert| {
            !(alert.firing_for | alert.resolved_for).is_empty() && alert.muted.is_none()
        };
        let touched = batch.alerts.iter().filter(|it| is_sent(it) || needs.needs_backup(it.id));
        self.outbox.touched.extend(touched.map(|alert| alert.id));
    }

    /// Returns true if there is a backup and the alert does not need it.
    pub(super) fn is_left_to_alertmanager(&self, id: AlertId) -> bool {
        self.needs.is_some_and(|needs| !needs.needs_backup(id))
    }

    /// Returns true if the group is derived and its rule does not apply to the alert at present.
    pub(super) fn is_not_due(&self, id: AlertId) -> bool {
        self.due.is_some_and(|due| due.binary_search(&id).is_err())
    }

    /// Returns true if a user has acknowledged the alert's firing. A derived group needs no lookup:
    /// its due alerts are acknowledged only if its rule has `when: acknowledged`.
    pub(super) fn is_acknowledged(&self, id: AlertId) -> bool {
        if self.due.is_some() {
            return self.group.announces_acknowledgements();
        }
        let member = self.group.member(id);
        member.is_some_and(|member| member.firing.is_acknowledged(id, self.silences, self.now))
    }

    /// Returns true if the alert needs no page from this group at present.
    pub(crate) fn is_idle(&self, id: AlertId) -> bool {
        self.is_left_to_alertmanager(id) || self.is_not_due(id) || self.is_held(id)
    }

    /// Returns true if the alert has timed out, and its incident stays open.
    pub(super) fn is_held(&self, id: AlertId) -> bool {
        let member = self.timeouts.and_then(|_| self.group.member(id));
        member.is_some_and(|member| {
            !self.grace.is_firing(member, self.now)
                && is_held(self.group, member, self.timeouts, self.nflog, self.now)
        })
    }

    /// Returns true if a firing alert causes no repeats.
    pub(crate) fn is_quiet(&self, id: AlertId) -> bool {
        self.is_idle(id) || self.is_acknowledged(id)
    }

    /// Returns true if alerts are firing for an integration and all of them are quiet.
    pub(super) fn are_all_quiet(&self, bit: u8, batch: &FlushBatch) -> bool {
        let mut firing = batch.firing(bit).peekable();
        firing.peek().is_some() && firing.all(|alert| self.is_quiet(alert.id))
    }

    /// The alerts that the integration knows as firing, and that this flush lacks. See
    /// [`Receipts::awaited`].
    pub(super) fn awaited(&self, integration: &IntegrationId, batch: &FlushBatch) -> Vec<u64> {
        let entry = self.nflog.get(&self.group.key, integration);
        Receipts::awaited(entry, batch, self.group, self.firings, self.now < self.grace.ends_at())
    }

    pub(super) fn counts_of(&mut self, integration: &IntegrationId) -> &mut IntegrationCounts {
        self.counts.integrations.entry(integration.clone()).or_default()
    }

    pub(super) fn log_key(&self, integration: &IntegrationId) -> LogKey {
        LogKey { group_key: Arc::clone(&self.group.key), integration: integration.clone() }
    }
}
