//! Outages from start to end: what the Alertmanager sends, and what tocsin sends. Unless a test
//! says otherwise, the outage starts at 10:00.

use super::*;
use crate::engine::tests::sim::{Answer, labels, matcher};

const OUTAGE: u64 = 10 * MINUTE;

/// The Alertmanager has paged for `a`, and it is 10:00.
fn paged(names: &[&str]) -> World {
    let mut world = World::new(names);
    world.sites.iter_mut().for_each(|site| site.fire("a"));
    world.run(OUTAGE);
    assert_eq!(world.open_incidents(), [ALERTMANAGER_KEY].into());
    world
}

#[test]
fn s01_short_outages_and_rolling_restarts_cause_nothing() {
    let mut site = site();
    site.fire("a");
    site.run(OUTAGE);
    site.links[0].is_up = false;
    site.fire("b");
    site.run(OUTAGE + 105);
    site.links[0].is_up = true;
    site.run(30 * MINUTE);
    assert_eq!(site.sent(), NOTHING);

    let mut site = Site::new(fallback_plan("eu"), vec![Link::new(1, "am-0"), Link::new(1, "am-1")]);
    site.fire("a");
    for index in 0..2 {
        site.links[index].is_up = false;
        site.run(site.elapsed() + 5 * MINUTE);
        site.links[index] = Link::new(1, &format!("new-{index}"));
        site.discover();
        site.run(site.elapsed() + MINUTE);
    }
    site.resolve("a");
    site.run(30 * MINUTE);
    assert_eq!(site.sent(), NOTHING);
    assert_eq!(site.sim.engine.delivery().balance().pending, 0);
    assert!(site.sim.engine.delivery().dispatcher().is_empty());
}

#[test]
fn s02_a_paged_alert_is_paged_again_and_gets_one_reminder() {
    let mut world = paged(&["eu"]);
    world.kill_alertmanager();
    world.run(3 * 60 * MINUTE);
    let notification = &world.sites[0].sim.sent[0].notification;
    assert!(notification.fallback);
    assert_eq!(notification.group_labels, labels(&[("tocsin", "fallback:eu")]));
    assert_eq!(notification.alerts[0].labels, labels(&[("name", "a")]));
    assert_eq!(world.sites[0].keys(), [EU_KEY; 2]);
    assert_eq!(world.sites[0].sent(), ["12:00 +a", "22:00 +a"]);
    world.run(5 * 60 * MINUTE);
    assert_eq!(
        world.sites[0].sent(),
        ["267:00 +a"],
        "repeat_interval applies while it is stranded"
    );
}

#[test]
fn s03_an_alert_that_starts_during_the_outage_waits_only_for_group_wait() {
    let mut world = World::new(&["eu"]);
    world.run(OUTAGE);
    world.kill_alertmanager();
    world.run(15 * MINUTE);
    world.sites[0].fire("b");
    world.run(20 * MINUTE);
    world.revive_alertmanager();
    world.run(25 * MINUTE);
    assert_eq!(world.sites[0].sent(), ["15:30 +b"]);
    assert_eq!(world.alertmanager_sent(), ["20:10 +b"]);
}

#[test]
fn s04_an_alert_that_was_accepted_and_never_notified_is_paged() {
    let mut world = World::new(&["eu"]);
    world.alertmanager.answers.insert("team".to_owned(), Answer::Refuse);
    world.sites[0].fire("a");
    world.run(OUTAGE);
    // The rule engine's silence must not hide the outage either.
    world.sites[0].firing.clear();
    world.kill_alertmanager();
    world.run(13 * MINUTE);
    assert_eq!(world.alertmanager_sent(), NOTHING);
    assert_eq!(world.sites[0].sent(), ["12:00 +a"]);
}

#[test]
fn s05_a_cut_off_alertmanager_cannot_close_the_fallback_incident() {
    let mut world = paged(&["eu"]);
    world.set_links(false);
    world.run(25 * MINUTE);
    assert_eq!(world.open_incidents(), [EU_KEY].into());
    world.set_links(true);
    world.run(30 * MINUTE);
    assert_eq!(world.alertmanager_sent(), ["0:30 +a", "15:30 -a", "25:10 +a"]);
    assert_eq!(world.sites[0].sent(), ["12:00 +a", "22:00 +a"]);
}

#[test]
fn s06_an_alert_that_resolves_during_the_fallback_is_resolved_by_both() {
    let mut world = paged(&["eu"]);
    world.kill_alertmanager();
    world.run(13 * MINUTE);
    world.sites[0].resolve("a");
    world.run(20 * MINUTE);
    world.revive_alertmanager();
    world.run(30 * MINUTE);
    assert_eq!(world.sites[0].sent(), ["12:00 +a", "17:00 -a"]);
    assert_eq!(world.alertmanager_sent(), ["0:30 +a", "20:10 -a"]);
}

#[test]
fn s07_an_alert_that_resolves_before_the_fallback_is_left_to_the_alertmanager() {
    let mut world = paged(&["eu"]);
    world.kill_alertmanager();
    world.run(11 * MINUTE);
    world.sites[0].resolve("a");
    world.run(20 * MINUTE);
    world.revive_alertmanager();
    world.run(30 * MINUTE);
    assert_eq!(world.sites[0].sent(), NOTHING);
    assert_eq!(world.alertmanager_sent(), ["0:30 +a", "20:10 -a"]);
}

/// Twelve hours are longer than a log entry lives without repeats.
#[test]
fn s08_after_the_outage_tocsin_sends_no_repeats_but_the_resolve() {
    let mut world = paged(&["eu"]);
    world.kill_alertmanager();
    world.run(15 * MINUTE);
    world.revive_alertmanager();
    world.run(12 * 60 * MINUTE);
    assert_eq!(world.sites[0].sim.engine.delivery().nflog().len(), 1);
    world.sites[0].resolve("a");
    world.run(13 * 60 * MINUTE);
    assert_eq!(world.open_incidents(), BTreeSet::new());
    assert_eq!(world.sites[0].sent(), ["12:00 +a", "722:00 -a"]);
    assert_eq!(world.alertmanager_sent().len(), 4, "a page, two repeats and the resolve");
}

#[test]
fn s09_a_flapping_link_pages_once_and_each_long_outage_reminds_once() {
    let mut site = site();
    site.fire("a");
    for (from, until) in [(10, 13), (14, 18), (19, 25), (30, 60), (70, 100)] {
        site.run(from * MINUTE);
        site.links[0].is_up = false;
        site.run(until * MINUTE);
        site.links[0].is_up = true;
    }
    site.run(120 * MINUTE);
    assert_eq!(site.sent(), ["12:00 +a", "42:00 +a", "82:00 +a"]);
}

#[test]
fn s10_a_site_resolves_only_its_own_incident() {
    let mut world = World::new(&["eu", "us"]);
    world.sites[0].fire("a");
    world.sites[1].fire("b");
    world.run(OUTAGE);
    world.kill_alertmanager();
    world.run(13 * MINUTE);
    assert_eq!(world.open_incidents(), [ALERTMANAGER_KEY, EU_KEY, US_KEY].into());
    world.sites[0].resolve("a");
    world.run(20 * MINUTE);
    assert_eq!(world.open_incidents(), [ALERTMANAGER_KEY, US_KEY].into());
}

#[test]
fn s11_only_the_alert_that_no_alertmanager_takes_is_paged() {
    let mut rejecting = site();
    rejecting.links[0].rejects = vec!["a"];

    let entries = vec![entry_dropping(1, "b"), entry_dropping(2, "a")];
    let links = vec![
        Link { is_up: false, drops: vec!["b"], ..Link::new(1, "dead") },
        Link { drops: vec!["a"], ..Link::new(2, "alive") },
    ];
    for mut site in [rejecting, Site::new(PlanDefinition { entries, ..fallback_plan("eu") }, links)]
    {
        site.fire("a");
        site.fire("b");
        site.run(5 * MINUTE);
        assert_eq!(site.sent(), ["2:00 +a"]);
        assert_eq!(site.sim.engine.delivery().stranded(), 1);
    }
}

#[test]
fn s12_a_pair_of_sidecars() {
    let outage = |names: &[&str], is_clustered: bool| {
        let mut world = paged(names);
        if is_clustered {
            world.cluster();
        }
        world.kill_alertmanager();
        world.run(20 * MINUTE);
        let pages: usize = world.sites.iter().map(|site| site.sim.sent.len()).sum();
        (pages, world.open_incidents().len() - 1)
    };
    assert_eq!(outage(&["cluster", "cluster"], true), (1, 1));
    assert_eq!(outage(&["eu", "eu"], false), (2, 1));
    assert_eq!(outage(&["eu", "us"], false), (2, 2));
}

#[test]
fn s13_a_restart_or_reload_during_the_outage_notifies_only_changes() {
    let mut site = site();
    site.fire("a");
    site.run(OUTAGE);
    site.links[0].is_up = false;
    site.run(13 * MINUTE);
    site.restart(30);
    site.run(14 * MINUTE);
    site.sim.apply(PlanDefinition { entries: vec![entry_dropping(1, "c")], ..fallback_plan("eu") });
    site.run(15 * MINUTE);
    assert_eq!(site.sent(), ["12:00 +a"]);
    site.fire("b");
    site.restart(30);
    site.run(20 * MINUTE);
    assert_eq!(site.sent(), ["17:00 +a +b"]);
}

#[test]
fn s14_the_alertmanagers_silences_apply() {
    let mut site = site();
    site.copy_silence("a", 60 * MINUTE);
    site.fire("a");
    site.run(OUTAGE);
    site.links[0].is_up = false;
    site.run(60 * MINUTE - 5);
    assert_eq!(site.sent(), NOTHING);
    site.run(65 * MINUTE);
    assert_eq!(site.sent(), ["62:00 +a"]);
}

/// The daemon's tests show that the Alertmanager ends up with one copy of the silence.
#[test]
fn s15_a_silence_from_either_peer_stops_repeats_but_not_the_resolve() {
    let set_silence = |site: &mut Site| {
        let event = Event::SilenceSet {
            silence: Box::new(silence(&["name=a"], 24 * 3600)),
            new_id: "id".into(),
        };
        site.sim.handle(event).silence.unwrap().map(drop)
    };
    let mut world = paged(&["cluster", "cluster"]);
    world.cluster();
    world.kill_alertmanager();
    world.run(13 * MINUTE);
    assert_eq!(set_silence(&mut world.sites[1]), Ok(()));
    world.run(6 * 60 * MINUTE);
    world.sites.iter_mut().for_each(|site| site.resolve("a"));
    world.run(7 * 60 * MINUTE);
    assert_eq!(world.sites[0].sent(), ["12:00 +a", "362:00 -a"]);
    assert_eq!(world.sites[1].sent(), NOTHING);
}

#[test]
fn s16_the_fallback_on_alert_strands_all_alerts() {
    let mut definition = fallback_plan("eu");
    definition.options.fallback_on = vec![vec![matcher("name=failing")]];
    definition.entries = vec![entry_dropping(1, "dropped")];
    let mut site =
        Site::new(definition, vec![Link { drops: vec!["dropped"], ..Link::new(1, "am") }]);
    site.fire("a");
    site.fire("dropped");
    site.run(OUTAGE);
    site.fire("failing");
    site.run(12 * MINUTE);
    assert_eq!(site.sent(), ["10:00 +a +failing"]);
    site.resolve("failing");
    site.fire("b");
    site.run(60 * MINUTE);
    assert_eq!(site.sent(), ["15:00 +a -failing"]);

    site.fire("failing");
    site.firing.remove("failing");
    site.run(63 * MINUTE);
    assert_eq!(site.sim.engine.delivery().stranded(), 3);
    site.run(64 * MINUTE);
    assert_eq!(site.sim.engine.delivery().stranded(), 0, "the alert has timed out");
}
