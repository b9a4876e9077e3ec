//! Random alerts, mutes and restarts under `--delivery.pagers`, judged by what the receivers did.
//! The setups differ in whether there is a log, and in whether the pagers share a series.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::must_page::{route, routing};
use super::simulation::every;
use crate::engine::alert_hash;
use crate::engine::tests::sim::{Answer, START, receiver, secs};
use crate::engine::tests::simulation::long_seeds;
use crate::engine::tests::world::{DEADLINE, Lagging, Link, MINUTE, STEP, World, labels_of};
use crate::seeds;

/// `source` inhibits `a`, and `c` goes to a second pager. That one always works.
const ALERTS: [&str; 4] = ["a", "b", "c", "source"];

/// An alert's latest firing. All times are seconds since the start.
#[derive(Debug, Default)]
struct Watched {
    /// The last step in which a page could not be demanded.
    excused_at: u64,
    /// The last step in which it was not firing.
    ended_at: u64,
    muted_at: u64,
    was_overdue: bool,
    /// The first step in which a log listed it.
    logged_at: Option<u64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Faults {
    None,
    /// The pager rejects the requests of one step, as with a 429, at most once in 30m.
    Occasional,
    Lasting,
}

struct Run {
    world: World,
    random: Rng,
    has_log: bool,
    is_shared: bool,
    answer: Answer,
    has_failed: bool,
    /// The last step in which a request failed, and how many had by then.
    failed: (u64, u64),
    disturbed_at: u64,
    alerts: BTreeMap<&'static str, Watched>,
    demanded: usize,
}

impl Run {
    fn new(seed: u64) -> Self {
        let mut random = Rng::with_seed(seed);
        let (has_log, is_shared) = (seed.is_multiple_of(3), seed.is_multiple_of(2));
        let mut definition = routing("team", vec![route("name=c", "second")]);
        let mut second = receiver("second", &[true]);
        if !is_shared {
            second.integrations[0].kind = "opsgenie".into();
        }
        definition.receivers.push(second);
        let replicas = random.u32(1..=2);
        let mut world = World::new(&definition, replicas);
        for alertmanager in &mut world.alertmanagers {
            alertmanager.has_metrics = true;
            alertmanager.is_clustered = has_log || replicas > 1;
            if !has_log {
                alertmanager.broken.insert(Link::ClusterPort);
            }
        }
        world.read_phase = random.u64(..MINUTE / STEP) * STEP;
        world.set_pagers("team/webhook,second/.*");
        let (answer, alerts) = (Answer::Ok, BTreeMap::new());
        Self {
            world,
            random,
            has_log,
            is_shared,
            answer,
            has_failed: false,
            failed: (0, 0),
            disturbed_at: 0,
            alerts,
            demanded: 0,
        }
    }

    fn change(&mut self, faults: Faults) {
        let Self { world, random, .. } = self;
        for name in ALERTS {
            match (every(random, 12), world.firing.contains_key(name)) {
                (false, _) => {}
                (true, false) => world.fire(name),
                (true, true) => world.resolve(name),
            }
            if every(random, 90) {
                world.silence(name, world.elapsed() + random.u64(10..900));
            }
        }
        for alertmanager in &mut world.alertmanagers {
            let lags = [None, Some(Lagging::Requests), Some(Lagging::FailedRequests)];
            alertmanager.lagging = random.choice(lags).unwrap();
        }
        if faults == Faults::Occasional {
            let is_limited = !self.has_failed || self.failed.0 + 30 * MINUTE < world.elapsed();
            let rejects = is_limited && random.u8(..3) == 0;
            world.answer("team", if rejects { Answer::Refuse } else { Answer::Ok });
        }
        if faults == Faults::Lasting && every(random, 20) {
            self.answer = random.choice([Answer::Ok, Answer::Refuse, Answer::Retry]).unwrap();
            world.answer("team", self.answer);
            self.disturbed_at = world.elapsed();
        }
        if every(random, 30) {
            let index = random.usize(..world.alertmanagers.len());
            match random.u8(..3) {
                0 => world.kill_sidecar(),
                1 => world.alertmanagers[index].restart(world.sidecar.now),
                _ => world.reload(&world.alertmanagers[0].definition()),
            }
            self.disturbed_at = world.elapsed();
        }
    }

    fn count_failures(&mut self) {
        let all = self.world.alertmanagers.iter().flat_map(|it| it.counters().series);
        let count = all.map(|(_, counts)| counts.failed_requests).sum();
        if count > std::mem::replace(&mut self.failed.1, count) {
            self.failed.0 = self.world.elapsed();
            self.has_failed = true;
        }
    }

    /// Returns true if the only Alertmanager has had a rejection after `at`, and no success since
    /// the read before `at`. A read must have had time to show the rejection.
    fn has_only_failed_since(&self, at: u64) -> bool {
        let [alertmanager] = &self.world.alertmanagers[..] else { return false };
        let sent = alertmanager.sim.sent.iter().map(|sent| sent.at);
        let succeeded_at = sent.fold(alertmanager.hid_success_at.get(), Ord::max);
        self.answer == Answer::Refuse
            && (at + STEP..=at + MINUTE).contains(&self.failed.0)
            && succeeded_at + secs(MINUTE) < START + secs(at)
    }

    fn check(&mut self, name: &'static str, faults: Faults) -> Result<(), &'static str> {
        let (world, labels) = (&self.world, labels_of(name));
        let (now, watched) = (world.elapsed(), self.alerts.entry(name).or_default());
        let (mut is_muted, mut is_logged) = (false, false);
        for delivery in world.alertmanagers.iter().map(|it| it.sim.engine.delivery()) {
            let status = delivery.status(&labels, world.sidecar.now);
            is_muted |= !(status.silenced_by.is_empty() && status.inhibited_by.is_empty());
            let log = delivery.nflog().sorted();
            is_logged |= log.iter().any(|(_, entry)| entry.firing.contains(&alert_hash(&labels)));
        }
        let is_overdue = world.is_overdue(name);
        if !std::mem::replace(&mut watched.was_overdue, is_overdue) && is_overdue {
            // The log alone makes an alert overdue at its normal deadline.
            let states = world.confirmer.states();
            let is_by_counters = !self.has_log || states.of(&labels)[0].requests_failed;
            if is_by_counters && (!self.has_failed || (name == "c" && !self.is_shared)) {
                return Err("overdue without a failed request");
            }
            if is_muted && self.disturbed_at + MINUTE < now {
                return Err("overdue, but muted");
            }
            // A restart or the end of a mute can hide the delivery from the counters.
            let was_seen = watched.muted_at.max(self.disturbed_at + MINUTE) <= watched.ended_at
                && watched.logged_at.is_some_and(|at| at > watched.ended_at + STEP);
            if faults == Faults::Occasional && was_seen {
                return Err("delivered, and overdue after one failure");
            }
        }
        if is_logged {
            watched.logged_at.get_or_insert(now);
        }
        if is_muted {
            watched.muted_at = now;
        }
        if !world.firing.contains_key(name) {
            *watched = Watched { ended_at: now, excused_at: now, ..Watched::default() };
        } else if is_muted || is_logged || name == "c" || self.answer == Answer::Ok {
            watched.excused_at = now;
        }
        let fired_at = watched.ended_at;
        let is_undisturbed = watched.excused_at.max(self.disturbed_at + MINUTE) <= fired_at;
        // Its group's first flush may begin after `group_interval`, and time out after another.
        // Without the log, it takes a second failure.
        let limit = match (self.has_log, self.answer) {
            (false, _) if self.has_only_failed_since(fired_at) => 90,
            (true, Answer::Refuse) => DEADLINE + MINUTE,
            (true, _) => 14 * MINUTE,
            (false, Answer::Refuse) => 11 * MINUTE + 30,
            (false, _) => 16 * MINUTE + 30,
        };
        if is_undisturbed && now == fired_at + limit {
            self.demanded += 1;
            if !is_overdue {
                return Err("undelivered, and not overdue");
            }
        }
        Ok(())
    }
}

/// Returns how many pages were demanded.
fn simulate(faults: Faults, seeds: impl Iterator<Item = u64>) -> usize {
    let (mut demanded, mut failures) = (0, Vec::new());
    'seeds: for seed in seeds {
        let mut run = Run::new(seed);
        while run.world.elapsed() < 60 * MINUTE {
            run.change(faults);
            run.world.step();
            run.count_failures();
            for name in ALERTS {
                if let Err(error) = run.check(name, faults) {
                    let (at, states) = (run.world.elapsed(), run.world.states(name));
                    failures.push(format!("seed {seed}: {name} at {at}s: {error}: {states:?}"));
                    continue 'seeds;
                }
            }
            let health = run.world.confirmer.health();
            let is_quiet = health.failing.is_empty() && health.failing_series.is_empty();
            assert!(run.has_failed || is_quiet, "seed {seed}: {health:?}");
        }
        demanded += run.demanded;
    }
    assert_eq!(failures, [""; 0]);
    demanded
}

#[test]
fn the_counters_add_no_page_without_a_failed_request() {
    simulate(Faults::None, seeds::up_to(6));
}

#[test]
fn a_broken_pagers_alerts_are_overdue_in_every_setup() {
    // In seed 7546, an inconsistent response hides a success until after an alert has fired.
    let seeds = seeds::up_to(12).chain(seeds::unless_sample([7546]));
    assert!(simulate(Faults::Lasting, seeds) > 0 || seeds::is_sample());
}

#[test]
fn an_occasional_rejection_pages_for_no_delivered_alert() {
    simulate(Faults::Occasional, seeds::up_to(9));
}

#[test]
#[ignore = "long"]
fn long_runs_with_occasional_rejections() {
    simulate(Faults::Occasional, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_without_a_failed_request() {
    simulate(Faults::None, long_seeds());
}

#[test]
#[ignore = "long"]
fn long_runs_with_a_broken_pager() {
    println!("{} pages demanded", simulate(Faults::Lasting, long_seeds()));
}
