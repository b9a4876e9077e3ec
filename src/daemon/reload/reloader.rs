//! The task that owns the coordinator. It reloads the configuration on SIGHUP, on `POST /-/reload`
//! and when a configuration, a template or a tenant's file changes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};

use crate::config::{
    AlertmanagerConfig, Config, ConfigError, Coordinator, FileWatcher, ReloadStatus,
};
use crate::daemon::clock;
use crate::daemon::host::systemd;
use crate::net::blocking::run_blocking;

const TENANT_RETRY_DELAY: Duration = Duration::from_secs(2);

const MAX_QUEUED_RELOADS: usize = 16;
/// How often the files are polled, for file systems that do not report changes.
const FILE_POLL_INTERVAL: Duration = Duration::from_secs(30);

type Request = oneshot::Sender<Result<(), String>>;

/// Requests reloads and reports the status of the last one.
#[derive(Debug, Clone)]
pub(crate) struct Reloader {
    requests: mpsc::Sender<Request>,
    status: watch::Receiver<Arc<ReloadStatus>>,
}

impl Reloader {
    /// Loads the first configuration and starts the task. Fails if the configuration is invalid.
    /// The web configuration is watched too, because no reload succeeds while it is broken.
    pub(crate) fn start(
        mut coordinator: Coordinator,
        auto_reload: bool,
        web_config_file: Option<&PathBuf>,
    ) -> Result<Self, ConfigError> {
        let watched = coordinator.paths().iter().chain(web_config_file).cloned().collect();
        let mut watcher = auto_reload.then(|| FileWatcher::new(watched, FILE_POLL_INTERVAL));
        load(&mut coordinator, watcher.as_mut())?;
        let (requests, receiver) = mpsc::channel(MAX_QUEUED_RELOADS);
        let (publish, status) = watch::channel(Arc::new(coordinator.status().clone()));
        // Reading a file can hang, so the task gets its own thread.
        let runtime = tokio::runtime::Handle::current();
        let task = run(coordinator, watcher, receiver, publish);
        tokio::task::spawn_blocking(move || runtime.block_on(task));
        Ok(Self { requests, status })
    }

    /// Reloads after any earlier requests, and returns the result.
    pub(crate) async fn reload(&self) -> Result<(), String> {
        let stopping = || "tocsin is shutting down".to_owned();
        let (reply, response) = oneshot::channel();
        self.requests.send(reply).await.map_err(|_stopped| stopping())?;
        response.await.unwrap_or_else(|_stopped| Err(stopping()))
    }

    pub(crate) fn status(&self) -> Arc<ReloadStatus> {
        Arc::clone(&self.status.borrow())
    }
}

async fn run(
    mut coordinator: Coordinator,
    mut watcher: Option<FileWatcher>,
    mut requests: mpsc::Receiver<Request>,
    publish: watch::Sender<Arc<ReloadStatus>>,
) {
    let mut hangups = signal(SignalKind::hangup()).ok();
    loop {
        let (request, changed) = tokio::select! {
            request = requests.recv() => match request {
                Some(request) => (Some(request), Vec::new()),
                None => return,
            },
            () = next_sighup(&mut hangups) => (None, Vec::new()),
            changed = changed(&mut watcher) => (None, changed),
            () = tenants_readable(Arc::clone(coordinator.current())) => (None, Vec::new()),
        };

        // The watcher is updated before the reload, so that an edit during the reload triggers
        // another one.
        if let Some(watcher) = &mut watcher {
            watcher.mark_read();
        }
        let result = reload(&mut coordinator, watcher.as_mut(), &changed);
        publish.send_replace(Arc::new(coordinator.status().clone()));

        if let Some(request) = request {
            // The client may have gone.
            drop(request.send(result));
        }
    }
}

/// Returns once the tenants' files can be read, if one could not at startup. Its entry's alerts wait for that.
async fn tenants_readable(config: Arc<Config>) {
    let Some(err) = config.tenant_error() else { return std::future::pending().await };
    tracing::error!(
        component = "configuration",
        err,
        "An entry's alerts wait until its tenant's file can be read"
    );
    loop {
        tokio::time::sleep(TENANT_RETRY_DELAY).await;
        let mut entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        if run_blocking(|| entries.all(AlertmanagerConfig::has_readable_tenant)) {
            return;
        }
    }
}

/// Watches the files that a rejected configuration names too: the fix may be in one of them.
fn load(
    coordinator: &mut Coordinator,
    watcher: Option<&mut FileWatcher>,
) -> Result<(), ConfigError> {
    coordinator.reload_with(clock::now(), |config| {
        let Some(watcher) = watcher else { return };
        watcher.set_referenced(config.tenant_files());
        if config.alertmanager.is_some() {
            watcher
                .set_patterns(&Vec::from_iter(config.roots().flat_map(|it| it.templates.clone())));
        }
    })
}

fn reload(
    coordinator: &mut Coordinator,
    watcher: Option<&mut FileWatcher>,
    changed: &[PathBuf],
) -> Result<(), String> {
    systemd::reloading();
    tracing::info!(component = "configuration", ?changed, "Loading configuration file");
    let result = load(coordinator, watcher);
    match &result {
        Ok(()) => {
            tracing::info!(component = "configuration", "Completed loading of configuration file");
        }
        Err(error) => {
            tracing::error!(
                component = "configuration",
                err = %error,
                "Loading configuration file failed; the previous configuration stays active"
            );
        }
    }
    systemd::ready();
    result.map_err(|error| error.to_string())
}

/// The warning for a configuration that neither forwards nor notifies.
pub(crate) const NO_DELIVERY_WARNING: &str = "alerts are not delivered anywhere: add an \
                                              Alertmanager to alerting.alertmanagers, or route \
                                              them to a receiver with an integration";

async fn next_sighup(hangups: &mut Option<tokio::signal::unix::Signal>) {
    if let Some(hangups) = hangups
        && hangups.recv().await.is_some()
    {
        return;
    }
    std::future::pending().await
}

async fn changed(watcher: &mut Option<FileWatcher>) -> Vec<PathBuf> {
    match watcher {
        Some(watcher) => watcher.changed().await,
        None => std::future::pending().await,
    }
}
