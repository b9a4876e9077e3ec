//! State replication: single changes by gossip, and full states by push/pull.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use prost::Message as _;

use super::{Cluster, DialId, JoinReason, MAX_GOSSIP_BYTES, Now, Origin, Output, Purpose};
use crate::gossip::state::{Entry, Merged, StateKey, decode_entries};
use crate::gossip::wire::{Ack, PushPull, StreamMessage};
use crate::model::clusterpb::{FullState, Part};
use crate::model::statepb::push_entry;

/// Chunk size for the part of a state that does not fit in one push/pull.
const CHUNK_BYTES: usize = 1 << 20;
/// Limit on queued chunks. The rest is sent after a later push/pull.
const MAX_QUEUED_CHUNKS: usize = 1024;

impl Cluster {
    /// Handles a message on an inbound connection. Returns the response, if any.
    pub fn handle_stream(
        &mut self,
        now: Now,
        from: SocketAddr,
        message: StreamMessage,
    ) -> Option<StreamMessage> {
        let response = match message {
            StreamMessage::PushPull(remote) => self.handle_push_pull(now, from, remote),
            StreamMessage::Ping(ping) => (ping.node.is_empty()
                || *ping.node == **self.members.name())
            .then_some(StreamMessage::Ack(Ack { payload: None, seq: ping.seq })),
            StreamMessage::User(payload) => {
                self.handle_update(now, payload);
                None
            }
            StreamMessage::Ack(_) | StreamMessage::Error(_) => None,
        };
        self.drain_membership(now);
        response
    }

    fn handle_push_pull(
        &mut self,
        now: Now,
        from: SocketAddr,
        remote: PushPull,
    ) -> Option<StreamMessage> {
        // Like Alertmanager, respond before merging, unless the local state may be stale.
        let merge_first = self.merge_first && !remote.user_state.is_empty();
        let joiner = match &remote.nodes[..] {
            [only] if remote.join => {
                crate::gossip::wire::socket_addr(&only.alive.addr, only.alive.port)
            }
            _ => None,
        };
        tracing::debug!(component = "cluster", peer = %from, join = remote.join, "push/pull");

        if merge_first {
            self.merge_push_pull(now, &remote);
            self.merge_first = false;
        }

        let (user_state, rest) = self.full_state();
        let response = PushPull { join: false, nodes: self.members.node_states(), user_state };
        self.count_full_state_sent(response.user_state.len());
        if let Some(joiner) = joiner {
            self.queue_chunks(joiner, rest);
        }

        if !merge_first {
            self.merge_push_pull(now, &remote);
        }
        Some(StreamMessage::PushPull(response))
    }

    /// Starts a push/pull with the node at `to`.
    pub(super) fn exchange(&mut self, to: SocketAddr, join: Option<JoinReason>) {
        let (user_state, rest) =
            if self.merge_first { (Bytes::new(), Vec::new()) } else { self.full_state() };
        self.count_full_state_sent(user_state.len());
        self.queue_chunks(to, rest);
        let nodes = self.members.node_states();
        let request = StreamMessage::PushPull(PushPull { join: join.is_some(), nodes, user_state });
        self.dial(to, request, Purpose::Exchange { to, join });
    }

    fn count_full_state_sent(&mut self, bytes: usize) {
        self.counters.full_states_sent += 1;
        self.counters.full_state_bytes_sent += bytes as u64;
    }

    /// Handles the result of a dial: the response if one was expected, or the error.
    pub fn handle_dialled(
        &mut self,
        now: Now,
        id: DialId,
        outcome: Result<Option<StreamMessage>, String>,
    ) {
        let Some(purpose) = self.dials.remove(&id) else { return };
        match (purpose, outcome) {
            (Purpose::TcpPing { seq }, Ok(Some(StreamMessage::Ack(ack)))) if ack.seq == seq => {
                self.members.handle_tcp_ack(seq);
            }
            (Purpose::TcpPing { .. }, _) => {}
            (Purpose::Exchange { to, join }, outcome) => {
                self.finish_exchange(now, to, join, outcome)
            }
            (Purpose::Oversize { key }, outcome) => {
                self.oversize_done(now, id, key, outcome.err());
            }
            (Purpose::Chunk, outcome) => {
                self.chunk_in_flight = false;
                if let Err(err) = outcome {
                    tracing::debug!(
                        component = "cluster",
                        err,
                        "failed to send a chunk of the state"
                    );
                }
                self.next_chunk();
            }
        }

        self.drain_membership(now);
    }

    fn finish_exchange(
        &mut self,
        now: Now,
        to: SocketAddr,
        join: Option<JoinReason>,
        outcome: Result<Option<StreamMessage>, String>,
    ) {
        let outcome = match outcome {
            Ok(Some(StreamMessage::PushPull(remote))) => {
                self.merge_push_pull(now, &remote);
                Ok(())
            }
            Ok(Some(StreamMessage::Error(text))) => {
                Err(format!("the peer could not decode the request: {text}"))
            }
            Ok(_) => {
                Err("the peer did not respond with its state; check that --cluster.label matches"
                    .to_owned())
            }
            Err(err) => Err(err),
        };

        let was_stale = outcome.is_ok() && std::mem::take(&mut self.merge_first);
        match (&outcome, join) {
            (outcome, Some(reason)) => {
                self.joined(to, reason, outcome.as_ref().err());
            }
            (Ok(()), None) => {}
            (Err(err), None) => {
                tracing::debug!(component = "cluster", peer = %to, err, "push/pull failed");
            }
        }

        if was_stale {
            // The request carried no state if it was possibly stale, so the peer needs a second
            // exchange.
            self.exchange(to, None);
        }
    }

    fn merge_push_pull(&mut self, now: Now, remote: &PushPull) {
        // A `StateReader` is no peer, so its request says nothing about how stale this node is.
        if remote.nodes.is_empty() && remote.user_state.is_empty() {
            return;
        }
        self.members.merge(now.elapsed, &remote.nodes);
        self.last_contact = Some(now.wall);
        if remote.user_state.is_empty() {
            return;
        }
        self.counters.full_states_received += 1;
        self.counters.full_state_bytes_received += remote.user_state.len() as u64;
        match FullState::decode(remote.user_state.clone()) {
            Ok(state) => {
                for part in state.parts {
                    self.merge_part(now, part);
                }
            }
            Err(err) => {
                tracing::warn!(component = "cluster", %err, "failed to decode a peer's full state");
            }
        }
    }

    /// Handles a user message from a packet or stream. It contains one `Part`.
    pub(super) fn handle_update(&mut self, now: Now, payload: Bytes) {
        self.counters.updates_received += 1;
        self.counters.update_bytes_received += payload.len() as u64;
        match Part::decode(payload) {
            Ok(part) => self.merge_part(now, part),
            Err(err) => {
                tracing::warn!(component = "cluster", %err, "failed to decode a peer's update")
            }
        }
    }

    /// Merges each entry of a part separately. Small changes are gossiped on, because their author
    /// does not reach every peer.
    fn merge_part(&mut self, now: Now, part: Part) {
        let Some(key) = StateKey::from_wire(&part.key) else {
            tracing::warn!(
                component = "cluster",
                key = part.key,
                "ignoring an unknown state from a peer"
            );
            return;
        };

        let should_relay = part.data.len() <= MAX_GOSSIP_BYTES;
        for entry in decode_entries(key, part.data) {
            let merged = match entry {
                Ok(entry) => (self.replica(key).merge(now.wall, entry.clone()), entry),
                Err(err) => {
                    self.state_counters(key).rejected += 1;
                    tracing::warn!(
                        component = "cluster",
                        key = %key,
                        %err,
                        "rejected an invalid entry from a peer"
                    );
                    continue;
                }
            };

            match merged {
                (Merged::Changed, entry) => {
                    if should_relay {
                        self.state_counters(key).propagated += 1;
                        self.broadcast(now, &entry, Origin::Remote);
                    }
                    self.outputs.push_back(Output::Changed(entry));
                }
                (Merged::Full, _) => self.state_counters(key).rejected += 1,
                (Merged::Old | Merged::Expired, _) => {}
            }
        }
    }

    /// Sends an entry to all peers. A lone node queues nothing: a joining peer gets the full state.
    pub(super) fn broadcast(&mut self, now: Now, entry: &Entry, origin: Origin) {
        if self.is_alone() {
            return;
        }
        let mut data = BytesMut::new();
        push_entry(&mut data, &entry.bytes);
        let part: Bytes =
            Part { key: entry.key.as_str().to_owned(), data: data.freeze() }.encode_to_vec().into();
        match origin {
            _ if part.len() > MAX_GOSSIP_BYTES => self.send_oversize(now, entry.key, part),
            Origin::Local => self.members.announce(part),
            Origin::Remote => self.members.broadcast(part),
        }
    }

    /// Encodes both states for a push/pull. Also returns the chunks that did not fit.
    fn full_state(&self) -> (Bytes, Vec<Bytes>) {
        let mut state = FullState::default();
        let mut rest = Vec::new();
        let mut remaining = self.options.max_full_state;
        for (key, replica) in &self.states {
            let mut encoded = replica.encode(remaining, CHUNK_BYTES).into_iter();
            let key = key.as_str().to_owned();
            let first = encoded.next().unwrap_or_default();
            remaining = remaining.saturating_sub(first.len());
            rest.extend(
                encoded.map(|data| Bytes::from(Part { key: key.clone(), data }.encode_to_vec())),
            );
            state.parts.push(Part { key, data: first });
        }
        (state.encode_to_vec().into(), rest)
    }

    fn queue_chunks(&mut self, to: SocketAddr, chunks: Vec<Bytes>) {
        if chunks.is_empty() || self.chunks.iter().any(|(waiting, _)| *waiting == to) {
            return;
        }
        self.chunks.extend(chunks.into_iter().map(|chunk| (to, chunk)));
        self.chunks.truncate(MAX_QUEUED_CHUNKS);
        self.next_chunk();
    }
}
