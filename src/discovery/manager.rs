use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, mpsc};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::error::DiscoveryError;
use super::failures::Failures;
use super::metrics::Metrics;
use super::provider::Provider;
use super::refresh::{Update, Updates};
use super::state::{DiscoverySet, State, TargetSets};
use crate::config::ConfigHash;
use crate::model::backoff::Backoff;
use crate::net;

/// Updates buffered for the manager. When the buffer is full, providers wait.
const UPDATE_CAPACITY: usize = 64;

/// Delay before changes are published, so that a burst becomes one update, as in Prometheus 3.12.
/// It resets after a quiet period of the maximum delay.
const THROTTLE: Backoff =
    Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(5) };

/// The handle through which configs are applied. Cheap to clone; [`ManagerTask`] does the work.
#[derive(Debug, Clone)]
pub struct Manager(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    metrics: Metrics,
    /// Sections whose providers are running and need not be rebuilt. Locked only briefly.
    running: Mutex<BTreeSet<ConfigHash>>,
    /// The latest config that the task has yet to apply.
    next: Mutex<Option<Prepared>>,
    changed: Notify,
}

/// A config whose providers are built, so applying it cannot fail.
#[derive(Debug)]
pub struct Prepared {
    sets: Vec<DiscoverySet>,
    /// New providers by section, each with the `config` label of the first set that uses it.
    built: HashMap<ConfigHash, (Provider, String)>,
}

/// The task behind a [`Manager`]. It owns the providers and their targets.
#[derive(Debug)]
pub struct ManagerTask {
    shared: Arc<Shared>,
    state: State,
    providers: BTreeMap<ConfigHash, AbortHandle>,
    updates: mpsc::Receiver<Update>,
    sender: mpsc::Sender<Update>,
    targets: mpsc::Sender<TargetSets>,
    /// Updates published since the last quiet period.
    rounds: u32,
    last_emission: Option<Instant>,
}

impl Manager {
    /// Returns the handle, the task to run, and a receiver whose every value holds the targets of
    /// all sets.
    #[must_use]
    pub fn new(metrics: Metrics) -> (Self, ManagerTask, mpsc::Receiver<TargetSets>) {
        let (sender, updates) = mpsc::channel(UPDATE_CAPACITY);
        // At most one value is buffered. Changes accumulate in the state until it is received.
        let (targets, receiver) = mpsc::channel(1);
        let shared = Arc::new(Shared {
            metrics,
            running: Mutex::default(),
            next: Mutex::default(),
            changed: Notify::new(),
        });
        let task = ManagerTask {
            shared: Arc::clone(&shared),
            state: State::default(),
            providers: BTreeMap::new(),
            updates,
            sender,
            targets,
            rounds: 0,
            last_emission: None,
        };
        (Self(shared), task, receiver)
    }

    /// The current errors of the running providers.
    #[must_use]
    pub fn failures(&self) -> Failures {
        self.0.metrics.failures.clone()
    }

    /// Builds the providers that are not running yet. The only side effect is on
    /// `prometheus_sd_failed_configs`.
    ///
    /// # Errors
    ///
    /// Returns the error of the first section that cannot be built.
    pub fn prepare(&self, sets: Vec<DiscoverySet>) -> Result<Prepared, DiscoveryError> {
        let running = self.0.running.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let mut built = HashMap::new();
        let (mut first, mut failed) = (None, 0);
        for (set, section) in
            sets.iter().flat_map(|set| set.service_discovery.iter().map(move |one| (set, one)))
        {
            let hash = ConfigHash::of(section);
            if running.contains(&hash) || built.contains_key(&hash) {
                continue;
            }
            match Provider::new(section, &self.0.metrics) {
                Ok(provider) => {
                    built.insert(hash, (provider, set.config.clone()));
                }
                Err(error) => {
                    failed += 1;
                    first.get_or_insert(error);
                }
            }
        }
        self.0.metrics.manager.failed_configs.set(failed);
        first.map_or(Ok(Prepared { sets, built }), Err)
    }

    /// Hands a prepared config to the task. Callers must not run reloads concurrently.
    pub fn commit(&self, mut prepared: Prepared) {
        let mut running = self.0.running.lock().unwrap_or_else(PoisonError::into_inner);
        *running = prepared
            .sets
            .iter()
            .flat_map(|set| &set.service_discovery)
            .map(ConfigHash::of)
            .collect();
        drop(running);
        let mut next = self.0.next.lock().unwrap_or_else(PoisonError::into_inner);
        // If the task never applied the previous config, its providers are still needed.
        for (hash, provider) in next.take().into_iter().flat_map(|unapplied| unapplied.built) {
            prepared.built.entry(hash).or_insert(provider);
        }
        *next = Some(prepared);
        drop(next);
        self.0.changed.notify_one();
    }
}

impl ManagerTask {
    /// Runs until `stop` is cancelled, which closes the targets channel.
    pub async fn run(mut self, stop: CancellationToken) {
        let shared = Arc::clone(&self.shared);
        let mut due: Option<Instant> = None;
        loop {
            tokio::select! {
                () = stop.cancelled() => break,
                () = shared.changed.notified() => {
                    let next = shared.next.lock().unwrap_or_else(PoisonError::into_inner).take();
                    if let Some(prepared) = next {
                        self.apply(prepared);
                        due = due.or_else(|| Some(self.next_round()));
                    }
                }
                Some(update) = self.updates.recv() => {
                    shared.metrics.manager.received_updates.inc();
                    self.state.update(update.provider, update.groups);
                    due = due.or_else(|| Some(self.next_round()));
                }
                () = sleep_until(due) => due = if self.emit() { None } else { Some(self.next_round()) },
            }
        }
        for provider in self.providers.values() {
            provider.abort();
        }
    }

    fn next_round(&mut self) -> Instant {
        let now = Instant::now();
        // The first update is not delayed.
        let Some(last) = self.last_emission else { return now };
        if now.duration_since(last) > THROTTLE.max {
            self.rounds = 0;
        }
        let wait = THROTTLE.delay(self.rounds, fastrand::f64());
        self.rounds = self.rounds.saturating_add(1);
        now + wait
    }

    fn apply(&mut self, prepared: Prepared) {
        let Prepared { sets, mut built } = prepared;
        let changes = self.state.apply(&sets);
        for hash in &changes.stopped {
            if let Some(provider) = self.providers.remove(hash) {
                provider.abort();
            }
        }
        for hash in changes.started {
            // `prepare` built every section that is not running.
            let Some((provider, config)) = built.remove(&hash) else { continue };
            if let Provider::Static(groups) = provider {
                // Apply static targets now, so that a reload never publishes an empty set.
                self.state.update(hash, groups);
                continue;
            }
            let updates = Updates { provider: hash, sender: self.sender.clone() };
            let task = tokio::spawn(provider.run(config, self.shared.metrics.clone(), updates));
            self.providers.insert(hash, task.abort_handle());
        }
        for config in &changes.forgotten {
            self.shared.metrics.forget_set(config);
        }
    }

    /// Publishes all targets. Returns false if the previous value has not been received yet.
    fn emit(&mut self) -> bool {
        let metrics = &self.shared.metrics;
        let time = net::clock::now().unix_seconds_f64();
        match self.targets.try_send(self.state.all()) {
            Ok(()) => {
                metrics.manager.sent_updates.inc();
                for (config, count) in self.state.counts() {
                    let count = i64::try_from(count).unwrap_or(i64::MAX);
                    metrics.manager.discovered_targets.with_label_values(&[config]).set(count);
                    metrics.manager.last_update.with_label_values(&[config]).set(time);
                }
                self.last_emission = Some(Instant::now());
                true
            }
            Err(TrySendError::Full(_)) => {
                metrics.manager.delayed_updates.inc();
                false
            }
            // The receiver is gone, so retrying is pointless.
            Err(TrySendError::Closed(_)) => true,
        }
    }
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}
