//! Accepts pushed alerts, and raises alerts about rule engines that have stopped pushing.

use std::sync::Arc;

use super::action::{Action, Notice};
use super::engine::Engine;
use super::event::{Handled, LateResend};
use super::persist::alerts_record::AlertsRecord;
use super::report::Report;
use super::store::alerts::{Capacity, HashedAlert, Origin};
use super::store::eviction::Exhausted;
use super::store::origin::{Origins, lacks_start};
use super::store::rule_engines;
use crate::model::{Accepted, Alert, AlertId, Change, Sequence, Timestamp};

impl Engine {
    pub(super) fn handle_alerts(
        &mut self,
        now: Timestamp,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
    ) -> Handled {
        for name in self.rule_engines.record_push(now, &alerts) {
            self.resolve_silent_alert(&name, now);
        }
        let mut record = AlertsRecord::new(now, path.as_deref());
        let mut handled =
            Handled { accepted: Vec::with_capacity(alerts.len()), ..Handled::default() };
        let mut exhausted = Exhausted::default();
        let hashed = |alert: Alert| {
            let starts_at =
                if lacks_start(&alert) { now.min(alert.ends_at) } else { alert.starts_at };
            self.alerts.hashed(Alert { starts_at, updated_at: now, ..alert })
        };
        let mut alerts: Vec<HashedAlert> = alerts.into_iter().map(hashed).collect();
        alerts.iter_mut().for_each(|new| new.extension = self.limits.extend(&mut new.alert));
        self.alerts.prefetch(&alerts);
        for hashed in alerts {
            if !self.is_within_alertname_limit(&hashed.alert, now) {
                handled.limited += 1;
                let by = format!("--alerts.per-alertname-limit={}", self.limits.per_alertname);
                let dropped = || Report::Dropped { labels: hashed.alert.labels.clone(), by };
                self.delivery.outbox.reports.note(now, dropped);
                continue;
            }
            self.evict_to_fit(now, &hashed, &mut exhausted, &mut record);
            let extension = hashed.extension;
            match self.accept(hashed, path.clone(), None, self.capacity()) {
                Some((accepted, previous)) => {
                    if let Some(previous) = &previous
                        && let Some(replaced) =
                            self.rule_engines.record_takeover(previous, &accepted.alert)
                    {
                        self.resolve_silent_alert(&replaced, now);
                    }
                    if accepted.change == Some(Change::Firing)
                        && let Some(previous) = &previous
                    {
                        self.disagreements.record(previous, &accepted.alert);
                        if self.is_late_resend(previous, &accepted.alert) {
                            handled.late_resend = Some(LateResend {
                                previous: Arc::clone(previous),
                                received_at: now,
                            });
                        }
                    }
                    record.set_extension(extension);
                    record.push(accepted.id, &accepted.alert, previous.as_deref());
                    handled.accepted.push(accepted);
                }
                None => handled.rejected += 1,
            }
        }
        handled.record = record.finish(&mut self.compressor);
        handled
    }

    /// Returns true if `previous` timed out although `firing` says that it never stopped. A timeout
    /// across a restart is not the client's fault.
    fn is_late_resend(&self, previous: &Alert, firing: &Alert) -> bool {
        !previous.is_resolved_at(previous.updated_at)
            && firing.starts_at < previous.ends_at
            && previous.updated_at >= self.delivery.grace.started_at
    }

    /// Resolves a rule engine's `RuleEngineSilent` alert.
    fn resolve_silent_alert(&mut self, name: &str, now: Timestamp) {
        let resolved = rule_engines::resolved_silent_alert(name, now);
        self.delivery.outbox.push(Action::Raise(Box::new(resolved)));
    }

    /// Takes an alert from `Action::Raise` after labelling, and returns the state to push. Returns
    /// `None` for the resolve of an alert that is not firing.
    #[must_use]
    pub fn raised(&self, now: Timestamp, alert: Alert) -> Option<Alert> {
        if !alert.is_resolved_at(now) {
            return Some(alert);
        }
        let stored = self.alerts.get(&alert.labels).filter(|stored| stored.is_firing_at(now))?;
        Some(Alert { ends_at: now, ..Alert::clone(&stored.alert) })
    }

    /// Logs each rule engine that has stopped pushing, and raises an alert for it if there is a
    /// plan. A shadow raises none: it would forward the alert, and page, when its trial ends.
    pub(super) fn check_rule_engines(&mut self, now: Timestamp) {
        if self.rule_engines.next_check().is_none_or(|at| at > now) {
            return;
        }
        for silent in self.rule_engines.check(now, self.delivery.grace.started_at, &self.alerts) {
            if self.delivery.plan.as_ref().is_some_and(|plan| !plan.options().shadow) {
                let alert = rule_engines::silent_alert(&silent, now);
                self.delivery.outbox.push(Action::Raise(Box::new(alert)));
            }
            self.delivery.outbox.push(Action::Notice(Notice::RuleEngineSilent(silent)));
        }
    }

    pub(super) fn accept(
        &mut self,
        hashed: HashedAlert,
        path: Option<Arc<str>>,
        id: Option<AlertId>,
        capacity: Capacity,
    ) -> Option<(Accepted, Option<Arc<Alert>>)> {
        let sequence = Sequence(self.sequence.0 + 1);
        let now = hashed.alert.updated_at;
        let hash = hashed.hash;
        let put = self.alerts.put(hashed, sequence, path.clone(), id, capacity).ok()?;
        self.sequence = sequence;
        let polled = self.delivery.direct.sender.as_deref();
        Origins { polled, switches: &self.limits.switches }.classify(&mut self.alerts, &put);
        if self.alerts.at(put.slot)?.origin != Origin::Backup {
            self.ledger.accept(put.slot, put.change, &self.alerts);
        }
        let old_rules = self.old_rules();
        if old_rules.keeps_only_first_pushes() && put.change.is_none() {
            self.ledger.stop_keeping(put.slot);
        }

        let stored = self.alerts.at(put.slot)?;
        if let Some(fallback) = &mut self.delivery.fallback {
            fallback.timeouts.record_push(now, stored, put.change, &self.alerts);
            if stored.is_event() && !old_rules.doubts_timeouts_of_events() {
                fallback.timeouts.record_event(stored);
            }
            self.awaited.record_push(stored);
        }

        let id = stored.id;
        let stored = Arc::clone(&stored.alert);
        if self.limits.per_alertname > 0
            && (put.previous.is_none() || put.change == Some(Change::Firing))
        {
            self.alertname_limit.insert(stored.name(), id);
        }
        if put.previous.is_none() {
            self.delivery.silences.alert_added(put.slot);
            self.delivery.outbox.reports.note_event(now, || Report::Created(Arc::clone(&stored)));
        }
        let timed_out =
            |old: &&Arc<Alert>| !old.is_resolved_at(old.updated_at) && old.is_resolved_at(now);
        let timed_out = put.previous.as_ref().filter(|_| put.change.is_some()).filter(timed_out);
        if let Some(old) = timed_out.filter(|old| old.ends_at > self.swept_at) {
            // No sweep has reported this timeout.
            self.delivery.outbox.reports.note(now, || Report::TimedOut(Arc::clone(old)));
        }
        if let Some(change) = put.change {
            let report = || Report::Changed { alert: Arc::clone(&stored), hash, change };
            self.delivery.outbox.reports.note(now, report);
            let ended =
                if change == Change::Resolved { Some(&stored) } else { put.previous.as_ref() };
            ended.into_iter().for_each(|alert| self.end_firing(now, id, alert.ends_at));
        }
        self.delivery.put(now, (put.slot, id), &stored, put.change);
        self.update_source(put.slot);
        self.track_push(now, id, &put);
        if put.change == Some(Change::Firing) {
            self.open_firing(now, id, &stored, None);
        }
        let accepted = Accepted {
            id,
            sequence,
            alert: put.received,
            change: put.change,
            path,
            is_late_event: false,
        };
        Some((accepted, put.previous))
    }
}
