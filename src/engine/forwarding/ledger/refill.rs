//! Selects the firing alerts that a restarted Alertmanager is sent again. That is a *refill*.
//!
//! Alertmanager loses its alerts when it restarts. A rule engine resends its own within minutes, but a script's
//! alert, called an *event*, is pushed only once. Until Alertmanager has all the firing alerts of a group, a
//! resolve would close that group's incident. So the [gate](super::gate) holds resolves for the alerts that
//! are marked here. `src/forward/restart.rs` detects the restart.

use super::progress::Progress;
use super::recipient::{MAX_SKIPPED_VALIDITY, Recipient};
use super::{Ledger, RecordedOutcome};
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{AlertId, Change, ChangeOutcome, Destination, Refill, Timestamp};

/// What a restarted Alertmanager needs of one alert.
#[derive(Clone, Copy)]
enum Need {
    Nothing,
    /// The firing, from tocsin. Resolves wait for it.
    Firing,
    /// The firing, from its sender, because tocsin's copy may be stale. Resolves wait for it.
    NextPush,
}

impl Need {
    fn of_rule(stored: &StoredAlert, grace: RestartGrace, now: Timestamp) -> Self {
        let alert = &stored.alert;
        // A restored alert may have resolved while tocsin was down.
        let is_restored = alert.updated_at < grace.started_at;
        match stored.phase {
            Change::Firing
                if is_restored && grace.is_firing(&(stored, Audience::Alertmanagers), now) =>
            {
                Self::NextPush
            }
            _ if is_restored => Self::Nothing,
            Change::Firing if stored.fires(Audience::Alertmanagers, now) => Self::Firing,
            Change::Firing | Change::Resolved => Self::Nothing,
        }
    }
}

/// Returns true if an unaccepted firing can wait for its next push.
fn may_skip(progress: Progress, stored: &StoredAlert) -> bool {
    progress.is_pending(Change::Firing)
        && !progress.is_pending(Change::Resolved)
        && stored.validity() <= MAX_SKIPPED_VALIDITY
}

impl Ledger {
    /// Marks what a restarted Alertmanager has lost. The firing events are due again. So are a rule
    /// engine's alerts that have the grace, and were received since tocsin's startup. Its others are
    /// awaited from it. `late::resolves` decides about the alerts that have ended.
    ///
    /// The Alertmanager has forgotten its alerts but not its notification log. A resolve that
    /// reaches it before the other alerts of its group would close their incident, so resolves are
    /// held back.
    pub(in crate::engine) fn refill(
        &mut self,
        now: Timestamp,
        to: Recipient<'_>,
        refill: Refill,
        grace: RestartGrace,
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(&to.contact.destination) else { return };
        let mut has_lost_firing = false;
        for (slot, stored) in alerts.slots() {
            if stored.is_event() && refill == Refill::RuleEngines {
                // The first half of this refill has marked it.
                has_lost_firing |= self.destinations[index].progress(slot).is_awaited();
                continue;
            }

            let need = if to.is_direct_firing(stored)
                || (to.awaits_push(stored)
                    && grace.is_firing(&(stored, Audience::Alertmanagers), now))
            {
                Need::NextPush
            } else {
                match stored.origin {
                    Origin::RuleEngine => Need::of_rule(stored, grace, now),
                    Origin::Event { .. } => self.need_of_event(index, slot, stored, now),
                    Origin::Switch | Origin::Backup => Need::Nothing,
                }
            };

            let progress = self.destinations[index].progress_mut(slot);
            progress.set_awaited(matches!(need, Need::Firing | Need::NextPush));
            has_lost_firing |= progress.is_awaited();

            let has_turn = stored.is_event() || refill != Refill::Events;
            if has_turn && matches!(need, Need::Firing) {
                progress.mark_unsent();
            }
        }

        self.destinations[index].process.refilled_at = now;
        if has_lost_firing {
            self.destinations[index].gate.on_lost_firings(now);
        }
    }

    fn need_of_event(
        &self,
        index: usize,
        slot: AlertSlot,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> Need {
        let fires = stored.fires(Audience::Alertmanagers, now)
            || self.destinations[index].tracks_timeout(slot);
        if fires { Need::Firing } else { Need::Nothing }
    }

    /// Stops retrying the direct firing alerts that the rule engine is about to resend, and any that awaits
    /// a push and that an Alertmanager of the entry has accepted before. Returns those that the backup may count as
    /// accepted, and the pending changes that this has ended.
    ///
    /// Prometheus may have restarted or lost the rule since their last push. At a restarted
    /// Alertmanager, tocsin's copy would then page, or time out and close the incident. It could also
    /// overtake its inhibitor.
    pub(in crate::engine) fn skip_direct_resends(
        &mut self,
        to: Recipient<'_>,
        alerts: &Alerts,
    ) -> (Vec<AlertId>, Vec<RecordedOutcome>) {
        let (mut skipped, mut recorded) = (Vec::new(), Vec::new());
        let Some(index) = self.index_of(&to.contact.destination) else {
            return (skipped, recorded);
        };
        let set = self.destinations[index].destination.set;

        for (slot, stored) in alerts.slots().filter(|(_, stored)| to.awaits_push(stored)) {
            let is_accepted = self.acceptances(set, slot) > 0;
            let state = &mut self.destinations[index];
            let progress = state.progress_mut(slot);
            if is_accepted {
                progress.clear_unsent();
                let (id, change, outcome) = (stored.id, Change::Firing, ChangeOutcome::Superseded);
                if state.record_outcome(slot, change, outcome) {
                    recorded.push(RecordedOutcome { id, change, outcome });
                }
                skipped.push(id);
            } else if to.is_direct_firing(stored)
                && may_skip(*progress, stored)
                && stored.alert.updated_at < to.contact.healthy_since
            {
                // Only once, or an Alertmanager in a crash loop would keep the backup from paging.
                if !progress.is_skipped() {
                    skipped.push(stored.id);
                }
                progress.clear_unsent();
                progress.skip();
            }
        }

        skipped.sort_unstable();
        recorded.sort_unstable_by_key(|ended| ended.id);
        (skipped, recorded)
    }

    /// Replays [`Self::skip_direct_resends`]. Of the alerts that count as `accepted`, those that are
    /// still pending were skipped.
    pub(in crate::engine) fn replay_skips(
        &mut self,
        destination: &Destination,
        accepted: &[AlertId],
        alerts: &Alerts,
    ) {
        let Some(index) = self.index_of(destination) else { return };
        let state = &mut self.destinations[index];
        for slot in accepted.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            if alerts.at(slot).is_some_and(|stored| may_skip(state.progress(slot), stored)) {
                state.progress_mut(slot).skip();
            }
        }
    }
}
