//! Cluster membership and failure detection, as a pure state machine.
//!
//! The protocol is SWIM (Das, Gupta and Motivala, 2002) with the Lifeguard extensions (Dadgar,
//! Phillips and Currey, 2018), in memberlist's wire format. Every message about a node, and every
//! local timeout, becomes a *claim*. One precedence rule decides whether a claim is news. News
//! updates the roster and is gossiped on.

mod claim;
mod config;
mod detector;
mod outbox;
mod output;
mod protocol;
mod roster;
#[cfg(test)]
mod tests;
mod ticker;

pub use config::Config;
pub use output::{Counters, Event, Output};
pub use protocol::Membership;
