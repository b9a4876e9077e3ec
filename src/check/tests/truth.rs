//! Checks the verdict against the truth: takes the verdict of a seeded setup, then breaks the pager,
//! fires every rule, and sees what reaches the backup.

use std::ops::Range;

use super::model::{Backup, Program, Setup, doubts};
use super::world::{MINUTE, World, rejected};
use crate::seeds;

/// The deadline is 7m30s. A read and the backup's `group_wait` follow it.
const MINUTES_TO_PAGE: u32 = 11;

#[derive(Debug, Default)]
struct Counts {
    protected: usize,
    /// The pages that the protected runs had to deliver.
    pages: usize,
    unprotected: usize,
    /// The seeds that are NOT PROTECTED although nothing is wrong with them.
    without_cause: Vec<u64>,
}

/// Runs the setup's history up to the verdict.
fn drift(setup: &Setup) -> World {
    let mut world = World::new(setup);
    world.run(1);
    if setup.backup != Backup::Untried {
        world.drill();
    }
    world.run(1);
    if setup.backup != Backup::Drilled {
        world.backup_failure = Some(rejected());
    }
    match setup.backup {
        Backup::Revoked => world.drill(),
        Backup::Rekeyed => world.key = "second",
        Backup::Drilled | Backup::Untried => {}
    }
    world.reload_alertmanager(&setup.alertmanager);
    world.reload_backup(&setup.backup_routes);
    if setup.restarts {
        world.restart(MINUTE * 120);
    }
    world.run(1);
    world
}

/// Restarts postpone a page by one deadline at most.
fn crash_repeatedly(world: &mut World, program: Program) {
    for minutes in [1, 6, 6, 6] {
        world.run(minutes);
        match program {
            Program::Tocsin => world.restart(MINUTE / 6),
            Program::Alertmanager => world.restart_alertmanager(),
        }
    }
    world.run(3);
}

fn run(seed: u64, counts: &mut Counts) {
    let setup = Setup::generate(seed);
    let mut world = drift(&setup);
    let verdict = world.verdict();
    // A stale item of the flag passes, with a warning in the first line.
    if !verdict.protected || (setup.is_misnamed && verdict.summary.contains("oncall/pagerduty")) {
        counts.unprotected += 1;
        if setup.flaw().is_none() {
            counts.without_cause.push(seed);
        }
        return;
    }
    let lines = verdict.lines().join("\n");
    let promised = setup.promised(|name| doubts(&lines, name));
    world.alertmanager.is_up = !setup.has_outage;
    world.fire_every_rule();
    match setup.crashes {
        None => world.run(MINUTES_TO_PAGE),
        Some(program) => crash_repeatedly(&mut world, program),
    }
    let lost = Vec::from_iter(promised.iter().filter(|name| !world.paged.contains(**name)));
    assert!(
        lost.is_empty(),
        "seed {seed} lost {lost:?}\n{lines}\n{:?}\n{:?}\nAlertmanager:\n{}Fallback:\n{}",
        setup.flags(),
        setup.rules,
        setup.alertmanager.yaml("", ""),
        setup.backup_routes.yaml("", ""),
    );
    counts.protected += 1;
    counts.pages += promised.len();
}

fn check(seeds: Range<u64>) {
    let mut counts = Counts::default();
    for seed in seeds {
        run(seed, &mut counts);
    }
    println!("{counts:?}");
    if seeds::is_sample() {
        return;
    }
    assert!(counts.protected * 2 >= counts.unprotected, "under a third is protected: {counts:?}");
    assert!(counts.pages >= counts.protected, "too few pages were at stake: {counts:?}");
    assert!(counts.without_cause.len() * 20 < counts.unprotected, "{counts:?}");
}

#[test]
fn a_protected_setup_loses_no_page() {
    check(seeds::up_to(300));
}

#[test]
#[ignore = "long"]
fn long_a_protected_setup_loses_no_page() {
    check(0..10_000);
}
