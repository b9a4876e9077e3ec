//! The rules of older releases.
//!
//! A replay repeats the decisions of the release that wrote the journal. Otherwise recorded responses
//! would be matched with other requests, and pages that were never sent would seem to be in flight.
//!
//! Each method names one old rule, and returns true while it applies. Some rules outlast the replayed
//! records, so the engine and three of its parts each have an `old_rules()`.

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

/// These apply while a fallback's stored plan is in force.
#[derive(Debug, Clone, Copy)]
pub(in crate::engine) struct OfPlan {
    /// `Options::paging_revision`
    pub(in crate::engine) revision: u8,
}

impl OldRules<OfRecord> {
    fn up_to_version(self, last: u8) -> bool {
        matches!(self.0.version, Some(version) if version <= last)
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

    pub(super) fn keeps_no_events(self) -> bool {
        self.up_to_version(8)
    }

    /// No record shows when the Alertmanagers were done with a repeated event, so it could page again
    /// long after.
    pub(in crate::engine) fn keeps_only_first_pushes(self) -> bool {
        self.up_to_version(9)
    }

    /// An event's timeout needs confirmation, like a rule engine's.
    pub(in crate::engine) fn doubts_timeouts_of_events(self) -> bool {
        self.up_to_version(9)
    }

    pub(in crate::engine) fn tells_no_missed_pages(self) -> bool {
        self.up_to_version(9)
    }
}

impl OldRules<OfFirings> {
    /// Only the notification log decides what is due, as in Alertmanager.
    pub(in crate::engine) fn ignores_firings(self) -> bool {
        self.0.is_suspended
    }

    pub(in crate::engine) fn resolves_unconfirmed_timeouts(self) -> bool {
        self.0.is_suspended
    }

    /// After a startup without restored alerts, no flush waits for inhibitors to arrive.
    pub(in crate::engine) fn awaits_no_inhibitors(self) -> bool {
        self.0.is_suspended
    }

    /// After downtime, a group does not wake for the end of an acknowledgement.
    pub(in crate::engine) fn ignores_ends_of_acknowledgements(self) -> bool {
        self.0.is_suspended
    }
}

impl OldRules<OfScheduler> {
    /// A group's requests have no rank, and share no rate limit with other groups.
    pub(in crate::engine) fn retries_each_group_alone(self) -> bool {
        self.0.is_suspended
    }

    /// A waiting request is not compared with the alerts, silences and log entries that came since.
    pub(in crate::engine) fn reviews_no_waiting_request(self) -> bool {
        self.0.is_suspended
    }

    /// An escalation does not page again when its time interval returns.
    pub(in crate::engine) fn ignores_shift_changes(self) -> bool {
        self.0.is_suspended
    }
}

impl OldRules<OfPlan> {
    /// Every matching silence mutes `PagesMissed`, and no route leads it to another receiver.
    pub(in crate::engine) fn ignores_what_names_pages_missed(self) -> bool {
        self.0.revision <= 1
    }

    pub(in crate::engine) fn pages_despite_acknowledgement(self) -> bool {
        self.0.revision == 0
    }

    pub(in crate::engine) fn ignores_copied_timers(self) -> bool {
        self.0.revision == 0
    }

    /// The backup is not paged for a `ProtectionLost` that no Alertmanager accepts.
    pub(in crate::engine) fn leaves_protection_lost_to_alertmanagers(self) -> bool {
        self.0.revision == 0
    }
}
