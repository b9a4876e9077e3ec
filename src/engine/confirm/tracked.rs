//! One firing at one integration: when it is confirmed, muted or overdue.

use std::sync::Arc;
use std::time::Duration;

use super::acceptances::ForwardedAlert;
use super::expectation::Expectation;
use super::pagers::Failure;
use super::source::{Finding, Source};
use crate::model::{ConfirmationState, ConfirmationSubject, LabelSet, Timestamp, UpstreamMute};

/// What the decisions of one entry share in a round.
#[derive(Debug)]
pub(super) struct Round<'a> {
    /// No request of the round was sent before this time.
    pub(super) began_at: Timestamp,
    /// The later of tocsin's startup and that of the longest-running Alertmanager.
    pub(super) running_since: Timestamp,
    pub(super) fallback_after: Duration,
    /// The Alertmanagers that are not down, by push URL.
    pub(super) sources: Vec<(&'a Arc<str>, &'a Source)>,
}

/// A log entry that lists the alert.
#[derive(Debug, Clone)]
pub(super) struct Evidence {
    pub(super) url: Arc<str>,
    pub(super) at: Timestamp,
    pub(super) kind: EvidenceKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EvidenceKind {
    /// This firing was notified.
    Notified,
    /// An earlier firing was, or this one before tocsin knew it. Alertmanager does not notify again
    /// until `repeat_interval` has passed or the entry is replaced.
    Listed,
    /// As `Listed`, but the alert was resolved for longer than a deadline in between. This firing
    /// needs a page of its own.
    Outdated,
    Resolved,
}

#[derive(Debug)]
struct Mute {
    url: Arc<str>,
    cause: UpstreamMute,
    /// When it is asked again whether the alert is still muted.
    recheck_at: Timestamp,
}

#[derive(Debug)]
pub(super) struct Tracked {
    pub(super) expected: Arc<Expectation>,
    /// The deadline counts from here, at the earliest. Time that is carried over from an earlier
    /// firing puts it before the acceptance.
    since: Timestamp,
    /// The newest entry that has listed the alert.
    evidence: Option<Evidence>,
    /// Whether that is its group's current entry in this round.
    is_current: bool,
    /// Whether the Alertmanagers are asked about the alert in this round.
    pub(super) is_asked: bool,
    mute: Option<Box<Mute>>,
    /// Until when every Alertmanager was seen to neither notify nor mute the alert.
    absent_until: Timestamp,
    /// Whether an Alertmanager listed the alert when they were last asked.
    is_listed: bool,
    /// The last round in which they had all stopped listing it.
    vanished_at: Timestamp,
    /// The first of the rounds in a row in which no Alertmanager said whether it is muted.
    blind_since: Option<Timestamp>,
    /// The deadline that has passed.
    missed: Option<Timestamp>,
}

impl Tracked {
    /// `is_overdue` carries that over from before a restart or a reload, without its deadline.
    pub(super) fn new(expected: Arc<Expectation>, since: Timestamp, is_overdue: bool) -> Self {
        Self {
            expected,
            since,
            evidence: None,
            is_current: false,
            is_asked: false,
            mute: None,
            absent_until: Timestamp::ZERO,
            is_listed: false,
            vanished_at: Timestamp::ZERO,
            blind_since: None,
            missed: is_overdue.then_some(Timestamp::ZERO),
        }
    }

    /// Starts over for the alert's `next` firing, which may follow closely. If this one went
    /// undelivered although its group was flushed, its time then carries over.
    pub(super) fn refire(&mut self, next: &ForwardedAlert, round: &Round<'_>) {
        let window = self.window(round);
        let Expectation { flush_within, group_wait, .. } = *self.expected;
        let waited = self.absent_until.since(self.since.max(round.running_since));
        let is_lost = self.mute.is_none()
            && !self.is_confirmed(round)
            && waited >= flush_within.saturating_sub(group_wait);
        let mut new = Self::new(Arc::clone(&self.expected), next.accepted_at, next.is_overdue);
        if is_lost && (self.absent_until..=self.absent_until + window).contains(&next.accepted_at) {
            // A repaired receiver is not notified before `group_wait` has passed.
            new.since = next.accepted_at - waited.min(window.saturating_sub(group_wait));
            new.absent_until = self.absent_until;
        }
        new.evidence = self.evidence.take_if(|old| old.kind == EvidenceKind::Outdated);
        *self = new;
    }

    pub(super) fn count_from(&mut self, at: Timestamp) {
        self.since = self.since.max(at);
    }

    /// The length of the deadline.
    pub(super) fn window(&self, round: &Round<'_>) -> Duration {
        self.expected.flush_within.saturating_add(round.fallback_after)
    }

    /// Takes a log entry. `is_current` is false if its group has a newer one.
    pub(super) fn observe(&mut self, mut new: Evidence, is_current: bool, accepted_at: Timestamp) {
        use EvidenceKind::{Listed, Outdated, Resolved};
        if new.at >= self.since.min(self.absent_until) {
            // The receiver has worked since the time that was carried over.
            self.count_from(accepted_at);
        }
        let is_earlier = |evidence: &Evidence| matches!(evidence.kind, Listed | Outdated);
        match &self.evidence {
            _ if is_earlier(&new) && !is_current => return,
            Some(old) if old.at > new.at => return,
            Some(old) if old.at == new.at && is_earlier(old) && is_earlier(&new) => {
                new.kind = old.kind;
            }
            _ => {}
        }
        if new.kind == Resolved {
            self.count_from(new.at);
        }
        (self.evidence, self.is_current) = (Some(new), true);
    }

    /// Called after a round's entries. If the entry that merely listed the alert is gone, the
    /// Alertmanager notifies at its next flush.
    pub(super) fn drop_replaced(&mut self, round: &Round<'_>) {
        let is_replaced = !std::mem::take(&mut self.is_current);
        if self.evidence.take_if(|old| old.kind == EvidenceKind::Listed && is_replaced).is_some() {
            self.count_from(round.began_at);
        }
    }

    /// The entry that confirms the firing, if one that merely lists it may be `grace` late with its
    /// repeat.
    fn confirmation(&self, now: Timestamp, grace: Duration) -> Option<&Evidence> {
        self.evidence.as_ref().filter(|evidence| match evidence.kind {
            EvidenceKind::Notified => true,
            EvidenceKind::Listed => now < evidence.at + self.expected.repeat_interval + grace,
            EvidenceKind::Outdated | EvidenceKind::Resolved => false,
        })
    }

    pub(super) fn is_confirmed(&self, round: &Round<'_>) -> bool {
        self.confirmation(round.began_at, self.window(round)).is_some()
    }

    /// Returns true if it matters whether the alert is muted. That begins when a repeat is due,
    /// because a mute may delay it.
    pub(super) fn is_open(&self, round: &Round<'_>) -> bool {
        self.confirmation(round.began_at, Duration::ZERO).is_none()
    }

    /// Applies the silences of the pulled state. Returns true if the Alertmanagers must be asked.
    pub(super) fn check_silences(&mut self, labels: &LabelSet, round: &Round<'_>) -> bool {
        let now = round.began_at;
        let sources = round.sources.iter();
        let silences =
            sources.filter_map(|(url, source)| Some((url, source.silence(labels, now)?)));
        match silences.max_by_key(|(_, silence)| silence.ends_at) {
            Some((url, silence)) if silence.ends_at >= now => {
                self.set_muted(url, UpstreamMute::Silence(silence.id.clone()), now);
                return false;
            }
            // It may have begun and ended between two reads.
            Some((_, silence)) => self.count_from(silence.ends_at),
            None => {}
        }
        self.mute.as_ref().is_none_or(|mute| mute.recheck_at <= now)
    }

    fn set_muted(&mut self, url: &Arc<str>, cause: UpstreamMute, recheck_at: Timestamp) {
        self.mute = Some(Box::new(Mute { url: Arc::clone(url), cause, recheck_at }));
        (self.blind_since, self.missed) = (None, None);
    }

    /// Takes what the Alertmanagers were asked in this round. Returns why that leaves the state
    /// unknown, with the push URL of the one that gave no evidence. `doubt` is such a reason from
    /// another entry.
    pub(super) fn check_listings(
        &mut self,
        forwarded: &ForwardedAlert,
        resolved_for: Duration,
        labels: (&LabelSet, u64),
        doubt: Option<&Failure>,
        round: &Round<'_>,
    ) -> Option<Failure> {
        let (now, window, expected) =
            (round.began_at, self.window(round), Arc::clone(&self.expected));
        let receiver = match &expected.subject {
            ConfirmationSubject::Integration(id) => Some(&*id.receiver),
            _ => None,
        };
        let (mut unknown, mut is_doubtful) = (doubt.cloned(), doubt.is_some());
        let (mut is_absent, mut starts_at) = (false, None);
        for &(url, source) in &round.sources {
            match source.finding(labels, receiver) {
                Some(Finding::Muted(mute)) => {
                    self.set_muted(url, mute, now + window);
                    return None;
                }
                Some(Finding::Unmuted(start)) => {
                    (is_absent, starts_at) = (true, starts_at.into_iter().chain(start).min());
                }
                Some(Finding::Unknown(reason)) => {
                    // After a failed read, its last listing still counts.
                    is_doubtful |= source.listed_at == now;
                    unknown = Some((Arc::clone(url), reason));
                }
                None => {}
            }
        }
        if !is_absent {
            self.blind_since.get_or_insert(now);
            return unknown;
        }
        // A mute may have ended just now.
        let was_blind = self.blind_since.take().is_some_and(|since| since + window <= now);
        if self.mute.take().is_some() || was_blind {
            self.count_from(now);
        }
        if let Some(at) = starts_at {
            self.check_pause(at, forwarded.alert.starts_at, resolved_for.saturating_sub(window));
        }
        let is_live = self.check_life(forwarded, starts_at.is_some(), now);
        let deadline = self.deadline(round);
        if is_live && !is_doubtful && !self.is_confirmed(round) {
            let listings = round.sources.iter().map(|(_, source)| source.listed_at);
            self.absent_until = self.absent_until.max(listings.min().unwrap_or_default());
            if self.absent_until >= deadline {
                self.missed.get_or_insert(deadline);
            }
        }
        unknown.filter(|_| deadline <= now)
    }

    /// Takes the alert's earliest `startsAt` at the Alertmanagers, which also receive it from other
    /// replicas of its rule engine. The firing is not new if one of those kept it firing since the
    /// page, or fired it earlier by the `excess` of its pause over the deadline.
    fn check_pause(&mut self, earliest: Timestamp, own: Timestamp, excess: Duration) {
        if let Some(old) = self.evidence.as_mut().filter(|old| old.kind == EvidenceKind::Outdated)
            && (earliest <= old.at || (!excess.is_zero() && earliest + excess <= own))
        {
            old.kind = EvidenceKind::Listed;
        }
    }

    /// Returns false if the alert may have ended without tocsin being told.
    fn check_life(&mut self, forwarded: &ForwardedAlert, is_listed: bool, now: Timestamp) -> bool {
        if std::mem::replace(&mut self.is_listed, is_listed) && !is_listed {
            self.vanished_at = now;
        }
        let pushed_at = forwarded.alert.updated_at;
        let is_resolve =
            |last: &Evidence| last.kind == EvidenceKind::Resolved && last.at > pushed_at;
        if self.evidence.as_ref().is_some_and(is_resolve) || !(forwarded.is_valid || self.is_listed)
        {
            // If it is pushed again, it is a new firing to the Alertmanagers.
            self.count_from(now);
            return false;
        }
        forwarded.is_valid && (self.is_listed || pushed_at > self.vanished_at)
    }

    fn deadline(&self, round: &Round<'_>) -> Timestamp {
        self.since.max(round.running_since) + self.window(round)
    }

    /// The state at the end of a round, and the push URL behind it if one stands out.
    pub(super) fn conclude(
        &mut self,
        accepted_at: Timestamp,
        unknown: Option<Failure>,
        round: &Round<'_>,
    ) -> (Option<Arc<str>>, ConfirmationState) {
        if let Some(evidence) = self.confirmation(round.began_at, self.window(round)).cloned() {
            self.missed = None;
            return (Some(evidence.url), ConfirmationState::Confirmed { at: evidence.at });
        }
        if let Some(deadline) = self.missed {
            return (None, ConfirmationState::Overdue { accepted_at, deadline });
        }
        match (unknown, &self.mute) {
            (Some((url, reason)), _) => (Some(url), ConfirmationState::Unknown(reason)),
            (None, Some(mute)) => {
                (Some(Arc::clone(&mute.url)), ConfirmationState::Muted(mute.cause.clone()))
            }
            (None, None) => {
                (None, ConfirmationState::Waiting { accepted_at, deadline: self.deadline(round) })
            }
        }
    }
}
