//! Says in the log with which files and how many Alertmanagers we run, and when there is none to take the alerts. That is no
//! reason to be not ready: whoever took the pod out of service for it would lose the alerts that wait here.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;

use super::reload::Reloader;
use crate::model::Destination;

/// How often we look whether there is one, and how long discovery has at a start.
const INTERVAL: Duration = Duration::from_secs(10);
/// How much later than the first one the others may be found.
const COMPLETE: Duration = Duration::from_secs(1);

/// What a start is said to run with.
pub(super) struct Start {
    pub(super) files: Vec<PathBuf>,
    pub(super) storage: PathBuf,
}

/// Says with what we run; then, when there is no Alertmanager, and when there is one again. Never ends.
pub(super) async fn watch(
    start: Start,
    reloader: Reloader,
    mut active: watch::Receiver<Vec<Destination>>,
) {
    let forwards = reloader.status().forwards;
    if forwards {
        let found = async { drop(active.wait_for(|active| !active.is_empty()).await) };
        if tokio::time::timeout(INTERVAL, found).await.is_ok() {
            tokio::time::sleep(COMPLETE).await;
        }
    }
    let files: Vec<String> = start.files.iter().map(|file| file.display().to_string()).collect();
    let alertmanagers = forwards.then(|| active.borrow().len());
    tracing::info!(files = files.join(", "), storage = %start.storage.display(), alertmanagers, "Running");

    let mut is_said = false;
    loop {
        let is_so = reloader.status().forwards && active.borrow().is_empty();
        match (is_said, is_so) {
            (false, true) => tracing::warn!(
                component = "notifier",
                "No Alertmanager is discovered: alerts are accepted and wait for one"
            ),
            (true, false) => tracing::info!(component = "notifier", "Alertmanagers are discovered"),
            _ => {}
        }
        is_said = is_so;
        tokio::time::sleep(INTERVAL).await;
    }
}
