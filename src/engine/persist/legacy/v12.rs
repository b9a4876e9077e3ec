//! Converts the forwarding state of journal version 12 and older.
//!
//! tocsin follows each firing until an Alertmanager has *flushed* it, and each resolve until the
//! incident is closed. Version 12 followed no resolve, so an upgrade assumes that every forwarded
//! firing has an open incident. Otherwise an Alertmanager that restarts just then would never get
//! its resolve.
//!
//! Version 12 also had one state for a firing and for the timeout of an *event*, which is an alert
//! that no rule engine resends. And only a backup or local routes checked whether an alert that
//! timed out had really ended.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::engine::Engine;
use crate::engine::forwarding::late::state;
use crate::engine::forwarding::ledger::state::EventTimeout;
use crate::engine::persist::ledger_snapshot;
use crate::model::{AlertId, Change, Destination, Timestamp};

pub(in crate::engine) const VERSION: u8 = 12;

#[derive(Clone, Copy, Deserialize)]
pub(in crate::engine) enum FlushState {
    Unsent,
    /// Since when, until when, and whether it was on time.
    Shown(serde::de::IgnoredAny, Timestamp, bool),
}

#[derive(Deserialize)]
pub(in crate::engine) enum LateStep {
    Switch(bool),
    Expose(Destination, Vec<(AlertId, FlushState)>),
    GiveUp(Destination, Vec<AlertId>),
    Finish(Destination, Vec<AlertId>),
}

#[derive(Deserialize)]
pub(in crate::engine) struct StoredDestination {
    late_at: Timestamp,
    /// Each with whether its timeout is tracked, and with its start if it may be late.
    unseen: BTreeMap<AlertId, (FlushState, bool, Option<Timestamp>)>,
}

impl From<FlushState> for state::FlushState {
    fn from(old: FlushState) -> Self {
        match old {
            FlushState::Unsent => Self::Unsent,
            FlushState::Shown(_, until, true) => Self::OnTime { until },
            FlushState::Shown(_, until, false) => Self::Delayed { until },
        }
    }
}

impl From<LateStep> for state::LateStep {
    fn from(old: LateStep) -> Self {
        match old {
            LateStep::Switch(is_on) => Self::Switch(is_on),
            LateStep::Expose(at, all) => {
                Self::Set(at, all.into_iter().map(|(id, it)| (id, it.into())).collect())
            }
            LateStep::GiveUp(at, ids) => Self::GiveUp(at, ids),
            LateStep::Finish(at, ids) => Self::Finish(at, ids),
        }
    }
}

impl From<StoredDestination> for ledger_snapshot::StoredDestination {
    fn from(old: StoredDestination) -> Self {
        let mut new = Self { late_at: old.late_at, ..Self::default() };
        for (id, (flush_state, has_timeout, fired_at)) in old.unseen {
            match flush_state {
                FlushState::Unsent if has_timeout => new.timeouts.insert(id, EventTimeout::Unsent),
                FlushState::Shown(_, timeout, _) if has_timeout => {
                    new.timeouts.insert(id, EventTimeout::Until(timeout))
                }
                _ => None,
            };
            new.unflushed.extend(fired_at.map(|fired_at| {
                (id, state::Unflushed { fired_at, flush_state: flush_state.into() })
            }));
        }
        new
    }
}

/// Adds what a snapshot of this or an older version lacks. Any stored firing may have an open incident.
pub(in crate::engine) fn upgrade(engine: &mut Engine) {
    for state in engine.ledger.destinations_mut() {
        for (slot, _) in engine.alerts.slots() {
            let progress = state.progress_mut(slot);
            if progress.has_accepted_firing() || progress.is_pending(Change::Firing) {
                progress.open();
            }
        }
    }

    if engine.delivery.held_timeouts().is_none() {
        engine.delivery.timeouts = Timeouts::new(&engine.alerts);
    }
}
