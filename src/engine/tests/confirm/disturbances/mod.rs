//! Tables of what happens around a broken pager: earlier, or between two steps of an alert's way.

mod aftermath;
mod orders;

use super::failing_pagers::pages_for;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{DEADLINE, World};

/// Its name, and how it begins.
type Disturbance = (&'static str, fn(&mut World));

fn reload(world: &mut World) {
    let now = world.now();
    world.alertmanagers.iter_mut().for_each(|it| it.reload_and_flush(now));
}

fn fail_second_pager(world: &mut World, answer: Answer) {
    world.answer("second", answer);
    world.fire("c1");
}

/// Waits until the backup is paged for `a2`, and returns how many seconds that has fired by then.
fn time_to_backup(world: &mut World) -> u64 {
    let fired_for = |world: &World| world.now().since(world.firing["a2"]).as_secs();
    while pages_for(world, "a2") == 0 {
        assert!(fired_for(world) < 2 * DEADLINE, "{:?}", world.states("a2"));
        world.step();
    }
    fired_for(world)
}
