//! When a pager counts as failing, with the notification log and without it.

use serde_json::json;

use super::must_page::{route, routing};
use super::site::{SETUPS, Setup, assert_paged_within, config, pages_for, site, sites, warnings};
use super::storms::push_storm;
use crate::confirm::{Series, SeriesCounts};
use crate::engine::tests::sim::{Answer, START, root, secs};
use crate::engine::tests::world::{Link, MINUTE, NOTHING, Views, World, labels_of};
use crate::engine::{DeliveryInput, Input};
use crate::model::{IntegrationId, LogEntry, LogKey, NotifiedBy, Timestamp};

/// The integration tests assert the same of real Alertmanagers.
#[test]
fn the_models_counters_move_as_alertmanagers_do() {
    // Whether a request has succeeded, whether one has failed, and how many flushes gave up.
    for (answer, during_flush, after_flush) in [
        (Answer::Ok, (true, false, 0), (true, false, 0)),
        (Answer::Refuse, (false, true, 1), (false, true, 2)),
        (Answer::Retry, (false, true, 0), (false, true, 1)),
        (Answer::Never, (false, false, 0), (false, true, 1)),
    ] {
        let mut world = site(Setup::Counters, &config("slack"), answer);
        world.fire("a");
        for (minute, expected) in [(5, during_flush), (6, after_flush)] {
            world.run(minute);
            let series = world.alertmanagers[0].counters().series;
            let SeriesCounts { notifications, requests, failed_requests, given_up } =
                &series[&Series { kind: "webhook".into(), receiver: None }];
            let given_up: u64 = given_up.values().sum();
            assert_eq!((requests > failed_requests, *failed_requests > 0, given_up), expected);

            let unfinished = notifications - (requests - failed_requests) - given_up;
            assert_eq!(unfinished, u64::from(matches!(answer, Answer::Retry | Answer::Never)));
        }
    }
}

#[test]
#[ignore = "slow"]
fn only_the_first_alert_has_to_show_that_the_pager_fails() {
    for (answer, first) in [(Answer::Refuse, 90), (Answer::Retry, 210), (Answer::Never, 390)] {
        for mut world in sites(answer) {
            world.silence("c", 20 * MINUTE + 10);
            world.fire("a");
            world.fire("c");
            assert_paged_within(&mut world, "a", first);
            assert_eq!(warnings(&world), ["team"]);
            world.fire("b");
            assert_paged_within(&mut world, "b", 90);
            world.run(20);
            assert_paged_within(&mut world, "c", 10 + 90);
            assert!(world.reasons().iter().all(|it| it.contains("has not notified team")));
        }
    }
}

#[test]
fn a_pager_that_recovers_within_a_minute_is_not_failing() {
    for mut world in sites(Answer::Retry) {
        world.fire("a");
        world.wait(90);
        world.answer("team", Answer::Ok);
        world.fire("b");
        world.run(20);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec![]));
    }
}

#[test]
#[ignore = "slow"]
fn a_failed_resolve_or_a_failing_chat_only_warns() {
    for mut world in sites(Answer::Ok) {
        world.answer("chat", Answer::Refuse);
        ["a", "b", "noise"].into_iter().for_each(|name| world.fire(name));
        world.run(14);
        assert_eq!(warnings(&world), ["slack"]);
        world.answer("chat", Answer::Ok);
        world.answer("team", Answer::Refuse);
        world.resolve("b");
        world.run(20);
        world.kill_sidecar();
        world.run(40);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec!["team".into()]));
    }
}

#[test]
#[ignore = "slow"]
fn a_pager_is_failing_until_it_delivers_even_after_a_restart() {
    for mut world in sites(Answer::Refuse) {
        world.fire("a");
        world.run(2);
        world.resolve("a");
        world.run(10);
        world.answer("team", Answer::Ok);
        world.kill_sidecar();
        world.run(60);
        assert_eq!(world.pages().len(), 2);
        assert_eq!(world.confirmer.health().failing[0].reason.as_deref(), Some("clientError"));
        world.fire("apart");
        world.run(80);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec![]));
    }
}

#[test]
fn without_the_log_an_overdue_alert_may_have_been_delivered_after_a_repair() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    let is_uncertain = |world: &World| {
        let facts = world.sidecar.engine.live(world.sidecar.now).alerts[0].facts.clone();
        world.confirmer.states().of(&labels_of("a"))[0].may_have_arrived(facts.as_deref())
    };
    world.fire("a");
    world.run(2);
    assert!(world.is_overdue("a") && !is_uncertain(&world));
    world.answer("team", Answer::Ok);
    world.run(7);
    assert!(world.is_overdue("a") && is_uncertain(&world));
}

#[test]
fn a_log_entry_without_alerts_does_not_repair_a_pager() {
    for (resolved, still_failing) in [(&[][..], 1), (&[7], 0)] {
        let mut world = site(Setup::Log, &config("slack"), Answer::Refuse);
        world.fire("a");
        world.run(2);
        assert_eq!(warnings(&world), ["team"]);

        let integration =
            IntegrationId { receiver: "team".into(), kind: "webhook".into(), index: 0 };
        let key = LogKey { group_key: "{}/{name=\"apart\"}:{}".into(), integration };
        let entry = LogEntry {
            timestamp: world.sidecar.now,
            expires_at: Timestamp::MAX,
            firing: [].into(),
            resolved: resolved.into(),
            receiver_data: None,
            by: NotifiedBy::Peer,
            peer: None,
        };
        world.alertmanagers[0].sim.handle(Input::Delivery(DeliveryInput::PeerEntry { key, entry }));
        world.run(4);
        assert_eq!(world.confirmer.health().failing.len(), still_failing);
    }
}

#[test]
fn a_pager_that_leaves_the_configuration_is_not_failing() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Refuse);
    world.fire("a");
    world.run(2);
    assert_eq!(warnings(&world), ["team"]);
    world.reload(&routing("null", vec![]));
    world.run(3);
    assert_eq!(warnings(&world), NOTHING);
}

#[test]
fn one_replica_that_cannot_reach_the_pager_is_no_failure() {
    for is_port_blocked in [false, true] {
        let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
        world.alertmanagers[0].sim.answers.insert("team".to_owned(), Answer::Refuse);
        if is_port_blocked {
            world.alertmanagers.iter_mut().for_each(|it| it.broken = [Link::ClusterPort].into());
            world.start();
        }
        world.fire("a");
        world.run(2);
        world.fire("b");
        world.run(20);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec![]));
    }
}

#[test]
fn a_delivery_right_after_a_timeout_ends_every_warning() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Never);
    world.fire("a");
    world.run(8);
    assert_eq!(world.confirmer.health().failing.len(), 1);
    world.answer("team", Answer::Ok);
    world.run(14);
    let health = world.confirmer.health();
    assert!(health.failing.is_empty() && health.failing_series.is_empty(), "{health:?}");
}

#[test]
fn a_replica_is_named_while_it_alone_fails() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
    for (alert, answers, named) in [
        ("a", [Answer::Refuse, Answer::Ok], 1),
        ("b", [Answer::Refuse, Answer::Refuse], 0),
        ("c", [Answer::Ok, Answer::Ok], 0),
        ("d", [Answer::Refuse, Answer::Ok], 1),
        ("e", [Answer::Ok, Answer::Ok], 0),
    ] {
        for (alertmanager, answer) in world.alertmanagers.iter_mut().zip(answers) {
            alertmanager.sim.answers.insert("team".to_owned(), answer);
        }
        world.fire(alert);
        world.wait(600);
        assert_eq!(world.confirmer.health().failing_replicas.len(), named, "{alert}");
    }
}

#[test]
fn another_receivers_failures_page_only_if_nothing_tells_the_two_apart() {
    for (setup, names_receivers, pages) in
        [(Setup::Log, false, 0), (Setup::Counters, true, 0), (Setup::Counters, false, 2)]
    {
        let mut world = site(setup, &config("webhook"), Answer::Ok);
        world.alertmanagers[0].names_receivers = names_receivers;
        world.answer("chat", Answer::Refuse);
        world.fire("noise");
        world.fire("a");
        world.run(2);
        world.fire("b");
        world.run(30);
        assert!(world.reasons().iter().all(|it| it.contains("may not have notified team")));
        assert_eq!(world.sidecar.engine.delivery().stranded(), pages);
        assert_eq!(world.confirmer.health().sharing.len(), pages / 2);
        world.answer("chat", Answer::Ok);
        world.run(39);
        assert_eq!(world.sidecar.engine.delivery().stranded(), 0);
        assert_eq!(world.pages().len(), pages);
    }
}

#[test]
#[ignore = "slow"]
fn a_pager_that_works_through_its_rate_limit_is_not_failing() {
    let mut definition = config("slack");
    definition.routes[0] = root(&["number"]);
    let groups = crate::seeds::count(500) as usize;
    for setup in SETUPS {
        let mut world = site(setup, &definition, Answer::Retry);
        push_storm(&mut world, "Many", "many", 0..groups);
        for minute in 1..4 {
            world.run(minute);
            // A group whose flush meets the open limit gets through.
            world.alertmanagers[0].sim.fire(&[("number", &format!("lucky{minute}"))]);
            world.wait(25);
            world.answer("team", Answer::Ok);
            world.step();
            world.answer("team", Answer::Retry);
        }
        assert!(world.alertmanagers[0].sim.sent.len() < groups);
        world.answer("team", Answer::Ok);
        world.run(9);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec![]));
    }
}

#[test]
fn a_request_that_a_reload_interrupts_is_no_failure() {
    for (setup, state) in [(Setup::Log, "confirmed"), (Setup::Counters, "no failure seen")] {
        let mut world = site(setup, &config("slack"), Answer::Ok);
        world.alertmanagers.iter_mut().for_each(|it| it.sim.latency = secs(30));
        world.fire("a");
        world.wait(50);
        world.reload(&config("slack"));
        for alertmanager in &world.alertmanagers {
            assert!(alertmanager.counters().series.values().any(|it| it.failed_requests == 1));
        }
        world.run(20);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec![]));
        assert!(world.states("a")[0].starts_with(state));
    }
}

#[test]
fn a_reload_before_an_alert_does_not_excuse_its_failure() {
    for mut world in sites(Answer::Refuse) {
        world.reload(&config("slack"));
        world.step();
        world.fire("a");
        assert_paged_within(&mut world, "a", 90);
    }
}

#[test]
fn the_page_that_a_repaired_route_causes_ends_the_backup() {
    for (answer, is_overdue) in [(Answer::Ok, false), (Answer::Refuse, true)] {
        let mut world = site(Setup::Counters, &routing("chat", vec![]), answer);
        world.set_pagers(".*/webhook");
        world.confirm();
        world.answer("chat", Answer::Refuse);
        world.fire("a");
        world.wait(190);
        world.reload(&routing("team", vec![]));
        world.run(8);
        assert!(world.is_overdue("a"));
        world.run(14);
        assert_eq!(world.is_overdue("a"), is_overdue);
    }
}

#[test]
fn constant_reloads_do_not_hide_a_broken_pager() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    world.fire("a");
    while world.elapsed() < 6 * MINUTE {
        world.reload(&config("slack"));
        world.step();
    }
    assert_eq!(pages_for(&world, "a"), 1);
}

#[test]
fn failures_from_before_the_first_read_do_not_count() {
    for mut world in sites(Answer::Refuse) {
        world.fire_elsewhere("b");
        world.run(1);
        world.answer("team", Answer::Ok);
        world.start_without_data();
        world.fire("a");
        world.run(20);
        assert_eq!((world.pages(), warnings(&world)), (vec![], vec![]));
    }
}

#[test]
fn an_old_alert_is_paged_once_the_counters_become_readable() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    world.alertmanagers[0].has_metrics = false;
    world.start();
    world.fire("a");
    world.run(21);
    world.alertmanagers[0].has_metrics = true;
    assert_paged_within(&mut world, "a", 6 * MINUTE);
}

#[test]
fn a_failure_during_a_silence_does_not_count_after_it() {
    let mut world = site(Setup::Counters, &config("webhook"), Answer::Ok);
    world.silence("a", 8 * MINUTE);
    world.fire("a");
    world.run(2);
    world.answer("chat", Answer::Refuse);
    world.fire("noise");
    world.run(3);
    world.answer("chat", Answer::Ok);
    world.run(20);
    assert_eq!((world.states("a"), world.pages()), (vec!["no failure seen".into()], vec![]));
}

#[test]
fn a_new_replica_without_a_log_does_not_repair_a_pager() {
    let mut world = site(Setup::Log, &config("webhook"), Answer::Refuse);
    world.fire("a");
    world.run(2);
    world.fire("noise");
    world.move_alertmanager(1);
    world.alertmanagers[1].broken.insert(Link::ClusterPort);
    world.run(3);
    assert_eq!(warnings(&world), ["team"]);
}

#[test]
fn a_watchdog_of_the_same_type_does_not_hide_a_broken_pager() {
    let mut definition = config("webhook");
    definition.routes[1].group_interval = Some(secs(MINUTE));
    definition.routes[1].repeat_interval = Some(secs(50));
    for (setup, limit) in [(Setup::Log, 90), (Setup::Counters, 510)] {
        let mut world = site(setup, &definition, Answer::Refuse);
        world.fire("Watchdog");
        world.run(3);
        world.fire("a");
        assert_paged_within(&mut world, "a", limit);
        assert!(world.confirmer.last_pages().is_empty());
    }
}

#[test]
#[ignore = "slow"]
fn a_sidecar_that_keeps_crashing_pages_once() {
    for (setup, chat) in SETUPS.into_iter().flat_map(|it| [(it, "slack"), (it, "webhook")]) {
        let mut world = site(setup, &config(chat), Answer::Refuse);
        world.fire("a");
        for minute in (1..40).step_by(5) {
            world.run(minute);
            world.kill_sidecar();
            world.confirm();
        }
        assert_eq!(pages_for(&world, "a"), 1);
        assert!(world.sidecar.sent[0].at <= START + secs(17 * MINUTE));
    }
}

#[test]
fn another_groups_delivery_does_not_excuse_a_later_failure() {
    for mut world in sites(Answer::Ok) {
        world.fire("a");
        world.run(1);
        world.fire("b");
        world.fire("apart");
        world.run(3);
        world.answer("team", Answer::Refuse);
        let limit = if world.alertmanagers[0].is_clustered { 510 } else { 690 };
        assert_paged_within(&mut world, "b", limit - 2 * MINUTE);
    }
}

#[test]
fn without_the_log_a_short_outage_repeats_no_page_that_had_a_success() {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Ok);
    world.fire("a");
    world.run(20);
    world.kill_sidecar();
    world.run(22);
    world.alertmanagers[0].started_at = None;
    world.fire("b");
    world.run(25);
    assert_eq!(world.pages(), ["24:00 b"]);
}

#[test]
fn a_restart_does_not_blame_the_pager_that_works() {
    let mut definition = config("slack");
    definition.routes[1].continues = true;
    definition.routes.push(route("name=noise", "team"));
    let mut world = site(Setup::Counters, &definition, Answer::Refuse);
    world.set_pagers(".*/.*");
    world.confirm();
    world.fire("noise");
    world.run(3);
    world.kill_sidecar();
    world.run(20);
    assert_eq!(world.states("noise"), ["no failure seen", "overdue"]);
    world.answer("team", Answer::Ok);
    world.run(30);
    assert!(!world.is_overdue("noise"));
}

#[test]
fn an_earlier_firings_page_confirms_nothing_while_its_pager_fails() {
    for (answer, pages) in [(Answer::Ok, 0), (Answer::Refuse, 1)] {
        let mut world = site(Setup::Log, &config("slack"), Answer::Ok);
        world.fire("a");
        world.fire("standing");
        world.run(2);

        // The log keeps the first page, and another group shows whether the pager works.
        world.answer("team", answer);
        world.resolve("a");
        world.run(3);
        world.fire("a");
        world.fire("apart");
        world.run(12);
        assert_eq!(pages_for(&world, "a"), pages, "{:?} {:?}", world.states("a"), warnings(&world));
        assert_eq!(pages_for(&world, "standing"), 0, "its own page still counts");
    }
}

#[test]
fn the_report_has_the_pagers_outage_and_how_late_it_paged() {
    let mut world = site(Setup::Log, &config("slack"), Answer::Refuse);
    world.has_backup = false;
    world.start_without_data();
    let mut views = Views::attach(&mut world);
    world.fire("a");
    world.run(8);
    world.answer("team", Answer::Ok);
    world.run(13);

    let report = views.report(&mut world);
    let [from, until] = [30, 10 * MINUTE + 30].map(|it| (START + secs(it)).to_rfc3339_millis());
    let outage = json!({ "pager": "team (webhook)", "since": from, "until": until, "firings": 1 });
    assert_eq!(report["pagerOutages"], json!([outage]));
    let answer = &report["shouldHavePaged"][0]["answer"];
    assert_eq!(answer["name"], "Paged 10m late", "{report:#}");
    assert_eq!(views.explain(&mut world, "a", None)["verdict"]["answer"], *answer);
}
