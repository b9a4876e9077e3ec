//! tocsin's clock is set back while it confirms deliveries.

use super::site::{Setup, config, site};
use crate::engine::tests::sim::{Answer, START, secs};
use crate::engine::tests::world::{MINUTE, World};

const STEP_BACK: u64 = 10 * MINUTE;

fn healthy() -> World {
    site(Setup::Log, &config("slack"), Answer::Ok)
}

/// Sets the clock back, and checks that only a read from before the scenario calls for another.
fn assert_no_early_read(mut world: World) {
    world.sidecar.set_clock_back(secs(STEP_BACK));

    let (engine, paging) = (&world.sidecar.engine, world.confirmer.paging());
    assert!(!engine.needs_read(world.sidecar.now, &paging));
    assert!(engine.needs_read(START - secs(STEP_BACK), &paging));
}

#[test]
fn a_page_from_before_the_step_does_not_hasten_reads() {
    let mut world = healthy();
    world.run(1);
    world.fire("a");
    world.run(3);
    assert_no_early_read(world);
}

#[test]
fn an_alertmanager_that_returned_before_the_step_does_not_hasten_reads() {
    let mut world = healthy();
    world.kill_alertmanagers();
    world.run(1);
    world.restart_alertmanagers();
    world.run(3);
    assert_no_early_read(world);
}

#[test]
fn an_outage_from_before_the_step_is_still_reported() {
    let mut world = healthy();
    world.run(1);
    world.kill_alertmanagers();
    world.run(5);
    world.sidecar.set_clock_back(secs(STEP_BACK));

    let status = world.sidecar.engine.fallback_status().unwrap_or_default();
    assert!(status.starts_with("Alertmanager has been down or unreachable since"), "{status}");
}
