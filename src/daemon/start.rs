//! Start and stop of everything behind the HTTP server.

use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use prometheus::Registry;
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::cluster::ClusterMember;
use super::delivery::PreparedDelivery;
use super::delivery_metrics::DeliveryMetrics;
use super::engine_task;
use super::handle::Handle;
use super::live::LiveState;
use super::mailbox::{Commands, EngineHandle};
use super::maintenance::Maintenance;
use super::metrics::DaemonMetrics;
use super::recovery::{self, Recovered};
use super::reload::Reloader;
use super::set_aside::{mark_recovered, merge_set_aside};
use super::state_files::SharedState;
use super::unreadable::Unreadable;
use super::wiring::Wiring;
use super::{LocalDelivery, Options, clock, undiscovered};
use crate::engine::{Cluster, Engine, Shares};
use crate::events::Recorder;
use crate::history::{self, History};
use crate::journal::{Durability, Files, Journal, SetAside, ask_disk};
use crate::net::host_name;
use crate::notify::{Metrics as NotifyMetrics, Runner};

/// How long the last snapshot may take when we stop. Without it the next start replays the log.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(20);
/// How long Alertmanager's files may take to read or write. They are small, and a disk that hangs holds nobody up.
const DISK_LIMIT: Duration = Duration::from_secs(10);
/// How much longer than its own deadline the manager may take to stop.
const MANAGER_GRACE: Duration = Duration::from_secs(5);
/// How often old journal is looked for.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

/// The running parts.
pub struct Daemon {
    handle: Arc<Handle>,
    maintenance: Maintenance,
    forwarding: JoinHandle<()>,
    discovering: CancellationToken,
    /// What ends with the daemon, whatever it is doing.
    background: Vec<AbortOnDropHandle<()>>,
}

impl Daemon {
    /// Starts the parts, each after those that it needs. `listeners` are our own addresses, `external_url` is what links
    /// in notifications begin with.
    ///
    /// # Errors
    ///
    /// A bad configuration, a socket of the cluster that cannot be bound, a storage directory that another process uses.
    /// Nobody was sent anything then.
    pub async fn start(
        options: &Options,
        files: impl Files,
        listeners: Vec<SocketAddr>,
        external_url: &str,
        registry: &Registry,
    ) -> anyhow::Result<Self> {
        let started = clock::now();

        // First the configuration: a bad one ends the start before anything is read or sent.
        let (engine, commands) = EngineHandle::new();
        let wiring = Wiring::new(options, &engine, listeners, external_url, registry)?;
        let reloader = Reloader::start(
            wiring.coordinator,
            options.auto_reload,
            options.web_config_file.as_ref(),
        )?;

        // Then what the last run has left, and our place in the cluster.
        let (Recovered { engine: recovered, journal, history_is_behind }, state_files, merged) =
            recover(options, files).await?;
        if options.local == LocalDelivery::Fallback {
            wiring
                .upstream
                .edits
                .restore(Arc::clone(recovered.delivery().silences().table()), started)
                .await;
        }
        let comes_last = wiring.delivery.borrow().comes_last();
        let cluster = ClusterMember::start(options, comes_last, registry).await?;
        let history = start_history(options, &wiring.delivery.borrow(), history_is_behind);
        let handle = Arc::new(Handle {
            id: wiring.id,
            rules: wiring.rules,
            configuration: wiring.shown,
            prepared: wiring.delivery,
            manager: wiring.manager,
            upstream: wiring.upstream,
            metrics: DaemonMetrics::new(registry)?,
            delivery_metrics: Arc::new(DeliveryMetrics::new(registry, options.features.series)?),
            ready: AtomicBool::new(true),
            publishing: Semaphore::new(1),
            published: Mutex::default(),
            engine,
            live: LiveState::new(),
            unreadable: Unreadable::watch(&options.storage_path)?,
            journal,
            history,
            events: options.features.event_recorder.then(|| start_events(registry)).transpose()?,
            reloader,
            cluster,
            started,
        });

        // The engine decides by all of that whom it notifies first. The peers are joined with what it knows by now.
        let runner =
            Runner::new(Arc::new(NotifyMetrics::registered(registry, options.features.series)?));
        let standing =
            start_engine(&handle, recovered, state_files, runner, options.log_silences, commands);
        let mut background = Vec::from_iter(standing);
        if let Some(member) = &handle.cluster {
            background
                .push(member.join(handle.engine.clone(), options.cluster.settle_timeout).await?);
        }
        if wiring.asks_silences {
            background.push(spawn(
                Arc::clone(&handle.upstream).run(handle.manager.clone(), options.retention),
            ));
        }
        let maintenance = Maintenance::new(&options.storage_path, &handle);
        background.push(spawn(maintenance.clone().run(options.maintenance_interval)));
        background.push(spawn(mark_recovered(merged, handle.journal.clone())));
        background.push(spawn(expire(handle.journal.clone())));
        let start = undiscovered::Start {
            files: options.config_files.clone(),
            storage: options.storage_path.clone(),
        };
        background.push(spawn(undiscovered::watch(
            start,
            handle.reloader.clone(),
            handle.engine.active(),
        )));

        // Last those who send: discovery finds the Alertmanagers, the manager gives them what they are owed.
        let discovering = CancellationToken::new();
        tokio::spawn(wiring.discovery.run(discovering.clone()));
        let (manager, targets) = (handle.manager.clone(), wiring.targets);
        let forwarding = tokio::spawn(async move { manager.run(targets).await });
        Ok(Self { handle, maintenance, forwarding, discovering, background })
    }

    /// What the HTTP server asks.
    #[must_use]
    pub fn handle(&self) -> &Arc<Handle> {
        &self.handle
    }

    /// Ends everything once no request comes any more: queues are drained and notifications in flight finish within
    /// `drain_deadline`, peers hear that we leave, and the journal gets its last snapshot.
    pub async fn stop(mut self, drain_deadline: Duration) {
        let Handle { engine, manager, cluster, .. } = &*self.handle;
        self.discovering.cancel();
        manager.stop();
        // The manager keeps its own deadline; this one is for a manager that does not.
        let forwarded = tokio::time::timeout(drain_deadline + MANAGER_GRACE, &mut self.forwarding);
        let notified = tokio::time::timeout(drain_deadline, engine.drain());
        let (forwarded, notified) = tokio::join!(forwarded, notified);
        if forwarded.is_err() {
            self.forwarding.abort();
        }
        if notified.is_err() {
            tracing::warn!(
                component = "delivery",
                "Notifications without an answer are sent again at the next start"
            );
        }
        if let Some(member) = cluster {
            member.leave().await;
        }
        self.background.clear();
        if tokio::time::timeout(DISK_LIMIT, self.maintenance.write()).await.is_err() {
            tracing::error!(component = "state", "Alertmanager's state was not written in time");
        }
        match tokio::time::timeout(SNAPSHOT_DEADLINE, engine.stop()).await {
            Ok(Some(Durability::Synced)) => tracing::info!(component = "journal", "Journal closed"),
            Ok(_) => {
                tracing::error!(
                    component = "journal",
                    "The journal was not written: the disk does not work"
                )
            }
            Err(_elapsed) => {
                tracing::error!(component = "journal", "The journal was not closed in time")
            }
        }
        if let Some(history) = self.handle.history.clone() {
            // It ends by itself: at the latest after a few seconds, whatever the disk does.
            drop(tokio::task::spawn_blocking(move || history.stop()).await);
        }
        if let Some(events) = self.handle.events.clone() {
            drop(tokio::task::spawn_blocking(move || events.stop(clock::now())).await);
        }
    }
}

/// Starts to write the history. Paging goes on without it.
fn start_history(
    options: &Options,
    prepared: &PreparedDelivery,
    is_behind: bool,
) -> Option<History> {
    History::start(&options.history()?, prepared.rules.clone(), is_behind)
        .inspect_err(|err| tracing::error!(component = "history", %err, "There is no history: its thread cannot start"))
        .ok()
}

/// Starts Alertmanager's event recorder, which names this machine in each event.
fn start_events(registry: &Registry) -> anyhow::Result<Recorder> {
    Recorder::start(host_name().unwrap_or_default(), registry)
}

/// Starts the engine's task on the state that was recovered. Gives the task that keeps it informed of our place in the
/// cluster.
fn start_engine(
    handle: &Handle,
    mut engine: Engine,
    files: SharedState,
    runner: Runner,
    log_silences: bool,
    commands: Commands,
) -> Option<AbortOnDropHandle<()>> {
    let metrics = &handle.delivery_metrics;
    engine.measure_queries(metrics.nflog_queries(), metrics.silence_queries());
    let began = Instant::now();
    engine.work_in(Shares::timed(move || began.elapsed()));
    let (cluster, standing) = handle.cluster.as_ref().map(ClusterMember::standing).unzip();
    let parts = engine_task::Parts {
        engine,
        journal: handle.journal.clone(),
        rules: handle.rules.clone(),
        manager: handle.manager.clone(),
        upstream: Arc::clone(&handle.upstream),
        runner,
        prepared: handle.prepared.clone(),
        files,
        announcer: handle.cluster.as_ref().map(ClusterMember::announcer),
        cluster: cluster.unwrap_or_else(|| watch::channel(Cluster::default()).1),
        log_silences,
        history: handle.history.clone(),
        events: handle.events.clone(),
    };
    engine_task::start(parts, commands);
    standing
}

/// The state of the last run: the engine out of the journal, Alertmanager's own files, and the set-aside
/// journals that were merged into the engine.
async fn recover(
    options: &Options,
    files: impl Files,
) -> anyhow::Result<(Recovered, SharedState, Vec<SetAside>)> {
    let (journal, limits, storage) =
        (options.journal(), options.store(), options.storage_path.clone());
    let (has_history, retention) = (options.history, options.retention);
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
        let files = ask_disk(DISK_LIMIT, move || SharedState::read(&storage))?;
        anyhow::Ok((recovered, files.unwrap_or_default(), merged))
    });
    recovered.await?
}

fn spawn(task: impl Future<Output = ()> + Send + 'static) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(task))
}

/// Removes old journal, over and over.
async fn expire(journal: Journal) {
    let mut ticks = tokio::time::interval(EXPIRY_INTERVAL);
    loop {
        ticks.tick().await;
        journal.expire(clock::system_now());
    }
}
