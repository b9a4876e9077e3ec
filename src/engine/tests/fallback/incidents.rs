//! What fallback notifications contain, and how their incidents end.

use super::*;
use crate::engine::NotifyStatus;
use crate::engine::tests::sim::{Answer, labels};

/// tocsin has paged for `a` at 2:00, and it is 3:00.
fn paged() -> Site {
    let mut site = site();
    site.links[0].is_up = false;
    site.fire("a");
    site.run(3 * MINUTE);
    assert_eq!(site.sent(), ["2:00 +a"]);
    site
}

#[test]
fn the_page_is_counted_as_delivered() {
    let site = paged();
    let balance = site.sim.engine.delivery().balance();
    assert_eq!((balance.accepted, balance.count(Outcome::Delivered)), (1, 1));
}

#[test]
fn a_newly_stranded_alert_waits_for_group_interval_after_the_last_notification() {
    let mut site = paged();
    site.fire("b");
    site.run(8 * MINUTE);
    assert_eq!(site.sent(), ["7:00 +a +b"]);
    site.links[0].is_up = true;
    site.links[0].rejects = vec!["c"];
    site.run(11 * MINUTE);
    site.fire("c");
    site.run(20 * MINUTE);
    assert_eq!(site.sent(), ["13:00 +a +b +c"]);
}

#[test]
fn covered_alerts_stay_out_of_an_open_incident() {
    let mut site = paged();
    site.links[0].is_up = true;
    site.fire("b");
    site.run(10 * MINUTE);
    site.resolve("a");
    site.run(20 * MINUTE);
    site.resolve("b");
    site.run(30 * MINUTE);
    assert_eq!(site.sent(), ["12:00 -a"]);
}

#[test]
fn retries_stop_when_an_alertmanager_accepts_the_alert() {
    let mut site = site();
    site.sim.answers.insert("team".to_owned(), Answer::Retry);
    site.links[0].is_up = false;
    site.fire("a");
    site.run(3 * MINUTE);
    assert_ne!(site.sim.attempts, 0);
    site.links[0].is_up = true;
    site.forward();
    site.sim.answers.clear();
    site.run(20 * MINUTE);
    assert_eq!(site.sent(), NOTHING);
    // Nothing shows that the receiver has recovered, so its failure ends only after an hour.
    for (later, is_failing) in [(0, true), (1, false)] {
        let now = site.sim.now + std::time::Duration::from_hours(later);
        site.sim.engine.expire_failures(now, |_| false);
        let mut counts = site.sim.engine.delivery().counts().integrations.values();
        assert_eq!(counts.any(|counts| counts.failure_streak.is_some()), is_failing);
    }
}

#[test]
fn the_end_of_a_silence_does_not_page_for_a_covered_alert() {
    let mut site = paged();
    site.fire("b");
    site.run(8 * MINUTE);
    site.links[0].is_up = true;
    site.copy_silence("a", 20 * MINUTE);
    site.resolve("b");
    site.run(40 * MINUTE);
    assert_eq!(site.sent(), ["7:00 +a +b", "12:00 -b"]);
}

#[test]
fn the_log_entry_outlives_a_long_silence_and_expires_after_the_resolve() {
    let mut site = paged();
    site.copy_silence("a", 24 * 60 * MINUTE);
    site.run(9 * 60 * MINUTE);
    assert_eq!(site.sim.engine.delivery().nflog().len(), 1);
    site.resolve("a");
    site.run(18 * 60 * MINUTE);
    assert_eq!(site.sent(), ["542:00 -a"]);
    assert!(site.sim.engine.delivery().nflog().is_empty());
}

#[test]
fn an_incident_is_resolved_under_the_key_that_opened_it() {
    let always = plan(vec![root(&[])]);
    for (next, next_key) in [(fallback_plan("us"), US_KEY), (always, ALERTMANAGER_KEY)] {
        let mut site = paged();
        site.sim.apply(next);
        site.run(5 * MINUTE);
        site.resolve("a");
        site.run(20 * MINUTE);
        assert_eq!(site.keys(), [next_key, next_key, EU_KEY]);
        assert!(site.sim.sent[2].notification.fallback);
        assert_eq!(site.sent(), ["3:00 +a", "8:00 -a", "10:00 -a"]);
    }
}

/// The Alertmanager uses the key without a fallback label too.
#[test]
fn an_incident_under_a_shared_key_stays_open_while_anything_fires_in_it() {
    let mut site = Site::new(plan(vec![root(&[])]), vec![Link::new(1, "am")]);
    site.fire("a");
    site.run(MINUTE);
    site.sim.apply(fallback_plan("eu"));
    site.fire("b");
    site.resolve("a");
    site.run(30 * MINUTE);
    site.resolve("b");
    site.run(40 * MINUTE);
    assert_eq!(site.keys(), [ALERTMANAGER_KEY; 2]);
    assert_eq!(site.sent(), ["0:30 +a", "31:00 -a"]);
}

#[test]
fn a_peer_resolves_what_a_dead_peer_has_paged_even_under_a_silence() {
    let mut world = World::new(&["cluster", "cluster"]);
    world.cluster();
    world.sites[0].links[0].is_up = false;
    world.sites.iter_mut().for_each(|site| site.fire("a"));
    world.run(3 * MINUTE);
    assert_eq!(world.sites[0].sent(), ["2:00 +a"]);
    let mut survivor = world.sites.remove(1);
    survivor.copy_silence("a", 60 * MINUTE);
    survivor.resolve("a");
    survivor.run(20 * MINUTE);
    assert_eq!(survivor.sent(), ["5:45 -a"]);
}

#[test]
fn a_wait_for_peers_starts_over_when_the_fallback_starts() {
    let mut world = World::new(&["cluster", "cluster"]);
    world.cluster();
    world.sites.iter_mut().for_each(|site| site.fire("a"));
    // The second peer's wait runs from 5:30 to 5:45. It finds the Alertmanager down at 5:40, the
    // first at 5:50.
    world.run(3 * MINUTE + 40);
    world.sites[1].links[0].is_up = false;
    world.run(3 * MINUTE + 50);
    world.kill_alertmanager();
    world.run(10 * MINUTE);
    assert_eq!(world.sites[0].sent(), ["5:50 +a"]);
    assert_eq!(world.sites[1].sent(), NOTHING);
}

#[test]
fn groups_with_their_own_tocsin_label_keep_separate_keys() {
    let definition = PlanDefinition { routes: vec![root(&["tocsin"])], ..fallback_plan("eu") };
    let mut site = Site::new(definition, Vec::new());
    site.sim.fire(&[("name", "a"), ("tocsin", "x")]);
    site.sim.advance(secs(MINUTE));
    let expected = labels(&[("exported_tocsin", "x"), ("tocsin", "fallback:eu")]);
    assert_eq!(site.sim.sent[0].notification.group_labels, expected);
}

#[test]
fn the_live_view_tells_stranded_alerts_from_covered_ones() {
    let mut site = site();
    site.links[0].rejects = vec!["a"];
    site.fire("a");
    site.fire("b");
    site.run(3 * MINUTE);
    let live = site.sim.engine.live(site.sim.now);
    let group = &live.groups[0];
    let statuses = live.members(group).flat_map(|(alert, member)| group.statuses(alert, member));
    let reminder =
        NotifyStatus::Notified { at: Some(START + secs(120)), next: Some(START + secs(720)) };
    assert_eq!(
        statuses.map(|(_, status)| status).collect::<Vec<_>>(),
        [reminder, NotifyStatus::Forwarded]
    );
}
