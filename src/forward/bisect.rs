//! Bisects a failed batch to find the alerts that cause the failure.
//!
//! The alerts of a failed batch are *suspects*. They get requests of their own, which alternate
//! with the queue, so they never block other alerts. Each failure splits the batch in half.
//!
//! An alert that fails alone is *isolated*. Isolated alerts are retried after all parts of batches, so
//! that verifying 400 rejections does not delay the one valid alert among them.
//!
//! An isolated alert is rejected if the status blames it, which `Manager::verify_rejection` has
//! checked. Otherwise it is rejected after [`MAX_ATTEMPTS`], and only
//! if other alerts were accepted meanwhile. If an Alertmanager fails an empty request too, or accepts
//! an alert that failed alone before, its failures do not count for [`DISTRUST_PERIOD`]. A rejected
//! alert is retried, alone, each time the rule engine resends it.
//!
//! A slow Alertmanager may accept an empty list in time, and apply every other request after its
//! timeout. Each part then takes a whole timeout, and the alerts would expire there before their turn.
//! So while no batch is accepted, a regular *renewal* carries all suspects. Its failure blames none.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use super::post::FailureKind;
use crate::model::AlertId;
use crate::model::backoff::Backoff;

/// How often an alert must fail alone before it is rejected.
const MAX_ATTEMPTS: u32 = 5;
/// Backoff between those attempts.
const RETRY_BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(500), max: Duration::from_secs(20) };
/// How long failures are not blamed on alerts after an Alertmanager has failed at random.
const DISTRUST_PERIOD: Duration = Duration::from_mins(5);

/// After this many consecutive failures, suspects are retried at most once per
/// [`THROTTLE_INTERVAL`]. It is enough to bisect two full batches, and spares an Alertmanager that
/// accepts only empty lists a flood of single alerts.
const THROTTLE_AFTER: u32 = 1024;
const THROTTLE_INTERVAL: Duration = Duration::from_millis(200);

/// A rule's alert is valid for at least 4m, and is resent after about one.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(45);

/// At this many isolated alerts, the rejected ones are forgotten. If resent, they are bisected
/// again.
const MAX_ISOLATED: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Bisector {
    parts: VecDeque<Vec<AlertId>>,
    isolated: BTreeMap<AlertId, Isolated>,
    /// The number of accepted batches.
    accepted_batches: u64,
    distrusted_until: Option<Instant>,
    /// Failures since a batch was last accepted.
    failures: u32,
    throttled_until: Option<Instant>,
    timeouts: Timeouts,
}

/// Whether a batch has timed out since one was last accepted.
#[derive(Debug, Clone, Copy, Default)]
enum Timeouts {
    #[default]
    None,
    Since(Instant),
    RenewedAt(Instant),
}

/// An alert that failed in a request of its own.
#[derive(Debug)]
struct Isolated {
    attempts: u32,
    /// The number of accepted batches when it first failed.
    accepted_before: u64,
    /// When to retry it. `None` while it is in flight or waits for a resend.
    due: Option<Instant>,
    is_rejected: bool,
}

impl Bisector {
    /// The suspects that wait for a request.
    pub(super) fn waiting(&self) -> impl Iterator<Item = AlertId> {
        let isolated =
            self.isolated.iter().filter(|(_, isolated)| isolated.due.is_some()).map(|(id, _)| id);
        self.parts.iter().flatten().chain(isolated).copied()
    }

    /// Removes the suspects from a batch. Their latest states are sent separately.
    pub(super) fn filter_out(&mut self, mut ids: Vec<AlertId>, now: Instant) -> Vec<AlertId> {
        let parts: HashSet<AlertId> = self.parts.iter().flatten().copied().collect();
        ids.retain(|id| match self.isolated.get_mut(id) {
            Some(isolated) => {
                isolated.due.get_or_insert(now);
                false
            }
            None => !parts.contains(id),
        });
        ids
    }

    /// Requeues suspects that were not sent, or whose request failed for an unrelated reason.
    pub(super) fn put_back(&mut self, ids: Vec<AlertId>, now: Instant) {
        if let [id] = ids[..]
            && let Some(isolated) = self.isolated.get_mut(&id)
        {
            isolated.due = Some(now);
        } else if !ids.is_empty() {
            self.parts.push_front(ids);
        }
    }

    /// The next partial batch or isolated alert to send.
    pub(super) fn next(&mut self, now: Instant) -> Option<Vec<AlertId>> {
        self.throttled_until.take_if(|until| *until <= now);
        if self.throttled_until.is_some() {
            return None;
        }
        self.parts.pop_front().or_else(|| {
            let mut isolated = self.isolated.iter_mut();
            let (id, isolated) =
                isolated.find(|(_, isolated)| isolated.due.is_some_and(|due| due <= now))?;
            isolated.due = None;
            Some(vec![*id])
        })
    }

    /// All suspects, if their renewal is due. They also stay in their parts.
    pub(super) fn renewal(&mut self, now: Instant) -> Option<Vec<AlertId>> {
        let (Timeouts::Since(at) | Timeouts::RenewedAt(at)) = self.timeouts else { return None };
        if now < at + RENEWAL_INTERVAL || self.waiting().nth(1).is_none() {
            return None;
        }
        self.timeouts = Timeouts::RenewedAt(now);
        Some(self.waiting().collect())
    }

    pub(super) fn is_renewing(&self) -> bool {
        matches!(self.timeouts, Timeouts::RenewedAt(_))
    }

    /// A batch has timed out, although an empty list has not.
    pub(super) fn record_timeout(&mut self, now: Instant) {
        if let Timeouts::None = self.timeouts {
            self.timeouts = Timeouts::Since(now);
        }
    }

    /// When the throttle ends or the next isolated alert is due.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.throttled_until
            .or_else(|| self.isolated.values().filter_map(|isolated| isolated.due).min())
    }

    /// Records an accepted batch.
    pub(super) fn record_success(&mut self, ids: &[AlertId], now: Instant) {
        self.accepted_batches += 1;
        self.failures = 0;
        (self.throttled_until, self.timeouts) = (None, Timeouts::None);
        if self.forget(ids) {
            self.distrust(now);
        }
    }

    /// The Alertmanager has failed through no fault of an alert.
    pub(super) fn distrust(&mut self, now: Instant) {
        self.distrusted_until = Some(now + DISTRUST_PERIOD);
    }

    /// Forgets these alerts. Returns true if one had failed alone without being rejected.
    pub(super) fn forget(&mut self, ids: &[AlertId]) -> bool {
        if self.isolated.is_empty() {
            return false;
        }
        let removed = ids.iter().filter_map(|id| self.isolated.remove(id));
        removed.fold(false, |any, isolated| any | !isolated.is_rejected)
    }

    /// Returns true if this is the request of an isolated alert.
    pub(super) fn is_isolated(&self, ids: &[AlertId]) -> bool {
        matches!(ids, [id] if self.isolated.contains_key(id))
    }

    /// Records a rejected part of a batch. An alert that is alone in it is due for verification.
    pub(super) fn record_unverified(&mut self, ids: Vec<AlertId>, now: Instant) {
        match ids[..] {
            [id] => self.isolate(id).due = Some(now),
            _ => self.split(ids),
        }
    }

    fn split(&mut self, mut ids: Vec<AlertId>) {
        let second = ids.split_off(ids.len().div_ceil(2));
        self.parts.extend([ids, second].into_iter().filter(|part| !part.is_empty()));
    }

    fn isolate(&mut self, id: AlertId) -> &mut Isolated {
        if self.isolated.len() >= MAX_ISOLATED {
            self.isolated.retain(|_, isolated| !isolated.is_rejected);
        }

        let accepted_before = self.accepted_batches;
        let new = Isolated { attempts: 0, accepted_before, due: None, is_rejected: false };
        self.isolated.entry(id).or_insert(new)
    }

    /// Records a failed batch. Returns the alert to reject, if any, and whether it was rejected
    /// before.
    pub(super) fn record_failure(
        &mut self,
        ids: Vec<AlertId>,
        kind: FailureKind,
        now: Instant,
    ) -> Option<(AlertId, bool)> {
        self.failures = self.failures.saturating_add(u32::from(kind == FailureKind::Retryable));
        if self.failures > THROTTLE_AFTER {
            self.throttled_until = Some(now + THROTTLE_INTERVAL);
        }

        let [id] = ids[..] else {
            self.split(ids);
            return None;
        };

        let is_trusted = self.distrusted_until.is_none_or(|until| until <= now);
        let accepted_batches = self.accepted_batches;
        let isolated = self.isolate(id);
        isolated.attempts += 1;

        // A rejection loses the page, so the alert must have failed while others got through.
        let is_culprit = isolated.attempts >= MAX_ATTEMPTS
            && accepted_batches > isolated.accepted_before
            && is_trusted;
        if kind == FailureKind::Permanent || is_culprit {
            isolated.due = None;
            return Some((id, std::mem::replace(&mut isolated.is_rejected, true)));
        }

        isolated.due = Some(now + RETRY_BACKOFF.delay(isolated.attempts - 1, 0.5));
        None
    }

    /// Stops bisecting. Returns all suspects that are not rejected, for the caller to requeue.
    pub(super) fn reset(&mut self) -> Vec<AlertId> {
        let isolated =
            self.isolated.extract_if(.., |_, isolated| !isolated.is_rejected).map(|(id, _)| id);
        self.parts.drain(..).flatten().chain(isolated).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::FailureKind::{Permanent, Retryable};
    use super::*;

    /// Simulates an Alertmanager that fails every request with an alert in `bad`, for at most 2000
    /// requests. Returns the rejected IDs, the accepted IDs and the number of requests.
    fn simulate(bad: &[u64], count: u64, kind: FailureKind) -> (Vec<u64>, Vec<u64>, usize) {
        let (mut bisector, mut now) = (Bisector::default(), Instant::now());
        let (mut rejected, mut accepted, mut requests) = (Vec::new(), Vec::new(), 0);
        let mut batch = Some((0..count).map(AlertId).collect::<Vec<_>>());
        while let Some(ids) = batch.filter(|_| requests < 2000) {
            requests += 1;
            if ids.iter().any(|id| bad.contains(&id.0)) {
                rejected.extend(bisector.record_failure(ids, kind, now).map(|(id, _)| id.0));
            } else {
                accepted.extend(ids.iter().map(|id| id.0));
                bisector.record_success(&ids, now);
            }
            now = bisector.next_due().filter(|_| bisector.parts.is_empty()).unwrap_or(now).max(now);
            batch = bisector.next(now);
        }
        accepted.sort_unstable();
        rejected.sort_unstable();
        (rejected, accepted, requests)
    }

    #[tokio::test]
    async fn bad_alerts_are_rejected_and_the_others_delivered() {
        for kind in [Permanent, Retryable] {
            let (rejected, accepted, requests) = simulate(&[100, 200], 256, kind);
            assert_eq!((rejected, accepted.len()), (vec![100, 200], 254));
            assert!(requests < 45, "{requests}");
        }
    }

    #[tokio::test]
    async fn nothing_is_rejected_if_every_request_fails() {
        let all: Vec<u64> = (0..256).collect();
        assert_eq!(simulate(&all, 256, Retryable).0, Vec::<u64>::new());
        assert_eq!(simulate(&[0], 1, Retryable).0, Vec::<u64>::new());
    }

    #[tokio::test]
    async fn random_failures_suspend_rejections() {
        let (mut bisector, now) = (Bisector::default(), Instant::now());
        for id in [1, 2] {
            assert_eq!(bisector.record_failure(vec![AlertId(id)], Retryable, now), None);
        }
        bisector.record_success(&[AlertId(1)], now);
        for _ in 0..20 {
            assert_eq!(bisector.record_failure(vec![AlertId(2)], Retryable, now), None);
        }
        assert_eq!(
            bisector.record_failure(vec![AlertId(2)], Retryable, now + DISTRUST_PERIOD),
            Some((AlertId(2), false))
        );
    }

    #[tokio::test]
    async fn a_flood_of_rejections_does_not_displace_an_alert_that_awaits_its_retry() {
        let (mut bisector, now) = (Bisector::default(), Instant::now());
        bisector.record_failure(vec![AlertId(0)], Retryable, now);
        for id in (1..).take(MAX_ISOLATED) {
            bisector.record_failure(vec![AlertId(id)], Permanent, now);
        }
        assert_eq!(bisector.next(now + RETRY_BACKOFF.max), Some(vec![AlertId(0)]));
    }
}
