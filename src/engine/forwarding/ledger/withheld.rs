//! Decides what can wait when an Alertmanager returns from an outage. `src/forward/recovery.rs`
//! describes the sequence.
//!
//! Holding a firing can close an incident. Suppose that `a` has resolved or timed out at the
//! replica, and `b` has begun in the same group during the outage. If the group's next flush comes
//! while `b` is held, it reports the whole group as resolved. So nothing is held if a pending firing
//! may share a group with an alert that has ended there since that group's last flush.

use std::collections::HashSet;
use std::time::Duration;

use super::Ledger;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::model::{Change, Destination, Grouping, Peers, Timestamp, Withheld};

/// An alert that ends this soon counts as ended. It covers the time until the next check of a hold.
const END_MARGIN: Duration = Duration::from_secs(5);

impl Ledger {
    /// What a request must leave out. `peers` is given if the destination may wait for its cluster.
    pub(in crate::engine) fn withheld(
        &self,
        now: Timestamp,
        destination: &Destination,
        works_since: Timestamp,
        peers: Option<&Peers>,
        alerts: &Alerts,
    ) -> Withheld {
        let Some(index) = self.index_of(destination) else { return Withheld::Nothing };
        let is_due = |slot: AlertSlot, stored: &StoredAlert| {
            stored.phase == Change::Firing && self.is_due(index, works_since, slot, stored, now)
        };
        if !alerts.slots().any(|(slot, stored)| is_due(slot, stored)) {
            return Withheld::Nothing;
        }
        let Some(peers) = peers else { return Withheld::Resolves };

        let state = &self.destinations[index];
        let (mut pending, mut ended) = (Vec::new(), Vec::new());
        for (slot, stored) in alerts.slots() {
            let is_due = is_due(slot, stored);
            if is_due && state.is_pending(slot) {
                pending.push((slot, stored));
            }

            // A resend is never held, and renews the alert.
            let is_resent = is_due && !state.is_pending(slot);
            let end = state.ends.get(slot);
            if !is_resent && now - peers.grouping.interval <= end && end <= now + END_MARGIN {
                ended.push(stored);
            }
        }

        let working = self.destinations.iter().filter(|it| peers.working.contains(&it.destination));
        let peer_has = |slot: AlertSlot| working.clone().any(|peer| peer.has_accepted(slot));
        let may_have_paged = pending.iter().any(|(slot, _)| peer_has(*slot));

        let group = |stored| group_values(&peers.grouping, stored);
        let closing: HashSet<_> = ended.into_iter().map(group).collect();
        let is_needed = pending.iter().any(|(_, stored)| closing.contains(&group(*stored)));
        if may_have_paged && !is_needed { Withheld::Changes } else { Withheld::Resolves }
    }
}

/// Two alerts can share a group only if these are equal.
fn group_values<'a>(grouping: &Grouping, stored: &'a StoredAlert) -> Vec<Option<&'a str>> {
    grouping.labels.iter().map(|name| stored.alert.labels.get(name)).collect()
}
