//! The last word is true: once everybody is well and some time has passed, the last thing that each receiver was
//! notified of, and that the Alertmanager was sent, is what the rule engines say.
//!
//! Each random life is lived twice: with tocsins, and in a plain world of rule engines and Alertmanagers only. On the
//! way people are not misled more often than there.

mod alertmanager;
mod judge;
mod notifier;
mod rule_engine;
mod sidecar;
mod world;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::{TestCaseError, TestRunner};

use self::judge::{Fault, judge, last_words, story};
use self::notifier::Absence;
use self::world::World;
use super::property::lives;
use super::sim::{Answer, matcher, plan, receiver, root, secs};
use crate::engine::{PlanDefinition, RouteDefinition};

const ALERTS: usize = 6;
const NAMES: [&str; ALERTS] = ["a", "b", "c", "d", "e", "f"];

/// Who there is.
#[derive(Debug, Clone, Copy)]
struct Setting {
    rule_engines: usize,
    /// Tocsins, or Alertmanagers: one, or a cluster.
    notifiers: u32,
    /// The tocsins forward to an Alertmanager. The plain world has nothing between it and the rule engines.
    before_alertmanager: bool,
    /// The Alertmanager is listed beside the tocsin.
    beside: bool,
    /// The tocsin notifies people itself while the Alertmanager does not answer.
    fallback: bool,
    /// The tocsins are members of the Alertmanager's cluster.
    member: bool,
}

const ALONE: Setting = Setting {
    rule_engines: 1,
    notifiers: 1,
    before_alertmanager: false,
    beside: false,
    fallback: false,
    member: false,
};
const SIDECAR: Setting = Setting { before_alertmanager: true, beside: true, ..ALONE };

/// One thing that happens.
#[derive(Debug, Clone)]
enum Step {
    Fires(usize),
    Resolves(usize),
    /// A rule engine is silent for a while, and has forgotten what was resolved.
    RuleEngine {
        which: usize,
        seconds: u64,
    },
    Notifier {
        which: usize,
        how: Absence,
        seconds: u64,
    },
    /// The machine that all of them run on sleeps.
    Everybody {
        seconds: u64,
    },
    Receiver {
        which: usize,
        answer: Answer,
    },
    /// The clocks are set back. One that is set ahead is [`Absence::Frozen`].
    ClockBack {
        seconds: u64,
    },
    /// The Alertmanager behind is away.
    Alertmanager {
        how: Absence,
        seconds: u64,
    },
    /// How it answers.
    Takes(Answer),
    Reload(u8),
}

/// What happens, each after a pause in seconds.
type Life = Vec<(u64, Step)>;

fn life() -> impl Strategy<Value = Life> {
    let absence = || prop_oneof![Just(Absence::Stop), Just(Absence::Kill), Just(Absence::Frozen)];
    // Ten seconds or less are no gap.
    let length = || prop_oneof![12_u64..60, 60_u64..900, 900_u64..2400];
    let answer = || {
        prop_oneof![
            3 => Just(Answer::Ok),
            1 => Just(Answer::Retry),
            1 => Just(Answer::Refuse),
            1 => Just(Answer::Lost),
            1 => Just(Answer::Never),
        ]
    };
    let step = prop_oneof![
        6 => (0..ALERTS).prop_map(Step::Fires),
        5 => (0..ALERTS).prop_map(Step::Resolves),
        1 => (0..2_usize, 60_u64..1200).prop_map(|(which, seconds)| Step::RuleEngine { which, seconds }),
        3 => (0..2_usize, absence(), length())
            .prop_map(|(which, how, seconds)| Step::Notifier { which, how, seconds }),
        1 => length().prop_map(|seconds| Step::Everybody { seconds }),
        1 => (2_u64..400).prop_map(|seconds| Step::ClockBack { seconds }),
        // What it loses when it is killed is lost with us and without.
        1 => (prop_oneof![Just(Absence::Stop), Just(Absence::Frozen)], length())
            .prop_map(|(how, seconds)| Step::Alertmanager { how, seconds }),
        1 => answer().prop_map(Step::Takes),
        2 => (0..2_usize, answer()).prop_map(|(which, answer)| Step::Receiver { which, answer }),
        1 => (0..4_u8).prop_map(Step::Reload),
    ];
    prop::collection::vec((prop_oneof![0_u64..60, 60_u64..900], step), 1..25)
}

/// The configurations that a reload changes between.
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

/// Lives a life to its end, and says which last words were not true.
fn live(life: &Life, setting: Setting, tocsin: bool) -> (World, Vec<String>) {
    let mut world = World::new(setting, tocsin);
    for (pause, step) in life {
        world.advance(secs(*pause));
        world.step(step);
    }
    // Everybody is well, and some time passes.
    world.heal();
    world.advance(secs(35 * 60));
    let mut untrue = last_words(&world);
    (0..ALERTS).for_each(|place| world.step(&Step::Resolves(place)));
    world.advance(secs(25 * 60));
    untrue.extend(last_words(&world));
    (world, untrue)
}

/// What went wrong in all lives.
#[derive(Default)]
struct Total(BTreeMap<Fault, Count>);

#[derive(Default)]
struct Count {
    ours: usize,
    plain: usize,
    /// The sum of the squares of what the two differ by in each life.
    variance: usize,
    /// A life in which ours was worse.
    worse: Option<String>,
}

impl Total {
    fn add(&mut self, ours: &World, plain: &World) {
        let faults = [ours, plain].map(judge);
        for fault in faults.iter().flatten().collect::<BTreeSet<_>>() {
            let [in_ours, in_plain] =
                faults.each_ref().map(|all| all.iter().filter(|one| *one == fault).count());
            let count = self.0.entry(*fault).or_default();
            (count.ours, count.plain) = (count.ours + in_ours, count.plain + in_plain);
            count.variance += in_ours.abs_diff(in_plain).pow(2);
            if in_ours > in_plain {
                count.worse.get_or_insert_with(|| stories(ours, plain));
            }
        }
    }

    /// Single lives differ by luck, since groups are due at other moments: up to three standard deviations count as that.
    fn check(&self, setting: Setting) {
        let counts = self.0.iter().map(|(fault, count)| format!("{fault:?} {}/{}", count.ours, count.plain));
        println!("{setting:?}\nours/plain: {}", counts.collect::<Vec<_>>().join(", "));
        for (fault, Count { ours, plain, variance, worse }) in &self.0 {
            let is_luck = ours.saturating_sub(*plain).pow(2) <= 9 * variance;
            assert!(
                is_luck || matches!(fault, Fault::Price(_)),
                "{fault:?}, for example\n{}",
                worse.as_deref().unwrap_or_default()
            );
        }
    }
}

fn stories(ours: &World, plain: &World) -> String {
    format!("--- tocsin\n{}--- plain\n{}", story(ours), story(plain))
}

fn the_last_word_is_true(setting: Setting) {
    let total = RefCell::new(Total::default());
    let result = TestRunner::new(few_lives()).run(&life(), |life| {
        let (ours, untrue) = live(&life, setting, true);
        let (plain, plain_untrue) = live(&life, setting, false);
        // What an Alertmanager behind us gets wrong by itself is not for us to mend, be it another of two alerts.
        let is_ours = |word: &&String| {
            !setting.before_alertmanager
                || (untrue.len() > plain_untrue.len() && !plain_untrue.contains(word))
        };
        if let Some(word) = untrue.iter().find(is_ours) {
            return Err(TestCaseError::fail(format!("{word}\n{}", stories(&ours, &plain))));
        }
        total.borrow_mut().add(&ours, &plain);
        Ok(())
    });
    if let Err(error) = result {
        panic!("{error}");
    }
    total.borrow().check(setting);
}

/// Each takes a while: only a sample, unless `PROPTEST_CASES` says how many.
fn few_lives() -> ProptestConfig {
    let cases = if std::env::var_os("PROPTEST_CASES").is_some() { lives().cases } else { 12 };
    ProptestConfig { cases, ..lives() }
}

#[test]
fn alone() {
    the_last_word_is_true(ALONE);
}

#[test]
fn alone_behind_a_pair_of_rule_engines() {
    the_last_word_is_true(Setting { rule_engines: 2, ..ALONE });
}

#[test]
fn in_a_cluster() {
    the_last_word_is_true(Setting { rule_engines: 2, notifiers: 2, ..ALONE });
}

#[test]
fn beside_an_alertmanager() {
    the_last_word_is_true(SIDECAR);
}

#[test]
fn a_pair_before_an_alertmanager() {
    the_last_word_is_true(Setting { rule_engines: 2, notifiers: 2, beside: false, ..SIDECAR });
}

#[test]
fn as_a_fallback() {
    the_last_word_is_true(Setting { fallback: true, ..SIDECAR });
}

#[test]
fn as_fallbacks_in_the_alertmanagers_cluster() {
    let setting = Setting { rule_engines: 2, notifiers: 2, fallback: true, member: true, ..SIDECAR };
    the_last_word_is_true(setting);
}

#[test]
fn as_fallbacks_in_a_cluster() {
    the_last_word_is_true(Setting { rule_engines: 2, notifiers: 2, fallback: true, ..SIDECAR });
}

/// One in thousands is like these.
#[test]
fn rare_lives() {
    use Step::{Alertmanager, Everybody, Fires, Notifier, Receiver, Reload, Resolves, Takes};
    let stop = |seconds| Notifier { which: 0, how: Absence::Stop, seconds };
    let outage = |seconds| Alertmanager { how: Absence::Stop, seconds };
    let (fallback, pair) =
        (Setting { fallback: true, ..SIDECAR }, |one| Setting { rule_engines: 2, notifiers: 2, ..one });
    let is_true = |setting, life: Life| assert_eq!(live(&life, setting, true).1, [""; 0]);
    // A request was ready when the process stood still, and the Alertmanager answers again when it goes on.
    let (hangs, frozen) = (
        Alertmanager { how: Absence::Frozen, seconds: 1149 },
        Notifier { which: 1, how: Absence::Frozen, seconds: 894 },
    );
    is_true(pair(fallback), vec![(786, Fires(0)), (881, hangs), (703, frozen), (1452, Fires(0))]);
    // What is over does not fire again because the clock is set back.
    let life =
        vec![(1286, Fires(5)), (40, Fires(4)), (1653, Resolves(5)), (740, Step::ClockBack { seconds: 1259 })];
    assert_eq!(judge(&live(&life, pair(ALONE), true).0), []);
    // A member that is back does not repeat what its peer has paged in place of the Alertmanager.
    let life = vec![(295, Fires(3)), (36, stop(462)), (65, outage(735)), (823, Fires(3))];
    assert_eq!(judge(&live(&life, pair(fallback), true).0), []);
    // A peer has paged in place of the Alertmanager while we were away.
    is_true(
        pair(fallback),
        vec![
            (4, Takes(Answer::Retry)),
            (0, Fires(1)),
            (1, stop(155)),
            (155, Everybody { seconds: 900 }),
            (238, Resolves(1)),
        ],
    );
    // The peer that closes an old group has never heard of one of its alerts.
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
    // We say of what we only remember that it fires, after the Alertmanager has said that it is resolved.
    is_true(
        fallback,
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
