//! The task that owns the coordinator. It reloads the configuration on SIGHUP, on `POST /-/reload`
//! and when a configuration, a template or a tenant's file changes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};

use super::delivery::DeliverySwitch;
use super::disabled::DisabledFile;
use super::loader::Loader;
use crate::config::{
    AlertmanagerConfig, Config, ConfigError, Coordinator, FileWatcher, ReloadStatus,
};
use crate::daemon::host::systemd;
use crate::flags::Options;
use crate::net::blocking::run_blocking;

const TENANT_RETRY_DELAY: Duration = Duration::from_secs(2);

const MAX_QUEUED_RELOADS: usize = 16;

type Request = oneshot::Sender<Result<(), String>>;

/// How the running configuration differs from the files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Status {
    pub(crate) reload: ReloadStatus,
    pub(crate) disabled: Vec<DisabledFile>,
    /// The flags that have changed in their file since startup.
    pub(crate) restart_needed: Vec<String>,
    /// The keys of `flags` that the command line overrides.
    pub(crate) overridden: Vec<String>,
}

impl Status {
    /// Why the last reload failed, or else why a file is disabled.
    pub(crate) fn error(&self) -> Option<&ConfigError> {
        self.reload.last_error.as_ref().or_else(|| Some(&self.disabled.first()?.error))
    }
}

/// Requests reloads and reports the status of the last one.
#[derive(Debug, Clone)]
pub(crate) struct Reloader {
    requests: mpsc::Sender<Request>,
    status: watch::Receiver<Arc<Status>>,
}

impl Reloader {
    /// Loads the first configuration and starts the task. Fails if tocsin cannot run with it.
    pub(crate) async fn start(
        coordinator: Coordinator,
        options: &Options,
        delivery: Arc<DeliverySwitch>,
    ) -> Result<Self, ConfigError> {
        let loader = Loader::start(coordinator, options, delivery).await?;
        let (requests, receiver) = mpsc::channel(MAX_QUEUED_RELOADS);
        let (publish, status) = watch::channel(Arc::new(loader.status.clone()));
        // Reading a file can hang, so the task gets its own thread.
        let runtime = tokio::runtime::Handle::current();
        let task = run(loader, receiver, publish);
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

    pub(crate) fn status(&self) -> Arc<Status> {
        Arc::clone(&self.status.borrow())
    }
}

async fn run(
    mut loader: Loader,
    mut requests: mpsc::Receiver<Request>,
    publish: watch::Sender<Arc<Status>>,
) {
    let mut hangups = signal(SignalKind::hangup()).ok();
    loop {
        let (request, changed) = tokio::select! {
            request = requests.recv() => match request {
                Some(request) => (Some(request), Vec::new()),
                None => return,
            },
            () = next_sighup(&mut hangups) => (None, Vec::new()),
            changed = changed(&mut loader.watcher) => (None, changed),
            () = tenants_readable(Arc::clone(loader.coordinator.current())) => (None, Vec::new()),
        };

        // The watcher is updated before the reload, so that an edit during the reload triggers
        // another one.
        if let Some(watcher) = &mut loader.watcher {
            watcher.mark_read();
        }
        let result = reload(&mut loader, &changed);
        publish.send_replace(Arc::new(loader.status.clone()));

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

fn reload(loader: &mut Loader, changed: &[PathBuf]) -> Result<(), String> {
    systemd::reloading();
    tracing::info!(component = "configuration", ?changed, "Loading configuration file");
    match loader.reload() {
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
    if !loader.status.restart_needed.is_empty() {
        let flags = loader.status.restart_needed.join(", ");
        tracing::warn!(component = "configuration", flags, "Flags have changed; restart needed");
    }
    systemd::ready();
    loader.status.error().map_or(Ok(()), |error| Err(error.to_string()))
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
