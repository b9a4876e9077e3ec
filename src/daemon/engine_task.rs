//! The task that owns the engine. It timestamps each event, appends the resulting record to the
//! journal and carries out the engine's actions. It never waits for disk or network.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::clock::{self, SteppedClock};
use super::cluster::Broadcaster;
use super::debug_log;
use super::delivery::PreparedDelivery;
use super::figures::TaskCounters;
use super::intake_rules::IntakeRules;
use super::mailbox::{Command, Mailbox, PushResult, ReadState, SilenceResult};
use super::notices;
use super::state_files::SharedState;
use super::upstream::{self, Upstream};
use crate::engine::{
    Action, Cluster, DeliveryEvent, Detail, Engine, Event, Handled, Notifying, Report,
    SilenceError, SilentRuleEngine, probe_interval,
};
use crate::events::Recorder;
use crate::forward::Manager;
use crate::history::{Fact, History, Push, Rules};
use crate::journal::{Durability, Journal, WriteSnapshot};
use crate::model::{Alert, DeliveryId, Receipt, Silence, SilenceState, Timestamp};
use crate::notify::{Ended, Runner};

/// The task wakes at least this often, to notice clock steps.
const MAX_SLEEP: Duration = Duration::from_secs(1);

/// After a clock gap, how long to wait for the peers' notification log entries and silences.
const PEER_CATCH_UP_TIME: Duration = Duration::from_secs(5);

/// The most finished notification attempts that are handled in one turn of the loop.
const MAX_FINISHED_PER_TURN: usize = 64;

pub(super) struct Dependencies {
    /// The engine as recovered from the journal.
    pub(super) engine: Engine,
    pub(super) journal: Journal,
    /// Relabels the alerts that tocsin raises itself.
    pub(super) rules: watch::Receiver<Arc<IntakeRules>>,
    /// Forwards accepted alerts to the Alertmanagers.
    pub(super) manager: Manager,
    /// Hands silence edits over to the Alertmanagers.
    pub(super) upstream: Arc<Upstream>,
    /// Sends notifications.
    pub(super) runner: Runner,
    /// The plan and integrations of the latest configuration.
    pub(super) prepared: watch::Receiver<Arc<PreparedDelivery>>,
    /// The contents of `silences` and `nflog`, which are merged in at startup.
    pub(super) files: SharedState,
    /// `None` without a cluster.
    pub(super) broadcaster: Option<Broadcaster>,
    /// This peer's position and the settled flag. Constant without a cluster.
    pub(super) cluster: watch::Receiver<Cluster>,
    /// `--log.silences`
    pub(super) log_silences: bool,
    pub(super) history: Option<History>,
    /// Alertmanager's event recorder, if its feature is enabled.
    pub(super) events: Option<Recorder>,
}

/// Spawns the task. Notifications that were in flight when the last run ended are decided again
/// under the current configuration.
pub(super) fn start(deps: Dependencies, commands: Mailbox) {
    let clock = SteppedClock::new();
    let mut task = EngineTask {
        deps,
        clock,
        caught_up_at: None,
        last_ran: Instant::now(),
        counters: TaskCounters::default(),
        drained: None,
        silent: commands.silent,
        notifying: commands.notifying,
        is_fallback: false,
        receipts: Vec::new(),
        push: None,
        rule_positions: Rules::default(),
        changes: commands.changes,
    };
    let is_recorded = task.deps.history.is_some() || task.deps.events.is_some();
    let recorded = if is_recorded { Detail::Changes } else { Detail::Nothing };
    task.deps.engine.report(recorded.max(debug_log::detail()));
    if task.deps.events.is_some() {
        task.deps.engine.report_events();
    }
    tokio::spawn(task.run(commands.commands));
}

struct EngineTask {
    deps: Dependencies,
    clock: SteppedClock,
    /// After a clock gap, the cluster counts as unsettled until this instant.
    caught_up_at: Option<Instant>,
    /// When the task last read the clock.
    last_ran: Instant,
    counters: TaskCounters,
    /// During shutdown, signalled once no notification is in flight.
    drained: Option<oneshot::Sender<()>>,
    silent: watch::Sender<Vec<SilentRuleEngine>>,
    notifying: watch::Sender<Notifying>,
    /// Whether the start of the fallback has been logged.
    is_fallback: bool,
    /// The receivers' latest responses, until they are attached to the engine's reports.
    receipts: Vec<(DeliveryId, Receipt)>,
    /// The origin of the latest push, until it is attached to the engine's reports.
    push: Option<Arc<Push>>,
    /// The file positions of the rules that the engine currently applies.
    rule_positions: Rules,
    /// The engine's revision, which invalidates readers' caches.
    changes: Arc<AtomicU64>,
}

impl EngineTask {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        self.handle_startup();
        loop {
            self.run_actions();
            if self.deps.engine.is_snapshot_due() {
                self.snapshot();
            }
            if self.deps.runner.is_empty()
                && let Some(drained) = self.drained.take()
            {
                let _gone = drained.send(());
            }
            let wake = Instant::now() + self.time_to_next_timer();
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
                Some(ended) = self.deps.runner.next(), if !self.deps.runner.is_empty() => self.finish(ended),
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
                () = tokio::time::sleep_until(wake) => {
                    let now = self.now();
                    self.deps.engine.poll(now);
                }
            }
        }
    }

    fn cluster_changed(&mut self, now: Timestamp) {
        let mut cluster = *self.deps.cluster.borrow_and_update();
        cluster.settled &= self.caught_up_at.is_none();
        self.handle_at(now, Event::Delivery(DeliveryEvent::ClusterChanged(cluster)));
    }

    /// Handles a finished attempt, together with any others that have finished, so that a storm
    /// takes fewer turns of the loop.
    fn finish(&mut self, first: Ended) {
        let others = std::iter::from_fn(|| self.deps.runner.try_next()).take(MAX_FINISHED_PER_TURN);
        let (all, now): (Vec<_>, _) = (std::iter::once(first).chain(others).collect(), self.now());
        for (delivery, outcome, receipt) in all {
            self.receipts.push((delivery, receipt));
            self.handle_at(now, Event::Delivery(DeliveryEvent::Finished { delivery, outcome }));
        }
    }

    /// Feeds the startup events to the engine, all with the same timestamp.
    fn handle_startup(&mut self) {
        self.report_recovered();
        let now = self.clock.start(self.deps.engine.ran_until(), &mut |now, step| {
            record(&self.deps.journal, self.deps.engine.handle(now, Event::Delivery(step)));
        });
        let cluster = *self.deps.cluster.borrow_and_update();
        let stopped_at = self.deps.engine.ran_until();
        self.handle_at(now, Event::Delivery(DeliveryEvent::Started { cluster, stopped_at }));
        self.apply(now);
        if let Some(events) = &self.deps.events {
            events.started(now, env!("CARGO_PKG_VERSION"));
        }
        for event in std::mem::take(&mut self.deps.files).into_events() {
            self.handle_at(now, Event::Delivery(event));
        }
    }

    /// Records the decisions that the history missed because the last run was killed.
    fn report_recovered(&mut self) {
        let reports = self.deps.engine.take_reports();
        let rules = self.deps.prepared.borrow().rules.under(self.deps.engine.delivery().plan());
        if let Some(history) = &self.deps.history {
            history.record(reports.into_iter().map(|(at, report)| Fact::new(at, report, &rules)));
        }
    }

    /// Switches to the latest configuration.
    fn apply(&mut self, now: Timestamp) {
        let prepared = Arc::clone(&self.deps.prepared.borrow_and_update());
        let delivery = self.deps.engine.delivery();
        let current = delivery.plan();
        match &prepared.plan {
            // Apply even an unchanged plan after a failure: the reload may have fixed the receiver.
            Some(plan) if current != Some(plan) || delivery.has_failed() => {
                self.handle_at(now, Event::PlanApplied(Arc::clone(plan)));
            }
            None if current.is_some() => self.handle_at(now, Event::PlanRemoved),
            _ => {}
        }
        self.handle_at(now, Event::Delivery(DeliveryEvent::ReceiversReloaded));
        let fallback_after = prepared.plan.as_ref().and_then(|plan| plan.options().fallback_after);
        self.deps.manager.set_probe_interval(fallback_after.map(probe_interval));
        // Earlier decisions must be recorded with the old rules' positions.
        self.report();
        self.rule_positions = prepared.rules.clone();
        self.counters.configurations += 1;
        self.deps.engine.note(now, Report::Configured);
        let event_recorder = prepared.file.as_ref().and_then(|file| file.event_recorder.as_ref());
        match &self.deps.events {
            Some(events) => events.apply_config(event_recorder),
            None if event_recorder.is_some() => tracing::warn!(
                component = "configuration",
                "event_recorder does nothing without --enable-feature=event-recorder, as in Alertmanager"
            ),
            None => {}
        }
        if prepared.is_shadow() {
            // A shadow gets no integrations, so it cannot send even if the engine asked it to.
            self.deps.runner.apply([], |_| false);
            return;
        }
        // A receiver that has lost its route may still have resolves to send.
        let in_use = self.deps.engine.delivery().integrations_in_use();
        let unrouted =
            prepared.unrouted.iter().filter(|integration| in_use.contains(integration.id()));
        let integrations = prepared.integrations.iter().chain(unrouted).map(Arc::clone);
        self.deps.runner.apply(integrations, |id| in_use.contains(id));
    }

    /// Carries out the engine's pending actions.
    fn run_actions(&mut self) {
        // The history resumes from a timestamp, so it must get all reports of one instant together.
        // Otherwise a kill would lose the rest.
        let now = self.clock.last();
        if self.deps.engine.next_timeout().is_some_and(|due| due <= now) {
            self.deps.engine.poll(now);
        }
        if let Some(record) = self.deps.engine.record_requests() {
            self.deps.journal.append(record);
        }
        self.report();
        while let Some(action) = self.deps.engine.next_action() {
            match action {
                Action::Deliver(notification) => {
                    // Wait for the journal: a notification that a crash forgets would never be
                    // followed by its resolve.
                    self.deps.runner.deliver(*notification, self.deps.journal.all_durable());
                }
                Action::Cancel(delivery) => self.deps.runner.cancel(delivery),
                Action::GossipSilence(silence, expires_at) => {
                    self.deps
                        .broadcaster
                        .iter()
                        .for_each(|peers| peers.silence(&silence, expires_at));
                }
                Action::GossipEntry(key, entry) => {
                    if let Some(peers) = &self.deps.broadcaster {
                        peers.log_entry(&key, entry);
                    }
                }
                Action::Raise(alert) => self.raise_alert(*alert),
                Action::Notice(notice) => notices::log(&notice),
            }
        }
        self.publish_changes();
        self.silent.send_if_modified(|known| {
            let silent: Vec<_> = self.deps.engine.silent_rule_engines().collect();
            std::mem::replace(known, silent) != *known
        });
        let notifying = self.deps.engine.delivery().notifying();
        self.notifying.send_if_modified(|known| std::mem::replace(known, notifying) != notifying);
        // The wait after a clock gap pauses the fallback without ending it.
        let stranded = self.deps.engine.delivery().stranded();
        let is_fallback = notifying == Notifying::Fallback || (self.is_fallback && stranded > 0);
        if std::mem::replace(&mut self.is_fallback, is_fallback) != is_fallback {
            notices::log_fallback(is_fallback, self.deps.engine.delivery());
        }
    }

    /// Passes the engine's reports to the event recorder, the debug log and the history.
    fn report(&mut self) {
        let mut receipts = std::mem::take(&mut self.receipts);
        let push = self.push.take();
        let reports = self.deps.engine.take_reports();
        if reports.is_empty() {
            return;
        }
        if let Some(events) = &self.deps.events {
            let plan = self.deps.engine.delivery().plan();
            events.record(&reports, plan, self.deps.cluster.borrow().position);
        }
        let facts = reports.into_iter().map(|(at, report)| {
            let receipt =
                receipts.extract_if(.., |(delivery, _)| report.is_answer_to(*delivery)).next();
            let receipt = receipt.map(|(_, receipt)| Box::new(receipt));
            debug_log::decided(at, &report, receipt.as_deref());
            let push = push.as_ref().filter(|_| matches!(report, Report::Changed { .. })).cloned();
            Fact { receipt, push, ..Fact::new(at, report, &self.rule_positions) }
        });
        let facts: Vec<Fact> = facts.collect();
        if let Some(history) = &self.deps.history {
            history.record(facts);
        }
    }

    fn handle(&mut self, command: Command) {
        // A client that has just reloaded must see the new configuration.
        if self.deps.prepared.has_changed().is_ok_and(|has_changed| has_changed) {
            let now = self.now();
            self.apply(now);
        }
        // Sending a reply fails only if the client has gone.
        match command {
            Command::Push { alerts, path, push, reply } => {
                let now = self.now();
                let result = if self.clock.is_stale() {
                    PushResult { position: None, refused: 0, is_stale: true }
                } else {
                    self.push(now, alerts, path, &push)
                };
                let _gone = reply.send(result);
            }
            Command::Happened(event) => self.send_event(event),
            Command::SetSilence { silence, reply } => {
                let now = self.now();
                let _gone = reply.send(self.set_silence(now, silence));
            }
            Command::ExpireSilence { id, reply } => {
                let now = self.now();
                let _gone = reply.send(self.expire_silence(now, id));
            }
            Command::Owed { destination, works_since, has_restarted, limit, reply } => {
                let now = self.now();
                let _gone = reply.send(self.deps.engine.owed(
                    now,
                    &destination,
                    works_since,
                    has_restarted,
                    limit,
                ));
            }
            Command::Read(read) => {
                let now = self.now();
                read(&ReadState { engine: &self.deps.engine, now, counters: &self.counters });
            }
            Command::RetryRejected { wanted, reply } => {
                let now = self.now();
                let retried = self.deps.engine.retry_rejected(now, &wanted);
                let _gone = reply.send(retried.len());
                self.deps.manager.send(retried);
            }
            Command::Drain { reply } => {
                self.send_event(Event::Delivery(DeliveryEvent::Stopping));
                self.drained = Some(reply);
            }
            Command::Stop { reply } => drop(reply),
        }
    }

    /// Accepts an alert that tocsin raised itself. It is relabelled like a pushed alert.
    fn raise_alert(&mut self, mut alert: Alert) {
        let now = self.now();
        if self.deps.rules.borrow().relabel(&mut alert.labels).is_none()
            && let Some(alert) = self.deps.engine.raised(now, alert)
        {
            self.push(now, vec![alert], None, &Push::by("tocsin itself"));
        }
    }

    fn push(
        &mut self,
        now: Timestamp,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: &Push,
    ) -> PushResult {
        let began = Instant::now();
        let handled = self.deps.engine.handle(now, Event::Alerts { alerts, path });
        self.publish_changes();
        self.counters.processing_time += began.elapsed();
        self.counters.processed += handled.accepted.len() as u64;
        self.count_limited(handled.limited);
        debug_log::received(&handled.accepted, now);
        // Poll now, so that a notification that is already due shares this push's fsync instead of
        // waiting for a timer and a second one.
        self.deps.engine.poll(now);
        let records = [handled.record, self.deps.engine.record_requests()].into_iter().flatten();
        let position = records.map(|record| self.deps.journal.append(record)).max();
        self.deps.manager.send(handled.accepted.iter().map(|state| state.id).collect());
        let changed = handled.accepted.iter().filter(|state| state.change.is_some());
        self.push = Some(Arc::new(push.of(changed.map(|state| &*state.alert))));
        self.report();
        self.counters.refused += handled.refused as u64;
        PushResult { position, refused: handled.refused, is_stale: false }
    }

    fn count_limited(&mut self, dropped: usize) {
        if dropped > 0 {
            self.counters.limited += dropped as u64;
            let limit = self.deps.engine.limits().per_alertname;
            tracing::warn!(
                component = "engine",
                count = dropped,
                limit,
                "Alerts dropped: too many of one name (--alerts.per-alertname-limit)"
            );
        }
    }

    fn set_silence(&mut self, now: Timestamp, mut silence: Box<Silence>) -> SilenceResult {
        let message = if silence.id.is_empty() { "create silence" } else { "update silence" };
        let random_id = || SmolStr::new(uuid::Uuid::new_v4().to_string());
        let old = self.silence(&silence.id).filter(|old| !old.is_acknowledgement());
        if !self.hands_over_silences() || (old.is_none() && !silence.id.is_empty()) {
            return self.change_silence(
                now,
                Event::SilenceSet { silence, new_id: random_id() },
                message,
            );
        }
        // An edit creates a new silence, because the old one may expire upstream before the
        // handover.
        silence.id = SmolStr::default();
        let new_id =
            if silence.is_acknowledgement() { random_id() } else { upstream::new_silence_id() };
        let mut result = self.change_silence(now, Event::SilenceSet { silence, new_id }, message);
        let Ok(id) = &result.id else { return result };
        self.deps.upstream.edits.record(old.as_deref(), self.silence(id).as_deref(), now);
        if let Some(old) = old.filter(|old| old.state_at(now) != SilenceState::Expired) {
            let silence = Box::new(upstream::superseded(&old, now));
            let expires_at = now
                + self
                    .deps
                    .engine
                    .delivery()
                    .plan()
                    .map_or(Duration::ZERO, |plan| plan.options().retention);
            let event = Event::Delivery(DeliveryEvent::PeerSilence { silence, expires_at });
            result.position = self.change_silence(now, event, message).position.or(result.position);
        }
        result
    }

    fn expire_silence(&mut self, now: Timestamp, id: SmolStr) -> SilenceResult {
        if self.hands_over_silences() {
            self.deps.upstream.edits.record(self.silence(&id).as_deref(), None, now);
        }
        self.change_silence(now, Event::SilenceExpired(id), "expire silence")
    }

    fn hands_over_silences(&self) -> bool {
        self.deps
            .engine
            .delivery()
            .plan()
            .is_some_and(|plan| plan.options().fallback_after.is_some())
    }

    fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.deps.engine.delivery().silences().get(id).cloned()
    }

    fn change_silence(&mut self, now: Timestamp, event: Event, message: &str) -> SilenceResult {
        let handled = self.deps.engine.handle(now, event);
        self.publish_changes();
        let position = handled.record.map(|record| self.deps.journal.append(record));
        let change = handled.silence.unwrap_or(Err(SilenceError::NotFound));
        if self.deps.log_silences
            && let Ok(change) = &change
        {
            notices::log_silences(message, &change.changed);
        }
        SilenceResult { position, id: change.map(|change| change.id) }
    }

    fn send_event(&mut self, event: Event) {
        let now = self.now();
        self.handle_at(now, event);
    }

    fn handle_at(&mut self, now: Timestamp, event: Event) {
        record(&self.deps.journal, self.deps.engine.handle(now, event));
        self.publish_changes();
    }

    /// Call this before replying: the caller may read the changed state at once.
    fn publish_changes(&self) {
        self.changes.store(self.deps.engine.changes(), Ordering::Release);
    }

    fn snapshot(&mut self) {
        let state = self.state();
        self.deps.journal.snapshot(state);
    }

    async fn close(&mut self) -> Durability {
        let state = self.state();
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

    /// Returns the current time. If the clock has stepped, the engine is told first.
    fn now(&mut self) -> Timestamp {
        let last_ran = std::mem::replace(&mut self.last_ran, Instant::now());
        let Self { deps, clock, .. } = &mut *self;
        let mut had_gap = false;
        let now = clock.now(&mut |now, step| {
            had_gap = matches!(step, DeliveryEvent::Gap(_));
            match &step {
                DeliveryEvent::Gap(length) => tracing::warn!(
                    component = "clock",
                    ?length,
                    "Nothing ran here for a while, or the clock was set: what fired counts as firing until it is heard of"
                ),
                _ => tracing::warn!(
                    component = "clock",
                    ?step,
                    "The clock was set back; groups keep their intervals"
                ),
            }
            record(&deps.journal, deps.engine.handle(now, Event::Delivery(step)));
        });
        if let Some(peers) = self.deps.broadcaster.as_ref().filter(|_| had_gap) {
            peers.rejoin();
            // A wait that the gap interrupted continues, or a process that only runs for seconds at
            // a time would never notify.
            let remaining = self
                .caught_up_at
                .map_or(PEER_CATCH_UP_TIME, |at| at.saturating_duration_since(last_ran));
            self.caught_up_at = Some(Instant::now() + remaining);
            self.cluster_changed(now);
        } else if self.caught_up_at.take_if(|at| *at <= Instant::now()).is_some() {
            self.cluster_changed(now);
        }
        now
    }

    fn time_to_next_timer(&mut self) -> Duration {
        let now = self.now();
        self.deps.engine.next_timeout().map_or(MAX_SLEEP, |due| due.since(now)).min(MAX_SLEEP)
    }
}

/// Appends a record that no client is waiting for, without forcing a sync.
fn record(journal: &Journal, handled: Handled) {
    if let Some(record) = handled.record {
        journal.append_later(record);
    }
}
