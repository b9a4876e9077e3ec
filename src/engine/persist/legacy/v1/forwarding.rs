//! Converts what version 1 had pending for each Alertmanager.
//!
//! Version 1 forgot an Alertmanager that discovery lost, and sent every stored alert to the next
//! one that appeared. The *ledger*, which tracks forwarding in later versions, instead keeps the
//! pending firings and resolves of an item of `alerting.alertmanagers` that has discovered no
//! Alertmanager.
//!
//! A *destination* is one Alertmanager, and its *balance* counts what is pending for it.

use std::collections::VecDeque;

use super::snapshot::State;
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::RecordedOutcome;
use crate::engine::forwarding::ledger::progress::Progress;
use crate::engine::persist::codec::VERSION;
use crate::engine::persist::snapshot::Snapshot;
use crate::model::{Balance, Change, ChangeOutcome, Destination, Sequence, Timestamp};

/// Version 1 flags.
const V1_FIRING: u8 = 1;
const V1_RESOLVED: u8 = 2;
const V1_ACCEPTED: u8 = 4;
const V1_DROPPED: u8 = 64;

/// Moves the alerts and destinations into a current snapshot without local delivery.
pub(super) fn take_store(state: &mut State) -> Snapshot {
    let mut alerts = std::mem::take(&mut state.alerts);
    let mut destinations = std::mem::take(&mut state.destinations);
    // There were Alertmanagers, but none is discovered: whichever appears inherits these changes.
    if destinations.is_empty() && state.gone.accepted > 0 {
        destinations.push((
            Destination { set: [0; 16], url: "".into() },
            false,
            Balance::default(),
        ));
        for (stored, flags) in &mut alerts {
            flags.push(if stored.phase == Change::Firing { V1_FIRING } else { V1_RESOLVED });
        }
    }

    let mut converted = Vec::new();
    for (stored, flags) in alerts {
        let mut progress = Vec::new();
        for (flags, (_, is_drained, balance)) in flags.iter().zip(&mut destinations) {
            if stored.phase == Change::Firing && *flags & V1_RESOLVED != 0 {
                // The resolve before this firing. Only the latest state is sent.
                balance.outcomes[usize::from(ChangeOutcome::Superseded.index())] += 1;
                balance.pending = balance.pending.saturating_sub(1);
                balance.accepted = balance.pending + balance.outcomes.iter().sum::<u64>();
            }
            progress.push(convert_flags(*flags, stored.phase, *is_drained));
        }
        converted.push((stored, progress));
    }

    let updated = converted.iter().map(|(stored, _)| stored.alert.updated_at);
    Snapshot {
        version: VERSION,
        swept_at: state.swept_at,
        polled_at: updated.fold(state.swept_at, Timestamp::max),
        next_id: state.next_id,
        sequence: Sequence(state.sequence),
        gone: state.gone,
        destinations: destinations
            .into_iter()
            .map(|(destination, _, balance)| (destination, balance))
            .collect(),
        rejected: VecDeque::new(),
        alerts: converted,
        delivery: Vec::new(),
    }
}

/// A drained destination missed the latest changes, so it is not known to have accepted anything.
fn convert_flags(flags: u8, phase: Change, is_drained: bool) -> Progress {
    let mut progress = Progress::default();
    if flags & V1_DROPPED != 0 {
        return progress;
    }

    let pending = if phase == Change::Firing { V1_FIRING } else { V1_RESOLVED };
    progress.set_pending(phase, flags & pending != 0);
    if flags & V1_ACCEPTED != 0 && !progress.is_pending(Change::Firing) {
        progress.on_delivered(Change::Firing);
    }
    if is_drained {
        progress.withdraw_acceptance();
    }
    progress
}

pub(super) fn set_destinations(engine: &mut Engine, now: Timestamp, mut active: Vec<Destination>) {
    let known = engine.ledger.balances().map(|(known, _)| known);
    let lost = known
        .filter(|known| !active.iter().any(|new| new.set == known.set || new.url == known.url));
    let lost = lost.filter(|lost| !lost.url.is_empty() || active.is_empty());
    let undiscovered: Vec<_> =
        lost.map(|lost| Destination { set: lost.set, url: "".into() }).collect();
    active.extend(undiscovered);
    engine.ledger.set_destinations(now, &active, &engine.alerts);
}

pub(super) fn record_outcome(
    engine: &mut Engine,
    destination: &Destination,
    recorded: RecordedOutcome,
) {
    if recorded.change == Change::Resolved && recorded.outcome != ChangeOutcome::Superseded {
        // In version 1 a resolve superseded a pending firing without a record.
        let is_resolved = engine
            .alerts
            .get_by_id(recorded.id)
            .is_some_and(|alert| alert.phase == Change::Resolved);
        if !is_resolved {
            return;
        }
        let firing = RecordedOutcome {
            change: Change::Firing,
            outcome: ChangeOutcome::Superseded,
            ..recorded
        };
        engine.ledger.record_outcome(destination, &firing, &engine.alerts);
    }
    engine.ledger.record_outcome(destination, &recorded, &engine.alerts);
}
