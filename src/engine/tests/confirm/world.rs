//! A rule engine, its sidecar in fallback mode with confirmation, and the Alertmanagers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::alertmanager::{Alertmanager, ENTRY, Link};
use crate::engine::tests::sim::{Answer, START, Sim, labels, plan, root, secs};
use crate::engine::tests::stages::silence;
use crate::engine::{
    ConfirmSettings, Confirmer, DeliveryEvent, EntryDefinition, Event, MatcherDefinition, Options,
    Pagers, PagingFlags, PlanDefinition, Question, ReadConfig, Report, ReportLevel,
};
use crate::model::{
    Alert, ConfirmationState, Destination, ForwardOutcome, LabelSet, Matchers, NameValidation,
    Outcome, Refill, Regex, RelabelConfig, Suppression, Timestamp,
};

pub(super) const STEP: u64 = 5;
pub(super) const MINUTE: u64 = 60;
pub(super) const FALLBACK_AFTER: u64 = 2 * MINUTE;
pub(super) const DEADLINE: u64 = 7 * MINUTE + 30;
pub(super) const MISROUTED_DEADLINE: u64 = 2 * MINUTE + 30;
pub(super) const FAILING_DEADLINE: u64 = MINUTE + 15;
/// These reads happen at the next step.
const URGENT_INTERVAL: u64 = 12;

pub(super) struct World {
    pub(super) sidecar: Sim,
    pub(super) confirmer: Confirmer,
    pub(super) alertmanagers: Vec<Alertmanager>,
    /// What the rule engine resends every minute, and since when it fires.
    pub(super) firing: BTreeMap<&'static str, Timestamp>,
    /// The same for another replica, which sends only to the Alertmanagers.
    pub(super) elsewhere: BTreeMap<&'static str, Timestamp>,
    /// `--alerts.timeout-grace`, in seconds.
    pub(super) grace: u64,
    /// The second of each minute at which the logs are read, or `u64::MAX` for never.
    pub(super) read_phase: u64,
    pub(super) read_at: Timestamp,
    pub(super) only: Option<Regex>,
    /// `--delivery.pagers`
    pub(super) pagers: Option<Regex>,
    pub(super) must_page: Vec<Matchers>,
    pub(super) fallback_on: Vec<MatcherDefinition>,
    /// The `alert_relabel_configs` of the entries that have none in `entry_rules`.
    pub(super) relabel: Vec<RelabelConfig>,
    pub(super) entry_rules: BTreeMap<[u8; 16], Vec<RelabelConfig>>,
    /// Whether a restarted Alertmanager is sent the firing alerts before their next resend.
    pub(super) refills: bool,
    /// By push URL: the startup that the sidecar has seen.
    seen_startups: BTreeMap<Arc<str>, Timestamp>,
    pub(super) reports: Vec<Report>,
    /// If set, all reports are moved here, for a history.
    pub(super) recorded: Option<Vec<(Timestamp, Report)>>,
    /// What the Alertmanagers were asked.
    pub(super) questions: Vec<Question>,
}

pub(super) fn labels_of(name: &str) -> LabelSet {
    labels(&[("alertname", name), ("name", name)])
}

/// The Alertmanagers' configuration: one group for all alerts.
pub(super) fn upstream() -> PlanDefinition {
    plan(vec![root(&[])])
}

/// Each alert has its own group, so that no page waits for `group_interval`.
fn fallback_plan() -> PlanDefinition {
    let options = Options {
        fallback_after: Some(secs(FALLBACK_AFTER)),
        fallback_name: Some("eu".into()),
        confirms: true,
        paging_revision: Some(Options::PAGING_REVISION),
        ..Options::default()
    };
    PlanDefinition { options, ..plan(vec![root(&["name"])]) }
}

fn sidecar(now: Timestamp) -> Sim {
    Sim::starting(fallback_plan(), Default::default(), now)
}

fn confirmer(flags: PagingFlags, now: Timestamp) -> Confirmer {
    Confirmer::new(ConfirmSettings { fallback_after: secs(FALLBACK_AFTER), flags }, now)
}

impl World {
    pub(super) fn new(definition: &PlanDefinition, replicas: u32) -> Self {
        let alertmanagers =
            (0..replicas).map(|position| Alertmanager::new(definition.clone(), position, START));
        let mut world = Self {
            sidecar: sidecar(START),
            confirmer: confirmer(PagingFlags::default(), START),
            alertmanagers: alertmanagers.collect(),
            firing: BTreeMap::new(),
            elsewhere: BTreeMap::new(),
            grace: 0,
            read_phase: 0,
            read_at: START,
            only: None,
            pagers: None,
            must_page: Vec::new(),
            fallback_on: Vec::new(),
            relabel: Vec::new(),
            entry_rules: BTreeMap::new(),
            refills: false,
            seen_startups: BTreeMap::new(),
            reports: Vec::new(),
            recorded: None,
            questions: Vec::new(),
        };
        world.start();
        world
    }

    /// Applies the sidecar's flags and `prometheus.yml`.
    pub(super) fn start(&mut self) {
        if self.recorded.is_some() {
            self.sidecar.engine.set_report_level(ReportLevel::Changes);
        }
        let pagers = match (self.pagers.clone(), self.only.clone()) {
            (Some(regex), _) => Pagers::Followed(regex),
            (None, Some(regex)) => Pagers::ConfirmOnly(regex),
            (None, None) => Pagers::All,
        };
        let compile = |it: &MatcherDefinition| Matchers::from(vec![it.compile().unwrap()]);
        let fallback_on = self.fallback_on.iter().map(compile).collect();
        let flags = PagingFlags {
            pagers,
            must_page: self.must_page.clone(),
            fallback_on,
            ..PagingFlags::default()
        };
        self.confirmer = confirmer(flags, self.sidecar.now);
        self.sidecar.engine.limits.timeout_grace = secs(self.grace);
        let definition = self.definition();
        self.sidecar.engine.track_acceptances(&definition.entries);
        if *self.sidecar.engine.delivery().plan().unwrap().definition() != definition {
            self.sidecar.apply(definition);
        }
        if let Some(event) = self.sidecar.engine.switch_outcomes(true) {
            self.sidecar.handle(Event::Delivery(event));
        }
        self.discover();
    }

    fn definition(&self) -> PlanDefinition {
        let mut definition = fallback_plan();
        let sets = BTreeSet::from_iter(self.alertmanagers.iter().map(|it| it.destination.set));
        definition.entries = sets.into_iter().map(|set| self.entry(set)).collect();
        let options = &mut definition.options;
        options.fallback_on = self.fallback_on.iter().map(|it| vec![it.clone()]).collect();
        options.pagers = self.pagers.as_ref().map(|regex| regex.source().to_owned());
        let selectors = self.must_page.iter();
        options.must_page = selectors.map(|it| it.iter().map(Into::into).collect()).collect();
        definition
    }

    fn entry(&self, set: [u8; 16]) -> EntryDefinition {
        let rules = self.entry_rules.get(&set).unwrap_or(&self.relabel);
        EntryDefinition::new(set, rules, NameValidation::Utf8)
    }

    fn discover(&mut self) {
        let destinations = self.alertmanagers.iter().map(|it| it.destination.clone());
        self.sidecar.handle(Event::Destinations(destinations.collect()));
        self.forward();
    }

    /// Replaces an Alertmanager with one that has its data and another address.
    pub(super) fn move_alertmanager(&mut self, index: usize) {
        let url = format!("http://am{index}-{}/api/v2/alerts", self.elapsed());
        let alertmanager = &mut self.alertmanagers[index];
        alertmanager.restart(self.sidecar.now);
        alertmanager.broken.clear();
        alertmanager.destination.url = url.into();
        self.discover();
    }

    /// Adds a second entry with one Alertmanager.
    pub(super) fn add_entry(&mut self, definition: &PlanDefinition) {
        let mut other = Alertmanager::new(definition.clone(), 0, self.sidecar.now);
        other.destination = Destination { set: [2; 16], url: "http://other/api/v2/alerts".into() };
        other.broken.insert(Link::Gossip);
        self.alertmanagers.push(other);
        self.start();
    }

    pub(super) fn kill_sidecar(&mut self) {
        self.take_reports();
        self.sidecar.kill();
        self.start();
    }

    pub(super) fn take_reports(&mut self) {
        if let Some(recorded) = &mut self.recorded {
            recorded.extend(self.sidecar.engine.take_reports());
            recorded.extend(self.reports.drain(..).map(|report| (self.sidecar.now, report)));
        }
    }

    pub(super) fn start_without_data(&mut self) {
        self.sidecar = sidecar(self.sidecar.now);
        self.start();
    }

    pub(super) fn elapsed(&self) -> u64 {
        self.sidecar.now.since(START).as_secs()
    }

    /// When the logs are first read at or after `at`.
    pub(super) fn next_read(&self, at: Timestamp) -> Timestamp {
        let mut reads = (0..).map(|minute| START + secs(minute * MINUTE + self.read_phase));
        reads.find(|read| *read >= at).unwrap()
    }

    pub(super) fn fire(&mut self, name: &'static str) {
        let now = self.sidecar.now;
        let starts_at = *self.firing.entry(name).or_insert(now);
        self.push(name, starts_at, now + secs(4 * MINUTE));
    }

    pub(super) fn resolve(&mut self, name: &'static str) {
        let starts_at = self.firing.remove(name).unwrap();
        self.push(name, starts_at, self.sidecar.now);
    }

    pub(super) fn fire_elsewhere(&mut self, name: &'static str) {
        let now = self.sidecar.now;
        let starts_at = *self.elsewhere.entry(name).or_insert(now);
        self.push_directly(name, starts_at, now + secs(4 * MINUTE));
    }

    pub(super) fn resolve_elsewhere(&mut self, name: &'static str) {
        let starts_at = self.elsewhere.remove(name).unwrap();
        self.push_directly(name, starts_at, self.sidecar.now);
    }

    fn push_directly(&mut self, name: &str, starts_at: Timestamp, ends_at: Timestamp) {
        for alertmanager in self.alertmanagers.iter_mut().filter(|it| it.started_at.is_some()) {
            alertmanager.sim.push(&[("alertname", name), ("name", name)], starts_at, ends_at);
        }
    }

    fn push(&mut self, name: &str, starts_at: Timestamp, ends_at: Timestamp) {
        self.sidecar.push(&[("alertname", name), ("name", name)], starts_at, ends_at);
        if !self.sidecar.sender.is_empty() {
            self.push_directly(name, starts_at, ends_at);
        }
        self.forward();
    }

    /// Silences an alert at every Alertmanager that is up, from now until `second`.
    pub(super) fn silence(&mut self, name: &str, second: u64) -> DeliveryEvent {
        let mut silence = Box::new(silence(&[&format!("name={name}")], second));
        silence.id = format!("{name}-{second}").into();
        silence.starts_at = self.sidecar.now;
        silence.updated_at = self.sidecar.now;
        let event = DeliveryEvent::PeerSilence { silence, expires_at: Timestamp::MAX };
        for alertmanager in &mut self.alertmanagers {
            alertmanager.sim.handle(Event::Delivery(event.clone()));
        }
        event
    }

    /// Sets how a receiver or an integration responds to every Alertmanager.
    pub(super) fn answer(&mut self, target: &str, answer: Answer) {
        for alertmanager in &mut self.alertmanagers {
            alertmanager.sim.answers.insert(target.to_owned(), answer);
        }
    }

    pub(super) fn reload(&mut self, definition: &PlanDefinition) {
        self.alertmanagers.iter_mut().for_each(|it| it.reload(definition));
    }

    /// Makes one request to each Alertmanager, as the forwarder does: what is pending, or a probe.
    fn forward(&mut self) {
        for index in 0..self.alertmanagers.len() {
            let destination = self.alertmanagers[index].destination.clone();
            let accepted = self.alertmanagers[index].has(Link::Push);
            if accepted {
                self.send_backlog(index);
            }
            self.sidecar.handle(Event::Attempted { destination, accepted });
        }
    }

    fn send_backlog(&mut self, index: usize) {
        let Alertmanager { destination, started_at, .. } = &self.alertmanagers[index];
        let (destination, started_at) = (destination.clone(), started_at.unwrap());
        let now = self.sidecar.now;
        let seen = self.seen_startups.insert(Arc::clone(&destination.url), started_at);
        let has_restarted = self.refills && seen != Some(started_at);
        if has_restarted && self.sidecar.engine.needs_logs_before_refill(now) {
            self.confirm();
        }
        let entry = self.entry(destination.set).compile().unwrap();
        let engine = &mut self.sidecar.engine;
        let ids = engine
            .backlog(
                now,
                &destination,
                Timestamp::ZERO,
                if has_restarted { Refill::All } else { Refill::Nothing },
                usize::MAX,
            )
            .ids;
        if ids.is_empty() {
            return;
        }
        let mut alerts = Vec::new();
        let mut outcomes = Vec::new();
        for state in engine.batch(now, &destination, &ids, Timestamp::ZERO) {
            let outcome = match entry.relabel(&state.alert.labels) {
                Some(labels) => {
                    alerts.push(Alert { labels, ..Alert::clone(&state.alert) });
                    Outcome::Delivered
                }
                None => Outcome::Suppressed(Suppression::Relabel),
            };
            let (id, sequence, change) = (state.id, state.sequence, state.change);
            outcomes.push(ForwardOutcome { id, sequence, change, outcome });
        }
        self.alertmanagers[index].sim.handle(Event::Alerts { alerts, path: None });
        self.sidecar.handle(Event::Outcomes { destination, outcomes, notifies: true });
    }

    fn gossip(&mut self) {
        let is_push_pull = self.elapsed().is_multiple_of(MINUTE);
        for from in 0..self.alertmanagers.len() {
            let sender = &mut self.alertmanagers[from];
            let mut events = sender.broadcasts();
            if !sender.has(Link::Gossip) {
                continue;
            }
            if is_push_pull {
                events.extend(sender.state());
            }
            for (to, peer) in self.alertmanagers.iter_mut().enumerate() {
                if to != from && peer.has(Link::Gossip) {
                    events
                        .iter()
                        .for_each(|event| drop(peer.sim.handle(Event::Delivery(event.clone()))));
                }
            }
        }
    }

    pub(super) fn confirm(&mut self) {
        self.confirm_during(|_| ());
    }

    /// A round that has already begun when `change` happens.
    pub(super) fn confirm_during(&mut self, change: impl FnOnce(&mut Self)) {
        let now = self.sidecar.now;
        self.read_at = now;
        self.confirmer.begin(now, self.sidecar.engine.forwarded(now));
        change(self);
        let find = |url: &Arc<str>| self.alertmanagers.iter().find(|it| it.destination.url == *url);
        for destination in self.confirmer.destinations() {
            let alertmanager = find(&destination.url).unwrap();
            if alertmanager.has(Link::Status) {
                let plan = Arc::clone(alertmanager.sim.engine.delivery().plan().unwrap());
                self.confirmer.configured(&destination, ReadConfig::Understood(plan));
            }
            self.confirmer.read(&destination, alertmanager.read());
        }
        let questions = self.confirmer.questions();
        self.ask(questions);
        let decision = self.confirmer.decide();
        self.reports.extend(decision.reports);
        for event in decision.events {
            self.sidecar.handle(Event::Delivery(event));
        }
        let questions = self.confirmer.view_questions();
        self.ask(questions);
        self.reports.extend(self.confirmer.decide_views().reports);
    }

    pub(super) fn ask(&mut self, all: Vec<(Destination, Vec<Question>)>) {
        for (to, questions) in all {
            let alertmanager = self.alertmanagers.iter().find(|it| it.destination == to).unwrap();
            for question in questions {
                self.confirmer.listed(&to, &question, alertmanager.list(&question));
                self.questions.push(question);
            }
        }
    }

    pub(super) fn step(&mut self) {
        self.sidecar.advance(secs(STEP));
        let running = self.alertmanagers.iter_mut().filter(|it| it.started_at.is_some());
        running.for_each(|alertmanager| alertmanager.advance(secs(STEP)));
        self.gossip();
        if self.elapsed().is_multiple_of(MINUTE) {
            self.firing.clone().into_keys().for_each(|name| self.fire(name));
        }
        if self.elapsed() % MINUTE == 20 {
            self.elsewhere.clone().into_keys().for_each(|name| self.fire_elsewhere(name));
        }
        if self.elapsed().is_multiple_of(2 * STEP) {
            self.forward();
        }
        let is_urgent = self.confirmer.urgent_from().is_some_and(|at| at <= self.sidecar.now)
            || self.sidecar.engine.needs_read(self.read_at, &self.confirmer.paging());
        let since_read =
            (self.elapsed() + MINUTE).checked_sub(self.read_phase).map(|it| it % MINUTE);
        if since_read.is_some_and(|it| it == 0 || (is_urgent && it % URGENT_INTERVAL < STEP)) {
            self.confirm();
        }
    }

    /// Runs until `minute`, and checks that the journal and a snapshot restore the same state.
    pub(super) fn run(&mut self, minute: u64) {
        while self.elapsed() < minute * MINUTE {
            self.step();
        }
        for _ in 0..2 {
            let mut recovered = self.sidecar.recovered();
            recovered.poll(self.sidecar.now);
            assert!(recovered.delivery().coverage == self.sidecar.engine.delivery().coverage);
            self.sidecar.checkpoint();
        }
    }

    /// The fallback's notifications since the last call, such as `8:00 a` and `15:30 -a`.
    pub(super) fn pages(&mut self) -> Vec<String> {
        let line = |(at, names): (u64, Vec<String>)| {
            format!("{} {}", clock(START + secs(at)), names.join(" "))
        };
        self.sidecar.take_sent().into_iter().map(line).collect()
    }

    /// The annotation `fallback_reason` of each alert in the fallback's notifications.
    pub(super) fn reasons(&self) -> Vec<&str> {
        let alerts = self.sidecar.sent.iter().flat_map(|sent| sent.notification.alerts.iter());
        alerts.map(|alert| alert.annotations.get("fallback_reason").unwrap_or_default()).collect()
    }

    /// Returns true if the fallback treats the alert as overdue.
    pub(super) fn is_overdue(&self, name: &str) -> bool {
        let engine = &self.sidecar.engine;
        let known = engine.alerts().get(&labels_of(name)).zip(engine.delivery().coverage.as_ref());
        known.is_some_and(|(stored, coverage)| coverage.overdue.is_at(stored.id, ENTRY))
    }

    /// The alert's state at each integration.
    pub(super) fn states(&self, name: &str) -> Vec<String> {
        let states = self.confirmer.states();
        let describe = |state: &ConfirmationState| match state {
            ConfirmationState::Waiting { deadline, .. } => {
                format!("waiting until {}", clock(*deadline))
            }
            ConfirmationState::Confirmed { at } => format!("confirmed at {}", clock(*at)),
            ConfirmationState::Overdue { .. } => "overdue".to_owned(),
            ConfirmationState::Excluded { .. } => "excluded".to_owned(),
            ConfirmationState::Misrouted { .. } => "misrouted".to_owned(),
            ConfirmationState::NoFailureSeen { .. } => "no failure seen".to_owned(),
            ConfirmationState::Muted(mute) => format!("{mute:?}"),
            ConfirmationState::NoIntegrations => "no integrations".to_owned(),
            ConfirmationState::Unknown(reason) => format!("unknown: {reason}"),
        };
        states.of(&labels_of(name)).iter().map(|known| describe(&known.state)).collect()
    }
}

fn clock(at: Timestamp) -> String {
    let seconds = at.since(START).as_secs();
    format!("{}:{:02}", seconds / MINUTE, seconds % MINUTE)
}
