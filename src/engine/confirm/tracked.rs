//! One firing at one integration: when it is confirmed, muted or overdue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::expectation::Timers;
use super::pagers::Failure;
use super::source::{Finding, Source};
use crate::model::{ConfirmationState, LabelSet, Timestamp, UpstreamMute};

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
    Resolved,
}

#[derive(Debug)]
pub(super) struct Tracked {
    pub(super) timers: Timers,
    /// The deadline counts from here, at the earliest.
    since: Timestamp,
    /// The newest entry that has listed the alert.
    evidence: Option<Evidence>,
    /// The last round in which that was its group's current entry.
    current_at: Timestamp,
    mute: Option<(Arc<str>, UpstreamMute)>,
    /// When it is asked again whether a muted alert still is.
    recheck_at: Timestamp,
    /// By push URL: the last round that found the alert neither notified nor muted.
    absent_at: BTreeMap<Arc<str>, Timestamp>,
    /// The first of the rounds in a row in which no Alertmanager said whether it is muted.
    blind_since: Option<Timestamp>,
    /// The deadline that has passed.
    missed: Option<Timestamp>,
}

impl Tracked {
    /// `is_overdue` carries that over from before a restart or a reload, without its deadline.
    pub(super) fn new(timers: Timers, since: Timestamp, is_overdue: bool) -> Self {
        Self {
            timers,
            since,
            evidence: None,
            current_at: Timestamp::ZERO,
            mute: None,
            recheck_at: Timestamp::ZERO,
            absent_at: BTreeMap::new(),
            blind_since: None,
            missed: is_overdue.then_some(Timestamp::ZERO),
        }
    }

    pub(super) fn count_from(&mut self, at: Timestamp) {
        self.since = self.since.max(at);
    }

    fn window(&self, round: &Round<'_>) -> Duration {
        self.timers.flush_within.saturating_add(round.fallback_after)
    }

    /// Takes a log entry. `is_current` is false if its group has a newer one.
    pub(super) fn observe(&mut self, new: Evidence, is_current: bool, round: &Round<'_>) {
        if self.evidence.as_ref().is_some_and(|old| old.at > new.at)
            || (new.kind == EvidenceKind::Listed && !is_current)
        {
            return;
        }
        if new.kind == EvidenceKind::Resolved {
            self.count_from(new.at);
        }
        self.current_at = round.began_at;
        self.evidence = Some(new);
    }

    /// Called after a round's entries. If the entry that merely listed the alert is gone, the
    /// Alertmanager notifies at its next flush.
    pub(super) fn drop_replaced(&mut self, round: &Round<'_>) {
        let is_replaced = self.current_at < round.began_at;
        if self.evidence.take_if(|old| old.kind == EvidenceKind::Listed && is_replaced).is_some() {
            self.count_from(round.began_at);
        }
    }

    /// The entry that confirms the firing, if one that merely lists it may be `grace` late with its
    /// repeat.
    fn confirmation(&self, now: Timestamp, grace: Duration) -> Option<&Evidence> {
        self.evidence.as_ref().filter(|evidence| match evidence.kind {
            EvidenceKind::Notified => true,
            EvidenceKind::Listed => now < evidence.at + self.timers.repeat_interval + grace,
            EvidenceKind::Resolved => false,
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
        self.mute.is_none() || self.recheck_at <= now
    }

    fn set_muted(&mut self, url: &Arc<str>, mute: UpstreamMute, recheck_at: Timestamp) {
        self.mute = Some((Arc::clone(url), mute));
        (self.recheck_at, self.blind_since, self.missed) = (recheck_at, None, None);
    }

    /// Takes what the Alertmanagers were asked in this round. Returns why that leaves the state
    /// unknown, with the push URL of the one that gave no evidence. `doubt` is such a reason from
    /// another entry.
    pub(super) fn check_listings(
        &mut self,
        labels: &LabelSet,
        receiver: Option<&str>,
        doubt: Option<&Failure>,
        round: &Round<'_>,
    ) -> Option<Failure> {
        let (now, window) = (round.began_at, self.window(round));
        let (mut unknown, mut is_absent) = (doubt.cloned(), false);
        self.absent_at.retain(|known, _| round.sources.iter().any(|(url, _)| *url == known));
        for &(url, source) in &round.sources {
            match source.finding(labels, receiver) {
                Some(Finding::Muted(mute)) => {
                    self.set_muted(url, mute, now + window);
                    return None;
                }
                Some(Finding::Unmuted) => {
                    self.absent_at.insert(Arc::clone(url), now);
                    is_absent = true;
                }
                Some(Finding::Unknown(reason)) => unknown = Some((Arc::clone(url), reason)),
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
        let deadline = self.deadline(round);
        let has_missed = |url: &Arc<str>| self.absent_at.get(url).is_some_and(|at| *at >= deadline);
        if doubt.is_none()
            && !self.is_confirmed(round)
            && round.sources.iter().all(|(url, _)| has_missed(url))
        {
            self.missed.get_or_insert(deadline);
        }
        unknown.filter(|_| deadline <= now)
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
            (None, Some((url, mute))) => {
                (Some(Arc::clone(url)), ConfirmationState::Muted(mute.clone()))
            }
            (None, None) => {
                (None, ConfirmationState::Waiting { accepted_at, deadline: self.deadline(round) })
            }
        }
    }
}
