//! Keeps [`BackupNeeds`] up to date with pushes, reloads and time. `responses` does so with the
//! requests to the Alertmanagers.
//!
//! Each function records one fact, and then decides again about the alerts that the fact can
//! affect. A push affects one alert. An Alertmanager that goes down at 03:02 affects them all, and
//! they must reach the backup then, not at their next push.
//!
//! An alert is in one of three states. It is *left to Alertmanager* while one that is up can still
//! deliver it. Otherwise it *needs the backup*, unless a reason such as a mute keeps it *withheld*.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. The *plan* is the
//! compiled configuration, and the *ledger* records what each Alertmanager has accepted.
//! `PagesMissed` is tocsin's own alert about lost pages, which only the backup gets. An alert is
//! *restored* if it was read from disk at startup, and has not been pushed since.

use super::decision::Decider;
use super::overdue::{NewOverdue, OverdueChanges};
use super::state::BackupNeeds;
use super::stored_evidence::StoredEvidence;
use crate::engine::engine::Engine;
use crate::engine::store::alerts::{AlertSlot, Origin, PutResult};
use crate::engine::store::direct_path::DirectPath;
use crate::engine::store::ends::Audience;
use crate::model::{AlertId, Change, Timestamp};

impl Engine {
    /// Starts, updates or stops the backup after the plan or the list of Alertmanagers has changed.
    pub(in crate::engine::backup) fn configure_backup(&mut self, now: Timestamp) {
        let Some(policy) = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref()) else {
            if let Some(held_until) =
                self.delivery.needs.take().and_then(|needs| needs.held_until())
            {
                self.delivery.flush_held(held_until, now);
            }
            self.ledger.forget_unaccepted();
            self.backup.copied_rules = None;
            return;
        };

        let needs = self.delivery.needs.get_or_insert_with(|| BackupNeeds::new(now));
        needs.alertmanagers.set_destinations(&self.ledger, now + policy.after);
        if !policy.confirms {
            // Without `--delivery.confirm`, nothing reads the Alertmanagers to keep the evidence
            // current.
            needs.evidence = StoredEvidence::default();
        }

        self.compile_copied_rules();
        self.decide_all(now);
    }

    /// Finds the firing `PagesMissed` alerts in the store, because a snapshot does not list them.
    pub(in crate::engine::backup) fn restore_backup_only(&mut self) {
        let Some(needs) = &mut self.delivery.needs else { return };
        for stored in self.alerts.iter() {
            if (stored.origin, stored.phase) == (Origin::Backup, Change::Firing) {
                needs.backup_only.insert(stored.id);
            }
        }
    }

    /// Records what decides whether the alert has ended when it times out.
    pub(in crate::engine::backup) fn watch_timeout(&mut self, now: Timestamp, put: &PutResult) {
        let timeouts = &mut self.delivery.timeouts;
        let Some(stored) = self.alerts.at(put.slot) else { return };

        timeouts.record_push(now, stored, put.change, &self.alerts, &self.delivery.direct);
        if stored.is_event() {
            timeouts.record_event(stored);
        }
        if self.delivery.needs.is_some() {
            self.backup.awaited.record_push(stored);
        }
    }

    /// Starts the timer within which an Alertmanager must accept a push, and decides about the
    /// alert.
    pub(in crate::engine::backup) fn track_push(
        &mut self,
        now: Timestamp,
        id: AlertId,
        put: &PutResult,
    ) {
        let (Some(plan), Some(needs)) = (&self.delivery.plan, &mut self.delivery.needs) else {
            return;
        };
        let (Some(policy), Some(stored)) = (&plan.backup, self.alerts.at(put.slot)) else {
            return;
        };

        if stored.origin == Origin::Backup {
            return self.decide(now, [put.slot]);
        }

        // A resent resolve changes nothing.
        let is_firing = stored.phase == Change::Firing;
        if !is_firing && put.change.is_none() {
            return;
        }

        // The pushes of an alert that timed out are not sent any more, so they can never be
        // accepted.
        let extension = self.delivery.extensions.of(id);
        let had_timed_out = put.previous.as_ref().is_some_and(|previous| {
            !previous.is_resolved_at(previous.updated_at)
                && !self.delivery.grace.is_firing(&(previous, extension), now)
        });
        if had_timed_out {
            needs.forget(id);
        }
        // What was seen of the previous firing says nothing about a new one. That also holds for a
        // restored alert, which outlasts its `endsAt` in tocsin but not at the Alertmanagers.
        if put.change == Some(Change::Firing) {
            needs.evidence.forget(id);
        }

        self.ledger.set_unaccepted(put.slot);
        // A resolve starts no timer, because tocsin may hold it back on purpose.
        if is_firing {
            needs.record_push(id, now + policy.after);
        }

        if policy.is_trigger(&stored.alert.labels) {
            // A mere resend of a `--delivery.fallback-on` alert changes nothing for the other
            // alerts. A restored one fires for the whole grace period, until it is pushed again.
            let previous_end =
                put.previous.as_ref().map(|alert| self.delivery.grace.end_of(&(alert, extension)));
            let is_extended = is_firing && previous_end <= Some(stored.end(Audience::Routes));
            match &mut needs.forced_until {
                Some(until) if is_extended => *until = stored.end(Audience::Routes).max(*until),
                _ => return self.decide_all(now),
            }
        }

        self.decide(now, [put.slot]);
    }

    /// A poll of Prometheus has shown where it sends alerts itself.
    pub(in crate::engine::backup) fn track_direct_path(
        &mut self,
        now: Timestamp,
        path: &DirectPath,
    ) {
        self.note_lockouts(path);
        self.delivery.direct.clone_from(path);
        self.decide_all(now);
    }

    /// Alerts have become overdue, or have ceased to be. A change for a firing that has ended
    /// meanwhile is dropped.
    pub(in crate::engine::backup) fn track_overdue(
        &mut self,
        now: Timestamp,
        changes: &OverdueChanges,
    ) {
        let Some(needs) = &mut self.delivery.needs else { return };
        let mut slots = Vec::new();
        for &(id, entry) in &changes.removed {
            needs.overdue.0.remove(&(id, entry));
            slots.extend(self.alerts.slot_of_id(id));
        }
        for &NewOverdue { id, entry, firing } in &changes.added {
            if self.alerts.get_by_id(id).is_some_and(|stored| stored.changed.0 == firing) {
                needs.overdue.0.insert((id, entry));
                slots.extend(self.alerts.slot_of_id(id));
            }
        }
        self.decide(now, slots);
    }

    /// Fires the timers of [`BackupNeeds`] that are due at `now`.
    pub(in crate::engine::backup) fn fire_backup_timers(&mut self, now: Timestamp) {
        let Some(needs) = &mut self.delivery.needs else { return };
        let expired = needs.expire_alerts(now);
        let has_gone_down = needs.alertmanagers.expire(now);
        let has_trigger_ended = needs.forced_until.take_if(|until| *until <= now).is_some();

        if has_gone_down || has_trigger_ended {
            self.decide_all(now);
        } else {
            let slots: Vec<AlertSlot> =
                expired.iter().filter_map(|id| self.alerts.slot_of_id(*id)).collect();
            self.decide(now, slots);
        }
        self.release(now);
    }

    /// Forgets the alerts that have timed out, among those that need the backup or are withheld.
    pub(in crate::engine::backup) fn sweep_timed_out(&mut self, now: Timestamp) {
        let (grace, Some(needs)) = (self.delivery.grace, &mut self.delivery.needs) else {
            return;
        };
        let is_firing =
            |id| self.alerts.get_by_id(id).is_some_and(|stored| grace.is_firing(stored, now));
        let affected = needs.needing_backup().chain(needs.withheld.all().keys().copied());
        let timed_out: Vec<AlertId> = affected.filter(|id| !is_firing(*id)).collect();
        timed_out.into_iter().for_each(|id| needs.set_resolved(id));

        if let Some(copied_rules) = &mut self.backup.copied_rules
            && needs.is_all_left_to_alertmanager()
        {
            copied_rules.drop_sources();
        }
    }

    /// Flushes the pages that have waited since the startup, once they may go.
    pub(super) fn release(&mut self, now: Timestamp) {
        if let Some(held_until) = self.delivery.needs.as_mut().and_then(|needs| needs.release(now))
        {
            self.decide_all(now);
            self.delivery.flush_held(held_until, now);
        }
    }

    /// Decides again about every alert, after a change that can affect them all.
    pub(super) fn decide_all(&mut self, now: Timestamp) {
        let (Some(plan), Some(needs)) = (&self.delivery.plan, &mut self.delivery.needs) else {
            return;
        };
        let Some(policy) = &plan.backup else { return };
        let triggers = self.alerts.iter().filter(|stored| policy.is_trigger(&stored.alert.labels));
        let ends = triggers.map(|stored| self.delivery.grace.end_of(stored));
        needs.forced_until = ends.max().filter(|until| *until > now);

        let slots: Vec<AlertSlot> = self.alerts.slots().map(|(slot, _)| slot).collect();
        self.revision += 1;
        self.decide(now, slots);
    }

    /// Decides which of the alerts in `slots` need the backup, and flushes the groups of those that
    /// did not before.
    pub(in crate::engine::backup) fn decide(
        &mut self,
        now: Timestamp,
        slots: impl IntoIterator<Item = AlertSlot>,
    ) {
        let Some(plan) = self.delivery.plan.as_deref() else { return };
        let (Some(policy), Some(needs)) = (&plan.backup, &mut self.delivery.needs) else {
            return;
        };

        let counts =
            |needs: &BackupNeeds| (needs.needing_backup().len(), needs.withheld.all().len());
        let before = counts(needs);
        let are_first = needs.needing_backup().len() == 0;

        let (copied_rules, grace) = (self.backup.copied_rules.as_ref(), self.delivery.grace);
        let mut decider = Decider {
            plan,
            policy,
            direct: &self.delivery.direct,
            needs,
            copied_rules,
            silences: &self.delivery.silences,
            ledger: &self.ledger,
            alerts: &self.alerts,
            grace,
            now,
        };

        let mut new_pages = Vec::new();
        for slot in slots {
            let Some(stored) = self.alerts.at(slot) else { continue };
            let accepted = self.ledger.destinations().iter().map(|it| it.has_latest_push(slot));
            let state = |needs: &BackupNeeds| {
                (needs.needs_backup(stored.id), needs.withheld.get(stored.id).cloned())
            };
            let old = state(decider.needs);
            if !grace.is_firing(stored, now) {
                decider.needs.set_resolved(stored.id);
            } else if decider.decide(stored, accepted) {
                new_pages.push((stored.id, stored.state(Audience::Routes)));
            }

            // Its outcome must be reviewed.
            if state(decider.needs) != old {
                self.delivery.outbox.touched.insert(stored.id);
            }
        }

        // The views show these counts.
        self.revision += u64::from(counts(decider.needs) != before);
        if !new_pages.is_empty() {
            self.delivery.flush_for_backup(&new_pages, are_first, now);
        }
    }
}
