//! Local delivery: aggregation groups, their timers and flushes, and the notification log.
//!
//! `LocalDelivery` owns the state, and several files extend it, one subject each. `grouping` adds
//! alerts to groups. `due` fires their timers, and `tick` starts a flush. `flush` and `batch` hold
//! the data of a running flush, which `pipeline` advances. `scheduler` decides when its requests start.
//!
//! Alertmanager has none of the following, and each has a module of its own: `escalation`,
//! `fallback`, `firing`, `orphans` (alerts that a reload has moved) and `receipts` (what an
//! integration has been told).

pub(super) mod backup;
pub(super) mod balance;
pub(super) mod batch;
pub(super) mod dispatcher;
pub(super) mod due;
pub(super) mod escalation;
pub(super) mod firing;
pub(super) mod flush;
pub(super) mod group;
pub(super) mod grouping;
pub(super) mod inputs;
pub(super) mod last_notification;
pub(super) mod local_delivery;
pub(super) mod maintenance;
pub(super) mod marker;
pub(super) mod member;
pub(super) mod nflog;
mod orphans;
pub(super) mod outbox;
pub(super) mod pipeline;
pub(super) mod receipts;
pub(super) mod reload;
pub(super) mod restart;
pub(super) mod schedule;
pub(super) mod scheduler;
pub(super) mod silences;
pub(super) mod tick;
pub(super) mod timer;
mod waiting_resolve;
