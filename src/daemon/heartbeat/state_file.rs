//! `expected_alerts.json` in the data directory, which keeps the last matches across restarts.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::monitor::States;
use crate::daemon::storage::state_files::replace_file;
use crate::journal::with_disk_timeout;

const FILE_NAME: &str = "expected_alerts.json";
const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads the file. If that fails, every entry counts as new.
pub(crate) async fn load(storage: &Path) -> States {
    let path = storage.join(FILE_NAME);
    let read = tokio::task::spawn_blocking(move || {
        let bytes = with_disk_timeout(DISK_TIMEOUT, move || fs::read(path))?
            .ok_or(ErrorKind::TimedOut)??;
        io::Result::Ok(serde_json::from_slice(&bytes)?)
    });
    read.await.unwrap_or_else(|error| Err(error.into())).unwrap_or_else(|err| {
        if err.kind() != ErrorKind::NotFound {
            tracing::error!(
                component = "heartbeat",
                file = FILE_NAME,
                %err,
                "Cannot read when the expected alerts last arrived; counting from this startup"
            );
        }
        States::new()
    })
}

/// Writes the file after each change, until the engine task has stopped.
pub(crate) async fn save_changes(storage: Arc<Path>, mut states: watch::Receiver<States>) {
    let mut is_failing = false;
    while states.changed().await.is_ok() {
        let bytes = serde_json::to_vec(&*states.borrow_and_update());
        let path = storage.join(FILE_NAME);
        let write = tokio::task::spawn_blocking(move || replace_file(&path, &bytes?));
        let written = write.await.unwrap_or_else(|error| Err(error.into()));
        if let Err(err) = &written
            && !is_failing
        {
            tracing::error!(
                component = "heartbeat",
                file = FILE_NAME,
                %err,
                "Cannot record when the expected alerts last arrived; a restart would lose it"
            );
        }
        is_failing = written.is_err();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file as 0.2.0 writes it. Every later release must read it.
    const STORED: &str = concat!(
        r#"{"eu":{"firstLoaded":1800000000,"lastReceived":1800000600,"missing":true,"#,
        r#""labels":{"alertname":"ExpectedAlertMissing","expected":"eu"}}}"#
    );

    #[tokio::test]
    async fn the_stored_format_round_trips() {
        let storage = tempfile::tempdir().unwrap();
        fs::write(storage.path().join(FILE_NAME), STORED).unwrap();
        assert_eq!(serde_json::to_string(&load(storage.path()).await).unwrap(), STORED);
    }
}
