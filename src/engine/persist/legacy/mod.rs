//! The readers of old journal versions. The *journal* is the engine's state on disk: a snapshot,
//! and a record of each input since. An upgrade must read it whole, or it would repeat pages and
//! leave incidents open.
//!
//! A version without a module needs no conversion, because the fields that it lacks have defaults:
//!
//! | Version | Lacks |
//! |---|---|
//! | 4 | The scheduler. Each group retried alone, and a waiting request was not checked against new silences. |
//! | 6 | Failing pagers, the starts of deadlines, and the direct path |
//! | 7 | The counts of failed requests, and the pager at which an alert is overdue, so it is overdue at all |
//! | 8 | Alerts that are kept beyond their timeout |
//! | 10, 11 | Only fields with defaults |
//!
//! Old records are replayed under today's rules. `requests` finds what their successes belong to,
//! and [`correct`] removes what today's rules must not conclude from them.

pub(super) mod requests;
pub(crate) mod v1;
pub(crate) mod v12;
pub(crate) mod v13;
pub(crate) mod v2;
pub(crate) mod v3;
pub(crate) mod v5;
pub(crate) mod v9;

use crate::engine::engine::Engine;

/// The last version that did not record whether an Alertmanager ran for an event's whole timeout.
const WITHOUT_EVENT_TIMEOUTS: u8 = 8;

/// Follows each snapshot and record of an older `version`, so that an upgrade pages for nothing that
/// is long over.
pub(super) fn correct(engine: &mut Engine, version: u8) {
    if version <= v3::VERSION {
        v3::forget_firings(engine);
    }
    if version <= WITHOUT_EVENT_TIMEOUTS {
        engine.ledger.forget_events(|_slot| true);
    }
    if version <= v9::VERSION {
        v9::forget_misses_and_repeats(engine);
    }
    if version <= v13::VERSION {
        v13::forget_untracked_firings(engine);
        v13::forget_ended_misses(engine);
    }
}
