//! From the journal to the engine that it describes.

use std::io::BufReader;

use anyhow::Context as _;

use crate::engine::{DecodeError, Detail, Engine, Loader, StoreLimits};
use crate::journal::{Files, Journal, Options, Recovery};
use crate::model::Timestamp;

/// How many records that cannot be read are named in the log.
const NAMED: u64 = 10;

/// What the last run has left.
pub struct Recovered {
    pub engine: Engine,
    pub journal: Journal,
    /// The history ends before the snapshot: it has to read what it lacks from older parts of the journal.
    pub(super) history_is_behind: bool,
}

/// Restores the engine from the last good snapshot and replays the records since. What is damaged is skipped,
/// logged and counted; a journal of which nothing can be read is set aside. Neither prevents a start. What was decided
/// after `recorded_until` waits in the engine as reports, if the records have all of it: the history lacks it.
pub fn recover(
    files: impl Files,
    options: Options,
    limits: &StoreLimits,
    recorded_until: Option<Timestamp>,
) -> anyhow::Result<Recovered> {
    let mut recovery =
        Journal::recover(files, options).context("cannot open the journal (--storage.path)")?;
    let mut replay = Replay { recorded_until, ..Replay::default() };
    let loader = match replay.load(&mut recovery, limits) {
        Ok(loader) => loader,
        Err(reason) => {
            recovery.give_up(&reason);
            Loader::new(limits.clone())
        }
    };
    let has_migrated = loader.has_migrated();
    let mut engine = loader.finish();
    engine.report_after(Timestamp::ZERO);
    let (journal, recovered) = recovery.finish().context("cannot start the journal")?;
    if has_migrated {
        tracing::info!(component = "journal", "Journal migrated from an older format");
        journal.want_snapshot();
    }
    tracing::info!(
        component = "journal",
        alerts = engine.alerts().len(),
        records = recovered.records,
        missing = recovered.missing,
        unreadable = replay.unreadable,
        skipped = replay.skipped,
        "Journal recovered"
    );
    Ok(Recovered { engine, journal, history_is_behind: replay.recorded_until.is_none() })
}

/// Counts what was lost on the way.
#[derive(Default)]
struct Replay {
    recorded_until: Option<Timestamp>,
    unreadable: u64,
    skipped: usize,
}

impl Replay {
    /// The engine that the journal describes, or why it cannot be read: a newer version wrote it, or nothing in it is
    /// good.
    fn load(&mut self, recovery: &mut Recovery, limits: &StoreLimits) -> Result<Loader, String> {
        let mut first_error = None;
        let restored = restore(recovery, limits, &mut first_error)?;
        let mut is_read = restored.is_some();
        let mut loader = restored.unwrap_or_else(|| Loader::new(limits.clone()));
        let engine = loader.engine();
        self.recorded_until.take_if(|until| *until < engine.ran_until());
        if let Some(at) = self.recorded_until {
            engine.report(Detail::Changes);
            engine.report_after(at);
        }
        while let Some((position, record)) = recovery.next_record() {
            match loader.replay(record) {
                Ok(replayed) => {
                    self.skipped += replayed.skipped;
                    is_read = true;
                }
                Err(error @ DecodeError::Version(_)) => {
                    return Err(format!("record {position} {error}"));
                }
                Err(error) => {
                    recovery.reject_record();
                    self.unreadable += 1;
                    if self.unreadable <= NAMED {
                        tracing::error!(component = "journal", %position, err = %error, "Cannot read a record of the journal");
                    }
                    first_error.get_or_insert_with(|| format!("record {position} {error}"));
                }
            }
        }
        first_error.filter(|_| !is_read).map_or(Ok(loader), Err)
    }
}

/// The engine of the newest snapshot that can be read.
fn restore(
    recovery: &mut Recovery,
    limits: &StoreLimits,
    first_error: &mut Option<String>,
) -> Result<Option<Loader>, String> {
    while let Some(reader) = recovery.snapshot() {
        let reason = match Loader::restore(limits.clone(), BufReader::new(reader)) {
            Ok(loader) => return Ok(Some(loader)),
            Err(error @ DecodeError::Version(_)) => return Err(format!("its snapshot {error}")),
            Err(error) => format!("its snapshot {error}"),
        };
        recovery.reject_snapshot(&reason);
        first_error.get_or_insert(reason);
    }
    Ok(None)
}
