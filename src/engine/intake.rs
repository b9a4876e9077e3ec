//! Accepts pushed alerts, and raises alerts about rule engines that have stopped pushing.
//!
//! A rule engine that restarts stops resending its alerts for some minutes, so they would time out
//! and resolve falsely. Intake therefore adds a *grace*, by which an alert keeps firing after its
//! `endsAt`: 15m by default.
//!
//! An alert *fires only by the grace* between its sender's `endsAt` and the extended one.
//!
//! By default, the Alertmanagers get the longer `endsAt` only if tocsin is the alert's *only path*,
//! which means that its sender does not also push to them. The *polled* rule engine is that of
//! `--prometheus.url`.
//!
//! The *plan* is the compiled configuration of tocsin's own routes. *Local routes* get every alert,
//! while the *backup* gets only those for which Alertmanager does not page. A *shadow* sends no
//! notification. A *relayed* alert has come through another tocsin.

use std::sync::Arc;

use super::action::{Action, Notice};
use super::engine::Engine;
use super::input::{Handled, LateResend};
use super::persist::alerts_record::AlertsRecord;
use super::report::Report;
use super::routing::plan::Plan;
use super::routing::root::Root;
use super::store::alerts::{Capacity, HashedAlert, Origin, StoredAlert};
use super::store::ends::{Grace, GraceScope};
use super::store::eviction::Exhausted;
use super::store::inhibitor_grace::FiringTargets;
use super::store::origin::{Origins, lacks_start};
use super::store::timeout_grace::DEFAULT_GRACE;
use crate::engine::store::ends::Audience;
use crate::model::{Accepted, Alert, AlertId, Change, Sequence, Timestamp, Timing};

impl Engine {
    /// For a push that may be old: removes the alerts that their sender will resend soon. An old
    /// firing alert whose `endsAt` has passed would read as a resolve. Returns true if any was
    /// removed.
    pub fn drop_resent(&self, now: Timestamp, alerts: &mut Vec<Alert>) -> bool {
        let count = alerts.len();
        if self.will_be_resent(now, alerts) {
            let origins =
                Origins { polled: &self.delivery.direct, switches: &self.limits.switches };
            alerts.retain(|it| origins.is_resent_late(now, it, self.alerts.get(&it.labels)));
        }
        alerts.len() < count
    }

    pub(super) fn handle_alerts(
        &mut self,
        now: Timestamp,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        is_over_socket: bool,
    ) -> Handled {
        let resolves = self.rule_engines.record_push(now, &alerts);
        self.raise_all(resolves);

        let mut record = AlertsRecord::new(now, path.as_deref());
        let mut handled =
            Handled { accepted: Vec::with_capacity(alerts.len()), ..Handled::default() };
        let (mut exhausted, targets) = (Exhausted::default(), FiringTargets::default());
        for mut hashed in self.prepare(now, alerts) {
            self.add_grace(&mut hashed, is_over_socket, path.is_some(), &targets);
            if !self.is_within_alertname_limit(&hashed.alert, now) {
                self.report_limited(now, &hashed.alert);
                handled.limited += 1;
                continue;
            }

            self.evict_to_fit(now, &hashed, &mut exhausted, &mut record);
            let (grace, is_only_path, capacity) =
                (hashed.grace, hashed.is_only_path, self.capacity());
            let Some((accepted, previous)) = self.accept(hashed, path.clone(), None, capacity)
            else {
                handled.rejected += 1;
                continue;
            };

            if let Some(previous) = &previous {
                self.watch_senders(now, previous, &accepted, &mut handled);
            }
            record.set_grace(grace, is_only_path);
            record.push(accepted.id, &accepted.alert, previous.as_deref());
            handled.accepted.push(accepted);
        }

        handled.record = record.finish(&mut self.compressor);
        handled
    }

    /// Resolves the alerts that fire only by the grace, at the ends that their sender gave.
    pub(super) fn end_grace(&mut self, now: Timestamp, states: &[(AlertId, Sequence)]) -> Handled {
        let (mut record, mut handled) = (AlertsRecord::new(now, None), Handled::default());
        for (id, sequence) in states {
            let stored = self.alerts.get_by_id(*id).filter(|it| it.newest == *sequence);
            let Some(stored) = stored.filter(|it| self.is_in_grace(it, now)) else { continue };

            let resolve =
                self.alerts.hashed(Alert { updated_at: now, ..Alert::clone(&stored.alert) });
            let resolve = HashedAlert { is_only_path: stored.is_only_path, ..resolve };
            record.set_grace(Grace::NONE, resolve.is_only_path);
            if let Some((accepted, previous)) =
                self.accept(resolve, None, None, Capacity::UNLIMITED)
            {
                record.push(accepted.id, &accepted.alert, previous.as_deref());
                handled.accepted.push(accepted);
            }
        }
        Handled { record: record.finish(&mut self.compressor), ..handled }
    }

    /// The alert as the forwarder needs it to end its grace. `None` unless it fires only by that.
    #[must_use]
    pub fn state_in_grace(&self, stored: &StoredAlert, now: Timestamp) -> Option<Accepted> {
        self.is_in_grace(stored, now).then(|| Accepted {
            id: stored.id,
            sequence: stored.newest,
            alert: Arc::clone(&stored.alert),
            change: None,
            path: None,
            timing: Timing::Ended(self.ledger.firing_end(stored)),
        })
    }

    pub(super) fn is_in_grace(&self, stored: &StoredAlert, now: Timestamp) -> bool {
        stored.phase == Change::Firing
            && stored.end(Audience::Sender) <= now
            && stored.end(Audience::Sender) < stored.end(Audience::Anyone)
            && self.delivery.grace.is_firing(&(stored, Audience::Anyone), now)
    }

    /// Gives pushed alerts their times and hashes.
    fn prepare(&self, now: Timestamp, alerts: Vec<Alert>) -> Vec<HashedAlert> {
        let hashed = |alert: Alert| {
            let starts_at =
                if lacks_start(&alert) { now.min(alert.ends_at) } else { alert.starts_at };
            self.alerts.hashed(Alert { starts_at, updated_at: now, ..alert })
        };
        let alerts: Vec<HashedAlert> = alerts.into_iter().map(hashed).collect();
        self.alerts.prefetch(&alerts);
        alerts
    }

    /// Decides whether tocsin is a pushed alert's only path, and adds the timeout grace.
    fn add_grace(
        &self,
        new: &mut HashedAlert,
        is_over_socket: bool,
        is_relayed: bool,
        targets: &FiringTargets,
    ) {
        let polled = &self.delivery.direct;
        let origins = Origins { polled, switches: &self.limits.switches };
        let is_only_path = is_over_socket
            || (polled.is_only_path
                && origins.is_from_rule_engine(&new.alert)
                && polled.is_sender_of(&new.alert));

        // A replacement for Alertmanager and a shadow keep Alertmanager's timeouts.
        let plan = self.delivery.plan.as_deref();
        let has_default = plan.is_some_and(|plan| plan.has(Root::Local))
            || (is_only_path && plan.is_none_or(Plan::has_backup));
        let default =
            (has_default && origins.is_rule_at_first_push(&new.alert)).then_some(DEFAULT_GRACE);
        let grace = self.limits.timeout_grace.or(default).unwrap_or_default();

        // If a relayed alert is valid for this long, an earlier tocsin has extended it.
        let is_extended = is_relayed && new.alert.ends_at > new.alert.updated_at + grace;
        new.is_only_path = is_only_path;
        if grace.is_zero()
            || is_extended
            || !self.limits.may_extend(&new.alert)
            || self.may_only_feed_switch(&new.alert, targets, new.alert.updated_at)
        {
            return;
        }

        let mut scope = match plan {
            _ if is_only_path || self.limits.timeout_grace.is_some() => GraceScope::Everyone,
            Some(plan) if plan.has_backup() => GraceScope::LocalRoutes,
            _ => GraceScope::Routes,
        };
        if new.alert.is_resolved_at(new.alert.updated_at) {
            let Some(firing) = self.extended_firing(&new.alert) else { return };
            // It may be a real resolve, which must not reopen an incident that has timed out.
            if scope == GraceScope::Everyone
                && !firing.fires(Audience::Alertmanagers, new.alert.updated_at)
            {
                (scope, new.is_only_path) = (GraceScope::Routes, false);
            }
        }
        new.grace = Grace { scope, ..Grace::NONE }.with_length(grace);
    }

    /// The stored firing alert whose `endsAt` is earlier than that of the `expired` push. Such a
    /// push is a resend that has waited in its sender's queue, or else a resolve, which Prometheus
    /// soon repeats unchanged.
    fn extended_firing(&self, expired: &Alert) -> Option<&StoredAlert> {
        self.alerts.get(&expired.labels).filter(|stored| {
            stored.origin == Origin::RuleEngine
                && stored.was_pushed_firing(Audience::Anyone)
                && stored.end(Audience::Sender) < expired.ends_at
                && self.delivery.grace.is_firing(&(*stored, Audience::Anyone), expired.updated_at)
        })
    }

    fn report_limited(&mut self, now: Timestamp, alert: &Alert) {
        let by = format!("--alerts.per-alertname-limit={}", self.limits.per_alertname);
        let dropped = || Report::Dropped { labels: alert.labels.clone(), by };
        self.delivery.outbox.reports.note(now, dropped);
    }

    /// Notes a sender that replaces another, disagrees with another, or resends too late.
    fn watch_senders(
        &mut self,
        now: Timestamp,
        previous: &Arc<Alert>,
        accepted: &Accepted,
        handled: &mut Handled,
    ) {
        if let Some(resolves) = self.rule_engines.record_takeover(previous, &accepted.alert) {
            self.raise_all(resolves);
        }
        if accepted.change != Some(Change::Firing) {
            return;
        }

        self.disagreements.record(previous, &accepted.alert);
        if self.is_late_resend(previous, &accepted.alert) {
            handled.late_resend =
                Some(LateResend { previous: Arc::clone(previous), received_at: now });
        }
    }

    /// Returns true if `previous` timed out although `firing` says that it never stopped. A timeout
    /// across a restart is not the client's fault.
    fn is_late_resend(&self, previous: &Alert, firing: &Alert) -> bool {
        !previous.is_resolved_at(previous.updated_at)
            && firing.starts_at < previous.ends_at
            && previous.updated_at >= self.delivery.grace.started_at
    }

    fn raise_all(&mut self, alerts: Vec<Alert>) {
        for alert in alerts {
            self.delivery.outbox.push(Action::Raise(Box::new(alert)));
        }
    }

    /// Takes an alert from `Action::Raise` after labelling, and returns the state to push. Returns
    /// `None` for the resolve of an alert that is not firing.
    #[must_use]
    pub fn raised(&self, now: Timestamp, alert: Alert) -> Option<Alert> {
        if !alert.is_resolved_at(now) {
            return Some(alert);
        }
        let stored =
            self.alerts.get(&alert.labels).filter(|stored| stored.fires(Audience::Routes, now))?;
        Some(Alert { ends_at: now, ..Alert::clone(&stored.alert) })
    }

    /// Returns true if timeouts alone cause `RuleEngineSilent`. A removed rule causes them too, so a
    /// forwarder raises none. Nor does a shadow, which would forward the alert when its trial ends.
    fn raises_silent_alerts(&self) -> bool {
        self.delivery.plan.as_ref().is_some_and(|plan| !plan.options().shadow)
    }

    /// Sets the senders whose death tocsin detects by their missing `Watchdog` alert. Raising
    /// `RuleEngineSilent` for their timeouts too would report it twice.
    pub(crate) fn set_senders_with_watchdog<'a>(&mut self, names: impl Iterator<Item = &'a str>) {
        self.rule_engines.with_watchdog = names.map(Box::from).collect();
    }

    /// The rule engines whose alerts have timed out, but that are not silent yet. Each has the time
    /// of its last push.
    pub(crate) fn late_rule_engines(&self) -> impl Iterator<Item = (&str, Timestamp)> {
        self.rule_engines.late()
    }

    /// Logs each rule engine that has stopped pushing, and raises an alert for it.
    pub(super) fn check_rule_engines(&mut self, now: Timestamp) {
        if self.rule_engines.next_check().is_none_or(|at| at > now) {
            return;
        }
        let started_at = self.delivery.grace.started_at;
        for silent in self.rule_engines.check(now, started_at, &self.alerts, &self.limits.switches)
        {
            if self.raises_silent_alerts() {
                self.raise_all(self.rule_engines.silent_alerts(&silent, now));
            }
            self.delivery.outbox.push(Action::Notice(Notice::RuleEngineSilent(silent)));
        }
    }
}
