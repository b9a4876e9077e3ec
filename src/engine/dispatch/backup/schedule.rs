//! Flushes a group early when one of its alerts comes to need the *backup*, the receiver that
//! tocsin pages when Alertmanager does not.
//!
//! An alert is in tocsin's own group from its arrival, and the group's flushes send nothing while
//! Alertmanager can still deliver the alert. Suppose that the alert fires at 03:00, and the group
//! first flushes at 03:00:30. If the alert needs the backup from 03:02, the page would wait for
//! `group_interval`, until 03:05:30. So the group flushes at 03:02, unless it has notified within
//! the last `group_interval`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::engine::dispatch::group::{AggregationGroup, GroupSlot};
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::pipeline::wait::{peer_wait, reschedule_wait};
use crate::engine::routing::root::Root;
use crate::model::{Alert, AlertId, Timestamp};

/// A storm of muted alerts would otherwise flush its whole group at every push.
const MIN_FLUSH_INTERVAL: Duration = Duration::from_secs(1);

impl LocalDelivery {
    /// Flushes the groups of alerts that have just come to need the backup. `are_first` is true if
    /// no alert needed it before.
    pub(in crate::engine) fn flush_for_backup(
        &mut self,
        alerts: &[(AlertId, Arc<Alert>)],
        are_first: bool,
        now: Timestamp,
    ) {
        let members = alerts.iter().flat_map(|(id, alert)| {
            self.slots_in(Root::Main, &alert.labels).into_iter().map(move |slot| (slot, *id))
        });
        let members: Vec<(GroupSlot, AlertId)> = members.collect();
        let slots: BTreeSet<GroupSlot> = members.iter().map(|(slot, _)| *slot).collect();

        let peer_timeout =
            self.plan.as_ref().map(|plan| plan.options().peer_timeout).unwrap_or_default();
        let unseen = self.unseen_groups(&members);
        // An alert that needs the backup as it arrives may be followed by a source that inhibits
        // it.
        let awaits_sources =
            self.follows_pagers() && alerts.iter().all(|(_, alert)| alert.updated_at == now);

        for slot in slots {
            self.hurry_resolve(slot, now);
            if let Some(mut at) = self.early_flush(slot, awaits_sources, now) {
                if !unseen.is_empty() && !unseen.contains(&slot) {
                    // The groups that no one has been paged for go first, before a rate limit can
                    // stop them.
                    at = at + Duration::from_nanos(1);
                }
                self.dispatcher.schedule(slot, Some(at));
            } else if are_first {
                // The peers before this one flush now too, so a wait for them that is running
                // starts over.
                let until = now + peer_wait(self.cluster, peer_timeout);
                self.dispatcher.change_flush(slot, |flush| reschedule_wait(flush, until));
            }
        }

        members.into_iter().for_each(|(slot, id)| self.report_wait(slot, id, now));
    }

    /// The groups in which one of `members` has not been delivered by an Alertmanager, so that no
    /// one has seen it.
    fn unseen_groups(&self, members: &[(GroupSlot, AlertId)]) -> BTreeSet<GroupSlot> {
        let Some(needs) = &self.needs else { return BTreeSet::new() };
        let unseen = members.iter().filter(|(_, id)| !needs.is_confirmed(*id));
        unseen.map(|(slot, _)| *slot).collect()
    }

    /// The earliest time at which a group may flush, if that is before its next tick: after
    /// `group_wait`, and no sooner than `group_interval` after its last notification.
    fn early_flush(
        &self,
        slot: GroupSlot,
        awaits_sources: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let group = self
            .dispatcher
            .group(slot)
            .filter(|group| group.has_flushed && group.flush.is_none())?;
        let next_tick = group.next_flush?;
        let interval = group.options.group_interval;
        let mut at = now.max(group.flushed_at + MIN_FLUSH_INTERVAL);
        if awaits_sources {
            at = at.max(now + group.options.group_wait);
        }
        for entry in group.entries(&self.nflog) {
            at = at.max(entry.timestamp + interval);
        }
        if at < next_tick { Some(at) } else { None }
    }

    /// Flushes the groups that were held back until `held_until` after a startup.
    pub(in crate::engine) fn flush_held(&mut self, held_until: Timestamp, now: Timestamp) {
        for slot in self.dispatcher.slots() {
            let is_held = |group: &AggregationGroup| {
                group.next_flush == Some(held_until) && !group.role().is_local()
            };
            if self.dispatcher.group(slot).is_some_and(is_held) {
                self.dispatcher.schedule(slot, Some(now));
            }
        }
    }
}
