//! Journal version 9 is a subset of version 10. It has no origins, and does not keep an event
//! firing until its page has arrived.
//!
//! An alert's *origin* says whether a rule engine resends it. One that is not resent is an *event*,
//! such as a cron job's. The upgrade derives both from the stored alerts, and must not page for
//! anything that was already over.

use crate::engine::engine::Engine;
use crate::engine::store::origin::Origins;

pub(in crate::engine) const VERSION: u8 = 9;

/// Adds what a snapshot of this or an older version lacks.
pub(in crate::engine) fn upgrade(engine: &mut Engine) {
    let polled = &engine.delivery.direct;
    Origins { polled, switches: &engine.limits.switches }.classify_all(&mut engine.alerts);

    if engine.delivery.needs.is_some() {
        for stored in engine.alerts.iter() {
            engine.backup.awaited.record_push(stored);
        }
    }
}

/// This version raised no `PagesMissed`, tocsin's alert about lost pages. Nor did it record when
/// the Alertmanagers were done with a repeated event. Both are forgotten, or the upgrade would page
/// for them.
pub(super) fn forget_misses_and_repeats(engine: &mut Engine) {
    engine.backup.missed.candidates.clear();

    let is_repeated = |slot| engine.alerts.at(slot).is_some_and(|it| it.newest != it.changed);
    engine.ledger.forget_events(is_repeated);
}
