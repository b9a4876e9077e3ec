//! Random runs of pushes, resolves, silences, failures, reloads, clock steps and crashes. Runs are
//! deterministic, replay restores the same state, and the delivery guarantees hold.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;

use super::sim::{Answer, Sim, matcher, plan, receiver, root, secs, silence_matcher};
use crate::engine::{
    AlertView, Cluster, DeliveryInput, Engine, InhibitRuleDefinition, Input, PlanDefinition,
    RouteDefinition, StoreLimits, WorkBudget,
};
use crate::model::{Silence, Timestamp};
use crate::seeds;

/// One event in a run.
#[derive(Debug, Clone)]
enum Step {
    Fire {
        alert: u8,
        for_seconds: u64,
    },
    Resolve {
        alert: u8,
    },
    Advance {
        seconds: u64,
    },
    Silence {
        alert: u8,
        seconds: u64,
    },
    Answers {
        receiver: u8,
        answer: u8,
    },
    Latency {
        seconds: u64,
    },
    Reload {
        variant: u8,
    },
    Cluster {
        settled: bool,
    },
    Clock {
        back: bool,
    },
    Snapshot,
    /// tocsin crashes and stays down for a while.
    Kill {
        seconds: u64,
    },
    /// The process is suspended.
    Freeze {
        seconds: u64,
    },
}

const ALERTS: u8 = 8;

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..ALERTS, 60_u64..4000).prop_map(|(alert, for_seconds)| Step::Fire { alert, for_seconds }),
        4 => (0..ALERTS).prop_map(|alert| Step::Resolve { alert }),
        6 => (1_u64..700).prop_map(|seconds| Step::Advance { seconds }),
        1 => (0..ALERTS, 10_u64..2000).prop_map(|(alert, seconds)| Step::Silence { alert, seconds }),
        2 => (0_u8..2, 0_u8..5).prop_map(|(receiver, answer)| Step::Answers { receiver, answer }),
        1 => (0_u64..20).prop_map(|seconds| Step::Latency { seconds }),
        1 => (0_u8..4).prop_map(|variant| Step::Reload { variant }),
        1 => any::<bool>().prop_map(|settled| Step::Cluster { settled }),
        1 => any::<bool>().prop_map(|back| Step::Clock { back }),
        1 => Just(Step::Snapshot),
        2 => prop_oneof![Just(0), 1_u64..2000].prop_map(|seconds| Step::Kill { seconds }),
        1 => (11_u64..2000).prop_map(|seconds| Step::Freeze { seconds }),
    ]
}

fn alert_labels(alert: u8) -> [(&'static str, &'static str); 3] {
    const NAMES: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
    [
        ("name", NAMES[usize::from(alert)]),
        ("team", if alert.is_multiple_of(2) { "db" } else { "web" }),
        ("host", if alert < 4 { "1" } else { "2" }),
    ]
}

fn definition(variant: u8, muting: bool) -> PlanDefinition {
    let db = RouteDefinition {
        matchers: vec![matcher("team=db")],
        receiver: Some(Arc::from("db")),
        continues: variant == 1,
        group_interval: Some(secs(if variant == 2 { 60 } else { 120 })),
        ..RouteDefinition::default()
    };
    let mut definition = plan(vec![root(&["host"]), db]);
    if variant == 3 {
        definition.routes[0].group_by = root(&["name"]).group_by;
    }
    definition.receivers.push(receiver("db", &[true, true]));
    definition.options.resolve_when_muted = true;
    if variant.is_multiple_of(2) {
        definition.options.max_requests = 3;
    }
    if muting {
        definition.inhibit_rules = vec![InhibitRuleDefinition {
            source_matchers: vec![matcher("name=a")],
            target_matchers: vec![matcher("host=1")],
            ..InhibitRuleDefinition::default()
        }];
    }
    definition
}

/// Records what the receivers got, and counts duplicates.
#[derive(Default)]
struct Observer {
    /// By integration, group and alert: the newest state notified, and whether it was resolved.
    newest: BTreeMap<(String, String, String), (String, bool)>,
    /// By integration and group: the last notification.
    last: BTreeMap<(String, String), (BTreeSet<String>, Timestamp)>,
    /// How many notifications were duplicates.
    duplicates: usize,
    seen: usize,
    /// A transcript for comparing two runs.
    log: Vec<String>,
}

impl Observer {
    fn observe(&mut self, sim: &Sim) -> Result<(), TestCaseError> {
        for sent in &sim.sent[self.seen..] {
            let notification = &sent.notification;
            let to = notification.integration.to_string();
            let group = notification.group_key.to_string();
            for alert in notification.alerts.iter() {
                let name = alert.labels.get("name").unwrap_or_default().to_owned();
                let resolved = notification.is_resolved(alert);
                let number = alert.annotations.get("number").unwrap_or_default().to_owned();
                let entry = self
                    .newest
                    .entry((to.clone(), group.clone(), name))
                    .or_insert_with(|| (number.clone(), resolved));
                prop_assert!(number >= entry.0, "an older state after a newer one: {sent:?}");
                *entry = (number, resolved);
            }
            // An alert that fires again is rightly resolved twice, so its start time is compared
            // too.
            let episodes = notification.alerts.iter().map(|alert| alert.starts_at.to_string());
            let names: BTreeSet<String> = sent
                .names()
                .into_iter()
                .zip(episodes)
                .map(|(name, since)| format!("{name} {since}"))
                .collect();
            let repeat = notification.reason.as_str() == "repeat interval elapsed";
            let last = self.last.insert((to.clone(), group.clone()), (names.clone(), sent.at));
            if last.is_some_and(|(last, _)| last == names) && !repeat {
                self.duplicates += 1;
            }
            self.log.push(format!(
                "{} {to} {group} {names:?} {}",
                sent.at,
                notification.reason.as_str()
            ));
        }
        self.seen = sim.sent.len();
        Ok(())
    }
}

struct Run {
    sim: Sim,
    observer: Observer,
    /// How many duplicates crashes may have caused.
    allowed: usize,
    silences: u64,
    muting: bool,
    stepped: Duration,
}

impl Run {
    fn simulate(steps: &[Step], muting: bool, clock: bool) -> Result<Self, TestCaseError> {
        let mut sim = Sim::new(definition(0, muting));
        if steps.len().is_multiple_of(2) {
            // Match only a silence or two per step, so that flushes have to wait.
            sim.compare_slowly(WorkBudget::counted(15));
        }
        let mut run = Self {
            sim,
            observer: Observer::default(),
            allowed: 0,
            silences: 0,
            muting,
            stepped: Duration::ZERO,
        };
        for step in steps {
            if matches!(step, Step::Clock { .. }) && !clock {
                continue;
            }
            run.step(step)?;
            run.observer.observe(&run.sim)?;
            let delivery = run.sim.engine.delivery();
            prop_assert!(delivery.balance().is_balanced(), "{:?}", delivery.balance());
        }
        Ok(run)
    }

    fn step(&mut self, step: &Step) -> Result<(), TestCaseError> {
        let sim = &mut self.sim;
        match step {
            Step::Fire { alert, for_seconds } => {
                let now = sim.now;
                sim.push(&alert_labels(*alert), now, now + secs(*for_seconds));
            }
            Step::Resolve { alert } => {
                let now = sim.now;
                sim.push(&alert_labels(*alert), now - secs(1), now);
            }
            Step::Advance { seconds } => sim.advance(secs(*seconds)),
            Step::Silence { alert, seconds } if self.muting => {
                self.silences += 1;
                let silence = Silence {
                    matcher_sets: vec![vec![silence_matcher(&format!(
                        "name={}",
                        alert_labels(*alert)[0].1
                    ))]]
                    .into(),
                    ends_at: sim.now + secs(*seconds),
                    ..Silence::default()
                };
                let new_id = format!("silence-{}", self.silences).into();
                let silence = Box::new(silence);
                let handled = sim.handle(Input::SilenceSet { silence, new_id });
                prop_assert!(handled.silence.is_some_and(|result| result.is_ok()));
            }
            Step::Silence { .. } => {}
            Step::Answers { receiver, answer } => {
                let name = ["team", "db"][usize::from(*receiver)].to_owned();
                const ANSWERS: [Answer; 5] =
                    [Answer::Ok, Answer::Ok, Answer::Retry, Answer::Refuse, Answer::Lost];
                let answer = ANSWERS[usize::from(*answer)];
                sim.answers.insert(name, answer);
            }
            Step::Latency { seconds } => sim.latency = secs(*seconds),
            Step::Reload { variant } => sim.apply(definition(*variant, self.muting)),
            Step::Cluster { settled } => {
                let cluster = Cluster { settled: *settled, ..Cluster::default() };
                sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
            }
            Step::Clock { back } => {
                let by = Duration::from_hours(1);
                if *back {
                    sim.set_clock_back(by);
                } else {
                    sim.freeze(by);
                }
                self.stepped += by;
            }
            Step::Snapshot => sim.checkpoint(),
            Step::Freeze { seconds } => sim.freeze(secs(*seconds)),
            Step::Kill { seconds } => {
                self.check_recovery()?;
                self.allowed += self.sim.in_flight();
                self.sim.now = self.sim.now + secs(*seconds);
                self.sim.kill();
            }
        }
        Ok(())
    }

    /// Checks that recovery from the journal reproduces the running engine.
    fn check_recovery(&self) -> Result<(), TestCaseError> {
        let mut recovered: Engine = self.sim.recovered();
        // Removals from the store are journaled. A regular poll would remove more alerts.
        recovered.replay_poll(self.sim.now);

        let bytes = self.sim.engine.snapshot().into_bytes();
        prop_assert!(bytes == recovered.snapshot().into_bytes(), "replay differs");
        let restored = Engine::restore(StoreLimits::default(), &bytes[..])
            .map_err(|error| TestCaseError::fail(error.to_string()))?;
        prop_assert!(bytes == restored.snapshot().into_bytes(), "the restored snapshot differs");
        Ok(())
    }

    /// What API v2 lists. Also checks that every group has the newest state of its alerts.
    fn listed(&self, now: Timestamp) -> Result<String, TestCaseError> {
        let engine = &self.sim.engine;
        let (delivery, mut lines) = (engine.delivery().view(), Vec::new());
        let line = |view: &AlertView| {
            format!("{:?} {:?}", view.alert, view.status(delivery.as_ref(), now))
        };
        lines.extend(engine.firing(now).iter().map(line));
        for group in engine.delivery().groups() {
            for view in group.alerts.iter().filter(|view| view.alert.ends_at >= now) {
                let stored =
                    engine.alerts().get(&view.alert.labels).map(|stored| stored.alert.updated_at);
                prop_assert_eq!(stored, Some(view.alert.updated_at));
                lines.push(format!("{:?} {} {}", group.labels, group.receiver, line(view)));
            }
        }
        Ok(lines.join("\n"))
    }

    /// Lets the receivers recover, resolves all alerts, and waits for the notifications.
    fn finish(&mut self) -> Result<(), TestCaseError> {
        self.sim.answers.clear();
        self.sim.latency = Duration::ZERO;
        let cluster = Cluster::default();
        self.sim.handle(Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
        // After the clock was set back, the next pushes must be newer than all earlier ones.
        self.sim.advance(self.stepped + secs(4000));
        let now = self.sim.now;
        for alert in (0..ALERTS).step_by(2) {
            self.sim.push(&alert_labels(alert), now, now + secs(40_000));
        }
        self.sim.advance(secs(4000));
        self.observer.observe(&self.sim)?;
        self.check_last_notifications()?;
        for alert in 0..ALERTS {
            self.sim.resolve(&alert_labels(alert));
        }
        self.sim.advance(secs(4000));
        self.observer.observe(&self.sim)
    }

    /// Checks that, at rest, each integration last saw every unmuted firing alert as firing.
    fn check_last_notifications(&self) -> Result<(), TestCaseError> {
        let groups = self.sim.engine.delivery().dispatcher().groups();
        for group in groups.filter(|group| group.route.is_some() && !self.muting) {
            for member in group.members.iter().filter(|member| !member.orphaned) {
                for (integration, _) in &group.receiver.integrations {
                    let name = member.alert.labels.get("name").unwrap_or_default().to_owned();
                    let last = self.observer.newest.get(&(
                        integration.to_string(),
                        group.key.to_string(),
                        name,
                    ));
                    prop_assert!(
                        last.is_some_and(|(_, resolved)| !resolved),
                        "{integration} {} {:?}: {last:?} {:#?}",
                        group.key,
                        member.alert.labels,
                        self.observer.log
                    );
                }
            }
        }
        Ok(())
    }

    fn check(&self) -> Result<(), TestCaseError> {
        let delivery = self.sim.engine.delivery();
        let balance = delivery.balance();
        prop_assert!(
            balance.is_balanced() && balance.pending == 0,
            "unbalanced or pending: {balance:?}"
        );
        prop_assert!(delivery.dispatcher().groups().next().is_none(), "a group is left");
        for ((to, group, name), (_, resolved)) in &self.observer.newest {
            prop_assert!(*resolved, "{to} {group} was never notified that {name} is resolved");
        }
        let allowed = self.allowed + self.sim.ambiguous;
        prop_assert!(
            self.observer.duplicates <= allowed,
            "{} duplicates, at most {} allowed: {:#?}",
            self.observer.duplicates,
            allowed,
            self.observer.log
        );
        Ok(())
    }
}

/// `.cargo/config.toml` sets the seed. For other and more cases, run
/// `PROPTEST_RNG_SEED=2 PROPTEST_CASES=100000 cargo test --release --lib property`.
pub(super) fn config(cases: u32) -> ProptestConfig {
    ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config(seeds::count(128)))]

    #[test]
    fn the_guarantees_hold(steps in prop::collection::vec(step(), 1..60)) {
        let mut run = Run::simulate(&steps, false, false)?;
        run.finish()?;
        run.check()?;
    }

    #[test]
    fn the_guarantees_hold_while_alerts_are_muted(steps in prop::collection::vec(step(), 1..60)) {
        let mut run = Run::simulate(&steps, true, false)?;
        run.finish()?;
        run.check()?;
    }

    #[test]
    fn the_guarantees_hold_across_clock_steps(steps in prop::collection::vec(step(), 1..60)) {
        let mut run = Run::simulate(&steps, false, true)?;
        run.finish()?;
        run.check()?;
    }

    #[test]
    fn lists_are_unchanged_while_the_state_version_is(steps in prop::collection::vec(step(), 1..40)) {
        let (mut run, mut last) = (Run::simulate(&[], true, true)?, None);
        for step in steps.iter().flat_map(|step| [step, &Step::Advance { seconds: 3 }, &Step::Advance { seconds: 7 }]) {
            run.step(step)?;
            // Caches do not survive a restart.
            last.take_if(|_| matches!(step, Step::Kill { .. }));
            // At exactly `ends_at`, an alert has resolved but a silence is still active.
            let now = run.sim.now + Duration::from_nanos(1);
            let (version, listed) = (run.sim.engine.state_version(now, 0), run.listed(now)?);
            if let Some((_, before)) = last.filter(|(before, _)| *before == version) {
                prop_assert_eq!(&before, &listed);
            }
            last = Some((version, listed));
        }
    }

    #[test]
    fn runs_are_deterministic(steps in prop::collection::vec(step(), 1..60)) {
        let first = Run::simulate(&steps, true, true)?;
        let second = Run::simulate(&steps, true, true)?;
        prop_assert_eq!(&first.observer.log, &second.observer.log);
        first.check_recovery()?;
        second.check_recovery()?;
        prop_assert!(first.sim.engine.snapshot().into_bytes() == second.sim.engine.snapshot().into_bytes());
    }
}

/// A rare case: a reload moves an alert out of a group during its flush, and the alert then leaves
/// the store.
#[test]
fn nothing_stays_pending_for_a_removed_alert() {
    use Step::{Advance, Answers, Clock, Fire, Kill, Latency, Reload, Resolve, Snapshot};
    let steps = [
        Latency { seconds: 1 },
        Fire { alert: 0, for_seconds: 60 },
        Advance { seconds: 30 },
        Answers { receiver: 1, answer: 2 },
        Resolve { alert: 2 },
        Reload { variant: 0 },
        Kill { seconds: 837 },
        Resolve { alert: 0 },
        Advance { seconds: 264 },
        Advance { seconds: 99 },
        Reload { variant: 3 },
        Clock { back: false },
        Snapshot,
        Kill { seconds: 0 },
    ];
    let mut run = Run::simulate(&steps, false, true).unwrap();
    run.finish().and_then(|()| run.check()).unwrap();
}

/// The silence leaves only a restored alert in the group, and that alert was never notified.
#[test]
fn an_empty_flush_leaves_the_notification_log_unchanged() {
    use Step::{Advance, Fire, Freeze, Resolve, Silence};
    let steps = [
        Fire { alert: 5, for_seconds: 631 },
        Advance { seconds: 30 },
        Silence { alert: 5, seconds: 300 },
        Resolve { alert: 7 },
        Freeze { seconds: 11 },
    ];
    let mut run = Run::simulate(&steps, true, false).unwrap();
    run.finish().and_then(|()| run.check()).unwrap();
}

/// The store has a later `ends_at` than the flush, which saw the alert as resolved at its tick.
#[test]
fn a_snapshot_keeps_the_end_time_that_a_flush_saw() {
    use Step::{Advance, Cluster, Freeze, Resolve, Snapshot};
    let steps = [
        Cluster { settled: false },
        Resolve { alert: 0 },
        Freeze { seconds: 11 },
        Advance { seconds: 20 },
        Resolve { alert: 0 },
        Snapshot,
        Cluster { settled: true },
    ];
    Run::simulate(&steps, true, true).and_then(|run| run.check_recovery()).unwrap();
}
