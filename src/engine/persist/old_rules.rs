//! The rules of older releases.
//!
//! A replay repeats the decisions of the release that wrote the journal. Otherwise recorded responses
//! would be matched with other requests, and pages that were never sent would seem to be in flight.
//!
//! An `allow_` method names a behavior that older releases lacked, and returns false while their
//! rules apply. Some rules outlast the replayed records, so the engine and three of its parts each
//! have an `old_rules()`.

#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct OldRules<Scope>(pub(in crate::engine) Scope);

/// These rules apply while one record is replayed.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct OfRecord {
    /// `None` outside a replay.
    pub(in crate::engine) version: Option<u8>,
}

/// These apply from data of version 3 or older, until a newer record or event.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct OfFirings {
    pub(in crate::engine) is_suspended: bool,
}

/// These apply from a record of version 4 or older, until a newer record or the startup.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct OfScheduler {
    pub(in crate::engine) is_suspended: bool,
}

/// These apply while a backup's stored plan is in force.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct OfPlan {
    /// `Options::paging_revision`
    pub(in crate::engine) revision: u8,
}

impl OldRules<OfRecord> {
    fn up_to_version(self, last: u8) -> bool {
        matches!(self.0.version, Some(version) if version <= last)
    }

    fn is_since_version(self, first: u8) -> bool {
        self.0.version.is_none_or(|version| version >= first)
    }

    pub(super) fn suspends_firings(self) -> bool {
        self.up_to_version(3)
    }

    pub(super) fn suspends_scheduler(self) -> bool {
        self.up_to_version(4)
    }

    pub(super) fn orders_requests_differently(self) -> bool {
        self.up_to_version(5)
    }

    pub(super) fn allow_keeping_events(self) -> bool {
        self.is_since_version(9)
    }

    /// No older record shows when the Alertmanagers were done with a repeated event, so it could page
    /// again long after.
    pub(in crate::engine) fn allow_keeping_repeated_events(self) -> bool {
        self.is_since_version(10)
    }

    /// Otherwise an event's timeout needs confirmation, like a rule engine's.
    pub(in crate::engine) fn allow_trusting_event_timeouts(self) -> bool {
        self.is_since_version(10)
    }

    pub(in crate::engine) fn allow_pages_missed(self) -> bool {
        self.is_since_version(10)
    }
}

impl OldRules<OfFirings> {
    /// Otherwise only the notification log decides what is due, as in Alertmanager.
    pub(in crate::engine) fn allow_tracking_firings(self) -> bool {
        !self.0.is_suspended
    }

    /// A timeout is no resolve until it is confirmed.
    pub(in crate::engine) fn allow_holding_timeouts(self) -> bool {
        !self.0.is_suspended
    }

    /// After a startup without restored alerts, a flush waits for inhibitors to arrive.
    pub(in crate::engine) fn allow_awaiting_inhibitors(self) -> bool {
        !self.0.is_suspended
    }

    /// After downtime, a group wakes for the end of an acknowledgement.
    pub(in crate::engine) fn allow_waking_after_acknowledgement(self) -> bool {
        !self.0.is_suspended
    }
}

impl OldRules<OfScheduler> {
    /// A group's requests have a rank, and share a rate limit with other groups.
    pub(in crate::engine) fn allow_shared_scheduling(self) -> bool {
        !self.0.is_suspended
    }

    /// A waiting request is compared with the alerts, silences and log entries that came since.
    pub(in crate::engine) fn allow_reviewing_requests(self) -> bool {
        !self.0.is_suspended
    }

    /// An escalation pages again when its time interval returns.
    pub(in crate::engine) fn allow_paging_at_shift_change(self) -> bool {
        !self.0.is_suspended
    }
}

impl OldRules<OfPlan> {
    /// Otherwise pushes alone confirm the timeout of the polled rule engine's alert.
    pub(in crate::engine) fn allow_consulting_polled_rules(self) -> bool {
        self.0.revision >= 3
    }

    /// After a lockout, forwarding gets time to send what Prometheus has delivered.
    pub(in crate::engine) fn allow_catching_up_after_lockout(self) -> bool {
        self.0.revision >= 3
    }

    /// Otherwise every matching silence mutes `PagesMissed`, and no route leads it to another
    /// receiver.
    pub(in crate::engine) fn allow_naming_pages_missed(self) -> bool {
        self.0.revision >= 2
    }

    pub(in crate::engine) fn allow_sparing_acknowledged_alerts(self) -> bool {
        self.0.revision >= 1
    }

    pub(in crate::engine) fn allow_copied_timers(self) -> bool {
        self.0.revision >= 1
    }

    /// The backup is paged for a `ProtectionLost` that no Alertmanager accepts.
    pub(in crate::engine) fn allow_paging_for_protection_lost(self) -> bool {
        self.0.revision >= 1
    }
}
