//! Crosses senders with faults, and checks both promises for events.

use std::collections::BTreeMap;

use super::checker::tampering::Harm;
use super::checker::tampering::tamper;
use super::checker::{Counts, Violation, check};
use super::run::observe;
use super::script::Script;
use crate::engine::tests::simulation::selected_seeds_or;
use crate::seeds;

/// The snapshot `violations` lists what happens in the seeds below this one.
const RECORDED_SEEDS: u64 = 500;
const RECORDED_PATH: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/engine/tests/events/snapshots/tocsin__engine__tests__events__simulation__violations.snap"
);

/// The violations that the manual states as limits of events.
const KNOWN: [Violation; 7] = [
    // The page is late, or its incident is already open. Or the event ends before its group's next
    // flush, or times out just after its mute.
    Violation::LostPage,
    // An event ends at an Alertmanager that has yet to get Prometheus's alert of the same group. Or
    // the incident would never have opened without tocsin.
    Violation::FalseResolve,
    // Only the other tocsin has the resolve, or tocsin restarts while Alertmanager is frozen. Or
    // Alertmanager mutes the resolve of an alert that paged while it lacked the inhibitor.
    Violation::LostResolve,
    // The resolve waits in the socket while tocsin is down.
    Violation::PagedAfterResolve,
    // Alertmanager processes retries that have timed out, and each starts the event's timeout again.
    Violation::PagedAfterTimeout,
    // A delayed event outlasts its inhibition.
    Violation::PagedAlthoughMuted,
    // tocsin has restarted, or the pager has failed shortly before.
    Violation::NeedlessBackupPage,
];

fn table(counts: &Counts) -> Vec<String> {
    counts.iter().map(|(what, count)| format!("{what}: {count}")).collect()
}

#[test]
fn events_page_and_close_no_other_incident() {
    let (mut counts, mut tallies) = (Counts::new(), BTreeMap::new());
    for seed in seeds::up_to(64) {
        let script = Script::random(seed);
        let observed = observe(&script);
        if let Some((kind, story)) = check(&script, &observed, &mut counts).first() {
            panic!("seed {seed}: {kind:?}: {story}");
        }
        tamper(&script, &observed, &mut tallies);
    }

    let mut lines = table(&counts);
    for (harm, it) in &tallies {
        lines.push(format!("{harm:?}: {} of {} excused", it.excused, it.tried));
    }
    let table = lines.join("\n");
    assert_eq!(tallies.len(), 5, "a kind of harm was never tried");
    assert!(tallies.values().all(|it| it.excused < it.tried), "{table}");

    if !seeds::is_sample() {
        assert!(tallies.values().all(|it| it.excused * 2 <= it.tried), "{table}");
        let pages = &tallies[&Harm::ErasedPage];
        assert!(pages.excused * 10 <= pages.tried, "{table}");
        insta::assert_snapshot!("verdicts", table, "verdict counts");
    }
}

/// Each line of the snapshot, by its seed.
fn recorded_violations() -> BTreeMap<u64, String> {
    let text = std::fs::read_to_string(RECORDED_PATH).unwrap();
    let seed = |line: &str| line.strip_prefix("seed ")?.split([',', ':']).next()?.parse().ok();
    text.lines().filter_map(|line| Some((seed(line)?, line.to_owned()))).collect()
}

/// A violation's kind names the harm, and not its cause. A tolerated rate of it would hide a new
/// fault, so each violating seed is recorded. A run of fewer seeds keeps the other seeds' lines.
#[test]
#[ignore = "long"]
fn long_runs() {
    let (mut lines, mut unknown) = (recorded_violations(), Vec::new());
    let mut counts = BTreeMap::<_, Counts>::new();
    for seed in selected_seeds_or(0..RECORDED_SEEDS).take(2000) {
        let script = Script::random(seed);
        let setup = if script.has_backup { "with a backup" } else { "a forwarder" };
        let counts = counts.entry(setup).or_default();
        *counts.entry("runs".to_owned()).or_default() += 1;

        let mut kinds = Vec::new();
        for (kind, story) in check(&script, &observe(&script), counts) {
            println!("seed {seed}: {kind:?}: {story}\n");
            unknown.extend((!KNOWN.contains(&kind)).then_some((seed, kind)));
            kinds.push(kind);
        }

        lines.remove(&seed);
        if seed < RECORDED_SEEDS && !kinds.is_empty() {
            lines.insert(seed, format!("seed {seed}, {setup}: {kinds:?}"));
        }
    }

    for (setup, counts) in &counts {
        println!("{setup}\n  {}", table(counts).join("\n  "));
    }
    assert!(unknown.is_empty(), "these are no known limits: {unknown:?}");
    let lines = Vec::from_iter(lines.into_values()).join("\n");
    insta::assert_snapshot!("violations", lines, "the violations in each seed");
}
