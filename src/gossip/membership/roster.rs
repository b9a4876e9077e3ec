//! The known nodes, and when their states expire.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::claim::{Claim, Node, State};
use super::config::Config;

/// How long a node is still remembered after the last gossip to it, so that its reply finds it.
const FORGET_DELAY: Duration = Duration::from_secs(1);

/// Lifeguard's suspicion timeout, which shrinks as independent accusers confirm the suspicion.
#[derive(Debug, Clone, Copy)]
pub(super) struct SuspicionTimeout {
    min_ms: f64,
    max_ms: f64,
    /// How many confirmations bring the timeout down to the minimum.
    confirmations_needed: usize,
}

impl SuspicionTimeout {
    pub(super) fn new(config: &Config, nodes: usize) -> Self {
        let intervals = f64::from(config.suspicion_multiplier) * (nodes as f64).log10().max(1.0);
        let min_ms = (intervals * config.probe_interval.as_millis() as f64).floor();
        let wanted = config.suspicion_multiplier.saturating_sub(2) as usize;
        Self {
            min_ms,
            max_ms: min_ms * f64::from(config.suspicion_max_multiplier),
            // Neither the suspect nor the first accuser can confirm.
            confirmations_needed: if nodes >= wanted + 2 { wanted } else { 0 },
        }
    }

    pub(super) fn after(self, confirmations: usize) -> Duration {
        let ms = if confirmations < self.confirmations_needed {
            let progress =
                (confirmations as f64).ln_1p() / (self.confirmations_needed as f64).ln_1p();
            self.max_ms - progress * (self.max_ms - self.min_ms)
        } else {
            self.min_ms
        };
        Duration::from_millis(ms as u64)
    }
}

#[derive(Debug)]
struct Record {
    node: Node,
    /// When the claim behind `node` was accepted.
    since: Duration,
    /// When a suspect is declared dead, or a node that is gone is forgotten.
    expires: Option<Duration>,
    /// For a suspect: the first accuser and those that confirmed.
    accusers: Vec<String>,
    timeout: SuspicionTimeout,
}

#[derive(Debug)]
pub(super) struct Roster {
    own_name: Arc<str>,
    records: BTreeMap<Arc<str>, Record>,
    /// An index of [`Record::expires`].
    expiries: BTreeSet<(Duration, Arc<str>)>,
}

impl Roster {
    pub(super) fn new(own_name: Arc<str>) -> Self {
        Self { own_name, records: BTreeMap::new(), expiries: BTreeSet::new() }
    }

    pub(super) fn own_name(&self) -> &Arc<str> {
        &self.own_name
    }

    pub(super) fn len(&self) -> usize {
        self.records.len()
    }

    pub(super) fn get(&self, name: &str) -> Option<&Node> {
        self.records.get(name).map(|record| &record.node)
    }

    /// All nodes in name order, including this one.
    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.records.values().map(|record| &record.node)
    }

    pub(super) fn members(&self) -> impl Iterator<Item = &Node> {
        self.nodes().filter(|node| node.state.is_member())
    }

    pub(super) fn other_members(&self) -> impl Iterator<Item = &Node> {
        self.members().filter(|node| node.name != self.own_name)
    }

    /// The other members that are not suspected.
    pub(super) fn healthy_peers(&self) -> impl Iterator<Item = &Node> {
        self.other_members().filter(|node| node.state == State::Alive)
    }

    /// The other members, and nodes that died recently and may still refute that.
    pub(super) fn gossip_targets(
        &self,
        now: Duration,
        config: &Config,
    ) -> impl Iterator<Item = &Node> {
        let recently_dead = self.records.values().filter(move |record| {
            record.node.state == State::Dead && now <= record.since + config.dead_node_retention
        });
        self.other_members().chain(recently_dead.map(|record| &record.node))
    }

    /// The node at `addr`. After a restart under a new name there are two, and the live one wins.
    pub(super) fn at(&self, addr: SocketAddr) -> Option<&Node> {
        self.nodes().filter(|node| node.addr == addr).min_by_key(|node| node.state)
    }

    /// Records `claim` as the truth, and returns what it replaces.
    pub(super) fn insert(&mut self, now: Duration, claim: Claim, config: &Config) -> Option<Node> {
        let Claim { node, from } = claim;
        let previous = self.remove(&node.name);
        let timeout = SuspicionTimeout::new(config, self.len() + 1);
        let lifetime = match node.state {
            State::Suspect => Some(timeout.after(0)),
            State::Dead | State::Left if node.name != self.own_name => {
                Some(config.dead_node_retention + FORGET_DELAY)
            }
            _ => None,
        };
        let expires = lifetime.map(|lifetime| now + lifetime);
        self.put(Record { node, since: now, expires, accusers: vec![from], timeout });
        previous.map(|record| record.node)
    }

    /// Counts a claim that repeats a suspicion. Returns true if it shortened the timeout.
    pub(super) fn confirm(&mut self, now: Duration, claim: &Claim) -> bool {
        let is_news = self.records.get(&claim.node.name).is_some_and(|record| {
            record.node.state == State::Suspect
                && record.accusers.len() <= record.timeout.confirmations_needed
                && !record.accusers.contains(&claim.from)
        });
        if is_news && let Some(mut record) = self.remove(&claim.node.name) {
            record.expires =
                Some(now.max(record.since + record.timeout.after(record.accusers.len())));
            record.accusers.push(claim.from.clone());
            self.put(record);
        }
        is_news
    }

    pub(super) fn forget(&mut self, name: &str) {
        self.remove(name);
    }

    pub(super) fn next_expiry(&self) -> Option<Duration> {
        self.expiries.first().map(|(at, _)| *at)
    }

    /// Takes the next node whose state has expired. The caller must replace or forget it.
    pub(super) fn pop_expired(&mut self, now: Duration) -> Option<Node> {
        self.next_expiry().filter(|at| *at <= now)?;
        let (_, name) = self.expiries.pop_first()?;
        self.get(&name).cloned()
    }

    fn put(&mut self, record: Record) {
        self.expiries.extend(record.expires.map(|at| (at, Arc::clone(&record.node.name))));
        self.records.insert(Arc::clone(&record.node.name), record);
    }

    fn remove(&mut self, name: &str) -> Option<Record> {
        let (name, record) = self.records.remove_entry(name)?;
        if let Some(at) = record.expires {
            self.expiries.remove(&(at, name));
        }
        Some(record)
    }
}
