//! Sums up the runs of a search.

use std::collections::{BTreeMap, BTreeSet};

use super::checker::{check, repeats};
use super::exemptions::{Cause, cause_of};
use super::run::Observed;
use super::script::Script;

#[derive(Default)]
pub(super) struct Tally {
    runs: usize,
    /// By case: its script, and the harms that no exemption covers.
    failures: BTreeMap<u64, String>,
    /// How many runs each exemption has excused.
    excused: BTreeMap<Cause, usize>,
    /// By the first disturbance: the runs, and the repeats and reopenings with direct pushes and with tocsin.
    repeats: BTreeMap<String, [usize; 5]>,
}

impl Tally {
    pub(super) fn add(&mut self, number: u64, script: &Script, observed: &Observed) {
        self.runs += 1;

        let (mut causes, mut lines) = (BTreeSet::new(), Vec::new());
        for finding in &check(script, observed) {
            match cause_of(finding) {
                Some(cause) => drop(causes.insert(cause)),
                None => lines.push(format!("! {finding}\n")),
            }
        }
        causes.into_iter().for_each(|cause| *self.excused.entry(cause).or_default() += 1);
        if !lines.is_empty() {
            self.failures.insert(number, format!("case {number}: {script}{}", lines.concat()));
        }

        let first = script.episodes.first().map(|it| format!("{:?}", it.disturbance));
        let [direct, tocsin] =
            [&observed.direct, &observed.tocsin].map(|it| repeats(script, &it.pager));
        let sums = self.repeats.entry(first.unwrap_or_else(|| "None".to_owned())).or_default();
        for (sum, count) in sums.iter_mut().zip([1, direct[0], tocsin[0], direct[1], tocsin[1]]) {
            *sum += count;
        }
    }

    /// An assertion of the world has failed, such as that the journal restores the state.
    pub(super) fn add_panic(&mut self, number: u64, script: &Script) {
        self.runs += 1;
        self.failures.insert(number, format!("case {number}: {script}! Panic\n"));
    }

    pub(super) fn assert_clean(&self) {
        let Some(first) = self.failures.keys().next() else { return };
        self.failures.values().for_each(|failure| println!("{failure}"));
        panic!(
            "{} of {} cases have failed. To repeat one, run:\n\
             TOCSIN_CASES={first} cargo test --lib long_search -- --ignored",
            self.failures.len(),
            self.runs
        );
    }

    pub(super) fn repeats(&self) -> String {
        let row = |name: &str, [runs, a, b, c, d]: [String; 5]| {
            format!("{name:<36}{runs:>5}{a:>9}{b:>8}{c:>10}{d:>8}")
        };
        let header = ["runs", "repeats", "tocsin", "reopened", "tocsin"].map(String::from);
        let rows = self.repeats.iter().map(|(name, sums)| row(name, sums.map(|it| it.to_string())));
        Vec::from_iter(std::iter::once(row("First disturbance", header)).chain(rows)).join("\n")
    }

    pub(super) fn excuses(&self) -> String {
        let line = |(cause, runs): (&Cause, &usize)| {
            format!("{cause:?}: {runs} runs, {:.2}%\n", *runs as f64 * 100.0 / self.runs as f64)
        };
        self.excused.iter().map(line).collect()
    }
}
