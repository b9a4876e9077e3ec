//! What backup notifications contain, and how their incidents end.

use super::*;
use crate::engine::NotifyStatus;
use crate::engine::tests::sim::{Answer, labels};
use crate::engine::tests::simulation::notifier::Downtime;

/// tocsin has paged for `a` at 2:00, and it is 3:00.
fn paged() -> World {
    let mut world = site(1);
    world.cut_off();
    world.fire("a");
    world.run(3);
    assert_eq!(world.pages(), ["2:00 a"]);
    world
}

#[test]
fn the_page_is_counted_as_delivered() {
    let world = paged();
    let balance = world.sidecar.engine.delivery().balance();
    assert_eq!((balance.accepted, balance.count(ChangeOutcome::Delivered)), (1, 1));
}

#[test]
fn a_newly_stranded_alert_waits_for_group_interval_after_the_last_notification() {
    let mut world = paged();
    world.fire("b");
    world.run(8);
    assert_eq!(world.pages(), ["7:00 a b"]);
    world.repair_links();
    world.alertmanagers[0].rejects.insert("c", 400);
    world.run(11);
    world.fire("c");
    world.run(20);
    assert_eq!(world.pages(), ["13:00 a b c"]);
}

#[test]
fn covered_alerts_stay_out_of_an_open_incident() {
    let mut world = paged();
    world.repair_links();
    world.fire("b");
    world.run(10);
    world.resolve("a");
    world.run(20);
    world.resolve("b");
    world.run(30);
    assert_eq!(world.pages(), ["12:00 -a"]);
}

#[test]
fn retries_stop_when_an_alertmanager_accepts_the_alert() {
    let mut world = site(1);
    world.sidecar.answers.insert("team".to_owned(), Answer::Retry);
    world.cut_off();
    world.fire("a");
    world.run(3);
    assert_ne!(world.sidecar.attempts, 0);
    world.repair_links();
    world.reconnect();
    world.sidecar.answers.clear();
    world.run(20);
    assert_eq!(world.pages(), NOTHING);
    // Nothing shows that the receiver has recovered, so its failure ends only after an hour.
    for (later, is_failing) in [(0, true), (1, false)] {
        let now = world.sidecar.now + std::time::Duration::from_hours(later);
        world.sidecar.engine.expire_failures(now, |_| false);
        let mut counts = world.sidecar.engine.delivery().counts().integrations.values();
        assert_eq!(counts.any(|counts| counts.failure_streak.is_some()), is_failing);
    }
}

#[test]
fn the_end_of_a_silence_does_not_page_for_a_covered_alert() {
    let mut world = paged();
    world.fire("b");
    world.run(8);
    world.repair_links();
    world.copy_silence("a", 20 * MINUTE);
    world.resolve("b");
    world.run(40);
    assert_eq!(world.pages(), ["7:00 a b", "12:00 -b"]);
}

#[test]
#[ignore = "slow"]
fn the_log_entry_outlives_a_long_silence_and_expires_after_the_resolve() {
    let mut world = paged();
    world.copy_silence("a", 24 * 60 * MINUTE);
    world.run(9 * 60);
    assert_eq!(world.sidecar.engine.delivery().nflog().len(), 1);
    world.resolve("a");
    world.run(18 * 60);
    assert_eq!(world.pages(), ["542:00 -a"]);
    assert!(world.sidecar.engine.delivery().nflog().is_empty());
}

#[test]
fn an_incident_is_resolved_under_the_key_that_opened_it() {
    for next_key in [US_KEY, ALERTMANAGER_KEY] {
        let mut world = paged();
        if next_key == US_KEY {
            world.sidecar.name = "us".into();
            world.start();
        } else {
            world.sidecar.apply(upstream());
        }
        world.run(5);
        world.resolve("a");
        world.run(20);
        assert_eq!(keys(&world), [next_key, next_key, EU_KEY]);
        assert!(world.sidecar.sent[2].notification.backup);
        assert_eq!(world.pages(), ["3:00 a", "8:00 -a", "10:00 -a"]);
    }
}

/// The Alertmanager uses the key without a backup label too.
#[test]
fn an_incident_under_a_shared_key_stays_open_while_anything_fires_in_it() {
    let mut world = site(1);
    world.sidecar.apply(upstream());
    world.fire("a");
    world.run(1);
    world.start();
    world.fire("b");
    world.resolve("a");
    world.run(30);
    world.resolve("b");
    world.run(40);
    assert_eq!(keys(&world), [ALERTMANAGER_KEY; 2]);
    assert_eq!(world.pages(), ["0:30 a", "31:00 -a"]);
}

#[test]
fn a_peer_resolves_what_a_dead_peer_has_paged_even_under_a_silence() {
    let mut world = pair(["cluster", "cluster"]);
    world.cluster();
    world.alertmanagers[0].conditions[0] = Some(Condition::Blocked(Response::Status(503)));
    world.fire("a");
    world.run(3);
    assert_eq!(world.pages(), ["2:00 a"]);
    world.sidecar.go_down(Downtime::Kill);
    world.copy_silence("a", 60 * MINUTE);
    world.resolve("a");
    world.run(20);
    assert_eq!(transcript(world.sidecar_at(1)), ["5:45 -a"]);
}

#[test]
fn a_wait_for_peers_starts_over_when_the_backup_starts() {
    let mut world = pair(["cluster", "cluster"]);
    world.cluster();
    world.fire("a");
    // The second peer's wait runs from 5:30 to 5:45. It finds the Alertmanager down at 5:40, the
    // first at 5:50.
    world.run_to_second(3 * MINUTE + 40);
    world.alertmanagers[0].conditions[1] = Some(Condition::Blocked(Response::Status(503)));
    world.run_to_second(3 * MINUTE + 50);
    world.kill_alertmanagers();
    world.run(10);
    assert_eq!(world.pages(), ["5:50 a"]);
    assert_eq!(transcript(world.sidecar_at(1)), NOTHING);
}

#[test]
fn groups_with_their_own_tocsin_label_keep_separate_keys() {
    let mut world = World::with(&upstream(), 0, |it| it.backup = plan(vec![root(&["tocsin"])]));
    world.sidecar.fire(&[("name", "a"), ("tocsin", "x")]);
    world.sidecar.advance(secs(2 * MINUTE));
    let expected = labels(&[("exported_tocsin", "x"), ("tocsin", "fallback:eu")]);
    assert_eq!(world.sidecar.sent[0].notification.group_labels, expected);
}

#[test]
fn the_live_view_tells_stranded_alerts_from_covered_ones() {
    let mut world = site(1);
    world.alertmanagers[0].rejects.insert("a", 400);
    world.fire("a");
    world.fire("b");
    world.run(3);
    let live = world.sidecar.engine.live(world.sidecar.now);
    let group = &live.groups[0];
    let statuses = live.members(group).flat_map(|(alert, member)| group.statuses(alert, member));
    let reminder =
        NotifyStatus::Notified { at: Some(START + secs(120)), next: Some(START + secs(720)) };
    assert_eq!(
        statuses.map(|(_, status)| status).collect::<Vec<_>>(),
        [reminder, NotifyStatus::Forwarded]
    );
}
