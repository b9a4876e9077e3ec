//! Sums up the runs of a search, and caps all that it tolerates.
//!
//! Raise a ceiling only in a commit of its own, which says why.

use std::collections::{BTreeMap, BTreeSet};

use super::checker::{check, repeats};
use super::exemptions::{Cause, cause_of};
use super::luck::spares_direct_pushes;
use super::run::Observed;
use super::script::Script;
use crate::engine::tests::simulation::ceilings::{Rate, Violations};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tolerated {
    /// A run in which this exemption has excused a harm.
    Excused(Cause),
    /// A run with a harm that a second fault has spared the direct pushes.
    LuckyDirectPushes,
    Repeat,
    ReopenedIncident,
}

const MEASURED_RUNS: u32 = 15_926;
/// The counts of the whole search. A cause that is missing has excused nothing there.
const CEILINGS: &[(Tolerated, u32)] = &[
    (Tolerated::Excused(Cause::BrokenPager), 571),
    (Tolerated::Excused(Cause::FailedResolve), 11),
    (Tolerated::Excused(Cause::LostLog), 52),
    (Tolerated::Excused(Cause::OldLog), 4),
    (Tolerated::Excused(Cause::LostSilence), 18),
    (Tolerated::Excused(Cause::CollectedTimeout), 5),
    (Tolerated::Excused(Cause::SlowClock), 1),
    (Tolerated::Excused(Cause::MutedResolve), 138),
    (Tolerated::Excused(Cause::TocsinDown), 330),
    (Tolerated::Excused(Cause::OutlastedValidity), 281),
    (Tolerated::Excused(Cause::ShortWithBackup), 29),
    (Tolerated::Excused(Cause::BetweenFlushes), 14),
    (Tolerated::Excused(Cause::UnseenFreeze), 3),
    (Tolerated::Excused(Cause::UnseenRestart), 2),
    (Tolerated::Excused(Cause::HiddenStartDelay), 13),
    (Tolerated::Excused(Cause::ShiftedMute), 58),
    (Tolerated::Excused(Cause::Twins), 4),
    (Tolerated::Excused(Cause::OtherSender), 3),
    (Tolerated::Excused(Cause::StaleFlush), 11),
    (Tolerated::Excused(Cause::FlakyLink), 8),
    (Tolerated::LuckyDirectPushes, 2),
    (Tolerated::Repeat, 7947),
    (Tolerated::ReopenedIncident, 8946),
];

#[derive(Default)]
pub(super) struct Totals {
    runs: usize,
    /// The cases with a harm that no exemption covers.
    failures: BTreeSet<u64>,
    tolerated: Violations<Tolerated>,
    /// By the first disturbance: the runs, and the repeats and reopenings with direct pushes and with tocsin.
    repeats: BTreeMap<String, [usize; 5]>,
}

impl Totals {
    pub(super) fn add(&mut self, number: u64, script: &Script, observed: &Observed) {
        self.runs += 1;

        let (mut causes, mut lines) = (BTreeSet::new(), Vec::new());
        for finding in &check(script, observed) {
            match cause_of(finding).map(Tolerated::Excused) {
                Some(cause) => drop(causes.insert(cause)),
                None if spares_direct_pushes(finding) => {
                    causes.insert(Tolerated::LuckyDirectPushes);
                }
                None => lines.push(format!("! {finding}\n")),
            }
        }
        if !lines.is_empty() {
            self.fail(number, script, &lines.concat());
        }

        let first = script.episodes.first().map(|it| format!("{:?}", it.disturbance));
        let [direct, tocsin] =
            [&observed.direct, &observed.tocsin].map(|it| repeats(script, &it.pager));
        let sums = self.repeats.entry(first.unwrap_or_else(|| "None".to_owned())).or_default();
        for (sum, count) in sums.iter_mut().zip([1, direct[0], tocsin[0], direct[1], tocsin[1]]) {
            *sum += count;
        }

        let duplicates = [Tolerated::Repeat, Tolerated::ReopenedIncident].into_iter().zip(tocsin);
        self.tolerated.add_counts(number, causes.into_iter().map(|it| (it, 1)).chain(duplicates));
    }

    /// An assertion of the world has failed, such as that the journal restores the state.
    pub(super) fn add_panic(&mut self, number: u64, script: &Script) {
        self.runs += 1;
        self.fail(number, script, "! Panic\n");
    }

    /// Prints it at once, so that a long run can be read before it ends.
    fn fail(&mut self, number: u64, script: &Script, harms: &str) {
        println!("case {number}: {script}{harms}");
        self.failures.insert(number);
    }

    pub(super) fn assert_clean(&self) {
        let rate = |count| Rate { count, runs: MEASURED_RUNS };
        let ceilings = Vec::from_iter(CEILINGS.iter().map(|(kind, count)| (*kind, rate(*count))));
        self.tolerated.assert_within(&ceilings);

        let Some(first) = self.failures.first() else { return };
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
}
