//! An event fires until each of its pagers, or each receiver of the backup, has it.

use super::site::DAY;
use super::site::{definition, event, notified, restart, with_link, world};
use crate::engine::tests::sim::{Answer, receiver, secs};
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::{Disturbance, Episode, MINUTE, NOTHING, World};
use crate::engine::{PlanDefinition, RouteDefinition};

/// Routes every alert to `team` and to `other`.
fn with_two_receivers(mut definition: PlanDefinition) -> PlanDefinition {
    definition.receivers.push(receiver("other", &[true]));
    for name in ["team", "other"] {
        let receiver = Some(name.into());
        definition.routes.push(RouteDefinition { receiver, continues: true, ..Default::default() });
    }
    definition
}

/// The integrations of the backup that were paged for `a`.
fn paged(world: &World) -> Vec<String> {
    let pages = world.sidecar.sent.iter().filter(|sent| sent.names() == ["a"]);
    pages.map(|sent| sent.notification.integration.to_string()).collect()
}

/// Pushes `a` at 1:00, just after the Alertmanager has stopped.
fn push_in_outage(world: &mut World) {
    world.run(1);
    world.kill_alertmanagers();
    world.push(vec![event(world, "a")]);
}

#[test]
fn one_pagers_success_does_not_hide_anothers_failure() {
    let mut world = world(true, 1);
    world.reload(&with_two_receivers(definition()));
    world.answer("other", Answer::Never);
    world.run(1);
    world.push(vec![event(&world, "a")]);
    world.run(10);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn an_event_waits_for_each_receiver_and_integration_of_the_backup() {
    for broken in ["other/webhook/0", "team/webhook/1"] {
        let mut world = world(true, 1);
        world.backup = with_two_receivers(world.backup.clone());
        world.backup.receivers[0] = receiver("team", &[true, true]);
        world.start();
        world.sidecar.answers.insert(broken.to_owned(), Answer::Refuse);
        push_in_outage(&mut world);
        world.run(10);
        world.sidecar.answers.clear();
        world.run(12);
        assert_eq!(paged(&world)[2..], [broken]);
    }
}

#[test]
fn an_event_waits_for_a_broken_backup_for_a_day() {
    for (downtime, pages) in [(DAY / 2, 1), (DAY, 0)] {
        let mut world = world(true, 1);
        world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
        push_in_outage(&mut world);
        world.run(7);
        world.restart_sidecar(downtime);
        world.wait(16 * MINUTE);
        world.sidecar.answers.clear();
        world.wait(2 * MINUTE);
        assert_eq!(paged(&world).len(), pages, "after {downtime}s");
    }
}

#[test]
fn a_page_that_the_backup_is_retrying_survives_a_suspension() {
    let mut world = world(true, 1);
    world.sidecar.answers.insert("team".to_owned(), Answer::Retry);
    push_in_outage(&mut world);
    world.run(4);
    assert!(!world.sidecar.failed.is_empty());

    // The event times out meanwhile, at 6:00.
    let suspension =
        Episode::new(Disturbance::Tocsin(Downtime::Frozen), None, 4 * MINUTE..24 * MINUTE);
    world.sidecar.answers.clear();
    while world.elapsed() < 30 * MINUTE {
        world.disturb(std::slice::from_ref(&suspension));
        world.step();
    }
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn an_event_waits_for_the_backup_without_confirmation() {
    let mut world = world(true, 1);
    world.flags.backup.confirm = false;
    world.flags.backup.pagers = None;
    world.flags.backup.fallback_after = secs(7 * MINUTE);
    world.start();
    push_in_outage(&mut world);
    world.run(10);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn an_event_that_was_muted_until_its_timeout_does_not_page_the_backup() {
    for is_silenced in [true, false] {
        let mut world = world(true, 1);
        if is_silenced {
            world.copy_silence("a", 7 * MINUTE);
        } else {
            world.push(vec![with_link(&world, "Maintenance", 7 * MINUTE)]);
        }
        push_in_outage(&mut world);
        world.run(8);
        restart(&mut world);
        world.run(10);
        assert_eq!(paged(&world), NOTHING, "silenced: {is_silenced}");
    }
}

#[test]
fn a_silence_that_begins_after_a_page_was_due_only_delays_the_backup() {
    let mut world = world(true, 1);
    push_in_outage(&mut world);
    world.run(2);
    world.copy_silence("a", 8 * MINUTE);
    world.run(11);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn an_event_that_has_paged_does_not_page_the_backup_in_a_lockout() {
    let mut world = world(true, 1);
    world.push(vec![event(&world, "a")]);
    world.run(2);
    world.cut_off();
    world.run(7);
    world.repair_links();
    world.run(9);
    assert_eq!(notified(&world), ["a", "-a", "a"], "as with a plain forwarder");
    assert_eq!(paged(&world), NOTHING);
}

#[test]
fn a_silence_does_not_explain_a_page_that_the_pager_has_rejected() {
    let mut world = world(true, 1);
    world.answer("team", Answer::Refuse);
    world.run(1);
    world.push(vec![event(&world, "a")]);
    world.wait(65);
    world.copy_silence("a", 8 * MINUTE);
    world.run(18);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn a_silence_that_ends_while_tocsin_is_down_has_muted_the_event() {
    let mut world = world(true, 1);
    world.copy_silence("a", 7 * MINUTE);
    push_in_outage(&mut world);
    world.wait(10);
    world.restart_sidecar(7 * MINUTE);
    world.run(13);
    assert_eq!(paged(&world), NOTHING);
}

#[test]
fn an_event_is_due_once_its_fastest_pager_is() {
    let mut definition = with_two_receivers(definition());
    definition.routes[2].group_wait = Some(secs(10 * MINUTE));
    let mut world = world(true, 1);
    world.reload(&definition);
    world.answer("team", Answer::Never);
    world.run(1);
    world.push(vec![event(&world, "a")]);
    world.run(10);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn a_mute_that_begins_after_the_timeout_only_delays_the_backup() {
    let mut world = world(true, 1);
    world.answer("team", Answer::Never);
    world.run(1);
    world.push(vec![event(&world, "a")]);
    world.wait(5 * MINUTE + 5);
    world.copy_silence("a", 8 * MINUTE);
    world.push(vec![with_link(&world, "Maintenance", MINUTE)]);
    world.run(12);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}

#[test]
fn an_event_whose_silence_ends_before_its_timeout_stays_pending_for_the_alertmanager() {
    let mut world = world(true, 1);
    world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
    world.copy_silence("a", 4 * MINUTE);
    push_in_outage(&mut world);
    world.run(8);
    restart(&mut world);
    world.run(10);
    assert_eq!(notified(&world), ["a"]);
}

#[test]
fn a_rejected_event_waits_for_a_broken_backup_without_confirmation() {
    let mut world = world(true, 1);
    world.flags.backup.confirm = false;
    world.flags.backup.pagers = None;
    world.start();
    world.alertmanagers[0].rejects.insert("a", 400);
    world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
    world.push(vec![event(&world, "a")]);
    world.run(8);
    world.sidecar.answers.clear();
    world.run(10);
    assert_eq!(paged(&world), ["team/webhook/0"]);
}
