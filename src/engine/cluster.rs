//! This instance's position in the cluster.

use serde::{Deserialize, Serialize};

/// Where we stand in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// Our place among the peers, sorted by name: how many are to notify before us.
    pub position: u32,
    /// Whether the cluster has settled; until then nobody is notified.
    pub settled: bool,
}

impl Default for Cluster {
    /// No cluster: the first place, settled.
    fn default() -> Self {
        Self { position: 0, settled: true }
    }
}
