//! Checks that a page that is due is never missed, under flapping, silences, inhibition, time
//! intervals, acknowledgements, failing receivers, restarts, migrations and imperfect gossip.

mod checker;
mod observation;
mod peer;
mod self_tests;
mod setup;
mod world;

use std::collections::BTreeMap;

use self::checker::{Violation, check};
use self::observation::timeline;
use self::world::{Setup, World};
use crate::seeds;

/// Runs these seeds and returns the number of duplicates. Panics on any violation.
fn simulate(setup: Setup, seeds: std::ops::Range<u64>) -> usize {
    let mut violations: BTreeMap<Violation, Vec<u64>> = BTreeMap::new();
    let mut exercised: BTreeMap<Violation, u64> = BTreeMap::new();
    let (mut notifications, mut duplicates, mut example) = (0, 0, None);
    for seed in seeds.clone() {
        let (recording, end) = World::run(setup, seed);
        let findings = check(&recording, end);
        if !findings.violations.is_empty() {
            example.get_or_insert_with(|| {
                format!("{}seed {seed}: {:#?}", timeline(&recording), findings.violations)
            });
        }
        findings.violations.keys().for_each(|kind| violations.entry(*kind).or_default().push(seed));
        findings.exercised.iter().for_each(|kind| *exercised.entry(*kind).or_default() += 1);
        notifications += findings.notifications;
        duplicates += findings.duplicates;
    }
    println!("{setup:?}: {duplicates} duplicates in {notifications} notifications; {exercised:?}");
    if let Some(example) = example {
        let counts = violations.iter().map(|(kind, seeds)| {
            format!("{kind:?} in {} runs, first {:?}\n", seeds.len(), &seeds[..seeds.len().min(8)])
        });
        panic!("{example}\n{}", String::from_iter(counts));
    }
    let runs = seeds.end - seeds.start;
    assert!(exercised.len() == 4 && exercised.values().all(|count| *count >= runs / 2));
    duplicates
}

#[test]
fn standalone() {
    assert!(simulate(Setup::Standalone, seeds::up_to(100)) <= 47, "more duplicates than before");
}

#[test]
fn a_cluster_of_three() {
    assert!(
        simulate(Setup::ClusterOfThree, seeds::up_to(40)) <= 398,
        "more duplicates than before"
    );
}

#[test]
fn a_retry_without_its_muted_alerts_does_not_repeat_a_peer() {
    simulate(Setup::ClusterOfThree, 593..594);
}

#[test]
fn a_cluster_with_an_alertmanager() {
    assert!(simulate(Setup::MixedCluster, seeds::up_to(40)) <= 252, "more duplicates than before");
}

mod long_runs {
    use super::super::long_seeds;
    use super::*;

    #[test]
    #[ignore = "long"]
    fn standalone() {
        simulate(Setup::Standalone, long_seeds());
    }

    #[test]
    #[ignore = "long"]
    fn a_cluster_of_three() {
        simulate(Setup::ClusterOfThree, long_seeds());
    }

    #[test]
    #[ignore = "long"]
    fn a_cluster_with_an_alertmanager() {
        simulate(Setup::MixedCluster, long_seeds());
    }
}
