//! A polled Prometheus, which also pushes to the Alertmanager itself.

use super::site::{Setup, config, site};
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::{Link, MINUTE, NOTHING, Views, World, transcript};

fn polled() -> World {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.poll_prometheus();
    world
}

fn pager(world: &mut World) -> Vec<String> {
    transcript(&mut world.alertmanagers[0].sim)
}

#[test]
fn a_page_arrives_while_only_prometheus_or_only_tocsin_is_blocked() {
    for link in [Link::Direct, Link::Push] {
        let mut world = polled();
        world.alertmanagers[0].broken.insert(link);
        world.fire("a");
        world.run(10);
        assert_eq!(pager(&mut world), ["0:30 a"]);
        assert_eq!(world.pages(), NOTHING);
    }
}

#[test]
fn an_hourly_rule_that_fires_during_a_restart_pages_after_it() {
    let mut world = polled();
    world.prometheus.intervals.insert("a", 60 * MINUTE);
    world.kill_alertmanagers();
    world.fire("a");
    world.wait(100);
    world.restart_alertmanagers();
    world.run(3);
    assert_eq!(pager(&mut world).len(), 1);
    assert_eq!(world.pages(), NOTHING);
}

/// tocsin's copy could overtake the alert's inhibitor.
#[test]
fn a_rule_that_runs_every_five_minutes_is_left_to_prometheus_after_a_restart() {
    let mut world = polled();
    world.prometheus.intervals.insert("a", 5 * MINUTE);
    world.kill_alertmanagers();
    world.fire("a");
    world.wait(100);
    world.restart_alertmanagers();
    world.run_to_second(6 * MINUTE);
    assert_eq!(pager(&mut world), ["5:00 a"]);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn the_page_of_an_alert_that_tocsin_left_to_prometheus_is_shown() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
    world.poll_prometheus();
    let mut views = Views::attach(&mut world);
    world.prometheus.intervals.insert("a", 5 * MINUTE);
    world.run(1);
    world.alertmanagers.iter_mut().for_each(|it| it.broken.extend([Link::Push]));
    world.restart_alertmanagers();
    world.fire("a");
    world.wait(10);
    world.repair_links();
    world.run_to_second(4 * MINUTE);

    let explained = views.explain(&mut world, "a", None);
    assert!(!explained.to_string().contains("Sent to"), "{explained}");
    assert_eq!(explained["verdict"]["pageOutcome"], "paged", "{explained}");
    assert_eq!(explained["verdict"]["notified"], true, "{explained}");
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_restart_of_100_seconds_pages_no_backup_but_a_longer_one_does() {
    for (outage, pages) in [(100, vec![]), (200, vec!["2:00 a"])] {
        let mut world = polled();
        world.kill_alertmanagers();
        world.fire("a");
        world.wait(outage);
        world.restart_alertmanagers();
        world.run(10);
        assert_eq!(pager(&mut world).len(), 1);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn a_page_arrives_after_a_restart_while_prometheus_is_blocked() {
    let mut world = polled();
    world.kill_alertmanagers();
    world.fire("a");
    world.wait(30);
    world.restart_alertmanagers();
    world.alertmanagers[0].broken.insert(Link::Direct);
    world.run(10);
    assert_eq!(pager(&mut world), ["1:30 a"]);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn without_late_delivery_a_rule_that_is_removed_during_a_restart_is_missed() {
    let mut world = polled();
    world.without_late_delivery();
    let mut views = Views::attach(&mut world);
    world.run(1);
    world.kill_alertmanagers();
    world.fire("a");
    world.wait(45);
    world.firing.clear();
    world.restart_alertmanagers();
    world.run(20);
    assert_eq!(pager(&mut world), NOTHING);
    assert_eq!(world.pages(), NOTHING);
    let explained = views.explain(&mut world, "a", None);
    assert_eq!(explained["verdict"]["pageOutcome"], "missed", "{explained}");
    assert!(!explained.to_string().contains("Sent to"), "{explained}");
}
