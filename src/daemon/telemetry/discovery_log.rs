//! Logs a summary after startup, and warns while no Alertmanager is discovered.
//!
//! That condition does not fail readiness: a pod that is replaced because of it would lose its
//! queued alerts.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::watch;

use crate::daemon::reload::reloader::Reloader;
use crate::model::Destination;

/// The interval between checks, and the time that discovery gets at startup.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long to wait for more Alertmanagers after the first one is found.
const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Never returns.
pub(crate) async fn watch(
    files: Vec<PathBuf>,
    storage: PathBuf,
    reloader: Reloader,
    mut active: watch::Receiver<Vec<Destination>>,
) {
    let forwards = reloader.status().reload.forwards;
    if forwards {
        let found = async { drop(active.wait_for(|active| !active.is_empty()).await) };
        if tokio::time::timeout(CHECK_INTERVAL, found).await.is_ok() {
            tokio::time::sleep(SETTLE_TIME).await;
        }
    }
    let files: Vec<String> = files.iter().map(|file| file.display().to_string()).collect();
    let alertmanagers = forwards.then(|| active.borrow().len());
    tracing::info!(
        files = files.join(", "),
        storage = %storage.display(),
        alertmanagers,
        "Running"
    );

    let mut was_empty = false;
    loop {
        let is_empty = reloader.status().reload.forwards && active.borrow().is_empty();
        match (was_empty, is_empty) {
            (false, true) => tracing::warn!(
                component = "notifier",
                "No Alertmanager discovered; alerts are queued until one is. Check \
                 alerting.alertmanagers"
            ),
            (true, false) => tracing::info!(component = "notifier", "Alertmanagers discovered"),
            _ => {}
        }
        was_empty = is_empty;
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
