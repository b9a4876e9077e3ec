//! Decides whether an entry of Alertmanager's notification log confirms a firing.
//!
//! Alertmanager does not notify an alert again while its group's log entry still lists it. Suppose
//! that an alert is paged at 10:00, resolves at 10:01, and fires again at 10:02. The flush at 10:05
//! sends nothing, and the incident is still open. If only a newer log entry counted, tocsin would
//! page the backup at 10:09:30. So the entry from 10:00 confirms the second firing too.
//!
//! The same rule can lose a page. Suppose that the alert resolves under a silence at 10:10, and
//! fires again at 12:00. Alertmanager stays silent, although this is a new problem. So a log entry
//! is *outdated* by a pause that is longer than the alert's deadline (7m30s by default), and tocsin
//! pages the backup at 12:07:30.
//!
//! With a backup, such an entry also confirms nothing while its pager is certainly failing. Alertmanager
//! may then have a change to send, such as the resolve, and no log can show whether the incident is open.
//!
//! Of all log entries of the integration that have listed the alert, the newest one decides.
//! [`MentionKind`] has the exact conditions.
//!
//! An entry can be overwritten or lost before tocsin reads it, as when two replicas hold different
//! alerts of one group. The delivered firing then stays unconfirmed, and pages the backup too.

use std::sync::Arc;
use std::time::Duration;

use super::expectation::Expectation;
use crate::model::Timestamp;

/// A log entry that lists the alert.
#[derive(Debug, Clone)]
pub(super) struct LogMention {
    /// The push URL of the Alertmanager that had the entry.
    pub(super) url: Arc<str>,
    pub(super) at: Timestamp,
    pub(super) kind: MentionKind,
    /// Whether it precedes the alert's `startsAt`, and so belongs to an earlier firing.
    pub(super) is_before_start: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MentionKind {
    /// The entry was written during this firing, and lists the alert as firing. It confirms the firing
    /// until that ends.
    Notified,
    /// The entry lists the alert as firing, and is older than this firing's acceptance. It confirms
    /// the firing as long as all of these hold:
    ///
    /// - It is still its group's current entry ([`LogEvidence::drop_if_replaced`]).
    /// - It is younger than `repeat_interval` plus a deadline ([`LogEvidence::confirmation`]).
    /// - It is not [`Self::Outdated`].
    /// - It belongs to this firing, or its pager is not failing ([`LogEvidence::set_pager_failing`]).
    Earlier,
    /// As `Earlier`, but the alert had ended for longer than a deadline in between
    /// ([`is_outdated`]), at every replica of its rule engine ([`LogEvidence::check_replicas`]). The
    /// entry confirms nothing, because the new firing needs a page of its own.
    Outdated,
    /// The entry lists the alert as resolved. It withdraws a confirmation.
    Resolved,
}

impl MentionKind {
    const fn precedes_firing(self) -> bool {
        matches!(self, Self::Earlier | Self::Outdated)
    }
}

/// Returns true if an earlier log entry cannot confirm a firing, because the alert was
/// `resolved_for` too long in between. That pause begins with an explicit resolve, or with a
/// timeout that tocsin would report to the backup as one.
pub(super) fn is_outdated(
    resolved_for: Duration,
    deadline_length: Duration,
    expected: &Expectation,
    lists_other_firing: bool,
) -> bool {
    // Without `send_resolved`, the receiver's incident stays open while other alerts fire.
    let is_incident_open = !expected.sends_resolved && lists_other_firing;
    resolved_for > deadline_length && !is_incident_open
}

/// What the logs have shown about one firing at one integration.
///
/// Each round calls [`Self::observe`] for every entry that lists the alert, and then
/// [`Self::drop_if_replaced`]. `is_seen` lives only between those two, and `was_outdated` is fixed when
/// the firing begins. So the state is the kind of `newest`.
#[derive(Debug, Default)]
pub(super) struct LogEvidence {
    /// The newest log entry that has listed the alert.
    newest: Option<LogMention>,
    /// Whether this round's logs still had `newest`.
    is_seen: bool,
    /// Whether an earlier firing already found `newest` outdated.
    was_outdated: bool,
    is_pager_failing: bool,
}

impl LogEvidence {
    /// Takes a log entry. `is_current` is false if its group has a newer one. Returns true if the
    /// entry is the one that decides.
    pub(super) fn observe(&mut self, mut new: LogMention, is_current: bool) -> bool {
        // A lagging peer's replaced entry must not confirm a firing that needs its own page.
        if new.kind.precedes_firing() && !is_current {
            return false;
        }

        if let Some(old) = &self.newest {
            if old.at > new.at {
                return false;
            }
            // The same entry was judged before, possibly with what the replicas showed.
            if old.at == new.at && old.kind.precedes_firing() && new.kind.precedes_firing() {
                new.kind = old.kind;
            }
        }

        self.newest = Some(new);
        self.is_seen = true;
        true
    }

    /// Called after a round's entries. Returns true if an earlier entry has stopped confirming,
    /// because its group has a newer one. Alertmanager then notifies the alert at its next flush.
    pub(super) fn drop_if_replaced(&mut self) -> bool {
        let is_replaced = !self.is_seen && self.kind() == Some(MentionKind::Earlier);
        if is_replaced {
            self.newest = None;
        }
        self.is_seen = false;
        is_replaced
    }

    /// The entry that confirms the firing. An earlier entry does so only while it is younger than
    /// `max_age`.
    pub(super) fn confirmation(&self, now: Timestamp, max_age: Duration) -> Option<&LogMention> {
        let newest = self.newest.as_ref()?;
        match newest.kind {
            MentionKind::Notified => Some(newest),
            MentionKind::Earlier if self.is_distrusted() => None,
            MentionKind::Earlier if now < newest.at + max_age => Some(newest),
            MentionKind::Earlier | MentionKind::Outdated | MentionKind::Resolved => None,
        }
    }

    /// Withdraws [`MentionKind::Outdated`] if another replica of the rule engine saw no long pause.
    ///
    /// `earliest_start` is the alert's earliest `startsAt` at the Alertmanagers, which receive it from
    /// all replicas. `excess` is how much longer than a deadline this replica had it resolved.
    pub(super) fn check_replicas(
        &mut self,
        earliest_start: Timestamp,
        own_start: Timestamp,
        excess: Duration,
    ) {
        let Some(newest) = &mut self.newest else { return };
        let has_fired_throughout = earliest_start <= newest.at;

        // Suppose that the deadline is 7m30s, and this replica paused for 9m. A replica that fired
        // again 1m30s sooner had no long pause. That excuses only the last pause, so it does not count
        // if an earlier one outdated the entry, as it must have if the last one has no excess.
        let has_fired_sooner =
            !self.was_outdated && !excess.is_zero() && earliest_start + excess <= own_start;
        if newest.kind == MentionKind::Outdated && (has_fired_throughout || has_fired_sooner) {
            newest.kind = MentionKind::Earlier;
        }
    }

    /// When the alert was logged as resolved, if that is the newest entry.
    pub(super) fn resolved_at(&self) -> Option<Timestamp> {
        match &self.newest {
            Some(LogMention { kind: MentionKind::Resolved, at, .. }) => Some(*at),
            _ => None,
        }
    }

    /// The evidence that the next firing starts with. An outdated entry stays outdated, however short
    /// the next pause is.
    pub(super) fn for_next_firing(&self) -> Self {
        match self.kind() {
            Some(MentionKind::Outdated) => {
                Self { newest: self.newest.clone(), was_outdated: true, ..Self::default() }
            }
            _ => Self::default(),
        }
    }

    /// Returns true if Alertmanager takes the firing for one that it has already notified.
    pub(super) fn is_taken_for_repeat(&self) -> bool {
        self.kind() == Some(MentionKind::Outdated) || self.is_distrusted()
    }

    pub(super) fn set_pager_failing(&mut self, is_failing: bool) {
        self.is_pager_failing = is_failing;
    }

    fn is_distrusted(&self) -> bool {
        let is_earlier_firings =
            |it: &LogMention| it.kind == MentionKind::Earlier && it.is_before_start;
        self.is_pager_failing && self.newest.as_ref().is_some_and(is_earlier_firings)
    }

    fn kind(&self) -> Option<MentionKind> {
        self.newest.as_ref().map(|newest| newest.kind)
    }
}
