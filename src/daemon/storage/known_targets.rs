//! `targets.json` in the data directory, which keeps across restarts which targets have served
//! API v2.

use std::path::Path;

use tokio::sync::watch;

use super::json_file::JsonFile;
use crate::forward::KnownTargets;

/// Reads the file, and writes it after each change until the sender is dropped.
pub(crate) async fn open(storage: &Path) -> watch::Sender<KnownTargets> {
    let content = "the list of targets that have served API v2";
    let file = JsonFile::new(storage.join("targets.json"), "notifier", content);
    let known = file.load("treating every target as new").await;
    let (sender, receiver) = watch::channel(known.unwrap_or_default());
    tokio::spawn(file.save_changes(receiver));
    sender
}
