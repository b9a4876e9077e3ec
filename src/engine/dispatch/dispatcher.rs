//! The table of aggregation groups and their timers.
//!
//! A new group flushes after `group_wait`, or at once if its first alert is older than that. It
//! then flushes every `group_interval`. A group runs one flush at a time: a tick during a flush
//! waits for it to end. An empty group is removed, and the next alert creates a new one.
//!
//! All timers are in one queue, ordered by time and then by the age of the group.
//!
//! A *tick* is the time at which a group is due to flush. Beyond
//! `--dispatch.max-aggregation-groups`, a new group waits until it is *admitted*. A *derived* group
//! belongs to an escalation rule. An *orphan* is an alert that a reload has routed elsewhere, and
//! that stays in its old group until its resolve is sent.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use foldhash::fast::RandomState;

use super::group::{AggregationGroup, GroupSlot};
use super::marker::GroupMarker;
use super::scheduler::Scheduler;
use super::timer::{Timer, group_timers};
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::role::Role;
use crate::engine::routing::root::Root;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{AlertId, LabelSet, Timestamp};

const NO_GROUP: GroupSlot = GroupSlot::MAX;

#[derive(Debug, Default)]
pub struct Dispatcher {
    pub(crate) groups: Vec<Option<Box<AggregationGroup>>>,
    free: Vec<GroupSlot>,
    pub(super) lookup: HashMap<(usize, LabelSet), GroupSlot, RandomState>,
    /// By root and store slot: the alert's group, if it matches exactly one route.
    only_groups: [Vec<GroupSlot>; 2],
    /// For each alert, the groups that have it although its routes do not lead to them: derived
    /// groups, and those in which it is an orphan.
    pub(crate) unrouted: HashMap<AlertId, Vec<GroupSlot>>,
    pub(in crate::engine) timers: BTreeSet<Timer>,
    pub(in crate::engine) scheduler: Scheduler,
    /// Of the backup's groups and of the others, so that a local storm cannot starve the backup.
    admissions: [Admission; 2],
    pub(crate) next_serial: u64,
}

/// The groups that share one group limit.
#[derive(Debug, Default)]
struct Admission {
    admitted: usize,
    /// The admitted groups that do not count against the limit: derived groups, and those with only
    /// orphans, which must not block their successors.
    exempt: BTreeSet<GroupSlot>,
    /// The groups that exceed the limit, by serial.
    waiting: BTreeSet<(u64, GroupSlot)>,
}

impl Admission {
    fn len(&self) -> usize {
        self.admitted - self.exempt.len()
    }

    fn has_room(&self, limit: usize) -> bool {
        limit == 0 || self.len() < limit
    }
}

impl Dispatcher {
    fn admission(&mut self, role: &Role) -> &mut Admission {
        &mut self.admissions[usize::from(role.is_backup())]
    }

    /// All groups, oldest first.
    pub fn groups(&self) -> impl Iterator<Item = &AggregationGroup> {
        let mut groups: Vec<&AggregationGroup> =
            self.groups.iter().flatten().map(Box::as_ref).collect();
        groups.sort_unstable_by_key(|group| group.serial);
        groups.into_iter()
    }

    /// How many groups count against the limit.
    #[must_use]
    pub fn len(&self) -> usize {
        self.admissions.iter().map(Admission::len).sum()
    }

    /// How many groups exceed the limit.
    pub(in crate::engine) fn waiting(&self) -> usize {
        self.admissions.iter().map(|it| it.waiting.len()).sum()
    }

    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.admissions.iter().all(|it| it.admitted == 0)
    }

    pub(crate) fn group(&self, slot: GroupSlot) -> Option<&AggregationGroup> {
        self.groups.get(slot as usize)?.as_deref()
    }

    pub(crate) fn group_mut(&mut self, slot: GroupSlot) -> Option<&mut AggregationGroup> {
        self.groups.get_mut(slot as usize)?.as_deref_mut()
    }

    /// The slots in use, oldest group first.
    pub(crate) fn slots(&self) -> Vec<GroupSlot> {
        let mut slots: Vec<(u64, GroupSlot)> = (0..)
            .zip(&self.groups)
            .filter_map(|(slot, group)| group.as_ref().map(|group| (group.serial, slot)))
            .collect();
        slots.sort_unstable();
        slots.into_iter().map(|(_, slot)| slot).collect()
    }

    /// The group of the route with this index and these group labels.
    pub(crate) fn find(&self, route: usize, labels: &LabelSet) -> Option<GroupSlot> {
        // Cloning a label set only increments a reference count.
        self.lookup.get(&(route, labels.clone())).copied()
    }

    /// The cached group of an alert that matches exactly one route. Skipping the route search makes
    /// a resend about 15% cheaper with a single route, and more with many.
    pub(super) fn only_group(
        &self,
        plan: &Plan,
        root: Root,
        store_slot: AlertSlot,
        id: AlertId,
    ) -> Option<GroupSlot> {
        // Either slot may have been reused since, even by the alert's group in the other root.
        let slot = *self.only_groups[root as usize].get(store_slot as usize)?;
        let group = self.group(slot).filter(|group| plan.root_of(group.role()) == root)?;
        (group.admitted && !group.member(id)?.orphaned).then_some(slot)
    }

    pub(super) fn set_only_group(
        &mut self,
        root: Root,
        store_slot: AlertSlot,
        slot: Option<GroupSlot>,
    ) {
        let (groups, store_slot) = (&mut self.only_groups[root as usize], store_slot as usize);
        if groups.len() <= store_slot {
            groups.resize(store_slot + 1, NO_GROUP);
        }
        groups[store_slot] = slot.unwrap_or(NO_GROUP);
    }

    /// Creates an empty, unscheduled group. It is admitted if the group limit allows.
    pub(crate) fn create(
        &mut self,
        plan: &Plan,
        route_index: usize,
        labels: LabelSet,
    ) -> Option<GroupSlot> {
        let route = plan.routes.get(route_index)?;
        let receiver = plan.receiver(&route.options.receiver)?;
        let has_room =
            self.admission(&route.options.role).has_room(plan.options().max_aggregation_groups);

        let group = AggregationGroup {
            serial: self.next_serial,
            route: Some(route_index),
            route_key: Arc::clone(&route.key),
            route_id: Arc::clone(&route.id),
            options: Arc::clone(&route.options),
            receiver: Arc::clone(receiver),
            key: route.options.key(&route.key, &labels),
            labels,
            members: Vec::new(),
            failing: IntegrationSet::EMPTY,
            tickets: Box::default(),
            unconfirmed_at: Timestamp::ZERO,
            marker: GroupMarker::default(),
            admitted: has_room || route.source.is_some(),
            has_flushed: false,
            flushed_at: Timestamp::ZERO,
            awaits_change: false,
            next_flush: None,
            flush: None,
            clocks: None,
        };

        self.next_serial += 1;
        Some(self.insert(Box::new(group)))
    }

    /// Adds a group and its timers.
    pub(crate) fn insert(&mut self, mut group: Box<AggregationGroup>) -> GroupSlot {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.groups.push(None);
            // 2^32 groups do not fit in memory.
            u32::try_from(self.groups.len() - 1).unwrap_or(u32::MAX)
        });
        self.register(slot, &group);
        let flush = group.flush.take();
        if let Some(cell) = self.groups.get_mut(slot as usize) {
            *cell = Some(group);
        }
        self.update_exempt(slot);
        if let Some(flush) = flush {
            self.put_flush(slot, flush);
        }
        slot
    }

    fn register(&mut self, slot: GroupSlot, group: &AggregationGroup) {
        if let Some(route) = group.route {
            self.lookup.insert((route, group.labels.clone()), slot);
        }
        let admission = self.admission(group.role());
        if group.admitted {
            admission.admitted += 1;
        } else {
            admission.waiting.insert((group.serial, slot));
        }
        self.timers.extend(group_timers(slot, group));
    }

    /// Updates `exempt` after alerts have left or were orphaned. Returns true if the group has
    /// stopped counting against the limit.
    pub(super) fn update_exempt(&mut self, slot: GroupSlot) -> bool {
        let is_exempt =
            |group: &AggregationGroup| !group.kind().is_routed() || group.has_only_orphans();
        if let Some(group) = self.group(slot).filter(|group| group.admitted && is_exempt(group)) {
            return self.admissions[usize::from(group.role().is_backup())].exempt.insert(slot);
        }
        self.end_exemption(slot);
        false
    }

    pub(super) fn end_exemption(&mut self, slot: GroupSlot) {
        for admission in &mut self.admissions {
            admission.exempt.remove(&slot);
        }
    }

    /// Removes a group and its timers.
    pub(crate) fn remove(&mut self, slot: GroupSlot) -> Option<Box<AggregationGroup>> {
        let flush = self.take_flush(slot);
        let mut group = self.groups.get_mut(slot as usize)?.take()?;
        group.flush = flush;
        self.free.push(slot);
        self.end_exemption(slot);
        if let Some(route) = group.route
            && self.lookup.get(&(route, group.labels.clone())) == Some(&slot)
        {
            self.lookup.remove(&(route, group.labels.clone()));
        }
        let admission = self.admission(group.role());
        if group.admitted {
            admission.admitted -= 1;
        } else {
            admission.waiting.remove(&(group.serial, slot));
        }
        for timer in group_timers(slot, &group) {
            self.timers.remove(&timer);
        }
        Some(group)
    }

    /// Admits the oldest waiting group, if the limit allows.
    pub(crate) fn admit(&mut self, limit: usize) -> Option<GroupSlot> {
        let mut with_room = self.admissions.iter_mut().filter(|it| it.has_room(limit));
        let admission = with_room.find(|it| !it.waiting.is_empty())?;
        let (_, slot) = admission.waiting.pop_first()?;
        admission.admitted += 1;
        self.group_mut(slot)?.admitted = true;
        Some(slot)
    }
}

impl Dispatcher {
    /// Clears the indexes for a reload. The groups keep their slots and timers.
    pub(crate) fn clear_lookup(&mut self) {
        self.lookup.clear();
        self.only_groups.iter_mut().for_each(Vec::clear);
        self.unrouted.clear();
    }

    /// Attaches a group to the route with this index.
    pub(crate) fn set_route(&mut self, slot: GroupSlot, route: usize) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        group.route = Some(route);
        self.lookup.insert((route, group.labels.clone()), slot);
    }

    pub(crate) fn add_unrouted(&mut self, id: AlertId, slot: GroupSlot) {
        let slots = self.unrouted.entry(id).or_default();
        if !slots.contains(&slot) {
            slots.push(slot);
        }
    }

    /// Removes the `unrouted` entries of those of `ids` that have left the group.
    pub(crate) fn drop_unrouted(
        &mut self,
        slot: GroupSlot,
        ids: impl IntoIterator<Item = AlertId>,
    ) {
        if self.unrouted.is_empty() {
            return;
        }
        let group = self.groups.get(slot as usize).and_then(Option::as_deref);
        for id in ids.into_iter().filter(|id| group.is_none_or(|group| group.member(*id).is_none()))
        {
            if let Some(slots) = self.unrouted.get_mut(&id) {
                slots.retain(|other| *other != slot);
                if slots.is_empty() {
                    self.unrouted.remove(&id);
                }
            }
        }
    }
}
