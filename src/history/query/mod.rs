//! The read path. Each query opens its own read-only connection.

pub(super) mod activity;
pub(super) mod alert_history;
pub(super) mod alerts;
mod answers;
pub(super) mod configs;
pub(super) mod dropped;
mod export;
mod forwards;
mod gaps;
mod muted_periods;
pub(super) mod names;
pub(super) mod notification;
pub(super) mod observed;
mod older_facts;
pub(super) mod outages;
mod outcomes;
pub(super) mod paged_firings;
pub(super) mod recorded;
pub(super) mod search;
pub(super) mod shadow;
pub(super) mod stored_firing;
pub(super) mod timeline;
pub(super) mod transfer;
pub(super) mod unforwarded;
mod unnotified;
pub(super) mod upstream;
