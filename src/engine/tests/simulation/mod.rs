//! Simulates random failures and checks that the last message is true: once everything has
//! recovered, what each receiver and the Alertmanager last received matches the rule engines.
//!
//! Each scenario runs twice: with tocsin, and in a baseline that has only rule engines and
//! Alertmanagers. `paging` checks what happens before the end: that every due page is sent.

mod alertmanager;
mod backup;
pub(super) mod ceilings;
mod checker;
mod load;
pub(super) mod notifier;
mod paging;
pub(super) mod process;
mod rule_engine;
mod senders;
mod sidecar;
mod world;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::{TestCaseError, TestRunner};

use self::checker::{FinalState, TradeOff, Violation, check_final_state, check_messages, timeline};
use self::notifier::Downtime;
use self::world::World;
use super::property;
use super::sim::{Answer, matcher, plan, receiver, root, secs};
use super::world::{Condition, Disturbance, Order, Part, Response};
use crate::engine::{PlanDefinition, RouteDefinition};
use crate::seeds;

const ALERTS: usize = 6;
const NAMES: [&str; ALERTS] = ["a", "b", "c", "d", "e", "f"];

/// The simulated deployment.
#[derive(Debug, Clone, Copy)]
struct Setting {
    rule_engines: usize,
    /// The number of tocsins or, in the baseline, Alertmanagers. More than one form a cluster.
    notifiers: u32,
    /// The tocsins forward to an Alertmanager. In the baseline, the rule engines send to it
    /// directly.
    before_alertmanager: bool,
    /// The rule engines also send to the Alertmanager directly.
    beside: bool,
    /// `--delivery.local=fallback`.
    backup: bool,
}

const ALONE: Setting = Setting {
    rule_engines: 1,
    notifiers: 1,
    before_alertmanager: false,
    beside: false,
    backup: false,
};
const SIDECAR: Setting = Setting { before_alertmanager: true, beside: true, ..ALONE };

#[derive(Debug, Clone)]
enum Step {
    Fires(usize),
    Resolves(usize),
    /// A rule engine restarts and forgets its resolved alerts.
    RuleEngine {
        which: usize,
        seconds: u64,
    },
    Notifier {
        which: usize,
        how: Downtime,
        seconds: u64,
    },
    /// The machine that runs the rule engines and notifiers is suspended.
    SuspendAll {
        seconds: u64,
    },
    Receiver {
        which: usize,
        answer: Answer,
    },
    /// The clocks are set back. A clock that jumps ahead is [`Downtime::Frozen`].
    ClockBack {
        seconds: u64,
    },
    /// The upstream Alertmanager is down.
    Alertmanager {
        how: Downtime,
        seconds: u64,
    },
    /// Sets the condition of the link to the upstream Alertmanager.
    Link(Option<Condition>),
    Reload(u8),
}

/// Steps, each with the pause before it in seconds.
type Scenario = Vec<(u64, Step)>;

/// The step that begins a disturbance, unless that is excluded.
fn step_of(disturbance: Disturbance, which: usize, seconds: u64) -> Option<Step> {
    Some(match disturbance {
        // Every alert is valid.
        Disturbance::Link(Condition::FailsBadAlert(_)) => return None,
        Disturbance::Link(condition) => Step::Link(Some(condition)),
        // Never killed: what a kill loses is lost with or without tocsin.
        Disturbance::Outage => Step::Alertmanager { how: Downtime::Stop, seconds },
        Disturbance::Freeze(Order::AsSent) => Step::Alertmanager { how: Downtime::Frozen, seconds },
        Disturbance::Tocsin(how) => Step::Notifier { which, how, seconds },
        Disturbance::ClockSetBack => Step::ClockBack { seconds: seconds / 6 },
        Disturbance::Pager(answer) => Step::Receiver { which, answer },
        // Other steps have the same effect, since no script pushes here, and steps overlap.
        Disturbance::FailsToStart | Disturbance::Reboot => return None,
        // A step cannot change a flag.
        Disturbance::SmallQueues => return None,
        // The upstream is one minimal Alertmanager at a fixed address. It has no proxy, peers or
        // reloads, and reads its requests in order. No tocsin here confirms delivery.
        Disturbance::Partition(_)
        | Disturbance::NotDiscovered
        | Disturbance::UnreadableLog
        | Disturbance::UnreadableCounters
        | Disturbance::OutageBehindProxy
        | Disturbance::QuickRestart
        | Disturbance::Move
        | Disturbance::Failover(_)
        | Disturbance::Freeze(Order::Reversed)
        | Disturbance::Reload
        | Disturbance::ChangedEntry => return None,
        // The search of `forwarding` tries these.
        Disturbance::Crash
        | Disturbance::Replace
        | Disturbance::ChangedPassword
        | Disturbance::RuleEngineRestart
        | Disturbance::RemovedRules
        | Disturbance::RejectedPushes => return None,
    })
}

fn scenario() -> impl Strategy<Value = Scenario> {
    // Ten seconds or less is not a clock gap.
    let length = || prop_oneof![12_u64..60, 60_u64..900, 900_u64..2400];
    let disturbance = |part: Part| {
        let pool = Disturbance::all_except(|it| it.part() != part || step_of(it, 0, 0).is_none());
        (prop::sample::select(pool), 0..2_usize, length())
            .prop_map(|(it, which, seconds)| step_of(it, which, seconds).unwrap())
    };
    let receiver = |answer| (0..2_usize).prop_map(move |which| Step::Receiver { which, answer });

    let step = prop_oneof![
        6 => (0..ALERTS).prop_map(Step::Fires),
        5 => (0..ALERTS).prop_map(Step::Resolves),
        1 => (0..2_usize, 60_u64..1200).prop_map(|(which, seconds)| Step::RuleEngine { which, seconds }),
        4 => disturbance(Part::Tocsin),
        1 => length().prop_map(|seconds| Step::SuspendAll { seconds }),
        1 => disturbance(Part::Alertmanager),
        1 => prop_oneof![4 => disturbance(Part::Link), 3 => Just(Step::Link(None))],
        2 => prop_oneof![4 => disturbance(Part::Pager), 3 => receiver(Answer::Ok)],
        1 => (0..4_u8).prop_map(Step::Reload),
    ];
    prop::collection::vec((prop_oneof![0_u64..60, 60_u64..900], step), 1..25)
}

/// The configurations that a reload switches between.
fn definition(variant: u8) -> PlanDefinition {
    let group_by: &[&str] = if variant == 1 { &["name"] } else { &["host"] };
    let root = RouteDefinition { repeat_interval: Some(secs(100 * 3600)), ..root(group_by) };
    let db = RouteDefinition {
        matchers: vec![matcher("team=db")],
        receiver: Some(Arc::from("db")),
        group_interval: Some(secs(120)),
        ..RouteDefinition::default()
    };
    let mut definition = plan(if variant == 2 { vec![root] } else { vec![root, db] });
    definition.receivers.push(receiver("db", &[true, false]));
    definition
}

/// Runs a scenario, lets everything recover, and checks the final state.
fn run(scenario: &Scenario, setting: Setting, tocsin: bool) -> (World, FinalState) {
    let mut world = World::new(setting, tocsin);
    for (pause, step) in scenario {
        world.advance(secs(*pause));
        world.step(step);
    }
    let mut state = FinalState::default();
    world.heal();
    world.advance(secs(35 * 60));
    check_final_state(&world, &mut state);
    (0..ALERTS).for_each(|index| world.step(&Step::Resolves(index)));
    world.advance(secs(25 * 60));
    check_final_state(&world, &mut state);
    (world, state)
}

/// The violations of all runs.
#[derive(Default)]
struct Total(BTreeMap<Violation, Count>);

#[derive(Default)]
struct Count {
    ours: usize,
    baseline: usize,
    /// The sum of the squared differences between tocsin and the baseline in each run.
    variance: usize,
    /// The timelines of a run in which tocsin was worse.
    worse: Option<String>,
}

impl Total {
    fn add(&mut self, ours: &(World, FinalState), baseline: &(World, FinalState)) {
        let violations = [ours, baseline].map(|(world, state)| {
            Vec::from_iter(check_messages(world).into_iter().chain(state.violations()))
        });
        for violation in violations.iter().flatten().collect::<BTreeSet<_>>() {
            let [in_ours, in_baseline] =
                violations.each_ref().map(|all| all.iter().filter(|one| *one == violation).count());
            let count = self.0.entry(*violation).or_default();
            count.ours += in_ours;
            count.baseline += in_baseline;
            count.variance += in_ours.abs_diff(in_baseline).pow(2);
            if in_ours > in_baseline {
                count.worse.get_or_insert_with(|| timelines(&ours.0, &baseline.0));
            }
        }
    }

    /// One line for each kind of violation that occurred.
    fn table(&self) -> String {
        let mut lines = vec!["tocsin baseline violation".to_owned()];
        for (violation, Count { ours, baseline, .. }) in &self.0 {
            lines.push(format!("{ours:>6} {baseline:>8} {violation:?}"));
        }
        lines.join("\n")
    }

    /// Single runs differ by chance, because groups flush at different times. Allows three standard
    /// deviations, but no false resolve unless an Alertmanager could have caused it.
    fn assert_no_worse_than_baseline(&self, setting: Setting) {
        for (violation, Count { ours, baseline, variance, worse }) in &self.0 {
            let is_chance = match violation {
                Violation::FalseResolve if !setting.before_alertmanager => *ours == 0,
                _ => ours.saturating_sub(*baseline).pow(2) <= 9 * variance,
            };
            assert!(
                is_chance || matches!(violation, Violation::TradeOff(_) | Violation::Exempted(_)),
                "{violation:?}, for example\n{}",
                worse.as_deref().unwrap_or_default()
            );
        }
    }
}

fn timelines(ours: &World, baseline: &World) -> String {
    format!("--- tocsin\n{}--- baseline\n{}", timeline(ours), timeline(baseline))
}

/// Runs random scenarios and counts their violations. Panics if tocsin causes a wrong final state.
fn simulate(setting: Setting, config: ProptestConfig) -> Total {
    let total = RefCell::new(Total::default());
    let result = TestRunner::new(config).run(&scenario(), |scenario| {
        let ours = run(&scenario, setting, true);
        let baseline = run(&scenario, setting, false);
        let (errors, baseline_errors) = (&ours.1.errors, &baseline.1.errors);
        // An upstream Alertmanager makes mistakes of its own, and not always about the same alert
        // in both runs.
        let is_ours = |error: &&String| {
            !setting.before_alertmanager
                || (errors.len() > baseline_errors.len() && !baseline_errors.contains(error))
        };
        if let Some(error) = errors.iter().find(is_ours) {
            return Err(TestCaseError::fail(format!(
                "{error}\n{}",
                timelines(&ours.0, &baseline.0)
            )));
        }
        total.borrow_mut().add(&ours, &baseline);
        Ok(())
    });
    if let Err(error) = result {
        panic!("{error}");
    }
    total.into_inner()
}

pub(super) fn long_seeds() -> Range<u64> {
    selected_seeds_or(0..10_000)
}

/// `TOCSIN_SEEDS=17..18` selects the seeds of a long run.
pub(super) fn selected_seeds_or(default: Range<u64>) -> Range<u64> {
    let Ok(range) = std::env::var("TOCSIN_SEEDS") else { return default };
    let (start, end) = range.split_once("..").unwrap();
    start.parse().unwrap()..end.parse().unwrap()
}

/// Defines two tests for each setting. In CI, the first compares the exact violation counts of
/// `$runs` runs with a snapshot. The long one compares them with the baseline, over as many runs as
/// `PROPTEST_CASES` sets.
macro_rules! simulations {
    ($($name:ident($runs:literal): $setting:expr,)*) => {
        $(#[test]
        fn $name() {
            let total = simulate($setting, property::config(seeds::count($runs)));
            if !seeds::is_sample() {
                insta::assert_snapshot!(stringify!($name), total.table(), "violation counts");
            }
        })*

        mod long_runs {
            use super::*;

            $(#[test]
            #[ignore = "long"]
            fn $name() {
                let total = simulate($setting, property::config(ProptestConfig::default().cases));
                println!("{}\n{}", stringify!($name), total.table());
                total.assert_no_worse_than_baseline($setting);
            })*
        }
    };
}

simulations! {
    alone(24): ALONE,
    alone_behind_a_pair_of_rule_engines(24): Setting { rule_engines: 2, ..ALONE },
    in_a_cluster(24): Setting { rule_engines: 2, notifiers: 2, ..ALONE },
    beside_an_alertmanager(12): SIDECAR,
    a_pair_before_an_alertmanager(12): Setting { rule_engines: 2, notifiers: 2, beside: false, ..SIDECAR },
    as_a_backup(6): Setting { backup: true, ..SIDECAR },
    as_backups_in_a_cluster(4): Setting { rule_engines: 2, notifiers: 2, backup: true, ..SIDECAR },

}

/// Regressions that only one in thousands of random scenarios finds.
#[test]
#[ignore = "slow"]
fn rare_scenarios() {
    use Step::{Alertmanager, Fires, Link, Notifier, Receiver, Reload, Resolves, SuspendAll};
    let stop = |seconds| Notifier { which: 0, how: Downtime::Stop, seconds };
    let outage = |seconds| Alertmanager { how: Downtime::Stop, seconds };
    let (backup, pair) = (Setting { backup: true, ..SIDECAR }, |one| Setting {
        rule_engines: 2,
        notifiers: 2,
        ..one
    });
    let is_true =
        |setting, scenario: Scenario| assert_eq!(run(&scenario, setting, true).1.errors, [""; 0]);
    // A request is ready when tocsin is suspended, and the Alertmanager is back when tocsin
    // resumes.
    let (hangs, frozen) = (
        Alertmanager { how: Downtime::Frozen, seconds: 1149 },
        Notifier { which: 1, how: Downtime::Frozen, seconds: 894 },
    );
    is_true(pair(backup), vec![(786, Fires(0)), (881, hangs), (703, frozen), (1452, Fires(0))]);
    // Setting the clock back does not make a resolved alert fire again.
    let scenario = vec![
        (1286, Fires(5)),
        (40, Fires(4)),
        (1653, Resolves(5)),
        (740, Step::ClockBack { seconds: 1259 }),
    ];
    assert_eq!(check_messages(&run(&scenario, pair(ALONE), true).0), []);
    // A restarted tocsin does not repeat its peer's backup notification.
    let scenario = vec![(295, Fires(3)), (36, stop(462)), (65, outage(735)), (823, Fires(3))];
    let reminder = Violation::TradeOff(TradeOff::BackupReminder);
    assert_eq!(check_messages(&run(&scenario, pair(backup), true).0), [reminder]);
    // A peer sends a backup notification while this tocsin is down.
    is_true(
        pair(backup),
        vec![
            (4, Link(Some(Condition::Blocked(Response::Status(503))))),
            (0, Fires(1)),
            (1, stop(155)),
            (155, SuspendAll { seconds: 900 }),
            (238, Resolves(1)),
        ],
    );
    // The peer that closes an old group has never received one of its alerts.
    let lost = Receiver { which: 0, answer: Answer::Lost };
    is_true(
        pair(ALONE),
        vec![
            (254, lost),
            (0, Fires(5)),
            (41, stop(1283)),
            (0, Reload(2)),
            (0, Resolves(5)),
            (264, Fires(3)),
            (663, Reload(3)),
            (314, Resolves(3)),
        ],
    );
    // tocsin notifies a restored alert as firing after the Alertmanager has notified it as
    // resolved.
    is_true(
        backup,
        vec![
            (766, outage(911)),
            (107, Fires(4)),
            (29, Fires(5)),
            (513, Resolves(4)),
            (570, outage(79)),
            (34, Resolves(5)),
            (32, Fires(4)),
            (15, stop(900)),
            (239, Fires(0)),
        ],
    );
}
