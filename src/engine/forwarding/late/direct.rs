//! Skips late delivery for a firing that Prometheus has evidently delivered itself. *Late delivery*
//! sends a firing that ended during an outage afterwards, so that it still pages.
//!
//! Suppose that a network policy blocks only tocsin, while Prometheus still reaches Alertmanager.
//! To tocsin, that looks like an outage, so it would later repeat each page of that time.
//! Prometheus's counters tell the two apart. In doubt, the firing is sent.
//!
//! A firing is *unflushed* until Alertmanager has had it for a *hold*, which is a little over
//! `group_interval`. It is *on time* if it arrived as it would have without a fault. A *review*
//! applies these rules to one Alertmanager.

use super::state::{FlushState, LateStep};
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::model::{Change, Timestamp};

impl Engine {
    /// A poll has shown where Prometheus delivers while tocsin cannot.
    pub(in crate::engine) fn follow_direct_deliveries(&mut self, now: Timestamp) {
        let mut steps = Vec::new();
        for index in 0..self.ledger.destinations.len() {
            let (path, state) = (&self.delivery.direct, &self.ledger.destinations[index]);
            let Some(period) = path.lockout(&state.destination) else {
                // An Alertmanager that tocsin reaches again keeps them for its review.
                if state.health.is_failing() {
                    self.ledger.destinations[index].process.delivered_directly.clear();
                }
                continue;
            };

            // An inhibitor whose resolve waits in tocsin may have muted what Prometheus has delivered.
            let mut muting = self.ledger.muting(now, index, &self.alerts);
            let routing = self.ledger.routing(state.destination.set);
            for (slot, stored) in self.alerts.slots() {
                let progress = state.progress(slot);
                let waits = progress.is_pending(Change::Resolved) || progress.is_lost();
                if waits && progress.is_open() && !path.carries(stored, &state.destination) {
                    muting.add(routing, &stored.alert.labels, now);
                }
            }

            let is_delivered = |stored: &StoredAlert| {
                path.carries(stored, &state.destination)
                    && muting.until(routing, &stored.alert.labels).is_none()
            };
            // A late copy that the Alertmanager already has still mutes its targets, so it stays tracked.
            let delivered = state.unflushed.iter().filter(|(slot, unflushed)| {
                period.contains(&unflushed.fired_at)
                    && !matches!(unflushed.flush_state, FlushState::Holding { .. })
                    && self.alerts.at(**slot).is_some_and(is_delivered)
            });
            let delivered = delivered.map(|(slot, _)| *slot).collect();

            self.ledger.destinations[index].process.delivered_directly = delivered;
            let [finished, _] = self.ledger.review_direct(index, period.end, &self.alerts);
            steps.push(finished);
        }
        self.record_late(now, steps);
    }
}

impl Ledger {
    /// The Alertmanager has worked `until` this time. Finishes the firings that Prometheus has delivered
    /// and that have ended or had their hold by then. The others are on time.
    pub(super) fn review_direct(
        &self,
        index: usize,
        until: Timestamp,
        alerts: &Alerts,
    ) -> [LateStep; 2] {
        let state = &self.destinations[index];
        let (mut finished, mut on_time) = (Vec::new(), Vec::new());
        for &slot in &state.process.delivered_directly {
            let Some((unflushed, stored)) = state.unflushed.get(&slot).zip(alerts.at(slot)) else {
                continue;
            };
            let timers = self.routing(state.destination.set).timers(&stored.alert.labels);
            let flushed_at = unflushed.fired_at + timers.map(|it| it.hold).unwrap_or_default();
            if self.end_of(until, slot, stored).map_or(flushed_at, |end| end.min(flushed_at))
                <= until
            {
                finished.push(stored.id);
            } else {
                on_time.push((stored.id, FlushState::OnTime { until: flushed_at }));
            }
        }

        let at = || state.destination.clone();
        [LateStep::Finish(at(), finished), LateStep::Set(at(), on_time)]
    }
}
