//! Tries every disturbance, and every pair, against every recipe of the manual.
//!
//! | Question | Module |
//! |---|---|
//! | What is the deployment? | `setup` |
//! | What fires, and what fails? | `script` |
//! | Which scripts are tried? | `cases`, `cast` |
//! | What do the senders push? | `senders`, `rule_engine` |
//! | What do the pagers receive? | `run` |
//! | What is a harm? | `checker` |
//! | Which harms are no fault of tocsin's? | `exemptions`, `luck` |
//! | How often may each be tolerated? | `totals` |
//! | Does the checker notice a harm? | `tampering` |
//! | Does an option only add? | `options` |
//! | Do local routes and a backup disturb each other? | `two_roots` |
//! | Do the views tell the truth? | `views` |
//! | Does each missed page wake someone, or fail the check? | `check` |
//!
//! Times are seconds since the start of a run.

mod cases;
mod cast;
mod check;
pub(super) mod checker;
mod exemptions;
mod luck;
mod options;
mod rule_engine;
pub(super) mod run;
pub(super) mod script;
pub(super) mod senders;
pub(super) mod setup;
mod tampering;
mod totals;
mod two_roots;
mod views;

use std::sync::Mutex;

use fastrand::Rng;

use self::cases::{CASES, SINGLES};
use self::script::Script;
use self::totals::Totals;
use crate::seeds;

/// How many cases CI runs. A sample of them runs by default.
const CI_CASES: u32 = 150;
const SAMPLE_SEED: u64 = 1;

/// Calls `play` with each case's number and script. A long run uses every core.
fn for_each_case(numbers: impl Iterator<Item = u64>, play: impl Fn(u64, Script) + Sync) {
    let numbers = Vec::from_iter(numbers);
    let is_long = numbers.len() > CI_CASES as usize;
    let threads = if is_long { std::thread::available_parallelism().unwrap().get() } else { 1 };

    let numbers = Mutex::new(numbers.into_iter());
    let next = || numbers.lock().unwrap().next();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| std::iter::from_fn(next).for_each(|it| play(it, cases::script(it))));
        }
    });
}

fn search(numbers: impl Iterator<Item = u64>) -> Totals {
    let totals = Mutex::new(Totals::default());
    for_each_case(numbers, |number, script| {
        match std::panic::catch_unwind(|| run::observe(&script)) {
            Ok(observed) => totals.lock().unwrap().add(number, &script, &observed),
            Err(_) => totals.lock().unwrap().add_panic(number, &script),
        }
    });
    totals.into_inner().unwrap()
}

/// Half of these have one disturbance.
fn sample(count: u32) -> impl Iterator<Item = u64> {
    let mut random = Rng::with_seed(SAMPLE_SEED);
    (0..count).map(move |index| random.u64(..if index % 2 == 0 { SINGLES } else { CASES }))
}

#[test]
fn no_harm_is_tocsins_fault() {
    let totals = search(sample(seeds::count(CI_CASES)));
    totals.assert_clean();
    if !seeds::is_sample() {
        insta::assert_snapshot!("repeats", totals.repeats(), "repeats and reopened incidents");
    }
}

/// `TOCSIN_CASES` selects other cases than the `usual` ones, as `17` or `0..2000`.
fn selected(usual: impl Iterator<Item = u64>) -> impl Iterator<Item = u64> {
    let numbers = |part: &str| match part.split_once("..") {
        Some((from, to)) => from.parse().unwrap()..to.parse().unwrap(),
        None => part.parse().map(|number: u64| number..number + 1).unwrap(),
    };
    let chosen =
        std::env::var("TOCSIN_CASES").map(|all| all.split(',').flat_map(numbers).collect());
    chosen.unwrap_or_else(|_| Vec::from_iter(usual)).into_iter()
}

#[test]
#[ignore = "long"]
fn long_search() {
    let totals = search(selected(0..CASES));
    println!("{}", totals.repeats());
    totals.assert_clean();
}
