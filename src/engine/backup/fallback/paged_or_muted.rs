//! How long an outage spares an alert that Alertmanager has already paged for, or had muted.

use std::time::Duration;

use super::evidence::LastSeen;
use super::spared::Spared;
use super::stranding::Stranding;
use crate::engine::store::alerts::StoredAlert;

/// How long an alert that was last seen muted stays spared without a push. Its mute may have ended.
const MAX_MUTED_WAIT: Duration = Duration::from_mins(15);

impl Stranding<'_> {
    /// An alert that was paged or muted waits for a later push to go unaccepted. None comes while
    /// Prometheus restarts.
    pub(super) fn wait(&self, stored: &StoredAlert) -> Option<Spared> {
        if !self.policy.confirms {
            return None;
        }
        let previous = self.fallback.spared.get(stored.id);
        if self.fallback.forced_until.is_some() || previous.is_some_and(Spared::is_copied_mute) {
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
                Some(Spared::AlreadyPaged { until })
            }
            LastSeen::Muted => {
                let limit = match previous {
                    Some(Spared::WasMuted { until }) => *until,
                    _ => self.now + MAX_MUTED_WAIT,
                };
                let until = too_old_at.map_or(limit, |at| at.min(limit));
                if until <= self.now {
                    return None;
                }
                Some(Spared::WasMuted { until })
            }
            LastSeen::Ended(_) | LastSeen::RoutedOtherwise | LastSeen::Waiting(_) => None,
        }
    }
}
