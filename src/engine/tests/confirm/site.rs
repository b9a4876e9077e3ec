//! The tests' usual site: a pager and a chat, with the notification log or without it.

use super::must_page::{route, routing};
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::World;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Setup {
    /// Two clustered Alertmanagers.
    Log,
    /// One, with clustering off.
    Counters,
}

pub(super) const SETUPS: [Setup; 2] = [Setup::Log, Setup::Counters];

/// The pager `team` is a webhook. `noise` and `Watchdog` go to `chat`, which has this type. The alert
/// `apart` has a group of its own, and the others share one.
pub(crate) fn config(chat: &str) -> PlanDefinition {
    let routes = vec![route("name=~noise|Watchdog", "chat"), route("name=apart", "team")];
    let mut definition = routing("team", routes);
    // Alertmanager waits for a hung request until the flush ends.
    definition.receivers[0].integrations[0].has_timeout = true;
    definition.receivers[1].integrations[0].kind = chat.into();
    definition
}

pub(crate) fn site(setup: Setup, definition: &PlanDefinition, answer: Answer) -> World {
    println!("{setup:?}, {answer:?}");
    quiet_site(setup, definition, answer)
}

/// Prints nothing, for a simulation.
pub(super) fn quiet_site(setup: Setup, definition: &PlanDefinition, answer: Answer) -> World {
    let mut world = World::new(definition, if setup == Setup::Log { 2 } else { 1 });
    for alertmanager in &mut world.alertmanagers {
        alertmanager.has_metrics = true;
        alertmanager.is_clustered = setup == Setup::Log;
    }
    world.set_pagers("team/webhook");
    world.confirm();
    world.answer("team", answer);
    world
}

/// Both setups, with the reads at the best and the worst moment. The pager has a series of its own.
pub(super) fn sites(answer: Answer) -> impl Iterator<Item = World> {
    SETUPS.into_iter().flat_map(move |setup| {
        [0, 55].into_iter().map(move |read_phase| {
            let mut world = site(setup, &config("slack"), answer);
            world.read_phase = read_phase;
            world
        })
    })
}

pub(super) fn pages_for(world: &World, name: &str) -> usize {
    world.sidecar.sent.iter().filter(|sent| sent.names().iter().any(|it| it == name)).count()
}

#[track_caller]
pub(super) fn assert_paged_within(world: &mut World, name: &str, seconds: u64) {
    assert_eq!(pages_for(world, name), 0);
    world.wait(seconds);
    assert_eq!(pages_for(world, name), 1, "{:?}", world.states(name));
}

/// The failing pagers' receivers, and the types of the other failing series.
pub(super) fn warnings(world: &World) -> Vec<String> {
    let health = world.confirmer.health();
    let pagers = health.failing.iter().map(|it| it.pager.receiver.to_string());
    pagers.chain(health.failing_series.iter().map(|it| it.series.kind.to_string())).collect()
}
