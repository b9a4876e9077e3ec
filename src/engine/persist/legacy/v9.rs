//! Journal version 9 is a subset of version 10. It has no origins, and its backup waits for no event.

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
