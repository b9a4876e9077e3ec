//! Decides when the backup's page from an outage is repeated once. That repeat is the *reminder*.
//! The *backup* is the receiver that tocsin pages when Alertmanager does not.
//!
//! An Alertmanager that is cut off keeps running. It times its alerts out, and tells the pager that
//! they have resolved. The on-call engineer would then believe that the problem is over, so the
//! backup repeats its page after that false resolve.
//!
//! Suppose that Alertmanager is cut off at 03:00, and the backup is paged at 03:02. If each push is
//! valid for 4m, Alertmanager has timed the alert out by 03:06 at the latest. With a
//! `group_interval` of 5m, it has sent the resolve by 03:11, and the reminder is due then.

use std::time::Duration;

use super::at_alertmanager::AtAlertmanager;
use super::decision::Decider;
use super::state::Reminder;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;

impl Decider<'_> {
    /// The reminder of an alert that needs the backup from now on.
    pub(super) fn reminder(
        &self,
        stored: &StoredAlert,
        at_alertmanager: AtAlertmanager,
    ) -> Reminder {
        // Alertmanager still receives an overdue alert, and so does not time it out.
        if at_alertmanager == AtAlertmanager::Overdue {
            return Reminder::Never;
        }

        let times_out_at =
            if self.needs.is_confirmed(stored.id) && self.needs.forced_until.is_none() {
                // `paged_or_muted` has withheld the alert until then.
                self.now
            } else {
                self.now + stored.end(Audience::Routes).since(stored.alert.updated_at)
            };
        Reminder::After(times_out_at + self.reminder_delay(stored))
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
