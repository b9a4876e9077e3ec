//! Tables of what happens around a broken pager: earlier, or between two steps of an alert's way.

mod aftermath;
mod orders;

use super::site::pages_for;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{DEADLINE, Disturbance, Episode, World};

#[derive(Clone, Copy)]
enum Event {
    Disturbance(Disturbance),
    /// A change to the site's alerts, mutes or routes: its name, and how it begins.
    Change(&'static str, fn(&mut World)),
}

impl Event {
    /// Every disturbance that is not excluded, and then the changes.
    fn all(is_excluded: fn(Disturbance) -> bool, changes: &[Self]) -> Vec<Self> {
        let disturbances =
            Disturbance::all_except(|it| is_excluded(it) || it.is_only_searched()).into_iter();
        disturbances.map(Self::Disturbance).chain(changes.iter().copied()).collect()
    }

    fn name(self) -> String {
        match self {
            Self::Disturbance(disturbance) => format!("{disturbance:?}"),
            Self::Change(name, _) => name.to_owned(),
        }
    }

    /// Begins it, and runs to `second`. A disturbance ends then.
    fn last_until(self, second: u64, world: &mut World) {
        let mut episodes = Vec::new();
        match self {
            Self::Disturbance(it) => episodes.push(Episode::new(it, None, world.elapsed()..second)),
            Self::Change(_, begin) => begin(world),
        }

        world.disturb(&episodes);
        if world.elapsed() < second {
            world.wait(second - world.elapsed());
            world.disturb(&episodes);
        }
    }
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
