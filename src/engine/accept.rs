//! Stores one state of an alert, and passes it on: to the ledger, which records it as pending for
//! each Alertmanager, to the aggregation groups, and to the backup.
//!
//! A live push, the replay of its journal record and a merge of two journals all use this function.
//! If they differed, a restart would not reproduce the state.
//!
//! A *root* is the route tree of one file: the `alertmanager.yml`, or the local routes. Each root
//! gets the alert with its own end: see `store::ends`. An *event* is an alert that no rule engine
//! resends, such as a cron job's.

use std::sync::Arc;

use super::engine::Engine;
use super::report::Report;
use super::routing::root::Root;
use super::store::alerts::{AlertSlot, Capacity, HashedAlert, Origin, PutResult};
use super::store::origin::Origins;
use crate::engine::store::ends::Audience;
use crate::model::{Accepted, Alert, AlertId, Change, Sequence, Timestamp, Timing};

impl Engine {
    /// Returns the accepted state and the one that it replaces, or `None` if the store is full.
    pub(super) fn accept(
        &mut self,
        hashed: HashedAlert,
        path: Option<Arc<str>>,
        id: Option<AlertId>,
        capacity: Capacity,
    ) -> Option<(Accepted, Option<Arc<Alert>>)> {
        let (now, hash) = (hashed.alert.updated_at, hashed.hash);
        let sequence = Sequence(self.sequence.0 + 1);
        let put = self.alerts.put(hashed, sequence, path.clone(), id, capacity).ok()?;
        self.sequence = sequence;

        self.classify(&put);
        let is_missed = self.make_due_for_alertmanagers(&put);

        let stored = self.alerts.at(put.slot)?;
        let (id, merged) = (stored.id, stored.state(Audience::Routes));
        if let Some(change) = put.change {
            self.index_change(id, &merged, &put);
            self.report_change(now, &merged, hash, change, put.previous.as_ref());
        }

        self.backup_on_push_stored(now, &put);
        for &root in self.delivery.plan.as_ref().map_or_default(|plan| plan.roots()) {
            let (state, change) = match root {
                Root::Main => (Arc::clone(&merged), put.change),
                Root::Local => {
                    (self.alerts.at(put.slot)?.state(Audience::LocalRoutes), put.local_change)
                }
            };
            self.delivery.put(now, root, put.slot, id, &state, change);
        }
        self.backup_on_push_grouped(now, id, &merged, &put);
        if is_missed {
            self.backup_on_missed_firing(now, id, &merged);
        }

        let PutResult { received: alert, change, previous, .. } = put;
        Some((Accepted { id, sequence, alert, change, path, timing: Timing::AsPushed }, previous))
    }

    /// Returns true if a push comes from a sender that resends its alerts. If it may be old, it is better
    /// dropped: a firing alert whose `endsAt` has passed reads as a resolve.
    #[must_use]
    pub fn will_be_resent(&self, now: Timestamp, alerts: &[Alert]) -> bool {
        let origins = Origins { polled: &self.delivery.direct, switches: &self.limits.switches };
        alerts.iter().any(|it| origins.will_be_resent(now, it, self.alerts.get(&it.labels)))
    }

    /// Changes an event's end in the store and in its groups, for the backup. As an inhibition
    /// source, it keeps the end with which it was pushed.
    pub(super) fn set_event_end(&mut self, now: Timestamp, slot: AlertSlot, ends_at: Timestamp) {
        self.revision += 1;
        self.alerts.set_end(slot, ends_at);

        let (Some(stored), Some(plan)) = (self.alerts.at(slot), self.delivery.plan.clone()) else {
            return;
        };
        self.delivery.put(now, Root::Main, slot, stored.id, &stored.state(Audience::Routes), None);
        self.delivery.inhibitor.update(&plan, stored.id, &stored.state(Audience::Inhibition));
    }

    fn classify(&mut self, put: &PutResult) {
        let polled = &self.delivery.direct;
        Origins { polled, switches: &self.limits.switches }.classify(&mut self.alerts, put);
    }

    /// Makes the push pending for the Alertmanagers. Returns true if it resolves a firing that tocsin
    /// never received, as during its own downtime.
    fn make_due_for_alertmanagers(&mut self, put: &PutResult) -> bool {
        let Some(stored) = self.alerts.at(put.slot).filter(|it| it.origin != Origin::Backup) else {
            return false;
        };

        self.ledger.only_paths.on_push(stored);
        let is_missed = self.is_missed_firing(stored, put);
        if is_missed {
            self.ledger.accept_missed(put.slot, &self.alerts);
        } else {
            let due_since = self.due_since(stored);
            self.ledger.accept(put, due_since, &self.alerts);
        }
        is_missed
    }

    /// Makes the alert known to the limit per alert name, and to the silences.
    fn index_change(&mut self, id: AlertId, alert: &Alert, put: &PutResult) {
        let is_new = put.previous.is_none();
        if self.limits.per_alertname > 0 && (is_new || put.change == Some(Change::Firing)) {
            self.alertname_limit.insert(alert.name(), id);
        }
        if is_new {
            self.delivery.silences.alert_added(put.slot);
        }
    }

    fn report_change(
        &mut self,
        now: Timestamp,
        alert: &Arc<Alert>,
        hash: u64,
        change: Change,
        previous: Option<&Arc<Alert>>,
    ) {
        let reports = &mut self.delivery.outbox.reports;
        if let Some(old) = previous {
            let has_timed_out = !old.is_resolved_at(old.updated_at) && old.is_resolved_at(now);
            // A sweep has reported any earlier timeout.
            if has_timed_out && old.ends_at > self.swept_at {
                reports.note(now, || Report::TimedOut(Arc::clone(old)));
            }
        } else {
            reports.note_event(now, || Report::Created(Arc::clone(alert)));
        }

        reports.note(now, || Report::Changed { alert: Arc::clone(alert), hash, change });
    }
}
