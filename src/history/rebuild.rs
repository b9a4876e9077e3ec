//! Replays the journal through a separate engine. This rebuilds a lost history, and `tocsin replay`
//! uses it for its self-check.
//!
//! A rebuilt history lacks the receivers' responses, client addresses, outages, relabeling results
//! and older configurations' line numbers. An alert that a message left out counts as notified.

use std::io::{self, BufReader};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::engine::{Engine, ReportLevel, StoreLimits, is_current_record};
use crate::journal::{Disk, Epoch};
use crate::model::Timestamp;

/// How much larger alerts are in memory than in a snapshot.
const SNAPSHOT_EXPANSION: u64 = 16;

/// Replays the journal in `storage`, starting at or before `since`, and returns the replayed
/// periods.
///
/// After each record, `on_record` takes the engine's reports and returns whether to continue.
/// It skips unreadable parts, the records of older versions, and periods in which the alerts took more
/// than `max_bytes`.
pub fn replay_journal(
    storage: &Path,
    since: Timestamp,
    max_bytes: usize,
    mut on_record: impl FnMut(&mut Engine) -> bool,
) -> io::Result<Vec<RangeInclusive<Timestamp>>> {
    let since =
        SystemTime::UNIX_EPOCH + Duration::from_secs(since.unix_seconds().try_into().unwrap_or(0));
    let disk = Disk::in_storage(storage);

    let mut replayed = Vec::new();
    let mut wants_more = true;
    for stretch in Epoch::all(&disk)?.iter().filter(|stretch| stretch.written >= since) {
        if !wants_more {
            break;
        }
        let Some(mut engine) = restore(stretch, max_bytes) else { continue };
        engine.set_report_level(ReportLevel::Changes);
        let mut from = engine.ran_until();

        // A running tocsin may delete a file in the meantime. Replay then skips the rest of it.
        drop(stretch.records(|record| {
            if !is_current_record(record) || engine.replay(record).is_err() {
                return false;
            }
            if from.is_zero() {
                from = engine.ran_until();
            }
            wants_more = on_record(&mut engine);
            wants_more && engine.alerts().bytes() <= max_bytes
        }));

        if !engine.ran_until().is_zero() {
            replayed.push(from..=engine.ran_until());
        }
    }
    Ok(replayed)
}

fn restore(stretch: &Epoch<'_>, max_bytes: usize) -> Option<Engine> {
    match stretch.snapshot().ok()? {
        None => Some(Engine::new(StoreLimits::default())),
        Some(_) if stretch.snapshot_bytes > max_bytes as u64 / SNAPSHOT_EXPANSION => None,
        Some(snapshot) => Engine::restore(StoreLimits::default(), BufReader::new(snapshot)).ok(),
    }
}
