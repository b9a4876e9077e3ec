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

use super::alerts::Slot;
use super::group::AggregationGroup;
use super::marker::GroupMarker;
use super::plan::Plan;
use super::route::group_key;
use super::timer::{Timer, TimerKind};
use super::turns::Turns;
use crate::model::{AlertId, LabelSet, Timestamp};

/// The place of a group in the dispatcher's table; given again when the group is gone.
pub(crate) type GroupSlot = u32;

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
    pub(super) timers: BTreeSet<Timer>,
    pub(super) turns: Turns,
    /// Groups that wait for room, by serial.
    pub(super) waiting: BTreeSet<(u64, GroupSlot)>,
    admitted: usize,
    /// Those of them that a reload has left only orphaned alerts. They take no room from the groups that follow them.
    pub(super) old: BTreeSet<GroupSlot>,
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
        self.admitted - self.old.len()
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
    pub(super) fn only_group(&self, stored: Slot, id: AlertId) -> Option<GroupSlot> {
        // Both slots may be another's by now.
        let slot = *self.only_groups.get(stored as usize)?;
        let group = self.group(slot)?;
        (group.admitted && !group.member(id)?.orphaned).then_some(slot)
    }

    pub(super) fn set_only_group(&mut self, stored: Slot, slot: Option<GroupSlot>) {
        let stored = stored as usize;
        if self.only_groups.len() <= stored {
            self.only_groups.resize(stored + 1, NO_GROUP);
        }
        self.only_groups[stored] = slot.unwrap_or(NO_GROUP);
    }

    /// A new group without alerts, admitted if there is room. Its timer is not set yet.
    pub(crate) fn create(
        &mut self,
        plan: &Plan,
        place: usize,
        labels: LabelSet,
    ) -> Option<GroupSlot> {
        let route = plan.routes.get(place)?;
        let receiver = plan.receiver(&route.options.receiver)?;
        let limit = plan.options().max_aggregation_groups;
        let group = AggregationGroup {
            serial: self.next_serial,
            route: Some(place),
            route_key: Arc::clone(&route.key),
            route_id: Arc::clone(&route.id),
            options: Arc::clone(&route.options),
            receiver: Arc::clone(receiver),
            key: group_key(&route.key, &route.options.notified_labels(&labels)).into(),
            labels,
            members: Vec::new(),
            failing: 0,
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
        Some(self.place(Box::new(group)))
    }

    /// Puts a group into the table, with its timers.
    pub(crate) fn place(&mut self, mut group: Box<AggregationGroup>) -> GroupSlot {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.groups.push(None);
            // Four thousand million groups do not fit into memory.
            u32::try_from(self.groups.len() - 1).unwrap_or(u32::MAX)
        });
        self.index(slot, &group);
        let flush = group.flush.take();
        if let Some(place) = self.groups.get_mut(slot as usize) {
            *place = Some(group);
        }
        self.count_again(slot);
        if let Some(flush) = flush {
            self.put_flush(slot, flush);
        }
        slot
    }

    fn index(&mut self, slot: GroupSlot, group: &AggregationGroup) {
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
    pub(super) fn count_again(&mut self, slot: GroupSlot) -> bool {
        if self.group(slot).is_some_and(|group| group.admitted && group.is_old()) {
            return self.old.insert(slot);
        }
        self.old.remove(&slot);
        false
    }

    /// Takes a group out of the table, with its timers.
    pub(crate) fn remove(&mut self, slot: GroupSlot) -> Option<Box<AggregationGroup>> {
        let flush = self.take_flush(slot);
        let mut group = self.groups.get_mut(slot as usize)?.take()?;
        group.flush = flush;
        self.free.push(slot);
        self.old.remove(&slot);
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
