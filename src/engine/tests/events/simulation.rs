//! Crosses senders with faults, and checks both promises for events.

use std::collections::BTreeMap;

use super::checker::tampering::{Harm, Tally, tamper};
use super::checker::{Counts, Violation, check};
use super::run::observe;
use super::script::Script;
use crate::engine::tests::simulation::ceilings::{Rate, Violations};
use crate::engine::tests::simulation::long_seeds;
use crate::seeds;

/// The violations that the manual states as limits of events.
const KNOWN: [(Violation, Rate); 7] = [
    // The page is late, or its incident is already open. Or the event ends before its group's next
    // flush, or times out just after its mute.
    (Violation::LostPage, Rate { count: 26, runs: 2000 }),
    // An event ends at an Alertmanager that has yet to get Prometheus's alert of the same group. Or
    // the incident would never have opened without tocsin.
    (Violation::FalseResolve, Rate { count: 10, runs: 2000 }),
    // Only the other tocsin has the resolve.
    (Violation::LostResolve, Rate { count: 4, runs: 2000 }),
    // In these two, Alertmanager processes retries whose responses are lost.
    (Violation::PagedAfterResolve, Rate { count: 1, runs: 2000 }),
    (Violation::PagedAfterTimeout, Rate { count: 7, runs: 2000 }),
    // A delayed event outlasts its inhibition.
    (Violation::PagedAlthoughMuted, Rate { count: 1, runs: 2000 }),
    // tocsin has restarted, or a request to the pager has hung.
    (Violation::NeedlessBackupPage, Rate { count: 8, runs: 2000 }),
];

/// Returns the counts of the verdicts, and of the harms that the checker would have excused.
fn simulate(
    seeds: impl Iterator<Item = u64>,
    known: &[(Violation, Rate)],
) -> (String, BTreeMap<Harm, Tally>) {
    let (mut counts, mut tallies) = (Counts::new(), BTreeMap::new());
    let mut violations = Violations::default();
    for seed in seeds {
        let script = Script::random(seed);
        let observed = observe(&script);
        violations.add_run(seed, check(&script, &observed, &mut counts));
        tamper(&script, &observed, &mut tallies);
    }

    let lines = counts.iter().map(|(what, count)| format!("{what}: {count}"));
    let tampered = tallies
        .iter()
        .map(|(harm, it)| format!("{harm:?}: {} of {} excused", it.excused, it.tried));
    let table = Vec::from_iter(lines.chain(tampered)).join("\n");
    println!("{table}");

    violations.assert_within(known);
    (table, tallies)
}

#[test]
fn events_page_and_close_no_other_incident() {
    let (table, tallies) = simulate(seeds::up_to(64), &[]);
    assert_eq!(tallies.len(), 5, "a kind of harm was never tried");
    assert!(tallies.values().all(|it| it.excused * 2 <= it.tried), "{table}");

    if !seeds::is_sample() {
        let pages = &tallies[&Harm::ErasedPage];
        assert!(pages.excused * 10 <= pages.tried, "{table}");
        insta::assert_snapshot!("verdicts", table, "verdict counts");
    }
}

#[test]
#[ignore = "long"]
fn long_runs() {
    simulate(long_seeds().take(2000), &KNOWN);
}
