//! The bounded FIFO queue of one Alertmanager. Pure: time is an argument.
//!
//! It holds each alert ID once, in the order first queued. States are read from the store when a
//! batch is sent, so nothing in the queue goes stale. Alerts that do not fit stay pending in the
//! store. The queue is then *behind*: it takes no more alerts, and is filled from the store once it
//! is empty. Evicting the oldest, as Prometheus does, would evict the same alerts at every resend.

use std::collections::VecDeque;
use std::collections::hash_map::Entry;

use crate::model::{AlertId, HashedMap, PendingAlerts, Timestamp};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    NewFiring,
    Other,
}

#[derive(Debug)]
pub struct Queue {
    /// Each ID with the time when it was queued.
    ids: VecDeque<(AlertId, Timestamp)>,
    queued: HashedMap<Urgency>,
    /// When the oldest alert of the last batch was queued.
    taken_since: Option<Timestamp>,
    capacity: usize,
    behind: bool,
}

impl Queue {
    /// Creates a queue for `capacity` alerts, at least one.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self {
            ids: VecDeque::new(),
            queued: HashedMap::default(),
            taken_since: None,
            capacity: capacity.max(1),
            behind: false,
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    #[must_use]
    pub fn contains(&self, id: AlertId) -> bool {
        self.queued.contains_key(&id.0)
    }

    #[must_use]
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// Whether the store may have pending alerts that are not queued.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.behind
    }

    pub fn set_behind(&mut self, behind: bool) {
        self.behind = behind;
    }

    /// When the alert at the front was queued.
    #[must_use]
    pub fn oldest(&self) -> Option<Timestamp> {
        self.ids.front().map(|(_, since)| *since)
    }

    /// When the oldest alert of the last batch was queued.
    #[must_use]
    pub fn taken_since(&self) -> Option<Timestamp> {
        self.taken_since
    }

    /// Appends alerts in order, like Prometheus's `add`. Returns how many were left in the store.
    pub fn push(&mut self, ids: &[AlertId], now: Timestamp) -> usize {
        let mut left = 0;
        for id in ids {
            if !self.behind && self.append(*id, now) {
                continue;
            }
            if !self.contains(*id) {
                self.behind = true;
                left += 1;
            }
        }
        left
    }

    /// Returns false if the queue is full.
    fn append(&mut self, id: AlertId, since: Timestamp) -> bool {
        if self.ids.len() >= self.capacity {
            return false;
        }
        if let Entry::Vacant(entry) = self.queued.entry(id.0) {
            entry.insert(Urgency::Other);
            self.ids.push_back((id, since));
        }
        true
    }

    /// Notes which of the queued alerts have just begun to fire.
    pub fn mark_new_firings(&mut self, ids: &[AlertId]) {
        for id in ids {
            self.queued.entry(id.0).and_modify(|urgency| *urgency = Urgency::NewFiring);
        }
    }

    /// Moves the alerts that have just begun to fire to the front, in their order.
    pub fn put_new_firings_first(&mut self) {
        self.ids.make_contiguous().sort_by_key(|(id, _)| self.queued.get(&id.0));
    }

    /// Takes up to `max` alerts from the front.
    pub fn next_batch(&mut self, max: usize) -> Vec<AlertId> {
        self.taken_since = self.oldest();
        std::iter::from_fn(|| self.pop()).take(max).collect()
    }

    /// Returns unsent alerts to the front. Those that do not fit stay pending in the store.
    pub fn put_back(&mut self, ids: &[AlertId], now: Timestamp) {
        let since = self.taken_since.map_or(now, |since| since.min(now));
        for id in ids.iter().rev() {
            if self.queued.contains_key(&id.0) {
                continue;
            }
            if self.ids.len() >= self.capacity {
                self.behind = true;
                return;
            }
            self.queued.insert(id.0, Urgency::Other);
            self.ids.push_front((*id, since));
        }
    }

    /// Inserts the store's backlog ahead of the queued alerts. Those that do not fit stay pending
    /// in the store.
    pub fn fill(&mut self, backlog: &PendingAlerts, now: Timestamp) {
        let since = self.oldest().unwrap_or(now);
        let queued = std::mem::take(&mut self.ids);
        self.queued.clear();
        self.behind |= backlog.more;
        for (id, since) in backlog.ids.iter().map(|id| (*id, since)).chain(queued) {
            if !self.append(id, since) && !self.contains(id) {
                self.behind = true;
            }
        }
    }

    /// Moves up to `max` alerts from the front of `other` to the back, with their times. Those that do
    /// not fit stay pending in the store.
    pub fn take_from(&mut self, other: &mut Self, max: usize) {
        for (id, since) in other.ids.drain(..max.min(other.ids.len())) {
            other.queued.remove(&id.0);
            self.behind |= !self.append(id, since) && !self.contains(id);
        }
    }

    /// The number of its alerts that `other` lacks.
    #[must_use]
    pub fn count_not_in(&self, other: &Self) -> usize {
        self.ids.iter().filter(|(id, _)| !other.contains(*id)).count()
    }

    pub fn clear(&mut self) {
        self.ids.clear();
        self.queued.clear();
        self.behind = false;
    }

    fn pop(&mut self) -> Option<AlertId> {
        let (id, _) = self.ids.pop_front()?;
        self.queued.remove(&id.0);
        Some(id)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn ids(range: std::ops::Range<u64>) -> Vec<AlertId> {
        range.map(AlertId).collect()
    }

    #[test]
    fn put_back_keeps_the_original_queue_time() {
        let (mut queue, at) = (Queue::new(10), |seconds| Timestamp::from_unix(seconds, 0));
        queue.push(&ids(0..2), at(1));
        for seconds in 2..4 {
            let batch = queue.next_batch(10);
            queue.put_back(&batch, at(seconds));
            assert_eq!(queue.oldest(), Some(at(1)));
        }
    }

    #[test]
    fn a_full_queue_takes_no_alerts_until_it_is_refilled() {
        let mut queue = Queue::new(4);
        queue.push(&ids(0..4), Timestamp::ZERO);
        assert_eq!((queue.push(&ids(1..3), Timestamp::ZERO), queue.is_behind()), (0, false));
        assert_eq!((queue.push(&ids(3..7), Timestamp::ZERO), queue.is_behind()), (3, true));
        assert_eq!(queue.next_batch(3), ids(0..3));
        assert_eq!(queue.push(&ids(0..1), Timestamp::ZERO), 1);
        assert_eq!(queue.next_batch(3), ids(3..4));
    }

    proptest! {
        #[test]
        fn alerts_are_never_duplicated_or_silently_lost(steps in prop::collection::vec((0..5_u8, 0..40_u64, 1..9_u64), 0..60)) {
            let mut queue = Queue::new(12);
            let (mut backlog, mut out) = (BTreeSet::new(), Vec::new());
            for (action, from, count) in steps {
                let range = ids(from..from + count);
                match action {
                    0 | 1 => {
                        backlog.extend(range.iter().copied());
                        queue.push(&range, Timestamp::ZERO);
                    }
                    2 => {
                        out = queue.next_batch(count as usize);
                        out.iter().for_each(|id| { backlog.remove(id); });
                    }
                    3 => {
                        backlog.extend(range.iter().copied());
                        queue.fill(&PendingAlerts { ids: range, ..PendingAlerts::default() }, Timestamp::ZERO);
                    }
                    _ => {
                        backlog.extend(out.iter().copied());
                        queue.put_back(&std::mem::take(&mut out), Timestamp::ZERO);
                    }
                }
                let queued: Vec<AlertId> = queue.ids.iter().map(|(id, _)| *id).collect();
                let distinct: BTreeSet<AlertId> = queued.iter().copied().collect();
                prop_assert_eq!(queued.len(), distinct.len());
                prop_assert!(queue.len() <= 12);
                prop_assert!(queue.is_behind() || distinct == backlog);
            }
        }
    }
}
