//! HA clustering: tocsin joins other tocsins, real Alertmanagers, or both, as a full peer.
//!
//! The layers, from the bottom up:
//!
//! - [`wire`]: memberlist's messages, packets and streams.
//! - [`membership`]: failure detection (SWIM with Lifeguard), as a pure state machine.
//! - [`state`]: the shared silences and notification log, and how their entries merge.
//! - [`cluster`]: state replication, reconnects, settling and peer position. Also pure.
//! - [`Peer`]: the handle to the task that adds sockets, a clock and DNS.
//! - [`StateReader`]: reads a peer's state without joining.
//!
//! This module keeps its own replica of the shared state. The engine sends its changes to
//! [`Channel::broadcast`] and receives those of peers from [`Channel::changes`]. Both merge by
//! last-writer-wins, so they converge.

mod advertise;
pub mod cluster;
mod error;
mod histograms;
pub mod membership;
mod metrics;
mod name;
mod options;
mod peer;
mod pending;
mod pull;
mod resolve;
pub mod state;
mod transport;
pub mod wire;

pub use cluster::Status;
pub use error::GossipError;
pub use histograms::Metrics;
pub use metrics::ClusterCollector;
pub use name::{fallback_name, ulid};
pub use options::{ClusterOptions, PeerContext};
#[cfg(feature = "internals")]
pub use peer::Clock;
pub use peer::{Channel, ClusterView, Peer, PeerOptions};
pub use pull::{PulledState, StateReader};
pub use state::{Entry, StateKey};
