//! The interface through which the HTTP server uses the running daemon.

mod alerts;
mod confirmation;
mod forwarding;
mod readiness;
mod scrape;
mod silences;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::sync::{Notify, watch};

pub use self::alerts::PushOutcome;
pub(super) use self::scrape::Scrapes;
pub use self::silences::SilenceEditError;
use super::actor::live_cache::LiveCache;
use super::actor::mailbox::EngineHandle;
use super::backup::alertmanagers::Upstream;
use super::backup::alertmanagers::logs::Summary;
use super::backup::prometheus::{PrometheusHandle, Pushes};
use super::cluster::ClusterPeer;
use super::event_recorder::Recorder;
use super::expected_alerts::monitor::States;
use super::reload::delivery::PreparedDelivery;
use super::reload::reloader::Reloader;
use super::storage::unreadable::UnreadableFiles;
use super::telemetry::delivery_metrics::DeliveryMetrics;
use crate::config::{AlertmanagerFile, IntakeRules};
use crate::discovery::Failures;
use crate::forward::Manager;
use crate::gossip::ClusterView;
use crate::history::{History, Rules};
use crate::journal::Journal;
use crate::model::Timestamp;
use crate::spool;

/// Handles to the daemon's components, shared by all requests.
pub struct Handle {
    pub(crate) id: Arc<str>,
    pub(crate) rules: watch::Receiver<Arc<IntakeRules>>,
    pub(crate) configuration: watch::Receiver<Arc<str>>,
    pub(crate) prepared: watch::Receiver<Arc<PreparedDelivery>>,
    pub(crate) engine: EngineHandle,
    pub(super) live: LiveCache,
    pub(crate) journal: Journal,
    pub(crate) unreadable: watch::Receiver<UnreadableFiles>,
    pub(super) expected_alerts: watch::Receiver<States>,
    pub(crate) history: Option<History>,
    /// Alertmanager's event recorder, if its feature is enabled.
    pub(super) events: Option<Recorder>,
    pub(crate) manager: Manager,
    pub(super) discovery_failures: Failures,
    pub(crate) upstream: Arc<Upstream>,
    /// `None` without `--delivery.confirm`.
    pub(crate) confirmation: Option<watch::Receiver<Arc<Summary>>>,
    /// `None` without `--prometheus.url`.
    pub(crate) prometheus: Option<PrometheusHandle>,
    pub(crate) pushes: Pushes,
    pub(crate) spool: spool::Status,
    /// The pushes of tocsin's own commands, which are no evidence of a rule engine.
    pub(crate) command_pushes: Pushes,
    /// Notified when the engine has a result of a drill, so that it is stored.
    pub(crate) drilled: Arc<Notify>,
    pub(crate) reloader: Reloader,
    pub(crate) cluster: Option<ClusterPeer>,
    pub(super) scrapes: Scrapes,
    pub(super) delivery_metrics: Arc<DeliveryMetrics>,
    pub(crate) started: Timestamp,
    /// True until shutdown begins.
    pub(crate) ready: AtomicBool,
}

impl Handle {
    /// This instance's ID in `Tocsin-Path`, which detects forwarding loops.
    #[must_use]
    pub fn id(&self) -> &Arc<str> {
        &self.id
    }

    /// The loaded `alertmanager.yml`, if any.
    #[must_use]
    pub fn alertmanager_config(&self) -> Option<Arc<AlertmanagerFile>> {
        self.prepared.borrow().file.clone()
    }

    /// Reloads the configuration. After an error the previous one stays active.
    pub async fn reload(&self) -> Result<(), String> {
        self.reloader.reload().await
    }

    /// Returns true if the last reload failed, or a file is disabled.
    #[must_use]
    pub fn has_failed_reload(&self) -> bool {
        self.reloader.status().error().is_some()
    }

    /// Returns true while accepted alerts are written to disk.
    #[must_use]
    pub fn is_durable(&self) -> bool {
        self.journal.status().is_durable()
    }

    pub(crate) fn spool(&self) -> &spool::Status {
        &self.spool
    }

    /// `None` with `--history.enabled=false`.
    #[must_use]
    pub fn history(&self) -> Option<&History> {
        self.history.as_ref()
    }

    /// The file and line of each rule in the loaded `alertmanager.yml`.
    #[must_use]
    pub fn rules(&self) -> Rules {
        self.prepared.borrow().rules.clone()
    }

    /// The loaded configuration, with secrets redacted.
    #[must_use]
    pub fn configuration(&self) -> String {
        self.configuration.borrow().to_string()
    }

    /// `None` if clustering is disabled.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterView> {
        self.cluster.as_ref().map(ClusterPeer::view)
    }

    /// Returns true if a cluster peer is unreachable or has never joined.
    pub(crate) fn has_failed_peers(&self) -> bool {
        self.cluster.as_ref().is_some_and(ClusterPeer::has_failed_peers)
    }

    /// When the daemon started.
    #[must_use]
    pub fn started(&self) -> Timestamp {
        self.started
    }
}
