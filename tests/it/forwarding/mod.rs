//! Discovering Alertmanagers, and forwarding alerts to them.

mod connections;
mod discovery;
mod events;
mod eventual_state;
mod kubernetes;
mod late;
mod local_routes;
mod real_peers;
mod sending;
mod sigv4;
mod tenants;
pub(crate) mod transport;
mod twin;
