//! Random alerts, acknowledgements, silences, receiver outages, crashes and reloads in a cluster of
//! up to three peers. `Checker` compares the notifications with what really happened.

use std::collections::BTreeSet;

use super::*;
use crate::model::NotificationReason;
use crate::seeds;

const RESEND_INTERVAL: u64 = 30;
const CHAOS_SECONDS: u64 = 50 * 60;
/// Longer than the grace period after a restart.
const CALM_SECONDS: u64 = 20 * 60;
/// Enough for a resend, a flush that is retrying, the next flush and the wait for peers.
const SLACK: u64 = 200;
/// The receiver, condition and `after` of each rule.
const RULES: [(&str, EscalateWhen, u64); 4] = [
    ("sms", EscalateWhen::Undelivered, 180),
    ("lead", EscalateWhen::Unacknowledged, 420),
    ("shift", EscalateWhen::Unacknowledged, 100),
    ("chat", EscalateWhen::Acknowledged, 0),
];
/// The minutes in which the rule to `shift` is active, and its `repeat_interval`.
const SHIFTS: [(u16, u16); 2] = [(5, 20), (30, 45)];
const SHIFT_REPEAT: u64 = 150;

fn is_in_shift(second: u64) -> bool {
    SHIFTS.iter().any(|(start, end)| (u64::from(*start)..u64::from(*end)).contains(&(second / 60)))
}

/// Variant 1 moves every route index, and variant 2 removes the second rule.
fn variant(number: u64) -> PlanDefinition {
    let mut definition = definition();
    definition.routes[0].group_interval = Some(secs(60));
    definition.escalations = RULES.map(|(to, when, after)| rule(to, when, after)).into();
    definition.receivers.extend(["shift", "chat"].map(|name| receiver(name, &[true])));
    definition.time_intervals = vec![shift("shifts", &SHIFTS)];
    definition.escalations[2].active_time_intervals = vec!["shifts".into()];
    definition.escalations[2].repeat_interval = Some(secs(SHIFT_REPEAT));
    match number {
        1 => {
            definition.escalations.reverse();
            let matchers = vec![matcher("name=other")];
            definition.routes.push(RouteDefinition { matchers, ..RouteDefinition::default() });
        }
        2 => drop(definition.escalations.remove(1)),
        _ => {}
    }
    definition
}

#[derive(Default)]
struct TestAlert {
    first_fired_at: u64,
    fired_at: u64,
    resolved_at: Option<u64>,
    /// The end of the last acknowledgement or silence.
    muted_until: Option<u64>,
    /// When the last mute began, if it is an acknowledgement.
    acknowledged_at: Option<u64>,
    /// When each peer was first pushed the current firing.
    seen_at: BTreeMap<usize, u64>,
    /// The end of an acknowledgement makes its page due again.
    last_acknowledged_at: Option<u64>,
}

impl TestAlert {
    fn needs_attention(&self, now: u64) -> bool {
        self.resolved_at.is_none() && self.muted_until.is_none_or(|until| until < now)
    }

    /// An acknowledgement covers only a firing that the peer knew of when it was made.
    fn is_muted_for(&self, peer: usize, now: u64) -> bool {
        let is_covered = |at| self.seen_at.get(&peer).is_none_or(|seen_at| *seen_at <= at);
        self.muted_until.is_some_and(|until| now < until)
            && self.acknowledged_at.is_none_or(is_covered)
    }
}

/// What really happened.
#[derive(Default)]
struct Truth {
    now: u64,
    /// An alert's name is its index.
    alerts: Vec<TestAlert>,
    variant: u64,
    /// `None` while a peer is down.
    up_since: Vec<Option<u64>>,
    /// The last time at which each receiver was failing.
    failed_at: BTreeMap<&'static str, u64>,
}

#[derive(Default)]
struct Checker {
    /// The receivers and alerts for which the last notification said "firing".
    open: BTreeSet<(String, usize)>,
    /// When each receiver was first sent each alert.
    first_sent: BTreeMap<(String, usize), u64>,
    /// When it was last sent it as firing.
    last_sent: BTreeMap<(String, usize), u64>,
    /// Since when a rule's condition has held for an alert.
    holds_since: BTreeMap<(&'static str, usize), u64>,
    /// The latest time at which a peer can have started the clock of such a rule and alert.
    clocks: BTreeMap<(&'static str, usize, usize), u64>,
    /// How often an alert had to have escalated, by receiver.
    required: BTreeMap<&'static str, usize>,
}

impl Checker {
    fn notified(&mut self, sent: &Sent, peer: usize, truth: &Truth) {
        let receiver = sent.notification.integration.receiver.to_string();
        self.assert_is_no_needless_repeat(&receiver, sent, truth);
        for name in sent.names() {
            let id: usize = name.trim_start_matches('-').parse().unwrap();
            if name.starts_with('-') {
                self.open.remove(&(receiver.clone(), id));
                continue;
            }
            self.open.insert((receiver.clone(), id));
            self.last_sent.insert((receiver.clone(), id), truth.now);
            if !self.first_sent.contains_key(&(receiver.clone(), id)) {
                self.assert_has_cause(&receiver, id, peer, truth);
                self.first_sent.insert((receiver.clone(), id), truth.now);
            }
        }
    }

    fn assert_is_no_needless_repeat(&self, receiver: &str, sent: &Sent, truth: &Truth) {
        let now = truth.now;
        if receiver == "shift"
            && sent.notification.reason == NotificationReason::RepeatIntervalElapsed
        {
            let is_allowed = is_in_shift(now) || is_in_shift(now.saturating_sub(SLACK));
            assert!(is_allowed, "a repeat outside the shifts at {now}s");
        }
        // Peers may duplicate each other when their positions change.
        if receiver == "chat" && truth.up_since.len() == 1 {
            let is_news = |name: &String| {
                let Ok(id) = name.parse::<usize>() else { return true };
                let key = (receiver.to_owned(), id);
                !self.open.contains(&key)
                    || truth.alerts[id].last_acknowledged_at >= self.last_sent.get(&key).copied()
            };
            assert!(
                sent.names().iter().any(is_news),
                "{:?} announced again at {now}s",
                sent.names()
            );
        }
    }

    fn assert_has_cause(&self, receiver: &str, id: usize, peer: usize, truth: &Truth) {
        let Some((_, when, after)) = RULES.into_iter().find(|(to, ..)| *to == receiver) else {
            return;
        };
        let (alert, now) = (&truth.alerts[id], truth.now);
        let context = format!("{id} escalated to {receiver} at {now}s");
        assert!(now >= alert.first_fired_at + after, "{context}, too early");
        assert!(
            receiver != "shift" || is_in_shift(now) || is_in_shift(now - STEP),
            "{context}, off duty"
        );
        if when == EscalateWhen::Acknowledged {
            let holds = alert.acknowledged_at.is_some() && alert.muted_until >= Some(now - STEP);
            assert!(holds, "{context} without an acknowledgement");
        } else {
            assert!(!alert.is_muted_for(peer, now), "{context} while muted");
        }
        let has_missed_push =
            truth.up_since[peer].is_none_or(|since| now <= since + RESEND_INTERVAL);
        assert!(alert.resolved_at.is_none() || has_missed_push, "{context} while resolved");
        if when == EscalateWhen::Undelivered
            && alert.fired_at == alert.first_fired_at
            && alert.last_acknowledged_at.is_none()
        {
            let delivered_at = self.first_sent.get(&("oncall".to_owned(), id));
            assert!(delivered_at.is_none_or(|at| at + STEP >= now), "{context} while delivered");
        }
    }

    fn assert_acknowledgements_announced(&mut self, truth: &Truth) {
        let now = truth.now;
        if truth.failed_at.get("chat").is_some_and(|at| now <= at + SLACK) {
            return;
        }
        for (id, alert) in truth.alerts.iter().enumerate() {
            let Some(at) = alert.acknowledged_at.filter(|_| alert.resolved_at.is_none()) else {
                continue;
            };
            let has_known_it = |(peer, up_since): (usize, &Option<u64>)| {
                up_since.is_some_and(|since| now >= since.max(at) + SLACK)
                    && alert.seen_at.contains_key(&peer)
                    && alert.is_muted_for(peer, now)
            };
            if truth.up_since.iter().enumerate().any(has_known_it) {
                let sent_at = self.last_sent.get(&("chat".to_owned(), id));
                assert!(sent_at > Some(&at), "{id} has not been announced at {now}s");
                *self.required.entry("chat").or_default() += 1;
            }
        }
    }

    fn assert_due_alerts_escalated(&mut self, truth: &Truth) {
        let now = truth.now;
        for (id, alert) in truth.alerts.iter().enumerate() {
            for (to, when, after) in RULES {
                let holds = match when {
                    EscalateWhen::Undelivered => !self.open.contains(&("oncall".to_owned(), id)),
                    EscalateWhen::Unacknowledged if to == "shift" => is_in_shift(now),
                    EscalateWhen::Unacknowledged => truth.variant != 2,
                    EscalateWhen::Acknowledged => false,
                };
                if !holds || !alert.needs_attention(now) {
                    self.holds_since.remove(&(to, id));
                    self.clocks.retain(|(rule, alert, _), _| (*rule, *alert) != (to, id));
                    continue;
                }
                let since = *self.holds_since.entry((to, id)).or_insert(now);
                let is_reachable = truth.failed_at.get(to).is_none_or(|at| now > at + SLACK);
                for (peer, up_since) in truth.up_since.iter().enumerate() {
                    if up_since.is_none_or(|up_since| now < up_since.max(since) + SLACK) {
                        continue;
                    }
                    let clock = *self.clocks.entry((to, id, peer)).or_insert(now);
                    if is_reachable && now >= clock + after {
                        assert!(
                            self.open.contains(&(to.to_owned(), id)),
                            "{id} has not reached {to} at {now}s"
                        );
                        let sent_at = self.last_sent[&(to.to_owned(), id)];
                        let is_overdue = to == "shift" && now > sent_at + SHIFT_REPEAT + SLACK;
                        assert!(!is_overdue, "{id} has not been repeated at {now}s");
                        *self.required.entry(to).or_default() += 1;
                    }
                }
            }
        }
    }
}

struct Simulation {
    rng: fastrand::Rng,
    peers: Vec<Sim>,
    /// When each peer that is down restarts.
    restart_at: Vec<u64>,
    /// Whether the first peer dies permanently, while the others never crash.
    is_death_permanent: bool,
    mutes: Vec<DeliveryInput>,
    failing: BTreeMap<&'static str, Answer>,
    truth: Truth,
    checker: Checker,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let size = (seed % 3 + 1) as usize;
        let mut simulation = Self {
            rng: fastrand::Rng::with_seed(seed),
            peers: (0..size).map(|_| Sim::new(variant(0))).collect(),
            restart_at: vec![0; size],
            is_death_permanent: size > 1 && seed.is_multiple_of(4),
            mutes: Vec::new(),
            failing: BTreeMap::new(),
            truth: Truth { up_since: vec![Some(0); size], ..Truth::default() },
            checker: Checker::default(),
        };
        simulation.assign_positions();
        simulation
    }

    fn running(&mut self) -> impl Iterator<Item = &mut Sim> {
        self.peers.iter_mut().zip(&self.truth.up_since).filter_map(|(peer, up)| up.map(|_| peer))
    }

    fn assign_positions(&mut self) {
        for (position, peer) in (0..).zip(self.running()) {
            peer.cluster = crate::engine::Cluster { position, settled: true };
            peer.handle(Input::Delivery(DeliveryInput::ClusterChanged(peer.cluster)));
        }
    }

    fn push(&mut self, id: usize) {
        let alert = &mut self.truth.alerts[id];
        for (peer, _) in self.truth.up_since.iter().enumerate().filter(|(_, up)| up.is_some()) {
            alert.seen_at.entry(peer).or_insert(self.truth.now);
        }
        let starts_at = START + secs(alert.fired_at);
        let ends_at =
            START + secs(alert.resolved_at.unwrap_or(self.truth.now + 4 * RESEND_INTERVAL));
        let (name, group) = (id.to_string(), (id % 2).to_string());
        for peer in self.running() {
            peer.push(&[("name", &name), ("group", &group)], starts_at, ends_at);
        }
    }

    fn step(&mut self) {
        self.truth.now += STEP;
        let now = self.truth.now;
        self.running().for_each(|peer| peer.advance(secs(STEP)));
        for peer in 0..self.peers.len() {
            if self.truth.up_since[peer].is_none() && self.restart_at[peer] <= now {
                self.restart(peer);
            }
        }
        for id in (0..self.truth.alerts.len()).filter(|_| now.is_multiple_of(RESEND_INTERVAL)) {
            if self.truth.alerts[id].resolved_at.is_none_or(|at| now < at + 600) {
                self.push(id);
            }
        }
        let is_up: Vec<bool> = self.truth.up_since.iter().map(Option::is_some).collect();
        gossip(&mut self.peers, &is_up);
        let sent = self
            .peers
            .iter_mut()
            .enumerate()
            .flat_map(|(index, peer)| peer.sent.drain(..).map(move |sent| (index, sent)));
        let mut sent: Vec<(usize, Sent)> = sent.collect();
        sent.sort_by_key(|(_, sent)| sent.at);
        for (peer, sent) in &sent {
            self.checker.notified(sent, *peer, &self.truth);
        }
        self.truth.failed_at.extend(self.failing.keys().map(|receiver| (*receiver, now)));
        self.checker.assert_due_alerts_escalated(&self.truth);
        self.checker.assert_acknowledgements_announced(&self.truth);
    }

    /// Starts a peer from its journal. It settles once it has the state of the others.
    fn restart(&mut self, index: usize) {
        let mut state = self.mutes.clone();
        for peer in self.running() {
            let entries = peer.engine.delivery().nflog().sorted().into_iter();
            state.extend(entries.map(|(key, entry)| DeliveryInput::PeerEntry {
                key,
                entry: crate::model::LogEntry { by: NotifiedBy::Peer, ..entry.clone() },
            }));
        }
        let peer = &mut self.peers[index];
        peer.now = START + secs(self.truth.now);
        peer.cluster.settled = false;
        peer.kill();
        peer.apply(variant(self.truth.variant));
        state.into_iter().for_each(|event| drop(peer.handle(Input::Delivery(event))));
        let entries = peer.engine.delivery().nflog().sorted().into_iter();
        let entries: Vec<Action> =
            entries.map(|(key, entry)| Action::GossipEntry(key, entry.clone())).collect();
        peer.gossip.extend(entries);
        self.truth.up_since[index] = Some(self.truth.now);
        self.assign_positions();
    }

    fn crash(&mut self) {
        let index = if self.is_death_permanent { 0 } else { self.rng.usize(..self.peers.len()) };
        if self.truth.up_since[index].take().is_none() {
            return;
        }
        assert_journal_restores(&self.peers[index]);
        if self.rng.bool() {
            self.peers[index].checkpoint();
        }
        self.restart_at[index] =
            if self.is_death_permanent { u64::MAX } else { self.truth.now + self.rng.u64(..200) };
        self.assign_positions();
    }

    fn set_failing(&mut self, receiver: &'static str, answer: Answer) {
        self.failing.insert(receiver, answer);
        self.failing.retain(|_, answer| *answer != Answer::Ok);
        for peer in &mut self.peers {
            peer.answers.insert(receiver.to_owned(), answer);
        }
    }

    /// Sets the response of every second rule's receiver.
    fn set_half_failing(&mut self, first: usize, answer: Answer) {
        RULES.into_iter().skip(first).step_by(2).for_each(|(to, ..)| self.set_failing(to, answer));
    }

    /// Does at most one random thing.
    fn disturb(&mut self) {
        let now = self.truth.now;
        let count = self.truth.alerts.len();
        let id = self.rng.usize(count.saturating_sub(6)..count.max(1));
        let failure = [Answer::Retry, Answer::Refuse, Answer::Ok][self.rng.usize(..3)];
        match (self.rng.u32(..300), self.truth.alerts.get_mut(id)) {
            (0..8, _) => {
                self.truth.alerts.push(TestAlert {
                    first_fired_at: now,
                    fired_at: now,
                    ..TestAlert::default()
                });
                self.push(count);
            }
            (8..14, Some(alert)) => {
                match alert.resolved_at.take() {
                    Some(_) => {
                        alert.fired_at = now;
                        alert.seen_at.clear();
                    }
                    None => alert.resolved_at = Some(now),
                }
                self.push(id);
            }
            (14..20, Some(alert)) if alert.needs_attention(now) => {
                let until = now + self.rng.u64(10..600);
                alert.muted_until = Some(until);
                let is_acknowledgement = self.rng.bool();
                alert.acknowledged_at = is_acknowledgement.then_some(now);
                alert.last_acknowledged_at = alert.acknowledged_at.or(alert.last_acknowledged_at);
                let event =
                    mute_event(&id.to_string(), START + secs(now), until, is_acknowledgement);
                self.running().for_each(|peer| drop(peer.handle(Input::Delivery(event.clone()))));
                self.mutes.push(event);
            }
            (20..22, _) => self.set_failing("oncall", failure),
            (22, _) => self.set_half_failing(id % 2, failure),
            (23..26, _) => self.set_half_failing(id % 2, Answer::Ok),
            (26..29, _) => self.crash(),
            (29..32, _) => {
                self.truth.variant = [0, 0, 1, 1, 2][self.rng.usize(..5)];
                let definition = variant(self.truth.variant);
                self.running().for_each(|peer| peer.apply(definition.clone()));
            }
            _ => {}
        }
    }

    fn run(mut self) -> Checker {
        while self.truth.now < CHAOS_SECONDS {
            self.step();
            self.disturb();
        }
        self.failing.clone().into_keys().for_each(|name| self.set_failing(name, Answer::Ok));
        self.step();
        for id in 0..self.truth.alerts.len() {
            self.truth.alerts[id].resolved_at.get_or_insert(self.truth.now);
            self.push(id);
        }
        while self.truth.now < CHAOS_SECONDS + CALM_SECONDS {
            self.step();
        }
        let open: Vec<_> = self.checker.open.iter().filter(|(to, _)| to != "oncall").collect();
        assert!(open.is_empty(), "never resolved: {open:?}");
        assert!(self.running().all(|peer| peer.engine.delivery().dispatcher().is_empty()));
        self.checker
    }
}

fn run_seeds(seeds: u64) {
    let mut required: BTreeMap<&str, u64> = BTreeMap::new();
    let mut failed = Vec::new();
    for seed in 0..seeds {
        match std::panic::catch_unwind(|| Simulation::new(seed).run()) {
            Ok(checker) => {
                checker.required.into_keys().for_each(|to| *required.entry(to).or_default() += 1)
            }
            Err(_) => failed.push(seed),
        }
    }
    assert_eq!(failed, [0_u64; 0], "these seeds fail");
    for (to, ..) in RULES {
        assert!(
            required.get(to).copied().unwrap_or(0) >= seeds / 6,
            "too few runs require an escalation to {to}: {required:?}"
        );
    }
}

#[test]
fn due_alerts_escalate_and_every_escalation_is_resolved() {
    run_seeds(seeds::count(12).into());
}

#[test]
#[ignore = "long"]
fn long_due_alerts_escalate_and_every_escalation_is_resolved() {
    run_seeds(300);
}
