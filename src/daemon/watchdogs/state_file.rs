//! `watchdogs.json` in the data directory, which keeps the watched Watchdogs across restarts.

use std::path::Path;

use tokio::sync::watch;

use super::Watchdog;
use crate::daemon::storage::json_file::JsonFile;

/// Reads the file. The returned future keeps it up to date, until the sender is dropped.
pub(crate) async fn open(
    storage: &Path,
) -> (watch::Sender<Vec<Watchdog>>, impl Future<Output = ()> + use<>) {
    let file = JsonFile::new(storage.join("watchdogs.json"), "watchdogs", "the list of Watchdogs");
    let consequence = "a rule engine that has already stopped goes unnoticed";
    let (sender, changes) = watch::channel(file.load(consequence).await.unwrap_or_default());
    (sender, file.save_changes(changes))
}
