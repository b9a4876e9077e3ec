//! What the search does not see of events: times, texts, and the limits of the promise.

use super::site::DAY;
use super::site::{definition, ending, event, notified, resolve, restart, with_link, world};
use crate::engine::Input;
use crate::engine::tests::sim::{Answer, RULE_LINK, START, Sim, labels, secs};
use crate::engine::tests::world::{
    Link, MINUTE, NOTHING, PROMETHEUS, Views, alert, transcript, upstream,
};
use crate::model::{Alert, Destination};

#[test]
fn the_backup_gets_an_event_at_a_hanging_pager_and_its_timeout_starts_again() {
    let mut world = world(true, 1);
    world.answer("team", Answer::Never);
    world.run(1);
    world.push(vec![event(&world, "a")]);
    world.run(7);
    world.kill_sidecar();
    world.run(40);

    let [page, resolve] = &world.sidecar.sent[..] else { panic!("{:?}", world.pages()) };
    assert_eq!([page.names(), resolve.names()], [["a"], ["-a"]]);
    assert!(resolve.at >= page.at + secs(5 * MINUTE));
    let status = resolve.notification.alerts[0].annotations.get("fallback_status").unwrap();
    assert!(status.contains("only timed out"), "{status}");
}

/// The request fails only after the event's timeout, and no second one follows.
#[test]
fn a_hanging_pagers_first_failure_pages_the_backup_with_or_without_the_log() {
    for has_log in [true, false] {
        let mut world = world(true, 1);
        world.alertmanagers[0].is_clustered = has_log;
        world.answer("team", Answer::Never);
        world.run(1);
        world.push(vec![event(&world, "a")]);
        world.wait(6 * MINUTE + 45);
        assert_eq!(world.pages().len(), 1, "log: {has_log}");
    }
}

#[test]
fn an_event_inhibits_nothing_beyond_its_timeout() {
    let mut world = world(true, 1);
    world.run(1);
    world.kill_alertmanagers();
    world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
    world.push(vec![event(&world, "Maintenance")]);
    world.run(7);
    world.push(vec![event(&world, "a")]);
    world.run(20);
    world.sidecar.answers.clear();
    world.run(22);

    let mut paged = Vec::from_iter(world.sidecar.sent.iter().flat_map(|sent| sent.names()));
    paged.sort();
    assert_eq!(paged, ["Maintenance", "a"]);
}

#[test]
fn an_event_that_is_silenced_before_its_groups_next_flush_pages_no_one() {
    let mut world = world(true, 1);
    world.run(1);
    world.push(vec![event(&world, "a")]);
    world.run(2);
    let labels = labels(&[("alertname", "a"), ("name", "b")]);
    world.push(vec![Alert { labels, ..event(&world, "b") }]);
    world.run(4);
    world.copy_silence("b", 10 * MINUTE);
    world.run(25);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_switch_is_neither_replayed_nor_sent_after_its_timeout() {
    for (is_accepted, outage) in [(true, 10), (false, 7 * MINUTE)] {
        let mut world = world(false, 1);
        world.sidecar.engine.limits = world.flags.store();
        if !is_accepted {
            world.kill_alertmanagers();
        }
        world.push(vec![event(&world, "Watchdog"), event(&world, "a")]);
        world.kill_alertmanagers();
        world.wait(outage);
        world.restart_alertmanagers();
        world.wait(2 * MINUTE);

        let pages = transcript(&mut world.alertmanagers[0].sim);
        assert!(matches!(&pages[..], [only] if only.ends_with(" a")), "{pages:?}");
    }
}

#[test]
fn a_sender_of_events_is_never_silent() {
    for pushes in [2, 7, 12] {
        let mut world = world(true, 1);
        for _ in 0..pushes {
            world.push(vec![with_link(&world, "a", 2 * MINUTE)]);
            world.wait(MINUTE);
        }
        world.wait(7 * MINUTE);
        assert_eq!(world.sidecar.engine.silent_rule_engines().count(), 0, "{pushes} pushes");
    }
}

#[test]
fn the_end_of_a_scripts_alert_closes_the_backups_incident() {
    let mut world = world(true, 1);
    world.run(1);
    world.kill_alertmanagers();
    world.push(vec![with_link(&world, "a", 4 * MINUTE)]);
    world.run(8);
    assert_eq!(world.sidecar.sent.last().unwrap().names(), ["-a"]);
}

#[test]
fn a_pending_event_survives_the_correction_of_a_clock_that_was_behind() {
    let mut world = world(false, 1);
    world.kill_alertmanagers();
    world.push(vec![event(&world, "a")]);
    world.sidecar.freeze(secs(2 * DAY));
    world.reconnect();
    world.wait(3 * MINUTE);
    world.restart_alertmanagers();
    world.wait(2 * MINUTE);
    assert_eq!(world.alertmanagers[0].sim.sent[0].names(), ["a"]);
}

#[test]
fn a_pending_event_survives_a_boot_with_the_clock_ahead() {
    let mut sim = Sim::new(definition());
    let to = Destination { set: [1; 16], url: "http://am/api/v2/alerts".into() };
    sim.handle(Input::Destinations(vec![to]));
    let event = Alert { timeout: true, ..alert("a", "", (START, START + secs(300)), START) };
    sim.handle(Input::Alerts { alerts: vec![event], path: None });

    sim.freeze(secs(365 * DAY + MINUTE));
    sim.set_clock_back(secs(365 * DAY));
    sim.advance(secs(60 * MINUTE));
    assert_eq!(sim.engine.ledger().balance().pending, 1);
}

#[test]
fn an_event_waits_for_a_failing_backup_after_the_clock_is_set_back() {
    let mut world = world(true, 1);
    world.run(1);
    world.kill_alertmanagers();
    world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
    world.push(vec![event(&world, "a")]);
    world.wait(10);

    world.sidecar.set_clock_back(secs(60 * MINUTE));
    world.sidecar.advance(secs(8 * MINUTE));
    world.sidecar.answers.clear();
    world.sidecar.advance(secs(2 * MINUTE));
    assert_eq!(Vec::from_iter(world.sidecar.sent.iter().flat_map(|it| it.names())), ["a"]);
}

#[test]
fn a_clock_that_is_set_back_hides_no_missed_page() {
    for step in [0, 2 * MINUTE] {
        let mut world = world(true, 1);
        let mut views = Views::attach(&mut world);
        world.answer("team", Answer::Refuse);
        world.run_to_second(5 * MINUTE + 5);
        world.push(vec![with_link(&world, "a", DAY)]);
        world.wait(35);

        world.set_clock_back(secs(step));
        world.push(vec![ending(&world, "a", world.now())]);
        world.run(16);
        assert_eq!(world.pages(), NOTHING);
        assert_eq!(world.sidecar.pages_missed.len(), 1);
        let verdict = &views.explain(&mut world, "a", None)["verdict"];
        assert_eq!(verdict["pageOutcome"], "missed", "{step}s: {verdict:#}");
    }
}

#[test]
fn a_script_on_the_host_of_prometheus_is_resent_after_a_restart() {
    for downtime in [0, 40] {
        let mut world = world(true, 1);
        world.poll_prometheus();
        world.fire("rule");
        world.run(2);
        let generator_url = format!("{PROMETHEUS}/jenkins/job/1").into();
        world.push(vec![Alert { generator_url, ..with_link(&world, "a", 10 * MINUTE) }]);
        world.wait(10);
        world.kill_alertmanagers();
        world.wait(downtime);
        world.restart_alertmanagers();
        world.run(4);
        assert_eq!(notified(&world), ["rule", "a"], "down for {downtime}s");
    }
}

/// With a start in the past, the first would flush the group, and the others end before its next flush.
#[test]
fn events_with_only_an_end_page_together_after_an_outage() {
    let mut world = world(false, 1);
    world.reload(&upstream());
    world.kill_alertmanagers();
    let ends_at = world.now() + secs(5 * MINUTE);
    world.push(["a", "b", "c"].map(|name| ending(&world, name, ends_at)).into());
    world.run(2);
    world.restart_alertmanagers();
    world.run(4);
    assert_eq!(notified(&world), ["a b c"]);
}

/// A script that fails again gives a new start. A rule engine repeats its start, and will also
/// resend the alert after the restarts, by when tocsin's copy may be stale.
#[test]
fn a_long_alert_with_a_rules_link_is_an_event_until_it_is_resent() {
    for (starts, is_event) in [(&[0][..], true), (&[0, 2], true), (&[0, 0], false)] {
        let mut world = world(false, 1);
        for start in starts {
            let (start, now) = (START + secs(start * MINUTE), world.now());
            world.push(vec![alert("a", RULE_LINK, (start, now + secs(DAY)), now)]);
            world.wait(2 * MINUTE);
        }

        world.kill_alertmanagers();
        world.kill_sidecar();
        restart(&mut world);
        world.wait(MINUTE);
        let received = world.alertmanagers[0].sim.engine.alerts().len();
        assert_eq!(received, usize::from(is_event), "{starts:?}");
    }
}

/// Without the event, the first replica would close the group. With a full timeout, it would reopen it.
#[test]
fn a_replica_that_lacks_an_event_gets_it_until_it_times_out_at_its_peer() {
    for is_restarted in [false, true] {
        let mut world = world(false, 2);
        world.reload(&upstream());
        world.push(vec![with_link(&world, "job", DAY)]);
        world.run(2);
        world.alertmanagers[0].broken.insert(Link::Push);
        world.push(vec![event(&world, "a")]);
        let timeout = world.now() + secs(5 * MINUTE);

        world.run(3);
        world.repair_links();
        if is_restarted {
            let now = world.now();
            world.alertmanagers[0].restart(now);
        }
        world.run(4);
        world.push(vec![resolve(&world, "job")]);
        world.run(5);
        let stored = Vec::from_iter(world.alertmanagers[0].sim.engine.alerts().iter());
        let copy = stored.iter().find(|it| it.alert.name() == "a");
        assert_eq!(copy.map(|it| it.alert.ends_at), Some(timeout), "restarted: {is_restarted}");

        world.run(15);
        let all = notified(&world);
        assert!(!all.contains(&"-job".to_owned()) && all.last().unwrap().contains("-a"), "{all:?}");
    }
}
