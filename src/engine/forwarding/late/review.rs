//! Decides whether a firing that has ended before its flush is delivered late, and for how long.
//!
//! Suppose that an alert fires for 2m while Alertmanager is down. tocsin sends it afterwards as firing, for a
//! *hold* of a little over `group_interval`. It drops the firing only if a healthy Alertmanager would
//! certainly not have notified it: it was shorter than `group_wait`, reaches no integration, or was muted
//! throughout. `src/forward/manager/silenced.rs` checks the silences.
//!
//! A late alert that inhibits others mutes them during its hold, although it has ended. So it is sent only
//! briefly if its flush is certain. Otherwise the targets that still fire are flushed first, and each alert
//! that it mutes is tracked until a flush after its hold.
//!
//! This decision is the *review*, which runs for one Alertmanager at a time. A firing is
//! *unflushed* until an Alertmanager has had it for a hold. An *entry* is one item of
//! `alerting.alertmanagers`, whose Alertmanagers are replicas. The *gate* makes a resolve wait
//! while an Alertmanager may lack a firing alert of its group.

use std::time::Duration;

use super::inhibitions::{Inhibitions, Muting, Targets};
use super::state::{FlushState, Hold, LateStep};
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::state::DestinationState;
use crate::engine::store::alerts::{AlertSlot, Alerts, StoredAlert};
use crate::engine::store::timeout_grace::DEFAULT_GRACE;
use crate::model::{AlertId, Change, Contact, Destination, Timestamp, UpstreamMute};

/// How long after its hold a late inhibitor's resolve may take.
const RESOLVE_TIME: Duration = Duration::from_secs(10);
/// Without a fault, an inhibitor's resolve waits for at most 1s.
const MAX_RESOLVE_DELAY: Duration = Duration::from_secs(2);
/// How long after its return an Alertmanager may take to get the live alerts.
const REFILL_TIME: Duration = Duration::from_secs(90);
/// Two late alerts that inhibit each other would postpone each other forever.
const MAX_CHAINED_HOLDS: u32 = 3;

enum Verdict {
    /// Unlike `Drop`, this applies even while the Alertmanager is down.
    TooShort,
    Drop,
    Muted(UpstreamMute),
    Wait,
    Send(Hold),
}

impl Engine {
    /// A request has failed. After tocsin's restart, only this record tells it of the outage.
    pub(in crate::engine) fn delay_firings(&mut self, now: Timestamp, at: &Destination) {
        let state = self.ledger.index_of(at).map(|index| &self.ledger.destinations[index]);
        let step =
            state.and_then(|it| Some(it.delay_since(it.health.down_since(now)?, &self.alerts)));
        self.record_late(now, Vec::from_iter(step));
    }

    /// Decides which firings and resolves an Alertmanager still needs.
    pub(in crate::engine::forwarding) fn review_late(&mut self, now: Timestamp, to: &Contact) {
        let Some(index) = self.ledger.index_of(&to.destination) else { return };
        self.ledger.destinations[index].set_dispatches_at(now, to.dispatches_at);
        self.ledger.review_earlier_resolves(now, index, &self.alerts);
        // Until it accepts a request and serves its status, its configuration may be unknown.
        let is_known = !to.is_away
            && !to.is_unidentified
            && !self.ledger.destinations[index].health.is_failing();

        // A replay fires the timers before it applies a record.
        self.poll(now);
        let delayed = self.ledger.review_without_status(now, index, to, &self.alerts);
        self.record_late(now, Vec::from_iter(delayed));
        if is_known {
            let restarted = self.ledger.restart_holds(now, index, &self.alerts);
            self.record_late(now, Vec::from_iter(restarted));
            let direct = self.ledger.review_direct(index, now, &self.alerts);
            self.ledger.destinations[index].process.delivered_directly.clear();
            self.record_late(now, direct.into());
            let flushed = self.ledger.finish_flushed(index, to.running_at.min(now), &self.alerts);
            self.record_late(now, vec![flushed]);
        }
        let (steps, muted) = self.ledger.review_firings(now, index, is_known, &self.alerts);
        self.record_late(now, steps);
        self.backup_on_late_mutes(&to.destination, muted);

        let muting = self.ledger.muting(now, index, &self.alerts);
        let steps = self.ledger.postpone_muted(index, &muting, &self.alerts);
        self.record_late(now, steps);

        let muting = self.ledger.destinations[index].ends.with_recent_mutes(now, muting);
        let timeouts = &self.delivery.timeouts;
        let steps = self.ledger.review_ends(now, index, to, &muting, (&self.alerts, timeouts));
        self.record_late(now, steps);
    }
}

impl DestinationState {
    /// If the start delay turns out longer, the holds begin again, as they do after an outage.
    fn set_dispatches_at(&mut self, now: Timestamp, at: Timestamp) {
        if (now..at).contains(&self.process.dispatches_at) {
            self.health.note_outage(now);
        }
        self.process.dispatches_at = at;
        self.process.delayed_until = at.max(self.process.delayed_until);
    }
}

impl Ledger {
    /// Also returns the firings that are dropped because they were muted.
    fn review_firings(
        &self,
        now: Timestamp,
        index: usize,
        is_known: bool,
        alerts: &Alerts,
    ) -> (Vec<LateStep>, Vec<(AlertId, UpstreamMute)>) {
        let state = &self.destinations[index];
        let mut inhibitions =
            Inhibitions::new(self.routing(state.destination.set), state, alerts, now);

        let (mut changed, mut dropped, mut muted) = (Vec::new(), Vec::new(), Vec::new());
        for (&slot, unflushed) in &state.unflushed {
            let Some(stored) = alerts.at(slot) else { continue };
            let hold = match self.judge(now, index, (slot, stored), &mut inhibitions) {
                Verdict::Send(_) | Verdict::Drop | Verdict::Muted(_) if !is_known => continue,
                Verdict::Send(hold) if unflushed.flush_state.hold() != Some(hold) => hold,
                Verdict::Send(_) | Verdict::Wait => continue,
                Verdict::TooShort | Verdict::Drop => {
                    dropped.push(stored.id);
                    continue;
                }
                Verdict::Muted(by) => {
                    muted.push((stored.id, by));
                    continue;
                }
            };

            let flush_state = match unflushed.flush_state {
                FlushState::Unsent | FlushState::Owed(_) => FlushState::Owed(hold),
                sent => {
                    let needed = self.needed_until(now, state, sent, stored);
                    let until = needed.min(state.process.flushed_by(now, hold.length()));
                    FlushState::Holding { until, hold }
                }
            };
            changed.push((stored.id, flush_state));
        }

        let at = || state.destination.clone();
        dropped.extend(muted.iter().map(|(id, _)| *id));
        (vec![LateStep::Finish(at(), dropped), LateStep::Set(at(), changed)], muted)
    }

    /// By when a firing that was `sent` before its end has been flushed. Its hold runs on, unless a rule's
    /// alert has timed out there before this review. A flush in that gap has found it resolved.
    fn needed_until(
        &self,
        now: Timestamp,
        state: &DestinationState,
        sent: FlushState,
        stored: &StoredAlert,
    ) -> Timestamp {
        let until = sent.until().unwrap_or(now);
        let has_gap = sent.hold().is_none() && stored.has_timed_out_rule();
        let timers = self.routing(state.destination.set).timers(&stored.alert.labels);
        timers
            .filter(|_| has_gap)
            .map_or(until, |it| until.max(state.process.flushed_by(now, it.hold)))
    }

    fn judge(
        &self,
        now: Timestamp,
        index: usize,
        (slot, stored): (AlertSlot, &StoredAlert),
        inhibitions: &mut Inhibitions<'_>,
    ) -> Verdict {
        let Some((unflushed, end)) = self.ended_late(now, index, slot, stored) else {
            return Verdict::Wait;
        };
        let (state, labels) = (&self.destinations[index], &stored.alert.labels);
        let routing = self.routing(state.destination.set);
        let Some(timers) = routing.timers(labels) else { return Verdict::Drop };
        let is_new = unflushed.flush_state.hold().is_none();
        if is_new && self.is_too_short(now, index, stored, unflushed.fired_at..end) {
            return Verdict::TooShort;
        }

        let first_flush = unflushed.fired_at + timers.wait;
        if is_new {
            // A late heartbeat would hide that its rule engine has died.
            if stored.phase == Change::Firing
                && self.constant_rules.produce(&stored.alert)
                && inhibitions.targets_of(labels) == Targets::None
            {
                return Verdict::Drop;
            } else if routing.mutes_by_time(labels, unflushed.fired_at, end) {
                return Verdict::Muted(UpstreamMute::UNNAMED_TIME);
            } else if inhibitions.covers(labels, first_flush, first_flush.max(end - timers.wait)) {
                return Verdict::Muted(UpstreamMute::UNNAMED_INHIBITION);
            }
        }

        let targets = inhibitions.targets_of(labels);
        // A process that has run throughout got the older targets before the inhibitor began.
        let goes_first = |target_fired_at: Timestamp| {
            unflushed.flush_state == FlushState::Unsent
                && (state.progress(slot).is_lost() || target_fired_at >= unflushed.fired_at)
                && now < state.health.failed_at().max(end) + REFILL_TIME + timers.hold
        };
        match targets {
            // Its rule may be pending. If it timed out again before the next push, its incident would close.
            Targets::None if stored.has_timed_out_rule() => {
                Verdict::Send(Hold::Flush(timers.hold.max(DEFAULT_GRACE)))
            }
            Targets::None => Verdict::Send(Hold::Flush(timers.hold)),
            _ if inhibitions.flushes_at_once(slot, labels) => Verdict::Send(Hold::Inhibitor),
            Targets::LiveAndUnflushed(fired_at) if goes_first(fired_at) => Verdict::Wait,
            Targets::Some | Targets::LiveAndUnflushed(_) => Verdict::Send(Hold::Flush(timers.hold)),
        }
    }

    /// Until when the inhibitors that have ended mute their targets.
    pub(super) fn muting(&self, now: Timestamp, index: usize, alerts: &Alerts) -> Muting {
        let own = &self.destinations[index];
        let (routing, mut muting) = (self.routing(own.destination.set), Muting::default());
        for state in self.of_entry(own.destination.set) {
            for (&slot, unflushed) in &state.unflushed {
                let FlushState::Holding { until, hold: Hold::Flush(hold) } = unflushed.flush_state
                else {
                    continue;
                };
                let Some(stored) = alerts.at(slot) else { continue };
                let ended_at = self.end_of(now, slot, stored).unwrap_or(now);
                let held_since = ended_at.max(state.late_at).max(state.health.failed_at());
                let limit = held_since.max(state.process.delayed_until) + hold * MAX_CHAINED_HOLDS;
                muting.add(routing, &stored.alert.labels, until.max(now).min(limit) + RESOLVE_TIME);
            }
            for (stored, timeout) in state.prolonged_events(now, alerts) {
                muting.add(routing, &stored.alert.labels, timeout + RESOLVE_TIME);
            }
        }

        // The Alertmanager may also have one whose resolve waits, for the gate or for its own hold.
        let unsent = own.unflushed.iter().filter(|(_, it)| it.flush_state == FlushState::Unsent);
        let unsent = unsent.filter_map(|(slot, _)| Some((*slot, alerts.at(*slot)?)));
        let waiting = unsent.filter(|(slot, it)| {
            own.progress(*slot).has_end() && self.ended_late(now, index, *slot, it).is_some()
        });
        for (_, stored) in self.delayed_resolves(now, own, alerts).chain(waiting) {
            muting.add(routing, &stored.alert.labels, now + RESOLVE_TIME);
        }
        muting
    }

    /// The alerts that an Alertmanager has as firing, because their resolves wait in tocsin. That loses no
    /// page while a peer has the resolve, or is about to get it.
    fn delayed_resolves<'a>(
        &'a self,
        now: Timestamp,
        own: &'a DestinationState,
        alerts: &'a Alerts,
    ) -> impl Iterator<Item = (AlertSlot, &'a StoredAlert)> {
        let entry = || self.of_entry(own.destination.set);
        let has_hold = |it: &DestinationState| it.gate.reasons(now).next().is_some();
        let is_gate_closed =
            has_hold(own) && entry().all(|it| it.health.is_failing() || has_hold(it));

        // A backlog or a failing alert delays a resolve too, although the Alertmanager works.
        let is_overdue = move |slot: AlertSlot, resolve: &StoredAlert| {
            resolve.alert.updated_at + MAX_RESOLVE_DELAY < now
                && !own.health.is_failing()
                && own.progress(slot).has_accepted_firing()
                && !entry().any(|it| it.has_accepted(slot))
        };
        alerts.slots().take_while(|_| own.balance.pending > 0).filter(move |(slot, stored)| {
            let progress = own.progress(*slot);
            progress.is_open()
                && progress.is_pending(Change::Resolved)
                && (is_gate_closed || is_overdue(*slot, stored))
        })
    }

    /// Extends the holds of the muted firings at the whole entry, so that a late one ends everywhere at once.
    fn postpone_muted(&self, index: usize, muting: &Muting, alerts: &Alerts) -> Vec<LateStep> {
        let set = self.destinations[index].destination.set;
        let routing = self.routing(set);
        let postponed = |slot: AlertSlot, flush_state: FlushState| {
            let stored = alerts.at(slot)?;
            let labels = &stored.alert.labels;
            let until = muting.until(routing, labels)? + routing.timers(labels)?.hold;
            // The margin keeps each review from moving it again.
            let later = match flush_state.hold() {
                Some(hold) => FlushState::Holding { until: until + RESOLVE_TIME, hold },
                None => FlushState::Delayed { until: until + RESOLVE_TIME },
            };
            (flush_state.until()? < until).then_some((stored.id, later))
        };

        let states = self.of_entry(set).filter(|_| !muting.is_empty());
        let steps = states.map(|state| {
            let muted =
                state.unflushed.iter().filter_map(|(slot, it)| postponed(*slot, it.flush_state));
            LateStep::Set(state.destination.clone(), muted.collect())
        });
        steps.collect()
    }
}
