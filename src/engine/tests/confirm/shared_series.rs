//! Whose failure it is when a pager shares its series, and the log has to tell.

use super::must_page::{route, routing, set_flags};
use super::site::{SETUPS, Setup, assert_paged_within, site};
use super::storms::{by_name, push_storm};
use crate::engine::PlanDefinition;
use crate::engine::tests::sim::{Answer, RULE_LINK, START, receiver, secs};
use crate::engine::tests::world::{MINUTE, World, alert, labels_of, upstream};
use crate::model::PageOutcome;

/// One Alertmanager whose `/metrics` can be read. The receiver `team` is the pager.
fn world(definition: &PlanDefinition) -> World {
    let mut world = World::new(definition, 1);
    world.alertmanagers[0].has_metrics = true;
    set_flags(&mut world, "team/webhook", "name=a");
    world
}

/// The pager works, and requests of the same type keep failing at another receiver.
fn with_failing_chat() -> World {
    let mut world = world(&routing("team", vec![route("name=noise", "chat")]));
    world.answer("chat", Answer::Retry);
    world.fire_elsewhere("noise");
    world
}

#[test]
fn a_groups_first_alert_shows_that_its_pager_fails() {
    let mut definition = routing("team", vec![route("name=noise", "chat")]);
    definition.routes[0].group_interval = Some(secs(12 * 3600));
    let mut world = world(&definition);
    world.answer("team", Answer::Refuse);
    world.fire("a");
    world.run(1);
    assert_eq!(world.states("a"), ["waiting until 1:15"]);
    assert!(world.confirmer.states().of(&labels_of("a"))[0].requests_failed);
    assert_eq!(world.confirmer.health().failing, []);
    world.run(2);
    world.fire("b");
    world.run(4);
    assert_eq!(world.pages(), ["1:15 a", "3:15 b"]);
}

#[test]
fn a_resolve_that_is_logged_and_not_sent_is_no_delivery() {
    let mut definition = by_name();
    definition.receivers[0] = receiver("team", &[false]);
    let mut world = world(&definition);
    world.fire("b");
    world.run(5);
    world.answer("team", Answer::Refuse);
    world.resolve("b");
    world.fire("a");
    world.run(7);
    assert_eq!(world.pages(), ["6:15 a"]);
}

#[test]
fn a_late_failure_does_not_move_the_deadline_into_the_past() {
    let mut world = world(&upstream());
    world.answer("team", Answer::Refuse);
    world.confirm();
    world.alertmanagers[0].has_metrics = false;
    world.fire("a");
    world.run(4);
    world.alertmanagers[0].has_metrics = true;
    world.run(6);
    let states = world.confirmer.states();
    let deadline = states.of(&labels_of("a"))[0].state.missed_deadline();
    assert_eq!(
        (deadline, world.pages()),
        (Some(START + secs(4 * MINUTE + 15)), vec!["4:15 a".into()])
    );
}

#[test]
fn failures_before_the_acceptance_do_not_count() {
    let mut world = world(&routing("team", vec![route("name=noise", "chat")]));
    world.answer("chat", Answer::Refuse);
    world.answer("team", Answer::Never);
    world.fire_elsewhere("noise");
    world.run(1);
    world.fire("a");
    // The failure would page at 2:15. The hang counts only from 3:30.
    world.run(3);
    assert_eq!(world.states("a"), ["waiting until 8:30"]);
}

#[test]
fn a_counter_that_has_fallen_counts_from_zero() {
    let mut world = with_failing_chat();
    world.run(10);
    world.elsewhere.clear();
    world.alertmanagers[0].restart(world.sidecar.now);
    world.answer("team", Answer::Refuse);
    world.fire("a");
    world.run(14);
    assert_eq!(world.pages(), ["11:15 a"]);
}

#[test]
fn an_alert_that_joins_a_paged_group_waits_for_group_interval() {
    let mut world = with_failing_chat();
    // Only the log shows this alert.
    world.fire_elsewhere("other");
    world.run(1);
    world.fire("a");
    world.run(10);
    assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 5:30".into()], vec![]));
}

#[test]
fn an_alert_that_joins_a_silenced_group_waits_for_group_interval() {
    // Only tocsin's own alerts show one with another name, and only the listing one from elsewhere.
    for is_forwarded in [true, false] {
        let mut world = with_failing_chat();
        world.silence("other", 3600);
        if is_forwarded {
            world.fire("other");
        } else {
            world.alertmanagers[0].sim.fire(&[("alertname", "a"), ("name", "other")]);
        }
        world.run(1);
        world.fire("a");
        world.run(10);
        assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 5:30".into()], vec![]));
    }
}

#[test]
fn a_group_waits_for_group_interval_although_its_silenced_alert_has_ended() {
    // The silenced alert ends before any read, or it is back with a new firing.
    for fires_again in [false, true] {
        let mut world = with_failing_chat();
        world.silence("other", 3600);
        world.fire("other");
        (0..8).for_each(|_| world.step());
        if fires_again {
            world.run(1);
        }
        world.resolve("other");
        world.step();
        world.fire("a");
        if fires_again {
            world.fire("other");
        }
        world.run(10);
        assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 5:30".into()], vec![]));
    }
}

/// The flush that notifies the resolve of `b` lasts from 5:30 to 5:40. Prometheus resends that resolve
/// at this second of each minute. Returns at 7:00.
fn after_resent_resolve(second: u64) -> World {
    let mut world = with_failing_chat();
    world.set_latency("team", 10);
    world.fire("b");
    world.run_to_second(MINUTE + second);
    world.resolve("b");

    let fired = (START, world.now());
    for minute in 2..7 {
        world.run_to_second(minute * MINUTE + second);
        world.push(vec![alert("b", RULE_LINK, fired, world.now())]);
    }
    world.run(7);
    world
}

#[test]
fn a_resolve_that_is_resent_during_its_flush_keeps_the_group_waiting() {
    for next in ["a", "b"] {
        let mut world = after_resent_resolve(35);
        world.fire(next);
        world.run(12);
        let states = world.states(next);
        assert_eq!((states, world.pages()), (vec!["confirmed at 10:40".into()], vec![]));
    }
}

#[test]
fn a_resolve_that_is_resent_between_flushes_leaves_the_next_alert_its_short_deadline() {
    let mut world = after_resent_resolve(50);
    world.answer("team", Answer::Refuse);
    world.fire("a");
    world.run(9);
    assert_eq!(world.pages(), ["8:15 a"]);
}

#[test]
fn a_working_chat_of_the_same_receiver_does_not_delay_the_page() {
    let mut definition =
        PlanDefinition { receivers: vec![receiver("team", &[true, true])], ..upstream() };
    definition.receivers[0].integrations[1].kind = "slack".into();
    let mut world = world(&definition);
    world.answer("team/webhook/0", Answer::Refuse);
    world.fire("a");
    world.run(4);
    assert_eq!(world.pages(), ["1:15 a"]);
}

fn page_beside_inhibited_warnings(warnings: usize) {
    let mut world = world(&by_name());
    world.alertmanagers[0].max_listed = 1000;
    world.answer("team", Answer::Refuse);
    world.fire("source");
    push_storm(&mut world, "a", "warning", 0..warnings);
    world.fire("a");
    world.run(4);
    assert_eq!(world.pages(), ["1:15 a"]);
}

#[test]
#[ignore = "slow"]
fn a_storm_of_the_same_name_does_not_delay_the_page() {
    page_beside_inhibited_warnings(1200);
}

#[test]
#[ignore = "long"]
fn long_storm_of_60_000_warnings() {
    page_beside_inhibited_warnings(60_000);
}

#[test]
fn a_route_that_is_dropped_for_4m_pages_only_the_alerts_that_were_not_paged() {
    for (was_paged, pages) in [(true, &[][..]), (false, &["13:30 a"])] {
        let with_route = routing("chat", vec![route("name=a", "team")]);
        let mut world = world(&with_route);
        if was_paged {
            world.fire("a");
        }
        world.run(10);
        world.reload(&routing("chat", vec![]));
        world.fire("a");
        world.run(14);
        world.reload(&with_route);
        world.run(30);
        assert_eq!(world.pages(), pages);
    }
}

/// `broken` goes to `chat`, which is a pager too.
fn with_two_pagers(setup: Setup, answer: Answer) -> World {
    let mut definition = routing("team", vec![route("name=broken", "chat")]);
    definition.receivers[1].integrations[0].has_timeout = true;
    let mut world = site(setup, &definition, Answer::Ok);
    world.set_pagers("webhook");
    world.confirm();
    world.answer("chat", answer);
    world
}

#[test]
fn the_failures_of_a_removed_receiver_are_not_the_remaining_pagers() {
    for setup in SETUPS {
        for answer in [Answer::Retry, Answer::Never] {
            let mut world = with_two_pagers(setup, answer);
            world.fire("broken");
            world.run(4);
            world.resolve("broken");
            world.reload(&upstream());
            for minute in 5..9 {
                world.run(minute);
                let health = world.confirmer.health();
                assert!(
                    health.failing.is_empty() && health.failing_series.is_empty(),
                    "{health:?}"
                );
            }

            world.answer("team", Answer::Refuse);
            world.fire("a");
            assert_paged_within(&mut world, "a", 90);
        }
    }
}

#[test]
fn another_failing_pager_explains_the_failures_between_two_flushes() {
    // The group of `a` is flushed at 0:30 and 5:30.
    for (minute, answer, rescued) in [(3, Answer::Ok, 0), (5, Answer::Retry, 1)] {
        let mut world = with_two_pagers(Setup::Log, Answer::Retry);
        world.fire("a");
        world.fire("broken");
        world.run(minute);
        world.answer("team", answer);
        world.fire("b");
        world.wait(100);
        world.resolve("b");
        world.run(14);
        let counts = world.sidecar.engine.outcome_counts();
        assert!(counts.contains(&(PageOutcome::Missed, 0)), "{counts:?}");
        assert!(counts.contains(&(PageOutcome::BackupPaged, rescued)), "{counts:?}");
    }
}
