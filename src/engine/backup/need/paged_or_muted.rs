//! Withholds an alert for longer in an outage, if Alertmanager had already paged for it or muted
//! it. A *withheld* alert does not page the *backup*, the receiver that tocsin notifies when
//! Alertmanager does not.
//!
//! Otherwise an Alertmanager's restart of 3m would page the backup for every incident that someone
//! is already working on. The wait must end, though. An Alertmanager that still runs but receives
//! nothing times the alert out and resolves the incident, and a mute can expire unseen.
//!
//! Suppose that the first push that no Alertmanager accepts is at 03:00, and is valid for 4m. An
//! alert that was paged needs the backup at 03:04, when that push would have expired. One that was
//! muted needs it at 03:02, after `--delivery.fallback-after`.

use std::time::Duration;

use super::decision::Decider;
use super::stored_evidence::LastSeen;
use super::withheld::Withheld;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;

/// How long an alert that was last seen muted is withheld without a push. Its mute may have ended.
const MAX_MUTED_WAIT: Duration = Duration::from_mins(15);

impl Decider<'_> {
    /// Both waits begin with a push that goes unaccepted. No push comes while Prometheus restarts,
    /// so an upgrade of the whole stack pages no one.
    pub(super) fn paged_or_muted(&self, stored: &StoredAlert) -> Option<Withheld> {
        if !self.policy.confirms {
            return None;
        }

        // Neither wait applies if `--delivery.fallback-on` has taken over, or after tocsin's copy
        // of an inhibition rule or time interval has muted the alert. The end of that mute must
        // page at once.
        let previous = self.needs.withheld.get(stored.id);
        if self.needs.forced_until.is_some() || previous.is_some_and(Withheld::is_copied_mute) {
            return None;
        }

        let too_old_at = self.needs.unaccepted_push(stored.id);
        match self.needs.evidence.last_seen(stored.id)? {
            LastSeen::Paged(_) | LastSeen::PagedOrMuted | LastSeen::NoFailureSeen(_) => {
                // `too_old_at` already includes `policy.after`, so the longer of the two applies.
                let validity = stored.end(Audience::Routes).since(stored.alert.updated_at);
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
