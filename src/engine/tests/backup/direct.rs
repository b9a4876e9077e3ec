//! A sidecar beside a Prometheus that also sends to the Alertmanagers itself. Each scenario has an
//! alert from that Prometheus, and most have one from a script, for which tocsin is the only path.
//! These scenarios state the result of each poll themselves.

use std::time::Duration;

use super::*;
use crate::engine::tests::sim::sent;
use crate::engine::tests::world::{PROMETHEUS, alert};
use crate::engine::{DeliveryInput, DirectPath};
use crate::model::Alert;

const BOTH: &[&str] = &["rule", "script"];

/// Prometheus lists this many Alertmanagers, and the backup has a group for each alert.
fn beside_prometheus(replicas: u32) -> World {
    let mut world = World::with(&upstream(), replicas, |_| ());
    world.sidecar.handle(Input::PolledSender { name: Some(PROMETHEUS.into()) });
    let listed = world.destinations().into_iter().map(|it| it.url).collect();
    let sender = Some(PROMETHEUS.into());
    poll(&mut world, |it| {
        *it = DirectPath { sender, is_ready: true, listed, has_list: true, ..it.clone() }
    });
    world
}

fn beside_vmalert() -> World {
    let mut world = beside_prometheus(1);
    poll(&mut world, |path| path.has_list = false);
    poll(&mut world, |path| path.listed.clear());
    world
}

/// The Alertmanager has accepted `rule`, is down from 30s on, and misses `new`.
fn miss_a_firing(mut world: World) -> World {
    push(&mut world, &["rule"]);
    world.run_to_second(30);
    world.kill_alertmanagers();
    push(&mut world, &["rule", "new"]);
    world.run_to_second(90);
    world
}

fn poll(world: &mut World, change: impl FnOnce(&mut DirectPath)) {
    let mut path = Box::new(world.sidecar.engine.delivery().direct.clone());
    change(&mut path);
    world.sidecar.handle(Input::Delivery(DeliveryInput::DirectPath(path)));
}

/// Prometheus lists a second Alertmanager, and tocsin finds those from the index `first` on.
fn list_second(world: &mut World, first: usize) {
    if world.alertmanagers.len() == 1 {
        world.alertmanagers.push(Alertmanager::new(upstream(), 1, world.now()));
    }
    let all = world.destinations();
    poll(world, |path| path.listed.extend([all[1].url.clone()]));
    world.discover(&all[first..]);
}

/// Prometheus's counters show no error, and a delivery at this second.
fn lock_out(world: &mut World, delivered_at: Option<u64>) {
    world.cut_off();
    let (url, at) = (world.destinations().remove(0).url, delivered_at.map(|it| START + secs(it)));
    poll(world, |path| path.unreachable = [(url, at)].into());
}

fn restart(world: &mut World, index: usize) {
    let now = world.now();
    let alertmanager = &mut world.alertmanagers[index];
    alertmanager.restart(now);
    // It may have started in this very second.
    alertmanager.started_at = Some(now + Duration::from_millis(1));
    alertmanager.accepted.clear();
    world.reconnect();
}

/// Alerts are valid for 4m, and `-a` is a resolve.
fn push(world: &mut World, names: &[&str]) {
    let now = world.now();
    // Beside Prometheus, the script links to the same host. vmalert has a custom link.
    let has_list = world.sidecar.engine.delivery().direct.has_list;
    let (path, job) = if has_list { ("graph", "http://prometheus/jobs/1") } else { ("vmui", "") };
    let link = format!("{PROMETHEUS}/{path}");
    let pushed = |name: &&str| match name.strip_prefix('-') {
        Some(name) => alert(name, &link, (now, now), now),
        None if *name == "script" => alert(name, job, (now, now + secs(240)), now),
        None => alert(name, &link, (now, now + secs(240)), now),
    };
    world.push(names.iter().map(pushed).collect());
}

/// What an Alertmanager has received from tocsin since its startup.
fn received(world: &World, index: usize) -> Vec<String> {
    let name = |it: &Alert| {
        format!("{}{}", if it.is_resolved_at(it.updated_at) { "-" } else { "" }, it.name())
    };
    world.alertmanagers[index].accepted.iter().flat_map(|(.., alerts)| alerts).map(name).collect()
}

#[test]
fn a_restarted_alertmanager_gets_only_what_prometheus_does_not_send_to_it() {
    for (is_listed, refill) in [(true, &["script"][..]), (false, BOTH)] {
        let mut world = beside_prometheus(1);
        poll(&mut world, |path| path.listed.retain(|_| is_listed));
        poll(&mut world, |path| path.is_only_path = !is_listed);
        push(&mut world, BOTH);
        world.run_to_second(30);
        restart(&mut world, 0);
        assert_eq!(received(&world, 0), refill);
    }
}

#[test]
fn missed_pushes_of_prometheus_are_skipped_and_page_no_one() {
    let mut world = beside_prometheus(1);
    world.without_late_delivery();
    push(&mut world, BOTH);
    world.run_to_second(60);
    world.kill_alertmanagers();
    push(&mut world, &["rule", "script", "new"]);
    world.run_to_second(90);
    restart(&mut world, 0);
    world.run_to_second(600);
    assert_eq!(received(&world, 0), ["script"]);
    assert_eq!(world.sidecar.take_sent(), []);
}

#[test]
fn a_missed_firing_comes_with_its_next_push_and_precedes_the_resolves() {
    for mut world in [beside_prometheus(1), beside_vmalert()] {
        push(&mut world, &["ended"]);
        let mut world = miss_a_firing(world);
        push(&mut world, &["-ended"]);
        restart(&mut world, 0);
        push(&mut world, &["rule", "later"]);
        world.run_to_second(240);
        world.kill_sidecar();
        assert_eq!(received(&world, 0), ["rule", "later"]);
        push(&mut world, &["rule", "new", "later"]);
        world.run_to_second(250);
        // It had not been flushed, so it is late.
        assert_eq!(received(&world, 0)[2..], ["rule", "new", "later", "ended"]);
        assert_eq!(world.sidecar.take_sent(), []);
    }
}

#[test]
fn the_push_that_reveals_a_restart_is_forwarded() {
    let mut world = beside_prometheus(1);
    world.run_to_second(30);
    let now = world.now();
    world.alertmanagers[0].restart(now);
    push(&mut world, &["new"]);
    assert_eq!(received(&world, 0), ["new"]);
}

#[test]
fn a_skipped_firing_pages_the_backup_if_alertmanager_never_accepts_it() {
    let mut world = miss_a_firing(beside_prometheus(1));
    for second in [150, 200, 260] {
        restart(&mut world, 0);
        world.kill_alertmanagers();
        push(&mut world, &["new"]);
        world.run_to_second(second);
    }
    assert_eq!(world.sidecar.take_sent(), [sent(210, &["new"])]);
}

#[test]
fn the_alerts_of_vmalert_are_not_replayed_but_page_in_any_outage() {
    let mut world = beside_vmalert();
    push(&mut world, BOTH);
    restart(&mut world, 0);
    assert_eq!(received(&world, 0), ["script"]);
    world.kill_alertmanagers();
    poll(&mut world, |path| path.is_ready = false);
    world.run_to_second(180);
    assert!(world.sidecar.take_sent().contains(&sent(120, &["rule"])));
}

#[test]
fn a_firing_that_a_peer_has_accepted_waits_for_its_resend() {
    let mut world = beside_prometheus(2);
    world.alertmanagers[1].started_at = None;
    push(&mut world, BOTH);
    world.run_to_second(30);
    restart(&mut world, 1);
    world.run_to_second(60);
    assert_eq!(world.sidecar.engine.ledger().balance().pending, 0);
    push(&mut world, &["rule"]);
    assert_eq!(received(&world, 1), ["script", "rule"]);
}

#[test]
#[ignore = "slow"]
fn a_missed_resolve_waits_for_the_resends_or_for_15_minutes() {
    for is_resent in [true, false] {
        let mut world = beside_prometheus(1);
        world.without_late_delivery();
        push(&mut world, &["rule", "ended"]);
        world.run_to_second(30);
        world.kill_alertmanagers();
        push(&mut world, &["-ended"]);
        restart(&mut world, 0);
        world.run_to_second(600);
        assert_eq!(received(&world, 0), NOTHING);
        if is_resent {
            push(&mut world, &["rule"]);
            world.run_to_second(620);
            assert_eq!(received(&world, 0), ["rule", "-ended"]);
        } else {
            world.run_to_second(930);
            assert_eq!(received(&world, 0), ["-ended"]);
        }
    }
}

#[test]
fn an_alert_that_a_new_alertmanager_lacks_is_not_stranded() {
    let mut world = beside_prometheus(1);
    world.without_late_delivery();
    push(&mut world, BOTH);
    list_second(&mut world, 0);
    list_second(&mut world, 1);
    world.run_to_second(600);
    assert_eq!(received(&world, 1), ["script"]);
    assert_eq!(world.sidecar.take_sent(), []);
}

#[test]
fn an_accepted_alert_waits_while_prometheus_starts_and_for_its_new_list() {
    for (has_moved, pages) in [(true, vec![]), (false, vec![sent(300, &["rule"])])] {
        let mut world = beside_prometheus(1);
        push(&mut world, BOTH);
        world.kill_alertmanagers();
        poll(&mut world, |path| path.is_ready = false);
        world.run_to_second(180);
        assert_eq!(world.sidecar.take_sent(), [sent(120, &["script"])]);
        poll(&mut world, |path| path.is_ready = true);
        world.run_to_second(190);
        push(&mut world, &["rule"]);
        world.run_to_second(200);
        if has_moved {
            list_second(&mut world, 1);
        }
        world.run_to_second(310);
        assert_eq!(world.sidecar.take_sent(), pages);
    }
}

#[test]
fn a_restored_alert_that_expired_while_prometheus_started_also_waits_for_the_new_list() {
    for (has_moved, pages) in [(true, vec![]), (false, vec![sent(420, &["rule"])])] {
        let mut world = beside_prometheus(1);
        (world.flags.backup.confirm, world.read_phase) = (true, u64::MAX);
        world.start();
        push(&mut world, &["rule"]);
        world.run_to_second(60);
        world.kill_alertmanagers();
        world.kill_sidecar();
        poll(&mut world, |path| path.is_ready = false);
        world.run_to_second(300);
        poll(&mut world, |path| path.is_ready = true);
        push(&mut world, &["rule"]);
        world.run_to_second(340);
        if has_moved {
            list_second(&mut world, 1);
        }
        world.run_to_second(430);
        assert_eq!(world.sidecar.take_sent(), pages);
    }
}

#[test]
fn an_alert_that_no_one_has_accepted_pages_although_prometheus_is_not_ready() {
    let mut world = beside_prometheus(1);
    world.kill_alertmanagers();
    push(&mut world, &["rule"]);
    poll(&mut world, |path| path.is_ready = false);
    world.run_to_second(180);
    assert_eq!(world.sidecar.take_sent(), [sent(120, &["rule"])]);
}

#[test]
fn a_lockout_pages_only_for_the_script_until_prometheus_fails_too() {
    let mut world = beside_prometheus(1);
    lock_out(&mut world, None);
    push(&mut world, BOTH);
    world.run_to_second(10);
    lock_out(&mut world, Some(10));
    world.run_to_second(150);
    world.kill_sidecar();
    lock_out(&mut world, None);
    push(&mut world, BOTH);
    world.run_to_second(200);
    poll(&mut world, |path| path.unreachable.clear());
    world.run_to_second(210);
    assert_eq!(world.sidecar.take_sent(), [sent(120, &["script"]), sent(200, &["rule"])]);
}

#[test]
fn a_delivery_from_before_the_push_spares_an_alert_for_2_minutes_at_most() {
    let mut world = beside_prometheus(1);
    lock_out(&mut world, Some(0));
    world.run_to_second(300);
    push(&mut world, &["rule"]);
    world.run_to_second(450);
    assert_eq!(world.sidecar.take_sent(), [sent(420, &["rule"])]);
}

#[test]
fn after_a_lockout_a_delivered_alert_has_2_minutes_to_be_accepted() {
    for (is_accepted, paged_at) in [(true, None), (false, Some(320))] {
        let mut world = beside_prometheus(1);
        lock_out(&mut world, None);
        push(&mut world, &["rule"]);
        world.run_to_second(10);
        lock_out(&mut world, Some(10));
        world.run_to_second(150);
        push(&mut world, &["rule"]);

        // Only the probes are accepted at first.
        world.alertmanagers[0].rejects.insert("rule", 500);
        world.repair_links();
        world.run_to_second(200);
        poll(&mut world, |path| path.unreachable.clear());
        world.run_to_second(230);
        if is_accepted {
            world.alertmanagers[0].rejects.clear();
        }
        world.run_to_second(330);
        let pages = Vec::from_iter(paged_at.map(|at| sent(at, &["rule"])));
        assert_eq!(world.sidecar.take_sent(), pages);
    }
}
