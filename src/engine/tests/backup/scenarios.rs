//! Outages from start to end: what the Alertmanager sends, and what tocsin sends. Unless a test
//! says otherwise, the outage starts at 10:00.

use super::*;
use crate::engine::tests::sim::{Answer, labels};
use crate::engine::tests::stages::silence;
use crate::engine::tests::world::{ENTRY, alert, labels_of};

const OUTAGE: u64 = 10 * MINUTE;

/// The Alertmanager has paged for `a`, and it is 10:00.
fn paged(mut world: World) -> World {
    world.fire("a");
    world.run_to_second(OUTAGE);
    assert_eq!(open_incidents(&world), [ALERTMANAGER_KEY].into());
    world
}

fn restart_alertmanager_at(world: &mut World, second: u64) {
    world.run_to_second(second);
    world.restart_alertmanagers();
    world.reconnect();
}

#[test]
fn s01_short_outages_and_rolling_restarts_cause_nothing() {
    let mut world = site(1);
    world.fire("a");
    world.run_to_second(OUTAGE);
    world.cut_off();
    world.fire("b");
    world.run_to_second(OUTAGE + 105);
    world.repair_links();
    world.run(30);
    assert_eq!(world.pages(), NOTHING);

    let mut world = site(2);
    world.fire("a");
    for index in 0..2 {
        world.alertmanagers[index].started_at = None;
        world.wait(5 * MINUTE);
        world.move_alertmanager(index);
        world.wait(MINUTE);
    }
    world.resolve("a");
    world.run(30);
    assert_eq!(world.pages(), NOTHING);
    assert_eq!(world.sidecar.engine.delivery().balance().pending, 0);
    assert!(world.sidecar.engine.delivery().dispatcher().is_empty());
}

#[test]
#[ignore = "slow"]
fn s02_a_paged_alert_is_paged_again_and_gets_one_reminder() {
    let mut world = paged(site(1));
    world.kill_alertmanagers();
    world.run(3 * 60);
    let notification = &world.sidecar.sent[0].notification;
    assert!(notification.backup);
    assert_eq!(notification.group_labels, labels(&[("tocsin", "fallback:eu")]));
    assert_eq!(notification.alerts[0].labels, labels_of("a"));
    assert_eq!(keys(&world), [EU_KEY; 2]);
    assert_eq!(world.pages(), ["12:00 a", "22:00 a"]);
    world.run(5 * 60);
    assert_eq!(world.pages(), ["267:00 a"], "repeat_interval applies while it is stranded");
}

#[test]
fn s03_an_alert_that_starts_during_the_outage_waits_only_for_group_wait() {
    let mut world = site(1);
    world.run_to_second(OUTAGE);
    world.kill_alertmanagers();
    world.run(15);
    world.fire("b");
    restart_alertmanager_at(&mut world, 19 * MINUTE + 40);
    world.run(25);
    assert_eq!(world.pages(), ["15:30 b"]);
    assert_eq!(transcript(&mut world.alertmanagers[0].sim), ["20:10 b"]);
}

#[test]
fn s04_an_alert_that_was_accepted_and_never_notified_is_paged() {
    let mut world = site(1);
    world.answer("team", Answer::Refuse);
    world.fire("a");
    world.run_to_second(OUTAGE);
    // The rule engine's silence must not hide the outage either.
    world.firing.clear();
    world.kill_alertmanagers();
    world.run(13);
    assert_eq!(transcript(&mut world.alertmanagers[0].sim), NOTHING);
    assert_eq!(world.pages(), ["12:00 a"]);
}

#[test]
fn s05_a_cut_off_alertmanager_cannot_close_the_backup_incident() {
    let mut world = paged(site(1));
    world.cut_off();
    world.run(25);
    assert_eq!(open_incidents(&world), [EU_KEY].into());
    world.wait(10);
    world.repair_links();
    world.reconnect();
    world.run(30);
    assert_eq!(transcript(&mut world.alertmanagers[0].sim), ["0:30 a", "15:30 -a", "25:10 a"]);
    assert_eq!(world.pages(), ["12:00 a", "22:00 a"]);
}

#[test]
fn s06_an_alert_that_resolves_during_the_backup_is_resolved_by_both() {
    let mut world = paged(site(1));
    world.kill_alertmanagers();
    world.run(13);
    world.resolve("a");
    restart_alertmanager_at(&mut world, 19 * MINUTE + 40);
    world.run(30);
    assert_eq!(world.pages(), ["12:00 a", "17:00 -a"]);
    assert_eq!(transcript(&mut world.alertmanagers[0].sim), ["0:30 a", "22:10 -a"]);
}

#[test]
fn s07_an_alert_that_resolves_before_the_backup_is_left_to_the_alertmanager() {
    let mut world = paged(site(1));
    world.kill_alertmanagers();
    world.run(11);
    world.resolve("a");
    restart_alertmanager_at(&mut world, 19 * MINUTE + 40);
    world.run(30);
    assert_eq!(world.pages(), NOTHING);
    assert_eq!(transcript(&mut world.alertmanagers[0].sim), ["0:30 a", "22:10 -a"]);
}

/// Twelve hours are longer than a log entry lives without repeats.
#[test]
#[ignore = "slow"]
fn s08_after_the_outage_tocsin_sends_no_repeats_but_the_resolve() {
    let mut world = paged(site(1));
    world.kill_alertmanagers();
    restart_alertmanager_at(&mut world, 15 * MINUTE);
    world.run(12 * 60);
    assert_eq!(world.sidecar.engine.delivery().nflog().len(), 1);
    world.resolve("a");
    world.run(13 * 60);
    assert_eq!(open_incidents(&world), BTreeSet::new());
    assert_eq!(world.pages(), ["12:00 a", "722:00 -a"]);
    assert_eq!(
        transcript(&mut world.alertmanagers[0].sim).len(),
        4,
        "a page, two repeats and the resolve"
    );
}

#[test]
#[ignore = "slow"]
fn s09_a_flapping_link_pages_once_and_each_long_outage_reminds_once() {
    let mut world = site(1);
    world.fire("a");
    for (from, until) in [(10, 13), (14, 18), (19, 25), (30, 60), (70, 100)] {
        world.run(from);
        world.cut_off();
        world.run(until);
        world.repair_links();
    }
    world.run(120);
    assert_eq!(world.pages(), ["12:00 a", "42:00 a", "82:00 a"]);
}

#[test]
fn s10_a_site_resolves_only_its_own_incident() {
    let mut world = pair(["eu", "us"]);
    for (sidecar, name) in world.sidecars().zip(["a", "b"]) {
        let alerts = vec![alert(name, "", (START, START + secs(3600)), START)];
        sidecar.handle(Input::Alerts { alerts, path: None });
    }
    world.run_to_second(OUTAGE);
    world.kill_alertmanagers();
    world.run(13);
    assert_eq!(open_incidents(&world), [ALERTMANAGER_KEY, EU_KEY, US_KEY].into());
    let alerts = vec![alert("a", "", (START, world.now()), world.now())];
    world.sidecar.handle(Input::Alerts { alerts, path: None });
    world.run(20);
    assert_eq!(open_incidents(&world), [ALERTMANAGER_KEY, US_KEY].into());
}

#[test]
fn s11_only_the_alert_that_no_alertmanager_takes_is_paged() {
    let mut rejecting = site(1);
    rejecting.alertmanagers[0].rejects.insert("a", 400);

    let mut split = site(1);
    split.entry_rules = [(ENTRY, dropping("b")), ([2; 16], dropping("a"))].into();
    split.kill_alertmanagers();
    split.add_entry(&upstream());
    for mut world in [rejecting, split] {
        world.fire("a");
        world.fire("b");
        world.run(5);
        assert_eq!(world.pages(), ["2:00 a"]);
        assert_eq!(world.sidecar.engine.delivery().stranded(), 1);
    }
}

#[test]
fn s12_a_pair_of_sidecars() {
    let outage = |names: [&str; 2], is_clustered: bool| {
        let mut world = paged(pair(names));
        if is_clustered {
            world.cluster();
        }
        world.kill_alertmanagers();
        world.run(20);
        let pages: usize = world.sidecars().map(|it| it.sent.len()).sum();
        (pages, open_incidents(&world).len() - 1)
    };
    assert_eq!(outage(["cluster", "cluster"], true), (1, 1));
    assert_eq!(outage(["eu", "eu"], false), (2, 1));
    assert_eq!(outage(["eu", "us"], false), (2, 2));
}

#[test]
fn s13_a_restart_or_reload_during_the_outage_notifies_only_changes() {
    let mut world = site(1);
    world.fire("a");
    world.run_to_second(OUTAGE);
    world.cut_off();
    world.run(13);
    world.restart_sidecar(30);
    world.run(14);
    world.relabel = dropping("c");
    world.start();
    world.run(15);
    assert_eq!(world.pages(), ["12:00 a"]);
    world.fire("b");
    world.restart_sidecar(30);
    world.run(20);
    assert_eq!(world.pages(), ["17:00 a b"]);
}

#[test]
#[ignore = "slow"]
fn s14_the_alertmanagers_silences_apply() {
    let mut world = site(1);
    world.copy_silence("a", 60 * MINUTE);
    world.fire("a");
    world.run_to_second(OUTAGE);
    world.cut_off();
    world.run_to_second(60 * MINUTE - 5);
    assert_eq!(world.pages(), NOTHING);
    world.run(65);
    assert_eq!(world.pages(), ["62:00 a"]);
}

/// The daemon's tests show that the Alertmanager ends up with one copy of the silence.
#[test]
#[ignore = "slow"]
fn s15_a_silence_from_either_peer_stops_repeats_but_not_the_resolve() {
    let mut world = paged(pair(["cluster", "cluster"]));
    world.cluster();
    world.kill_alertmanagers();
    world.run(13);
    let silence = Box::new(silence(&["name=a"], 24 * 3600));
    let handled = world.sidecar_at(1).handle(Input::SilenceSet { silence, new_id: "id".into() });
    assert_eq!(handled.silence.unwrap().map(drop), Ok(()));
    world.run(6 * 60);
    world.resolve("a");
    world.run(7 * 60);
    assert_eq!(world.pages(), ["12:00 a", "362:00 -a"]);
    assert_eq!(transcript(world.sidecar_at(1)), NOTHING);
}

#[test]
fn s16_the_fallback_on_alert_strands_all_alerts() {
    let mut world = site(1);
    world.flags.backup.fallback_on = selectors("name=failing");
    world.relabel = dropping("dropped");
    world.start();
    world.fire("a");
    world.fire("dropped");
    world.run_to_second(OUTAGE);
    world.fire("failing");
    world.run(12);
    assert_eq!(world.pages(), ["10:00 a failing"]);
    world.resolve("failing");
    world.fire("b");
    world.run(60);
    assert_eq!(world.pages(), ["15:00 a -failing"]);

    world.fire("failing");
    world.firing.remove("failing");
    world.run(63);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 3);
    world.run(64);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 0, "the alert has timed out");
}
