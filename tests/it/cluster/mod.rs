//! Gossip between tocsins, and with Alertmanagers.

mod flags;
mod gossip_interop;
mod gossip_simulation;
mod ha_pair;
mod tls;
