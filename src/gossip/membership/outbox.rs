//! Everything that leaves the state machine: outputs, and the messages that wait to be gossiped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

use super::claim::{Claim, Feature, Node, State};
use super::config::Config;
use super::output::{Counters, Event, Output};
use super::roster::Roster;
use crate::gossip::wire::{
    COMPOUND_OVERHEAD, Message, PACKET_SIZE, PART_OVERHEAD, encode_packets, label_overhead,
};

pub(super) const MAX_QUEUED_PAYLOADS: usize = 4096;
/// A type byte and a CRC-32.
const CRC_OVERHEAD: usize = 5;

/// Sending order: the least often sent first, and among those the newest.
type Rank = (u32, Reverse<u64>);

/// Encoded messages, at most one per key, that are each sent a limited number of times.
#[derive(Debug, Default)]
struct Backlog<K> {
    messages: BTreeMap<Rank, (K, Vec<u8>)>,
    ranks: BTreeMap<K, Rank>,
    inserted: u64,
}

impl<K: Ord + Clone> Backlog<K> {
    fn insert(&mut self, key: K, message: Vec<u8>) {
        self.remove(&key);
        self.inserted += 1;
        self.put((0, Reverse(self.inserted)), key, message);
    }

    fn put(&mut self, rank: Rank, key: K, message: Vec<u8>) {
        self.ranks.insert(key.clone(), rank);
        self.messages.insert(rank, (key, message));
    }

    fn remove(&mut self, key: &K) {
        if let Some(rank) = self.ranks.remove(key) {
            self.messages.remove(&rank);
        }
    }

    /// Returns the messages that fit into `space`, reduces it, and counts one send for each.
    fn take(&mut self, space: &mut usize, max_sends: u32) -> Vec<Vec<u8>> {
        let fitting = self.messages.extract_if(.., |_, (_, message)| reserve(space, message));
        let mut taken = Vec::new();
        for ((sends, age), (key, message)) in fitting.collect::<Vec<_>>() {
            if sends + 1 < max_sends {
                self.put((sends + 1, age), key, message.clone());
            } else {
                self.ranks.remove(&key);
            }
            taken.push(message);
        }
        taken
    }
}

/// Subtracts the size of `message` in a packet from `space`, if it fits.
fn reserve(space: &mut usize, message: &[u8]) -> bool {
    space.checked_sub(message.len() + PART_OVERHEAD).inspect(|left| *space = *left).is_some()
}

/// Gossip needs a number of sends that grows with the logarithm of the cluster size.
fn max_sends(multiplier: u32, nodes: usize) -> u32 {
    multiplier.saturating_mul(nodes.max(1).ilog10() + 1)
}

#[derive(Debug, Default)]
pub(super) struct Outbox {
    pub(super) outputs: VecDeque<Output>,
    pub(super) counters: Counters,
    /// The latest news about each node.
    claims: Backlog<Arc<str>>,
    payloads: Backlog<u64>,
    payloads_dropped: u64,
}

impl Outbox {
    pub(super) fn report(&mut self, event: Event) {
        self.outputs.push_back(Output::Event(event));
    }

    pub(super) fn queue_claim(&mut self, claim: &Claim) {
        self.claims.insert(Arc::clone(&claim.node.name), claim.to_message().encode());
    }

    pub(super) fn has_claim_about(&self, name: &str) -> bool {
        self.claims.ranks.contains_key(name)
    }

    pub(super) fn forget(&mut self, name: &Arc<str>) {
        self.claims.remove(name);
        self.counters.alive_messages.remove(name);
    }

    pub(super) fn queue_payload(&mut self, payload: Bytes) {
        if self.payloads.messages.len() >= MAX_QUEUED_PAYLOADS
            && let Some((_, (most_sent, _))) = self.payloads.messages.pop_last()
        {
            self.payloads.ranks.remove(&most_sent);
            self.payloads_dropped += 1;
        }
        self.payloads.insert(self.payloads.inserted, Message::User(payload).encode());
    }

    pub(super) fn clear_payloads(&mut self) {
        self.payloads = Backlog::default();
    }

    /// How many payloads are queued, and how many were dropped because the queue was full.
    pub(super) fn payload_counts(&self) -> (usize, u64) {
        (self.payloads.messages.len(), self.payloads_dropped)
    }

    pub(super) fn has_gossip(&self) -> bool {
        !self.claims.messages.is_empty() || !self.payloads.messages.is_empty()
    }

    /// Sends `messages`, and fills the rest of the packet with gossip. Payloads go only to members.
    pub(super) fn send(
        &mut self,
        to: SocketAddr,
        messages: &[Message],
        roster: &Roster,
        config: &Config,
    ) {
        let recipient = roster.at(to);
        let mut parts: Vec<Vec<u8>> = messages.iter().map(Message::encode).collect();
        let used: usize = parts.iter().map(|part| part.len() + PART_OVERHEAD).sum();
        let overhead = label_overhead(&config.label) + CRC_OVERHEAD + COMPOUND_OVERHEAD;
        let mut space = PACKET_SIZE.saturating_sub(overhead + used);
        if recipient.is_none_or(|node| node.state != State::Left) {
            let max_sends = max_sends(config.retransmit_multiplier, roster.len());
            parts.extend(self.claims.take(&mut space, max_sends));
        }
        if recipient.is_some_and(|node| node.state.is_member()) {
            let max_sends = max_sends(config.user_retransmit_multiplier, roster.members().count());
            for payload in self.payloads.take(&mut space, max_sends) {
                self.count_payload(&payload);
                parts.push(payload);
            }
        }
        self.emit(to, recipient, &parts, config);
    }

    /// Sends one payload by itself, without using up any of its sends from the queue.
    pub(super) fn send_payload(&mut self, to: &Node, payload: Bytes, config: &Config) {
        let message = Message::User(payload).encode();
        self.count_payload(&message);
        self.emit(to.addr, Some(to), &[message], config);
    }

    fn count_payload(&mut self, message: &[u8]) {
        self.counters.user_sent += 1;
        // The type byte is not part of the payload.
        self.counters.user_sent_bytes += message.len() as u64 - 1;
    }

    fn emit(
        &mut self,
        to: SocketAddr,
        recipient: Option<&Node>,
        parts: &[Vec<u8>],
        config: &Config,
    ) {
        let with_crc = recipient.is_some_and(|node| node.supports(Feature::Crc));
        let packets = encode_packets(parts, with_crc, &config.label);
        self.outputs.extend(packets.into_iter().map(|packet| Output::Packet { to, packet }));
    }
}
