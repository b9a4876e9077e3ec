//! Local delivery: aggregation groups, their timers and flushes, and the notification log.
//!
//! `LocalDelivery` owns the state, and several files extend it, one subject each. Suppose that an
//! alert fires at 03:00, with Alertmanager's default timers:
//!
//! 1. `grouping` adds it to a group, and `schedule` sets that group's *tick* to 03:00:30.
//! 2. `due` fires the timer, and `tick` starts a *flush* with a copy of the group's alerts, the
//!    `batch`.
//! 3. `pipeline` drops the muted alerts. The flush then has one *run* for each integration of the
//!    receiver, which asks `receipts` whether there is anything new to send.
//! 4. `scheduler` decides when the run's request starts, and `outbox` hands it to the caller.
//! 5. The response arrives through `inputs`, and the notification is logged in `nflog`.
//!
//! Alertmanager has none of the following, and each has a module of its own: `backup`,
//! `escalation`, `firing`, `orphans` (alerts that a reload has moved) and `receipts` (what an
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
pub(super) mod incident_key;
mod inputs;
pub(crate) mod last_notification;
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
