//! The state machine that holds the parts together.

use std::io::BufRead;
use std::sync::Arc;
use std::time::Duration;

use super::action::{Action, DeliveryEvent, Notice};
use super::alertname_limit::AlertnameLimit;
use super::alerts::{Alerts, Hashed, Room};
use super::codec::DecodeError;
use super::delivery_replay::DeliveryFact;
use super::event::{Event, Handled};
use super::ledger::{Ledger, Recipient, RecordedOutcome};
use super::legacy::v2;
use super::limits::{Exhausted, SWEEP, StoreLimits, names_of};
use super::local_delivery::LocalDelivery;
use super::plan::Plan;
use super::record::{self, AlertsRecord};
use super::report::{Detail, Report};
use super::rule_engines::{self, RuleEngines, SilentRuleEngine};
use super::share::Shares;
use super::silence::{SilenceChange, SilenceError};
use super::snapshot::{Restored, Snapshot};
use super::stopwatch::Stopwatch;
use crate::model::{
    Accepted, Alert, AlertId, Change, Destination, LabelSet, Owed, RejectedAlert, Sequence,
    Silence, Timestamp,
};

/// How much later a group is due whose alerts could not be compared with all silences yet. A second one waits twice as
/// long, and so on: each gets its turn.
const WAIT: Duration = Duration::from_millis(10);
/// So many states of alerts are replayed in about two seconds.
const MOST_REPLAYED: u64 = 1_000_000;

/// Alertmanager's state as a pure function of events and their times.
#[derive(Debug)]
pub struct Engine {
    pub(super) limits: StoreLimits,
    pub(super) alerts: Alerts,
    pub(super) names: AlertnameLimit,
    pub(super) ledger: Ledger,
    pub(super) delivery: LocalDelivery,
    pub(super) rule_engines: RuleEngines,
    pub(super) sequence: Sequence,
    /// The last state before a snapshot was due, or begun.
    in_snapshot: Sequence,
    pub(super) swept: Timestamp,
    /// The last sweep after which alerts left.
    pub(super) cleared: Timestamp,
    /// The last time up to which everything due was done.
    pub(super) polled: Timestamp,
    /// How many of the requests that were asked for follow from what the journal has; `None` if time alone has brought
    /// something else that is reported: a history that is made anew must come to that too.
    pub(super) recorded: Option<u64>,
    /// Records that the journal has to have before the next one.
    pub(super) owed: Vec<Vec<u8>>,
    /// How many events have changed something that people are shown.
    pub(super) changes: u64,
}

impl Engine {
    /// An engine that knows nothing.
    #[must_use]
    pub fn new(limits: StoreLimits) -> Self {
        Self {
            limits,
            alerts: Alerts::default(),
            names: AlertnameLimit::default(),
            ledger: Ledger::default(),
            delivery: LocalDelivery::default(),
            rule_engines: RuleEngines::default(),
            sequence: Sequence(0),
            in_snapshot: Sequence(0),
            swept: Timestamp::ZERO,
            cleared: Timestamp::ZERO,
            polled: Timestamp::ZERO,
            recorded: Some(0),
            owed: Vec::new(),
            changes: 0,
        }
    }

    /// An engine with the state of a snapshot; the records since then follow by [`Self::replay`].
    pub fn restore(
        limits: StoreLimits,
        snapshot: impl BufRead + Send,
    ) -> Result<Self, DecodeError> {
        let Restored { swept, polled, sequence, alerts, ledger, delivery } =
            Snapshot::restore(snapshot)?;
        let newest = alerts.iter().map(|stored| stored.newest).max().unwrap_or_default();
        let names = names_of(&limits, &alerts);
        Ok(Self {
            limits,
            alerts,
            names,
            ledger,
            delivery,
            rule_engines: RuleEngines::default(),
            sequence: sequence.max(newest),
            in_snapshot: sequence,
            swept,
            cleared: swept,
            polled,
            recorded: Some(0),
            owed: Vec::new(),
            changes: 0,
        })
    }

    /// The state as it is now: a clone of the table, to be encoded elsewhere.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(self)
    }

    /// The same, for the journal: what has been accepted so far is not replayed any more.
    pub fn begin_snapshot(&mut self) -> Snapshot {
        self.in_snapshot = self.sequence;
        self.snapshot()
    }

    /// Says once that a start would have too many states to replay. The journal cannot tell by its size: a repeat is five bytes.
    pub fn is_snapshot_due(&mut self) -> bool {
        let is_due =
            self.sequence.0 - self.in_snapshot.0 >= MOST_REPLAYED.max(self.alerts.len() as u64);
        if is_due {
            self.in_snapshot = self.sequence;
        }
        is_due || self.delivery.silences.is_snapshot_due()
    }

    /// What the store holds, and for how long.
    #[must_use]
    pub fn limits(&self) -> &StoreLimits {
        &self.limits
    }

    /// The time up to which everything that was due has certainly been done.
    #[must_use]
    pub fn ran_until(&self) -> Timestamp {
        self.polled
    }

    /// The store.
    #[must_use]
    pub fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    /// What Alertmanagers are owed, and what they have acknowledged.
    #[must_use]
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// Groups, silences and notification log.
    #[must_use]
    pub fn delivery(&self) -> &LocalDelivery {
        &self.delivery
    }

    /// The rule engines that have fallen silent, by name.
    pub fn silent_rule_engines(&self) -> impl Iterator<Item = SilentRuleEngine> {
        self.rule_engines.silent()
    }

    /// From now on questions to the notification log and to the silences are measured.
    pub fn measure_queries(&mut self, nflog: Stopwatch, silences: Stopwatch) {
        self.delivery.nflog.stopwatch = nflog;
        self.delivery.silences.stopwatch = silences;
    }

    /// From now on what is decided is reported in this detail.
    pub fn report(&mut self, detail: Detail) {
        self.delivery.outbox.reports.detail = detail;
    }

    /// Also reports what only the event recorder wants to know.
    pub fn report_events(&mut self) {
        self.delivery.outbox.reports.with_events = true;
    }

    /// From now on only what was decided after `at` is reported: while a journal is replayed, whose beginning is known.
    pub fn report_after(&mut self, at: Timestamp) {
        self.delivery.outbox.reports.after = at;
    }

    /// Reports something from outside, in its place among what is decided.
    pub fn note(&mut self, at: Timestamp, report: Report) {
        self.delivery.outbox.reports.note(at, || report);
    }

    /// What was decided since the last call, each with its time.
    pub fn take_reports(&mut self) -> Vec<(Timestamp, Report)> {
        self.delivery.outbox.reports.take()
    }

    /// How much is done at a time of what may take long.
    pub fn work_in(&mut self, shares: Shares) {
        self.delivery.silences.shares = shares;
    }

    /// What is to be done outside next: after every event, and after every [`Self::poll`], until there is nothing.
    pub fn next_action(&mut self) -> Option<Action> {
        self.delivery.next_action()
    }

    /// Grows with whatever changes who fires and who is notified, but for what time alone changes. Repeats of alerts
    /// change nothing.
    #[must_use]
    pub fn changes(&self) -> u64 {
        self.changes + self.delivery.requests()
    }

    /// What the journal must have before requests leave that were asked for because their time had come: that it had.
    /// So we know after a crash what was in flight. `None` if the records say it.
    pub fn record_requests(&mut self) -> Option<Vec<u8>> {
        let requests = self.delivery.requests();
        if self.recorded.replace(requests) != Some(requests) {
            self.owed.push(record::delivery(self.polled, &DeliveryFact::Polled));
        }
        record::joined(std::mem::take(&mut self.owed))
    }

    /// Takes an event that happened at `now`, after all that was due before.
    pub fn handle(&mut self, now: Timestamp, event: Event) -> Handled {
        let due = match &event {
            Event::Delivery(event) => Self::due_before(now, event),
            _ => Some(now),
        };
        due.into_iter().for_each(|due| self.poll(due));
        let may_be_repeats = matches!(
            event,
            Event::Alerts { .. } | Event::Outcomes { .. } | Event::Attempted { .. }
        );
        let mut handled = self.take(now, event);
        let has_change = handled.accepted.iter().any(|accepted| accepted.change.is_some());
        self.changes += u64::from(has_change || (handled.record.is_some() && !may_be_repeats));
        if let Some(record) = handled.record.take() {
            self.recorded = Some(self.delivery.requests());
            self.owed.push(record);
            handled.record = record::joined(std::mem::take(&mut self.owed));
        }
        self.debug_assert_invariants();
        handled
    }

    /// What was due until when before an event. After a start, a gap, and when the clock was set back, what seems overdue
    /// is not: the event says what is due.
    pub(super) fn due_before(now: Timestamp, event: &DeliveryEvent) -> Option<Timestamp> {
        match event {
            DeliveryEvent::Started { .. } => None,
            DeliveryEvent::ClockSetBack(by) => Some(now + *by),
            DeliveryEvent::Gap(length) => Some(now - *length),
            _ => Some(now),
        }
    }

    fn take(&mut self, now: Timestamp, event: Event) -> Handled {
        match event {
            Event::Alerts { alerts, path } => self.handle_alerts(now, alerts, path),
            Event::Destinations(active) => {
                let changed = self.set_destinations(now, &active);
                let record = changed.then(|| record::destinations(now, &active));
                Handled { record, ..Handled::default() }
            }
            Event::Outcomes { destination, outcomes, notifies } => {
                let recorded = self.ledger.record_outcomes(&destination, &outcomes, &self.alerts);
                self.ledger.forget_taken(&destination, &recorded, &self.alerts);
                let accepted = if notifies { self.accepted_pushes(&outcomes) } else { Vec::new() };
                self.track_accepted(now, &destination, &accepted);
                self.report_forwarded(now, &destination, &recorded);
                self.changes += u64::from(!recorded.is_empty());
                let record = record::outcomes(now, &destination, &recorded, &accepted);
                Handled { record, ..Handled::default() }
            }
            Event::Attempted { destination, accepted } => {
                let changed = self.track_attempt(now, &destination, accepted);
                let record = changed.then(|| record::attempted(now, &destination, accepted));
                Handled { record, ..Handled::default() }
            }
            Event::Rejected { destination, id, reason } => {
                let is_known = self.reject(now, &destination, id, &reason);
                let record = is_known.then(|| record::rejected(now, &destination, id, &reason));
                Handled { record, ..Handled::default() }
            }
            Event::PlanApplied(plan) => {
                let fact = DeliveryFact::Plan(plan.encode());
                self.apply_plan(now, plan);
                Handled { record: Some(record::delivery(now, &fact)), ..Handled::default() }
            }
            Event::PlanRemoved => {
                let removed = self.remove_plan(now);
                let record =
                    removed.then(|| record::delivery(now, &DeliveryFact::Plan(Vec::new())));
                Handled { record, ..Handled::default() }
            }
            Event::SilenceSet { silence, new_id } => {
                let result = self.delivery.set_silence(*silence, new_id, now);
                self.silence_handled(now, result)
            }
            Event::SilenceExpired(id) => {
                let result = self.delivery.expire_silence(&id, now);
                self.silence_handled(now, result)
            }
            Event::Delivery(event) => {
                self.follow(now, &event);
                let fact = self.delivery.handle_recorded(now, event);
                let record = fact.map(|fact| record::delivery(now, &fact));
                Handled { record, ..Handled::default() }
            }
        }
    }

    /// What an event of local delivery means for the store and its Alertmanagers.
    pub(super) fn follow(&mut self, now: Timestamp, event: &DeliveryEvent) {
        let reports = &mut self.delivery.outbox.reports;
        match *event {
            DeliveryEvent::Started { stopped_at, .. } => {
                reports.note(now, || Report::Started);
                if !stopped_at.is_zero() && stopped_at < now {
                    reports.note(now, || Report::Away(stopped_at));
                }
            }
            DeliveryEvent::Gap(length) => reports.note(now, || Report::Away(now - length)),
            _ => {}
        }
        match event {
            DeliveryEvent::Started { .. } | DeliveryEvent::Gap(_) => {
                self.ledger.forget_repeats();
                self.rule_engines.forget();
            }
            DeliveryEvent::ClockSetBack(by) => {
                self.rule_engines.forget();
                self.alerts.set_back(now, *by);
                // Or a start would take the time until then for another step back.
                (self.swept, self.polled) = (self.swept.min(now), now);
            }
            _ => {}
        }
    }

    fn silence_handled(
        &self,
        now: Timestamp,
        result: Result<SilenceChange, SilenceError>,
    ) -> Handled {
        let versions: Vec<(Silence, Timestamp)> = result
            .iter()
            .flat_map(|change| &change.changed)
            .map(|silence| (Silence::clone(silence), self.delivery.kept_until(silence)))
            .collect();
        let record = (!versions.is_empty())
            .then(|| record::delivery(now, &DeliveryFact::Silences(versions)));
        Handled { record, silence: Some(result), ..Handled::default() }
    }

    pub(super) fn report_forwarded(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        recorded: &[RecordedOutcome],
    ) {
        if recorded.is_empty() {
            return;
        }
        let alerts = &self.alerts;
        self.delivery.outbox.reports.note(now, || Report::Forwarded {
            to: destination.clone(),
            outcomes: recorded
                .iter()
                .filter_map(|recorded| {
                    let stored = alerts.get_by_id(recorded.id)?;
                    Some((Arc::clone(&stored.alert), recorded.change, recorded.outcome))
                })
                .collect(),
        });
    }

    pub(super) fn apply_plan(&mut self, now: Timestamp, plan: Arc<Plan>) {
        let mut alerts: Vec<(AlertId, Arc<Alert>)> =
            self.alerts.iter().map(|stored| (stored.id, Arc::clone(&stored.alert))).collect();
        alerts.sort_unstable_by_key(|(id, _)| *id);
        v2::thaw_gate(&mut self.delivery, now);
        self.delivery.apply_plan(now, plan, &alerts);
        self.configure_fallback(now);
    }

    /// Returns true if there was a plan.
    pub(super) fn remove_plan(&mut self, now: Timestamp) -> bool {
        let removed = self.delivery.remove_plan();
        self.configure_fallback(now);
        removed
    }

    /// Returns true if the Alertmanagers changed.
    pub(super) fn set_destinations(&mut self, now: Timestamp, active: &[Destination]) -> bool {
        let changed = self.ledger.set_destinations(now, active, &self.alerts);
        if changed {
            self.configure_fallback(now);
        }
        changed
    }

    fn handle_alerts(
        &mut self,
        now: Timestamp,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
    ) -> Handled {
        for name in self.rule_engines.heard(now, &alerts) {
            self.raise_returned(&name, now);
        }
        let mut record = AlertsRecord::new(now, path.as_deref());
        let mut handled =
            Handled { accepted: Vec::with_capacity(alerts.len()), ..Handled::default() };
        let (room, mut exhausted) = (self.limits.room(), Exhausted::default());
        let hashed = |alert| self.alerts.hashed(Alert { updated_at: now, ..alert });
        let alerts: Vec<Hashed> = alerts.into_iter().map(hashed).collect();
        self.alerts.read_ahead(&alerts);
        for hashed in alerts {
            if !self.has_room(&hashed.alert, now) {
                handled.limited += 1;
                let by = format!("--alerts.per-alertname-limit={}", self.limits.per_alertname);
                let dropped = || Report::Dropped { labels: hashed.alert.labels.clone(), by };
                self.delivery.outbox.reports.note(now, dropped);
                continue;
            }
            self.make_room(now, &hashed, &mut exhausted, &mut record);
            match self.accept(hashed, path.clone(), None, room) {
                Some((accepted, previous)) => {
                    if let Some(previous) = &previous
                        && let Some(replaced) = self.rule_engines.pushed(previous, &accepted.alert)
                    {
                        self.raise_returned(&replaced, now);
                    }
                    record.push(accepted.id, &accepted.alert, previous.as_deref());
                    handled.accepted.push(accepted);
                }
                None => handled.refused += 1,
            }
        }
        handled.record = record.finish();
        handled
    }

    /// Somebody speaks for a rule engine that was silent.
    fn raise_returned(&mut self, rule_engine: &str, now: Timestamp) {
        let resolved = rule_engines::resolved_alert_of(rule_engine, now);
        self.delivery.outbox.push(Action::Raise(Box::new(resolved)));
    }

    /// An alert of our own ([`Action::Raise`]), now that it has the labels that pushed ones get: as it is to be accepted.
    /// That one is resolved is nothing if it does not fire.
    #[must_use]
    pub fn raised(&self, now: Timestamp, alert: Alert) -> Option<Alert> {
        if !alert.is_resolved_at(now) {
            return Some(alert);
        }
        let stored = self.alerts.get(&alert.labels).filter(|stored| stored.is_firing_at(now))?;
        Some(Alert { ends_at: now, ..Alert::clone(&stored.alert) })
    }

    /// Looks whether a rule engine has fallen silent. Whoever we notify hears of that.
    fn check_rule_engines(&mut self, now: Timestamp) {
        if self.rule_engines.next_check().is_none_or(|at| at > now) {
            return;
        }
        for silent in self.rule_engines.check(now, self.delivery.memory.started_at, &self.alerts) {
            if self.delivery.plan.is_some() {
                let alert = rule_engines::alert_of(&silent, now);
                self.delivery.outbox.push(Action::Raise(Box::new(alert)));
            }
            self.delivery.outbox.push(Action::Notice(Notice::RuleEngineSilent(silent)));
        }
    }

    /// Notes why an alert was refused. Whether it is there.
    pub(super) fn reject(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        id: AlertId,
        reason: &str,
    ) -> bool {
        let Some(slot) = self.alerts.slot_of_id(id) else { return false };
        let Some(stored) = self.alerts.at(slot) else { return false };
        self.delivery.outbox.reports.note(now, || Report::Rejected {
            url: Arc::clone(&destination.url),
            alert: Arc::clone(&stored.alert),
            reason: Arc::from(reason),
        });
        let rejected = RejectedAlert {
            destination: destination.clone(),
            labels: stored.alert.labels.clone(),
            reason: Arc::from(reason),
            at: now,
            times: 1,
        };
        self.ledger.reject(rejected, slot);
        true
    }

    pub(super) fn accept(
        &mut self,
        hashed: Hashed,
        path: Option<Arc<str>>,
        id: Option<AlertId>,
        room: Room,
    ) -> Option<(Accepted, Option<Arc<Alert>>)> {
        let sequence = Sequence(self.sequence.0 + 1);
        let (now, hash) = (hashed.alert.updated_at, hashed.hash);
        let put = self.alerts.put(hashed, sequence, path.clone(), id, room).ok()?;
        self.sequence = sequence;
        self.ledger.accept(put.slot, put.change);
        let stored = self.alerts.at(put.slot)?;
        let (id, stored) = (stored.id, Arc::clone(&stored.alert));
        if self.limits.per_alertname > 0
            && (put.previous.is_none() || put.change == Some(Change::Firing))
        {
            self.names.insert(stored.name(), id);
        }
        if put.previous.is_none() {
            self.delivery.silences.alert_added(put.slot);
            self.delivery.outbox.reports.note_event(now, || Report::Created(Arc::clone(&stored)));
        }
        let timed_out =
            |old: &&Arc<Alert>| !old.is_resolved_at(old.updated_at) && old.is_resolved_at(now);
        let timed_out = put.previous.as_ref().filter(|_| put.change.is_some()).filter(timed_out);
        if let Some(old) = timed_out.filter(|old| old.ends_at > self.swept) {
            // No sweep has seen that it was over.
            self.delivery.outbox.reports.note(now, || Report::TimedOut(Arc::clone(old)));
        }
        if let Some(change) = put.change {
            let report = || Report::Changed { alert: Arc::clone(&stored), hash, change };
            self.delivery.outbox.reports.note(now, report);
        }
        self.delivery.put(now, (put.slot, id), &stored, put.change);
        self.track_push(now, id, &put);
        let accepted = Accepted { id, sequence, alert: put.received, change: put.change, path };
        Some((accepted, put.previous))
    }

    /// Whether silences are still to be compared with alerts.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.delivery.silences.matches.is_behind()
    }

    /// Compares silences with alerts of which one is new, for some ten milliseconds. A group for which that is not done when
    /// it is due waits.
    pub fn compare_silences(&mut self) {
        // What is due next counts as of its own time, which may be over.
        self.delivery.silences.compare_ahead(&self.alerts, self.polled);
    }

    /// When [`Self::poll`] has something to do next; `None` while there is nothing.
    #[must_use]
    pub fn next_timeout(&self) -> Option<Timestamp> {
        let sweep = (!self.alerts.is_empty())
            .then(|| Timestamp::from_unix(self.swept.unix_seconds().saturating_add(SWEEP), 0));
        let timeouts = [
            sweep,
            self.delivery.next_timeout(),
            self.coverage_timeout(),
            self.rule_engines.next_check(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// Fires what is due at `now`, as if each had been fired on time. A group waits if the silences could not be compared
    /// with its alerts in the time of a step: nobody is paged through a silence, and nothing else is held up.
    pub fn poll(&mut self, now: Timestamp) {
        let mut share = self.delivery.silences.shares.next_turn();
        let (mut until, reported) = (now, self.delivery.outbox.reports.count());
        while let Some(due) = self.first_due(now) {
            let group = self.delivery.asks_silences(due);
            let Some(serial) = group.filter(|_| !self.delivery.knows_silences(due, &mut share))
            else {
                self.delivery.fire(due);
                continue;
            };
            until = until + WAIT;
            self.delivery.wait(serial, until);
            self.owed.push(record::delivery(due, &DeliveryFact::Waits(serial, until)));
        }
        self.delivery.silences.shares.turn_ended(&share);
        self.delivery.silences.matches.done(&share);
        // After a crash only that time counts against the Alertmanagers of which the journal knows that we ran.
        let counts =
            now.unix_seconds() != self.polled.unix_seconds() && self.is_fallback_counting(now);
        self.polled_at(now);
        self.clear(now);
        if counts || self.delivery.outbox.reports.count() > reported {
            self.recorded = None;
        }
        self.debug_assert_invariants();
    }

    /// When local delivery is due next, if that is by `now`. The store has been swept until then, and the
    /// timers of the fallback have fired.
    pub(super) fn first_due(&mut self, now: Timestamp) -> Option<Timestamp> {
        loop {
            let due = self.delivery.next_timeout().filter(|due| *due <= now);
            let coverage = self.coverage_timeout().filter(|at| *at <= due.unwrap_or(now));
            self.sweep(coverage.or(due)? - Duration::from_nanos(1));
            let Some(at) = coverage else { return due };
            self.expire_coverage(at);
        }
    }

    fn coverage_timeout(&self) -> Option<Timestamp> {
        self.delivery.coverage.as_ref()?.next_timeout()
    }

    pub(super) fn polled_at(&mut self, now: Timestamp) {
        self.check_rule_engines(now);
        self.sweep(now);
        self.polled = now;
    }

    /// What a destination is owed to which no request failed since `works_since`, at most `limit` alerts; if it has started anew, also all that fires and was heard
    /// since our own start.
    pub fn owed(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        works_since: Timestamp,
        has_restarted: bool,
        limit: usize,
    ) -> Owed {
        let to = Recipient { destination, works_since };
        self.ledger.owed(now, to, has_restarted, self.delivery.memory, limit, &self.alerts)
    }

    /// Makes rejected alerts due once more, as far as there is something to say of them, and gives those.
    pub fn retry_rejected(&mut self, now: Timestamp, wanted: &[LabelSet]) -> Vec<AlertId> {
        self.ledger.retry(now, wanted, &self.alerts)
    }

    /// The newest states of these alerts, as far as they are still to be sent to a destination.
    #[must_use]
    pub fn batch(
        &self,
        now: Timestamp,
        destination: &Destination,
        ids: &[AlertId],
        works_since: Timestamp,
    ) -> Vec<Accepted> {
        self.ledger.batch(now, Recipient { destination, works_since }, ids, &self.alerts)
    }
}
