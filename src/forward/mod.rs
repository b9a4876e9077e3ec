//! Forwards every accepted alert to every discovered Alertmanager, like Prometheus's notifier.
//!
//! This module has the queues, the requests and the retries. `src/engine/forwarding/` decides what they
//! carry: which alerts are pending, which are delivered late, and which resolves must wait. The comments
//! here call it *the store*.
//!
//! [`Manager`] is the handle, and [`Manager::run`] is the task that owns all sets, queues, backoffs
//! and requests in flight. It reaches the alert store through [`Store`] and the network through
//! [`Post`], so it runs without the engine's task and the journal.
//!
//! A queue holds each alert ID at most once, and the alert's latest state is read from the store
//! when it is sent.
//!
//! `queue.rs` has the one order in which an Alertmanager is sent its alerts. The store has the one gate
//! that holds resolves while the Alertmanager may lack a firing alert. `restart.rs`, `recovery.rs` and
//! `identity.rs` find out when that is.
//!
//! An unknown outcome is a state of its own. `unanswered.rs` handles a request that may still be
//! applied, and `identity.rs` a process that may have been replaced.

mod alertmanager;
mod bisect;
mod chain;
mod config;
mod health;
mod http;
mod identity;
mod json;
mod known_targets;
mod listing;
mod manager;
mod metrics;
mod observed;
mod post;
mod queue;
mod reader;
mod recovery;
mod restart;
mod set;
mod start_delay;
mod store;
mod target;
mod unanswered;
mod view;

pub use chain::{PeerInfo, TOCSIN_ID, TOCSIN_PATH, leads_through, tocsin_path};
pub use config::SetConfig;
#[cfg(test)]
pub use health::LastResponse;
pub use http::HttpPost;
pub use known_targets::KnownTargets;
#[cfg(test)]
pub use listing::Filter;
pub use manager::Manager;
pub use metrics::Metrics;
pub use post::{Api, BoxFuture, Post, StatusResponse};
#[cfg(test)]
pub use post::{ForwardError, Listed, PostError, PostRequest, PostResponse};
#[cfg(test)]
pub use start_delay::Dispatch;
pub use store::{Options, Prepared, Store};
pub use target::{AddressError, alertmanagers_from_group, is_own};
pub use view::QueueView;
