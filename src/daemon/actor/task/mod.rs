//! The task that owns the engine. It timestamps each input, appends the resulting record to the
//! journal and carries out the engine's actions. It never waits for disk or network.

mod actions;
mod alerts;
mod config;
mod expected_alerts;
mod receivers;
mod silences;
mod time;
mod watchdogs;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::mailbox::{Command, Mailbox, PushResult, ReadState};
use super::stepped_clock::SteppedClock;
use crate::config::IntakeRules;
use crate::daemon::backup::alertmanagers::Upstream;
use crate::daemon::cluster::Broadcaster;
use crate::daemon::event_recorder::Recorder;
use crate::daemon::expected_alerts::monitor::{Monitor, States};
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::daemon::routing::Routing;
use crate::daemon::storage::state_files::SharedState;
use crate::daemon::telemetry::late_resends::LateResendLog;
use crate::daemon::telemetry::stats::TaskCounters;
use crate::daemon::telemetry::{debug_log, notices};
use crate::daemon::watchdogs::{StoppedEngine, Watchdog, Watchdogs};
use crate::engine::{
    Cluster, DeliveryActivity, DeliveryInput, Engine, Handled, Input, Report, ReportLevel,
};
use crate::forward::Manager;
use crate::history::{History, PushOrigin, Rules};
use crate::journal::{Durability, Journal, WriteSnapshot};
use crate::model::{DeliveryId, Receipt, Timestamp};
use crate::notify::{AttemptResult, Runner};

/// The most finished notification attempts that are handled in one turn of the loop.
const MAX_FINISHED_PER_TURN: usize = 64;
/// With few resends, the log takes months to reach its size limit. Until the next snapshot, recovery
/// gets slower, and retention can delete nothing.
const SNAPSHOT_INTERVAL: Duration = Duration::from_hours(24);

pub(crate) struct Dependencies {
    /// The engine as recovered from the journal.
    pub(crate) engine: Engine,
    pub(crate) journal: Journal,
    /// Relabels the alerts that tocsin raises itself.
    pub(crate) rules: watch::Receiver<Arc<IntakeRules>>,
    /// Forwards accepted alerts to the Alertmanagers.
    pub(crate) manager: Manager,
    /// Hands silence edits over to the Alertmanagers.
    pub(crate) upstream: Arc<Upstream>,
    /// Sends notifications.
    pub(crate) runner: Runner,
    /// The plan and integrations of the latest configuration.
    pub(crate) prepared: watch::Receiver<Arc<PreparedDelivery>>,
    /// The contents of `silences` and `nflog`, which are merged in at startup.
    pub(crate) files: SharedState,
    /// `None` without a cluster.
    pub(crate) broadcaster: Option<Broadcaster>,
    /// This peer's position and the settled flag. Constant without a cluster.
    pub(crate) cluster: watch::Receiver<Cluster>,
    pub(crate) expected_alerts: Monitor,
    /// Publishes the state of `expected_alerts` to its file and to readers.
    pub(crate) expected_alert_states: watch::Sender<States>,
    pub(crate) watchdogs: Watchdogs,
    /// Publishes the state of `watchdogs` to its file.
    pub(crate) watchdog_records: watch::Sender<Vec<Watchdog>>,
    /// `--log.silences`
    pub(crate) log_silences: bool,
    pub(crate) history: Option<History>,
    /// Alertmanager's event recorder, if its feature is enabled.
    pub(crate) events: Option<Recorder>,
}

/// Spawns the task. Notifications that were in flight when the last run ended are decided again
/// under the current configuration.
pub(crate) fn start(deps: Dependencies, mailbox: Mailbox) {
    let clock = SteppedClock::new();
    let mut task = EngineTask {
        deps,
        clock,
        caught_up_at: None,
        last_ran: Instant::now(),
        snapshot_at: Timestamp::ZERO,
        counters: TaskCounters::default(),
        drained: None,
        stopped: mailbox.stopped,
        reading_routes: JoinSet::new(),
        notifying: mailbox.notifying,
        is_backup: false,
        receipts: Vec::new(),
        push: None,
        late_resends: LateResendLog::default(),
        next_unnoticed_log: Instant::now(),
        rule_positions: Rules::default(),
        changes: mailbox.changes,
    };

    let is_recorded = task.deps.history.is_some() || task.deps.events.is_some();
    let recorded = if is_recorded { ReportLevel::Changes } else { ReportLevel::Nothing };
    task.deps.engine.set_report_level(recorded.max(debug_log::detail()));
    if task.deps.events.is_some() {
        task.deps.engine.report_events();
    }

    tokio::spawn(task.run(mailbox.commands));
}

struct EngineTask {
    deps: Dependencies,
    clock: SteppedClock,
    /// After a clock gap, the cluster counts as unsettled until this instant.
    caught_up_at: Option<Instant>,
    /// When the task last read the clock.
    last_ran: Instant,
    /// The time of the last snapshot, or of the startup.
    snapshot_at: Timestamp,
    counters: TaskCounters,
    /// During shutdown, signalled once no notification is in flight.
    drained: Option<oneshot::Sender<()>>,
    stopped: watch::Sender<Vec<StoppedEngine>>,
    /// At most one read, for the labels of `RuleEngineSilent`.
    reading_routes: JoinSet<Option<Vec<Routing>>>,
    notifying: watch::Sender<DeliveryActivity>,
    /// Whether it has been logged that the backup is active.
    is_backup: bool,
    /// The receivers' latest responses, until they are attached to the engine's reports.
    receipts: Vec<(DeliveryId, Receipt)>,
    /// The origin of the latest push, until it is attached to the engine's reports.
    push: Option<Arc<PushOrigin>>,
    late_resends: LateResendLog,
    /// When unnoticed alerts may be logged again.
    next_unnoticed_log: Instant,
    /// The file positions of the rules that the engine currently applies.
    rule_positions: Rules,
    /// The engine's revision, which invalidates readers' caches.
    changes: Arc<AtomicU64>,
}

impl EngineTask {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        self.handle_startup();

        // Moving a timer is cheaper than replacing it, which takes a lock and may wake a thread.
        let mut timer = pin!(tokio::time::sleep_until(Instant::now()));
        loop {
            self.poll_expected_alerts();
            self.poll_watchdogs();
            self.run_actions();
            if self.is_snapshot_due() {
                self.snapshot();
            }

            if self.deps.runner.is_empty()
                && let Some(drained) = self.drained.take()
            {
                let _gone = drained.send(());
            }

            timer.as_mut().reset(Instant::now() + self.time_to_next_timer());
            self.clock.set_idle();
            tokio::select! {
                command = commands.recv() => match command {
                    Some(Command::Stop { reply }) => {
                        // The caller may have timed out.
                        let _gone = reply.send(self.close().await);
                        return;
                    }
                    Some(command) => self.handle(command),
                    None => {
                        self.close().await;
                        return;
                    }
                },
                Some(ended) = self.deps.runner.next(), if !self.deps.runner.is_empty() => {
                    self.finish(ended).await;
                }
                Ok(()) = self.deps.prepared.changed() => {
                    let now = self.now();
                    self.apply(now);
                }
                Ok(()) = self.deps.cluster.changed() => {
                    let now = self.now();
                    self.cluster_changed(now);
                }
                () = self.deps.journal.snapshot_wanted() => self.snapshot(),
                // Background work yields to requests: this branch is ready on its second poll,
                // after the runtime has polled its sockets.
                () = tokio::task::yield_now(), if self.deps.engine.is_behind() => {
                    self.deps.engine.compare_silences();
                }
                () = &mut timer => {
                    let now = self.now();
                    self.deps.engine.poll(now);
                }
            }
        }
    }

    fn cluster_changed(&mut self, now: Timestamp) {
        let mut cluster = *self.deps.cluster.borrow_and_update();
        cluster.settled &= self.caught_up_at.is_none();
        self.handle_at(now, Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
    }

    /// Handles a finished attempt, together with any others that have finished, so that a storm
    /// takes fewer turns of the loop.
    async fn finish(&mut self, first: AttemptResult) {
        if self.deps.runner.len() >= MAX_FINISHED_PER_TURN {
            // Tokio polls a woken task next, ahead of the other attempts that are ready to finish.
            tokio::task::yield_now().await;
        }
        let others = std::iter::from_fn(|| self.deps.runner.try_next()).take(MAX_FINISHED_PER_TURN);
        let all: Vec<_> = std::iter::once(first).chain(others).collect();
        let now = self.now();
        for (delivery, outcome, receipt) in all {
            self.receipts.push((delivery, receipt));
            self.handle_at(now, Input::Delivery(DeliveryInput::Finished { delivery, outcome }));
        }
    }

    /// Feeds the startup inputs to the engine, all with the same timestamp.
    fn handle_startup(&mut self) {
        self.report_recovered();
        // The run that wrote the journal has logged these.
        self.deps.engine.take_unnoticed();
        let now = self.clock.start(self.deps.engine.ran_until(), &mut |now, step| {
            record(&self.deps.journal, self.deps.engine.handle(now, Input::Delivery(step)));
        });
        let cluster = *self.deps.cluster.borrow_and_update();
        self.snapshot_at = now;
        let stopped_at = self.deps.engine.ran_until();
        self.handle_at(now, Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
        self.deps.expected_alerts.resume(now);
        self.deps.watchdogs.resume(now);
        self.apply(now);
        if let Some(events) = &self.deps.events {
            events.started(now, env!("CARGO_PKG_VERSION"));
        }
        for input in std::mem::take(&mut self.deps.files).into_inputs() {
            self.handle_at(now, Input::Delivery(input));
        }
    }

    fn handle(&mut self, command: Command) {
        // A client that has just reloaded must see the new configuration.
        if self.deps.prepared.has_changed().is_ok_and(|has_changed| has_changed) {
            let now = self.now();
            self.apply(now);
        }

        let now = self.now();
        // Sending a reply fails only if the client has gone.
        match command {
            Command::Push { mut alerts, path, push, reply } => {
                let may_be_old = push.is_abandoned || self.clock.is_stale();
                let is_stale = may_be_old && self.deps.engine.drop_resent(now, &mut alerts);
                let result = if alerts.is_empty() {
                    PushResult { is_stale, ..PushResult::default() }
                } else {
                    PushResult { is_stale, ..self.receive(now, alerts, path, &push) }
                };
                let _gone = reply.send(result);
            }
            Command::Input(input) => {
                if let Input::PolledSender { name } = &input {
                    self.deps.watchdogs.set_polled(name.clone());
                }
                self.handle_at(now, input);
            }
            Command::SetSilence { silence, caller, reply } => {
                let _gone = reply.send(self.set_silence(now, silence, caller));
            }
            Command::ExpireSilence { id, caller, reply } => {
                let _gone = reply.send(self.expire_silence(now, id, caller));
            }
            Command::Backlog { to, fetch, reply } => {
                let _gone = reply.send(self.deps.engine.backlog(now, &to, fetch));
            }
            Command::Read(read) => {
                read(&ReadState {
                    engine: &self.deps.engine,
                    now,
                    counters: &self.counters,
                    expected_alerts: &self.deps.expected_alerts,
                    watchdogs: &self.deps.watchdogs,
                });
            }
            Command::Confirmed { reports, inputs, reply } => {
                self.confirmed(now, reports, inputs);
                let _gone = reply.send(());
            }
            Command::RetryRejected { wanted, reply } => {
                let retried = self.deps.engine.retry_rejected(now, &wanted);
                let _gone = reply.send(retried.len());
                self.deps.manager.resend(retried);
            }
            Command::Receivers(update) => self.update_receivers(now, update),
            Command::Drain { reply } => {
                self.handle_at(now, Input::Delivery(DeliveryInput::Stopping));
                self.drained = Some(reply);
            }
            Command::Stop { reply } => drop(reply),
        }
    }

    fn confirmed(&mut self, now: Timestamp, reports: Vec<Report>, inputs: Vec<DeliveryInput>) {
        reports.into_iter().for_each(|report| self.deps.engine.note(now, report));
        let plan = self.deps.engine.delivery().plan();
        let is_backup = plan.is_some_and(|plan| plan.has_backup());
        for input in inputs {
            if is_backup || matches!(input, DeliveryInput::Facts(_)) {
                self.handle_at(now, Input::Delivery(input));
            }
        }
        // The history gets the reports before anyone can see their result.
        self.run_actions();
    }

    fn handle_at(&mut self, now: Timestamp, input: Input) {
        record(&self.deps.journal, self.deps.engine.handle(now, input));
        self.publish_changes();
    }

    /// Call this before replying: the caller may read the changed state at once.
    fn publish_changes(&self) {
        self.changes.store(self.deps.engine.revision(), Ordering::Release);
    }

    fn is_snapshot_due(&mut self) -> bool {
        let age = self.deps.engine.ran_until().since(self.snapshot_at);
        self.deps.engine.take_snapshot_request() || age >= SNAPSHOT_INTERVAL
    }

    fn snapshot(&mut self) {
        let state = self.state();
        self.snapshot_at = self.deps.engine.ran_until();
        self.deps.journal.snapshot(state);
    }

    async fn close(&mut self) -> Durability {
        let state = self.state();
        notices::log_unnoticed(&mut self.deps.engine);
        self.save_watchdogs();
        self.deps.journal.close(state).await
    }

    /// Begins a snapshot. A history that has recorded the snapshot's marker no longer needs the
    /// records that the snapshot replaces.
    fn state(&mut self) -> WriteSnapshot {
        let now = self.now();
        self.deps.engine.poll(now);
        self.deps.engine.note(now, Report::Snapshot);
        self.run_actions();
        let snapshot = self.deps.engine.begin_snapshot();
        Box::new(move |out| snapshot.encode(out))
    }
}

/// Appends a record that no client is waiting for.
fn record(journal: &Journal, handled: Handled) {
    if let Some(record) = handled.record {
        journal.append_later(record);
    }
}
