//! `targets.json` in the data directory, which keeps across restarts which targets have served
//! API v2.

use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::watch;

use super::state_files::replace_file;
use crate::forward::KnownTargets;
use crate::journal::with_disk_timeout;

const FILE_NAME: &str = "targets.json";
const MAX_FILE_BYTES: u64 = 16 << 20;
const DISK_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Reads the file, and writes it after each change until the sender is dropped.
pub(crate) async fn open(storage: &Path) -> watch::Sender<KnownTargets> {
    let path = storage.join(FILE_NAME);
    let (sender, receiver) = watch::channel(load(path.clone()).await);
    tokio::spawn(save_changes(path, receiver));
    sender
}

async fn load(path: PathBuf) -> KnownTargets {
    let read = move || {
        let file = BufReader::new(File::open(path)?.take(MAX_FILE_BYTES));
        io::Result::Ok(serde_json::from_reader(file)?)
    };
    let read = tokio::task::spawn_blocking(move || {
        with_disk_timeout(DISK_TIMEOUT, read)?.ok_or(ErrorKind::TimedOut)?
    });
    read.await.unwrap_or_else(|error| Err(error.into())).unwrap_or_else(|err| {
        if err.kind() != ErrorKind::NotFound {
            tracing::warn!(
                component = "notifier",
                file = FILE_NAME,
                %err,
                "Cannot read which targets have served API v2; treating every target as new"
            );
        }
        KnownTargets::default()
    })
}

async fn save_changes(path: PathBuf, mut targets: watch::Receiver<KnownTargets>) {
    let mut is_failing = false;
    while targets.changed().await.is_ok() {
        let (path, bytes) = (path.clone(), serde_json::to_vec(&*targets.borrow_and_update()));
        let write = tokio::task::spawn_blocking(move || replace_file(&path, &bytes?));
        let Err(err) = write.await.unwrap_or_else(|error| Err(error.into())) else {
            is_failing = false;
            continue;
        };
        if !std::mem::replace(&mut is_failing, true) {
            tracing::warn!(
                component = "notifier",
                file = FILE_NAME,
                %err,
                "Cannot record which targets have served API v2; retrying"
            );
        }
        // The targets may never change again.
        tokio::time::sleep(RETRY_DELAY).await;
        targets.mark_changed();
    }
}
