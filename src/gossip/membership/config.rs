//! Membership settings.

use std::time::Duration;

/// Membership settings. The defaults are the values that Alertmanager uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// How often a node is probed (`--cluster.probe-interval`).
    pub probe_interval: Duration,
    /// How long to wait for the ack of a direct ping (`--cluster.probe-timeout`).
    pub probe_timeout: Duration,
    /// How often queued messages are gossiped (`--cluster.gossip-interval`).
    pub gossip_interval: Duration,
    /// How many nodes are gossiped to per interval.
    pub gossip_nodes: usize,
    /// How often the full state is exchanged with one node (`--cluster.pushpull-interval`).
    pub push_pull_interval: Duration,
    /// The timeout for TCP requests (`--cluster.tcp-timeout`).
    pub tcp_timeout: Duration,
    /// How many nodes are asked to ping a node that does not respond.
    pub indirect_checks: usize,
    /// A membership message is sent this many times per decimal digit of the cluster size.
    pub retransmit_multiplier: u32,
    /// The same for payloads.
    pub user_retransmit_multiplier: u32,
    /// The minimum suspicion timeout for up to ten nodes, in probe intervals.
    pub suspicion_multiplier: u32,
    /// The maximum suspicion timeout, as a multiple of the minimum.
    pub suspicion_max_multiplier: u32,
    /// The upper limit of the local health score.
    pub max_health_score: u32,
    /// How long a dead node is still gossiped to. Dead and departed nodes are then forgotten.
    pub dead_node_retention: Duration,
    /// The cluster's label; empty for none (`--cluster.label`).
    pub label: String,
    /// How many nodes are remembered. Further nodes are rejected and counted.
    pub max_nodes: usize,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            probe_interval: Duration::from_secs(1),
            probe_timeout: Duration::from_millis(500),
            gossip_interval: Duration::from_millis(200),
            gossip_nodes: 3,
            push_pull_interval: Duration::from_mins(1),
            tcp_timeout: Duration::from_secs(10),
            indirect_checks: 3,
            retransmit_multiplier: 4,
            user_retransmit_multiplier: 3,
            suspicion_multiplier: 4,
            suspicion_max_multiplier: 6,
            max_health_score: 7,
            dead_node_retention: Duration::from_secs(30),
            label: String::new(),
            max_nodes: 4096,
        }
    }
}

impl Config {
    /// Applies the settings that Alertmanager derives from the number of `--cluster.peer` flags.
    #[must_use]
    pub fn for_peers(mut self, peers: usize) -> Self {
        self.gossip_nodes = (peers / 2).max(3);
        self.user_retransmit_multiplier = u32::try_from(self.gossip_nodes).unwrap_or(u32::MAX);
        self
    }
}
