//! The bounded queue of one Alertmanager, and the one order in which it is sent alerts. Pure: time
//! is an argument.
//!
//! The queue is FIFO within each [`Urgency`]. Otherwise a new alert would wait behind thousands of
//! resends at a slow Alertmanager, and a resolve would take the place of its alert's earlier resend.
//!
//! It holds each alert ID once. States are read from the store when a batch is sent, so nothing in
//! the queue goes stale. An alert that does not fit displaces a less urgent one, or stays pending in
//! the store. The queue is then *behind*: it takes only alerts that are more urgent than those in the
//! store, and is filled before any less urgent one is sent. Evicting the oldest, as Prometheus does,
//! would evict the same alerts at every resend.

use std::collections::VecDeque;

use crate::model::{AlertId, HashedMap, PendingAlerts, Timestamp, Urgency};

const ORDER: [Urgency; 4] = [Urgency::Firing, Urgency::Resolve, Urgency::Resend, Urgency::Retry];

#[derive(Debug, Clone, Copy)]
enum End {
    Front,
    Back,
}

#[derive(Debug, Default)]
pub struct Queue {
    /// For each urgency, the IDs with the time when they were queued.
    lanes: [VecDeque<(AlertId, Timestamp)>; ORDER.len()],
    queued: HashedMap<Urgency>,
    /// The last batch, and when its oldest alert was queued.
    taken: Vec<(AlertId, Urgency)>,
    taken_since: Option<Timestamp>,
    /// The last resend that was taken.
    turn: AlertId,
    capacity: usize,
    /// The most urgent kind of alert that may be only in the store.
    behind: Option<Urgency>,
}

impl Queue {
    /// Creates a queue for `capacity` alerts, at least one.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self { capacity: capacity.max(1), ..Self::default() }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.queued.len()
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
        self.behind.is_some()
    }

    /// Notes that an alert of this urgency is only in the store.
    pub fn leave(&mut self, urgency: Urgency) {
        self.behind = Some(self.behind.map_or(urgency, |behind| behind.min(urgency)));
    }

    /// The urgency of the next alert.
    #[must_use]
    pub fn front(&self) -> Option<Urgency> {
        ORDER.into_iter().find(|urgency| !self.lanes[*urgency as usize].is_empty())
    }

    /// Whether the next alert is in the store.
    #[must_use]
    pub fn needs_fill(&self) -> bool {
        self.behind.is_some_and(|behind| self.front().is_none_or(|front| behind < front))
    }

    /// When the oldest alert was queued.
    #[must_use]
    pub fn oldest(&self) -> Option<Timestamp> {
        self.lanes.iter().filter_map(|lane| Some(lane.front()?.1)).min()
    }

    /// When the oldest alert of the last batch was queued.
    #[must_use]
    pub fn taken_since(&self) -> Option<Timestamp> {
        self.taken_since
    }

    /// Appends alerts in order, like Prometheus's `add`. Returns how many were left in the store.
    pub fn push(&mut self, alerts: &[(AlertId, Urgency)], now: Timestamp) -> usize {
        self.insert(alerts.iter().map(|(id, urgency)| (*id, *urgency, now)), End::Back)
    }

    /// Queues alerts, or moves them up if they have become more urgent. Returns how many were left
    /// in the store.
    fn insert(
        &mut self,
        alerts: impl Iterator<Item = (AlertId, Urgency, Timestamp)>,
        end: End,
    ) -> usize {
        let (mut left, mut has_moved) = (0, false);
        for (id, urgency, since) in alerts {
            let is_next = matches!(end, End::Front) || self.behind.is_none_or(|it| urgency < it);
            match self.queued.get(&id.0) {
                Some(queued) if *queued <= urgency => continue,
                Some(_) => has_moved = true,
                None if is_next && self.len() < self.capacity => {}
                None => {
                    left += 1;
                    if !is_next || !self.displace(urgency) {
                        self.leave(urgency);
                        continue;
                    }
                }
            }

            self.queued.insert(id.0, urgency);
            match end {
                End::Front => self.lanes[urgency as usize].push_front((id, since)),
                End::Back => self.lanes[urgency as usize].push_back((id, since)),
            }
        }

        // Once for all, because finding an alert's old place takes a scan.
        if has_moved {
            for (lane, urgency) in self.lanes.iter_mut().zip(ORDER) {
                lane.retain(|(id, _)| self.queued.get(&id.0) == Some(&urgency));
            }
        }
        left
    }

    /// Leaves the last alert in the store, if it is less urgent than `urgency`.
    fn displace(&mut self, urgency: Urgency) -> bool {
        for last in ORDER.into_iter().rev().take_while(|last| *last > urgency) {
            while let Some((id, _)) = self.lanes[last as usize].pop_back() {
                if self.queued.get(&id.0) == Some(&last) {
                    self.queued.remove(&id.0);
                    self.leave(last);
                    return true;
                }
            }
        }
        false
    }

    /// Takes up to `max` alerts from the front. Retries share no request with other alerts, because
    /// one of them may have caused the timeout.
    pub fn next_batch(&mut self, max: usize) -> Vec<AlertId> {
        self.taken.clear();
        self.taken_since = None;

        for urgency in ORDER.into_iter().filter(|it| self.behind.is_none_or(|last| *it <= last)) {
            if urgency == Urgency::Retry && !self.taken.is_empty() {
                break;
            }
            let lane = &mut self.lanes[urgency as usize];
            for (id, since) in lane.drain(..lane.len().min(max - self.taken.len())) {
                self.queued.remove(&id.0);
                self.taken.push((id, urgency));
                self.taken_since = Some(self.taken_since.map_or(since, |it| it.min(since)));
            }
        }

        if let Some((id, Urgency::Resend)) = self.taken.last() {
            self.turn = *id;
        }
        self.taken.iter().map(|(id, _)| *id).collect()
    }

    /// Returns unsent alerts to the front. One from an earlier batch may be a new firing.
    pub fn put_back(&mut self, ids: &[AlertId], now: Timestamp) {
        if ids.is_empty() {
            return;
        }

        let since = self.taken_since.map_or(now, |since| since.min(now));
        let taken = HashedMap::from_iter(self.taken.iter().map(|(id, urgency)| (id.0, *urgency)));
        let urgency = |id: &AlertId| taken.get(&id.0).copied().unwrap_or(Urgency::Firing);
        self.insert(ids.iter().rev().map(|id| (*id, urgency(id), since)), End::Front);
    }

    /// Queues the alerts of a request that has timed out behind all others.
    pub fn retry_later(&mut self, ids: &[AlertId], now: Timestamp) {
        let since = self.taken_since.unwrap_or(now);
        self.insert(ids.iter().map(|id| (*id, Urgency::Retry, since)), End::Back);
    }

    /// Requests no longer time out. The next fill gives the retries their own urgency again.
    pub fn end_retries(&mut self) {
        let retries = std::mem::take(&mut self.lanes[Urgency::Retry as usize]);
        self.insert(retries.into_iter().map(|(id, at)| (id, Urgency::Resend, at)), End::Back);
    }

    /// The store is asked for the backlog. Alerts that are pushed meanwhile are queued, because its
    /// response may lack them. Returns the last resend that was taken.
    pub fn begin_fill(&mut self) -> AlertId {
        self.behind = None;
        self.turn
    }

    /// Inserts the store's backlog ahead of the queued alerts of the same urgency.
    pub fn fill(&mut self, backlog: &PendingAlerts, now: Timestamp) {
        let (since, behind) = (self.oldest().unwrap_or(now), self.behind.take());
        let (lanes, queued) = (std::mem::take(&mut self.lanes), std::mem::take(&mut self.queued));

        let is_retry = |id: &AlertId| queued.get(&id.0) == Some(&Urgency::Retry);
        let fetched = backlog.alerts.iter().filter(|(id, _)| !is_retry(id));
        self.insert(fetched.map(|(id, urgency)| (*id, *urgency, since)), End::Back);
        for (lane, urgency) in lanes.into_iter().zip(ORDER) {
            self.insert(lane.into_iter().map(|(id, at)| (id, urgency, at)), End::Back);
        }

        behind.into_iter().chain(backlog.left).for_each(|urgency| self.leave(urgency));
    }

    pub fn clear(&mut self) {
        *self = Self::new(self.capacity);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn alerts(range: std::ops::Range<u64>, urgency: Urgency) -> Vec<(AlertId, Urgency)> {
        range.map(|id| (AlertId(id), urgency)).collect()
    }

    #[test]
    fn put_back_keeps_the_original_queue_time() {
        let (mut queue, at) = (Queue::new(10), |seconds| Timestamp::from_unix(seconds, 0));
        queue.push(&alerts(0..2, Urgency::Resend), at(1));
        for seconds in 2..4 {
            let batch = queue.next_batch(10);
            queue.put_back(&batch, at(seconds));
            assert_eq!(queue.oldest(), Some(at(1)));
        }
    }

    #[test]
    fn a_full_queue_takes_only_more_urgent_alerts_until_it_is_refilled() {
        let (mut queue, now) = (Queue::new(4), Timestamp::ZERO);
        assert_eq!(queue.push(&alerts(0..6, Urgency::Resend), now), 2);
        assert_eq!(queue.push(&alerts(9..10, Urgency::Firing), now), 1);
        assert_eq!(queue.next_batch(3), [9, 0, 1].map(AlertId));
        assert_eq!(queue.push(&alerts(0..1, Urgency::Resend), now), 1);
        assert_eq!(queue.next_batch(3), [AlertId(2)]);
        assert!(queue.needs_fill());
    }

    proptest! {
        #[test]
        fn no_alert_is_lost_duplicated_or_overtaken_by_a_less_urgent_one(
            steps in prop::collection::vec((0..6_usize, 0..40_u64, 1..9_u64), 0..60),
        ) {
            let (mut queue, now) = (Queue::new(12), Timestamp::ZERO);
            let mut store: BTreeMap<AlertId, Urgency> = BTreeMap::new();
            for (action, from, count) in steps {
                if action < 3 {
                    let pushed = alerts(from..from + count, ORDER[action]);
                    for (id, urgency) in &pushed {
                        store.insert(*id, *store.get(id).unwrap_or(urgency).min(urgency));
                    }
                    queue.push(&pushed, now);
                    continue;
                }

                if queue.needs_fill() {
                    queue.begin_fill();
                    let mut due = Vec::from_iter(store.clone());
                    due.sort_by_key(|(_, urgency)| *urgency);
                    let left = due.get(12).map(|(_, urgency)| *urgency);
                    due.truncate(12);
                    queue.fill(&PendingAlerts { alerts: due, left, held: None }, now);
                }
                prop_assert!(queue.len() <= 12);
                prop_assert_eq!(queue.lanes.iter().map(VecDeque::len).sum::<usize>(), queue.len());

                let batch = queue.next_batch(count as usize);
                prop_assert_eq!(batch.is_empty(), store.is_empty());
                if action == 3 {
                    queue.put_back(&batch, now);
                    continue;
                }
                let last = batch.iter().map(|id| store.remove(id).unwrap()).max();
                prop_assert!(store.values().all(|waiting| Some(*waiting) >= last));
            }
        }
    }
}
