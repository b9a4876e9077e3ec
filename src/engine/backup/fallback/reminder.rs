//! When an outage's page is repeated once, because a cut-off Alertmanager reports a false resolve.

use std::time::Duration;

use super::decision::Decider;
use super::state::AtAlertmanager;
use crate::engine::store::alerts::StoredAlert;
use crate::model::Timestamp;

impl Decider<'_> {
    /// The time that a stranded alert's reminder follows by one `group_interval`.
    pub(super) fn remind_from(
        &self,
        stored: &StoredAlert,
        at_alertmanager: AtAlertmanager,
    ) -> Option<Timestamp> {
        let (id, alert) = (stored.id, &stored.alert);
        if at_alertmanager == AtAlertmanager::Overdue {
            None
        } else if self.fallback.is_confirmed(id) && self.fallback.forced_until.is_none() {
            // It was spared until that moment.
            Some(self.now + self.reminder_delay(stored))
        } else {
            Some(self.now + alert.ends_at.since(alert.updated_at) + self.reminder_delay(stored))
        }
    }

    /// By how much Alertmanager's `group_interval` exceeds the fallback's. The reminder must follow
    /// the resolve that a cut-off Alertmanager sends.
    fn reminder_delay(&self, stored: &StoredAlert) -> Duration {
        match self.timers(stored) {
            Some((copied, own)) => copied.group_interval.saturating_sub(own.group_interval),
            None => Duration::ZERO,
        }
    }
}
