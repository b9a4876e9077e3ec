//! What the history is told about a firing that no log entry confirms.

use super::alertmanager::Link;
use super::failing_pagers::{SETUPS, Setup, config, site, wait};
use super::must_page::{route, routing};
use super::world::{World, labels_of};
use crate::engine::Report;
use crate::engine::tests::sim::Answer;
use crate::model::{Confirmation, ConfirmationState, CountedRequests, Regex};

/// Resolves the alert, and returns the last state that was reported for it.
fn end(world: &mut World, name: &'static str) -> Confirmation {
    world.resolve(name);
    wait(world, 360);
    let last = world.reports.iter().rev().find_map(|report| match report {
        Report::Confirmations { alert, changed } if alert.name() == name => changed.first(),
        _ => None,
    });
    last.unwrap().clone()
}

#[test]
fn only_a_read_between_its_end_and_its_resolve_shows_that_it_was_never_sent() {
    // The group is flushed at 0:30 and 5:30.
    for (lasts, restarts, is_shown) in [(120, false, true), (120, true, false), (265, false, false)]
    {
        let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
        world.fire("a");
        world.run(1);
        world.fire("b");
        wait(&mut world, lasts);
        if restarts {
            let now = world.sidecar.now;
            world.alertmanagers.iter_mut().for_each(|it| it.restart_with(Vec::new(), now));
        }
        let last = end(&mut world, "b");
        assert_eq!((last.ended_unsent, last.requests_failed), (is_shown, false), "{lasts}");
    }
}

#[test]
fn requests_that_were_still_being_retried_count_as_failed() {
    for setup in SETUPS {
        let mut world = site(setup, &config("slack"), Answer::Retry);
        world.fire("a");
        world.run(2);
        let last = end(&mut world, "a");
        assert!(last.requests_failed && !last.is_uncertain, "{last:?}");
    }
}

#[test]
fn the_first_page_after_a_repair_does_not_count_as_failed() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    world.fire("a");
    wait(&mut world, 110);
    world.answer("team", Answer::Ok);
    world.fire("apart");
    world.run(4);
    let last = end(&mut world, "apart");
    assert!(!last.requests_failed && last.is_uncertain, "{last:?}");
}

#[test]
fn without_the_log_the_counted_requests_are_reported() {
    for (chat, answer, expected, is_unsent) in [
        ("slack", Answer::Ok, CountedRequests::AllSucceeded, false),
        ("slack", Answer::Never, CountedRequests::Nothing, true),
        ("slack", Answer::Retry, CountedRequests::AllFailed, true),
        ("webhook", Answer::Refuse, CountedRequests::NoneSucceeded, true),
    ] {
        let mut world = site(Setup::Counters, &config(chat), answer);
        world.fire("a");
        wait(&mut world, 60);
        let last = end(&mut world, "a");
        assert_eq!((last.requests, last.ended_unsent), (Some(expected), is_unsent));
    }
}

#[test]
fn a_repair_is_not_reported_as_another_missed_deadline() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    world.fire("a");
    world.run(2);
    world.answer("team", Answer::Ok);
    world.run(7);
    assert!(world.is_overdue("a"));
    assert!(matches!(end(&mut world, "a").state, ConfirmationState::Unknown(_)));
}

#[test]
fn a_request_from_before_the_startup_is_not_denied() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    world.fire("a");
    wait(&mut world, 45);
    world.start_without_data();
    world.confirm();
    world.run(3);
    let last = end(&mut world, "a");
    assert_eq!((last.requests, last.ended_unsent), (None, false));
}

#[test]
fn an_alertmanager_is_read_soon_after_it_returns() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.alertmanagers[0].started_at = None;
    world.run(1);
    assert!(world.confirmer.health().by_counters.is_empty());
    world.alertmanagers[0].restart(world.sidecar.now);
    wait(&mut world, 15);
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
    assert!(end(&mut world, "a").state.strands());
}

#[test]
fn without_the_log_a_mute_does_not_deny_an_earlier_page() {
    for (after, is_uncertain) in [(0, false), (60, true)] {
        let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
        // An alert causes an early read only if it is later than the last one.
        world.step();
        world.fire("a");
        wait(&mut world, after);
        world.silence("a", 3600);
        world.fire("apart");
        world.run(4);
        let last = end(&mut world, "a");
        assert!(matches!(last.state, ConfirmationState::Muted(_)), "{last:?}");
        assert_eq!(last.is_uncertain, is_uncertain);
    }
}

#[test]
fn an_alert_that_arrives_muted_after_an_outage_was_not_paged() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.silence("a", 3600);
    world.alertmanagers[0].broken.insert(Link::Push);
    world.fire("a");
    world.fire_elsewhere("apart");
    wait(&mut world, 65);
    world.alertmanagers[0].broken.clear();
    wait(&mut world, 120);
    let last = end(&mut world, "a");
    assert!(matches!(last.state, ConfirmationState::Muted(_)) && !last.is_uncertain, "{last:?}");
}

#[test]
fn a_delivery_in_the_read_that_shows_a_timeout_is_a_repair() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Never);
    world.fire("a");
    world.run(8);
    world.answer("team", Answer::Ok);
    world.run(12);
    assert!(world.confirmer.states().of(&labels_of("a"))[0].is_recovering());
}

#[test]
fn the_page_that_a_new_route_causes_is_not_reported_as_missed() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.answer("chat", Answer::Refuse);
    world.pagers = Some(Regex::matcher(".*").unwrap());
    world.start();
    world.confirm();
    world.fire("noise");
    world.run(3);
    assert!(world.is_overdue("noise"));
    let mut repaired = config("slack");
    repaired.routes.remove(1);
    world.reload(&repaired);
    world.run(5);
    assert!(matches!(end(&mut world, "noise").state, ConfirmationState::Unknown(_)));
}

#[test]
fn the_page_names_another_pager_that_got_the_alert() {
    let mut definition = config("slack");
    definition.routes[1].continues = true;
    definition.routes.push(route("name=noise", "team"));
    let mut world = site(Setup::Log, &definition, Answer::Refuse);
    world.pagers = Some(Regex::matcher(".*").unwrap());
    world.start();
    world.confirm();
    world.fire("noise");
    world.run(3);
    assert!(world.reasons()[0].ends_with(". It did page chat (slack)"), "{:?}", world.reasons());
}
