//! Set-notifies: writes into the notification log what an integration has been notified of.

use std::time::Duration;

use crate::engine::nflog::{Nflog, NotifiedAlerts};
use crate::engine::route::RouteOptions;
use crate::model::{LogEntry, LogKey, Timestamp};

/// Logs all that a flush had for the integration, resolved alerts too if it does not want to hear of them. The entry
/// lives for [`lifetime`].
pub(crate) fn set_notifies(
    nflog: &mut Nflog,
    key: LogKey,
    notified: NotifiedAlerts,
    options: &RouteOptions,
    now: Timestamp,
    retention: Duration,
) -> LogEntry {
    nflog.log(key, notified, lifetime(options, retention), now)
}

/// How long the log keeps what a route has notified: two repeat intervals, but no longer than the retention.
pub(crate) fn lifetime(options: &RouteOptions, retention: Duration) -> Duration {
    options.repeat_interval.saturating_mul(2).min(retention)
}
