//! Alerts that fire again, flap, or fire only through the timeout grace.

use super::scenarios::{failing, firing, inhibiting};
use crate::engine::tests::sim::{Answer, Sim, receiver, secs};
use crate::engine::tests::world::{MINUTE, NOTHING, STEP, World, labels_of, upstream};
use crate::engine::{Input, PlanDefinition};
use crate::model::Alert;

/// `a` is paged, and resolves under a silence after 10m.
fn resolved_under_a_silence(mut world: World) -> World {
    world.run(10);
    world.silence("a", 17 * MINUTE);
    world.resolve("a");
    world
}

fn with_grace(definition: &PlanDefinition) -> World {
    let mut world = World::new(definition, 1);
    world.flags.alerts.timeout_grace = Some(secs(15 * MINUTE));
    world.start();
    world
}

/// Fires `a` for `on` seconds of every `period`, until `minute`.
fn flap(world: &mut World, on: u64, period: u64, minute: u64) {
    while world.elapsed() < minute * MINUTE {
        match world.elapsed() % period {
            0 => world.fire("a"),
            second if second == on => world.resolve("a"),
            _ => {}
        }
        world.step();
    }
}

#[test]
fn a_new_firing_is_paged_although_the_log_still_lists_the_previous_one() {
    let mut rejected = firing(&upstream());
    rejected.run(10);
    rejected.answer("team", Answer::Refuse);
    rejected.resolve("a");
    for mut world in [resolved_under_a_silence(firing(&upstream())), rejected] {
        world.run(130);
        world.fire("a");
        world.run(150);
        assert_eq!(world.pages(), ["138:00 a"]);
    }
}

#[test]
fn the_previous_page_confirms_after_a_short_pause_or_while_the_rule_engine_is_down() {
    let mut paused = resolved_under_a_silence(firing(&upstream()));
    paused.run(17);
    let mut timed_out = firing(&upstream());
    timed_out.run(10);
    timed_out.silence("a", 25 * MINUTE);
    timed_out.firing.clear();
    // The timeout of an alert that names its rule engine counts only once that pushes again.
    let stored = &timed_out.sidecar.engine.alerts().get(&labels_of("a")).unwrap().alert;
    let named = Alert { generator_url: "http://prometheus/graph".into(), ..Alert::clone(stored) };
    timed_out.sidecar.handle(Input::Alerts { alerts: vec![named], path: None });
    timed_out.run(130);
    for mut world in [paused, timed_out] {
        world.fire("a");
        world.run(150);
        assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 0:30".into()], vec![]));
    }
}

#[test]
fn without_send_resolved_an_open_incident_confirms_a_new_firing() {
    for (send_resolved, pages) in [(false, &[][..]), (true, &["138:00 a"])] {
        let receivers = vec![receiver("team", &[send_resolved])];
        let mut world = firing(&PlanDefinition { receivers, ..upstream() });
        world.fire("b");
        let mut world = resolved_under_a_silence(world);
        world.run(130);
        world.fire("a");
        world.run(150);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn a_firing_is_not_new_if_another_replica_kept_it_firing() {
    let mut world = firing(&upstream());
    world.fire_elsewhere("a");
    world.run(12);
    world.resolve("a");
    world.run(22);
    world.fire("a");
    world.run(60);
    assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 0:30".into()], vec![]));
}

#[test]
fn a_pause_ends_when_the_first_replica_fires_again() {
    for (elsewhere, pages) in [(17, &[][..]), (19, &["28:00 a"])] {
        let mut world = resolved_under_a_silence(firing(&upstream()));
        world.run(elsewhere);
        world.fire_elsewhere("a");
        world.run(20);
        world.fire("a");
        world.run(40);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn a_flapping_alert_is_paged_in_its_second_firing_if_the_receiver_fails() {
    let mut world = failing(&upstream());
    flap(&mut world, 6 * MINUTE, 8 * MINUTE, 13);
    assert_eq!(world.pages(), ["10:00 a"]);
}

#[test]
fn time_does_not_carry_over_a_long_pause_or_a_notification() {
    let mut paused = failing(&upstream());
    flap(&mut paused, 6 * MINUTE, 14 * MINUTE, 60);
    assert_eq!(paused.pages(), NOTHING);

    // The repaired receiver gets only the resolve, along with another alert.
    let mut repaired = failing(&upstream());
    repaired.fire("b");
    repaired.run(5);
    repaired.step();
    repaired.resolve("a");
    repaired.answer("team", Answer::Ok);
    repaired.run(6);
    repaired.fire("a");
    repaired.run(30);
    assert_eq!(repaired.pages(), NOTHING);
}

/// The group flushes at 0:30, 5:30 and 10:30. No notification of the resolve shows that it works.
#[test]
fn time_does_not_carry_over_from_a_firing_between_two_flushes() {
    let receivers = vec![receiver("team", &[false])];
    let mut world = firing(&PlanDefinition { receivers, ..upstream() });
    world.wait(40);
    world.fire("b");
    world.run_to_second(5 * MINUTE + 20);
    world.resolve("b");
    world.wait(20);
    world.fire("b");
    world.run(15);
    assert_eq!((world.states("b"), world.pages()), (vec!["confirmed at 10:30".into()], vec![]));
}

#[test]
#[ignore = "slow"]
fn flapping_pages_no_one_while_the_receiver_works() {
    for (on, period) in [(20, MINUTE), (STEP, 2 * MINUTE), (6 * MINUTE, 8 * MINUTE)] {
        for read_phase in [0, 10, 40] {
            let mut world = World::new(&upstream(), 1);
            world.read_phase = read_phase;
            flap(&mut world, on, period, 60);
            assert_eq!(world.pages(), NOTHING, "{on}s of {period}s");
        }
    }
}

#[test]
fn an_alert_that_only_the_other_replica_resolves_is_not_overdue() {
    // Paged; resolved within `group_wait`; and undelivered, but still valid at its deadline.
    for (answer, seconds) in [(Answer::Ok, 600), (Answer::Ok, 20), (Answer::Refuse, 330)] {
        let mut world = with_grace(&upstream());
        world.answer("team", answer);
        world.fire("a");
        world.fire_elsewhere("a");
        (0..seconds / STEP).for_each(|_| world.step());
        world.firing.clear();
        world.resolve_elsewhere("a");
        world.run(60);
        assert_eq!(world.pages(), NOTHING, "{answer:?} for {seconds}s");
    }
}

#[test]
fn an_undelivered_alert_is_paged_when_its_rule_engine_returns() {
    let mut world = with_grace(&upstream());
    world.answer("team", Answer::Refuse);
    world.fire("a");
    let firing = std::mem::take(&mut world.firing);
    world.run(11);
    world.firing = firing;
    world.run(20);
    assert_eq!(world.pages(), ["12:00 a"]);
}

#[test]
fn a_source_inhibits_for_as_long_as_the_grace_extends_its_targets() {
    let mut world = with_grace(&inhibiting());
    world.backup = inhibiting();
    world.start();
    let mut standalone = Sim::new(inhibiting());
    standalone.engine.limits.timeout_grace = Some(secs(15 * MINUTE));
    let since = standalone.now;
    for minute in [0, 1, 2, 12, 13] {
        world.run(minute);
        standalone.advance(world.sidecar.now.since(standalone.now));
        for name in ["source", "a"] {
            world.fire(name);
            standalone.push(&[("name", name)], since, standalone.now + secs(4 * MINUTE));
        }
        world.firing.clear();
    }
    for notifier in [&mut standalone, &mut world.alertmanagers[0].sim] {
        assert_eq!(notifier.take_sent(), [(30, vec!["source".to_owned()])]);
    }
    assert_eq!(world.pages(), NOTHING);
}
