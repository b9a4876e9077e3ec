//! Repeats a delivered resolve before the alert's next firing, if the Alertmanager has restarted.
//!
//! Alertmanager saves its notification log only every 15m. Suppose that a job pages and recovers, and
//! Alertmanager is then killed. Its restored log still lists the alert as firing, so the job's next
//! failure passes for a repeat, and pages no one. Usually `resolves` repairs the log first. But a
//! firing that comes before that would take the resolve's place.
//!
//! So that resolve is sent at once, although other senders may not have resent their alerts, and the
//! firing follows its flush. That is needless while a peer has kept its log. If another alert of the
//! group fires, or the resolve had yet to be flushed, the incident is open anyway.
//!
//! A resolve is *lost* if the Alertmanager has restarted since it got it. A *review* is the regular
//! decision what one Alertmanager still needs. An *entry* is one item of `alerting.alertmanagers`,
//! whose Alertmanagers are replicas.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::ends::{EarlierResolve, Stage};
use super::resolves::MAX_CLOCK_LAG;
use super::sending::Late;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::routing::GroupKey;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{
    Accepted, Alert, Change, Contact, Destination, FiringEnd, ForwardOutcome, LabelSet, Resolve,
    Sequence, Timestamp, Timing,
};

/// An old alert that begins a group is flushed at once. This is for its notification.
const FLUSH_TIME: Duration = Duration::from_secs(2);

impl Ledger {
    /// The alert fires again. A rule engine with another path may have paged for that already.
    pub(in crate::engine::forwarding) fn note_earlier_resolve(
        &mut self,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) {
        let all = self.destinations.iter_mut();
        let flushed = Vec::from_iter(all.map(|state| state.ends.take_flushed(slot)));
        let (is_event, is_only_path) = (stored.is_event(), stored.is_only_path);
        let Some(ended) = self.ended.get(stored.id).filter(|_| is_event || is_only_path) else {
            return;
        };
        let end = FiringEnd {
            at: ended.ended_at,
            valid_until: ended.valid_until,
            is_event,
            is_only_path,
        };
        let (starts_at, sequence) = (ended.starts_at, Sequence(stored.changed.0.saturating_sub(1)));

        for (state, was_flushed) in self.destinations.iter_mut().zip(flushed) {
            let progress = state.progress(slot);
            if was_flushed && progress.is_open() {
                let stage = if progress.is_lost() { Stage::Lost } else { Stage::Delivered };
                state.ends.earlier.insert(slot, EarlierResolve { starts_at, end, sequence, stage });
            }
        }
    }

    /// Returns true until an Alertmanager of the entry has accepted the new firing, and may page for it.
    fn is_firing_unsent(&self, index: usize, slot: AlertSlot) -> bool {
        let state = &self.destinations[index];
        state.progress(slot).is_pending(Change::Firing)
            && self.acceptances(state.destination.set, slot) == 0
    }

    pub(super) fn review_earlier_resolves(
        &mut self,
        now: Timestamp,
        index: usize,
        alerts: &Alerts,
    ) {
        let mut all = std::mem::take(&mut self.destinations[index].ends.earlier);
        all.retain(|slot, _| self.is_firing_unsent(index, *slot));

        if all.values().any(|it| it.stage == Stage::Lost) {
            let set = self.destinations[index].destination.set;
            let groups = |labels: &LabelSet| self.routing(set).listed_groups(labels);
            let mut firing = HashMap::<GroupKey, usize>::new();
            for stored in alerts.iter().filter(|it| it.fires(Audience::Alertmanagers, now)) {
                groups(&stored.alert.labels).for_each(|key| *firing.entry(key).or_default() += 1);
            }

            let is_due = |slot: AlertSlot| {
                let has_log = self
                    .of_entry(set)
                    .any(|it| !it.health.is_failing() && !it.progress(slot).is_lost());
                alerts.at(slot).is_some_and(|stored| {
                    let own = usize::from(stored.fires(Audience::Alertmanagers, now));
                    !has_log
                        && groups(&stored.alert.labels)
                            .all(|key| firing.get(&key).is_none_or(|it| *it == own))
                })
            };
            for (slot, earlier) in all.iter_mut().filter(|(_, it)| it.stage == Stage::Lost) {
                earlier.stage = if is_due(*slot) { Stage::Due } else { Stage::Delivered };
            }
        }
        self.destinations[index].ends.earlier = all;
    }

    /// `None` unless the new firing waits for an earlier resolve.
    pub(super) fn earlier_resolve(
        &self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        slot: AlertSlot,
    ) -> Option<Late> {
        let earlier = self.destinations[index].ends.earlier.get(&slot)?;
        let late = match earlier.stage {
            Stage::Due if !to.is_unidentified => Late::EarlierResolve,
            Stage::Lost | Stage::Due => Late::Waits,
            Stage::SentAt(at) if now < at.max(to.dispatches_at) + FLUSH_TIME => Late::Waits,
            Stage::SentAt(_) | Stage::Delivered => return None,
        };
        self.is_firing_unsent(index, slot).then_some(late)
    }

    pub(in crate::engine::forwarding) fn earlier_state(
        &self,
        now: Timestamp,
        index: usize,
        (slot, stored): (AlertSlot, &StoredAlert),
    ) -> Option<Accepted> {
        let state = &self.destinations[index];
        let EarlierResolve { starts_at, end, sequence, .. } = *state.ends.earlier.get(&slot)?;
        let timers = self.routing(state.destination.set).timers(&stored.alert.labels);
        let ends_at = end.at.min(now - MAX_CLOCK_LAG);
        let starts_at = starts_at.min(ends_at - timers.map(|it| it.wait).unwrap_or_default());

        let alert = Alert {
            starts_at,
            ends_at,
            updated_at: now,
            timeout: false,
            ..Alert::clone(&stored.alert)
        };
        Some(Accepted {
            id: stored.id,
            sequence,
            alert: Arc::new(alert),
            change: None,
            path: stored.path.clone(),
            timing: Timing::Resolve(Resolve::Resent, end),
        })
    }

    /// Takes the earlier resolves out of the forwarder's outcomes, because they settle no change.
    pub(in crate::engine) fn follow_earlier_resolves(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        outcomes: &mut Vec<ForwardOutcome>,
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let all = &mut self.destinations[index].ends.earlier;
        if all.is_empty() {
            return;
        }

        outcomes.retain(|outcome| {
            let earlier = alerts.slot_of_id(outcome.id).and_then(|slot| all.get_mut(&slot));
            let earlier =
                earlier.filter(|it| it.stage == Stage::Due && it.sequence == outcome.sequence);
            earlier.map(|it| it.stage = Stage::SentAt(now)).is_none()
        });
    }
}
