//! The safety margins with which tocsin judges Alertmanager.
//!
//! Alertmanager retries requests, its replicas wait for each other, and tocsin sees their work only
//! at its next read. Without a margin for each of these delays, a working Alertmanager would seem
//! to have missed pages.
//!
//! All margins are derived from `--delivery.fallback-after`, so that this one flag makes tocsin
//! more or less patient. The times below are for its default, 2m.

use std::time::Duration;

#[derive(Debug, Clone, Copy)]
pub(super) struct Margins {
    /// 2m: how long a working Alertmanager may retry a request. Its retries are closer together
    /// than this.
    pub(super) retries: Duration,
    /// 2m: how long an Alertmanager may be silent before it is down.
    pub(super) down_after: Duration,
    /// 2m: how long after a startup the rule engines have resent their alerts.
    pub(super) warm_up: Duration,
    /// 2m: how much later than a change the read can be that shows it.
    pub(super) late_read: Duration,
    /// 2m: how long a logged delivery shows that its pager works.
    pub(super) fresh_delivery: Duration,
    /// 1m: the time between two ordinary rounds of reads.
    pub(super) round_interval: Duration,
    /// 45s: how long after a flush a working pager has delivered, even from a third replica.
    pub(super) delivery: Duration,
    /// 45s: how soon tocsin asks again about a mute whose end it must not miss.
    pub(super) mute_recheck: Duration,
    /// 20s: how much later than its flush a log entry can be written.
    pub(super) log_lag: Duration,
}

impl Margins {
    pub(super) fn new(fallback_after: Duration) -> Self {
        Self {
            retries: fallback_after,
            down_after: fallback_after,
            warm_up: fallback_after,
            late_read: fallback_after,
            fresh_delivery: fallback_after,
            round_interval: fallback_after / 2,
            delivery: fallback_after / 8 * 3,
            mute_recheck: fallback_after / 8 * 3,
            log_lag: fallback_after / 6,
        }
    }
}
