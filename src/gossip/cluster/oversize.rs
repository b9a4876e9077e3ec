//! Sends changes that are too large for UDP to every peer over TCP, one at a time per state.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::{Cluster, DialId, Now, Output, Purpose};
use crate::gossip::state::StateKey;
use crate::gossip::wire::StreamMessage;

/// Queue limit per state. Further changes are dropped and counted; a later push/pull delivers them.
const MAX_QUEUED: usize = 200;

#[derive(Debug, Default)]
pub(super) struct Oversize {
    waiting: VecDeque<Bytes>,
    in_flight: BTreeSet<DialId>,
    started: Duration,
}

impl Cluster {
    pub(super) fn send_oversize(&mut self, now: Now, key: StateKey, part: Bytes) {
        let queue = self.oversize.entry(key).or_default();
        if queue.waiting.len() >= MAX_QUEUED {
            self.state_counters(key).oversize_dropped += 1;
            tracing::debug!(component = "cluster", key = %key, "oversize gossip channel full");
            return;
        }
        queue.waiting.push_back(part);
        self.next_oversize(now, key);
    }

    fn next_oversize(&mut self, now: Now, key: StateKey) {
        let queue = self.oversize.entry(key).or_default();
        if !queue.in_flight.is_empty() {
            return;
        }
        let Some(part) = queue.waiting.pop_front() else { return };
        queue.started = now.elapsed;
        for to in self.peer_addrs() {
            let id = self.dial(to, StreamMessage::User(part.clone()), Purpose::Oversize { key });
            self.oversize.entry(key).or_default().in_flight.insert(id);
            self.state_counters(key).oversize_sent += 1;
            self.counters.oversize_updates_sent += 1;
            self.counters.oversize_update_bytes_sent += part.len() as u64;
        }
    }

    pub(super) fn oversize_done(
        &mut self,
        now: Now,
        id: DialId,
        key: StateKey,
        failure: Option<String>,
    ) {
        if let Some(err) = failure {
            self.state_counters(key).oversize_failed += 1;
            tracing::debug!(component = "cluster", key = %key, err, "failed to send reliable");
        }
        let queue = self.oversize.entry(key).or_default();
        queue.in_flight.remove(&id);
        if queue.in_flight.is_empty() {
            let after = now.elapsed.saturating_sub(queue.started);
            self.outputs.push_back(Output::OversizeSent { key, after });
            self.next_oversize(now, key);
        }
    }

    /// Sends the next chunk of a state that did not fit in one push/pull.
    pub(super) fn next_chunk(&mut self) {
        if self.chunk_in_flight {
            return;
        }
        if let Some((to, part)) = self.chunks.pop_front() {
            self.chunk_in_flight = true;
            self.dial(to, StreamMessage::User(part), Purpose::Chunk);
        }
    }
}
