//! Sends the `receiver_tests`, and keeps each integration's results across restarts.
//!
//! Tests bypass routing, the journal and the notification log. The engine is told only their
//! results, and ordinary notifications never pass through here.

mod schedule;
mod state_file;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use self::schedule::{Step, Target};
use self::state_file::{Results, State, StateFile};
use super::actor::mailbox::EngineHandle;
use super::clock;
use super::reload::delivery::PreparedDelivery;
use crate::engine::{FailureStreak, LastFailure};
use crate::model::{DeliveryOutcome, IntegrationId, Notification, Receipt, Timestamp};
use crate::notify::{Integration, Metrics, Sample, SeriesLabels};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often old failures expire, and the results of ordinary notifications are saved.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);

/// What the engine's task is told about receivers.
#[derive(Debug)]
pub(crate) enum ReceiverUpdate {
    Restored(Vec<RestoredResults>),
    Tested(Box<TestResult>),
    ExpireFailures,
}

/// An integration's results from before a restart.
#[derive(Debug)]
pub(crate) struct RestoredResults {
    pub(crate) integration: IntegrationId,
    pub(crate) succeeded_at: Option<Timestamp>,
    pub(crate) failed_test: Option<FailureStreak>,
    pub(crate) last_failure: Option<LastFailure>,
}

/// A finished request of a test.
#[derive(Debug)]
pub(crate) struct TestResult {
    pub(crate) notification: Notification,
    pub(crate) outcome: DeliveryOutcome,
    pub(crate) receipt: Receipt,
}

/// The running task.
pub(super) struct ReceiverTests {
    stopping: CancellationToken,
    task: JoinHandle<()>,
}

impl ReceiverTests {
    /// Restores the stored results and starts the task. It saves them at once when `drilled` is
    /// notified.
    pub(super) async fn start(
        storage: &Path,
        engine: EngineHandle,
        mut prepared: watch::Receiver<Arc<PreparedDelivery>>,
        drilled: Arc<Notify>,
    ) -> anyhow::Result<Self> {
        let (file, state) = StateFile::open(storage).await;
        let config = Arc::clone(&prepared.borrow_and_update());
        let tester = Tester {
            integrations: by_name(&config),
            config,
            engine,
            // Not registered: tests stay out of the notification metrics.
            metrics: Arc::new(Metrics::new(SeriesLabels::default())?),
            running: JoinSet::new(),
            file,
            state,
        };
        tester.restore().await;
        let stopping = CancellationToken::new();
        let task = tokio::spawn(tester.run(prepared, drilled, stopping.clone()));
        Ok(Self { stopping, task })
    }

    /// Saves the state. The engine's task must still be running.
    pub(super) async fn stop(self) {
        self.stopping.cancel();
        drop(self.task.await);
    }
}

struct Tester {
    config: Arc<PreparedDelivery>,
    integrations: BTreeMap<String, Arc<Integration>>,
    engine: EngineHandle,
    metrics: Arc<Metrics>,
    running: JoinSet<(Step, TestResult)>,
    file: StateFile,
    state: State,
}

impl Tester {
    /// The integration with this name. A held one counts, or it would lose its results.
    fn id_of(&self, name: &str) -> Option<IntegrationId> {
        let built = self.integrations.get(name).map(|integration| integration.id());
        built.or_else(|| self.config.held_integrations().find(|id| id.name() == name)).cloned()
    }

    async fn restore(&self) {
        let restored = self.state.results.iter().filter_map(|(name, results)| {
            Some(RestoredResults {
                integration: self.id_of(name)?,
                succeeded_at: results.succeeded_at(),
                failed_test: results.failure_streak(),
                last_failure: results.last_failure(),
            })
        });
        self.engine.update_receivers(ReceiverUpdate::Restored(restored.collect())).await;
    }

    async fn run(
        mut self,
        mut prepared: watch::Receiver<Arc<PreparedDelivery>>,
        drilled: Arc<Notify>,
        stopping: CancellationToken,
    ) {
        let [mut polls, mut reviews] = [POLL_INTERVAL, REVIEW_INTERVAL].map(|period| {
            let mut ticks = interval(period);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        });

        loop {
            tokio::select! {
                () = stopping.cancelled() => return self.review().await,
                Some(Ok(ended)) = self.running.join_next() => self.finish(ended).await,
                Ok(()) = prepared.changed() => {
                    self.config = Arc::clone(&prepared.borrow_and_update());
                    self.integrations = by_name(&self.config);
                    let held = Vec::from_iter(self.config.held_integrations().map(IntegrationId::name));
                    self.state.tests.reloaded(|name| {
                        self.integrations.contains_key(name) || held.iter().any(|it| it == name)
                    });
                }
                _ = polls.tick() => self.send_due().await,
                () = drilled.notified() => self.review().await,
                _ = reviews.tick() => self.review().await,
            }
        }
    }

    async fn send_due(&mut self) {
        let due = self.poll(clock::now());
        if due.is_empty() {
            return;
        }
        // Save first, so that a crash cannot repeat a test or forget its resolve.
        self.file.save(&self.state).await;
        for (integration, step, notification) in due {
            let metrics = Arc::clone(&self.metrics);
            self.running.spawn(async move {
                let (outcome, receipt) = integration.notify(notification.clone(), &metrics).await;
                (step, TestResult { notification, outcome, receipt })
            });
        }
    }

    fn poll(&mut self, now: Timestamp) -> Vec<(Arc<Integration>, Step, Notification)> {
        let config = &*self.config;
        let Some(plan) = config.plan.as_ref().filter(|_| !config.is_shadow()) else {
            return Vec::new();
        };
        let due = self.integrations.iter().filter_map(|(name, integration)| {
            let id = integration.id();
            let test = config.tocsin.as_ref().and_then(|file| file.test_of(&id.receiver));
            // Its test may be in a disabled file. Without its schedule, the repair would repeat it.
            if test.is_none() && !config.config.disabled.is_empty() {
                return None;
            }
            if test.is_some() {
                self.state.tests.note_settings(name, &integration.config_hash().to_string());
            }
            let target = Target { name, send_resolved: integration.send_resolved(), test };
            let (step, labels) = self.state.tests.poll(now, target, |test| {
                let names = &test.active_time_intervals;
                let intervals = plan.time_intervals_of(plan.root_of_receiver(&id.receiver));
                names.is_empty() || !intervals.containing(names, now).is_empty()
            })?;
            let sample = if step == Step::Firing { Sample::Firing } else { Sample::Resolved };
            Some((Arc::clone(integration), step, sample.with_labels(&labels, id.clone(), now)))
        });
        due.collect()
    }

    /// Handles a finished request, together with any others that have finished.
    async fn finish(&mut self, first: (Step, TestResult)) {
        let others = std::iter::from_fn(|| self.running.try_join_next()).flatten();
        let all: Vec<_> = std::iter::once(first).chain(others).collect();
        for (step, result) in all {
            let name = result.notification.integration.name();
            let error = result.outcome.error();
            self.state.tests.finish(clock::now(), &name, step, error.is_some());
            log(&name, step, error);
            // An integration that a reload has removed must not start failing.
            if self.integrations.contains_key(&name) {
                self.engine.update_receivers(ReceiverUpdate::Tested(Box::new(result))).await;
            }
        }
        self.review().await;
    }

    /// Expires old failures, and saves the engine's results.
    async fn review(&mut self) {
        self.engine.update_receivers(ReceiverUpdate::ExpireFailures).await;
        let read = self.engine.read(|state| state.engine.delivery().counts().integrations.clone());
        let Some(all) = read.await else { return };
        self.state.results.clear();
        for (id, counts) in all {
            let name = id.name();
            if counts.failure_streak.is_none() {
                self.state.tests.recovered(&name);
            }
            let results = Results::of(&counts).filter(|_| self.id_of(&name).is_some());
            self.state.results.extend(results.map(|results| (name, results)));
        }
        self.file.save(&self.state).await;
    }
}

fn by_name(config: &PreparedDelivery) -> BTreeMap<String, Arc<Integration>> {
    let all = config.integrations.iter().chain(&config.unrouted);
    all.map(|integration| (integration.id().name(), Arc::clone(integration))).collect()
}

fn log(integration: &str, step: Step, error: Option<&str>) {
    let component = "receiver-tests";
    let state = if step == Step::Firing { "firing" } else { "resolved" };
    match error {
        None => tracing::info!(component, integration, state, "Receiver test delivered"),
        Some(err) => tracing::error!(component, integration, state, err, "Receiver test failed"),
    }
}
