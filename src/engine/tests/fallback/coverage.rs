//! When Alertmanagers count as down and alerts as stranded.

use super::*;
use crate::engine::DeliveryRole;
use crate::engine::tests::sim::matcher;

#[test]
fn time_adds_up_across_restarts_and_does_not_count_between_them() {
    let mut site = site();
    site.fire("a");
    site.run(10 * MINUTE);
    site.links[0].is_up = false;
    for _ in 0..2 {
        site.run(site.elapsed() + 50);
        site.restart(70);
        site.fire("a");
    }
    site.run(15 * MINUTE);
    assert_eq!(site.sent(), ["14:20 +a"]);
}

#[test]
fn the_journal_shows_how_long_tocsin_ran_while_nothing_else_happened() {
    let mut site = Site::new(fallback_plan("eu"), vec![Link::new(1, "hung")]);
    site.sim.fire(&[("name", "a")]);
    (0..100).for_each(|_| site.sim.advance(secs(1)));
    site.sim.kill();
    site.sim.advance(secs(60));
    assert_eq!(site.sent(), ["2:00 +a"]);
}

/// The Alertmanager misses the last resend before a restart, and the rule engine then pauses.
fn restarted_after_a_missed_resend() -> Site {
    let mut site = site();
    site.fire("a");
    site.run(10 * MINUTE);
    site.links[0].is_up = false;
    site.fire("a");
    site.firing.clear();
    site.restart(10);
    site
}

#[test]
fn a_resend_missed_before_a_restart_strands_only_if_the_alertmanager_is_down() {
    for (is_up, expected) in [(true, vec![]), (false, vec!["12:10 +a"])] {
        let mut site = restarted_after_a_missed_resend();
        site.links[0].is_up = is_up;
        site.run(15 * MINUTE);
        site.fire("a");
        site.run(16 * MINUTE);
        assert_eq!(site.sent(), expected);
    }
}

#[test]
fn a_resend_that_is_rejected_after_the_restart_strands_its_alert() {
    let mut site = restarted_after_a_missed_resend();
    site.links[0] = Link { rejects: vec!["a"], ..Link::new(1, "am") };
    site.run(15 * MINUTE);
    site.fire("a");
    site.run(18 * MINUTE);
    assert_eq!(site.sent(), ["17:00 +a"]);
}

#[test]
fn a_restart_does_not_cover_an_alert_that_was_never_accepted_or_is_stranded() {
    for (was_accepted, restart_at) in [(false, 2), (true, 4)] {
        let mut site = site();
        site.run(MINUTE);
        if was_accepted {
            site.fire("a");
        }
        site.links[0].rejects = vec!["a"];
        site.fire("a");
        site.firing.clear();
        site.run(restart_at * MINUTE);
        site.restart(0);
        site.run(4 * MINUTE + 30);
        assert_eq!(site.sent(), ["3:00 +a"]);
        assert_eq!(site.sim.engine.delivery().role(), DeliveryRole::Fallback);
    }
}

/// A stranded alert is about to be notified when tocsin restarts.
fn restarted_in_group_wait() -> Site {
    let mut site = site();
    site.links[0].is_up = false;
    site.run(5 * MINUTE);
    site.fire("a");
    site.sim.now = site.sim.now + secs(60);
    site.sim.kill();
    site
}

#[test]
fn after_a_startup_notifications_wait_until_each_alertmanager_was_tried() {
    for (is_up, expected) in [(true, vec![]), (false, vec!["6:05 +a"])] {
        let mut site = restarted_in_group_wait();
        site.sim.advance(secs(5));
        site.links[0].is_up = is_up;
        site.forward();
        site.run(8 * MINUTE);
        assert_eq!(site.sent(), expected);
    }
}

#[test]
fn the_wait_after_a_startup_lasts_ten_seconds_in_all() {
    let mut site = restarted_in_group_wait();
    site.sim.advance(secs(4));
    site.sim.freeze(secs(20));
    site.sim.advance(secs(60));
    assert_eq!(site.sent(), ["6:30 +a"]);
}

#[test]
fn an_entry_without_alertmanagers_is_down_after_the_same_time() {
    let mut link = Link::new(1, "am");
    link.destination.url = "".into();
    let mut site = Site::new(fallback_plan("eu"), vec![link]);
    site.run(MINUTE);
    assert_eq!(site.sim.engine.delivery().role(), DeliveryRole::Inactive);
    site.run(2 * MINUTE);
    assert_eq!(site.sim.engine.delivery().role(), DeliveryRole::Fallback);
    site.fire("a");
    site.run(5 * MINUTE);
    assert_eq!(site.sent(), ["2:30 +a"]);
}

#[test]
fn pods_that_keep_being_replaced_do_not_keep_their_entry_up() {
    let mut site = site();
    for minute in 1..=5 {
        site.links = vec![Link { is_up: false, ..Link::new(1, &format!("pod-{minute}")) }];
        site.discover();
        site.run(minute * MINUTE);
    }
    site.fire("a");
    site.run(10 * MINUTE);
    assert_eq!(site.sent(), ["5:30 +a"]);
}

#[test]
fn an_alertmanager_that_lacks_the_latest_push_does_not_cover() {
    let mut site = Site::new(fallback_plan("eu"), vec![Link::new(1, "am-0"), Link::new(1, "am-1")]);
    site.fire("a");
    site.run(5 * MINUTE);
    // It still accepts probes, but never gets the next push.
    let lagging = site.links.pop().unwrap().destination;
    site.fire("a");
    site.firing.clear();
    site.links[0].is_up = false;
    for minute in 6..=8 {
        site.sim.handle(Event::Attempted { destination: lagging.clone(), accepted: true });
        site.run(minute * MINUTE);
    }
    assert_eq!(site.sent(), ["7:00 +a"]);
}

#[test]
fn the_successor_of_the_only_alertmanager_with_an_alert_gets_the_usual_time() {
    let mut site = Site::new(fallback_plan("eu"), vec![Link::new(1, "am-0"), Link::new(1, "am-1")]);
    site.run(MINUTE);
    site.links[1].rejects = vec!["a"];
    site.fire("a");
    site.run(5 * MINUTE + 30);
    site.links.remove(0);
    site.discover();
    site.run(10 * MINUTE);
    assert_eq!(site.sent(), ["7:30 +a"]);
}

#[test]
fn a_tocsin_with_nothing_behind_it_does_not_cover() {
    let mut site = site();
    let destination = site.links.remove(0).destination;
    for state in site.sim.push(&[("name", "a")], START, START + secs(240)) {
        let (id, sequence, change) = (state.id, state.sequence, state.change);
        let outcomes = vec![ForwardOutcome { id, sequence, change, outcome: Outcome::Delivered }];
        site.sim.handle(Event::Outcomes {
            destination: destination.clone(),
            outcomes,
            notifies: false,
        });
    }
    site.run(MINUTE);
    // It accepts probes from now on, but may have lost the alert.
    site.sim.handle(Event::Attempted { destination, accepted: true });
    site.run(3 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a"]);
}

#[test]
fn an_alert_that_every_entry_drops_is_covered_although_it_never_reaches_a_queue() {
    let definition =
        PlanDefinition { entries: vec![entry_dropping(1, "b")], ..fallback_plan("eu") };
    let mut site = Site::new(definition, vec![Link { is_up: false, ..Link::new(1, "am") }]);
    site.fire("a");
    site.fire("b");
    site.run(5 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a"]);
}

#[test]
fn pushes_from_before_a_timeout_do_not_strand_an_alert_that_fires_again() {
    let mut site = site();
    site.links[0].is_up = false;
    site.fire("a");
    site.firing.clear();
    site.run(5 * MINUTE);
    site.links[0].is_up = true;
    site.run(10 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a", "7:00 -a"]);
    // The old start makes the group flush before the Alertmanager can respond.
    site.sim.push(&[("name", "a")], START, site.sim.now + secs(240));
    site.run(12 * MINUTE);
    assert_eq!(site.sent(), NOTHING);
}

#[test]
fn a_clock_that_is_set_back_moves_the_timers() {
    let mut site = site();
    site.links[0].is_up = false;
    site.run(10 * MINUTE);
    site.links[0].is_up = true;
    site.fire("a");
    site.links[0].is_up = false;
    site.run(11 * MINUTE);
    site.sim.set_clock_back(secs(10 * MINUTE));
    site.run(5 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a"]);
}

#[test]
fn a_kill_right_after_a_startup_does_not_count_the_downtime_twice() {
    let mut site = site();
    site.links[0].is_up = false;
    site.fire("a");
    site.run(MINUTE);
    site.sim.checkpoint();
    site.sim.now = site.sim.now + secs(10 * MINUTE);
    site.sim.kill();
    site.sim.kill();
    site.fire("a");
    site.run(15 * MINUTE);
    assert_eq!(site.sent(), ["12:00 +a"]);
}

#[test]
fn a_restored_trigger_that_is_resent_times_out_at_its_own_end() {
    let mut definition = fallback_plan("eu");
    definition.options.fallback_on = vec![vec![matcher("name=failing")]];
    let mut site = Site::new(definition, vec![Link::new(1, "am")]);
    site.fire("a");
    site.fire("failing");
    site.run(MINUTE);
    site.restart(10);
    site.run(2 * MINUTE);
    site.firing.remove("failing");
    site.run(5 * MINUTE);
    assert_eq!(site.sim.engine.delivery().stranded(), 2);
    site.run(6 * MINUTE);
    assert_eq!(site.sim.engine.delivery().stranded(), 0);
}
