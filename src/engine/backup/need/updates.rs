//! Keeps [`BackupNeeds`] up to date with pushes, requests to the Alertmanagers and time.
//!
//! Each function records one fact, and then decides again about the alerts that the fact can
//! affect. A push affects one alert. An Alertmanager that goes down at 03:02 affects them all, and
//! they must reach the backup then, not at their next push.

use std::sync::Arc;
use std::time::Duration;

use super::decision::Decider;
use super::overdue::{EntryHash, OverdueChanges};
use super::state::BackupNeeds;
use super::stored_evidence::StoredEvidence;
use super::withheld::Withheld;
use crate::engine::engine::Engine;
use crate::engine::store::alerts::{AlertSlot, Origin, PutResult};
use crate::engine::store::direct_path::DirectPath;
use crate::model::{AlertId, Change, Destination, Timestamp};

impl Engine {
    /// Starts, updates or stops the backup after the plan or the list of Alertmanagers has changed.
    pub(in crate::engine::backup) fn configure_backup(&mut self, now: Timestamp) {
        let Some(policy) = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref()) else {
            let held_until = self.delivery.needs.take().and_then(|needs| needs.held_until());
            held_until.into_iter().for_each(|until| self.delivery.flush_held(until, now));
            self.ledger.forget_unaccepted();
            self.backup.copied_rules = None;
            return;
        };
        let needs = self.delivery.needs.get_or_insert_with(|| BackupNeeds::new(now));
        let destinations = self.ledger.destinations().iter().map(|state| &state.destination);
        needs.set_destinations(destinations, now + policy.after);
        if !policy.confirms {
            // Nothing would keep it up to date.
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

    /// Records what the backup needs to know when the alert times out.
    pub(in crate::engine::backup) fn watch_timeout(&mut self, now: Timestamp, put: &PutResult) {
        let old_rules = self.old_rules();
        let Some(needs) = &mut self.delivery.needs else { return };
        let Some(stored) = self.alerts.at(put.slot) else { return };

        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        let consults_rules =
            policy.is_some_and(|it| it.old_rules().allow_consulting_polled_rules());
        let polled = consults_rules.then_some(&self.delivery.direct);
        needs.timeouts.record_push(now, stored, put.change, &self.alerts, polled);
        if stored.is_event() && old_rules.allow_trusting_event_timeouts() {
            needs.timeouts.record_event(stored);
        }
        self.backup.awaited.record_push(stored);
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
        let is_firing = stored.phase == Change::Firing;
        if !is_firing && put.change.is_none() {
            return;
        }

        // The pushes of an alert that timed out are not sent any more, so they can never be
        // accepted.
        let had_timed_out = put.previous.as_ref().is_some_and(|previous| {
            !previous.is_resolved_at(previous.updated_at)
                && !self.delivery.grace.is_firing(previous, now)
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
            let previous_end = put.previous.as_ref().map(|alert| self.delivery.grace.end_of(alert));
            let is_extended = is_firing && previous_end <= Some(stored.alert.ends_at);
            match &mut needs.forced_until {
                Some(until) if is_extended => *until = stored.alert.ends_at.max(*until),
                _ => return self.decide_all(now),
            }
        }

        self.decide(now, [put.slot]);
    }

    /// An Alertmanager has accepted the latest push of these alerts, or tocsin has kept it from a
    /// restarted one.
    pub(in crate::engine::backup) fn track_accepted(
        &mut self,
        now: Timestamp,
        by: &Destination,
        ids: &[AlertId],
    ) {
        if ids.is_empty() {
            return;
        }
        let Some((index, down_at)) = self.alertmanager(now, by) else { return };

        let mut affected = Vec::new();
        for &id in ids {
            let Some(slot) = self.alerts.slot_of_id(id) else { continue };
            self.ledger.set_accepted(index, slot);
            if self.bystanders(slot).contains(&by.set) {
                continue;
            }
            let Some(needs) = &mut self.delivery.needs else { return };
            needs.remove_unaccepted(id);
            if needs.needs_backup(id) || needs.withheld.get(id).is_some() {
                affected.push(slot);
            }
        }

        let Some(needs) = &mut self.delivery.needs else { return };
        if needs.set_up(index, down_at) {
            self.excuse_resends(self.delivery.grace.started_at);
            self.decide_all(now);
        } else {
            self.decide(now, affected);
        }
    }

    /// The entries of `alertmanagers` that would not page for an alert.
    fn bystanders(&self, slot: AlertSlot) -> Vec<EntryHash> {
        match (&self.backup.copied_rules, self.alerts.at(slot)) {
            (Some(copied_rules), Some(stored)) => copied_rules.bystanders(&stored.alert.labels),
            _ => Vec::new(),
        }
    }

    pub(in crate::engine::backup) fn track_direct_path(
        &mut self,
        now: Timestamp,
        path: &DirectPath,
    ) {
        self.note_lockouts(path);
        self.delivery.direct.clone_from(path);
        self.decide_all(now);
    }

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
        for &(id, entry, firing) in &changes.added {
            if self.alerts.get_by_id(id).is_some_and(|stored| stored.changed.0 == firing) {
                needs.overdue.0.insert((id, entry));
                slots.extend(self.alerts.slot_of_id(id));
            }
        }
        self.decide(now, slots);
    }

    /// Stops the timers of the resends from before a startup. tocsin does not retry those, so an
    /// Alertmanager that missed one has no chance to accept it, and the backup would be paged for
    /// nothing. This runs at startup, and when an Alertmanager returns.
    ///
    /// Such a resend still counts if its alert needs the backup already. With confirmation, it also
    /// counts while the Alertmanagers are down, because an alert that was paged reaches the backup
    /// only through an unaccepted push.
    pub(in crate::engine::backup) fn excuse_resends(&mut self, pushed_before: Timestamp) {
        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        let confirms = policy.is_some_and(|policy| policy.confirms);
        for (slot, stored) in self.alerts.slots() {
            if stored.phase != Change::Firing || stored.alert.updated_at >= pushed_before {
                continue;
            }
            let bystanders = self.bystanders(slot);
            let Some(needs) = &mut self.delivery.needs else { return };
            let is_waiting = needs.is_undecided(stored.id)
                || matches!(
                    needs.withheld.get(stored.id),
                    Some(Withheld::AlreadyPaged { .. } | Withheld::LockedOut { .. })
                );
            if is_waiting
                && (!confirms || needs.is_up_outside(&bystanders))
                && self.ledger.excuse_resend(slot)
            {
                needs.remove_unaccepted(stored.id);
            }
        }
    }

    /// A request to an Alertmanager has ended. Returns true if that changed anything.
    pub(in crate::engine::backup) fn track_attempt(
        &mut self,
        now: Timestamp,
        to: &Destination,
        accepted: bool,
    ) -> bool {
        let Some((index, down_at)) = self.alertmanager(now, to) else { return false };
        let Some(needs) = &mut self.delivery.needs else { return false };
        if !needs.would_change(index, accepted.then_some(down_at)) {
            return false;
        }
        needs.set_tried(index);
        if accepted && needs.set_up(index, down_at) {
            self.excuse_resends(self.delivery.grace.started_at);
            self.decide_all(now);
        }
        self.release(now);
        true
    }

    /// The index of an Alertmanager, and when it is down if it accepts a request now and none
    /// later.
    fn alertmanager(
        &self,
        now: Timestamp,
        destination: &Destination,
    ) -> Option<(usize, Timestamp)> {
        let policy = self.delivery.plan.as_ref()?.backup.as_ref()?;
        // Rounded up to a second, so that frequent requests do not each need a journal record.
        let down_at = (now + policy.after + Duration::from_nanos(999_999_999)).unix_seconds();
        Some((self.ledger.index_of(destination)?, Timestamp::from_unix(down_at, 0)))
    }

    /// Fires the timers of [`BackupNeeds`] that are due at `now`.
    pub(in crate::engine::backup) fn fire_backup_timers(&mut self, now: Timestamp) {
        let Some(needs) = &mut self.delivery.needs else { return };
        let expired = needs.expire_alerts(now);
        // `|` and not `||`, because both sides must take effect.
        if needs.expire_alertmanagers(now)
            | needs.forced_until.take_if(|until| *until <= now).is_some()
        {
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
        let is_firing = |id| {
            self.alerts.get_by_id(id).is_some_and(|stored| grace.is_firing(&stored.alert, now))
        };
        let affected = needs.needing_backup().chain(needs.withheld.all().keys().copied());
        let timed_out: Vec<AlertId> = affected.filter(|id| !is_firing(*id)).collect();
        timed_out.into_iter().for_each(|id| needs.set_resolved(id));
        if let Some(copied_rules) = &mut self.backup.copied_rules
            && needs.is_all_left_to_alertmanager()
        {
            copied_rules.mutes = None;
        }
    }

    /// Flushes the pages that have waited since the startup, once they may go.
    fn release(&mut self, now: Timestamp) {
        if let Some(held_until) = self.delivery.needs.as_mut().and_then(|needs| needs.release(now))
        {
            self.decide_all(now);
            self.delivery.flush_held(held_until, now);
        }
    }

    pub(super) fn decide_all(&mut self, now: Timestamp) {
        let (Some(plan), Some(needs)) = (&self.delivery.plan, &mut self.delivery.needs) else {
            return;
        };
        let Some(policy) = &plan.backup else { return };
        let triggers = self.alerts.iter().filter(|stored| policy.is_trigger(&stored.alert.labels));
        let ends = triggers.map(|stored| self.delivery.grace.end_of(&stored.alert));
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
        let (copied_rules, grace) = (self.backup.copied_rules.as_mut(), self.delivery.grace);
        let mut decider = Decider {
            plan,
            policy,
            direct: &self.delivery.direct,
            needs,
            copied_rules,
            ledger: &self.ledger,
            alerts: &self.alerts,
            grace,
            now,
        };

        let mut new_pages = Vec::new();
        for slot in slots {
            let Some(stored) = self.alerts.at(slot) else { continue };
            let accepted = self.ledger.destinations().iter().map(|it| it.has_latest_push(slot));
            let state = |it: &BackupNeeds| {
                (it.needs_backup(stored.id), it.withheld.get(stored.id).cloned())
            };
            let old = state(decider.needs);
            if !grace.is_firing(&stored.alert, now) {
                decider.needs.set_resolved(stored.id);
            } else if decider.decide(stored, accepted) {
                new_pages.push((stored.id, Arc::clone(&stored.alert)));
            }
            if state(decider.needs) != old {
                self.delivery.outbox.touched.insert(stored.id);
            }
        }

        self.revision += u64::from(counts(decider.needs) != before);
        if !new_pages.is_empty() {
            self.delivery.flush_for_backup(&new_pages, before.0 == 0, now);
        }
    }
}
