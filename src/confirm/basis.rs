//! What tocsin judges an Alertmanager's deliveries by, and every rule that depends on that.
//!
//! The notification log names each alert that Alertmanager has delivered. With clustering off,
//! tocsin cannot read it, and Alertmanager's notification counters must stand in. They show only
//! that some request of a type, such as `pagerduty`, has succeeded or failed.
//!
//! Suppose that an alert is accepted at 10:00, and nothing is known about it at its deadline,
//! 10:07:30. With the log, that proves a lost page. With the counters, every alert looks like that,
//! so tocsin pages the backup only if a failure was counted too.
//!
//! The other modules ask these methods what they may conclude. What the counters show about one
//! alert is in `failing::without_log` and `confirm::facts::counted_evidence`.

use std::time::Duration;

use super::margins::Margins;
use crate::model::Timestamp;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Basis {
    Log,
    /// An Alertmanager that may have notified has no readable log.
    Counters,
}

/// What counts as evidence.
impl Basis {
    /// Passes on what the counters show, if they stand in for the log.
    pub(super) fn counted<T>(self, by_counters: T) -> Option<T> {
        match self {
            Self::Log => None,
            Self::Counters => Some(by_counters),
        }
    }

    /// Returns true if the evidence names alerts, so that an alert that it lacks was not delivered.
    pub(super) fn names_alerts(self) -> bool {
        self == Self::Log
    }

    /// Returns true if an Alertmanager whose counters cannot be read gives no evidence, even if it
    /// has a log. Only a failure that every Alertmanager has counted shows anything.
    pub(super) fn needs_all_counters(self) -> bool {
        self == Self::Counters
    }
}

/// Whether a pager is failing.
impl Basis {
    /// Returns true if a replica that has just started must count a failure too, before a pager is
    /// suspect. One in a crash loop never does. With the log, that only delays the backup's page
    /// until the normal deadline. With the counters, it would prevent the page.
    pub(super) fn waits_for_starting_replica(self) -> bool {
        self == Self::Log
    }

    /// Returns true if a request that hangs makes a pager suspect. It has counted no failure yet,
    /// so only a missing log entry can bear the suspicion out.
    pub(super) fn suspects_hanging_requests(self) -> bool {
        self == Self::Log
    }

    /// Returns true if a delivery that is `age` old still shows that its pager works. Without the
    /// log, it may have been the very page in question, so it never gets too old.
    pub(super) fn trusts_delivery(self, age: Duration, margins: &Margins) -> bool {
        match self {
            Self::Log => age < margins.fresh_delivery,
            Self::Counters => true,
        }
    }
}

/// When an alert's deadline starts, and how closely tocsin watches it.
impl Basis {
    /// Returns true if the deadline restarts after the alert's mutes were unknown for a whole one.
    /// The counters take over only after such a wait, and page only for a failure.
    pub(super) fn restarts_after_unknown_mute(self) -> bool {
        self == Self::Log
    }

    /// The earliest end of a silence that the round at `now` has found gone. `None` with the log,
    /// because the silences and their exact ends are read together with it.
    pub(super) fn earliest_silence_end(
        self,
        now: Timestamp,
        margins: &Margins,
    ) -> Option<Timestamp> {
        self.counted(now - margins.round_interval)
    }

    /// How soon tocsin asks again whether an alert is muted. The log would show the page that
    /// follows a mute, so with it, once per `deadline` is enough.
    pub(super) fn mute_recheck(self, deadline: Duration, margins: &Margins) -> Duration {
        match self {
            Self::Log => deadline,
            Self::Counters => margins.mute_recheck,
        }
    }

    /// How long after an alert's deadline the rounds stay frequent. It takes a read of the log to
    /// find the alert overdue, and the first reads may fail, as in a crash loop.
    pub(super) fn watch_after_deadline(self, margins: &Margins) -> Duration {
        match self {
            Self::Log => margins.late_read,
            Self::Counters => Duration::ZERO,
        }
    }
}
