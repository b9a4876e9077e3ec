//! The corners of the rules, what a round costs, and what reaches the history.

use super::scenarios::{failing, firing, inhibiting, muted_at_noon, to};
use crate::confirm::{ListedAlert, Question};
use crate::engine::tests::sim::{Answer, START, root, secs};
use crate::engine::tests::world::{Link, NOTHING, World, labels_of, upstream};
use crate::engine::{DeliveryInput, Input, Report, alert_hash};
use crate::model::{ConfirmationState, RelabelConfig};

#[test]
fn an_older_entry_confirms_only_until_its_repeat_is_overdue() {
    let mut world = firing(&upstream());
    world.run(60);
    world.answer("team", Answer::Refuse);
    world.start_without_data();
    world.run(5 * 60);
    assert_eq!(world.pages(), ["248:00 a"]);
}

#[test]
fn an_older_entry_stops_confirming_when_it_is_replaced() {
    let mut world = firing(&upstream());
    world.run(10);
    world.start_without_data();
    world.run(12);
    world.silence("a", 17 * 60);
    world.fire("b");
    world.run(16);
    world.answer("team", Answer::Refuse);
    world.run(40);
    assert_eq!(world.pages(), ["26:01 a"]);
}

#[test]
fn a_resolve_in_the_log_withdraws_the_confirmation() {
    let mut world = firing(&upstream());
    world.run(5);
    // Another rule engine resolves the alert just before a flush.
    (0..5).for_each(|_| world.step());
    world.alertmanagers[0].sim.resolve(&[("alertname", "a"), ("name", "a")]);
    world.step();
    world.answer("team", Answer::Refuse);
    world.run(20);
    assert_eq!(world.pages(), ["13:00 a"]);
}

#[test]
fn a_silence_between_two_reads_restarts_the_deadline() {
    let mut world = failing(&upstream());
    world.run(5);
    world.silence("a", 5 * 60 + 40);
    world.run(20);
    assert_eq!(world.pages(), ["14:00 a"]);
}

#[test]
fn a_silence_that_ends_between_startup_and_the_first_read_restarts_the_deadline() {
    let mut world = failing(&upstream());
    world.silence("a", 5 * 60 + 40);
    world.run(5);
    world.kill_sidecar();
    world.run(20);
    assert_eq!(world.pages(), ["14:00 a"]);
}

/// A tocsin lists an alert twice if its notification did not have it.
#[test]
fn an_entry_that_has_only_kept_an_alert_does_not_confirm_it() {
    let mut world = firing(&upstream());
    world.read_phase = u64::MAX;
    world.run(1);
    let (now, alertmanager) = (world.sidecar.now, &world.alertmanagers[0]);
    let mut reading = alertmanager.read().unwrap();
    let (_, entry) = &mut reading.state.as_mut().unwrap().log[0];
    entry.firing = entry.firing.repeat(2).into();
    world.confirmer.begin(now, world.sidecar.engine.forwarded(now));
    world.confirmer.read(&alertmanager.destination, Ok(reading));
    let questions = world.confirmer.apply_logs_and_ask();
    world.ask(questions);
    world.confirmer.decide();
    assert_eq!(world.states("a"), ["waiting until 7:30"]);
}

#[test]
fn a_silence_ends_the_stranding_of_an_overdue_alert() {
    let mut world = failing(&upstream());
    world.run(10);
    world.silence("a", 3600);
    world.run(11);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 0);
}

#[test]
fn an_overdue_alert_stays_so_through_failed_reads_and_reloads() {
    let mut world = failing(&upstream());
    world.answer("other", Answer::Refuse);
    world.run(10);
    world.alertmanagers[0].broken.insert(Link::ClusterPort);
    world.run(30);
    assert_eq!(world.states("a"), ["overdue"]);
    world.alertmanagers[0].broken.clear();
    world.reload(&to("other"));
    world.run(32);
    assert_eq!(world.states("a"), ["overdue"]);
    // A startup without `--delivery.confirm`.
    let changes = world.sidecar.engine.forget_overdue().unwrap();
    world.sidecar.handle(Input::Delivery(DeliveryInput::Overdue(changes)));
    assert_eq!(world.sidecar.engine.delivery().stranded(), 0);
}

#[test]
fn a_whole_deadline_without_evidence_restarts_it() {
    for (link, minutes, page) in [
        (Link::ClusterPort, 5, "8:00 a"),
        (Link::ClusterPort, 20, "29:00 a"),
        (Link::Groups, 20, "29:00 a"),
    ] {
        let mut world = failing(&upstream());
        world.run(1);
        world.alertmanagers[0].broken.insert(link);
        world.run(minutes);
        world.alertmanagers[0].broken.clear();
        world.run(40);
        assert_eq!(world.pages(), [page]);
    }
}

#[test]
fn time_intervals_are_unknown_if_the_alertmanager_does_not_report_them() {
    let mut world = firing(&muted_at_noon());
    world.alertmanagers[0].reports_time_mutes = false;
    world.run(50);
    assert!(world.states("a")[0].ends_with("upgrade it to 0.28 or later"));
    world.run(70);
    assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 60:30".into()], vec![]));
}

#[test]
fn an_alert_with_other_receivers_is_unknown_and_an_unlisted_one_is_overdue() {
    let elsewhere = ListedAlert {
        hash: alert_hash(&labels_of("a")),
        starts_at: START,
        group_starts_at: START,
        group_receiver: "elsewhere".into(),
        receivers: vec!["elsewhere".into()],
        mute: None,
    };
    for (listed, state) in [(vec![elsewhere], "unknown: Alertmanager routes"), (vec![], "overdue")]
    {
        let mut world = failing(&upstream());
        // No read has found the alert listed, as with `--alerts.per-alertname-limit`.
        world.read_phase = u64::MAX;
        world.run(7);
        let (now, alertmanager) = (START + secs(8 * 60), &world.alertmanagers[0]);
        world.confirmer.begin(now, world.sidecar.engine.forwarded(now));
        world.confirmer.read(&alertmanager.destination, alertmanager.read());
        let (to, questions) = world.confirmer.apply_logs_and_ask().pop().unwrap();
        world.confirmer.listed(&to, &questions[0], Ok(listed));
        let late = world.confirmer.decide().inputs;
        assert!(world.states("a")[0].starts_with(state), "{:?}", world.states("a"));
        // The verdict on one firing does not strand the next.
        world.resolve("a");
        world.step();
        world.fire("a");
        late.into_iter().for_each(|late| drop(world.sidecar.handle(Input::Delivery(late))));
        assert_eq!(world.sidecar.engine.delivery().stranded(), 0);
    }
}

#[test]
fn alerts_are_looked_up_with_the_labels_that_the_entry_gives_them() {
    let mut world = World::new(&upstream(), 1);
    let (target_label, replacement) = ("site".to_owned(), "eu".to_owned());
    world.relabel = vec![RelabelConfig { target_label, replacement, ..RelabelConfig::default() }];
    world.start_without_data();
    world.fire("a");
    world.run(20);
    assert_eq!(world.states("a"), ["confirmed at 0:30"]);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn muted_alerts_are_asked_about_once_per_deadline_and_silenced_ones_never() {
    let mut world = firing(&inhibiting());
    world.fire("source");
    world.silence("b", 2 * 3600);
    world.fire("b");
    world.run(60);
    assert_eq!(world.questions, vec![Question { names: ["a".into()].into() }; 8]);
}

#[test]
fn the_history_gets_each_log_entry_and_each_change_once() {
    let mut world = World::new(&upstream(), 3);
    world.read_phase = 10;
    world.fire("a");
    // This one has ended by the time its notification is read.
    (0..3).for_each(|_| world.step());
    world.fire("short");
    (0..5).for_each(|_| world.step());
    world.resolve("short");
    world.run(20);
    let names = |alerts: &[std::sync::Arc<crate::model::Alert>]| {
        alerts.iter().map(|alert| alert.name()).collect::<Vec<_>>().join(",")
    };
    let lines = world.reports.iter().map(|report| match report {
        Report::NotifiedByAlertmanager(sent) => {
            let at = sent.at.since(START).as_secs();
            format!("{at} +{} -{}", names(&sent.firing), names(&sent.resolved))
        }
        Report::Confirmations { alert, changed } => {
            let is_confirmed = matches!(changed[0].state, ConfirmationState::Confirmed { .. });
            format!("{} confirmed: {is_confirmed}", alert.name())
        }
        other => panic!("{other:?}"),
    });
    assert_eq!(
        Vec::from_iter(lines),
        [
            "a confirmed: false",
            "short confirmed: false",
            "30 +a,short -",
            "a confirmed: true",
            "330 +a -short"
        ]
    );
}

#[test]
fn notifications_of_alerts_that_never_arrive_are_reported() {
    let mut definition = upstream();
    definition.routes[0] = root(&["name"]);
    let mut world = firing(&definition);
    world.run(5);
    world.alertmanagers[0].sim.fire(&[("name", "foreign")]);
    // This one reaches tocsin only after its notification has been read.
    world.fire_elsewhere("late");
    world.run(6);
    world.fire("late");
    world.run(20);
    let found = world.confirmer.unreceived();
    let found: Vec<_> = found.iter().map(|it| (&*it.key.group_key, it.alerts)).collect();
    assert_eq!(found, [(r#"{}:{name="foreign"}"#, 1)]);
}

#[test]
fn groups_and_confirmation_count_towards_the_stores_limit() {
    let mut world = World::new(&upstream(), 1);
    world.sidecar.engine.limits.max_bytes = 100_000;
    let push = |world: &mut World, name: usize| {
        let now = world.sidecar.now;
        world.sidecar.push(&[("name", &name.to_string())], now, now + secs(3600)).len()
    };
    // Each alert has its own group, and takes about 3.4 KB with it.
    assert_eq!((0..200).map(|name| push(&mut world, name)).sum::<usize>(), 30);
    // A journal above the limit opens whole, and known alerts are still accepted.
    world.kill_sidecar();
    world.sidecar.engine.limits.max_bytes = 10_000;
    assert_eq!([0, 29, 30].map(|name| push(&mut world, name)), [1, 1, 0]);
}
