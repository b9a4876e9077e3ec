//! Checks a recording against the rules in `docs/dev/paging.md`. It shares no code
//! with the engine.

use std::collections::{BTreeMap, BTreeSet};

use super::super::ALERTS;
use super::observation::{Message, Observation, Recording};
use super::peer::{Peer, STARTUP, SentResolve, Since};
use super::setup::{
    GROUP_WAIT, INTEGRATIONS, PEER_TIMEOUT, RECEIVERS, ROUTES, RULES, Rule, STEP, integrations_of,
};
use crate::engine::tests::sim::{START, secs};
use crate::model::{EscalateWhen, Timestamp};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    /// A firing alert was not sent by its deadline.
    MissedPage,
    /// An alert fired again and was not sent.
    MissedNewFiring,
    /// A peer repeated a notification although it had the log entry.
    RepeatedPeer,
    EscalatedWhileAcknowledged,
    /// An alert lost its acknowledgement and was not sent.
    MissedHandBack,
    MissedEscalation,
    /// An alert escalated before its first receiver was tried, or before `after`.
    EarlyEscalation,
    /// A new peer resolved a group before it had received all alerts that the log lists.
    PartialResolve,
    /// A new peer did not wait for inhibitors.
    SkippedGroupWait,
}

#[derive(Debug, Default)]
pub(super) struct Findings {
    /// The first violation of each kind.
    pub(super) violations: BTreeMap<Violation, String>,
    /// The kinds for which some page was due, whether or not it was sent.
    pub(super) exercised: BTreeSet<Violation>,
    pub(super) notifications: usize,
    /// Notifications that equal the previous one, with no reason for a repeat in between.
    pub(super) duplicates: usize,
}

/// What an integration got.
#[derive(Default)]
struct Inbox {
    /// By alert: when it last arrived as firing, and when that was last confirmed.
    paged_at: [Timestamp; ALERTS],
    confirmed_at: [Timestamp; ALERTS],
    /// By alert: whether the last confirmed message was a resolve.
    is_resolved: [bool; ALERTS],
    last: Option<Message>,
    /// Whether a crash may have lost its response. It is then sent the current state, due or not.
    is_in_doubt: bool,
}

#[derive(Default)]
struct Checker {
    peers: BTreeMap<usize, Peer>,
    is_cluster: bool,
    inboxes: [Inbox; INTEGRATIONS.len()],
    working: BTreeMap<&'static str, Since>,
    first_pushes: [Option<Timestamp>; ALERTS],
    findings: Findings,
}

/// Checks a recording that lasts until `end`.
pub(super) fn check(recording: &Recording, end: Timestamp) -> Findings {
    let working = RECEIVERS.map(|name| (name, Since(Some(START)))).into();
    let mut checker = Checker { working, ..Checker::default() };
    let mut rest = recording.iter().peekable();
    let mut now = START;
    while now <= end {
        while let Some((at, observation)) = rest.next_if(|(at, _)| *at <= now) {
            checker.observe(observation, *at);
        }
        checker.peers.values_mut().for_each(|peer| peer.step(&checker.first_pushes, now));
        checker.check_deadlines(now);
        now = now + secs(STEP);
    }
    checker.findings
}

/// A page that must have arrived by now.
struct Due {
    kind: Violation,
    integration: usize,
    alert: usize,
    since: Timestamp,
}

impl Checker {
    fn observe(&mut self, observation: &Observation, now: Timestamp) {
        match *observation {
            Observation::Started { peer: index, is_empty } => {
                let peer = self.peers.entry(index).or_default();
                if is_empty {
                    *peer = Peer { position: index as u64, ..Peer::default() };
                }
                (peer.started_at, peer.is_new) = (Some(now), is_empty);
                peer.alerts.iter_mut().for_each(|alert| alert.firing = Since::default());
                (0..ALERTS).for_each(|alert| peer.disturb(alert, now));
            }
            Observation::Stopped { peer } => {
                self.peers.get_mut(&peer).into_iter().for_each(|peer| peer.stop(now));
                for (inbox, (receiver, _)) in self.inboxes.iter_mut().zip(INTEGRATIONS) {
                    inbox.is_in_doubt |= self.working[receiver].0.is_none()
                        || inbox.last.as_ref().is_some_and(|last| last.at == now);
                }
            }
            Observation::Pushed { peer, alert, starts_at, ends_at } => {
                self.is_cluster |= peer > 0;
                self.first_pushes[alert].get_or_insert(now);
                if let Some(peer) = self.peers.get_mut(&peer) {
                    peer.push(alert, starts_at, ends_at, now);
                }
            }
            Observation::Muted { peer, ref mute } => {
                let Some(peer) = self.peers.get_mut(&peer) else { return };
                mute.alerts.iter().for_each(|alert| peer.disturb(*alert, now));
                peer.mutes.insert(mute.id, mute.clone());
            }
            Observation::Logged { peer, ref entry } => self.logged(peer, entry, now),
            Observation::Notified { peer, ref message, is_confirmed } => {
                self.check_message(peer, message);
                self.notified(peer, message, is_confirmed);
            }
            Observation::Receiver { name, works } => {
                self.working.entry(name).or_default().update(works, now);
            }
        }
    }

    fn logged(&mut self, peer: usize, entry: &Message, now: Timestamp) {
        let Some(peer) = self.peers.get_mut(&peer) else { return };
        let known = &mut peer.entries[entry.integration];
        let known_at = known.as_ref().map_or(peer.notified_at[entry.integration], |known| known.at);
        if entry.at > known_at {
            *known = Some(entry.clone());
            for &alert in &entry.resolved {
                peer.told_resolved[entry.integration][alert] =
                    SentResolve { sent_at: entry.at, learned_at: now };
            }
        }
        for &alert in &entry.resolved {
            peer.alerts[alert].is_known = true;
            peer.alerts[alert].firing = Since::default();
            peer.disturb(alert, now);
        }
    }

    fn notified(&mut self, peer: usize, message: &Message, is_confirmed: bool) {
        let inbox = &mut self.inboxes[message.integration];
        for &alert in &message.firing {
            (inbox.paged_at[alert], inbox.is_resolved[alert]) = (message.at, false);
        }
        let mut sender = self.peers.get_mut(&peer);
        if let Some(sender) = &mut sender {
            // A resolve also replaces the entries of integrations without `send_resolved`. A lost
            // response puts all requests of its flush in doubt.
            let all = integrations_of(INTEGRATIONS[message.integration].0);
            for integration in all.filter(|one| {
                *one == message.integration || message.firing.is_empty() || !is_confirmed
            }) {
                sender.entries[integration] = None;
                sender.notified_at[integration] = message.at;
            }
        }
        let last = std::mem::replace(&mut inbox.last, is_confirmed.then(|| message.clone()));
        if !is_confirmed {
            return;
        }
        message.firing.iter().for_each(|alert| inbox.confirmed_at[*alert] = message.at);
        message.resolved.iter().for_each(|alert| inbox.is_resolved[*alert] = true);
        let Some(sender) = sender else { return };
        for &alert in &message.resolved {
            sender.told_resolved[message.integration][alert] =
                SentResolve { sent_at: message.at, learned_at: message.at };
        }
        // A startup disturbs every alert, but is no reason for a repeat.
        let has_reason = |last: &Message, alert: &usize| {
            let members = sender.members.iter().map(|members| &members[*alert]);
            let mut times = members.flat_map(|member| [member.ended.until, member.cleared.until]);
            times.any(|at| at >= last.at)
                || sender.acknowledgements(*alert).any(|mute| mute.ends_at >= last.at)
        };
        self.findings.notifications += 1;
        self.findings.duplicates += usize::from(last.is_some_and(|last| {
            (&last.firing, &last.resolved) == (&message.firing, &message.resolved)
                && !message.firing.iter().any(|alert| has_reason(&last, alert))
        }));
    }

    fn report(&mut self, kind: Violation, now: Timestamp, text: impl FnOnce() -> String) {
        let second = now.since(START).as_secs();
        self.findings.violations.entry(kind).or_insert_with(|| format!("at {second}: {}", text()));
    }

    fn check_message(&mut self, index: usize, message: &Message) {
        let Some(peer) = self.peers.get(&index) else { return };
        let Some(started_at) = peer.started_at else { return };
        let (receiver, now) = (INTEGRATIONS[message.integration].0, message.at);
        let entry = peer.entries[message.integration].as_ref();
        let is_repeated = entry.is_some_and(|entry| {
            // An entry can list more than was sent.
            self.inboxes[message.integration]
                .last
                .as_ref()
                .is_some_and(|last| last.firing == entry.firing && last.at <= entry.at)
                && entry.firing == message.firing
                && message.resolved.is_empty()
                && entry.firing.iter().all(|alert| peer.alerts[*alert].disturbed_at < entry.at)
        });
        let is_partial = message.firing.is_empty()
            && now < started_at + STARTUP
            && entry.is_some_and(|entry| {
                entry.firing.iter().any(|alert| !peer.alerts[*alert].is_known)
            });
        let route = ROUTES.iter().position(|route| route.receiver == receiver);
        let has_not_waited = route.and_then(|route| peer.grouped_at[route]).is_some_and(|at| {
            peer.is_new && at < started_at + secs(60) && now < at + secs(GROUP_WAIT)
        });
        let mut found = Vec::from_iter(is_repeated.then_some(Violation::RepeatedPeer));
        found.extend(is_partial.then_some(Violation::PartialResolve));
        found.extend(has_not_waited.then_some(Violation::SkippedGroupWait));
        for rule in RULES.iter().filter(|rule| rule.to == receiver) {
            let inbox = &self.inboxes[message.integration];
            // A message also lists what was escalated before, and peers may differ on what was.
            let escalated = message.firing.iter().filter(|_| !inbox.is_in_doubt).filter(|alert| {
                inbox.paged_at[**alert].is_zero()
                    || (inbox.is_resolved[**alert] && !self.is_cluster)
            });
            found.extend(escalated.filter_map(|alert| self.check_cause(peer, rule, *alert, now)));
        }
        for kind in found {
            self.report(kind, now, || format!("peer {index} notified {receiver}"));
        }
    }

    fn check_cause(
        &self,
        peer: &Peer,
        rule: &Rule,
        alert: usize,
        now: Timestamp,
    ) -> Option<Violation> {
        let is_active = |mute: &&super::observation::Mute| now < mute.ends_at;
        if peer
            .acknowledgements(alert)
            .filter(is_active)
            .any(|mute| peer.is_covered_by(alert, mute))
        {
            return Some(Violation::EscalatedWhileAcknowledged);
        }
        let starts = peer.acknowledgements(alert).map(|mute| mute.starts_at);
        let since =
            starts.fold(peer.members[rule.from][alert].ended.from.max(START), Timestamp::max);
        let from = ROUTES[rule.from].receiver;
        let has_failed = self.working[from].0.is_none_or(|works_since| works_since > since);
        let was_sent =
            integrations_of(from).any(|from| self.inboxes[from].paged_at[alert] >= since);
        (now < since + secs(rule.after) || !(has_failed || was_sent))
            .then_some(Violation::EarlyEscalation)
    }

    fn check_deadlines(&mut self, now: Timestamp) {
        let mut all = Vec::new();
        for (index, peer) in self.peers.iter().filter(|(_, peer)| peer.started_at.is_some()) {
            let mut add = |due| all.push((*index, due));
            (0..ROUTES.len()).for_each(|route| self.due_pages(peer, route, now, &mut add));
            RULES.iter().for_each(|rule| self.due_escalations(peer, rule, now, &mut add));
        }
        for (peer, Due { kind, integration, alert, since }) in all {
            self.findings.exercised.insert(kind);
            if self.inboxes[integration].paged_at[alert] < since {
                let (to, since) = (INTEGRATIONS[integration], since.since(START).as_secs());
                self.report(kind, now, || format!("peer {peer} owes {to:?} {alert} since {since}"));
            }
        }
    }

    fn due_pages(&self, peer: &Peer, route: usize, now: Timestamp, add: &mut impl FnMut(Due)) {
        let (receiver, deadline) = (ROUTES[route].receiver, peer.deadline(route));
        for &alert in ROUTES[route].alerts {
            let member = &peer.members[route][alert];
            let (Some(since), Some(works_since)) = (member.pageable.0, self.working[receiver].0)
            else {
                continue;
            };
            let is_new_group = peer.is_new && peer.grouped_at[route] == Some(since);
            let first_flush = secs(GROUP_WAIT + PEER_TIMEOUT * peer.position + STEP);
            let is_on_time = is_new_group && works_since < since;
            let due_at = since.max(works_since) + if is_on_time { first_flush } else { deadline };
            for integration in integrations_of(receiver).filter(|_| due_at <= now) {
                let mut due = |kind, since| add(Due { kind, integration, alert, since });
                due(Violation::MissedPage, START);
                let SentResolve { sent_at, learned_at } = peer.told_resolved[integration][alert];
                if learned_at + deadline <= now {
                    due(Violation::MissedPage, sent_at);
                }
                let send_resolved = INTEGRATIONS[integration].1;
                let ended_at =
                    if send_resolved { member.ended.from } else { member.ended_without_resolve };
                if !ended_at.is_zero() {
                    due(Violation::MissedNewFiring, ended_at);
                }
                // An acknowledgement that arrives late restarts `escalating`.
                if member.escalating.lasted(deadline, now).is_some()
                    && !member.handed_back_at.is_zero()
                {
                    due(Violation::MissedHandBack, member.handed_back_at);
                }
            }
        }
    }

    fn due_escalations(&self, peer: &Peer, rule: &Rule, now: Timestamp, add: &mut impl FnMut(Due)) {
        let deadline = peer.deadline(rule.from);
        if self.working[rule.to].lasted(deadline, now).is_none() {
            return;
        }
        // A flush starts the clock, and a flush to `to` may be running when it reaches `after`.
        let delay = deadline + secs(rule.after) + deadline;
        for &alert in rule.alerts {
            let member = &peer.members[rule.from][alert];
            let since = member.ended.from.max(member.handed_back_at).max(START);
            let is_undelivered = integrations_of(ROUTES[rule.from].receiver)
                .any(|from| self.inboxes[from].confirmed_at[alert] < since);
            if member.escalating.lasted(delay, now).is_none()
                || (rule.when == EscalateWhen::Undelivered && !is_undelivered)
            {
                continue;
            }
            for integration in integrations_of(rule.to) {
                let since = since
                    .max(member.cleared.from)
                    .max(peer.told_resolved[integration][alert].sent_at);
                add(Due { kind: Violation::MissedEscalation, integration, alert, since });
            }
        }
    }
}
