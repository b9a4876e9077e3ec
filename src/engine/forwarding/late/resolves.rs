//! Tracks the end of a firing until Alertmanager has flushed it and saved its notification log.
//!
//! Suppose that Alertmanager accepts a resolve, and restarts before the group's next flush. Its log
//! still lists the alert as firing. The incident stays open, and the next firing passes for a repeat,
//! which pages no one. The same happens if it loses an alert that would have timed out there, or if it is
//! killed before it has saved that log.
//!
//! So an incident is *open* at each replica from the firing on, for up to a day after its end. While
//! the replica has *lost* the alert, it is due a resolve. A timeout gets one only once the alert has
//! evidently ended. Otherwise the replica has the end, in one of these states:
//!
//! | From | When | To |
//! |---|---|---|
//! | | A review finds that it has the end | `Flushing` |
//! | `Flushing` | A late inhibitor mutes it, so that Alertmanager drops it | `Muted` |
//! | `Muted` | `until` passes | Lost |
//! | `Flushing` | The same process responds 15m after `until` | Closed |
//!
//! These are not stored, so each wait begins again when tocsin restarts.
//!
//! A resolve is *repeated* once a minute unless its sender does that, because a frozen Alertmanager
//! may apply an old firing last. The forwarder sends a repeat only if that firing is listed. A needless
//! one would keep the group alive, and so delay the next page until `group_interval`.
//!
//! A reload drops a resolve that Alertmanager has collected and not yet flushed, and nothing shows a
//! reload. A rule engine's resends repair that. A script's resolve is *renewed* instead: it is sent once
//! more after the flush was due, unless a newer firing is listed.
//!
//! A *review* is the regular decision what one Alertmanager still needs. A *hold* is the time
//! within which it flushes any group. A *late inhibitor* has ended during an outage, and is sent as
//! firing afterwards so that it still pages. An *event* is an alert that no rule engine resends,
//! such as a script's.

use std::sync::Arc;
use std::time::Duration;

use super::ends::{End, Flush, Renewal, Repeats};
use super::inhibitions::Muting;
use super::state::LateStep;
use crate::engine::backup::need::timeouts::Timeouts;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::progress::Progress;
use crate::engine::forwarding::ledger::state::DestinationState;
use crate::engine::forwarding::routing::Routing;
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::ends::Audience;
use crate::model::{
    Accepted, Alert, AlertId, Change, ChangeOutcome, Contact, Destination, FiringEnd,
    ForwardOutcome, RESEND_TIME, Resolve, Suppression, Timestamp, Timing,
};

/// Reviews come about every 30s, so this is every other one.
pub(super) const REPEAT_INTERVAL: Duration = Duration::from_secs(50);
/// Each hold includes a repeat.
const MIN_HOLD: Duration = Duration::from_secs(90);
/// How far an Alertmanager's clock may be behind. It takes a resolve that ends in its future for a
/// firing, and keeps the later end. No sender repeats an event's resolve, so that one is dated back, and
/// so is a repeat.
pub(super) const MAX_CLOCK_LAG: Duration = Duration::from_mins(1);
/// Alertmanager's default `--data.maintenance-interval`, which its status does not show.
const SAVE_INTERVAL: Duration = Duration::from_mins(15);

struct PendingEnd<'a> {
    slot: AlertSlot,
    stored: &'a StoredAlert,
    /// An inhibitor that has ended mutes the alert until then.
    muted_until: Option<Timestamp>,
    /// See [`may_ignore_resolve`].
    may_ignore_resolve: bool,
}

impl Flush {
    /// An end is first found at the process, whose groups are all flushed `by` that time.
    fn new(now: Timestamp, by: Timestamp, stored: &StoredAlert, ends_forwarded: bool) -> Self {
        // Only by then is it known that a rule engine does not repeat it.
        let wait = if stored.is_event() { Duration::ZERO } else { RESEND_TIME };
        let renewal = if stored.is_event() && ends_forwarded {
            Renewal::AfterFlush
        } else {
            Renewal::NotNeeded
        };
        Self { by, until: by.max(now + wait + MIN_HOLD), repeats: Repeats::None, renewal }
    }
}

impl Ledger {
    /// Marks the resolves that are due again, and closes the incidents that need no more.
    pub(super) fn review_ends(
        &mut self,
        now: Timestamp,
        index: usize,
        to: &Contact,
        muting: &Muting,
        (alerts, timeouts): (&Alerts, &Timeouts),
    ) -> Vec<LateStep> {
        let (state, routing) = (&self.destinations[index], self.routing(to.destination.set));
        let running_at =
            if state.health.works() { to.running_at.min(now) } else { Timestamp::ZERO };
        let ended = self.pending_ends(now, (state, running_at), to, muting, alerts);
        let flushed_by = state.process.flushed_by(now, routing.longest_hold());

        let (state, mut lost, mut closed) = (&mut self.destinations[index], Vec::new(), Vec::new());
        let is_repeat_due = !to.is_away && state.ends.take_repeat(now, REPEAT_INTERVAL);
        for PendingEnd { slot, stored, muted_until, may_ignore_resolve } in ended {
            let (progress, is_by_sender) = (state.progress(slot), self.ended.is_by_sender(stored));
            state.ends.note_if_flushed(slot, running_at);

            let mut is_due = false;
            match (muted_until, state.ends.latest.get_mut(&slot)) {
                _ if stored.origin == Origin::Switch => closed.push(stored.id),
                (Some(until), _) => drop(state.ends.latest.insert(slot, End::Muted { until })),
                (_, Some(End::Muted { until })) => {
                    lost.extend((*until <= now).then_some(stored.id))
                }
                _ if progress.is_lost() => {
                    is_due = is_by_sender || may_resolve(now, to, stored, timeouts)
                }
                (_, None) => {
                    let ends_forwarded = is_by_sender && progress.has_accepted_firing();
                    state.ends.latest.insert(
                        slot,
                        End::Flushing(Flush::new(now, flushed_by, stored, ends_forwarded)),
                    );
                    is_due = may_ignore_resolve;
                }
                _ if progress.is_resolve_due() => {}
                (_, Some(End::Flushing(flush))) => match flush.renewal {
                    Renewal::AfterFlush if flush.by <= running_at => {
                        (flush.renewal, is_due) = (Renewal::Due, true)
                    }
                    _ if flush.until + SAVE_INTERVAL <= running_at => {
                        closed.extend((!to.lacks_status).then_some(stored.id));
                    }
                    _ => {
                        let is_followed =
                            running_at < flush.until && self.ended.get(stored.id).is_some();
                        is_due = is_repeat_due && is_followed && needs_repeat(now, stored);
                    }
                },
            }
            if is_due {
                state.progress_mut(slot).set_resolve_due(true);
            }
        }

        let at = || to.destination.clone();
        vec![LateStep::Lost(at(), lost), LateStep::Closed(at(), closed)]
    }

    /// The ends that an Alertmanager may not have flushed or saved. It was still `running_at` that time.
    fn pending_ends<'a>(
        &self,
        now: Timestamp,
        (state, running_at): (&DestinationState, Timestamp),
        to: &Contact,
        muting: &Muting,
        alerts: &'a Alerts,
    ) -> Vec<PendingEnd<'a>> {
        let routing = self.routing(to.destination.set);
        let ended =
            alerts.slots().filter(|(slot, stored)| self.is_end_pending(now, state, *slot, stored));
        let ended = Vec::from_iter(ended);
        let stale = state.stale_inhibitors(now, routing, &ended);

        Vec::from_iter(ended.into_iter().map(|(slot, stored)| {
            let end = state.ends.latest.get(&slot);
            let may_ignore_resolve =
                end.is_none() && to.may_list && may_ignore_resolve(routing, stored);
            let mutes = [Some(muting), (stored.phase == Change::Firing).then_some(&stale)];
            let mutes =
                mutes.into_iter().filter(|_| !end.is_some_and(|it| it.is_flushed_by(running_at)));
            let muted_until = mutes.filter_map(|it| it?.until(routing, &stored.alert.labels)).max();
            PendingEnd { slot, stored, muted_until, may_ignore_resolve }
        }))
    }

    /// Returns true if the incident may be open, and nothing but its end is left to deliver.
    fn is_end_pending(
        &self,
        now: Timestamp,
        state: &DestinationState,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> bool {
        let progress = state.progress(slot);
        let has_firing =
            |it: &DestinationState| it.tracks_timeout(slot) || it.unflushed.contains_key(&slot);
        progress.is_open()
            && !stored.fires(Audience::Alertmanagers, now)
            && !progress.has_pending_change()
            && !has_firing(state)
            && (stored.phase == Change::Resolved
                || !self.of_entry(state.destination.set).any(has_firing))
    }

    /// What the forwarder's outcomes mean for the open incidents.
    pub(in crate::engine) fn follow_ends(
        &mut self,
        now: Timestamp,
        destination: &Destination,
        outcomes: &[ForwardOutcome],
        alerts: &Alerts,
    ) -> Vec<LateStep> {
        let Some(index) = self.index_of(destination) else { return Vec::new() };
        let (mut regained, mut closed, mut repeated) = (Vec::new(), Vec::new(), Vec::new());
        let state = &self.destinations[index];
        for ForwardOutcome { id, sequence, change, outcome } in outcomes {
            let Some(slot) = alerts.slot_of_id(*id) else { continue };
            let Some(stored) = alerts.at(slot).filter(|it| *sequence >= it.newest) else {
                continue;
            };
            let (progress, was_resolve) = (state.progress(slot), state.sends_resolve(slot, stored));
            let was_late =
                *change == Some(Change::Firing) && !stored.fires(Audience::Alertmanagers, now);
            match outcome {
                _ if was_late || !progress.is_open() => {}
                // What has superseded it may be tocsin's own event without `endsAt`, so the hold applies.
                ChangeOutcome::Delivered | ChangeOutcome::Superseded if progress.is_lost() => {
                    regained.push(*id)
                }
                ChangeOutcome::Delivered
                | ChangeOutcome::Superseded
                | ChangeOutcome::Suppressed(Suppression::NothingNew) => {
                    let is_sent = *outcome == ChangeOutcome::Delivered;
                    repeated.extend(progress.is_resolve_due().then_some((slot, is_sent)));
                }
                // It is rejected or dropped.
                _ => closed.extend(was_resolve.then_some(*id)),
            }
        }

        if !repeated.is_empty() {
            let until = now + self.routing(destination.set).longest_hold().max(MIN_HOLD);
            for (slot, is_sent) in repeated {
                self.destinations[index].ends.on_repeat(slot, is_sent.then_some(until));
            }
        }
        let at = || self.destinations[index].destination.clone();
        vec![LateStep::Regained(at(), regained), LateStep::Closed(at(), closed)]
    }

    /// Returns false if there is nothing to update.
    pub(super) fn update_ends(
        &mut self,
        at: &Destination,
        ids: &[AlertId],
        alerts: &Alerts,
        update: fn(&mut Progress),
    ) -> bool {
        let Some(index) = self.index_of(at) else { return false };
        let state = &mut self.destinations[index];
        for slot in ids.iter().filter_map(|id| alerts.slot_of_id(*id)) {
            update(state.progress_mut(slot));
            // One that is muted needs its resolve again in any case.
            if !(state.progress(slot).has_end()
                && matches!(state.ends.latest.get(&slot), Some(End::Muted { .. })))
            {
                state.ends.latest.remove(&slot);
            }
        }
        !ids.is_empty()
    }

    /// Returns true if any Alertmanager may still need the alert's end.
    pub(in crate::engine) fn may_be_open(&self, slot: AlertSlot) -> bool {
        self.destinations.iter().any(|state| state.progress(slot).is_open())
    }

    /// Drops the ends that are older than `max_age`.
    pub(in crate::engine::forwarding) fn expire_ends(
        &mut self,
        alerts: &Alerts,
        max_age: Duration,
        now: Timestamp,
    ) {
        for (slot, _) in alerts.slots().filter(|(_, it)| now.since(it.resolved_at()) >= max_age) {
            for state in &mut self.destinations {
                if !state.is_pending(slot) && !state.tracks_timeout(slot) {
                    state.progress_mut(slot).close();
                    state.ends.latest.remove(&slot);
                }
            }
        }
    }

    /// What tells tocsin's own firing from a newer one in an Alertmanager's list.
    pub(in crate::engine) fn firing_end(&self, stored: &StoredAlert) -> FiringEnd {
        let (ended, sent) = (self.ended.get(stored.id), stored.end(Audience::Alertmanagers));
        let (at, valid_until) = match stored.phase {
            Change::Resolved => {
                ended.map_or((sent, Timestamp::ZERO), |it| (it.ended_at, it.valid_until))
            }
            Change::Firing => {
                (stored.end(Audience::Sender), ended.map_or(sent, |it| it.valid_until.max(sent)))
            }
        };
        FiringEnd {
            at,
            valid_until,
            is_event: stored.is_event(),
            is_only_path: stored.is_only_path,
        }
    }

    /// The resolve of an alert that has ended. One that is meant for another tocsin keeps its times.
    pub(in crate::engine::forwarding) fn resolve_state(
        &self,
        stored: &StoredAlert,
        kind: Resolve,
        is_for_tocsin: bool,
    ) -> Accepted {
        let is_senders_own = kind == Resolve::Invented && self.ended.is_by_sender(stored);
        let kind = if is_senders_own { Resolve::Resent } else { kind };
        let (mut alert, timing) =
            (Arc::clone(&stored.alert), Timing::Resolve(kind, self.firing_end(stored)));
        let is_last_word = stored.is_event() || kind == Resolve::Repeated;
        if stored.phase == Change::Firing || is_last_word {
            let Alert { starts_at, ends_at, timeout, updated_at, .. } = Arc::make_mut(&mut alert);
            (*updated_at, *timeout) = ((*ends_at).max(*updated_at), false);
            if is_last_word && !is_for_tocsin {
                *ends_at = (*updated_at - MAX_CLOCK_LAG).min(*ends_at);
            }
            *starts_at = (*ends_at).min(*starts_at);
        }
        Accepted {
            id: stored.id,
            sequence: stored.newest,
            alert,
            change: None,
            path: stored.path.clone(),
            timing,
        }
    }
}

/// Returns true if a replica that has lost the alert can be sent a resolve for its timeout.
fn may_resolve(now: Timestamp, to: &Contact, stored: &StoredAlert, timeouts: &Timeouts) -> bool {
    // A restarted Alertmanager does not list another sender's alert until that is resent.
    let is_listed = stored.is_only_path
        || to.serving_since <= stored.alert.updated_at
        || to.serving_since + RESEND_TIME <= now;
    is_listed && !to.is_away && (stored.is_event() || timeouts.is_confirmed(stored.id))
}

/// Returns true if the resolve is repeated at once. If Alertmanager's clock is slightly behind, it ignores
/// a rule's first resolve. An inhibitor would then mute its targets until the next, a minute later. A
/// target that ends with it must not outlast it either.
pub(in crate::engine::forwarding) fn may_ignore_resolve(
    routing: &Routing,
    stored: &StoredAlert,
) -> bool {
    stored.phase == Change::Resolved
        && stored.origin == Origin::RuleEngine
        && !routing.inhibit_sides(&stored.alert.labels).is_empty()
}

/// Returns true unless a rule engine still repeats the resolve.
fn needs_repeat(now: Timestamp, stored: &StoredAlert) -> bool {
    stored.is_event() || now.since(stored.alert.updated_at) > RESEND_TIME
}

impl DestinationState {
    /// The inhibitors whose resolves it has got since the last review, long after their ends. They have
    /// muted the targets that timed out meanwhile.
    fn stale_inhibitors(
        &self,
        now: Timestamp,
        routing: &Routing,
        ended: &[(AlertSlot, &StoredAlert)],
    ) -> Muting {
        let mut muting = Muting::default();
        for (slot, stored) in ended {
            let is_new = !self.ends.latest.contains_key(slot) && !self.progress(*slot).is_lost();
            if is_new
                && stored.phase == Change::Resolved
                && stored.resolved_at() + RESEND_TIME < now
            {
                muting.add(routing, &stored.alert.labels, now);
            }
        }
        muting
    }

    /// It has restarted. Returns true if it had an alert whose incident may be open.
    pub(super) fn lose_ends(&mut self) -> bool {
        self.ends.on_restart();
        let had_any = self.progress.iter().any(|it| it.has_end());
        self.progress.iter_mut().for_each(Progress::lose);
        had_any
    }

    /// Returns true if what it is sent for the alert is a resolve, unless the firing is late.
    pub(in crate::engine::forwarding) fn sends_resolve(
        &self,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> bool {
        stored.phase == Change::Resolved || self.progress(slot).is_resolve_due()
    }

    /// Why it is sent that resolve.
    pub(in crate::engine::forwarding) fn resolve_kind(
        &self,
        slot: AlertSlot,
        stored: &StoredAlert,
    ) -> Resolve {
        let progress = self.progress(slot);
        match stored.phase {
            Change::Resolved if progress.has_something_to_send() => Resolve::Pushed,
            _ if !progress.is_lost() => match self.ends.latest.get(&slot) {
                Some(End::Flushing(Flush { renewal: Renewal::Due, .. })) => Resolve::Renewed,
                _ => Resolve::Repeated,
            },
            Change::Resolved => Resolve::Resent,
            Change::Firing => Resolve::Invented,
        }
    }
}
