//! Judges a long simulation by how often each kind of violation occurs.
//!
//! A checker cannot excuse every documented limit without also excusing new faults. So such a limit
//! stays a violation, and the number of runs that have it is capped. Any other kind fails at once.

use std::collections::BTreeMap;
use std::fmt::Debug;

const MAX_PRINTED_SEEDS: usize = 20;

/// A measurement: so many `runs` had `count` violations.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rate {
    pub(crate) count: u32,
    pub(crate) runs: u32,
}

impl Rate {
    /// Allows two standard deviations, because a change to a generator draws other scenarios.
    fn ceiling(self, runs: u32) -> usize {
        let expected = f64::from(self.count) * f64::from(runs) / f64::from(self.runs);
        (expected + 2.0 * expected.sqrt()).ceil() as usize
    }
}

/// How often each kind of violation occurred, by seed.
#[derive(Debug)]
pub(crate) struct Violations<Kind> {
    runs: u32,
    seeds: BTreeMap<Kind, BTreeMap<u64, usize>>,
}

impl<Kind> Default for Violations<Kind> {
    fn default() -> Self {
        Self { runs: 0, seeds: BTreeMap::new() }
    }
}

impl<Kind: Debug + Copy + Ord> Violations<Kind> {
    /// Prints the details of the run's first violation of each kind.
    pub(crate) fn add_run(&mut self, seed: u64, found: impl IntoIterator<Item = (Kind, String)>) {
        self.runs += 1;
        for (kind, details) in found {
            if self.seeds.entry(kind).or_default().insert(seed, 1).is_none() {
                println!("seed {seed}: {kind:?}: {details}\n");
            }
        }
    }

    /// Like [`Self::add_run`], for what is tolerated so often that only its sum is of interest.
    pub(crate) fn add_counts(&mut self, seed: u64, found: impl IntoIterator<Item = (Kind, usize)>) {
        self.runs += 1;
        for (kind, count) in found.into_iter().filter(|(_, count)| *count > 0) {
            self.seeds.entry(kind).or_default().insert(seed, count);
        }
    }

    #[track_caller]
    pub(crate) fn assert_within(&self, known: &[(Kind, Rate)]) {
        let exceeded = self.exceeded(known);
        assert!(exceeded.is_empty(), "too many runs have {exceeded:?}");
    }

    fn exceeded(&self, known: &[(Kind, Rate)]) -> Vec<Kind> {
        let mut exceeded = Vec::new();
        for (kind, seeds) in &self.seeds {
            let rate = known.iter().find(|(it, _)| it == kind);
            let ceiling = rate.map_or(0, |(_, rate)| rate.ceiling(self.runs));
            let (count, runs) = (seeds.values().sum::<usize>(), self.runs);
            let first = Vec::from_iter(seeds.keys().take(MAX_PRINTED_SEEDS));
            println!("{kind:?}: {count} in {runs} runs, ceiling {ceiling}, seeds {first:?}");
            if count > ceiling {
                exceeded.push(*kind);
            }
        }
        exceeded
    }
}

#[test]
fn a_known_kind_fails_above_its_ceiling_and_any_other_at_once() {
    let known = [("known", Rate { count: 40, runs: 1000 })];
    for (kind, count, fails) in [("known", 8, false), ("known", 9, true), ("other", 1, true)] {
        let mut violations = Violations::default();
        for seed in 0..100 {
            violations.add_run(seed, (seed < count).then(|| (kind, String::new())));
        }
        assert_eq!(violations.exceeded(&known) == [kind], fails, "{count} of {kind}");
    }
}
