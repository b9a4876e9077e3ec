//! Compares tocsin with direct pushes, over random scripts.

use std::collections::BTreeMap;

use super::checker::{Harm, harms, messages};
use super::run::Path;
use super::script::Script;
use crate::engine::tests::simulation::selected_seeds_or;
use crate::seeds;

/// How often each harm occurred: with direct pushes, and through tocsin.
type Totals = BTreeMap<Harm, [usize; 2]>;

fn simulate(seeds: impl Iterator<Item = u64>) -> Totals {
    let mut totals = Totals::new();
    for seed in seeds {
        let script = Script::random(seed);
        let reference = messages(&script, Path::Reference);

        for (column, path) in [Path::Direct, Path::Tocsin].into_iter().enumerate() {
            let found = harms(&script, &reference, &messages(&script, path));
            let (replicas, fault) = (script.replicas, script.fault);
            println!("seed {seed}, {replicas} replicas, {fault:?}, {path:?}: {found:?}");
            for (harm, _) in found {
                totals.entry(harm).or_default()[column] += 1;
            }
        }
    }

    println!("{totals:?}");
    totals
}

#[test]
fn harms_beside_direct_pushes() {
    let totals = simulate(seeds::up_to(12));
    if !seeds::is_sample() {
        insta::assert_snapshot!("harms", format!("{totals:?}"), "directly, and through tocsin");
    }
}

#[test]
#[ignore = "long"]
fn long_runs() {
    let totals = simulate(selected_seeds_or(0..500));
    for harm in [Harm::LostPage, Harm::FalseResolve] {
        let [direct, tocsin] = totals.get(&harm).copied().unwrap_or_default();
        assert!(tocsin <= direct, "{harm:?}: {totals:?}");
    }
}
