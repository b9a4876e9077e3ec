//! What the backup is told of missed pages.

use crate::engine::persist::legacy::v9;
use crate::engine::tests::confirm::must_page::{route, routing};
use crate::engine::tests::confirm::site::{Setup, config, site};
use crate::engine::tests::sim::{Answer, START, Sent, matcher, receiver, secs};
use crate::engine::tests::stages::silence;
use crate::engine::tests::world::{MINUTE, NOTHING, World, alert, selectors};
use crate::engine::{Action, DeliveryInput, Input, RouteDefinition};
use crate::model::{ACKNOWLEDGEMENT, LabelSet, LogEntry, NotifiedBy, Timestamp};

/// The pager rejects every request. The backup has these routes, and `source` inhibits `a`.
fn broken(routes: Vec<RouteDefinition>) -> World {
    let mut world = site(Setup::Counters, &config("slack"), Answer::Refuse);
    world.backup = routing("team", routes);
    world.start();
    world
}

/// The alerts end before the backup is due.
fn miss(world: &mut World, names: &[&'static str]) {
    // The first read after a startup is only a baseline.
    world.confirm();
    names.iter().for_each(|name| world.fire(name));
    world.wait(50);
    names.iter().for_each(|name| world.resolve(name));
}

/// Acknowledges the first alert and silences the second, only in tocsin.
fn acknowledge_and_silence(world: &mut World, names: [&str; 2], until: u64) {
    let mut silences = names.map(|name| silence(&[&format!("name={name}")], until));
    silences[0].annotations.insert(ACKNOWLEDGEMENT.to_owned(), "true".to_owned());
    for (id, silence) in names.into_iter().zip(silences) {
        world.sidecar.handle(Input::SilenceSet { silence: Box::new(silence), new_id: id.into() });
    }
}

/// The minute, the receiver and the summary of each notification.
fn told(world: &World) -> Vec<String> {
    let line = |Sent { at, notification, .. }: &Sent| {
        let [alert] = &notification.alerts[..] else { panic!("{notification:?}") };
        let text = if notification.is_resolved(alert) { "resolved" } else { alert.summary() };
        let minute = at.since(START).as_secs() / MINUTE;
        format!("{minute}m {}: {text}", notification.integration.receiver)
    };
    world.sidecar.pages_missed.iter().map(line).collect()
}

#[test]
fn the_first_miss_is_told_at_once_and_the_later_ones_together() {
    let mut world = broken(Vec::new());
    miss(&mut world, &["a"]);
    world.run(8);
    miss(&mut world, &["b"]);
    world.run(12);
    miss(&mut world, &["b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m"]);
    world.run(20);
    world.kill_sidecar();
    world.run(45);
    world.kill_sidecar();
    world.run(90);

    let expected = [
        "7m team: At least 1 page was missed: a",
        "23m team: At least 13 pages were missed: b, c, d, e, f, g, h, i, j, k and 2 more",
        "72m team: resolved",
        "88m team: resolved",
    ];
    assert_eq!(told(&world), expected);
    let first = &world.sidecar.pages_missed[0].notification.alerts[0];
    let description = first.annotations.get("description").unwrap();
    assert_eq!(description, "a (name=a) fired Jan 6 12:00 UTC");
    let status = first.annotations.get("fallback_status").unwrap();
    assert!(status.ends_with("failing to notify team (webhook)"), "{status}");
    assert_eq!(first.labels.get("severity"), Some("critical"));
}

#[test]
fn it_goes_to_the_receivers_that_the_firing_would_have_reached() {
    let both = RouteDefinition { continues: true, ..route("name=b", "team") };
    let at_noon =
        RouteDefinition { mute_time_intervals: vec!["noon".into()], ..route("name=d", "team") };
    let rest = route("alertname=~.+", "null");
    let mut world = broken(vec![both, route("name=~a|b|c", "chat"), at_noon, rest]);
    world.backup.inhibit_rules[0].source_matchers = vec![matcher("name=noise")];
    world.start();

    world.fire("noise");
    miss(&mut world, &["a", "b", "c", "d", "e"]);
    world.run(8);
    assert_eq!(
        told(&world),
        ["7m chat: At least 2 pages were missed: b, c", "7m team: At least 1 page was missed: b"]
    );
}

#[test]
fn it_is_not_forwarded_inhibits_nothing_and_is_not_stranded() {
    let mut world = broken(Vec::new());
    world.backup.inhibit_rules[0].source_matchers = vec![matcher("severity=critical")];
    world.start();
    world.reload(&world.backup.clone());
    miss(&mut world, &["b"]);
    world.run(8);
    world.restart_alertmanagers();
    world.add_entry(&config("slack"));
    world.run(9);

    let engine = &world.sidecar.engine;
    assert_eq!(told(&world).len(), 1);
    assert!(engine.delivery().is_idle() && engine.paging_failures(world.now()).is_empty());
    let requests = world.alertmanagers.iter().flat_map(|it| &it.accepted);
    assert!(requests.flat_map(|(.., alerts)| alerts).all(|alert| alert.name() == "b"));

    world.kill_alertmanagers();
    world.fire("a");
    world.run(12);
    assert_eq!(world.pages().len(), 1);
}

#[test]
fn only_a_silence_that_names_it_applies() {
    for (matchers, notifications) in [
        (&["alertname=PagesMissed"][..], 0),
        (&["alertname=~Other|PagesMissed"], 0),
        (&["alertname=~.+", "name!=a"], 1),
        (&["severity=critical", "alertname!=TocsinPagesMissed"], 1),
    ] {
        let mut world = broken(Vec::new());
        let mut silence = Box::new(silence(matchers, 9 * MINUTE));
        silence.id = "off".into();
        let event = DeliveryInput::PeerSilence { silence, expires_at: Timestamp::MAX };
        world.sidecar.handle(Input::Delivery(event));

        miss(&mut world, &["a"]);
        world.run(15);
        assert_eq!(told(&world).len(), notifications, "{matchers:?}");

        miss(&mut world, &["b"]);
        world.run(25);
        assert!(told(&world)[notifications].ends_with("was missed: b"), "{matchers:?}");
    }
}

#[test]
fn only_a_route_that_names_it_applies() {
    let named = |receiver| route("alertname=PagesMissed", receiver);
    let critical = || route("severity=critical", "null");
    for (routes, receivers) in [
        (vec![named("null")], &NOTHING[..]),
        (vec![critical(), named("chat")], &["chat"]),
        (vec![critical(), RouteDefinition { parent: 1, ..named("chat") }], &["chat"]),
        (vec![route("name=b", "null"), RouteDefinition { parent: 1, ..named("chat") }], &["team"]),
        (vec![RouteDefinition { continues: true, ..named("chat") }, critical()], &["chat", "team"]),
    ] {
        let mut world = broken(routes);
        miss(&mut world, &["a"]);
        world.run(8);
        let sent = world.sidecar.pages_missed.iter();
        let mut told = Vec::from_iter(sent.map(|it| &*it.notification.integration.receiver));
        told.sort_unstable();
        assert_eq!(told, receivers);
    }
}

#[test]
fn a_late_retry_that_succeeds_is_neither_told_nor_logged() {
    for (answer, misses) in [(Answer::Ok, 0), (Answer::Retry, 1)] {
        let mut world = site(Setup::Counters, &config("slack"), Answer::Retry);
        world.alertmanagers[0].is_clustered = true;
        miss(&mut world, &["a"]);
        world.run(2);
        world.answer("team", answer);
        world.run(8);
        assert_eq!((told(&world).len(), world.sidecar.logged_misses), (misses, misses));
    }
}

#[test]
#[ignore = "slow"]
fn it_is_retried_across_restarts_for_a_day() {
    for (hours, notifications) in [(23, 2), (24, 0)] {
        let mut world = broken(Vec::new());
        world.sidecar.answers.insert("team".to_owned(), Answer::Refuse);
        miss(&mut world, &["a"]);
        world.wait(10 * MINUTE);
        world.kill_sidecar();
        world.restart_sidecar(hours * 3600);
        world.wait(MINUTE);
        world.sidecar.answers.clear();
        world.wait(75 * MINUTE);

        assert_eq!(told(&world).len(), notifications, "{:?}", told(&world));
        if let [page, resolve] = &world.sidecar.pages_missed[..] {
            assert!(resolve.at >= page.at + secs(60 * MINUTE));
        }
    }
}

#[test]
fn a_broken_integration_does_not_hold_back_the_next_one() {
    let mut world = broken(Vec::new());
    world.backup.receivers[0] = receiver("team", &[false, false]);
    world.start();
    world.sidecar.answers.insert("team/webhook/0".to_owned(), Answer::Refuse);
    miss(&mut world, &["a"]);
    world.run(8);
    miss(&mut world, &["b"]);
    world.run(25);
    assert_eq!(
        told(&world),
        ["7m team: At least 1 page was missed: a", "23m team: At least 1 page was missed: b"]
    );
}

#[test]
#[ignore = "slow"]
fn peers_that_read_at_different_times_send_each_batch_once() {
    let mut peers = [0, 35].map(|read_phase| {
        let mut world = broken(Vec::new());
        world.read_phase = read_phase;
        world.confirm();
        world
    });
    peers[1].sidecar.engine.delivery.cluster.position = 1;

    // A firing of 50s begins every 20s.
    for second in (0..25 * MINUTE).step_by(10) {
        for index in 0..2 {
            let (world, name) = (&mut peers[index], format!("a{second}"));
            let now = world.now();
            if second % 20 == 0 {
                world.push(vec![alert(&name, "", (now, now + secs(50)), now)]);
            }
            world.wait(10);
            for action in std::mem::take(&mut world.sidecar.gossip) {
                let Action::GossipEntry(key, entry) = action else { continue };
                let entry = LogEntry { by: NotifiedBy::Peer, ..entry };
                let event = DeliveryInput::PeerEntry { key, entry };
                peers[1 - index].sidecar.handle(Input::Delivery(event));
            }
        }
    }
    let all = peers.each_ref().map(told).concat();
    assert_eq!(all.len(), 2, "{all:?}");
}

#[test]
fn a_miss_from_before_the_upgrade_is_not_told() {
    for (is_upgrade, notifications) in [(false, 1), (true, 0)] {
        let mut world = broken(Vec::new());
        miss(&mut world, &["a"]);
        world.wait(2 * MINUTE);
        if is_upgrade {
            world.sidecar.records.iter_mut().for_each(|record| record[0] = v9::VERSION);
        }
        world.kill_sidecar();
        world.wait(6 * MINUTE);
        assert_eq!((told(&world).len(), world.sidecar.logged_misses), (notifications, 1));
    }
}

#[test]
fn a_firing_that_was_acknowledged_or_silenced_at_its_end_is_left_out() {
    let mut world = broken(Vec::new());
    world.confirm();
    ["a", "b", "c", "d"].into_iter().for_each(|name| world.fire(name));
    world.wait(45);
    // Only Alertmanager has this silence, and only tocsin the other two.
    world.silence("c", 2 * MINUTE);
    acknowledge_and_silence(&mut world, ["a", "b"], 2 * MINUTE);

    world.wait(20);
    ["a", "b", "c", "d"].into_iter().for_each(|name| world.resolve(name));
    world.run(8);
    assert_eq!(told(&world), ["7m team: At least 1 page was missed: d"]);
}

#[test]
fn a_misrouted_firing_is_told_with_its_route() {
    let mut world = broken(Vec::new());
    world.flags.backup.must_page = selectors("name=noise");
    world.start();
    miss(&mut world, &["noise"]);
    world.run(8);
    let annotations = &world.sidecar.pages_missed[0].notification.alerts[0].annotations;
    assert!(annotations.get("description").unwrap().contains("routed it only to chat"));
}

#[test]
fn a_later_page_to_one_receiver_does_not_stand_in_for_the_other() {
    for unpaged in ["chat", "team"] {
        let both = RouteDefinition { continues: true, ..route("name=a", "team") };
        let mut world = broken(vec![both, route("name=~a", "chat")]);
        world.sidecar.answers.insert(unpaged.to_owned(), Answer::Refuse);
        miss(&mut world, &["a"]);
        world.step();
        world.fire("a");
        world.run(4);
        world.resolve("a");
        world.sidecar.answers.clear();
        world.run(8);
        assert_eq!(told(&world), [format!("7m {unpaged}: At least 1 page was missed: a")]);
    }
}

#[test]
fn a_route_that_notifies_no_one_costs_the_other_routes_nothing() {
    let at_noon =
        RouteDefinition { mute_time_intervals: vec!["noon".into()], ..route("name=a", "team") };
    for silent in [route("name=a", "null"), at_noon] {
        for position in 0..2 {
            let mut routes = vec![route("name=~a", "chat")];
            routes.insert(position, silent.clone());
            routes[0].continues = true;

            let mut world = broken(routes);
            miss(&mut world, &["a"]);
            world.run(8);
            assert_eq!(told(&world), ["7m chat: At least 1 page was missed: a"]);
        }
    }
}

#[test]
fn a_mute_before_or_after_the_end_of_a_firing_does_not_leave_it_out() {
    // The firings end at 0:50.
    for muted in [10..30, 70..9 * MINUTE] {
        let mut world = broken(Vec::new());
        world.backup.inhibit_rules[0].source_matchers = vec![matcher("name=noise")];
        world.start();
        world.confirm();
        ["a", "b", "c"].into_iter().for_each(|name| world.fire(name));

        while world.elapsed() < 8 * MINUTE {
            match world.elapsed() {
                50 => ["a", "b", "c"].into_iter().for_each(|name| world.resolve(name)),
                second if second == muted.start => {
                    world.fire("noise");
                    acknowledge_and_silence(&mut world, ["b", "c"], muted.end);
                }
                second if second == muted.end => world.resolve("noise"),
                _ => {}
            }
            world.step();
        }
        assert_eq!(told(&world), ["7m team: At least 3 pages were missed: a, b, c"], "{muted:?}");
    }
}

#[test]
fn a_full_store_does_not_hold_it_back() {
    let mut world = broken(Vec::new());
    miss(&mut world, &["a"]);
    world.sidecar.engine.limits.max_bytes = 1;
    world.wait(7 * MINUTE);
    assert_eq!(told(&world).len(), 1);
}

#[test]
fn a_clock_that_is_set_back_delays_no_batch_and_no_resolve() {
    let mut world = broken(Vec::new());
    miss(&mut world, &["a"]);
    world.run(8);
    miss(&mut world, &["b"]);
    world.run(16);
    for (minutes, notifications) in [(10, 2), (65, 4)] {
        world.sidecar.set_clock_back(secs(3 * 3600));
        world.sidecar.advance(secs(minutes * MINUTE));
        assert_eq!(world.sidecar.pages_missed.len(), notifications);
    }
}

#[test]
fn a_missed_job_is_named_with_the_text_of_its_failure() {
    let mut world = broken(Vec::new());
    world.confirm();
    let began = world.now();
    for (summary, left) in [("It has failed", 60 * MINUTE), ("It has succeeded", 0)] {
        let mut run = alert("a", "", (began, world.now() + secs(left)), world.now());
        run.annotations = LabelSet::from_iter([("summary", summary)]);
        world.push(vec![run]);
        world.wait(50);
    }
    world.run(9);

    let told = &world.sidecar.pages_missed[0].notification.alerts[0];
    assert!(told.annotations.get("description").unwrap().ends_with("It has failed"), "{told:?}");
}
