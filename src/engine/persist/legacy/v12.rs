//! Journal version 12 has one state for a kept event and its firing, and follows no resolve. Only a
//! backup or local routes had their timeouts confirmed.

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
pub(in crate::engine) enum Exposure {
    Unsent,
    /// Since when, until when, and whether it was on time.
    Shown(serde::de::IgnoredAny, Timestamp, bool),
}

#[derive(Deserialize)]
pub(in crate::engine) enum LateStep {
    Switch(bool),
    Expose(Destination, Vec<(AlertId, Exposure)>),
    GiveUp(Destination, Vec<AlertId>),
    Finish(Destination, Vec<AlertId>),
}

#[derive(Deserialize)]
pub(in crate::engine) struct StoredDestination {
    late_at: Timestamp,
    /// Each with whether it is kept, and with its start if it may be late.
    unseen: BTreeMap<AlertId, (Exposure, bool, Option<Timestamp>)>,
}

impl From<Exposure> for state::FlushState {
    fn from(old: Exposure) -> Self {
        match old {
            Exposure::Unsent => Self::Unsent,
            Exposure::Shown(_, until, true) => Self::OnTime { until },
            Exposure::Shown(_, until, false) => Self::Delayed { until },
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
        for (id, (exposure, is_kept, fired_at)) in old.unseen {
            match exposure {
                Exposure::Unsent if is_kept => new.timeouts.insert(id, EventTimeout::Unsent),
                Exposure::Shown(_, timeout, _) if is_kept => {
                    new.timeouts.insert(id, EventTimeout::Until(timeout))
                }
                _ => None,
            };
            new.unflushed.extend(
                fired_at.map(|fired_at| {
                    (id, state::Unflushed { fired_at, flush_state: exposure.into() })
                }),
            );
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
