//! Crosses senders with faults, and checks both promises for events.

use std::collections::BTreeMap;

use super::checker::tampering::{Harm, Tally, tamper};
use super::checker::{Counts, check};
use super::known::remove_known;
use super::run::observe;
use super::script::Script;
use crate::engine::tests::simulation::long_seeds;
use crate::seeds;

/// Returns the counts of the verdicts, and of the harms that the checker would have excused.
fn simulate(seeds: impl Iterator<Item = u64>) -> (String, BTreeMap<Harm, Tally>) {
    let (mut counts, mut tallies, mut failures) = (Counts::new(), BTreeMap::new(), Vec::new());
    for seed in seeds {
        let script = Script::random(seed);
        let observed = observe(&script);
        let mut errors = check(&script, &observed, &mut counts);
        remove_known(seed, &mut errors);
        if let Some(first) = errors.first() {
            let Script { has_backup, has_log, replicas, faults, .. } = &script;
            failures.push(format!(
                "seed {seed}, backup {has_backup}, log {has_log}, {replicas}, {faults:?}\n{first}"
            ));
        }
        tamper(&script, &observed, &mut tallies);
    }

    let lines = counts.iter().map(|(what, count)| format!("{what}: {count}"));
    let tampered = tallies
        .iter()
        .map(|(harm, it)| format!("{harm:?}: {} of {} excused", it.excused, it.tried));
    let table = Vec::from_iter(lines.chain(tampered)).join("\n");
    println!("{table}");

    let examples = &failures[..failures.len().min(30)];
    assert!(failures.is_empty(), "{} runs failed:\n{}", failures.len(), examples.join("\n\n"));
    (table, tallies)
}

#[test]
fn events_page_and_close_no_other_incident() {
    let (table, tallies) = simulate(seeds::up_to(64));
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
    simulate(long_seeds().take(2000));
}
