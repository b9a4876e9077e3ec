//! Which behavior the engine has while it reads what an older release has stored.
//!
//! The journal records inputs, and a replay decides again. Suppose that an old release sent one
//! request at 03:00, and recorded its response. If the new release would have sent two, it could
//! match that response with the wrong one, and a page that was never sent would seem to be in
//! flight. So a replay repeats the decisions of the release that wrote each record.
//!
//! Each field below is a behavior that some release added. It is true in normal operation, and
//! false while older data applies. Some behaviors stay off after the last old record, so there are
//! four scopes, each with its own `behavior()` method:
//!
//! | Type | Ask | The old rules apply |
//! |---|---|---|
//! | `RecordBehavior` | `Engine` | While an old record is replayed |
//! | `FiringBehavior` | `Firings` | From data of version 3 or older, until a newer record or a live input |
//! | `SchedulerBehavior` | `Scheduler` | From a record of version 4 or older, until a newer record or the startup |
//! | `PlanBehavior` | `BackupPolicy` | While an old release's stored plan is in force |

#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct RecordBehavior {
    /// Turns [`FiringBehavior`] on.
    pub(super) has_firings: bool,
    /// Turns [`SchedulerBehavior`] on.
    pub(super) has_scheduler: bool,
    /// Requests get their IDs in today's order. Otherwise a success is matched by its content.
    pub(super) has_same_request_ids: bool,
    /// The ledger keeps an event until an Alertmanager has had it for its whole timeout.
    pub(super) keeps_events: bool,
    /// It does so for a repeated event too. No older record shows when the Alertmanagers were done
    /// with one, so it could page again long after.
    pub(in crate::engine) keeps_repeated_events: bool,
    /// An event ends at its timeout. Otherwise that needs confirmation, like a rule engine's.
    pub(in crate::engine) trusts_event_timeouts: bool,
    /// A lost page of a firing that has ended raises `PagesMissed`.
    pub(in crate::engine) raises_pages_missed: bool,
}

impl RecordBehavior {
    /// `version` is that of the record that is being replayed, if any.
    pub(super) fn of(version: Option<u8>) -> Self {
        let since = |first: u8| version.is_none_or(|version| version >= first);
        Self {
            has_firings: since(4),
            has_scheduler: since(5),
            has_same_request_ids: since(6),
            keeps_events: since(9),
            keeps_repeated_events: since(10),
            trusts_event_timeouts: since(10),
            raises_pages_missed: since(10),
        }
    }
}

/// What journal version 4 added.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct FiringBehavior {
    /// Each firing gets a page. Otherwise only the notification log decides, as in Alertmanager.
    pub(in crate::engine) tracks_firings: bool,
    /// A timeout is no resolve until it is confirmed.
    pub(in crate::engine) holds_timeouts: bool,
    /// After a startup without restored alerts, a flush waits for inhibitors to arrive.
    pub(in crate::engine) awaits_inhibitors: bool,
    /// After downtime, a group wakes for the end of an acknowledgement.
    pub(in crate::engine) wakes_after_acknowledgement: bool,
}

impl FiringBehavior {
    pub(in crate::engine) const fn new(is_on: bool) -> Self {
        Self {
            tracks_firings: is_on,
            holds_timeouts: is_on,
            awaits_inhibitors: is_on,
            wakes_after_acknowledgement: is_on,
        }
    }
}

/// What journal version 5 added.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct SchedulerBehavior {
    /// A group's requests have a rank, and share a rate limit with other groups.
    pub(in crate::engine) shares_scheduling: bool,
    /// A waiting request is compared with the alerts, silences and log entries that came since.
    pub(in crate::engine) reviews_requests: bool,
    /// An escalation pages again when its time interval returns.
    pub(in crate::engine) pages_at_shift_change: bool,
}

impl SchedulerBehavior {
    pub(in crate::engine) const fn new(is_on: bool) -> Self {
        Self { shares_scheduling: is_on, reviews_requests: is_on, pages_at_shift_change: is_on }
    }
}

#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct PlanBehavior {
    /// The backup is not paged for an alert that is acknowledged.
    pub(in crate::engine) spares_acknowledged_alerts: bool,
    /// The backup waits for the timers of the alert's routes at Alertmanager.
    pub(in crate::engine) copies_timers: bool,
    /// The backup is paged for a `ProtectionLost` that no Alertmanager accepts.
    pub(in crate::engine) pages_for_protection_lost: bool,
    /// Only a silence or a route that names `PagesMissed` applies to it. Otherwise every matching
    /// silence mutes it, and no route leads it to another receiver.
    pub(in crate::engine) names_pages_missed: bool,
    /// The polled rule engine's rules confirm the timeouts of its alerts. Otherwise its pushes do.
    pub(in crate::engine) consults_polled_rules: bool,
    /// After a lockout, forwarding gets time to send what Prometheus has delivered.
    pub(in crate::engine) catches_up_after_lockout: bool,
}

impl PlanBehavior {
    /// `revision` is the plan's `Options::paging_revision`.
    pub(in crate::engine) const fn of(revision: u8) -> Self {
        Self {
            spares_acknowledged_alerts: revision >= 1,
            copies_timers: revision >= 1,
            pages_for_protection_lost: revision >= 1,
            names_pages_missed: revision >= 2,
            consults_polled_rules: revision >= 3,
            catches_up_after_lockout: revision >= 3,
        }
    }
}
