//! Recovers journals that an earlier start set aside, if this release can read them.

use std::io::{self, BufReader};
use std::path::Path;
use std::time::Duration;

use crate::engine::{Engine, Loader, StoreLimits};
use crate::journal::{Epoch, Journal, SetAside};
use crate::model::Timestamp;

const SNAPSHOT_POLL: Duration = Duration::from_millis(100);

/// Merges each readable set-aside journal in `storage` into the engine, and returns those that were
/// merged. `retention` is `--data.retention`.
pub fn merge_set_aside(
    engine: &mut Engine,
    storage: &Path,
    now: Timestamp,
    retention: Duration,
) -> Vec<SetAside> {
    let mut readable = Vec::new();
    for aside in SetAside::unrecovered(storage) {
        match load(&aside, engine.limits()) {
            Ok(old) => readable.push((aside, old)),
            Err(err) => {
                let directory = aside.path().display();
                tracing::warn!(
                    component = "journal",
                    %directory,
                    %err,
                    "Cannot read a set-aside journal; it is kept"
                );
            }
        }
    }

    // The first version of an alert wins, so the newest journal goes first.
    readable.sort_by_key(|(_, old)| std::cmp::Reverse(old.ran_until()));
    for (aside, old) in &readable {
        let merged = engine.merge(old, now, retention);
        tracing::info!(
            component = "journal",
            directory = %aside.path().display(),
            alerts = merged.alerts,
            silences = merged.silences,
            log_entries = merged.log_entries,
            "Recovered a set-aside journal"
        );
    }
    readable.into_iter().map(|(aside, _)| aside).collect()
}

/// Fails on any damage: the lost part may hold the resolve of an alert or the end of a silence.
fn load(aside: &SetAside, limits: &StoreLimits) -> io::Result<Engine> {
    let files = aside.files();
    let stretch = Epoch::newest(&files)?;
    let mut loader = match stretch.snapshot()? {
        Some(snapshot) => {
            Loader::restore(limits.clone(), BufReader::new(snapshot)).map_err(io::Error::other)?
        }
        None => Loader::new(limits.clone()),
    };
    let mut error = None;
    stretch.records(|record| {
        error = loader.replay(record).err();
        error.is_none()
    })?;
    error.map_or_else(|| Ok(loader.finish()), |error| Err(io::Error::other(error)))
}

/// Marks the merged journals as recovered, once a snapshot holds their state.
pub(crate) async fn mark_recovered(merged: Vec<SetAside>, journal: Journal) {
    while !merged.is_empty() && journal.stats().snapshots == 0 {
        tokio::time::sleep(SNAPSHOT_POLL).await;
    }
    for aside in merged {
        if let Err(err) = tokio::fs::write(aside.marker(), "").await {
            let directory = aside.path().display();
            tracing::warn!(
                component = "journal",
                %directory,
                %err,
                "Cannot mark a set-aside journal as recovered; delete it"
            );
        }
    }
}
