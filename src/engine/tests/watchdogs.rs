//! Rule engines die, restart, are renamed, resolve their Watchdog, lag and have wrong clocks, while
//! tocsin restarts at random. Each death pages once through Alertmanager and once through a local
//! route, and nothing else pages.

use fastrand::Rng;

use super::sim::{START, Sent, labels, matcher, plan, receiver, root, secs};
use super::simulation::notifier::Downtime;
use super::simulation::selected_seeds_or;
use super::world::{Disturbance, Episode, MINUTE, World};
use crate::config::IntakeRules;
use crate::daemon::watchdogs::{Labeling, Watchdog, Watchdogs};
use crate::engine::{Input, PlanDefinition, RULE_ENGINE_SILENT, RouteDefinition};
use crate::model::{Alert, Timestamp};
use crate::seeds;

/// In seconds, like all times here.
const STEP: u64 = 20;
const VALIDITY: u64 = 4 * MINUTE;
/// In each round, every rule engine has a fate that lasts for `FATE`, and then works again.
const ROUND: u64 = 60 * MINUTE;
const FATE: u64 = 35 * MINUTE;
const ROUNDS: u64 = 2;
/// Each is in a group of its own. The timeouts of the others must not report a death again.
const RULES: [&str; 3] = ["Watchdog", "Disk", "Load"];

#[derive(Debug, Clone, Copy)]
enum Fate {
    Works,
    /// It pushes nothing for this long.
    Restarts(u64),
    /// The new pod starts this long after the old one stops.
    Replaced(u64),
    /// The new pod starts this long before the old one stops.
    RolledOut(u64),
    /// It resolves only its Watchdog, for this long.
    Flaps(u64),
    Dies,
    /// It resolves only its Watchdog, and stops pushing altogether this much later.
    Resolves(u64),
    /// Every push arrives expired.
    ClockFarBehind,
}

/// What shifts the `endsAt` of a rule engine's pushes, from the start of a round.
#[derive(Debug, Clone, Copy)]
enum Skew {
    None,
    Lag,
    ClockBehind(u64),
    /// By an hour, for the first 10m.
    ClockAhead,
}

fn time(random: &mut Rng, from: u64, to: u64) -> u64 {
    random.u64(from / STEP..=to / STEP) * STEP
}

#[derive(Debug)]
struct RuleEngine {
    cluster: String,
    pod: usize,
    /// Otherwise all pods of all clusters have the same external URL.
    has_own_url: bool,
    is_over_socket: bool,
    /// The second of each minute at which each rule is evaluated.
    offsets: [u64; 3],
    fate: Fate,
    skew: Skew,
    /// When its fate begins, in the round.
    begins: u64,
}

impl RuleEngine {
    fn new(cluster: usize, random: &mut Rng) -> Self {
        Self {
            cluster: cluster.to_string(),
            pod: 0,
            has_own_url: random.u8(..4) > 0,
            is_over_socket: random.bool(),
            offsets: RULES.map(|_| time(random, 0, MINUTE - STEP)),
            fate: Fate::Works,
            skew: Skew::None,
            begins: 0,
        }
    }

    fn draw_fate(&mut self, random: &mut Rng) {
        self.pod += usize::from(matches!(self.fate, Fate::Replaced(_) | Fate::RolledOut(_)));
        self.begins = time(random, 6 * MINUTE, 12 * MINUTE);
        let gap = time(random, STEP, 7 * MINUTE);
        let fates = [
            Fate::Works,
            Fate::Works,
            Fate::Restarts(gap),
            Fate::Replaced(gap),
            Fate::RolledOut(time(random, STEP, 3 * MINUTE)),
            Fate::Flaps(gap),
            Fate::Dies,
            Fate::Dies,
            Fate::Resolves(time(random, 0, FATE)),
            Fate::ClockFarBehind,
        ];
        self.fate = random.choice(fates).unwrap();

        // A skew changes the validity, and with it the gap that is tolerated.
        let behind = Skew::ClockBehind(time(random, STEP, VALIDITY - STEP));
        self.skew = match self.fate {
            Fate::Works => random.choice([Skew::Lag, behind, Skew::ClockAhead]).unwrap(),
            Fate::Dies => random.choice([Skew::Lag, behind, Skew::None]).unwrap(),
            _ => Skew::None,
        };
    }

    fn dies(&self) -> bool {
        matches!(self.fate, Fate::Dies | Fate::Resolves(_) | Fate::ClockFarBehind)
    }

    /// The pods that push at this second of the round.
    fn pods(&self, second: u64) -> Vec<usize> {
        let Some(since) = second.checked_sub(self.begins) else { return vec![self.pod] };
        let (has_old, has_new) = match self.fate {
            Fate::Restarts(gap) => (since >= gap, false),
            Fate::Replaced(gap) => (false, since >= gap),
            Fate::RolledOut(overlap) => (since < overlap, true),
            Fate::Dies => (since >= FATE, false),
            Fate::Resolves(after) => (!(after..FATE).contains(&since), false),
            Fate::Works | Fate::Flaps(_) | Fate::ClockFarBehind => (true, false),
        };
        has_old.then_some(self.pod).into_iter().chain(has_new.then_some(self.pod + 1)).collect()
    }

    /// `None` once a resolve is 15m old, and is not resent.
    fn ends_at(&self, rule: &str, now: Timestamp, random: &mut Rng) -> Option<Timestamp> {
        let second = now.since(START).as_secs() % ROUND;
        let since = second.checked_sub(self.begins).filter(|since| *since < FATE);
        let resolved = |since| (since < 15 * MINUTE).then(|| now - secs(since));
        let in_time = now + secs(VALIDITY);
        match (self.fate, since, self.skew) {
            (Fate::Flaps(gap), Some(since), _) if rule == RULES[0] && since < gap => {
                resolved(since)
            }
            (Fate::Resolves(_), Some(since), _) if rule == RULES[0] => resolved(since),
            (Fate::ClockFarBehind, Some(_), _) => Some(in_time - secs(10 * MINUTE)),
            (.., Skew::Lag) => Some(in_time - secs(random.u64(..VALIDITY))),
            (.., Skew::ClockBehind(by)) if second < FATE => Some(in_time - secs(by)),
            (.., Skew::ClockAhead) if second < 10 * MINUTE => Some(in_time + secs(60 * MINUTE)),
            _ => Some(in_time),
        }
    }

    fn alerts(&self, now: Timestamp, random: &mut Rng) -> Vec<Alert> {
        let second = now.since(START).as_secs() % ROUND;
        let due = RULES.into_iter().zip(self.offsets).filter(|(_, at)| second % MINUTE == *at);
        let mut alerts = Vec::new();
        for (rule, _) in due {
            let Some(ends_at) = self.ends_at(rule, now, random) else { continue };
            for pod in self.pods(second) {
                let pod = format!("{}-{pod}", self.cluster);
                let host = if self.has_own_url { &pod } else { "prometheus" };
                let pairs = [("alertname", rule), ("cluster", &self.cluster), ("pod", &pod)];
                alerts.push(Alert {
                    starts_at: START - secs(60 * MINUTE),
                    ends_at,
                    generator_url: format!("http://{host}/graph?g0.expr=up").into(),
                    ..Alert::ended(labels(&pairs), now)
                });
            }
        }
        alerts
    }
}

/// Each alert of tocsin's own pages `team`, in a group of its own.
fn routes() -> PlanDefinition {
    let discard = RouteDefinition {
        matchers: vec![matcher(&format!("alertname=~{}", RULES.join("|")))],
        receiver: Some("discard".into()),
        ..RouteDefinition::default()
    };
    let mut routes = plan(vec![root(&["alertname", "rule_engine", "watchdog"]), discard]);
    routes.receivers.push(receiver("discard", &[]));
    routes
}

/// Every other run of tocsin is too short to receive a push of every rule.
fn downtimes(random: &mut Rng) -> Vec<Episode> {
    let (mut episodes, mut second) = (Vec::new(), 0);
    while second < ROUNDS * ROUND + ROUND {
        let is_short = episodes.len() % 2 == 1 && random.bool();
        let (shortest, longest) = if is_short { (STEP, MINUTE) } else { (3 * MINUTE, 30 * MINUTE) };
        let start = second + time(random, shortest, longest);
        second = start + time(random, STEP, 2 * MINUTE);
        let how = random.choice([Downtime::Stop, Downtime::Kill, Downtime::Frozen]).unwrap();
        episodes.push(Episode::new(Disturbance::Tocsin(how), None, start..second));
    }
    episodes
}

/// The world, and what the engine task does with the Watchdogs.
struct Run {
    world: World,
    has_local_routes: bool,
    downtimes: Vec<Episode>,
    watchdogs: Watchdogs,
    /// `watchdogs.json`
    file: String,
}

impl Run {
    fn new(random: &mut Rng) -> Self {
        let mut world = World::with(&routes(), 1, |world| {
            world.has_backup = false;
            world.sidecar.engine.limits = world.flags.store();
        });
        // An engine plays the Alertmanager, and must not report silent rule engines itself.
        world.alertmanagers[0].sim.handle(Input::PolledSender { name: None });
        let has_local_routes = random.u8(..4) > 0;
        if has_local_routes {
            let options = world.flags.local_routes("host".into());
            world.sidecar.apply(PlanDefinition { options, ..routes() });
        }

        let (downtimes, file) = (downtimes(random), "[]".to_owned());
        let mut run =
            Self { world, has_local_routes, downtimes, watchdogs: Watchdogs::default(), file };
        run.resume(Downtime::Stop);
        run
    }

    fn resume(&mut self, after: Downtime) {
        if after != Downtime::Frozen {
            let stored: Vec<Watchdog> = serde_json::from_str(&self.file).unwrap();
            self.watchdogs = Watchdogs::new(self.world.flags.store().switches, &stored);
        }
        self.watchdogs.resume(self.world.now());
    }

    fn save(&mut self) {
        let records = self.watchdogs.records();
        let senders = records.iter().map(|it| it.sender.as_str());
        self.world.sidecar.engine.set_senders_with_watchdog(senders);
        self.file = serde_json::to_string(&records).unwrap();
    }

    fn push_own(&mut self, alerts: Vec<Alert>) {
        for alert in alerts {
            if let Some(alert) = self.world.sidecar.engine.raised(self.world.now(), alert) {
                self.world.sidecar.handle(Input::Alerts { alerts: vec![alert], path: None });
            }
        }
    }

    fn push(&mut self, alerts: Vec<Alert>, is_over_socket: bool) {
        let resolved = self.watchdogs.receive(self.world.now(), &alerts, false);
        self.world.sidecar.handle(if is_over_socket {
            Input::SocketAlerts(alerts)
        } else {
            Input::Alerts { alerts, path: None }
        });
        self.push_own(resolved);
    }

    fn poll(&mut self) {
        if self.watchdogs.has_unraised() {
            self.watchdogs.raise(&Labeling { rules: &IntakeRules::default(), paths: Some(&[]) });
        }
        let alerts = self.watchdogs.poll(self.world.now(), |_, _| 0);
        self.push_own(alerts);
        if std::mem::take(&mut self.watchdogs.has_changed) {
            self.save();
        }
    }

    fn step(&mut self, engines: &[RuleEngine], random: &mut Rng) {
        if self.world.sidecar.down.is_none() {
            for engine in engines {
                let alerts = engine.alerts(self.world.now(), random);
                if !alerts.is_empty() {
                    self.push(alerts, engine.is_over_socket);
                }
            }
            self.poll();
        }
        self.world.advance(secs(STEP));

        let before = self.world.sidecar.down;
        self.world.disturb(&self.downtimes);
        match (before, self.world.sidecar.down) {
            (None, Some(Downtime::Stop)) => self.save(),
            (Some(downtime), None) => self.resume(downtime),
            _ => {}
        }
    }

    /// The notifications since the last call, by path. A crash may repeat the local one that was
    /// sent at that moment, so the repetition is left out.
    fn take_pages(&mut self) -> Vec<(&'static str, Vec<Sent>)> {
        let crashes =
            self.downtimes.iter().filter(|it| it.disturbance.downtime() == Some(Downtime::Kill));
        let crashes = Vec::from_iter(crashes.map(|it| START + secs(it.period.start)));
        let mut local: Vec<Sent> = Vec::new();
        for sent in self.world.sidecar.sent.drain(..) {
            let is_repeated = |it: &Sent| crashes.contains(&it.at) && changes(it) == changes(&sent);
            if !local.iter().any(is_repeated) {
                local.push(sent);
            }
        }

        let forwarded = std::mem::take(&mut self.world.alertmanagers[0].sim.sent);
        let local = self.has_local_routes.then_some(("local", local));
        [("forwarded", forwarded)].into_iter().chain(local).collect()
    }
}

/// Such as `+1` for the death of cluster 1, and `-1` for its resolve. Any other alert is spelled out.
fn changes(sent: &Sent) -> Vec<String> {
    let change = |alert: &Alert| {
        let sign = if sent.notification.is_resolved(alert) { '-' } else { '+' };
        match alert.labels.get("cluster").filter(|_| alert.name() == RULE_ENGINE_SILENT) {
            Some(cluster) => format!("{sign}{cluster}"),
            None => format!("{sign}{:?}", alert.labels),
        }
    };
    sent.notification.alerts.iter().map(|alert| change(alert)).collect()
}

/// A death pages while it lasts, and resolves after the rule engine has returned.
fn check(engines: &[RuleEngine], pages: &[Sent]) -> Result<(), String> {
    let timed = pages.iter().flat_map(|sent| {
        let second = sent.at.since(START).as_secs() % ROUND;
        changes(sent).into_iter().map(move |change| (change, second))
    });
    let all = Vec::from_iter(timed);

    let mut rest = all.clone();
    for engine in engines.iter().filter(|it| it.dies()) {
        let returns = engine.begins + FATE;
        for (sign, period) in [('+', engine.begins..returns), ('-', returns..ROUND)] {
            let wanted = format!("{sign}{}", engine.cluster);
            let found = rest.iter().position(|(it, at)| *it == wanted && period.contains(at));
            rest.remove(found.ok_or_else(|| format!("{wanted} is missing from {all:?}"))?);
        }
    }
    if rest.is_empty() { Ok(()) } else { Err(format!("{rest:?} has no cause in {all:?}")) }
}

/// Returns the number of deaths.
fn simulate(seed: u64) -> Result<usize, String> {
    let random = &mut Rng::with_seed(seed);
    let mut engines = [0, 1, 2].map(|cluster| RuleEngine::new(cluster, random));
    let (mut run, mut deaths) = (Run::new(random), 0);
    for round in 0..ROUNDS {
        engines.iter_mut().for_each(|engine| engine.draw_fate(random));
        deaths += engines.iter().filter(|it| it.dies()).count();
        (0..ROUND / STEP).for_each(|_| run.step(&engines, random));

        for (path, pages) in run.take_pages() {
            check(&engines, &pages).map_err(|error| {
                let downtimes = run.downtimes.iter().filter(|it| it.period.end / ROUND == round);
                let downtimes = Vec::from_iter(downtimes.map(|it| (it.disturbance, &it.period)));
                format!("seed {seed}, round {round}, {path}: {error}\n{engines:?}\n{downtimes:?}")
            })?;
        }
    }
    Ok(deaths)
}

fn simulate_all(seeds: impl Iterator<Item = u64>) {
    let (passed, failed): (Vec<_>, Vec<_>) = seeds.map(simulate).partition(Result::is_ok);
    let failed = Vec::from_iter(failed.into_iter().filter_map(Result::err));
    assert!(failed.is_empty(), "{} seeds failed:\n{}", failed.len(), failed.join("\n\n"));
    println!("{} deaths", passed.into_iter().flatten().sum::<usize>());
}

#[test]
fn each_death_pages_once_on_each_path_and_nothing_else_pages() {
    simulate_all(seeds::up_to(6).chain(seeds::unless_sample([9])));
}

#[test]
#[ignore = "long"]
fn long_runs() {
    simulate_all(selected_seeds_or(0..500));
}
