//! Rebuilds the engine from the journal at startup.

use std::io::BufReader;

use anyhow::Context as _;

use crate::engine::{DecodeError, Engine, Loader, ReportLevel, StoreLimits};
use crate::journal::{Files, Journal, Options, Recovery};
use crate::model::Timestamp;

/// How many unreadable records are logged individually.
const MAX_LOGGED_RECORDS: u64 = 10;

/// The state that the last run left.
pub struct Recovered {
    pub engine: Engine,
    pub journal: Journal,
    /// The history ends before the snapshot, so it has to catch up from older journal segments.
    pub(crate) history_is_behind: bool,
}

/// Restores the engine from the last good snapshot and replays the records after it.
///
/// Damage never prevents startup. Damaged records are skipped, logged and counted, and a journal
/// with nothing readable is set aside.
///
/// The history ends at `recorded_until`. If the replayed records reach back that far, the later
/// decisions are left in the engine as reports.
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
            recovery.set_aside_all(&reason);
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

/// Counts what recovery had to skip.
#[derive(Default)]
struct Replay {
    recorded_until: Option<Timestamp>,
    unreadable: u64,
    skipped: usize,
}

impl Replay {
    /// Replays the journal. Fails if a newer release wrote it or none of it is readable.
    fn load(&mut self, recovery: &mut Recovery, limits: &StoreLimits) -> Result<Loader, String> {
        let mut first_error = None;
        let restored = restore(recovery, limits, &mut first_error)?;
        let mut is_read = restored.is_some();
        let mut loader = restored.unwrap_or_else(|| Loader::new(limits.clone()));

        let engine = loader.engine();
        self.recorded_until.take_if(|until| *until < engine.ran_until());
        if let Some(at) = self.recorded_until {
            engine.set_report_level(ReportLevel::Changes);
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
                    if self.unreadable <= MAX_LOGGED_RECORDS {
                        tracing::error!(
                            component = "journal",
                            %position,
                            err = %error,
                            "Skipping an unreadable journal record"
                        );
                    }
                    first_error.get_or_insert_with(|| format!("record {position} {error}"));
                }
            }
        }

        first_error.filter(|_| !is_read).map_or(Ok(loader), Err)
    }
}

/// Loads the newest readable snapshot.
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
