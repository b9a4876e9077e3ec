//! What one round of reads shows about one firing at one pager. `stage`, `page_evidence` and
//! `obstacle` compute the firing's facts from it.
//!
//! The `Confirmer` follows only an alert's latest firing, but an earlier one can still await its
//! outcome. Suppose that an alert fires from 10:00 to 10:01, and again from 10:03. A page that is
//! logged at 10:04 belongs to the second firing, and must not make the first one Paged. A
//! `PagerRead` has only the evidence that concerns the firing at hand.

use std::sync::Arc;

use super::continuity::EntryRead;
use crate::confirm::delivery::ExpectedDelivery;
use crate::confirm::failing::health::IntegrationHealth;
use crate::confirm::margins::Margins;
use crate::engine::Paging;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::engine::backup::outcome::open::OpenFiring;
use crate::model::{AlertId, Confirmation, FiringPhase, LabelSet, PagerFacts, Timestamp};

pub(super) struct PagerRead<'a> {
    pub(super) now: Timestamp,
    pub(super) id: AlertId,
    pub(super) firing: &'a OpenFiring,
    /// When the alert fired again, if it has.
    refired_at: Option<Timestamp>,
    /// The firing's facts at this pager before the round.
    pub(super) old: &'a PagerFacts,
    /// The read of the Alertmanagers that have the pager.
    pub(super) entry: &'a EntryRead<'a>,
    /// What the counters and the log show about the pager itself.
    pub(super) health: Option<&'a IntegrationHealth>,
    /// The progress of the alert's latest firing at the pager. That can be a later firing: see
    /// [`Self::own_delivery`].
    pub(super) delivery: Option<&'a ExpectedDelivery>,
    /// The firing's state at the pager. `None` unless it still fires, and an Alertmanager has
    /// accepted it.
    pub(super) state: Option<&'a Confirmation>,
    /// What the engine had stored about the firing. Set only until an Alertmanager has been read.
    pub(super) last_seen: Option<LastSeen>,
    pub(super) time_mute: TimeMute,
    /// When the short alerts began that the firing continues. See `streaks`.
    pub(super) streak_start: Option<Timestamp>,
    /// Whether late delivery can still page for it.
    pub(super) may_be_late: bool,
    /// Whether it was last seen inhibited, and an alert with the inhibitor's name still fires.
    pub(super) has_inhibitor: bool,
}

/// Whether a time interval mutes the alert's routes to the pager, by tocsin's copy of
/// Alertmanager's configuration.
pub(super) enum TimeMute {
    None,
    /// The interval with this name applies.
    Active(Arc<str>),
    /// An interval has ended so recently that `state` may still show it.
    JustEnded,
}

/// Ranks the reads of several entries that have the same pager. The first field counts most.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Relevance {
    /// `None` if the entry does not expect to deliver the alert there.
    is_overdue: Option<bool>,
    is_logged: bool,
    has_pager: bool,
}

/// Collecting the evidence.
impl<'a> PagerRead<'a> {
    /// The read of the entry that says most about the pager. `None` without `entries`.
    pub(super) fn new(
        entries: &[&'a EntryRead<'a>],
        id: AlertId,
        firing: &'a OpenFiring,
        refired_at: Option<Timestamp>,
        old: &'a PagerFacts,
    ) -> Option<Self> {
        let reads = entries.iter().map(|entry| Self::of_entry(entry, id, firing, refired_at, old));
        reads.max_by_key(|read| Relevance {
            is_overdue: read.delivery.map(ExpectedDelivery::is_overdue),
            is_logged: read.is_logged(),
            has_pager: read.health.is_some(),
        })
    }

    fn of_entry(
        entry: &'a EntryRead<'a>,
        id: AlertId,
        firing: &'a OpenFiring,
        refired_at: Option<Timestamp>,
        old: &'a PagerFacts,
    ) -> Self {
        let mut read = Self {
            now: entry.round.began_at,
            id,
            firing,
            refired_at,
            old,
            entry,
            health: entry.entry.health.of(old.pager.integration()),
            delivery: None,
            state: None,
            last_seen: None,
            time_mute: TimeMute::None,
            streak_start: None,
            may_be_late: false,
            has_inhibitor: false,
        };
        let Some(latest) = entry.entry.alerts.get(&id) else { return read };

        read.delivery =
            latest.deliveries.iter().find(|delivery| delivery.expected.subject == old.pager);
        if !read.has_ended() {
            read.state = latest.states.iter().find(|state| state.subject == old.pager);
        }
        if latest.deliveries.is_empty() && refired_at.is_none() {
            read.last_seen = latest.forwarded.last_seen;
        }
        read
    }

    /// Sets `time_mute`. Alertmanager's own report of a time mute is not enough, because it lags.
    pub(super) fn apply_time_intervals(&mut self, paging: &Paging, labels: &LabelSet) {
        let PagerFacts { pager, group_wait, group_interval, .. } = self.old;

        // Alertmanager updates a group's time mute only at a flush, and tocsin asks about a muted
        // alert only once per deadline.
        let deadline = *group_wait + *group_interval + self.margins().retries;
        let reported_as_of = self.until() - *group_interval - deadline;

        self.time_mute = match paging.time_mute(labels, pager, self.until()) {
            Some(interval) => TimeMute::Active(interval),
            None if paging.time_mute(labels, pager, reported_as_of).is_some() => {
                TimeMute::JustEnded
            }
            None => TimeMute::None,
        };
    }
}

/// What the evidence shows.
impl PagerRead<'_> {
    /// `delivery`, unless it is that of a later firing.
    pub(super) fn own_delivery(&self) -> Option<&ExpectedDelivery> {
        self.delivery.filter(|_| self.refired_at.is_none())
    }

    /// Returns true if a log entry shows that the pager got this firing.
    pub(super) fn is_logged(&self) -> bool {
        let Some(delivery) = self.delivery else {
            let was_notified = |pager| self.entry.entry.skipped.was_notified(self.id, pager);
            return self.refired_at.is_none()
                && self.old.pager.integration().is_some_and(was_notified);
        };
        let Some(logged) = delivery.confirmation(&self.entry.round) else { return false };

        // A page from before the firing covers it while that incident is open. Only a successful
        // read can show that, and only up to the first one after the firing's end.
        let is_older = logged.at < self.firing.span.began_at;
        let takes_older =
            self.entry.error.is_none() && self.firing.facts.phase != FiringPhase::Read;
        if is_older && !takes_older {
            return false;
        }

        // The next firing's page says nothing about this one.
        self.refired_at.is_none_or(|refired_at| logged.at <= refired_at)
    }

    /// Returns true if the last successful read had the notification logs.
    pub(super) fn has_log(&self) -> bool {
        self.entry.has_logs.unwrap_or(self.old.has_log)
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.state.is_some_and(|known| known.state.needs_backup())
    }

    pub(super) fn has_ended(&self) -> bool {
        self.firing.span.ended_at.is_some()
    }
}

/// The firing's times.
impl PagerRead<'_> {
    pub(super) fn margins(&self) -> &Margins {
        &self.entry.round.margins
    }

    /// The end of the firing's `group_wait`. No page is due before that.
    pub(super) fn due_at(&self) -> Timestamp {
        self.streak_start.unwrap_or(self.firing.span.began_at) + self.old.group_wait
    }

    /// By when Alertmanager has certainly flushed the alert's group. That counts from the firing's
    /// acceptance, or from the end of its last mute.
    pub(super) fn flushed_by(&self) -> Timestamp {
        let unmuted_since = self.own_delivery().map(|delivery| delivery.deadline.waiting_since);
        let since = unmuted_since.max(self.firing.span.accepted_at).unwrap_or(self.now);
        since + self.old.group_wait.max(self.old.group_interval)
    }

    /// The firing's end, or the present if it still fires.
    pub(super) fn until(&self) -> Timestamp {
        self.firing.span.ended_at.unwrap_or(self.now)
    }
}
