//! Forwards every accepted alert to every discovered Alertmanager, like Prometheus's notifier.
//!
//! [`Manager`] is the handle, and [`Manager::run`] is the task that owns all sets, queues, backoffs
//! and requests in flight. It reaches the alert store through [`Store`] and the network through
//! [`Post`], so it depends on neither the engine nor the journal.
//!
//! A queue holds each alert ID at most once, and the alert's latest state is read from the store
//! when it is sent. The store tracks which alerts are pending for each Alertmanager.

mod alertmanager;
mod http;
mod json;
mod manager;
mod metrics;
mod post;
mod queue;
mod set;
mod store;
mod suspects;
mod target;
mod tocsin;
mod view;

pub use http::HttpPost;
pub use manager::Manager;
pub use metrics::Metrics;
#[cfg(test)]
pub use post::{Answer, PostError, PostRequest};
pub use post::{BoxFuture, Post};
pub use set::SetConfig;
pub use store::{Options, Prepared, Store};
pub use target::{alertmanagers_from_group, is_own};
pub use tocsin::{TOCSIN_ID, TOCSIN_PATH, Tocsin, leads_through, tocsin_path};
pub use view::QueueView;
