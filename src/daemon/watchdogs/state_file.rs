//! `watchdogs.json` in the data directory, which keeps the watched Watchdogs across restarts.

use std::path::Path;

use tokio::sync::watch;

use super::Record;
use crate::daemon::storage::json_file::JsonFile;

fn file(storage: &Path) -> JsonFile {
    JsonFile::new(storage.join("watchdogs.json"), "watchdogs", "the list of Watchdogs")
}

pub(crate) async fn load(storage: &Path) -> Vec<Record> {
    let consequence = "a rule engine that has already stopped goes unnoticed";
    file(storage).load(consequence).await.unwrap_or_default()
}

/// Keeps the file up to date, until the engine task has stopped.
pub(crate) fn save_changes(
    storage: &Path,
    records: watch::Receiver<Vec<Record>>,
) -> impl Future<Output = ()> + use<> {
    file(storage).save_changes(records)
}
