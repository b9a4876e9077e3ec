//! What the history is told about a firing that no log entry confirms.

use super::must_page::{route, routing};
use super::site::{Setup, config, site};
use crate::engine::Report;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{Link, World};
use crate::model::{Confirmation, ConfirmationState};

/// Resolves the alert, and returns the last state that was reported for it.
fn end(world: &mut World, name: &'static str) -> Confirmation {
    world.resolve(name);
    world.wait(360);
    let last = world.reports.iter().rev().find_map(|report| match report {
        Report::Confirmations { alert, changed } if alert.name() == name => changed.first(),
        _ => None,
    });
    last.unwrap().clone()
}

#[test]
fn an_alertmanager_is_read_soon_after_it_returns() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.alertmanagers[0].started_at = None;
    world.run(1);
    assert!(world.confirmer.health().by_counters.is_empty());
    world.alertmanagers[0].restart(world.sidecar.now);
    world.wait(15);
    assert_eq!(world.confirmer.health().by_counters.len(), 1);
}

#[test]
fn the_resolve_gives_no_all_clear_when_the_pager_has_only_lost_its_route() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Refuse);
    world.fire("a");
    world.run(2);
    world.reload(&routing("null", vec![]));
    world.run(5);
    end(&mut world, "a");
    let resolve = &world.sidecar.sent.last().unwrap().notification.alerts[0];
    assert!(resolve.annotations.get("fallback_status").unwrap().contains("no route to a pager"));
}

#[test]
fn another_receivers_success_after_a_restart_is_no_repair() {
    let mut world = site(Setup::Counters, &config("webhook"), Answer::Refuse);
    world.fire("a");
    world.run(11);
    world.kill_sidecar();
    world.confirm();
    world.fire("noise");
    world.run(13);
    assert!(end(&mut world, "a").state.needs_backup());
}

#[test]
fn without_the_log_a_mute_does_not_deny_an_earlier_page() {
    for (after, by_counters) in [(0, false), (60, true)] {
        let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
        // An alert causes an early read only if it is later than the last one.
        world.step();
        world.fire("a");
        world.wait(after);
        world.silence("a", 3600);
        world.fire("apart");
        world.run(4);
        let last = end(&mut world, "a");
        assert!(matches!(last.state, ConfirmationState::Muted(_)), "{last:?}");
        assert_eq!(last.by_counters, by_counters);
    }
}

#[test]
fn an_alert_that_arrives_muted_after_an_outage_was_not_paged() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.silence("a", 3600);
    world.alertmanagers[0].broken.insert(Link::Push);
    world.fire("a");
    world.fire_elsewhere("apart");
    world.wait(65);
    world.alertmanagers[0].broken.clear();
    world.wait(120);
    let last = end(&mut world, "a");
    assert!(matches!(last.state, ConfirmationState::Muted(_)) && !last.by_counters, "{last:?}");
}

#[test]
fn the_page_names_another_pager_that_got_the_alert() {
    let mut definition = config("slack");
    definition.routes[1].continues = true;
    definition.routes.push(route("name=noise", "team"));
    let mut world = site(Setup::Log, &definition, Answer::Refuse);
    world.set_pagers(".*/.*");
    world.confirm();
    world.fire("noise");
    world.run(3);
    assert!(world.reasons()[0].ends_with(". It did page chat (slack)"), "{:?}", world.reasons());
}
