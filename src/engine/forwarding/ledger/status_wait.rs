//! Lets resolves share one read of Alertmanager's status.
//!
//! Only the status shows a restart behind a proxy, so the forwarder reads it between a resolve's push and
//! its request. But Alertmanager prints its whole configuration for that, which takes 60ms with 200
//! receivers. So resolves go in *rounds*, and those that follow one wait for the next, up to 10s later.
//!
//! The replicas of an entry share their rounds. If one had a resolve seconds before another, a flush in
//! between would close the incident at the first, and reopen it at the second.
//!
//! The wait must not change whom Alertmanager pages. So it is short beside the alert's `group_interval`,
//! and shorter still for an inhibitor, and for a firing that would page if it outlasted `group_wait`.

use std::time::Duration;

use super::Ledger;
use super::state::DestinationState;
use crate::engine::store::alerts::{AlertSlot, StoredAlert};
use crate::model::{Contact, GateReason, Held, Timestamp};

const MAX_WAIT: Duration = Duration::from_secs(10);
const MAX_URGENT_WAIT: Duration = Duration::from_secs(1);
/// With the default `group_interval`, this share of a hold is [`MAX_WAIT`].
const WAITS_PER_HOLD: u32 = 33;

impl Ledger {
    /// Takes the resolves out of a request that wait for the next round.
    pub(super) fn await_status(
        &self,
        now: Timestamp,
        state: &DestinationState,
        to: &Contact,
        due: &mut Vec<(AlertSlot, &StoredAlert)>,
    ) -> Option<Held> {
        // A status without routes is cheap, and shows no timers.
        let age = now.since(to.round_at);
        if age >= MAX_WAIT
            || state.health.is_failing()
            || self.routing(state.destination.set).plan.is_none()
        {
            return None;
        }

        let is_new = |(slot, stored): &(AlertSlot, &StoredAlert)| {
            state.sends_resolve(*slot, stored) && stored.alert.updated_at >= to.round_at
        };
        let waits =
            due.iter().filter(|it| is_new(it)).map(|(slot, it)| self.max_wait(state, *slot, it));
        let check_after = waits.min()?.checked_sub(age).filter(|left| !left.is_zero())?;
        due.retain(|it| !is_new(it));
        Some(Held { reason: GateReason::NextStatus, check_after })
    }

    fn max_wait(
        &self,
        state: &DestinationState,
        slot: AlertSlot,
        resolve: &StoredAlert,
    ) -> Duration {
        if !state.is_pending(slot) && !state.progress(slot).is_resolve_due() {
            return MAX_WAIT;
        }

        let (routing, labels) = (self.routing(state.destination.set), &resolve.alert.labels);
        let timers = routing.timers(labels);
        let length = self.ended.get(resolve.id).map(|it| it.ended_at.since(it.starts_at));
        let is_short = length.zip(timers).is_some_and(|(length, timers)| length < timers.wait);
        let limit =
            if is_short || routing.is_inhibitor(labels) { MAX_URGENT_WAIT } else { MAX_WAIT };
        timers.map_or(limit, |it| limit.min(it.hold / WAITS_PER_HOLD))
    }
}
