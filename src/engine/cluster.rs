//! This instance's position in the cluster.
//!
//! As in Alertmanager, each peer waits for those before it, and then skips what they have sent. A
//! cluster has *settled* once its number of peers has stopped changing after startup.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cluster {
    /// The index among the peers sorted by name, which is the number of peers that notify first.
    pub position: u32,
    /// No notification is sent until the cluster has settled.
    pub settled: bool,
}

impl Default for Cluster {
    /// A single instance.
    fn default() -> Self {
        Self { position: 0, settled: true }
    }
}
