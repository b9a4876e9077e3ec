//! Numbers the scripts. The disturbances and their phases are enumerated, and the rest is drawn.
//!
//! | Cases | Each combination of |
//! |---|---|
//! | The first [`SINGLES`] | A disturbance or none, a phase and a recipe |
//! | The next [`PAIRS`] | Two disturbances and a phase, with the recipes in rotation |
//! | The next [`CHAINS`] | Nothing: they have three to five random disturbances |
//! | The last [`JOINT`] | An outage, a sender's disturbance within it, their timing, a phase and a recipe |

use std::ops::Range;

use fastrand::Rng;

use super::cast::{self, Length, ONSET};
use super::script::Script;
use super::setup::{RECIPES, Setup};
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, Order, Part, STEP};

const DISTURBANCES: u64 = Disturbance::ALL.len() as u64;
const PHASES: u64 = 5;
/// A pair's second disturbance already meets the last phase.
const EARLY_PHASES: u64 = PHASES - 1;
pub(super) const SINGLES: u64 = (DISTURBANCES + 1) * PHASES * RECIPES.len() as u64;
const PAIRS: u64 = DISTURBANCES * DISTURBANCES * EARLY_PHASES;
const CHAINS: u64 = 1500;
const JOINT: u64 =
    (OUTAGES.len() * AT_SENDERS.len() * TIMINGS.len() * RECIPES.len()) as u64 * EARLY_PHASES;
pub(super) const CASES: u64 = SINGLES + PAIRS + CHAINS + JOINT;

/// When both sides fail, no one has the whole state. A pair meets too few recipes and timings for that.
const OUTAGES: [Disturbance; 2] = [Disturbance::Outage, Disturbance::Freeze(Order::AsSent)];
const AT_SENDERS: [Disturbance; 3] = [
    Disturbance::Tocsin(Downtime::Stop),
    Disturbance::RuleEngineRestart,
    Disturbance::RemovedRules,
];
/// The outage's length, and the sender's period from the outage's start.
const TIMINGS: [(u64, Range<u64>); 4] =
    [(25, 0..25), (150, 0..150), (150, 130..140), (9 * MINUTE, MINUTE..MINUTE + 10)];

/// A restart, an outage that outlasts a resend, a timeout or a firing, and one of over 15m.
const LENGTHS: [u64; 4] = [25, 150, 9 * MINUTE, 17 * MINUTE];

/// When a disturbance begins: before a firing, during `group_wait`, between two flushes, between
/// its end and the next flush, or minutes after that flush.
fn start_of(phase: u64, setup: &Setup) -> u64 {
    match phase {
        0 => ONSET - 15,
        1 => ONSET + 5,
        2 => Length::Brief.after(ONSET, setup).end + 5,
        3 => Length::Medium.after(ONSET, setup).end + 10,
        _ => Length::Medium.after(ONSET, setup).end + setup.group_interval + 4 * MINUTE,
    }
}

/// Takes the last digit of `number` in this base.
fn digit(number: &mut u64, base: u64) -> u64 {
    std::mem::replace(number, *number / base) % base
}

fn any_period(start: u64, random: &mut Rng) -> Range<u64> {
    start..start + random.choice(LENGTHS).unwrap()
}

/// A period that coincides with `first`, lies within it, overlaps its end or follows it.
fn next_period(first: &Range<u64>, random: &mut Rng) -> Range<u64> {
    let middle = first.start.midpoint(first.end) / STEP * STEP;
    match random.u8(..4) {
        0 if !first.is_empty() => first.clone(),
        1 => middle..middle + 10,
        2 => any_period(middle, random),
        _ => any_period(first.end + random.choice([5, 20, 2 * MINUTE]).unwrap(), random),
    }
}

/// One replica of a cluster may have it alone.
fn episode(what: Disturbance, period: Range<u64>, setup: &Setup, random: &mut Rng) -> Episode {
    let may_be_alone = setup.replicas > 1
        && what != Disturbance::ChangedPassword
        && !matches!(what.part(), Part::Tocsin | Part::RuleEngine);
    Episode::new(what, (may_be_alone && random.bool()).then_some(0), period)
}

/// Draws the coincidences that independent times would hardly ever produce, and then the alerts.
fn complete(mut setup: Setup, mut episodes: Vec<Episode>, random: &mut Rng) -> Script {
    // Alertmanager's maintenance follows the first pages, or just precedes the first disturbance.
    let first = episodes.first().map_or(ONSET, |it| it.period.start);
    let after_pages = ONSET + setup.group_wait + STEP;
    setup.maintenance_at = random.choice([setup.maintenance_at, after_pages, first]).unwrap();

    // tocsin restarts twice within one resend.
    let restart = episodes.iter().find(|it| matches!(it.disturbance, Disturbance::Tocsin(_)));
    if let Some(end) = restart.map(|it| it.period.end).filter(|_| random.u8(..3) == 0) {
        let again = end + STEP..end + 2 * STEP;
        episodes.push(Episode::new(Disturbance::Tocsin(Downtime::Kill), None, again));
    }

    Script::with_ending(setup, cast::draw(&setup, &episodes, random), episodes)
}

fn joint(mut number: u64, random: &mut Rng) -> Script {
    let mut next = |base: usize| digit(&mut number, base as u64) as usize;
    let setup = Setup::random(RECIPES[next(RECIPES.len())], random);
    let start = start_of(next(EARLY_PHASES as usize) as u64, &setup);
    let (length, within) = &TIMINGS[next(TIMINGS.len())];

    let within = start + within.start..start + within.end;
    let episodes = vec![
        episode(OUTAGES[next(OUTAGES.len())], start..start + length, &setup, random),
        episode(AT_SENDERS[next(AT_SENDERS.len())], within, &setup, random),
    ];
    complete(setup, episodes, random)
}

pub(super) fn script(number: u64) -> Script {
    let random = &mut Rng::with_seed(number);
    if let Some(number) = number.checked_sub(CASES - JOINT) {
        return joint(number, random);
    }

    let (recipes, of) = (RECIPES.len() as u64, |index: u64| Disturbance::ALL.get(index as usize));
    let (recipe, phase, disturbances) = if number < SINGLES {
        let rest = &mut { number };
        let (recipe, phase) = (digit(rest, recipes), digit(rest, PHASES));
        (recipe, phase, Vec::from_iter(of(*rest).copied()))
    } else if number < SINGLES + PAIRS {
        let rest = &mut (number - SINGLES);
        let (phase, second) = (digit(rest, EARLY_PHASES), digit(rest, DISTURBANCES));
        let pair = [*rest, second].map(|index| *of(index).unwrap());
        ((*rest + second * 3 + phase * 7) % recipes, phase, pair.to_vec())
    } else {
        let chain = (0..random.u8(3..=5)).map(|_| Disturbance::draw(random, &Disturbance::ALL));
        (number % recipes, number / recipes % PHASES, chain.collect())
    };

    let setup = Setup::random(RECIPES[recipe as usize], random);
    let mut episodes = Vec::<Episode>::new();
    for what in disturbances {
        let period = match episodes.last() {
            None => any_period(start_of(phase, &setup), random),
            Some(last) => next_period(&last.period, random),
        };
        episodes.push(episode(what, period, &setup, random));
    }
    complete(setup, episodes, random)
}
