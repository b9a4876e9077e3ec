//! Simulates outages with `--delivery.local=fallback`, and checks what a pager would show while
//! they last.
//!
//! The checker sees only the [`Observation`]s of a run, never the engine's state. Timers are short,
//! so that a run of a few minutes holds several outages.

mod checker;
mod coverage;
mod resolves;
mod run;

use std::cell::RefCell;
use std::ops::Range;
use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestCaseError, TestRunner};

use self::checker::{Exercised, check};
use self::run::Run;
use super::super::sim::{Answer, START};
use super::notifier::{Downtime, Message};
use super::{ALERTS, NAMES, long_seeds};
use crate::engine::tests::property;
use crate::engine::tests::world::{Condition, Disturbance, Part, Response};
use crate::model::{Alert, Timestamp};
use crate::seeds;

const FALLBACK_AFTER: Duration = Duration::from_secs(20);
const GROUP_WAIT: Duration = Duration::from_secs(6);
const GROUP_INTERVAL: Duration = Duration::from_secs(12);
const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a pushed alert is valid.
const VALIDITY: Duration = Duration::from_secs(40);
const DAY: Duration = Duration::from_hours(24);
/// The alert that matches `--delivery.fallback-on`, in deployments that set it.
const TRIGGER: usize = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sidecars {
    One,
    /// Each has its own rule engine and backup name. Their alerts share the Alertmanager's
    /// groups.
    TwoSites,
    /// Two peers that receive the same alerts.
    Cluster,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Alertmanagers {
    One,
    /// Two in one entry of `alertmanagers`.
    Pair,
    /// Two entries whose relabelling drops different alerts.
    TwoEntries,
}

#[derive(Debug, Clone, Copy)]
struct Deployment {
    sidecars: Sidecars,
    alertmanagers: Alertmanagers,
    has_trigger: bool,
    /// Whether the rule engines die at the end, instead of resolving their alerts.
    dies: bool,
}

const SINGLE: Deployment = Deployment {
    sidecars: Sidecars::One,
    alertmanagers: Alertmanagers::One,
    has_trigger: false,
    dies: false,
};

impl Deployment {
    fn sidecar_count(self) -> usize {
        if self.sidecars == Sidecars::One { 1 } else { 2 }
    }

    fn alertmanager_count(self) -> usize {
        if self.alertmanagers == Alertmanagers::One { 1 } else { 2 }
    }

    /// The site of a sidecar. Sidecars of one site share their incidents.
    fn site(self, sidecar: usize) -> usize {
        if self.sidecars == Sidecars::TwoSites { sidecar } else { 0 }
    }

    /// The alerts that relabelling keeps from an Alertmanager.
    fn dropped(self, alertmanager: usize) -> &'static [usize] {
        match (self.alertmanagers, alertmanager) {
            (Alertmanagers::TwoEntries, 0) => &[1, 4],
            (Alertmanagers::TwoEntries, _) => &[0, 4],
            _ => &[],
        }
    }
}

/// Sidecars and Alertmanagers are numbered modulo their count. `None` means all of them.
#[derive(Debug, Clone)]
enum Step {
    Fire(usize),
    Resolve(usize),
    /// A group of rules is not evaluated for a while, and forgets its resolved alerts.
    RuleEngineDown {
        group: usize,
        seconds: u64,
    },
    SidecarDown {
        sidecar: usize,
        how: Downtime,
        seconds: u64,
    },
    AlertmanagerDown {
        alertmanager: Option<usize>,
        has_proxy: bool,
        seconds: u64,
    },
    /// The Alertmanagers stay alive behind a broken link.
    Link {
        sidecar: Option<usize>,
        alertmanager: Option<usize>,
        condition: Condition,
        seconds: u64,
    },
    /// The Alertmanagers respond with `status` to every request that contains the alert.
    Reject {
        alert: usize,
        status: u16,
        seconds: u64,
    },
    Receivers {
        answer: Answer,
        seconds: u64,
    },
    Silence {
        alert: usize,
        seconds: u64,
    },
    Reload(u8),
}

/// Steps, each with the pause before it in seconds.
type Scenario = Vec<(u64, Step)>;

/// The state of an alert in one push. Resends of a resolve are equal, resends of a firing alert are
/// not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Push {
    alert: usize,
    is_firing: bool,
    ends_at: Timestamp,
}

impl Push {
    fn of(alert: &Alert) -> Self {
        let index = index_of(alert.labels.get("name").unwrap());
        Self { alert: index, is_firing: !alert.annotations.is_empty(), ends_at: alert.ends_at }
    }
}

fn index_of(name: &str) -> usize {
    NAMES.iter().position(|known| *known == name).unwrap()
}

/// Something that can be observed from outside tocsin.
#[derive(Debug, Clone)]
enum Observation {
    Started(usize),
    Stopped(usize),
    /// The stop that follows loses the journal's last second.
    Killed(usize),
    Pushed {
        sidecar: usize,
        pushes: Vec<Push>,
    },
    /// A sidecar received a 200 from an Alertmanager that it has no reason to distrust.
    Accepted {
        sidecar: usize,
        alertmanager: usize,
        pushes: Vec<Push>,
    },
    ReceiversWork(bool),
    Silenced {
        alert: usize,
        until: Timestamp,
    },
    /// A receiver got a notification from a sidecar, or else from an Alertmanager.
    Notified {
        sidecar: Option<usize>,
        message: Message,
    },
}

fn deployment() -> impl Strategy<Value = Deployment> {
    use Alertmanagers::{One, Pair, TwoEntries};
    let sidecars = prop::sample::select(vec![Sidecars::One, Sidecars::TwoSites, Sidecars::Cluster]);
    let alertmanagers = prop::sample::select(vec![One, One, One, Pair, TwoEntries]);
    (sidecars, alertmanagers, prop::bool::weighted(0.2), prop::bool::weighted(0.2)).prop_map(
        |(sidecars, alertmanagers, has_trigger, dies)| Deployment {
            sidecars,
            alertmanagers,
            has_trigger,
            dies,
        },
    )
}

/// The step that begins a disturbance, unless that is excluded.
fn step_of(
    disturbance: Disturbance,
    [sidecar, alertmanager]: [Option<usize>; 2],
    seconds: u64,
) -> Option<Step> {
    Some(match disturbance {
        // `Step::Reject` does that to any of the alerts.
        Disturbance::Link(Condition::FailsBadAlert(_)) => return None,
        Disturbance::Link(condition) => Step::Link { sidecar, alertmanager, condition, seconds },
        Disturbance::Outage | Disturbance::OutageBehindProxy => {
            let has_proxy = disturbance == Disturbance::OutageBehindProxy;
            Step::AlertmanagerDown { alertmanager, has_proxy, seconds }
        }
        Disturbance::Tocsin(how) => {
            Step::SidecarDown { sidecar: sidecar.unwrap_or(0), how, seconds }
        }
        Disturbance::Pager(answer) => Step::Receivers { answer, seconds },
        // Other steps have the same effect, since no script pushes here, and steps overlap.
        Disturbance::FailsToStart | Disturbance::Reboot => return None,
        // A step cannot change a flag.
        Disturbance::SmallQueues => return None,
        // No tocsin here confirms delivery, so only the responses to pushes count. To those, these
        // do no more than a link or an outage.
        Disturbance::Partition(_)
        | Disturbance::UnreadableLog
        | Disturbance::UnreadableCounters
        | Disturbance::QuickRestart
        | Disturbance::Failover(_)
        | Disturbance::Freeze(_)
        | Disturbance::Reload => return None,
        // The checker has one clock, and a fixed list of targets.
        Disturbance::ClockSetBack
        | Disturbance::NotDiscovered
        | Disturbance::Move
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

fn disturbance(part: Part, seconds: impl Strategy<Value = u64>) -> impl Strategy<Value = Step> {
    let some = || prop::option::weighted(0.4, 0..2_usize);
    let pool =
        Disturbance::all_except(|it| it.part() != part || step_of(it, [None; 2], 0).is_none());
    (prop::sample::select(pool), [some(), some()], seconds)
        .prop_map(|(it, targets, seconds)| step_of(it, targets, seconds).unwrap())
}

fn scenario() -> impl Strategy<Value = Scenario> {
    let outage = || 1_u64..100;
    let step = prop_oneof![
        8 => (0..ALERTS).prop_map(Step::Fire),
        4 => (0..ALERTS).prop_map(Step::Resolve),
        3 => (0..2_usize, 1_u64..200).prop_map(|(group, seconds)| Step::RuleEngineDown { group, seconds }),
        3 => disturbance(Part::Tocsin, prop_oneof![1_u64..5, 5_u64..60]),
        2 => disturbance(Part::Alertmanager, outage()),
        3 => disturbance(Part::Link, outage()),
        2 => (0..ALERTS, prop::sample::select(vec![400_u16, 500, 503]), outage())
            .prop_map(|(alert, status, seconds)| Step::Reject { alert, status, seconds }),
        1 => disturbance(Part::Pager, 1_u64..40),
        1 => (0..ALERTS, 1_u64..60).prop_map(|(alert, seconds)| Step::Silence { alert, seconds }),
        2 => (0..4_u8).prop_map(Step::Reload),
    ];
    prop::collection::vec((0_u64..10, step), 1..32)
}

/// Runs a scenario. The error has the violation and a timeline.
fn run(deployment: Deployment, scenario: &Scenario) -> Result<Exercised, String> {
    let mut run = Run::new(deployment);
    let mut lines = Vec::new();
    for (pause, step) in scenario {
        run.advance(*pause);
        run.step(step);
        lines.push((run.now(), step));
    }
    let observations = run.finish();
    check(deployment, &observations).map_err(|violation| {
        let steps = lines.iter().map(|(at, step)| (*at, format!("{step:?}")));
        let mut lines: Vec<_> = steps
            .chain(observations.iter().map(|(at, observation)| (*at, describe(observation))))
            .collect();
        lines.sort_by_key(|(at, _)| *at);
        let lines =
            lines.iter().map(|(at, line)| format!("{:>8.3} {line}", at.since(START).as_secs_f64()));
        format!("{violation}\n{}\n", lines.collect::<Vec<_>>().join("\n"))
    })
}

fn describe(observation: &Observation) -> String {
    let signed = |name: &str, is_firing| format!("{}{name}", if is_firing { '+' } else { '-' });
    let list = |pushes: &[Push]| -> String {
        pushes.iter().map(|push| signed(NAMES[push.alert], push.is_firing)).collect()
    };
    match observation {
        Observation::Pushed { sidecar, pushes } => {
            format!("    pushed to {sidecar}: {}", list(pushes))
        }
        Observation::Accepted { sidecar, alertmanager, pushes } => {
            format!("    accepted from {sidecar} by {alertmanager}: {}", list(pushes))
        }
        Observation::Notified { sidecar, message } => {
            let alerts: String =
                message.alerts.iter().map(|(name, fires)| signed(name, *fires)).collect();
            format!("        notified by {sidecar:?}: {} {} {alerts}", message.to, message.group)
        }
        other => format!("    {other:?}"),
    }
}

fn simulate(seeds: Range<u64>) -> Exercised {
    let total = RefCell::new(Exercised::default());
    for seed in seeds.clone() {
        let rng_seed = RngSeed::Fixed(seed);
        let config = ProptestConfig { max_shrink_iters: 1000, rng_seed, ..property::config(1) };
        let result =
            TestRunner::new(config).run(&(deployment(), scenario()), |(deployment, scenario)| {
                total.borrow_mut().add(&run(deployment, &scenario).map_err(TestCaseError::fail)?);
                Ok(())
            });
        if let Err(error) = result {
            panic!("seed {seed}: {error}");
        }
    }
    let total = total.into_inner();
    println!("seeds {seeds:?}: {total:?}");
    total
}

/// After a failure or a rejection, the forwarder sends an empty list to find out whether the alerts
/// are at fault. These requests are irregular, and the outage may begin just after one.
#[test]
fn every_accepted_request_keeps_an_alertmanager_up() {
    let link = |condition| Step::Link { sidecar: None, alertmanager: None, condition, seconds: 40 };
    for (status, is_slow) in [(500, false), (400, true)] {
        for cut_at in 6..26 {
            // On a fast link, a probe coincides with the verification of a rejection.
            let mut scenario = Vec::from_iter(is_slow.then(|| (0, link(Condition::Slow))));
            scenario.extend([
                (0, Step::Fire(0)),
                (0, Step::Fire(5)),
                (0, Step::Reject { alert: 5, status, seconds: 60 }),
                (cut_at, link(Condition::Blocked(Response::Timeout))),
            ]);
            run(SINGLE, &scenario).unwrap_or_else(|violation| panic!("{violation}"));
        }
    }
}

/// The Alertmanager restarts and rejects an alert that it had accepted. No rule engine resends it.
#[test]
fn only_a_push_can_be_unaccepted() {
    let scenario = vec![
        (0, Step::Fire(3)),
        (16, Step::Reject { alert: 3, status: 400, seconds: 60 }),
        (0, Step::RuleEngineDown { group: 1, seconds: 60 }),
        (0, Step::AlertmanagerDown { alertmanager: None, has_proxy: false, seconds: 2 }),
    ];
    run(SINGLE, &scenario).unwrap_or_else(|violation| panic!("{violation}"));
}

#[test]
fn stranded_alerts_have_an_open_incident() {
    let total = simulate(seeds::up_to(48));
    let counts = [total.stranded, total.timed_out, total.confirmed, total.abandoned];
    assert!(seeds::is_sample() || !counts.contains(&0), "the scenarios test nothing: {total:?}");
}

#[test]
#[ignore = "long"]
fn long_stranded_alerts_have_an_open_incident() {
    simulate(long_seeds());
}
