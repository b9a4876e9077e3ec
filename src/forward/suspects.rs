//! Batches that an Alertmanager did not take, on their way to the alert that is at fault.
//!
//! Whatever is refused, the others are delivered: suspects have requests of their own, in turn with what is queued, and
//! stay suspects when they are heard again. They are halved. What is refused when it is alone is rejected: at once if the
//! answer is about the alerts; else after some attempts, and only if others were acknowledged meanwhile. Whoever takes at
//! last what it refused alone refuses at random: it is not believed for a while. A rejected alert is tried again, alone,
//! when it is heard again.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::model::AlertId;

/// How often an alert fails alone before it is rejected.
const ATTEMPTS: u32 = 5;
/// How long it waits between them.
const PAUSE: Backoff =
    Backoff { first: Duration::from_millis(500), longest: Duration::from_secs(20) };
/// How long failures of an Alertmanager say nothing about alerts after it refused one at random.
const DISTRUST: Duration = Duration::from_mins(5);

/// After this many failures in a row, suspects are retried at most once per [`THROTTLE_INTERVAL`]. It is enough to bisect
/// two full batches, and spares an Alertmanager that accepts only empty lists a flood of single alerts.
const THROTTLE_AFTER: u32 = 1024;
const THROTTLE_INTERVAL: Duration = Duration::from_millis(200);

/// Beyond so many alerts that failed alone, those that were rejected are forgotten. They are taken for new ones then.
const MOST_ALONE: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Suspects {
    parts: VecDeque<Vec<AlertId>>,
    alone: BTreeMap<AlertId, Alone>,
    /// How many batches were acknowledged.
    acknowledged: u64,
    distrusted_until: Option<Instant>,
    /// Failures since a batch was last accepted.
    failures: u32,
    throttled_until: Option<Instant>,
}

/// An alert that failed alone.
#[derive(Debug)]
struct Alone {
    attempts: u32,
    /// [`Suspects::acknowledged`] when it first failed.
    since: u64,
    /// When it is tried again; `None` until it is heard again.
    due: Option<Instant>,
    is_rejected: bool,
}

impl Suspects {
    /// The alerts that wait here.
    pub(super) fn waiting(&self) -> impl Iterator<Item = AlertId> {
        let alone = self.alone.iter().filter(|(_, alone)| alone.due.is_some()).map(|(id, _)| id);
        self.parts.iter().flatten().chain(alone).copied()
    }

    /// Takes the suspects out of a batch. Their newest states are sent from here.
    pub(super) fn screen(&mut self, mut ids: Vec<AlertId>, now: Instant) -> Vec<AlertId> {
        let parts: HashSet<AlertId> = self.parts.iter().flatten().copied().collect();
        ids.retain(|id| match self.alone.get_mut(id) {
            Some(alone) => {
                alone.due.get_or_insert(now);
                false
            }
            None => !parts.contains(id),
        });
        ids
    }

    /// Takes back what was not refused.
    pub(super) fn put_back(&mut self, ids: Vec<AlertId>, now: Instant) {
        if let [id] = ids[..]
            && let Some(alone) = self.alone.get_mut(&id)
        {
            alone.due = Some(now);
        } else if !ids.is_empty() {
            self.parts.push_front(ids);
        }
    }

    /// The next part, or alert, to try.
    pub(super) fn next(&mut self, now: Instant) -> Option<Vec<AlertId>> {
        self.throttled_until.take_if(|until| *until <= now);
        if self.throttled_until.is_some() {
            return None;
        }
        self.parts.pop_front().or_else(|| {
            let mut alone = self.alone.iter_mut();
            let (id, alone) = alone.find(|(_, alone)| alone.due.is_some_and(|due| due <= now))?;
            alone.due = None;
            Some(vec![*id])
        })
    }

    /// When the next alert is due that waits here.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.throttled_until.or_else(|| self.alone.values().filter_map(|alone| alone.due).min())
    }

    /// These were acknowledged.
    pub(super) fn acknowledged(&mut self, ids: &[AlertId], now: Instant) {
        self.acknowledged += 1;
        (self.failures, self.throttled_until) = (0, None);
        if self.forget(ids) {
            self.distrusted_until = Some(now + DISTRUST);
        }
    }

    /// These need not be sent any more. Whether one of them had failed alone without being rejected.
    pub(super) fn forget(&mut self, ids: &[AlertId]) -> bool {
        if self.alone.is_empty() {
            return false;
        }
        let removed = ids.iter().filter_map(|id| self.alone.remove(id));
        removed.fold(false, |any, alone| any | !alone.is_rejected)
    }

    /// An Alertmanager does not take these; `for_good` if its answer is about the alerts. Gives back an alert that is to
    /// be rejected, and whether it was before.
    pub(super) fn refused(
        &mut self,
        mut ids: Vec<AlertId>,
        for_good: bool,
        now: Instant,
    ) -> Option<(AlertId, bool)> {
        self.failures = self.failures.saturating_add(u32::from(!for_good));
        if self.failures > THROTTLE_AFTER {
            self.throttled_until = Some(now + THROTTLE_INTERVAL);
        }
        let [id] = ids[..] else {
            let second = ids.split_off(ids.len().div_ceil(2));
            self.parts.extend([ids, second]);
            return None;
        };
        if self.alone.len() >= MOST_ALONE {
            self.alone.retain(|_, alone| !alone.is_rejected);
        }
        let since = self.acknowledged;
        let new = Alone { attempts: 0, since, due: None, is_rejected: false };
        let alone = self.alone.entry(id).or_insert(new);
        alone.attempts += 1;
        let is_trusted = self.distrusted_until.is_none_or(|until| until <= now);
        let is_its_fault =
            alone.attempts >= ATTEMPTS && self.acknowledged > alone.since && is_trusted;
        if for_good || is_its_fault {
            alone.due = None;
            return Some((id, std::mem::replace(&mut alone.is_rejected, true)));
        }
        alone.due = Some(now + PAUSE.pause(alone.attempts - 1, 0.5));
        None
    }

    /// The Alertmanager takes nothing: all that is not rejected, to be queued again.
    pub(super) fn give_back(&mut self) -> Vec<AlertId> {
        let alone = self.alone.extract_if(.., |_, alone| !alone.is_rejected).map(|(id, _)| id);
        self.parts.drain(..).flatten().chain(alone).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays an Alertmanager that fails whatever holds one of `bad`, until nothing is left to try or it has gone on for
    /// long enough.
    fn play(bad: &[u64], count: u64, for_good: bool) -> (Vec<u64>, Vec<u64>, usize) {
        let (mut suspects, mut now) = (Suspects::default(), Instant::now());
        let (mut rejected, mut taken, mut requests) = (Vec::new(), Vec::new(), 0);
        let mut batch = Some((0..count).map(AlertId).collect::<Vec<_>>());
        while let Some(ids) = batch.filter(|_| requests < 2000) {
            requests += 1;
            if ids.iter().any(|id| bad.contains(&id.0)) {
                rejected.extend(suspects.refused(ids, for_good, now).map(|(id, _)| id.0));
            } else {
                taken.extend(ids.iter().map(|id| id.0));
                suspects.acknowledged(&ids, now);
            }
            now = suspects.next_due().filter(|_| suspects.parts.is_empty()).unwrap_or(now).max(now);
            batch = suspects.next(now);
        }
        taken.sort_unstable();
        rejected.sort_unstable();
        (rejected, taken, requests)
    }

    #[tokio::test]
    async fn the_alert_at_fault_is_found_and_the_others_pass() {
        for for_good in [true, false] {
            let (rejected, taken, requests) = play(&[100, 200], 256, for_good);
            assert_eq!((rejected, taken.len()), (vec![100, 200], 254));
            assert!(requests < 45, "{requests}");
        }
    }

    #[tokio::test]
    async fn an_alertmanager_that_takes_nothing_rejects_nothing_by_failing() {
        let all: Vec<u64> = (0..256).collect();
        assert_eq!(play(&all, 256, false).0, Vec::<u64>::new());
        assert_eq!(play(&[0], 1, false).0, Vec::<u64>::new());
    }

    #[tokio::test]
    async fn one_that_refuses_at_random_is_not_believed() {
        let (mut suspects, now) = (Suspects::default(), Instant::now());
        for id in [1, 2] {
            assert_eq!(suspects.refused(vec![AlertId(id)], false, now), None);
        }
        suspects.acknowledged(&[AlertId(1)], now);
        for _ in 0..20 {
            assert_eq!(suspects.refused(vec![AlertId(2)], false, now), None);
        }
        assert_eq!(
            suspects.refused(vec![AlertId(2)], false, now + DISTRUST),
            Some((AlertId(2), false))
        );
    }
}
