//! Startup and shutdown of everything behind the HTTP server.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use anyhow::Context as _;
use prometheus::Registry;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::actor::live_cache::LiveCache;
use super::actor::mailbox::{EngineHandle, Mailbox};
use super::actor::task;
use super::backup::alertmanagers::logs::ConfirmTask;
use super::backup::prometheus::{PrometheusTask, Pushes, is_implied};
use super::cluster::ClusterPeer;
use super::event_recorder::Recorder;
use super::expected_alerts::monitor::{Monitor, States};
use super::handle::{Handle, Scrapes};
use super::host::allocator::release_freed_memory;
use super::host::systemd;
use super::receiver_tests::ReceiverTests;
use super::reload::delivery::{DeliverySwitch, PreparedDelivery};
use super::reload::outline;
use super::reload::reloader::Reloader;
use super::reload::wiring::Wiring;
use super::storage::maintenance::Maintenance;
use super::storage::permissions::log_denied_journal;
use super::storage::recovery::{self, Recovered};
use super::storage::set_aside::{mark_recovered, merge_set_aside};
use super::storage::state_files::SharedState;
use super::storage::unreadable::UnreadableFiles;
use super::telemetry::delivery_metrics::DeliveryMetrics;
use super::telemetry::discovery_log;
use super::watchdogs::{self, Watchdog, Watchdogs};
use super::{clock, expected_alerts};
use crate::discovery::{ManagerTask, TargetSets};
use crate::engine::{Cluster, DeliveryInput, Engine, Input, Root, WorkBudget};
use crate::flags::Options;
use crate::forward::BoxFuture;
use crate::history::{self, History};
use crate::journal::{Durability, Files, Journal, SetAside, with_disk_timeout};
use crate::net::host_name;
use crate::notify::{Metrics as NotifyMetrics, Runner};
use crate::spool;

/// The time allowed for the final snapshot. Without one, the next startup replays the log.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(20);
/// The time allowed to read or write `silences` and `nflog`. They are small, so this only guards
/// against a hung disk.
const STATE_FILE_TIMEOUT: Duration = Duration::from_secs(10);
/// Extra time for the forwarding manager to stop after its own drain deadline.
const MANAGER_GRACE: Duration = Duration::from_secs(5);
/// How often journal retention is applied. The history may be waiting for the space.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10);

/// The running daemon.
pub struct Daemon {
    handle: Arc<Handle>,
    maintenance: Maintenance,
    forwarding: JoinHandle<()>,
    saving_senders: JoinHandle<()>,
    tests: ReceiverTests,
    discovering: CancellationToken,
    /// Tasks that are aborted at shutdown.
    background: Vec<AbortOnDropHandle<()>>,
}

impl Daemon {
    /// Starts the components in dependency order. `listeners` are the server's own addresses, and
    /// `external_url` is the base of links in notifications.
    ///
    /// # Errors
    ///
    /// The configuration is invalid, a cluster socket cannot be bound, or another process uses the
    /// data directory. Nothing has been sent in that case.
    pub async fn start(
        options: &Options,
        files: impl Files,
        listeners: Vec<SocketAddr>,
        external_url: &str,
        registry: &Registry,
    ) -> anyhow::Result<Self> {
        let mut parts = assemble(options, files, listeners, external_url, registry).await?;
        let handle = parts.handle;

        // The engine needs all of the above for its first decisions, and the cluster is joined with
        // the engine's state.
        let runner = Runner::new(Arc::new(NotifyMetrics::registered(
            registry,
            options.config.features.series,
        )?));
        let position_task = start_engine(
            &handle,
            parts.engine,
            parts.state_files,
            runner,
            parts.senders,
            options.logging.silences,
            parts.commands,
        );
        start_watchdog(handle.engine.clone())?;
        let mut background = Vec::from_iter(position_task);
        if let Some(peer) = &handle.cluster {
            background
                .push(peer.join(handle.engine.clone(), options.cluster.settle_timeout).await?);
            background.extend(peer.agree_on_name(options, &parts.delivery).map(spawn));
        }
        let upstream = Arc::clone(&handle.upstream);
        background.push(spawn(upstream.run(handle.manager.clone(), options.storage.retention)));
        background.extend(parts.confirm.map(|task| spawn(task.run())));
        let maintenance =
            Maintenance { storage: options.storage.path.clone(), daemon: Arc::clone(&handle) };
        background.push(spawn(maintenance.clone().run(options.storage.maintenance_interval)));
        background.push(spawn(mark_recovered(parts.merged, handle.journal.clone())));
        background.push(spawn(release_freed_memory()));
        background.push(spawn(expire_journal(handle.journal.clone())));
        let storage = options.storage.path.clone();
        background.push(spawn(outline::save_changes(storage, handle.prepared.clone())));
        background.push(spawn(discovery_log::watch(
            options.config.files.clone(),
            options.storage.path.clone(),
            handle.reloader.clone(),
            handle.engine.active(),
        )));

        // Forwarding starts last.
        if let Some(task) = parts.prometheus {
            let (sender, listed) = mpsc::channel(1);
            if is_implied(&handle.prepared.borrow().config) {
                parts.targets = listed;
            }
            background.push(spawn(task.run(Arc::clone(&handle), parts.delivery, sender)));
        } else {
            // An earlier run may have polled a Prometheus.
            let none = DeliveryInput::DirectPath(Box::default());
            handle.engine.send_input(Input::Delivery(none)).await;
        }
        let discovering = CancellationToken::new();
        tokio::spawn(parts.discovery.run(discovering.clone()));
        let manager = handle.manager.clone();
        let forwarding = tokio::spawn(async move { manager.run(parts.targets).await });
        let (engine, prepared) = (handle.engine.clone(), handle.prepared.clone());
        let drilled = Arc::clone(&handle.drilled);
        let tests = ReceiverTests::start(&options.storage.path, engine, prepared, drilled).await?;
        Ok(Self {
            handle,
            maintenance,
            forwarding,
            saving_senders: parts.saving_senders,
            tests,
            discovering,
            background,
        })
    }

    #[must_use]
    pub fn handle(&self) -> &Arc<Handle> {
        &self.handle
    }

    /// Shuts down after the HTTP server has stopped. Drains the queues and the notifications in
    /// flight within `drain_deadline`, leaves the cluster and writes a final snapshot.
    ///
    /// `stop_check` runs after the drain and before the engine stops, which the check reads.
    pub async fn stop(mut self, drain_deadline: Duration, stop_check: impl Future<Output = ()>) {
        let Handle { engine, manager, cluster, .. } = &*self.handle;
        self.discovering.cancel();
        manager.stop();
        // The manager enforces the deadline itself. This timeout guards against a stuck one.
        let forwarded = tokio::time::timeout(drain_deadline + MANAGER_GRACE, &mut self.forwarding);
        let notified = tokio::time::timeout(drain_deadline, engine.drain());
        let (forwarded, notified) = tokio::join!(forwarded, notified);
        if forwarded.is_err() {
            self.forwarding.abort();
        }
        if notified.is_err() {
            tracing::warn!(
                component = "delivery",
                "Notifications were still in flight at --alertmanager.drain-deadline; they are \
                 retried after the next startup"
            );
        }

        if let Some(peer) = cluster {
            peer.leave().await;
        }
        self.background.clear();

        let stored = async { tokio::join!(self.tests.stop(), stop_check) };
        drop(tokio::time::timeout(STATE_FILE_TIMEOUT, stored).await);
        if tokio::time::timeout(STATE_FILE_TIMEOUT, self.maintenance.write()).await.is_err() {
            tracing::error!(component = "state", "Timed out writing the silences and nflog files");
        }

        match tokio::time::timeout(SNAPSHOT_DEADLINE, engine.stop()).await {
            Ok(Some(Durability::Synced)) => tracing::info!(component = "journal", "Journal closed"),
            Ok(_) => {
                tracing::error!(
                    component = "journal",
                    "Cannot write the journal at shutdown; changes since the disk failed are lost"
                )
            }
            Err(_elapsed) => {
                tracing::error!(component = "journal", "Timed out closing the journal")
            }
        }

        drop(tokio::time::timeout(STATE_FILE_TIMEOUT, self.saving_senders).await);
        if let Some(history) = self.handle.history.clone() {
            // `stop` returns within a few seconds, even if the disk hangs.
            drop(tokio::task::spawn_blocking(move || history.stop()).await);
        }
        if let Some(events) = self.handle.events.clone() {
            drop(tokio::task::spawn_blocking(move || events.stop(clock::now())).await);
        }
    }
}

/// The handle, and what the remaining startup steps consume.
struct Components {
    handle: Arc<Handle>,
    engine: Engine,
    commands: Mailbox,
    state_files: SharedState,
    merged: Vec<SetAside>,
    senders: SenderStates,
    saving_senders: JoinHandle<()>,
    confirm: Option<ConfirmTask>,
    prometheus: Option<PrometheusTask>,
    delivery: Arc<DeliverySwitch>,
    discovery: ManagerTask,
    targets: mpsc::Receiver<TargetSets>,
}

/// What tocsin expects of its senders. The engine task publishes it here.
struct SenderStates {
    expected_alerts: watch::Sender<States>,
    watchdogs: watch::Sender<Vec<Watchdog>>,
}

impl SenderStates {
    /// Reads the files. The returned task keeps them up to date.
    async fn load(storage: &Path) -> (Self, JoinHandle<()>) {
        let (states, (records, save_records)) = tokio::join!(
            expected_alerts::state_file::load(storage),
            watchdogs::state_file::open(storage)
        );
        let states = watch::Sender::new(states);

        let save_states = expected_alerts::state_file::save_changes(storage, states.subscribe());
        let saving = tokio::spawn(async {
            tokio::join!(save_states, save_records);
        });
        (Self { expected_alerts: states, watchdogs: records }, saving)
    }
}

/// Loads the configuration, recovers the stored state and builds the handle. Sends no alerts.
async fn assemble(
    options: &Options,
    files: impl Files,
    listeners: Vec<SocketAddr>,
    external_url: &str,
    registry: &Registry,
) -> anyhow::Result<Components> {
    let started = clock::now();

    // The configuration comes first, so that a bad one fails before any state is touched.
    let (engine, commands) = EngineHandle::new();
    let prometheus = PrometheusTask::new(options, &listeners).await?;
    let wiring = Wiring::new(options, &engine, listeners, external_url, registry)?;
    wiring.delivery_switch.set_proven(prometheus.as_ref().is_some_and(PrometheusTask::is_proven));
    let reloader =
        Reloader::start(wiring.coordinator, options, Arc::clone(&wiring.delivery_switch)).await?;
    let confirm = ConfirmTask::new(options, &engine, &wiring.upstream, registry)?;
    let prometheus_handle = prometheus.as_ref().map(|task| task.handle(&wiring.rules.borrow()));

    // Recover the last run's state and open the cluster sockets.
    let (Recovered { engine: recovered, journal, history_is_behind }, state_files, merged) =
        recover(options, files).await?;
    let config = Arc::clone(&wiring.delivery.borrow().config);
    let has_only_local_routes = config.alertmanager.is_none() && config.local_routes.is_some();
    if !options.is_shadow() && !has_only_local_routes {
        let silences = Arc::clone(recovered.delivery().silences().table());
        wiring.upstream.edits.restore(silences, started).await;
    } else if recovered.delivery().plan().is_some_and(|plan| !plan.has(Root::Main)) {
        wiring.upstream.edits.restore_local().await;
    }
    let comes_last = wiring.delivery.borrow().comes_last();
    let cluster = ClusterPeer::start(options, comes_last, registry).await?;
    let history = start_history(options, &wiring.delivery.borrow(), history_is_behind);
    let (senders, saving_senders) = SenderStates::load(&options.storage.path).await;
    let handle = Arc::new(Handle {
        id: wiring.id,
        rules: wiring.rules,
        configuration: wiring.status_text,
        prepared: wiring.delivery,
        manager: wiring.manager,
        discovery_failures: wiring.discovery_failures,
        upstream: wiring.upstream,
        confirmation: confirm.as_ref().map(ConfirmTask::watch),
        prometheus: prometheus_handle,
        pushes: Pushes::default(),
        spool: spool::Status::new(options.web.systemd_socket),
        command_pushes: Pushes::default(),
        drilled: Arc::default(),
        scrapes: Scrapes::new(registry)?,
        delivery_metrics: Arc::new(DeliveryMetrics::new(registry, options.config.features.series)?),
        ready: AtomicBool::new(true),
        engine,
        live: LiveCache::new(),
        unreadable: UnreadableFiles::watch(&options.storage.path)?,
        expected_alerts: senders.expected_alerts.subscribe(),
        journal,
        history,
        events: options
            .config
            .features
            .event_recorder
            .then(|| start_event_recorder(registry))
            .transpose()?,
        reloader,
        cluster,
        started,
    });
    Ok(Components {
        handle,
        engine: recovered,
        commands,
        state_files,
        merged,
        senders,
        saving_senders,
        confirm,
        prometheus,
        delivery: wiring.delivery_switch,
        discovery: wiring.discovery,
        targets: wiring.targets,
    })
}

/// Starts the history writer. A failure is not fatal: notifications do not depend on it.
fn start_history(
    options: &Options,
    prepared: &PreparedDelivery,
    is_behind: bool,
) -> Option<History> {
    History::start(&options.history()?, prepared.rules.clone(), is_behind)
        .inspect_err(|err| {
            tracing::error!(
                component = "history",
                %err,
                "Cannot start the history thread; running without history"
            )
        })
        .ok()
}

/// Starts Alertmanager's event recorder, which puts the host name into each event.
fn start_event_recorder(registry: &Registry) -> anyhow::Result<Recorder> {
    Recorder::start(host_name().unwrap_or_default(), registry)
}

/// Starts the engine task with the recovered state. Returns the task that tracks this peer's
/// position in the cluster.
fn start_engine(
    handle: &Handle,
    mut engine: Engine,
    files: SharedState,
    runner: Runner,
    senders: SenderStates,
    log_silences: bool,
    commands: Mailbox,
) -> Option<AbortOnDropHandle<()>> {
    let metrics = &handle.delivery_metrics;
    engine.measure_queries(metrics.nflog_queries(), metrics.silence_queries());
    let began = Instant::now();
    engine.set_budget(WorkBudget::timed(move || began.elapsed()));

    let (cluster, position_task) = handle.cluster.as_ref().map(ClusterPeer::watch_position).unzip();
    let expected_alerts = Monitor::new(senders.expected_alerts.borrow().clone());
    let watchdogs = Watchdogs::new(engine.limits().switches.clone(), &senders.watchdogs.borrow());
    let deps = task::Dependencies {
        engine,
        journal: handle.journal.clone(),
        rules: handle.own_rules().clone(),
        manager: handle.manager.clone(),
        upstream: Arc::clone(&handle.upstream),
        runner,
        prepared: handle.prepared.clone(),
        files,
        broadcaster: handle.cluster.as_ref().map(ClusterPeer::broadcaster),
        cluster: cluster.unwrap_or_else(|| watch::channel(Cluster::default()).1),
        expected_alerts,
        expected_alert_states: senders.expected_alerts,
        watchdogs,
        watchdog_records: senders.watchdogs,
        log_silences,
        history: handle.history.clone(),
        events: handle.events.clone(),
    };

    task::start(deps, commands);
    position_task
}

/// Lets systemd restart tocsin if the engine task stops responding. That task never waits for the
/// disk or the network.
fn start_watchdog(engine: EngineHandle) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Handle::current();
    systemd::start_watchdog(move || runtime.block_on(engine.read(|_| ())).is_some())
        .context("cannot start the watchdog's thread")
}

/// Loads the last run's state: the engine, the contents of `silences` and `nflog`, and the
/// set-aside journals that were merged into the engine.
async fn recover(
    options: &Options,
    files: impl Files,
) -> anyhow::Result<(Recovered, SharedState, Vec<SetAside>)> {
    let journal = options.journal();
    let limits = options.store();
    let storage = options.storage.path.clone();
    let has_history = options.storage.history;
    let retention = options.storage.retention;

    let recovered = tokio::task::spawn_blocking(move || {
        let recorded_until = history::recorded_until(&storage).filter(|_| has_history);
        let mut recovered = recovery::recover(files, journal, &limits, recorded_until)?;

        let mut merged = Vec::new();
        // A disk that has failed may also hang.
        if recovered.journal.status().is_durable() {
            merged = merge_set_aside(&mut recovered.engine, &storage, clock::now(), retention);
        }
        if !merged.is_empty() {
            recovered.journal.want_snapshot();
        }

        let files = with_disk_timeout(STATE_FILE_TIMEOUT, move || {
            log_denied_journal(&storage);
            SharedState::read(&storage)
        })?;
        anyhow::Ok((recovered, files.unwrap_or_default(), merged))
    });
    recovered.await?
}

fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortOnDropHandle<()> {
    // Tokio compiles a whole task for each type of future.
    let task: BoxFuture<()> = Box::pin(task);
    AbortOnDropHandle::new(tokio::spawn(task))
}

/// Applies journal retention periodically. Never returns.
async fn expire_journal(journal: Journal) {
    let mut ticks = tokio::time::interval(EXPIRY_INTERVAL);
    loop {
        ticks.tick().await;
        journal.expire(clock::system_now());
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;
    use std::path::Path;
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;
    use crate::daemon::handle::PushOutcome;
    use crate::history::PushOrigin;
    use crate::journal::SimulatedDisk;
    use crate::model::{Alert, LabelSet};

    async fn start(directory: &Path, disk: SimulatedDisk) -> Daemon {
        let config = directory.join("prometheus.yml");
        let text = "alerting: {alertmanagers: [{static_configs: [{targets: []}]}]}";
        std::fs::write(&config, text).unwrap();
        let mut options = Options::default();
        options.config.files = vec![config];
        options.storage.path = directory.to_owned();
        options.config.auto_reload = false;
        Daemon::start(&options, disk, Vec::new(), "http://tocsin", &Registry::new()).await.unwrap()
    }

    async fn push(handle: &Handle, numbers: Range<usize>) -> PushOutcome {
        let now = clock::now();
        let alerts = numbers.map(|number| Alert {
            labels: LabelSet::from_iter([("n", number.to_string())]),
            annotations: LabelSet::default(),
            starts_at: now,
            ends_at: now + Duration::from_hours(1),
            updated_at: now,
            generator_url: "".into(),
            timeout: false,
        });
        handle.push(alerts.collect(), "".into(), PushOrigin::from_sender("script")).await
    }

    #[tokio::test]
    async fn a_push_that_outlasts_the_shutdown_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let daemon = start(directory.path(), SimulatedDisk::new()).await;
        let handle = Arc::clone(daemon.handle());
        daemon.stop(Duration::ZERO, async {}).await;
        assert_eq!(push(&handle, 0..1).await, PushOutcome::Stopping);
    }

    #[tokio::test]
    async fn a_large_push_waits_for_the_disk_until_its_last_chunk() {
        let (directory, disk) = (tempfile::tempdir().unwrap(), SimulatedDisk::new());
        let daemon = start(directory.path(), disk.clone()).await;
        let handle = daemon.handle();

        // One poll submits the first chunk, which is on disk once a later push has been accepted.
        let mut large = pin!(push(handle, 1..1002));
        assert!(large.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert_eq!(push(handle, 0..1).await, PushOutcome::Accepted);

        disk.hang_syncs(true);
        let (outcome, is_durable) = (large.await, handle.journal.status().is_durable());
        disk.hang_syncs(false);
        assert_eq!(outcome, PushOutcome::Accepted);
        assert!(!is_durable, "the last alert was accepted as durable, but is not on disk");
    }
}
