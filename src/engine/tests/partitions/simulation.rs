//! Compares tocsin with direct pushes, over random scripts.

use std::collections::BTreeMap;

use super::checker::{Harm, harms, messages};
use super::run::Path;
use super::script::Script;
use crate::engine::tests::simulation::selected_seeds_or;
use crate::seeds;

/// How often each harm occurred: with direct pushes, and through tocsin.
type Totals = BTreeMap<Harm, [usize; 2]>;

#[derive(Debug, Default)]
struct Results {
    while_tocsin_runs: Totals,
    /// Direct pushes have no such fault, so they lose fewer pages in these runs.
    with_tocsin_down: Totals,
}

fn simulate(seeds: impl Iterator<Item = u64>) -> Results {
    let mut results = Results::default();
    for seed in seeds {
        let script = Script::random(seed);
        let reference = messages(&script, Path::Reference);
        println!("seed {seed}, {} replicas, {:?}", script.replicas, script.episodes);

        let totals = if script.stops_tocsin() {
            &mut results.with_tocsin_down
        } else {
            &mut results.while_tocsin_runs
        };
        for (column, path) in [Path::Direct, Path::Tocsin].into_iter().enumerate() {
            let found = harms(&script, &reference, &messages(&script, path));
            println!("  {path:?}: {found:?}");
            for (harm, _) in found {
                totals.entry(harm).or_default()[column] += 1;
            }
        }
    }

    println!("{results:?}");
    results
}

#[test]
fn harms_beside_direct_pushes() {
    let results = simulate(seeds::up_to(24));
    if !seeds::is_sample() {
        insta::assert_snapshot!("harms", format!("{results:?}"), "directly, and through tocsin");
    }
}

#[test]
#[ignore = "long"]
fn long_runs() {
    let totals = simulate(selected_seeds_or(0..500)).while_tocsin_runs;
    for harm in [Harm::LostPage, Harm::FalseResolve] {
        let [direct, tocsin] = totals.get(&harm).copied().unwrap_or_default();
        assert!(tocsin <= direct, "{harm:?}: {totals:?}");
    }
}
