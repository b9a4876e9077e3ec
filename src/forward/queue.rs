//! The bounded FIFO of one Alertmanager. Pure: time comes in as an argument.
//!
//! It holds the numbers of alerts, each once, in the order first queued: the states are read from the store when a
//! batch is sent, so what waits here never grows old. With distinct alerts this is Prometheus's queue: a full one loses
//! its oldest. What is lost from the queue is still owed: the queue is then *behind*, and the store is asked for the
//! rest once the queue is empty.

use std::collections::VecDeque;

use crate::model::{AlertId, HashedMap, Owed, Timestamp};

/// The queue of one Alertmanager.
#[derive(Debug)]
pub struct Queue {
    /// Each with the time since when it waits.
    ids: VecDeque<(AlertId, Timestamp)>,
    queued: HashedMap<()>,
    /// Since when the oldest of the last batch has waited.
    taken_since: Option<Timestamp>,
    capacity: usize,
    behind: bool,
}

impl Queue {
    /// An empty queue of `capacity` alerts (at least one).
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

    /// How many alerts are queued.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Whether nothing is queued.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ids.is_empty()
    }

    /// Whether this alert is queued.
    #[must_use]
    pub fn contains(&self, id: AlertId) -> bool {
        self.queued.contains_key(&id.0)
    }

    /// How many alerts fit.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.capacity
    }

    /// Whether more may be owed than is queued.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.behind
    }

    /// Notes whether more may be owed than is queued.
    pub fn set_behind(&mut self, behind: bool) {
        self.behind = behind;
    }

    /// Since when the front has waited.
    #[must_use]
    pub fn oldest(&self) -> Option<Timestamp> {
        self.ids.front().map(|(_, since)| *since)
    }

    /// Since when the oldest alert of the last batch has waited.
    #[must_use]
    pub fn taken_since(&self) -> Option<Timestamp> {
        self.taken_since
    }

    /// Queues alerts in order (Prometheus's `add`); says how many left a full queue for the store.
    pub fn push(&mut self, ids: &[AlertId], now: Timestamp) -> usize {
        let mut left = 0;
        for id in ids {
            if self.queued.insert(id.0, ()).is_some() {
                continue;
            }
            if self.ids.len() >= self.capacity {
                self.pop();
                left += 1;
            }
            self.ids.push_back((*id, now));
        }
        self.behind |= left > 0;
        left
    }

    /// Takes up to `max` alerts from the front.
    pub fn next_batch(&mut self, max: usize) -> Vec<AlertId> {
        self.taken_since = self.oldest();
        std::iter::from_fn(|| self.pop()).take(max).collect()
    }

    /// Puts back to the front what could not be sent; what does not fit is left to the store.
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
            self.queued.insert(id.0, ());
            self.ids.push_front((*id, since));
        }
    }

    /// Takes what the store says is owed, in front of what is queued. What does not fit is left to the store.
    pub fn fill(&mut self, owed: &Owed, now: Timestamp) {
        let queued = std::mem::take(&mut self.ids);
        self.queued.clear();
        self.behind = owed.more;
        self.push(&owed.ids, now);
        for (id, since) in queued {
            if self.ids.len() >= self.capacity {
                self.behind = true;
                return;
            }
            if self.queued.insert(id.0, ()).is_none() {
                self.ids.push_back((id, since));
            }
        }
    }

    /// Forgets what is queued.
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
    fn what_could_not_be_sent_has_waited_all_the_time() {
        let (mut queue, at) = (Queue::new(10), |seconds| Timestamp::from_unix(seconds, 0));
        queue.push(&ids(0..2), at(1));
        for seconds in 2..4 {
            let batch = queue.next_batch(10);
            queue.put_back(&batch, at(seconds));
            assert_eq!(queue.oldest(), Some(at(1)));
        }
    }

    /// The queue of TestHandlerQueuing.
    #[test]
    fn a_full_queue_loses_its_oldest_and_says_so() {
        let mut queue = Queue::new(30);
        for batch in 0..3 {
            assert_eq!(queue.push(&ids(batch * 10..batch * 10 + 10), Timestamp::ZERO), 0);
        }
        assert!(!queue.is_behind());
        assert_eq!(queue.push(&ids(30..40), Timestamp::ZERO), 10);
        assert!(queue.is_behind());
        assert_eq!(queue.next_batch(15), ids(10..25));
        assert_eq!(queue.next_batch(100), ids(25..40));
    }

    proptest! {
        /// Whatever happens, an alert is queued once, the capacity is kept, and what was lost is known to be.
        #[test]
        fn nothing_is_queued_twice_or_lost_in_silence(steps in prop::collection::vec((0..4_u8, 0..40_u64, 1..9_u64), 0..60)) {
            let mut queue = Queue::new(12);
            let (mut owed, mut out) = (BTreeSet::new(), Vec::new());
            for (deed, from, count) in steps {
                let range = ids(from..from + count);
                match deed {
                    0 | 1 => {
                        owed.extend(range.iter().copied());
                        queue.push(&range, Timestamp::ZERO);
                    }
                    2 => {
                        out = queue.next_batch(count as usize);
                        out.iter().for_each(|id| { owed.remove(id); });
                    }
                    _ => {
                        owed.extend(out.iter().copied());
                        queue.put_back(&std::mem::take(&mut out), Timestamp::ZERO);
                    }
                }
                let queued: Vec<AlertId> = queue.ids.iter().map(|(id, _)| *id).collect();
                let distinct: BTreeSet<AlertId> = queued.iter().copied().collect();
                prop_assert_eq!(queued.len(), distinct.len());
                prop_assert!(queue.len() <= 12);
                prop_assert!(queue.is_behind() || distinct == owed);
            }
        }
    }
}
