//! When Alertmanagers count as down and alerts as stranded.

use super::*;
use crate::engine::DeliveryActivity;
use crate::engine::tests::world::alert;
use crate::model::ForwardOutcome;

#[test]
fn time_adds_up_across_restarts_and_does_not_count_between_them() {
    let mut world = site(1);
    world.fire("a");
    world.run(10);
    world.cut_off();
    for _ in 0..2 {
        world.wait(50);
        world.restart_sidecar(70);
        world.fire("a");
    }
    world.run(15);
    assert_eq!(world.pages(), ["14:20 a"]);
}

#[test]
fn the_journal_shows_how_long_tocsin_ran_while_nothing_else_happened() {
    let mut world = site(1);
    world.sidecar.fire(&[("name", "a")]);
    (0..100).for_each(|_| world.sidecar.advance(secs(1)));
    world.sidecar.kill();
    world.sidecar.advance(secs(60));
    assert_eq!(world.pages(), ["2:00 a"]);
}

/// The Alertmanager misses the last resend before a restart, and the rule engine then pauses.
fn restarted_after_a_missed_resend() -> World {
    let mut world = site(1);
    world.fire("a");
    world.run(10);
    world.cut_off();
    world.fire("a");
    world.firing.clear();
    world.restart_sidecar(10);
    world
}

#[test]
fn a_resend_missed_before_a_restart_strands_only_if_the_alertmanager_is_down() {
    for (is_up, expected) in [(true, vec![]), (false, vec!["12:10 a"])] {
        let mut world = restarted_after_a_missed_resend();
        if is_up {
            world.repair_links();
        }
        world.run(15);
        world.fire("a");
        world.run(16);
        assert_eq!(world.pages(), expected);
    }
}

#[test]
fn a_resend_that_is_rejected_after_the_restart_strands_its_alert() {
    let mut world = restarted_after_a_missed_resend();
    world.repair_links();
    world.alertmanagers[0].rejects.insert("a", 400);
    world.run(15);
    world.fire("a");
    world.run(18);
    assert_eq!(world.pages(), ["17:00 a"]);
}

#[test]
fn a_restart_does_not_cover_an_alert_that_was_never_accepted_or_is_stranded() {
    for (was_accepted, restart_at) in [(false, 2), (true, 4)] {
        let mut world = site(1);
        world.run(1);
        if was_accepted {
            world.fire("a");
        }
        world.alertmanagers[0].rejects.insert("a", 400);
        world.fire("a");
        world.firing.clear();
        world.run(restart_at);
        world.restart_sidecar(0);
        world.run_to_second(4 * MINUTE + 30);
        assert_eq!(world.pages(), ["3:00 a"]);
        assert_eq!(world.sidecar.engine.delivery().activity(), DeliveryActivity::Backup);
    }
}

/// A stranded alert is about to be notified when tocsin restarts.
fn restarted_in_group_wait() -> World {
    let mut world = site(1);
    world.cut_off();
    world.run(5);
    world.fire("a");
    world.sidecar.now = world.sidecar.now + secs(60);
    world.sidecar.kill();
    world
}

#[test]
fn after_a_startup_notifications_wait_until_each_alertmanager_was_tried() {
    for (is_up, expected) in [(true, vec![]), (false, vec!["6:05 a"])] {
        let mut world = restarted_in_group_wait();
        world.sidecar.advance(secs(5));
        if is_up {
            world.repair_links();
        }
        world.reconnect();
        world.run(8);
        assert_eq!(world.pages(), expected);
    }
}

#[test]
fn the_wait_after_a_startup_lasts_ten_seconds_in_all() {
    let mut world = restarted_in_group_wait();
    world.sidecar.advance(secs(4));
    world.sidecar.freeze(secs(20));
    world.sidecar.advance(secs(60));
    assert_eq!(world.pages(), ["6:30 a"]);
}

#[test]
fn an_entry_without_alertmanagers_is_down_after_the_same_time() {
    let mut world = site(0);
    world.run(1);
    assert_eq!(world.sidecar.engine.delivery().activity(), DeliveryActivity::Inactive);
    world.run(2);
    assert_eq!(world.sidecar.engine.delivery().activity(), DeliveryActivity::Backup);
    world.fire("a");
    world.run(5);
    assert_eq!(world.pages(), ["2:30 a"]);
}

#[test]
fn pods_that_keep_being_replaced_do_not_keep_their_entry_up() {
    let mut world = site(1);
    world.kill_alertmanagers();
    for minute in 1..=5 {
        world.alertmanagers[0].destination.url = format!("http://pod{minute}/api/v2/alerts").into();
        world.discover(&world.destinations());
        world.run(minute);
    }
    world.fire("a");
    world.run(10);
    assert_eq!(world.pages(), ["5:30 a"]);
}

#[test]
fn an_alertmanager_that_lacks_the_latest_push_does_not_cover() {
    let mut world = site(2);
    world.fire("a");
    world.run(5);
    // It still accepts probes, but never gets the next push.
    world.alertmanagers[1].rejects.insert("a", 400);
    world.fire("a");
    world.firing.clear();
    world.alertmanagers[0].started_at = None;
    world.run(8);
    assert_eq!(world.pages(), ["7:00 a"]);
}

#[test]
fn the_successor_of_the_only_alertmanager_with_an_alert_gets_the_usual_time() {
    let mut world = site(2);
    world.run(1);
    world.alertmanagers[1].rejects.insert("a", 400);
    world.fire("a");
    world.run_to_second(5 * MINUTE + 30);
    world.alertmanagers.remove(0);
    world.discover(&world.destinations());
    world.run(10);
    assert_eq!(world.pages(), ["7:30 a"]);
}

#[test]
fn a_tocsin_with_nothing_behind_it_does_not_cover() {
    let mut world = site(1);
    let destination = world.destinations().remove(0);
    world.cut_off();
    for state in world.sidecar.push(&[("name", "a")], START, START + secs(240)) {
        let (id, sequence, change) = (state.id, state.sequence, state.change);
        let outcomes =
            vec![ForwardOutcome { id, sequence, change, outcome: ChangeOutcome::Delivered }];
        world.sidecar.handle(Input::Outcomes {
            destination: destination.clone(),
            outcomes,
            notifies: false,
        });
    }
    world.run(1);
    // It accepts probes from now on, but may have lost the alert.
    world.sidecar.handle(Input::Attempted { destination, accepted: true });
    world.run(3);
    assert_eq!(world.pages(), ["2:00 a"]);
}

#[test]
fn an_alert_that_every_entry_drops_is_covered_although_it_never_reaches_a_queue() {
    let mut world = site(1);
    world.relabel = dropping("b");
    world.cut_off();
    world.start();
    world.fire("a");
    world.fire("b");
    world.run(5);
    assert_eq!(world.pages(), ["2:00 a"]);
}

#[test]
fn pushes_from_before_a_timeout_do_not_strand_an_alert_that_fires_again() {
    let mut world = site(1);
    world.cut_off();
    world.fire("a");
    world.firing.clear();
    world.run(5);
    world.repair_links();
    world.run(10);
    assert_eq!(world.pages(), ["2:00 a", "7:00 -a"]);
    // The old start makes the group flush before the Alertmanager can respond.
    let now = world.now();
    let alerts = vec![alert("a", "", (START, now + secs(240)), now)];
    world.sidecar.handle(Input::Alerts { alerts, path: None });
    world.run(12);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_clock_that_is_set_back_moves_the_timers() {
    let mut world = site(1);
    world.cut_off();
    world.run(10);
    world.repair_links();
    world.reconnect();
    world.fire("a");
    world.cut_off();
    world.run(11);
    world.sidecar.set_clock_back(secs(10 * MINUTE));
    world.sidecar.advance(secs(4 * MINUTE));
    assert_eq!(world.pages(), ["2:00 a"]);
}

#[test]
fn a_kill_right_after_a_startup_does_not_count_the_downtime_twice() {
    let mut world = site(1);
    world.cut_off();
    world.fire("a");
    world.run(1);
    world.sidecar.checkpoint();
    world.sidecar.now = world.now() + secs(10 * MINUTE);
    world.sidecar.kill();
    world.kill_sidecar();
    world.fire("a");
    world.run(15);
    assert_eq!(world.pages(), ["12:00 a"]);
}

#[test]
fn a_restored_trigger_that_is_resent_times_out_at_its_own_end() {
    let mut world = site(1);
    world.flags.backup.fallback_on = selectors("name=failing");
    world.start();
    world.fire("a");
    world.fire("failing");
    world.run(1);
    world.restart_sidecar(10);
    world.run(2);
    world.firing.remove("failing");
    world.run(5);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 2);
    world.run(6);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 0);
}
