//! Everything that the rest of the engine tells the backup, with one method for each thing that can
//! happen. `queries` reads the results. The backup's other methods on `Engine` are private to it.
//!
//! A live input and the replay of its journal record call the same hook, so that a restart
//! reproduces the backup's state.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. The *ledger* records
//! what each Alertmanager has accepted, and what is pending for it. *Local delivery* is the built-in
//! Alertmanager, which sends the backup's pages, and its *plan* is the compiled configuration.
//!
//! A firing's *facts* are what is recorded of its routes and deliveries. Its *outcome*, such as Paged
//! or Missed, is judged from them. A firing *ends* with its alert, but Alertmanager may still deliver
//! it. So it is *closed* only later, when its outcome is final. The alert `PagesMissed` then tells the
//! backup of a missed one.
//!
//! A *source* is an alert that can inhibit others, under the rules that tocsin has copied from
//! Alertmanager. An *awaited event* is a one-off alert, such as a cron job's, that keeps firing until
//! its page has arrived.

use std::sync::Arc;
use std::time::Duration;

use super::missed::closed::ClosedMiss;
use super::missed::queue::Queues;
use super::need::awaited::EventStep;
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::RecordedOutcome;
use crate::engine::input::DeliveryInput;
use crate::engine::routing::alertmanager_entry::EntryDefinition;
use crate::engine::store::alerts::{AlertSlot, PutResult};
use crate::model::{
    Alert, AlertId, Change, ChangeOutcome, Destination, Suppression, Timestamp, UpstreamMute,
};

/// Alerts enter and leave the store.
impl Engine {
    /// A pushed alert is in the store, and not yet in its groups. Its previous firing ends here,
    /// while the groups still show what the backup was sent of that firing.
    pub(in crate::engine) fn backup_on_push_stored(&mut self, now: Timestamp, put: &PutResult) {
        self.watch_timeout(now, put);
        self.note_resend(now, put);

        let (Some(change), Some(stored)) = (put.change, self.alerts.at(put.slot)) else { return };
        if change == Change::Resolved {
            let (id, resolve) = (stored.id, Arc::clone(&stored.alert));
            self.end_firing(now, id, stored.resolved_at(), now);
            // `PagesMissed` quotes the failure's summary, and not that of the job's next success.
            if let Some(firing) = &put.previous {
                self.keep_summary(id, firing, &resolve);
            }
        } else if let Some(previous) = &put.previous {
            self.end_firing(now, stored.id, previous.ends_at, previous.updated_at);
        }
    }

    /// The same alert is now in its groups, which must exist before the backup can flush them. A
    /// new firing opens last, because its facts include whether it needs the backup.
    pub(in crate::engine) fn backup_on_push_grouped(
        &mut self,
        now: Timestamp,
        id: AlertId,
        merged: &Alert,
        put: &PutResult,
    ) {
        self.update_source(put.slot);
        self.track_push(now, id, put);
        if put.change == Some(Change::Firing) {
            self.open_firing(now, id, merged, None);
        }
    }

    /// That push was the `resolve` of a firing that tocsin never saw, as during its downtime. tocsin
    /// forwards that firing late, which can fail too, so it needs an outcome.
    pub(in crate::engine) fn backup_on_missed_firing(
        &mut self,
        now: Timestamp,
        id: AlertId,
        resolve: &Alert,
    ) {
        self.open_firing(now, id, resolve, None);
        self.end_firing(now, id, resolve.ends_at, resolve.ends_at);
    }

    /// An alert is about to leave the store and its groups. Closing its firings reads both.
    pub(in crate::engine) fn backup_on_eviction(
        &mut self,
        now: Timestamp,
        id: AlertId,
        slot: AlertSlot,
    ) {
        self.close_firings(now, id);
        self.forget_source(slot);
        self.backup.awaited.0.remove(&id);
        self.backup.resends.remove(&id);
    }
}

/// Alerts are forwarded.
impl Engine {
    /// An Alertmanager has responded to a batch. `recorded` has the changes that the ledger has
    /// just settled, and `accepted` the alerts whose latest push the Alertmanager has accepted.
    pub(in crate::engine) fn backup_on_forward(
        &mut self,
        now: Timestamp,
        to: &Destination,
        recorded: &[RecordedOutcome],
        accepted: &[AlertId],
    ) {
        // The journal leaves out most requests, so a replay would give wrong times for these.
        if !self.is_replaying {
            self.backup.acceptances.record_firings(now, to, recorded, &self.alerts, &self.ledger);
            if !accepted.is_empty() {
                self.backup.last_accepted_at = Some(now);
            }
        }

        self.track_accepted(now, to, accepted);
        self.note_accepted(now, recorded);
        let silenced = (Change::Firing, ChangeOutcome::Suppressed(Suppression::Silence));
        let silenced = recorded.iter().filter(|it| (it.change, it.outcome) == silenced);
        self.note_muted(to, silenced.map(|it| (it.id, UpstreamMute::UNNAMED_SILENCE)));
    }

    /// These firings are not delivered late, because the Alertmanager's own rules have muted them.
    pub(in crate::engine) fn backup_on_late_mutes(
        &mut self,
        to: &Destination,
        muted: Vec<(AlertId, UpstreamMute)>,
    ) {
        self.note_muted(to, muted);
    }

    /// tocsin leaves it to Prometheus to resend these alerts to a restarted Alertmanager. They
    /// count as accepted, or the backup would be paged for pushes that tocsin chose not to send.
    pub(in crate::engine) fn backup_on_skipped_resends(
        &mut self,
        now: Timestamp,
        to: &Destination,
        skipped: &[AlertId],
    ) {
        self.track_accepted(now, to, skipped);
    }

    /// A request or a probe to an Alertmanager has ended. Returns true if durable state changed.
    pub(in crate::engine) fn backup_on_attempt(
        &mut self,
        now: Timestamp,
        to: &Destination,
        accepted: bool,
    ) -> bool {
        // As in `backup_on_forward`, a replay sees too few of the requests.
        if !self.is_replaying {
            if accepted {
                self.backup.last_accepted_at = Some(now);
            }
            if self.backup.acceptances.record_request(now, to, accepted) {
                self.review_all_outcomes();
            }
        }

        self.track_attempt(now, to, accepted)
    }

    /// The ledger has a new list of Alertmanagers.
    pub(in crate::engine) fn backup_on_discovery(&mut self, now: Timestamp, all: &[Destination]) {
        self.backup.acceptances.retain(all);
        self.configure_backup(now);
    }
}

/// The configuration changes, or the daemon has read something.
impl Engine {
    /// A plan was applied or removed, and the groups follow it already.
    pub(in crate::engine) fn backup_on_plan(&mut self, now: Timestamp) {
        self.configure_backup(now);
    }

    /// Delivery is to be confirmed at these entries of `alertmanagers`. The journal does not record
    /// this, so the daemon calls it at each startup and reload.
    pub fn track_acceptances(&mut self, entries: &[EntryDefinition]) {
        self.backup.acceptances.track(entries);
    }

    /// Applies what the daemon has read from Prometheus or the Alertmanagers, and turns outcomes on
    /// or off.
    pub(in crate::engine) fn backup_on_read(&mut self, now: Timestamp, input: &DeliveryInput) {
        match input {
            DeliveryInput::DirectPath(path) => self.track_direct_path(now, path),
            DeliveryInput::HasOutcomes(is_on) => self.set_has_outcomes(now, *is_on),
            DeliveryInput::Facts(changes) => self.track_facts(now, changes),
            DeliveryInput::Overdue(changes) => self.track_overdue(now, changes),
            DeliveryInput::Evidence(changes) => self.track_evidence(now, changes),
            DeliveryInput::FailingPagers(failing) => {
                if let Some(needs) = &mut self.delivery.needs {
                    needs.evidence.failing.clone_from(failing);
                }
            }
            DeliveryInput::TimeoutsConfirmed(ids) => {
                self.delivery.timeouts.confirm(now, ids, &self.alerts);
            }

            // These have hooks of their own.
            DeliveryInput::Started { .. }
            | DeliveryInput::Gap(_)
            | DeliveryInput::ClockSetBack(_) => {}
            // These concern only local delivery.
            DeliveryInput::Finished { .. }
            | DeliveryInput::PeerSilence { .. }
            | DeliveryInput::PeerEntry { .. }
            | DeliveryInput::ClusterChanged(_)
            | DeliveryInput::ReceiversReloaded
            | DeliveryInput::Stopping
            | DeliveryInput::SilenceGone(_)
            | DeliveryInput::SilenceNote(_)
            | DeliveryInput::SilenceOwners(_) => {}
        }
    }

    /// Every silence has been compared with every alert, so it is known which alerts are muted.
    pub(in crate::engine) fn backup_on_silences_compared(&mut self) {
        self.review_outcomes_after_silences();
    }
}

/// An input has been applied.
impl Engine {
    /// An input, a record or a poll has been applied. The outcomes are reviewed once at its end,
    /// so that the history never sees a half-applied change.
    pub(in crate::engine) fn backup_on_applied(&mut self, now: Timestamp) {
        self.review_outcomes(now);
    }

    /// An input's record has been queued for the journal. If the input has queued a missed page,
    /// the record of that follows in the same append, so a crash cannot separate the two.
    pub(in crate::engine) fn backup_on_recorded(&mut self, now: Timestamp) {
        self.record_missed(now);
    }
}

/// Time passes.
impl Engine {
    /// A live poll begins. Each review of the awaited events that is due runs at its own time,
    /// after the timers before it, so that a late poll decides as a punctual one does.
    pub(in crate::engine) fn backup_on_poll_start(&mut self, now: Timestamp) {
        while let Some(at) = self.next_event_review().filter(|at| *at <= now) {
            self.fire_timers(at);
            self.review_events(at);
        }
    }

    /// A live poll has fired all timers, so the groups show whether `PagesMissed` was delivered.
    pub(in crate::engine) fn backup_on_poll_end(&mut self, now: Timestamp) {
        self.review_missed(now);
    }

    /// The time from [`Self::next_backup_timer`] has come. This precedes a flush of the same
    /// instant, so that the flush includes the alerts that need the backup from then on.
    pub(in crate::engine) fn backup_on_timer(&mut self, at: Timestamp) {
        self.fire_backup_timers(at);
    }

    /// A timer of local delivery is about to fire, which may flush a group.
    pub(in crate::engine) fn backup_on_flush_due(&mut self, at: Timestamp) {
        self.review_mutes(at);
    }

    /// The store is swept once a minute. No input says that an alert has timed out, so this is
    /// where the backup finds out.
    pub(in crate::engine) fn backup_on_sweep(&mut self, at: Timestamp) {
        self.sweep_timed_out(at);
        self.review_all_outcomes();
    }

    /// The clock was set back. Local delivery moves the timers of the backup's pages with its own.
    pub(in crate::engine) fn backup_on_clock_set_back(&mut self, by: Duration) {
        self.backup.set_clock_back(by);
        self.drop_sources();
    }
}

/// tocsin recovers, starts or resumes.
impl Engine {
    /// A snapshot has been restored. Derives the state that it leaves out.
    pub(in crate::engine) fn backup_on_restore(&mut self) {
        self.delivery.mark_events(&self.alerts);
        self.compile_copied_rules();
        self.restore_backup_only();
    }

    /// Replays a review of the awaited events. A replay runs no live poll, so it takes the
    /// decisions from the journal.
    pub(in crate::engine) fn backup_on_replayed_review(
        &mut self,
        now: Timestamp,
        steps: &[(AlertId, EventStep)],
    ) {
        self.apply_event_steps(now, steps);
    }

    /// Replays a change of the queues of missed pages, for the same reason.
    pub(in crate::engine) fn backup_on_replayed_misses(&mut self, queues: Queues) {
        self.backup.missed.queues = queues;
    }

    /// Replays a change of the missed pages that no one has been told of.
    pub(in crate::engine) fn backup_on_replayed_untold(&mut self, closed: Vec<ClosedMiss>) {
        self.backup.missed.untold.closed = closed;
    }

    /// tocsin has started, which also ends a downtime.
    pub(in crate::engine) fn backup_on_startup(&mut self) {
        self.reset_outcome_counts();
        self.backup_on_downtime();
    }

    /// tocsin was stopped or suspended, and the ledger has dropped the resends that were pending.
    /// No Alertmanager can accept those any more, so they must not page the backup.
    pub(in crate::engine) fn backup_on_downtime(&mut self) {
        self.delivery.mark_events(&self.alerts);
        self.excuse_resends(None);
        self.drop_sources();
    }

    /// The end of a downtime has been applied and recorded. The awaited events are reviewed at
    /// once, before a flush drops those that have timed out meanwhile.
    pub(in crate::engine) fn backup_on_resumed(&mut self, now: Timestamp) {
        if !self.backup.awaited.0.is_empty() {
            self.fire_timers(now);
            self.review_events(now);
        }
    }
}
