//! Whether a resent resolve has kept its group alive at Alertmanager.
//!
//! After a flush, Alertmanager deletes only the resolved alerts that were not pushed again meanwhile.
//! Prometheus resends a resolve for 15m, so a resend can meet the flush that notifies it. The group
//! then lasts for another `group_interval`, and its next alert waits that long for its page.
//!
//! tocsin reads that flush's log entry up to a minute later, when the store may have a newer
//! resend. So the earlier resends are worked out from the last one and their interval.

use std::time::Duration;

use super::margins::Margins;
use crate::engine::backup::resends::Resends;
use crate::model::Timestamp;

/// Allows for uneven resends, and for a small difference between the clocks.
const JITTER: Duration = Duration::from_secs(2);

impl Resends {
    /// Returns true if one may have arrived during the flush that was logged at this time.
    pub(super) fn may_have_met(self, logged_at: Timestamp, margins: &Margins) -> bool {
        let flush_start = logged_at - margins.log_lag;
        let after_start = self.last_at.since(flush_start).as_millis();
        let first = after_start.checked_rem(self.interval.as_millis()).unwrap_or(after_start);
        self.last_at >= flush_start && first <= (margins.log_lag + JITTER).as_millis()
    }
}
