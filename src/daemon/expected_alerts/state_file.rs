//! `expected_alerts.json` in the data directory, which keeps the last matches across restarts.

use std::path::Path;
use std::sync::Arc;

use tokio::sync::watch;

use super::monitor::States;
use crate::daemon::storage::json_file::JsonFile;

const FILE_NAME: &str = "expected_alerts.json";

fn file(storage: &Path) -> JsonFile {
    JsonFile::new(
        storage.join(FILE_NAME),
        "expected_alerts",
        "when the expected alerts last arrived",
    )
}

/// Reads the file. If that fails, every entry counts as new.
pub(crate) async fn load(storage: &Path) -> States {
    file(storage).load("counting from this startup").await.unwrap_or_default()
}

/// Writes the file after each change, until the engine task has stopped.
pub(crate) async fn save_changes(storage: Arc<Path>, states: watch::Receiver<States>) {
    file(&storage).save_changes(states).await;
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
        std::fs::write(storage.path().join(FILE_NAME), STORED).unwrap();
        assert_eq!(serde_json::to_string(&load(storage.path()).await).unwrap(), STORED);
    }
}
