//! The aggregation groups, and when they are due.
//!
//! A group waits `group_wait` for more
//! alerts, or flushes at once when its first alert is older than that; then it flushes every `group_interval`. It
//! flushes one at a time: a tick that finds a flush at work waits for its end. A group that has lost all its alerts
//! is gone, and the next alert begins a new one.
//!
//! All timers of all groups are in one queue, ordered by time and then by the groups' age.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::group::{AggregationGroup, GroupSlot};
use super::marker::GroupMarker;
use super::send_queue::SendQueue;
use super::timer::{Timer, TimerKind};
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::group_key;
use crate::engine::store::alerts::AlertSlot;
use crate::model::{AlertId, LabelSet, Timestamp};

/// No group has this slot.
const NO_GROUP: GroupSlot = GroupSlot::MAX;

/// The groups and their timers.
#[derive(Debug, Default)]
pub struct Dispatcher {
    pub(crate) groups: Vec<Option<Box<AggregationGroup>>>,
    free: Vec<GroupSlot>,
    pub(super) lookup: HashMap<(usize, LabelSet), GroupSlot>,
    /// By an alert's slot in the store: the group that it was last put into, if the routes lead it to no other.
    pub(super) only_groups: Vec<GroupSlot>,
    /// Alerts that are in groups which their route no longer leads to.
    pub(crate) orphans: HashMap<AlertId, Vec<GroupSlot>>,
    pub(in crate::engine) timers: BTreeSet<Timer>,
    pub(super) send_queue: SendQueue,
    /// Groups that wait for room, by serial.
    pub(in crate::engine) waiting: BTreeSet<(u64, GroupSlot)>,
    admitted: usize,
    /// Those of them that a reload has left only orphaned alerts. They take no room from the groups that follow them.
    pub(super) orphan_only: BTreeSet<GroupSlot>,
    pub(crate) next_serial: u64,
}

impl Dispatcher {
    /// The groups that there are, oldest first.
    pub fn groups(&self) -> impl Iterator<Item = &AggregationGroup> {
        let mut groups: Vec<&AggregationGroup> =
            self.groups.iter().flatten().map(Box::as_ref).collect();
        groups.sort_unstable_by_key(|group| group.serial);
        groups.into_iter()
    }

    /// How many groups count against the limit.
    #[must_use]
    pub fn len(&self) -> usize {
        self.admitted - self.orphan_only.len()
    }

    /// Whether there is no group.
    #[cfg(test)]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.admitted == 0
    }

    pub(crate) fn group(&self, slot: GroupSlot) -> Option<&AggregationGroup> {
        self.groups.get(slot as usize)?.as_deref()
    }

    pub(crate) fn group_mut(&mut self, slot: GroupSlot) -> Option<&mut AggregationGroup> {
        self.groups.get_mut(slot as usize)?.as_deref_mut()
    }

    /// The slots in use, by age of the group.
    pub(crate) fn slots(&self) -> Vec<GroupSlot> {
        let mut slots: Vec<(u64, GroupSlot)> = (0..)
            .zip(&self.groups)
            .filter_map(|(slot, group)| group.as_ref().map(|group| (group.serial, slot)))
            .collect();
        slots.sort_unstable();
        slots.into_iter().map(|(_, slot)| slot).collect()
    }

    /// The group of this route and these labels.
    pub(crate) fn find(&self, route: usize, labels: &LabelSet) -> Option<GroupSlot> {
        // A clone of a label set is a counter.
        self.lookup.get(&(route, labels.clone())).copied()
    }

    /// The one group that the routes lead an alert to, if it is known to be there already. Not to go through the routes again
    /// saves a seventh of what a repeat costs under a single route, and more under many.
    pub(super) fn only_group(&self, store_slot: AlertSlot, id: AlertId) -> Option<GroupSlot> {
        // Both slots may be another's by now.
        let slot = *self.only_groups.get(store_slot as usize)?;
        let group = self.group(slot)?;
        (group.admitted && !group.member(id)?.orphaned).then_some(slot)
    }

    pub(super) fn set_only_group(&mut self, store_slot: AlertSlot, slot: Option<GroupSlot>) {
        let store_slot = store_slot as usize;
        if self.only_groups.len() <= store_slot {
            self.only_groups.resize(store_slot + 1, NO_GROUP);
        }
        self.only_groups[store_slot] = slot.unwrap_or(NO_GROUP);
    }

    /// A new group without alerts, admitted if there is room. Its timer is not set yet.
    pub(crate) fn create(
        &mut self,
        plan: &Plan,
        route_index: usize,
        labels: LabelSet,
    ) -> Option<GroupSlot> {
        let route = plan.routes.get(route_index)?;
        let receiver = plan.receiver(&route.options.receiver)?;
        let limit = plan.options().max_aggregation_groups;
        let group = AggregationGroup {
            serial: self.next_serial,
            route: Some(route_index),
            route_key: Arc::clone(&route.key),
            route_id: Arc::clone(&route.id),
            options: Arc::clone(&route.options),
            receiver: Arc::clone(receiver),
            key: group_key(&route.key, &route.options.notified_labels(&labels)).into(),
            labels,
            members: Vec::new(),
            failing: IntegrationSet::EMPTY,
            queued_since: None,
            unconfirmed_at: Timestamp::ZERO,
            marker: GroupMarker::default(),
            admitted: limit == 0 || self.len() < limit,
            has_flushed: false,
            awaits_change: false,
            next_flush: None,
            flush: None,
        };
        self.next_serial += 1;
        Some(self.insert(Box::new(group)))
    }

    /// Puts a group into the table, with its timers.
    pub(crate) fn insert(&mut self, mut group: Box<AggregationGroup>) -> GroupSlot {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.groups.push(None);
            // Four thousand million groups do not fit into memory.
            u32::try_from(self.groups.len() - 1).unwrap_or(u32::MAX)
        });
        self.register(slot, &group);
        let flush = group.flush.take();
        if let Some(cell) = self.groups.get_mut(slot as usize) {
            *cell = Some(group);
        }
        self.update_orphan_only(slot);
        if let Some(flush) = flush {
            self.put_flush(slot, flush);
        }
        slot
    }

    fn register(&mut self, slot: GroupSlot, group: &AggregationGroup) {
        if let Some(route) = group.route {
            self.lookup.insert((route, group.labels.clone()), slot);
        }
        if group.admitted {
            self.admitted += 1;
        } else {
            self.waiting.insert((group.serial, slot));
        }
        if let Some(at) = group.next_flush {
            self.timers.insert(Timer { at, serial: group.serial, kind: TimerKind::Tick, slot });
        }
    }

    /// Alerts have left a group, or were orphaned. Whether it has made room.
    pub(super) fn update_orphan_only(&mut self, slot: GroupSlot) -> bool {
        if self.group(slot).is_some_and(|group| group.admitted && group.has_only_orphans()) {
            return self.orphan_only.insert(slot);
        }
        self.orphan_only.remove(&slot);
        false
    }

    /// Takes a group out of the table, with its timers.
    pub(crate) fn remove(&mut self, slot: GroupSlot) -> Option<Box<AggregationGroup>> {
        let flush = self.take_flush(slot);
        let mut group = self.groups.get_mut(slot as usize)?.take()?;
        group.flush = flush;
        self.free.push(slot);
        self.orphan_only.remove(&slot);
        if let Some(route) = group.route
            && self.lookup.get(&(route, group.labels.clone())) == Some(&slot)
        {
            self.lookup.remove(&(route, group.labels.clone()));
        }
        if group.admitted {
            self.admitted -= 1;
        } else {
            self.waiting.remove(&(group.serial, slot));
        }
        if let Some(at) = group.next_flush {
            self.timers.remove(&Timer { at, serial: group.serial, kind: TimerKind::Tick, slot });
        }
        Some(group)
    }

    /// The first group that waits for room, if there is room.
    pub(crate) fn admit(&mut self, limit: usize) -> Option<GroupSlot> {
        if limit > 0 && self.len() >= limit {
            return None;
        }
        let (_, slot) = self.waiting.pop_first()?;
        self.admitted += 1;
        self.group_mut(slot)?.admitted = true;
        Some(slot)
    }
}

impl Dispatcher {
    /// Forgets which group is whose, for a reload: the groups stay in their slots with their timers.
    pub(crate) fn clear_lookup(&mut self) {
        self.lookup.clear();
        self.only_groups.clear();
        self.orphans.clear();
    }

    /// Says that the group of `route` and its labels is the one in `slot`.
    pub(crate) fn set_route(&mut self, slot: GroupSlot, route: usize) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        group.route = Some(route);
        self.lookup.insert((route, group.labels.clone()), slot);
    }

    /// Says that an alert is in a group that its route does not lead to.
    pub(crate) fn add_orphan(&mut self, id: AlertId, slot: GroupSlot) {
        let slots = self.orphans.entry(id).or_default();
        if !slots.contains(&slot) {
            slots.push(slot);
        }
    }

    /// Forgets that these alerts were orphaned in a group, if they are no longer in it.
    pub(crate) fn drop_orphans(&mut self, slot: GroupSlot, ids: impl IntoIterator<Item = AlertId>) {
        if self.orphans.is_empty() {
            return;
        }
        let group = self.groups.get(slot as usize).and_then(Option::as_deref);
        for id in ids.into_iter().filter(|id| group.is_none_or(|group| group.member(*id).is_none()))
        {
            if let Some(slots) = self.orphans.get_mut(&id) {
                slots.retain(|other| *other != slot);
                if slots.is_empty() {
                    self.orphans.remove(&id);
                }
            }
        }
    }
}
