//! Local delivery: groups, inhibition, silences, notification log and pipeline, held together.
//!
//! The engine hands it every accepted alert in the same step, and the events that concern it. What it wants done
//! outside waits in a queue of actions ([`LocalDelivery::next_action`]); what is due fires by [`LocalDelivery::fire`],
//! each timer at its own time. Without a plan, which is without an `alertmanager.yml`, it holds nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use super::action::{Action, Cluster, DeliveryEvent, Notice, PipelineCounts};
use super::alerts::Slot;
use super::dispatch::{Dispatcher, GroupSlot};
use super::fallback::Coverage;
use super::flush::bit_of;
use super::group::AggregationGroup;
use super::inhibit::Inhibitor;
use super::marker::AlertState;
use super::memory::Memory;
use super::nflog::{Nflog, alert_hash};
use super::outbox::Outbox;
use super::pipeline::set_notifies::lifetime;
use super::plan::{Options, Plan, PlannedReceiver};
use super::report::Report;
use super::silence::{SilenceChange, SilenceError, Silences};
use crate::model::{
    Alert, AlertId, Balance, Change, Fingerprint, IntegrationId, LabelSet, LogEntry, LogKey,
    Silence, Timestamp,
};

/// Everything behind the store of alerts.
#[derive(Debug, Default)]
pub struct LocalDelivery {
    pub(super) plan: Option<Arc<Plan>>,
    pub(super) cluster: Cluster,
    pub(super) dispatcher: Dispatcher,
    pub(super) inhibitor: Inhibitor,
    pub(super) silences: Silences,
    pub(super) nflog: Nflog,
    /// `None` unless tocsin is a fallback.
    pub(super) coverage: Option<Coverage>,
    pub(super) balance: Balance,
    pub(super) counts: PipelineCounts,
    pub(super) outbox: Outbox,
    pub(super) memory: Memory,
    /// When expired silences and log entries are removed next.
    pub(super) maintenance_at: Option<Timestamp>,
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
    pub(super) fn requests(&self) -> u64 {
        self.outbox.asked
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
    pub(super) fn count_pending(&self) -> u64 {
        let pending = self.dispatcher.groups.iter().flatten().flat_map(|group| group.pending());
        pending.map(|(_, integrations)| u64::from(integrations.count_ones())).sum()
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

    /// Takes the newest state of an alert, as the store has merged it: into the inhibitor and into the group of
    /// every route that it reaches.
    pub(super) fn put(
        &mut self,
        now: Timestamp,
        (stored, id): (Slot, AlertId),
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) {
        let Some(plan) = self.plan.clone() else { return };
        self.inhibitor.update(&plan, id, alert);
        self.counts.inhibitor_writes += 1;
        self.counts.dispatcher_writes += 1;
        if let Some(slot) = self.dispatcher.only_group(stored, id) {
            self.insert(slot, now, id, alert, change);
        } else {
            let (places, mut last) = (plan.routes.matching(&alert.labels), None);
            for place in &places {
                last = self.group_alert(&plan, *place, now, id, alert, change);
            }
            self.dispatcher.set_only_group(stored, last.filter(|_| places.len() == 1));
        }
        for slot in self.dispatcher.orphans.get(&id).cloned().unwrap_or_default() {
            self.insert(slot, now, id, alert, change);
        }
    }

    /// Puts the newest state of an alert into a group; one that waited for a change flushes now.
    fn insert(
        &mut self,
        slot: GroupSlot,
        now: Timestamp,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) {
        let Some(group) = self.dispatcher.group_mut(slot) else { return };
        let before = group.members.len();
        group.insert(id, alert, change, &mut self.balance);
        let is_awaited = std::mem::take(&mut group.awaits_change);
        if group.members.len() > before {
            let report = || Report::Grouped { group: group.origin(), alert: Arc::clone(alert) };
            self.outbox.reports.note_event(now, report);
            self.dispatcher.old.remove(&slot);
        }
        if is_awaited {
            self.dispatcher.schedule(slot, Some(now));
        }
    }

    /// The groups that an alert's routes lead to, of those that there are.
    pub(super) fn slots_of(&self, labels: &LabelSet) -> Vec<GroupSlot> {
        let Some(plan) = &self.plan else { return Vec::new() };
        let routes = plan
            .routes
            .matching(labels)
            .into_iter()
            .filter_map(|place| Some((place, plan.routes.get(place)?)));
        routes
            .filter_map(|(place, route)| {
                self.dispatcher.find(place, &route.options.group_labels(labels))
            })
            .collect()
    }

    /// Puts an alert into its group under the route at `place`, and says which that is.
    pub(super) fn group_alert(
        &mut self,
        plan: &Plan,
        place: usize,
        now: Timestamp,
        id: AlertId,
        alert: &Arc<Alert>,
        change: Option<Change>,
    ) -> Option<GroupSlot> {
        let route = plan.routes.get(place)?;
        let labels = route.options.group_labels(&alert.labels);
        let found = self.dispatcher.find(place, &labels);
        // A repeat of what is over is for those who have heard of the alert, not for whom it is routed to since.
        if change.is_none()
            && !self.memory.is_firing(alert, now)
            && found.is_some_and(|slot| !self.has_heard(slot, id, alert))
        {
            return None;
        }
        let slot = found.or_else(|| self.dispatcher.create(plan, place, labels))?;
        let groups = self.dispatcher.len();
        self.insert(slot, now, id, alert, change);
        let group = self.dispatcher.group(slot)?;
        if !group.admitted {
            self.counts.group_limit_reached += 1;
            self.outbox.push(Action::Notice(Notice::GroupLimitReached {
                groups,
                limit: plan.options().max_aggregation_groups,
                alert: alert.name().to_owned(),
            }));
        } else if found.is_none() {
            let at = first_flush(group, now);
            self.dispatcher.schedule(slot, Some(at));
        }
        Some(slot)
    }

    /// Whether an alert is in a group, or its receiver was notified of it.
    fn has_heard(&self, slot: GroupSlot, id: AlertId, alert: &Alert) -> bool {
        let Some(group) = self.dispatcher.group(slot) else { return false };
        let hash = alert_hash(&alert.labels);
        let knows =
            |entry: &LogEntry| entry.firing.contains(&hash) || entry.resolved.contains(&hash);
        let mut integrations = group.receiver.integrations.iter();
        group.member(id).is_some()
            || integrations
                .any(|(integration, _)| self.nflog.get(&group.key, integration).is_some_and(knows))
    }

    /// Whether a group still has something to say of the alert, so that the store must keep it. One that waits for room
    /// says nothing of what is over.
    #[must_use]
    pub fn holds(&self, id: AlertId, labels: &LabelSet) -> bool {
        self.dispatcher.orphans.contains_key(&id)
            || self
                .slots_of(labels)
                .into_iter()
                .filter_map(|slot| self.dispatcher.group(slot))
                .any(|group| group.admitted && group.member(id).is_some())
    }

    /// Takes note that an alert left the store.
    pub fn forget(&mut self, id: AlertId, labels: &LabelSet) {
        self.coverage.iter_mut().for_each(|coverage| coverage.forget(id));
        self.silences.matches.alert_removed(id);
        if let Some(plan) = &self.plan {
            self.inhibitor.forget(plan, id, labels);
        }
    }

    /// Sets a silence ([`Silences::set`]).
    pub fn set_silence(
        &mut self,
        silence: Silence,
        new_id: SmolStr,
        now: Timestamp,
    ) -> Result<SilenceChange, SilenceError> {
        if self.is_idle() {
            return Err(SilenceError::NotHere);
        }
        let options = self.options();
        let change = self.silences.set(silence, new_id.clone(), now, &options)?;
        self.gossip(&change, options.retention);
        if let Some(silence) = change.changed.last() {
            let (silence, is_new) = (Arc::clone(silence), change.id == new_id);
            self.outbox.reports.note_event(now, || Report::SilenceSet { silence, is_new });
        }
        Ok(change)
    }

    /// Ends a silence ([`Silences::expire`]).
    pub fn expire_silence(
        &mut self,
        id: &str,
        now: Timestamp,
    ) -> Result<SilenceChange, SilenceError> {
        let retention = self.options().retention;
        let change = self.silences.expire(id, now, retention)?;
        self.gossip(&change, retention);
        Ok(change)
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
            if self.memory.is_firing(&member.alert, now) {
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

    /// Takes an event. Whether anything durable changed.
    pub fn handle(&mut self, now: Timestamp, event: DeliveryEvent) -> bool {
        match event {
            DeliveryEvent::Finished { delivery, outcome } => self.finished(now, delivery, outcome),
            DeliveryEvent::PeerSilence { silence, expires_at } => {
                self.merge_silence(*silence, expires_at, now)
            }
            DeliveryEvent::SilenceGone(id) => self.forget_silence(&id, now),
            DeliveryEvent::PeerEntry { key, entry } => self.merge_entry(key, entry, now),
            DeliveryEvent::ClusterChanged(cluster) => self.set_cluster(now, cluster),
            DeliveryEvent::ReceiversReloaded => self.restart_retries(now),
            DeliveryEvent::Stopping => !std::mem::replace(&mut self.outbox.is_closed, true),
            DeliveryEvent::ClockSetBack(by) => {
                self.set_clock_back(now, by);
                true
            }
            DeliveryEvent::Gap(length) => {
                self.gap(now, length);
                true
            }
            DeliveryEvent::Started { cluster, stopped_at } => {
                self.start(now, stopped_at, cluster);
                true
            }
        }
    }

    /// What is to be done outside next.
    pub fn next_action(&mut self) -> Option<Action> {
        self.outbox.next()
    }

    /// Drops all actions: those of replayed events.
    pub fn drop_actions(&mut self) {
        self.outbox.clear_actions();
    }

    pub(super) fn options(&self) -> Options {
        self.plan.as_ref().map(|plan| plan.options().clone()).unwrap_or_default()
    }

    fn gossip(&mut self, change: &SilenceChange, retention: Duration) {
        for silence in &change.changed {
            self.outbox.reports.note(silence.updated_at, || Report::Silence(Arc::clone(silence)));
            self.outbox
                .push(Action::GossipSilence(Arc::clone(silence), silence.ends_at + retention));
        }
    }

    fn merge_silence(&mut self, silence: Silence, expires_at: Timestamp, now: Timestamp) -> bool {
        let id = silence.id.clone();
        if !self.silences.is_newer(&silence, expires_at, now) {
            return false;
        }
        if let Err(error) = self.silences.check_room(&silence, now) {
            self.outbox.push(Action::Notice(Notice::SilenceRefused { id, error }));
            return false;
        }
        let mut compiled = silence.matcher_sets.compiled().sets.iter();
        if let Some(error) = compiled.find_map(|set| set.as_ref().err()) {
            let error = SilenceError::Invalid(error.to_string());
            self.outbox.push(Action::Notice(Notice::SilenceRefused { id: id.clone(), error }));
        }
        let changed = self.silences.merge(silence, expires_at, now);
        if changed && let Some(silence) = self.silences.get(&id) {
            self.counts.silences_propagated += 1;
            self.outbox.reports.note(now, || Report::Silence(Arc::clone(silence)));
            self.outbox.push(Action::GossipSilence(Arc::clone(silence), expires_at));
        }
        changed
    }

    /// Leaves no ended version: that would win over the silence itself, here and at every peer, if it turns up again.
    fn forget_silence(&mut self, id: &str, now: Timestamp) -> bool {
        let Some(silence) = self.silences.forget(id) else { return false };
        self.outbox.reports.note(now, || {
            let (starts_at, ends_at) = (silence.starts_at.min(now), silence.ends_at.min(now));
            Report::Silence(Arc::new(Silence {
                starts_at,
                ends_at,
                updated_at: now,
                ..Silence::clone(&silence)
            }))
        });
        true
    }

    fn merge_entry(&mut self, key: LogKey, entry: LogEntry, now: Timestamp) -> bool {
        let changed = self.nflog.merge(key.clone(), entry.clone(), now);
        if changed {
            self.forget_resolved(&key, &entry, now);
            self.counts.entries_propagated += 1;
            self.outbox.push(Action::GossipEntry(key, entry));
        }
        changed
    }

    /// Whoever was notified by a peer that an alert is resolved does not take it for firing any longer, though we remember
    /// that it did.
    fn forget_resolved(&mut self, key: &LogKey, entry: &LogEntry, now: Timestamp) {
        let memory = self.memory;
        if entry.resolved.is_empty() || now >= memory.ends_at() {
            return;
        }
        let groups = self.dispatcher.groups.iter_mut().flatten();
        for group in groups.filter(|group| group.key == key.group_key) {
            let Some(bit) = bit_of(&group.receiver, &key.integration) else { continue };
            let members = group.members.iter_mut();
            members
                .filter(|member| {
                    entry.resolved.contains(&member.hash) && memory.remembers(&member.alert, now)
                })
                .for_each(|member| member.notified &= !(1 << bit));
        }
    }

    fn set_cluster(&mut self, now: Timestamp, cluster: Cluster) -> bool {
        if self.cluster == cluster {
            return false;
        }
        self.cluster = cluster;
        if cluster.settled {
            self.dispatcher.settled(now);
        }
        true
    }

    fn set_clock_back(&mut self, now: Timestamp, by: Duration) {
        self.dispatcher.set_clock_back(now, by);
        self.coverage.iter_mut().for_each(|coverage| coverage.set_clock_back(by));
        self.silences.matches.start_over();
        self.memory.stopped_at = self.memory.stopped_at - by;
        self.memory.ran = (self.memory.ran.0 - by, self.memory.ran.1 - by);
        self.memory.started_at = self.memory.started_at - by;
        self.inhibitor.change(self.memory, |alert| alert.set_back(now, by));
        self.maintenance_at = self.maintenance_at.map(|at| at - by);
    }

    pub(super) fn maintain(&mut self, now: Timestamp) {
        self.silences.gc(now);
        let next = now + self.options().maintenance_interval.max(Duration::from_secs(1));
        self.maintenance_at = Some(next);
        self.renew_fallback_entries(now, next);
        // After a long stop what has expired says who was notified of what is still remembered.
        if now > self.memory.ends_at() {
            self.nflog.gc(now);
        }
    }

    /// Renews the log entries of open fallback incidents that would expire before `next`. A covered alert
    /// causes no repeats, so nothing else keeps its entry.
    fn renew_fallback_entries(&mut self, now: Timestamp, next: Timestamp) {
        let retention = self.options().retention;
        let is_open = |group: &&AggregationGroup| {
            group.options.fallback.is_some()
                && group.members.iter().any(|member| member.known_to() != 0)
        };
        for group in self.dispatcher.groups().filter(is_open) {
            for (integration, _) in &group.receiver.integrations {
                if self
                    .nflog
                    .get(&group.key, integration)
                    .is_none_or(|entry| entry.expires_at > next)
                {
                    continue;
                }
                let key =
                    LogKey { group_key: Arc::clone(&group.key), integration: integration.clone() };
                let expiry = next.since(now) + lifetime(&group.options, retention);
                if let Some(entry) = self.nflog.renew(&key, expiry, now) {
                    self.outbox.share(key, entry);
                }
            }
        }
    }

    /// Removes a group that has lost its alerts, and lets those in that wait for room.
    pub(super) fn sweep_group(&mut self, slot: GroupSlot, now: Timestamp) {
        let gone = self
            .dispatcher
            .group(slot)
            .is_some_and(|group| group.members.is_empty() && group.flush.is_none());
        if gone {
            self.dispatcher.remove(slot);
        }
        if gone || self.dispatcher.count_again(slot) {
            self.admit(now);
        }
    }

    /// Lets groups in that wait for room, as far as there is room.
    pub(super) fn admit(&mut self, now: Timestamp) {
        let limit = self.options().max_aggregation_groups;
        while let Some(slot) = self.dispatcher.admit(limit) {
            if let Some(group) = self.dispatcher.group(slot) {
                let at = first_flush(group, now);
                self.dispatcher.schedule(slot, Some(at));
            }
        }
    }
}

/// When a group that is new at `now` flushes first: at once, if its first alert fires for longer than the group
/// would wait.
pub(super) fn first_flush(group: &AggregationGroup, now: Timestamp) -> Timestamp {
    let wait = group.options.group_wait;
    let old = group.members.iter().any(|member| member.alert.starts_at + wait < now);
    if old { now } else { now + wait }
}
