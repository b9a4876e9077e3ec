//! Decides when a page from an outage is repeated once.
//!
//! An Alertmanager that is cut off keeps running. It times its alerts out, and tells the pager that
//! they have resolved. The on-call engineer would then believe that the problem is over, so the
//! backup repeats its page after that false resolve.
//!
//! Suppose that Alertmanager is cut off at 03:00, and the backup is paged at 03:02. With a validity
//! of 4m, Alertmanager has timed the alert out by 03:06 at the latest. With a `group_interval` of
//! 5m, it has sent the resolve by 03:11, and the reminder is due then.

use std::time::Duration;

use super::decision::Decider;
use super::state::AtAlertmanager;
use crate::engine::store::alerts::StoredAlert;
use crate::model::Timestamp;

impl Decider<'_> {
    /// The time that the alert's reminder follows by one of the backup's `group_interval`s. `None`
    /// for an overdue alert, which Alertmanager still receives and so does not time out.
    pub(super) fn remind_from(
        &self,
        stored: &StoredAlert,
        at_alertmanager: AtAlertmanager,
    ) -> Option<Timestamp> {
        let (id, alert) = (stored.id, &stored.alert);
        if at_alertmanager == AtAlertmanager::Overdue {
            None
        } else if self.needs.is_confirmed(id) && self.needs.forced_until.is_none() {
            // `paged_or_muted` has withheld the alert until Alertmanager timed it out.
            Some(self.now + self.reminder_delay(stored))
        } else {
            Some(self.now + alert.ends_at.since(alert.updated_at) + self.reminder_delay(stored))
        }
    }

    /// By how much Alertmanager's `group_interval` exceeds the backup's. The false resolve can come
    /// that much later.
    fn reminder_delay(&self, stored: &StoredAlert) -> Duration {
        match self.timers(stored) {
            Some((copied, own)) => copied.group_interval.saturating_sub(own.group_interval),
            None => Duration::ZERO,
        }
    }
}
