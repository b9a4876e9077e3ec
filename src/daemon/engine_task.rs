//! The engine's task: the one owner of the engine, which stamps every event with the time, keeps its record in
//! the journal and passes on what follows. It never waits for a disk or a network.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use smol_str::SmolStr;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::clock::{self, SteppedClock};
use super::cluster::Announcer;
use super::debug_log;
use super::delivery::PreparedDelivery;
use super::figures::{DeliveryFigures, EngineFigures};
use super::intake_rules::IntakeRules;
use super::mailbox::{Command, Commands, PushResult, SilenceResult};
use super::notices;
use super::queues::{ForwardingView, Unheard};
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

/// How long the engine sleeps at most, in case the wall clock is set.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);

/// How long the peers have after a gap to say what they have notified and silenced meanwhile.
const CATCHING_UP: Duration = Duration::from_secs(5);

const FINISHED_AT_ONCE: usize = 64;

/// What the task is made of.
pub(super) struct Parts {
    /// The engine as recovery left it.
    pub(super) engine: Engine,
    /// Where its records go.
    pub(super) journal: Journal,
    /// What becomes of the labels of our own alerts.
    pub(super) rules: watch::Receiver<Arc<IntakeRules>>,
    /// What is accepted is forwarded by it.
    pub(super) manager: Manager,
    /// Hands silence edits over to the Alertmanagers.
    pub(super) upstream: Arc<Upstream>,
    /// Makes the attempts to notify.
    pub(super) runner: Runner,
    /// Plan and integrations of the newest configuration.
    pub(super) prepared: watch::Receiver<Arc<PreparedDelivery>>,
    /// What Alertmanager's files in the storage directory say.
    pub(super) files: SharedState,
    /// Where changes go that peers should know; `None` alone.
    pub(super) announcer: Option<Announcer>,
    /// Our place in the cluster; where there is none, it never changes.
    pub(super) cluster: watch::Receiver<Cluster>,
    /// `--log.silences`
    pub(super) log_silences: bool,
    /// Where it is recorded what was decided.
    pub(super) history: Option<History>,
    /// Alertmanager's event recorder, if its feature is enabled.
    pub(super) events: Option<Recorder>,
}

/// Starts the task: what was in flight when the last run ended is decided anew, by the newest configuration.
pub(super) fn start(parts: Parts, commands: Commands) {
    let clock = SteppedClock::new();
    let mut task = EngineTask {
        parts,
        clock,
        caught_up_at: None,
        last_ran: Instant::now(),
        refused: 0,
        limited: 0,
        processed: (0, Duration::ZERO),
        drained: None,
        silent: commands.silent,
        notifying: commands.notifying,
        is_fallback: false,
        receipts: Vec::new(),
        push: None,
        decided_by: Rules::default(),
        configurations: 0,
        changes: commands.changes,
    };
    let is_recorded = task.parts.history.is_some() || task.parts.events.is_some();
    let recorded = if is_recorded { Detail::Changes } else { Detail::Nothing };
    task.parts.engine.report(recorded.max(debug_log::detail()));
    if task.parts.events.is_some() {
        task.parts.engine.report_events();
    }
    tokio::spawn(task.run(commands.commands));
}

struct EngineTask {
    parts: Parts,
    clock: SteppedClock,
    /// After a gap: until when the cluster has not settled, as after a start.
    caught_up_at: Option<Instant>,
    /// When the task last read the clock.
    last_ran: Instant,
    /// Alerts that did not fit into the store.
    refused: u64,
    /// Alerts dropped by `--alerts.per-alertname-limit`.
    limited: u64,
    /// How many alerts the engine has taken, and how long that took.
    processed: (u64, Duration),
    /// Before a stop: who waits until no notification is on its way.
    drained: Option<oneshot::Sender<()>>,
    /// The rule engines that have fallen silent, for readers.
    silent: watch::Sender<Vec<SilentRuleEngine>>,
    /// Whether people are notified from here, for readers.
    notifying: watch::Sender<Notifying>,
    /// Whether the log says that the fallback has started.
    is_fallback: bool,
    /// What services have just said, until the engine has decided what follows.
    receipts: Vec<(DeliveryId, Receipt)>,
    /// The request that has just brought alerts, in the same way.
    push: Option<Arc<Push>>,
    /// The rules by which the engine decides, with their lines.
    decided_by: Rules,
    /// How many have been applied.
    configurations: u64,
    /// By which readers see that what they have is old.
    changes: Arc<AtomicU64>,
}

impl EngineTask {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) {
        self.start_up();
        loop {
            self.act();
            if self.parts.engine.is_snapshot_due() {
                self.snapshot();
            }
            if self.parts.runner.is_empty()
                && let Some(drained) = self.drained.take()
            {
                let _gone = drained.send(());
            }
            let wake = Instant::now() + self.pause();
            tokio::select! {
                command = commands.recv() => match command {
                    Some(Command::Stop { reply }) => {
                        // Whoever asked may have given up at its deadline.
                        let _gone = reply.send(self.close().await);
                        return;
                    }
                    Some(command) => self.handle(command),
                    None => {
                        self.close().await;
                        return;
                    }
                },
                Some(ended) = self.parts.runner.next(), if !self.parts.runner.is_empty() => self.finish(ended),
                Ok(()) = self.parts.prepared.changed() => {
                    let now = self.now();
                    self.apply(now);
                }
                Ok(()) = self.parts.cluster.changed() => {
                    let now = self.now();
                    self.cluster_changed(now);
                }
                () = self.parts.journal.snapshot_wanted() => self.snapshot(),
                // Whoever waits comes first: this is ready when it is asked for the second time, and the runtime has looked
                // at its sockets in between.
                () = tokio::task::yield_now(), if self.parts.engine.is_behind() => {
                    self.parts.engine.compare_silences();
                }
                () = tokio::time::sleep_until(wake) => {
                    let now = self.now();
                    self.parts.engine.poll(now);
                }
            }
        }
    }

    fn cluster_changed(&mut self, now: Timestamp) {
        let mut cluster = *self.parts.cluster.borrow_and_update();
        cluster.settled &= self.caught_up_at.is_none();
        self.handle_at(now, Event::Delivery(DeliveryEvent::ClusterChanged(cluster)));
    }

    /// An attempt has ended. In a storm others have too, and share the turn.
    fn finish(&mut self, first: Ended) {
        let others = std::iter::from_fn(|| self.parts.runner.try_next()).take(FINISHED_AT_ONCE);
        let (all, now): (Vec<_>, _) = (std::iter::once(first).chain(others).collect(), self.now());
        for (delivery, outcome, receipt) in all {
            self.receipts.push((delivery, receipt));
            self.handle_at(now, Event::Delivery(DeliveryEvent::Finished { delivery, outcome }));
        }
    }

    /// The events of a start, all at one moment.
    fn start_up(&mut self) {
        self.report_recovered();
        let now = self.clock.start(self.parts.engine.ran_until(), &mut |now, step| {
            record(&self.parts.journal, self.parts.engine.handle(now, Event::Delivery(step)));
        });
        let cluster = *self.parts.cluster.borrow_and_update();
        let stopped_at = self.parts.engine.ran_until();
        self.handle_at(now, Event::Delivery(DeliveryEvent::Started { cluster, stopped_at }));
        self.apply(now);
        if let Some(events) = &self.parts.events {
            events.started(now, env!("CARGO_PKG_VERSION"));
        }
        for event in std::mem::take(&mut self.parts.files).into_events() {
            self.handle_at(now, Event::Delivery(event));
        }
    }

    /// Passes on what the history lacks of the last run, which was killed.
    fn report_recovered(&mut self) {
        let reports = self.parts.engine.take_reports();
        let rules = self.parts.prepared.borrow().rules.under(self.parts.engine.delivery().plan());
        if let Some(history) = &self.parts.history {
            history.record(reports.into_iter().map(|(at, report)| Fact::new(at, report, &rules)));
        }
    }

    /// Works by the newest configuration from now on.
    fn apply(&mut self, now: Timestamp) {
        let prepared = Arc::clone(&self.parts.prepared.borrow_and_update());
        let delivery = self.parts.engine.delivery();
        let current = delivery.plan();
        match &prepared.plan {
            // What failed is tried again, by receivers that may have been corrected.
            Some(plan) if current != Some(plan) || delivery.has_failed() => {
                self.handle_at(now, Event::PlanApplied(Arc::clone(plan)));
            }
            None if current.is_some() => self.handle_at(now, Event::PlanRemoved),
            _ => {}
        }
        self.handle_at(now, Event::Delivery(DeliveryEvent::ReceiversReloaded));
        let fallback_after = prepared.plan.as_ref().and_then(|plan| plan.options().fallback_after);
        self.parts.manager.set_probe_interval(fallback_after.map(probe_interval));
        // What was decided until now was decided by the old ones.
        self.report();
        self.decided_by = prepared.rules.clone();
        self.configurations += 1;
        self.parts.engine.note(now, Report::Configured);
        let event_recorder = prepared.file.as_ref().and_then(|file| file.event_recorder.as_ref());
        match &self.parts.events {
            Some(events) => events.apply_config(event_recorder),
            None if event_recorder.is_some() => tracing::warn!(
                component = "configuration",
                "event_recorder does nothing without --enable-feature=event-recorder, as in Alertmanager"
            ),
            None => {}
        }
        if prepared.is_shadow() {
            // Whatever is asked for, there is nobody who could send it.
            self.parts.runner.apply([], |_| false);
            return;
        }
        // Receivers that no route leads to any more may still owe that an alert is resolved.
        let in_use = self.parts.engine.delivery().integrations_in_use();
        let unrouted =
            prepared.unrouted.iter().filter(|integration| in_use.contains(integration.id()));
        let integrations = prepared.integrations.iter().chain(unrouted).map(Arc::clone);
        self.parts.runner.apply(integrations, |id| in_use.contains(id));
    }

    /// Does what the engine wants done.
    fn act(&mut self) {
        // The history's position is a time. It gets all of one moment together, or a kill would leave it without the rest.
        let now = self.clock.last();
        if self.parts.engine.next_timeout().is_some_and(|due| due <= now) {
            self.parts.engine.poll(now);
        }
        if let Some(record) = self.parts.engine.record_requests() {
            self.parts.journal.append(record);
        }
        self.report();
        while let Some(action) = self.parts.engine.next_action() {
            match action {
                Action::Deliver(notification) => {
                    // A page that nobody remembers after a crash would never be followed by its resolve.
                    self.parts.runner.deliver(*notification, self.parts.journal.all_durable());
                }
                Action::Cancel(delivery) => self.parts.runner.cancel(delivery),
                // Alone there is nobody to send it to.
                Action::GossipSilence(silence, expires_at) => {
                    self.parts
                        .announcer
                        .iter()
                        .for_each(|peers| peers.silence(&silence, expires_at));
                }
                Action::GossipEntry(key, entry) => {
                    if let Some(peers) = &self.parts.announcer {
                        peers.log_entry(&key, entry);
                    }
                }
                Action::Raise(alert) => self.raise(*alert),
                Action::Notice(notice) => notices::log(&notice),
            }
        }
        self.publish_changes();
        self.silent.send_if_modified(|known| {
            let silent: Vec<_> = self.parts.engine.silent_rule_engines().collect();
            std::mem::replace(known, silent) != *known
        });
        let notifying = self.parts.engine.delivery().notifying();
        self.notifying.send_if_modified(|known| std::mem::replace(known, notifying) != notifying);
        // The wait after a clock gap pauses the fallback without ending it.
        let stranded = self.parts.engine.delivery().stranded();
        let is_fallback = notifying == Notifying::Fallback || (self.is_fallback && stranded > 0);
        if std::mem::replace(&mut self.is_fallback, is_fallback) != is_fallback {
            notices::log_fallback(is_fallback, self.parts.engine.delivery());
        }
    }

    /// Passes on what the engine has decided.
    fn report(&mut self) {
        let (mut receipts, push) = (std::mem::take(&mut self.receipts), self.push.take());
        let reports = self.parts.engine.take_reports();
        if reports.is_empty() {
            return;
        }
        if let Some(events) = &self.parts.events {
            let plan = self.parts.engine.delivery().plan();
            events.record(&reports, plan, self.parts.cluster.borrow().position);
        }
        let facts = reports.into_iter().map(|(at, report)| {
            let receipt =
                receipts.extract_if(.., |(delivery, _)| report.is_answer_to(*delivery)).next();
            let receipt = receipt.map(|(_, receipt)| Box::new(receipt));
            debug_log::decided(at, &report, receipt.as_deref());
            let push = push.as_ref().filter(|_| matches!(report, Report::Changed { .. })).cloned();
            Fact { receipt, push, ..Fact::new(at, report, &self.decided_by) }
        });
        let facts: Vec<Fact> = facts.collect();
        if let Some(history) = &self.parts.history {
            history.record(facts);
        }
    }

    fn handle(&mut self, command: Command) {
        if command.is_abandoned() {
            return;
        }
        // Whoever has reloaded may push or ask at once.
        if self.parts.prepared.has_changed().is_ok_and(|has_changed| has_changed) {
            let now = self.now();
            self.apply(now);
        }
        // A reply that nobody waits for any longer is dropped: the client has gone.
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
            Command::Happened(event) => self.happened(event),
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
                let _gone = reply.send(self.parts.engine.owed(
                    now,
                    &destination,
                    works_since,
                    has_restarted,
                    limit,
                ));
            }
            Command::Batch { destination, ids, works_since, reply } => {
                let now = self.now();
                let _gone =
                    reply.send(self.parts.engine.batch(now, &destination, &ids, works_since));
            }
            Command::Forwarding(reply) => drop(reply.send(self.forwarding())),
            Command::RetryRejected { wanted, reply } => {
                let now = self.now();
                let retried = self.parts.engine.retry_rejected(now, &wanted);
                let _gone = reply.send(retried.len());
                self.parts.manager.send(retried);
            }
            Command::Alerts(reply) => {
                let now = self.now();
                let _gone = reply.send(self.parts.engine.firing(now));
            }
            Command::Delivery(reply) => {
                // A gap is noticed first.
                self.now();
                drop(reply.send(self.parts.engine.delivery().view()));
            }
            Command::Groups(reply) => drop(reply.send(self.parts.engine.delivery().groups())),
            Command::Edition(reply) => {
                self.now();
                // Readers go by the wall clock, which may be a little behind ours.
                let _gone =
                    reply.send(self.parts.engine.edition(clock::now(), self.configurations));
            }
            Command::Live(reply) => {
                let now = self.now();
                let _gone = reply.send(self.parts.engine.live(now));
            }
            Command::SharedState(reply) => {
                let _gone = reply.send(SharedState::of(self.parts.engine.delivery()));
            }
            Command::Figures(reply) => drop(reply.send(self.figures())),
            Command::Drain { reply } => {
                self.happened(Event::Delivery(DeliveryEvent::Stopping));
                self.drained = Some(reply);
            }
            Command::Stop { reply } => drop(reply),
        }
    }

    fn forwarding(&mut self) -> ForwardingView {
        let now = self.now();
        let (ledger, delivery) = (self.parts.engine.ledger(), self.parts.engine.delivery());
        let fires = |labels| {
            self.parts.engine.alerts().get(labels).is_some_and(|known| known.is_firing_at(now))
        };
        let unheard = self.parts.engine.unheard(now);
        ForwardingView {
            balances: ledger.balances().map(|(to, balance)| (to.clone(), *balance)).collect(),
            rejected: ledger
                .rejected()
                .map(|alert| (alert.clone(), fires(&alert.labels)))
                .collect(),
            plan: delivery.plan().cloned(),
            stranded: delivery.stranded(),
            is_fallback_forced: delivery.is_fallback_forced(),
            integrations: delivery.counts().integrations.clone(),
            unheard: Unheard {
                unnoticed: unheard.unnoticed,
                refused: unheard.refused,
                limit: self.parts.engine.limits().per_alertname,
                limited: self.limited,
            },
        }
    }

    /// Takes an alert of our own, with the labels that pushed ones get.
    fn raise(&mut self, mut alert: Alert) {
        let now = self.now();
        if self.parts.rules.borrow().relabel(&mut alert.labels).is_none()
            && let Some(alert) = self.parts.engine.raised(now, alert)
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
        let handled = self.parts.engine.handle(now, Event::Alerts { alerts, path });
        self.publish_changes();
        self.processed.1 += began.elapsed();
        self.processed.0 += handled.accepted.len() as u64;
        self.limit_reached(handled.limited);
        debug_log::received(&handled.accepted, now);
        // A page that is due at once leaves after the same sync as the answer, and not after a timer and another one.
        self.parts.engine.poll(now);
        let records = [handled.record, self.parts.engine.record_requests()].into_iter().flatten();
        let position = records.map(|record| self.parts.journal.append(record)).max();
        self.parts.manager.send(handled.accepted.iter().map(|state| state.id).collect());
        let changed = handled.accepted.iter().filter(|state| state.change.is_some());
        self.push = Some(Arc::new(push.of(changed.map(|state| &*state.alert))));
        self.report();
        self.refused += handled.refused as u64;
        PushResult { position, refused: handled.refused, is_stale: false }
    }

    fn limit_reached(&mut self, dropped: usize) {
        if dropped > 0 {
            self.limited += dropped as u64;
            let limit = self.parts.engine.limits().per_alertname;
            tracing::warn!(
                component = "engine",
                count = dropped,
                limit,
                "Alerts dropped: too many of one name (--alerts.per-alertname-limit)"
            );
        }
    }

    fn set_silence(&mut self, now: Timestamp, mut silence: Box<Silence>) -> SilenceResult {
        let word = if silence.id.is_empty() { "create silence" } else { "update silence" };
        let random_id = || SmolStr::new(uuid::Uuid::new_v4().to_string());
        let old = self.silence(&silence.id).filter(|old| !old.is_acknowledgement());
        if !self.hands_over_silences() || (old.is_none() && !silence.id.is_empty()) {
            return self.change_silence(
                now,
                Event::SilenceSet { silence, new_id: random_id() },
                word,
            );
        }
        // An edit creates a new silence, because the old one may expire upstream before the handover.
        silence.id = SmolStr::default();
        let new_id =
            if silence.is_acknowledgement() { random_id() } else { upstream::new_silence_id() };
        let mut result = self.change_silence(now, Event::SilenceSet { silence, new_id }, word);
        let Ok(id) = &result.id else { return result };
        self.parts.upstream.edits.record(old.as_deref(), self.silence(id).as_deref(), now);
        if let Some(old) = old.filter(|old| old.state_at(now) != SilenceState::Expired) {
            let silence = Box::new(upstream::superseded(&old, now));
            let expires_at = now
                + self
                    .parts
                    .engine
                    .delivery()
                    .plan()
                    .map_or(Duration::ZERO, |plan| plan.options().retention);
            let event = Event::Delivery(DeliveryEvent::PeerSilence { silence, expires_at });
            result.position = self.change_silence(now, event, word).position.or(result.position);
        }
        result
    }

    fn expire_silence(&mut self, now: Timestamp, id: SmolStr) -> SilenceResult {
        if self.hands_over_silences() {
            self.parts.upstream.edits.record(self.silence(&id).as_deref(), None, now);
        }
        self.change_silence(now, Event::SilenceExpired(id), "expire silence")
    }

    fn hands_over_silences(&self) -> bool {
        self.parts
            .engine
            .delivery()
            .plan()
            .is_some_and(|plan| plan.options().fallback_after.is_some())
    }

    fn silence(&self, id: &str) -> Option<Arc<Silence>> {
        self.parts.engine.delivery().silences().get(id).cloned()
    }

    fn change_silence(&mut self, now: Timestamp, event: Event, word: &str) -> SilenceResult {
        let handled = self.parts.engine.handle(now, event);
        self.publish_changes();
        let position = handled.record.map(|record| self.parts.journal.append(record));
        let change = handled.silence.unwrap_or(Err(SilenceError::NotFound));
        if self.parts.log_silences
            && let Ok(change) = &change
        {
            notices::log_silences(word, &change.changed);
        }
        SilenceResult { position, id: change.map(|change| change.id) }
    }

    fn happened(&mut self, event: Event) {
        let now = self.now();
        self.handle_at(now, event);
    }

    fn handle_at(&mut self, now: Timestamp, event: Event) {
        record(&self.parts.journal, self.parts.engine.handle(now, event));
        self.publish_changes();
    }

    /// Before anybody is answered, who may ask at once what has changed.
    fn publish_changes(&self) {
        self.changes.store(self.parts.engine.changes(), Ordering::Release);
    }

    fn figures(&mut self) -> EngineFigures {
        let now = self.now();
        let engine = &self.parts.engine;
        let mut balance = engine.ledger().balance();
        balance.add(engine.delivery().balance());
        EngineFigures {
            alerts: engine.alerts().len(),
            bytes: (engine.alerts().bytes(), engine.limits().bytes_max),
            balance,
            refused: self.refused,
            delivery: DeliveryFigures {
                per_alertname: (engine.limits().per_alertname, self.limited),
                processed: self.processed,
                ..DeliveryFigures::of(engine.delivery(), now)
            },
        }
    }

    fn snapshot(&mut self) {
        let state = self.state();
        self.parts.journal.snapshot(state);
    }

    async fn close(&mut self) -> Durability {
        let state = self.state();
        self.parts.journal.close(state).await
    }

    /// The state for a snapshot. A history that has come as far lacks nothing of what the snapshot replaces.
    fn state(&mut self) -> WriteSnapshot {
        let now = self.now();
        self.parts.engine.poll(now);
        self.parts.engine.note(now, Report::Snapshot);
        self.act();
        let snapshot = self.parts.engine.begin_snapshot();
        Box::new(move |out| snapshot.encode(out))
    }

    /// The time. If the clock has been set, the engine hears of that first.
    fn now(&mut self) -> Timestamp {
        let last_ran = std::mem::replace(&mut self.last_ran, Instant::now());
        let (Self { parts, clock, .. }, mut was_away) = (&mut *self, false);
        let now = clock.now(&mut |now, step| {
            was_away = matches!(step, DeliveryEvent::Gap(_));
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
            record(&parts.journal, parts.engine.handle(now, Event::Delivery(step)));
        });
        if let Some(peers) = self.parts.announcer.as_ref().filter(|_| was_away) {
            peers.come_back();
            // A wait that the gap interrupted continues, or a process that only runs for seconds at a time
            // would never notify.
            let remaining =
                self.caught_up_at.map_or(CATCHING_UP, |at| at.saturating_duration_since(last_ran));
            self.caught_up_at = Some(Instant::now() + remaining);
            self.cluster_changed(now);
        } else if self.caught_up_at.take_if(|at| *at <= Instant::now()).is_some() {
            self.cluster_changed(now);
        }
        now
    }

    fn pause(&mut self) -> Duration {
        let now = self.now();
        self.parts
            .engine
            .next_timeout()
            .map_or(LONGEST_SLEEP, |due| due.since(now))
            .min(LONGEST_SLEEP)
    }
}

/// Nobody waits for these records to be durable.
fn record(journal: &Journal, handled: Handled) {
    if let Some(record) = handled.record {
        journal.append_later(record);
    }
}
