//! Short outages, moving Alertmanagers and restarts repeat no page, and lose none.

use super::outages::{fire_all, numbered, paged, protected, unread, usual, withheld};
use crate::engine::Withheld;
use crate::engine::tests::sim::{Answer, START, secs};
use crate::engine::tests::world::{MINUTE, NOTHING, World};

fn with_grace() -> World {
    let mut world = unread(&usual());
    world.flags.alerts.timeout_grace = Some(secs(15 * MINUTE));
    world.start();
    world.run(1);
    world
}

/// What the Alertmanagers have sent about an alert, in order.
fn sent_upstream(world: &World, name: &str) -> Vec<String> {
    let mut sent: Vec<_> = world.alertmanagers.iter().flat_map(|it| &it.sim.sent).collect();
    sent.sort_by_key(|sent| sent.at);
    let names = sent.into_iter().flat_map(|sent| sent.names());
    names.filter(|listed| listed.trim_start_matches('-') == name).collect()
}

#[test]
fn a_short_outage_pages_only_for_the_new_alert() {
    let mut world = protected(&usual());
    fire_all(&mut world, &numbered("page", 50));
    world.run(5);
    world.kill_alertmanagers();
    world.fire("page-new");
    world.run(8);
    let until = Some(START + secs(10 * MINUTE));
    assert_eq!(withheld(&world, "page7"), Some(Withheld::AlreadyPaged { until }));
    world.restart_alertmanagers();
    world.run(30);
    assert_eq!(world.pages(), ["7:00 page-new"]);
}

#[test]
fn a_long_outage_pages_again_when_alertmanager_would_close_the_incident() {
    for (mut world, pages) in [
        (protected(&usual()), ["10:00 page", "15:00 page"]),
        (with_grace(), ["25:00 page", "30:00 page"]),
    ] {
        world.fire("page");
        world.run(5);
        world.cut_off();
        world.run(65);
        let resolves = world.alertmanagers.iter().flat_map(|it| &it.sim.sent);
        let resolved_at = resolves.filter(|sent| sent.names() == ["-page"]).map(|sent| sent.at);
        assert!(resolved_at.max().unwrap() < world.sidecar.sent.last().unwrap().at);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn restarts_during_an_outage_do_not_postpone_the_second_page() {
    let mut world = protected(&usual());
    world.fire("page");
    world.run(5);
    world.cut_off();
    for minute in 7..15 {
        world.run(minute);
        world.kill_sidecar();
    }
    assert_eq!(world.pages(), ["10:00 page"]);
}

#[test]
fn a_resend_from_before_a_restart_repeats_no_page_once_the_alertmanagers_are_back() {
    let mut world = with_grace();
    world.fire("page");
    world.run(5);
    world.cut_off();
    world.run(10);
    world.firing.clear();
    world.step();
    world.kill_sidecar();
    world.run(12);
    world.repair_links();
    world.run(40);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_page_does_not_count_after_alertmanager_has_timed_the_alert_out() {
    let mut world = protected(&usual());
    world.fire("page");
    world.run(5);
    world.firing.clear();
    world.kill_sidecar();
    world.run(8);
    world.cut_off();
    world.run(15);
    world.fire("page");
    world.run(17);
    assert_eq!(world.pages(), ["15:30 page"]);
}

#[test]
fn an_upgrade_does_not_page_the_backup() {
    for restarts_tocsin in [true, false] {
        let mut world = with_grace();
        fire_all(&mut world, &["page", "page-ended", "source", "page-target"]);
        world.fire_elsewhere("page-ended");
        world.run(5);
        let mut firing = std::mem::take(&mut world.firing);
        if restarts_tocsin {
            world.kill_sidecar();
        }
        world.run(6);
        world.resolve_elsewhere("page-ended");
        firing.remove("page-ended");
        // The resolve is logged at 6:30, after the last regular read.
        (0..8).for_each(|_| world.step());
        world.move_alertmanager(0);
        world.run(8);
        world.move_alertmanager(1);
        world.run(13);
        world.firing = firing;
        world.run(40);
        assert_eq!(world.pages(), NOTHING);
        // Like a plain forwarder, tocsin refills a new Alertmanager with what has the grace.
        assert_eq!(sent_upstream(&world, "page-ended"), ["page-ended", "-page-ended"].repeat(2));
    }
}

#[test]
fn an_alert_that_returns_after_an_upgrade_gets_time_to_be_accepted() {
    for resolves in [true, false] {
        let mut world = with_grace();
        world.answer("team", Answer::Never);
        world.fire("page");
        world.firing.clear();
        world.run(6);
        world.kill_sidecar();
        // The new addresses appear before the old ones expire, so they inherit nothing.
        let mut all = world.destinations();
        for (index, alertmanager) in world.alertmanagers.iter_mut().enumerate() {
            alertmanager.destination.url = format!("http://new{index}/api/v2/alerts").into();
            all.push(alertmanager.destination.clone());
        }
        world.discover(&all);
        world.discover(&all[2..]);
        world.run(12);
        let (labels, now) = ([("alertname", "page"), ("name", "page")], world.sidecar.now);
        if resolves {
            // It is not forwarded, as when tocsin holds it for a new Alertmanager.
            world.sidecar.push(&labels, START, now);
        }
        world.sidecar.push(&labels, now, now + secs(4 * MINUTE));
        let backup = world.sidecar.engine.delivery().needs.as_ref().unwrap();
        assert_eq!(backup.needing_backup().len(), 0, "resolves: {resolves}");
    }
}

#[test]
fn nothing_is_stranded_while_prometheus_starts_and_its_alertmanagers_move() {
    let mut world = with_grace();
    world.silence("page-silenced", 3600);
    fire_all(&mut world, &["page", "page-silenced"]);
    world.run(5);
    let firing = std::mem::take(&mut world.firing);
    world.cut_off();
    world.run(8);
    assert_eq!(withheld(&world, "page"), Some(Withheld::AlreadyPaged { until: None }));
    assert!(matches!(withheld(&world, "page-silenced"), Some(Withheld::WasMuted { .. })));
    world.run(9);
    fire_all(&mut world, &Vec::from_iter(firing.into_keys()));
    (0..3).for_each(|_| world.step());
    (0..2).for_each(|index| world.move_alertmanager(index));
    world.run(40);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn an_alert_that_was_muted_waits_for_a_push_or_for_15_minutes() {
    let mut world = protected(&usual());
    world.silence("page", 6 * MINUTE);
    world.silence("page-once", 6 * MINUTE);
    world.fire("page");
    world.fire_once("page-once");
    world.run(5);
    world.kill_alertmanagers();
    world.run(12);
    assert_eq!(world.pages(), ["8:00 page"]);
    world.run(21);
    world.pages();
    world.run(23);
    assert_eq!(world.pages(), ["22:00 page-once"]);
}

#[test]
fn an_alert_that_is_pushed_once_pages_if_its_alertmanager_dies_before_notifying() {
    let mut world = protected(&usual());
    world.fire("page");
    world.firing.clear();
    world.kill_alertmanagers();
    world.run(4);
    assert_eq!(world.pages(), ["3:00 page"]);
}

#[test]
fn an_alert_that_only_the_grace_keeps_firing_is_not_paged() {
    let mut world = with_grace();
    world.answer("team", Answer::Never);
    world.fire("page");
    world.firing.clear();
    world.run(4);
    world.kill_alertmanagers();
    world.run(10);
    assert_eq!(withheld(&world, "page"), Some(Withheld::Ended));
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_new_firing_pages_although_tocsin_restarts_before_and_after_it() {
    for times_out in [false, true] {
        let mut world = protected(&usual());
        world.fire("page");
        world.run(5);
        world.silence("page", 30 * MINUTE);
        if times_out {
            world.firing.clear();
        } else {
            world.resolve("page");
        }
        world.run(60);
        world.kill_sidecar();
        world.run(125);
        world.fire("page");
        world.run(127);
        world.kill_sidecar();
        world.run(140);
        assert_eq!(sent_upstream(&world, "page"), ["page"]);
        assert_eq!(paged(&mut world), ["page"]);
    }
}

#[test]
fn a_short_pause_does_not_hide_a_long_one() {
    let mut world = protected(&usual());
    world.fire("page");
    world.run(5);
    world.silence("page", 45 * MINUTE);
    world.resolve("page");
    world.run(30);
    world.fire("page");
    world.run(40);
    world.resolve("page");
    world.run(42);
    world.kill_sidecar();
    world.run(46);
    world.fire("page");
    world.run(60);
    assert_eq!(sent_upstream(&world, "page"), ["page"]);
    assert_eq!(paged(&mut world), ["page"]);
}

#[test]
fn a_firing_between_two_reads_does_not_hide_a_long_pause() {
    let mut world = protected(&usual());
    world.fire("page");
    world.run(5);
    world.silence("page", 30 * MINUTE);
    world.resolve("page");
    world.run(17);
    world.fire("page");
    world.step();
    world.resolve("page");
    world.run(20);
    world.fire("page");
    world.run(45);
    assert_eq!(sent_upstream(&world, "page"), ["page"]);
    assert_eq!(paged(&mut world), ["page"]);
}

#[test]
fn a_pause_begins_even_if_no_alertmanager_accepted_the_firing_before_it() {
    let mut world = protected(&usual());
    world.fire("page");
    world.run(5);
    world.kill_alertmanagers();
    world.resolve("page");
    world.step();
    world.fire("page");
    world.run(6);
    world.resolve("page");
    world.run(30);
    world.restart_alertmanagers();
    world.answer("team", Answer::Refuse);
    world.run(40);
    world.fire("page");
    world.run(50);
    assert_eq!(paged(&mut world), ["page"]);
}

#[test]
fn a_pause_is_remembered_while_the_only_log_that_lists_the_alert_is_away() {
    let mut world = protected(&usual());
    world.fire("page");
    world.run(5);
    world.silence("page", 30 * MINUTE);
    world.resolve("page");
    world.run(100);
    let old_state = world.alertmanagers[0].state();
    world.alertmanagers[0].started_at = None;
    world.alertmanagers[1].restart_with(Vec::new(), world.sidecar.now);
    world.run(105);
    world.alertmanagers[0].restart_with(old_state, world.sidecar.now);
    world.fire("page");
    world.run(120);
    assert_eq!(sent_upstream(&world, "page"), ["page"]);
    assert_eq!(paged(&mut world), ["page"]);
}

#[test]
fn an_older_log_neither_confirms_a_new_firing_nor_withdraws_a_page() {
    let mut world = protected(&usual());
    world.fire("page-again");
    world.run(3);
    let old_state = world.alertmanagers[0].state();
    world.fire("page");
    world.run(6);
    world.resolve("page-again");
    world.run(8);
    let now = world.sidecar.now;
    for alertmanager in &mut world.alertmanagers {
        alertmanager.restart_with(old_state.clone(), now);
    }
    world.answer("team", Answer::Refuse);
    world.kill_sidecar();
    world.fire("page-again");
    world.run(30);
    assert_eq!(paged(&mut world), ["page-again"]);
}
