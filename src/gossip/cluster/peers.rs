//! Joins configured peers and reconnects to failed ones.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use super::{Cluster, Now, Purpose};

/// Why a join is attempted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinReason {
    /// At startup.
    Start,
    /// The peer had failed.
    Reconnect,
    /// A configured name resolved to an address that is not in the cluster.
    Refresh,
}

/// Limit on remembered failed peers. Beyond it, the oldest is forgotten.
const MAX_FAILED_PEERS: usize = 1024;

/// Unreachable peers, and when each failed.
#[derive(Debug, Default)]
pub(super) struct FailedPeers {
    since: BTreeMap<SocketAddr, Duration>,
}

impl FailedPeers {
    pub(super) fn failed(&mut self, addr: SocketAddr, now: Duration) {
        self.since.insert(addr, now);
        if self.since.len() > MAX_FAILED_PEERS
            && let Some(oldest) =
                self.since.iter().min_by_key(|(_, since)| **since).map(|(addr, _)| *addr)
        {
            self.since.remove(&oldest);
        }
    }

    pub(super) fn joined(&mut self, addr: SocketAddr) {
        self.since.remove(&addr);
    }

    pub(super) fn len(&self) -> usize {
        self.since.len()
    }
}

impl Cluster {
    /// Joins `addrs`, the resolved [`super::Options::peers`]. Unreachable ones are retried.
    pub fn join(&mut self, now: Now, addrs: &[SocketAddr]) {
        let addrs: BTreeSet<SocketAddr> =
            addrs.iter().copied().filter(|addr| !self.is_own(*addr)).collect();
        for addr in addrs {
            let known = self.peer_addrs().contains(&addr);
            if !known {
                self.failed.failed(addr, now.elapsed);
            }
            self.join_one(addr, JoinReason::Start);
        }
    }

    /// Joins the resolved addresses that are not in the cluster yet.
    pub fn handle_resolved(&mut self, addrs: &[SocketAddr]) {
        let members: BTreeSet<SocketAddr> = self.peer_addrs().into_iter().collect();
        let unknown: BTreeSet<SocketAddr> = addrs
            .iter()
            .copied()
            .filter(|addr| !members.contains(addr) && !self.is_own(*addr))
            .collect();
        for addr in unknown {
            self.join_one(addr, JoinReason::Refresh);
        }
    }

    pub(super) fn forget_failed_peers(&mut self, now: Now) {
        let timeout = self.options.reconnect_timeout;
        if !timeout.is_zero() {
            self.failed.since.retain(|_, since| now.elapsed.saturating_sub(*since) <= timeout);
        }
    }

    pub(super) fn reconnect(&mut self, now: Now) {
        self.forget_failed_peers(now);
        let failed: Vec<SocketAddr> = self.failed.since.keys().copied().collect();
        for addr in failed {
            self.join_one(addr, JoinReason::Reconnect);
        }
    }

    fn join_one(&mut self, addr: SocketAddr, reason: JoinReason) {
        if self.members.node(self.members.name()).is_some_and(|node| !node.state.is_member()) {
            return;
        }
        let in_flight = self.dials.values().any(
            |purpose| matches!(purpose, Purpose::Exchange { to, join: Some(_) } if *to == addr),
        );
        if !in_flight {
            self.exchange(addr, Some(reason));
        }
    }

    fn is_own(&self, addr: SocketAddr) -> bool {
        addr == self.members.addr()
    }

    pub(super) fn joined(&mut self, to: SocketAddr, reason: JoinReason, failure: Option<&String>) {
        let counters = &mut self.counters;
        match (reason, failure) {
            (JoinReason::Start, None) => {
                tracing::info!(component = "cluster", peer = %to, "joined cluster")
            }
            (JoinReason::Start, Some(err)) => {
                tracing::warn!(
                    component = "cluster",
                    peer = %to,
                    err,
                    "could not join peer; retrying"
                );
            }
            (JoinReason::Reconnect, None) => counters.reconnections += 1,
            (JoinReason::Reconnect, Some(err)) => {
                counters.reconnections_failed += 1;
                tracing::debug!(
                    component = "cluster",
                    peer = %to,
                    err,
                    "reconnecting to peer failed"
                );
            }
            (JoinReason::Refresh, None) => counters.refresh_joins += 1,
            (JoinReason::Refresh, Some(err)) => {
                counters.refresh_joins_failed += 1;
                tracing::warn!(
                    component = "cluster",
                    peer = %to,
                    err,
                    "joining a resolved peer failed"
                );
            }
        }
    }
}
