//! The gate of fallback delivery: whether people are notified from here.
//!
//! With `--delivery.local=fallback` the Alertmanagers notify, and we step in for them. All alerts are grouped here all
//! the time; the gate only says whether a group sends ([`Flush`](super::flush::Flush) asks).
//!
//! | what happens | what follows |
//! |---|---|
//! | alerts are accepted, repeats too | an acknowledgement of each is awaited |
//! | an Alertmanager acknowledges something | the gate is shut, and what we still try to send is given up; for the rest the time begins anew |
//! | none came for `--delivery.fallback-after` | the gate opens, and every group with something to say is flushed at once |
//! | an Alertmanager has had a change for a `group_wait` and a `group_interval`, has not started anew since, and answered after that | it has notified: the notification log says so |
//! | without a push there is something new to say: an alert times out or is no longer muted, a reload changes who hears of it | that is a change too, which the Alertmanager has from then on |
//! | an Alertmanager that has something which it cannot have notified yet answers no question any more | the same as if an acknowledgement did not come |
//! | it starts anew again and again before it can have notified an alert, and no other has it all the time | the alert's groups are notified from here |
//! | an alert that was notified from here is resolved before an Alertmanager that is back can have notified it | once it has been over for a `group_interval` we notify that too: the Alertmanager may know nothing of it |
//! | one that was notified from here as resolved fires again, and no Alertmanager has had the resolve | we notify that too: its log may say that the alert fires all the time, until it repeats |
//! | an Alertmanager refuses an alert for good, and none has it | its groups are notified from here, once for each change of it |
//! | relabelling drops an alert for every Alertmanager | nobody is notified of it from here either |
//! | a receiver was notified from here that no Alertmanager has | it hears from here that the alert is resolved |
//! | none takes an alert, though they do take others that were sent `--delivery.fallback-after` later | the same |
//!
//! As a member of the Alertmanagers' cluster we hear what they have notified, and suppose nothing: the notification log
//! says who knows what.
//!
//! An Alertmanager that dies within that time may have notified or not. What it had then is notified from here: twice
//! is better than not at all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::plan::Plan;
use crate::model::{AlertId, LogEntry, NotifiedBy, Timestamp};

/// How long the Alertmanagers have at least after a start or a gap: half as long as we ran before, within these bounds. We may
/// not run for longer this time.
const GRACE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(10));
/// For how long nothing follows if nobody answers a question: one is asked every ten seconds.
const UNASKED: Duration = Duration::from_secs(30);
/// Whoever starts anew three times, each within this time of the last, may do so for ever.
const CRASH_LOOP: Duration = Duration::from_mins(15);

/// What a report of an Alertmanager says to the gate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Answer {
    /// Whether it acknowledged something; if not, relabelling dropped these alerts for everybody.
    pub(super) acknowledged: bool,
    /// The awaited alerts that it is about.
    pub(super) ids: Vec<AlertId>,
}

/// Shut while Alertmanagers acknowledge what they are sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gate {
    open: bool,
    /// Since when no acknowledgement has come, although those of `awaited` are.
    silent_since: Timestamp,
    /// When an Alertmanager answered last, be it to a question.
    answered_at: Timestamp,
    /// Since when the alerts are to be sent of which no Alertmanager has the newest state.
    awaited: BTreeMap<AlertId, Timestamp>,
    /// Of the alerts that an Alertmanager took, since when the youngest was to be sent.
    taken: Timestamp,
    /// Alerts of which an Alertmanager has had a change.
    had: BTreeMap<AlertId, Had>,
    /// Since when the youngest of them has been there.
    youngest: Timestamp,
    /// Whether Alertmanagers answer questions: not all who take alerts do.
    is_asked: bool,
    /// When Alertmanagers last started anew, by push URL, and when before that.
    restarts: BTreeMap<Arc<str>, [Timestamp; 2]>,
    /// Alerts that an Alertmanager refuses for good, and of which none has the last change.
    rejected: BTreeSet<AlertId>,
    /// Alerts that were last notified from here, as resolved, by the hash of the notification log; and when.
    resolved_here: BTreeMap<u64, Timestamp>,
    /// Of these, since when an Alertmanager had had that when the alert left the store.
    resolves_taken: BTreeMap<u64, Timestamp>,
    /// Alerts that relabelling drops for every Alertmanager.
    dropped: BTreeSet<AlertId>,
    /// The receivers that the Alertmanagers have; empty if none has said so.
    receivers: BTreeSet<Arc<str>>,
    /// Whether we are a member of the Alertmanagers' cluster, or were when one answered last.
    is_member: bool,
}

/// What an Alertmanager has had of an alert.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Had {
    /// Since when it has had the last change; `None` if not yet.
    since: Option<Timestamp>,
    /// For how long it had had the change before that when the last one came.
    before: Duration,
    /// Since when one has had the last change, whoever has started anew after that.
    taken_at: Option<Timestamp>,
    /// Whether they start anew too often to notify it.
    is_lost: bool,
}

impl Gate {
    /// Whether the Alertmanagers notify, and nobody is notified from here until they fall silent.
    pub(super) fn is_idle(&self, plan: &Plan) -> bool {
        plan.options().fallback_after.is_some() && !self.open
    }

    /// Whether the Alertmanagers are, or were until they fell silent, members of our cluster. Whether that is new.
    pub(super) fn set_member(&mut self, is_member: bool) -> bool {
        std::mem::replace(&mut self.is_member, is_member) != is_member
    }

    /// Whether the notification log has what the Alertmanagers notify.
    pub(super) fn is_member(&self) -> bool {
        self.is_member
    }

    /// Whether a peer has notified this in place of the Alertmanagers. Outside of their cluster all peers are fallbacks,
    /// whatever we saw of the Alertmanagers at that time.
    pub(super) fn is_by_fallback(&self, entry: &LogEntry, plan: &Plan) -> bool {
        plan.options().fallback_after.is_some()
            && entry.by == NotifiedBy::Peer
            && (self.open || !self.is_member)
    }

    /// Something is to be sent to the Alertmanagers: a change, or a repeat.
    pub(super) fn sent(&mut self, id: AlertId, is_change: bool, now: Timestamp) {
        if !is_change && self.rejected.contains(&id) {
            return;
        }
        if self.awaited.is_empty() {
            self.silent_since = now;
        }
        self.awaited.entry(id).or_insert(now);
        if is_change {
            self.rejected.remove(&id);
            self.had.entry(id).and_modify(|had| {
                let before = had.since.map_or(Duration::ZERO, |since| now.since(since));
                *had = Had { before, ..Had::default() };
            });
        }
    }

    /// Since then there is something new to say of the alert, which an Alertmanager finds out by itself.
    pub(super) fn changed(&mut self, id: AlertId, at: Timestamp) {
        if let Some(since) = self.had.get_mut(&id).and_then(|had| had.since.as_mut()) {
            (*since, self.youngest) = (at.max(*since), at.max(self.youngest));
        }
    }

    /// The alert fires again, and no Alertmanager was sent from here that it was over.
    pub(super) fn timed_out(&mut self, id: AlertId) {
        if let Some(had) = self.had.get_mut(&id) {
            had.since = None;
        }
    }

    /// Whether it matters that an Alertmanager acknowledges the alert.
    pub(super) fn awaits(&self, id: AlertId) -> bool {
        self.awaited.contains_key(&id) || self.rejected.contains(&id)
    }

    /// Of what is awaited only this is still to be sent: nobody will acknowledge the rest.
    pub(super) fn await_only(&mut self, is_sent: impl Fn(AlertId) -> bool) {
        self.awaited.retain(|id, _| is_sent(*id));
    }

    /// An Alertmanager has acknowledged the newest states of these alerts, or nobody is to be sent them. What is not about
    /// awaited alerts says nothing: the journal does not have it. Whether that shuts the gate.
    pub(super) fn answered(&mut self, answer: &Answer, now: Timestamp) -> bool {
        let is_answer = answer.acknowledged && !answer.ids.is_empty();
        if is_answer {
            (self.silent_since, self.answered_at) = (now, now);
        }
        let shuts = is_answer && std::mem::take(&mut self.open);
        if shuts {
            self.awaited.values_mut().for_each(|since| *since = now);
        }
        for id in &answer.ids {
            let since = self.awaited.remove(id);
            self.rejected.remove(id);
            if !answer.acknowledged {
                self.dropped.insert(*id);
                continue;
            }
            self.dropped.remove(id);
            self.taken = self.taken.max(since.unwrap_or_default());
            let had = self.had.entry(*id).or_default();
            had.taken_at.get_or_insert(now);
            if had.since.is_none() {
                (had.since, self.youngest) = (Some(now), now);
            }
        }
        shuts
    }

    /// The alerts that no Alertmanager takes: they take others that were sent `after` later.
    pub(super) fn overtaken(&self, after: Duration) -> Vec<AlertId> {
        self.awaited.iter().filter(|(_, since)| **since + after <= self.taken).map(|(id, _)| *id).collect()
    }

    /// An Alertmanager has started anew, or there are other routes: it has what it was sent from now on. Whether that says
    /// anything about an alert.
    pub(super) fn forgotten(&mut self, now: Timestamp) -> bool {
        self.had.values_mut().filter_map(|had| had.since.as_mut()).for_each(|since| *since = now);
        self.youngest = now;
        !self.had.is_empty()
    }

    /// The Alertmanager at this URL starts anew. Gives the alerts that one took before the last two times, and at least
    /// `after` ago; and when.
    pub(super) fn restarted(
        &mut self,
        url: &Arc<str>,
        after: Duration,
        now: Timestamp,
    ) -> Vec<(AlertId, Timestamp)> {
        if self.had.is_empty() {
            return Vec::new();
        }
        self.restarts.retain(|_, [last, _]| now.since(*last) < CRASH_LOOP);
        let [last, before] = self.restarts.get(url).copied().unwrap_or_default();
        self.restarts.insert(Arc::clone(url), [now, last]);
        let taken =
            self.had.iter().filter_map(|(id, had)| Some((*id, had.taken_at.filter(|_| !had.is_lost)?)));
        taken.filter(|(_, at)| *at <= before && *at + after <= now).collect()
    }

    /// Whether the Alertmanager at this URL has started anew since then.
    pub(super) fn has_restarted(&self, url: &str, since: Timestamp) -> bool {
        self.restarts.get(url).is_some_and(|[last, _]| *last >= since)
    }

    /// No Alertmanager has the alert for long enough to notify it.
    pub(super) fn lose(&mut self, id: AlertId) {
        self.had.entry(id).or_default().is_lost = true;
    }

    /// An Alertmanager has answered a question. Whether that says anything new.
    pub(super) fn heard(&mut self, now: Timestamp) -> bool {
        let matters = !self.had.is_empty() || !self.is_asked;
        if matters {
            (self.answered_at, self.is_asked) = (now, true);
        }
        matters
    }

    /// When the gate opens if nobody acknowledges anything or, for `time` after an Alertmanager took an alert, answers
    /// anything.
    pub(super) fn next_timeout(&self, after: Duration, time: Duration) -> Option<Timestamp> {
        let is_unsure = self.is_asked && !self.had.is_empty() && self.answered_at < self.youngest + time;
        let timeout = if self.awaited.is_empty() {
            is_unsure.then(|| self.answered_at + after.max(UNASKED))
        } else {
            Some(self.silent_since + after)
        };
        timeout.filter(|_| !self.open)
    }

    /// Whether the time that passes brings it nearer to opening, and has for a second.
    pub(super) fn is_counting(&self, now: Timestamp) -> bool {
        !self.open && !self.awaited.is_empty() && now.since(self.silent_since) >= Duration::from_secs(1)
    }

    /// Opens the gate. Says of which alerts an Alertmanager had something that it may have notified or not, and since when:
    /// the last change, or what was before that until it fell silent. No start moves these times: a peer may have notified since.
    pub(super) fn open(&mut self) -> BTreeMap<AlertId, Timestamp> {
        self.open = true;
        // Nobody is unsure of what the log would say.
        let had = std::mem::take(&mut self.had).into_iter().filter(|_| !self.is_member);
        had.map(|(id, had)| (id, had.taken_at.unwrap_or(self.taken))).collect()
    }

    /// Whether an Alertmanager has the last change of the alert.
    pub(super) fn has(&self, id: AlertId) -> bool {
        self.had.get(&id).is_some_and(|had| had.since.is_some())
    }

    /// Whether an Alertmanager has had the last change of the alert for `time`, and answered after that.
    pub(super) fn has_had(&self, id: AlertId, time: Duration) -> bool {
        let since = self.had.get(&id).and_then(|had| had.since);
        since.is_some_and(|since| self.answered_at.since(since) >= time)
    }

    /// Whether an Alertmanager that has the last change of the alert had had the one before for `time`: it has notified
    /// that, and notifies this.
    pub(super) fn had_before(&self, id: AlertId, time: Duration) -> bool {
        self.had.get(&id).is_some_and(|had| had.since.is_some() && had.before >= time)
    }

    /// People have heard from here that an alert fires which we only remember: what an Alertmanager has made of it is not their
    /// last word any more.
    pub(super) fn overrule(&mut self, id: AlertId) {
        self.had.remove(&id);
    }

    /// The alert was notified from here, or by a peer.
    pub(super) fn notified(&mut self, hash: u64, as_resolved: bool, at: Timestamp) {
        self.resolves_taken.remove(&hash);
        if as_resolved {
            self.resolved_here.insert(hash, at);
        } else {
            self.resolved_here.remove(&hash);
        }
    }

    /// The notification log has a new entry from a peer.
    pub(super) fn heard_of(&mut self, entry: &LogEntry, plan: &Plan) {
        if self.is_by_fallback(entry, plan) {
            entry.firing.iter().for_each(|hash| self.notified(*hash, false, entry.timestamp));
            entry.resolved.iter().for_each(|hash| self.notified(*hash, true, entry.timestamp));
        }
    }

    /// Whether the last that people heard of the alert is that it is resolved, from us, and no Alertmanager had had that for
    /// `time` when it fired again at `began`: it would say nothing before `repeat_interval` is over.
    pub(super) fn was_resolved_here(
        &self,
        hash: u64,
        began: Timestamp,
        time: Duration,
        repeat_interval: Duration,
    ) -> bool {
        self.resolved_here.get(&hash).is_some_and(|at| began.since(*at) < repeat_interval)
            && self.resolves_taken.get(&hash).is_none_or(|taken| began.since(*taken) < time)
    }

    /// An Alertmanager refuses the alert for good, and none has it. Whether that is new.
    pub(super) fn reject(&mut self, id: AlertId) -> bool {
        let is_new = self.awaited.remove(&id).is_some();
        if is_new {
            self.rejected.insert(id);
        }
        is_new
    }

    /// Whether no Alertmanager notifies the last change of the alert: one refused it for good, or all start anew too often.
    pub(super) fn is_rejected(&self, id: AlertId) -> bool {
        self.rejected.contains(&id) || self.had.get(&id).is_some_and(|had| had.is_lost)
    }

    /// Whether nobody would be notified of the alert if the Alertmanagers answered: none is sent it.
    pub(super) fn is_dropped(&self, id: AlertId) -> bool {
        self.dropped.contains(&id)
    }

    /// The Alertmanagers have these receivers. Whether that is new.
    pub(super) fn set_receivers(&mut self, receivers: BTreeSet<Arc<str>>) -> bool {
        let is_new = self.receivers != receivers;
        self.receivers = receivers;
        is_new
    }

    /// Whether only we can notify this receiver.
    pub(super) fn is_only_here(&self, receiver: &str) -> bool {
        !self.receivers.is_empty() && !self.receivers.contains(receiver)
    }

    /// The alert has left the store.
    pub(super) fn forget(&mut self, id: AlertId, hash: u64) {
        self.awaited.remove(&id);
        self.rejected.remove(&id);
        self.dropped.remove(&id);
        let had = self.had.remove(&id).and_then(|had| had.since);
        if let Some(since) = had.filter(|_| self.resolved_here.contains_key(&hash)) {
            self.resolves_taken.insert(hash, since);
        }
    }

    /// Forgets what no notification log has any more.
    pub(super) fn gc(&mut self, now: Timestamp, retention: Duration) {
        self.resolved_here.retain(|_, at| now.since(*at) < retention);
        self.resolves_taken.retain(|hash, _| self.resolved_here.contains_key(hash));
    }

    /// After a start or a gap. Time of which we know nothing does not count; for what was missing before, the Alertmanagers
    /// have not got all their time anew, or frequent starts would keep the gate shut.
    pub(super) fn restart(
        &mut self,
        (started_at, stopped_at): (Timestamp, Timestamp),
        now: Timestamp,
        after: Duration,
    ) {
        let grace = (stopped_at.since(started_at) / 2).clamp(GRACE.0, GRACE.1);
        let silent_for = stopped_at.since(self.silent_since).min(after.saturating_sub(grace));
        // What they notified meanwhile is not in our log, until we meet one of them.
        (self.open, self.is_member) = (false, false);
        (self.silent_since, self.answered_at) = (now - silent_for, now);
        self.awaited.values_mut().for_each(|since| *since = now);
        self.forgotten(now);
        // After each of our own starts every Alertmanager seems to have started anew, which is no crash loop of theirs.
        self.restarts.clear();
    }

    /// Follows a clock that was set back.
    pub(super) fn set_clock_back(&mut self, by: Duration) {
        let own = [&mut self.silent_since, &mut self.answered_at, &mut self.taken, &mut self.youngest];
        let times = own.into_iter().chain(self.restarts.values_mut().flatten());
        let times = times.chain(self.resolved_here.values_mut()).chain(self.resolves_taken.values_mut());
        let times = times.chain(self.awaited.values_mut());
        times.for_each(|time| *time = *time - by);
        let had = self.had.values_mut().flat_map(|had| [&mut had.since, &mut had.taken_at]);
        had.flatten().for_each(|time| *time = *time - by);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const AFTER: Duration = Duration::from_secs(120);
    const TIME: Duration = Duration::from_secs(330);
    const ALERT: AlertId = AlertId(1);
    const OTHER: AlertId = AlertId(2);

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_unix(seconds, 0)
    }

    fn answer(id: AlertId) -> Answer {
        Answer { acknowledged: true, ids: vec![id] }
    }

    #[test]
    fn opens_when_nobody_answers_and_shuts_with_the_next_answer() {
        let mut gate = Gate::default();
        assert_eq!(gate.next_timeout(AFTER, TIME), None, "nothing was sent");
        gate.sent(ALERT, true, at(0));
        gate.sent(OTHER, true, at(60));
        assert_eq!(gate.next_timeout(AFTER, TIME), Some(at(120)));
        gate.answered(&answer(ALERT), at(61));
        assert_eq!(gate.next_timeout(AFTER, TIME), Some(at(181)), "the other is still awaited");
        assert_eq!(gate.open().into_keys().collect::<Vec<_>>(), [ALERT]);
        assert!(gate.open && gate.next_timeout(AFTER, TIME).is_none());
        gate.answered(&answer(OTHER), at(300));
        assert!(!gate.open && gate.next_timeout(AFTER, TIME).is_none());
    }

    #[test]
    fn starts_do_not_keep_it_shut() {
        let mut gate = Gate::default();
        gate.sent(ALERT, true, at(0));
        gate.restart((at(0), at(50)), at(1000), AFTER);
        assert_eq!(gate.next_timeout(AFTER, TIME), Some(at(1070)));
        gate.restart((at(1000), at(1069)), at(2000), AFTER);
        assert_eq!(gate.next_timeout(AFTER, TIME), Some(at(2010)), "they have a moment to answer");
        gate.restart((at(2000), at(2006)), at(2010), AFTER);
        assert_eq!(gate.next_timeout(AFTER, TIME), Some(at(2014)), "before the next crash");
    }

    #[test]
    fn what_is_left_lying_while_others_are_taken_is_overtaken() {
        let mut gate = Gate::default();
        gate.sent(OTHER, true, at(0));
        for minute in 0..3 {
            gate.sent(ALERT, minute == 0, at(minute * 60));
            assert_eq!(gate.overtaken(AFTER), []);
            gate.answered(&answer(ALERT), at(minute * 60 + 1));
        }
        assert_eq!(gate.overtaken(AFTER), [OTHER]);
        assert!(gate.reject(OTHER) && gate.overtaken(AFTER).is_empty());
    }

    #[test]
    fn what_an_alertmanager_has_had_counts_from_its_last_change() {
        let mut gate = Gate::default();
        let had = |gate: &Gate, now| {
            let mut gate = gate.clone();
            gate.heard(at(now));
            gate.has_had(ALERT, Duration::from_secs(10))
        };
        gate.answered(&answer(ALERT), at(0));
        gate.answered(&answer(ALERT), at(5));
        assert!(!had(&gate, 9) && had(&gate, 10));
        gate.sent(ALERT, false, at(15));
        assert!(had(&gate, 16), "a repeat says nothing new");
        gate.sent(ALERT, true, at(20));
        assert!(!had(&gate, 40));
        gate.answered(&answer(ALERT), at(21));
        assert!(!had(&gate, 30) && had(&gate, 31));
        gate.restart((at(0), at(59)), at(60), AFTER);
        assert!(!had(&gate, 69) && had(&gate, 70));
        assert!(!gate.has_had(ALERT, Duration::from_secs(10)), "it has not answered since");
    }
}
