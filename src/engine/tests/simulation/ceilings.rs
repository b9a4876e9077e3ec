//! Judges a long simulation by how often each kind of violation occurs.
//!
//! A checker cannot excuse every documented limit without also excusing new faults. So such a limit
//! stays a violation, and the number of runs that have it is capped. Any other kind fails at once.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// A measurement: `count` of so many `runs` had a violation.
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

/// The seeds in which each kind of violation occurred.
#[derive(Debug)]
pub(crate) struct Violations<Kind> {
    runs: u32,
    seeds: BTreeMap<Kind, BTreeSet<u64>>,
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
            if self.seeds.entry(kind).or_default().insert(seed) {
                println!("seed {seed}: {kind:?}: {details}\n");
            }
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
            let (count, runs) = (seeds.len(), self.runs);
            println!("{kind:?}: {count} of {runs} runs, ceiling {ceiling}, seeds {seeds:?}");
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
