//! How long an outage spares an alert that Alertmanager has already paged for, or had muted.

use std::time::Duration;

use super::decision::Decider;
use super::stored_evidence::LastSeen;
use super::withheld::Withheld;
use crate::engine::store::alerts::StoredAlert;

/// How long an alert that was last seen muted stays spared without a push. Its mute may have ended.
const MAX_MUTED_WAIT: Duration = Duration::from_mins(15);

impl Decider<'_> {
    /// An alert that was paged or muted waits for a later push to go unaccepted. None comes while
    /// Prometheus restarts.
    pub(super) fn wait(&self, stored: &StoredAlert) -> Option<Withheld> {
        if !self.policy.confirms {
            return None;
        }
        let previous = self.fallback.withheld.get(stored.id);
        if self.fallback.forced_until.is_some() || previous.is_some_and(Withheld::is_copied_mute) {
            return None;
        }

        let too_old_at = self.fallback.unaccepted_push(stored.id);
        match self.fallback.evidence.last_seen(stored.id)? {
            LastSeen::Paged(_) | LastSeen::PagedOrMuted | LastSeen::NoFailureSeen(_) => {
                let validity = stored.alert.ends_at.since(stored.alert.updated_at);
                let until = too_old_at.map(|at| at + validity.saturating_sub(self.policy.after));
                if until.is_some_and(|until| until <= self.now) {
                    return None;
                }
                Some(Withheld::AlreadyPaged { until })
            }
            LastSeen::Muted => {
                let limit = match previous {
                    Some(Withheld::WasMuted { until }) => *until,
                    _ => self.now + MAX_MUTED_WAIT,
                };
                let until = too_old_at.map_or(limit, |at| at.min(limit));
                if until <= self.now {
                    return None;
                }
                Some(Withheld::WasMuted { until })
            }
            LastSeen::Ended(_) | LastSeen::RoutedOtherwise | LastSeen::Waiting(_) => None,
        }
    }
}
