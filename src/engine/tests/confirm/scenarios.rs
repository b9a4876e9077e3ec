//! The situations that users meet.

use crate::engine::tests::sim::{Answer, matcher, receiver, secs};
use crate::engine::tests::stages::interval;
use crate::engine::tests::world::{Link, NOTHING, World, upstream};
use crate::engine::{DeliveryInput, InhibitRuleDefinition, Input, PlanDefinition, RouteDefinition};

/// One Alertmanager, to which the alert `a` has just been sent.
pub(super) fn firing(definition: &PlanDefinition) -> World {
    let mut world = World::new(definition, 1);
    world.fire("a");
    world
}

pub(super) fn failing(definition: &PlanDefinition) -> World {
    let mut world = firing(definition);
    world.answer("team", Answer::Refuse);
    world
}

/// Adds a route for the alert `a`.
pub(super) fn with_route(route: RouteDefinition) -> PlanDefinition {
    let mut definition = upstream();
    definition.routes.push(RouteDefinition { matchers: vec![matcher("name=a")], ..route });
    definition.receivers.extend([receiver("other", &[true]), receiver("null", &[])]);
    definition.time_intervals = vec![interval("noon", (12, 13))];
    definition
}

pub(super) fn to(receiver: &str) -> PlanDefinition {
    with_route(RouteDefinition { receiver: Some(receiver.into()), ..RouteDefinition::default() })
}

pub(super) fn muted_at_noon() -> PlanDefinition {
    with_route(RouteDefinition {
        mute_time_intervals: vec!["noon".into()],
        ..RouteDefinition::default()
    })
}

/// `source` inhibits `a`.
pub(super) fn inhibiting() -> PlanDefinition {
    let rule = InhibitRuleDefinition {
        name: String::new(),
        source_matchers: vec![matcher("name=source")],
        target_matchers: vec![matcher("name=a")],
        equal: Vec::new(),
    };
    PlanDefinition { inhibit_rules: vec![rule], ..upstream() }
}

#[test]
#[ignore = "slow"]
fn a_delivered_alert_is_confirmed_however_long_it_fires() {
    let mut world = firing(&upstream());
    world.run(1);
    assert_eq!(world.states("a"), ["confirmed at 0:30"]);
    world.answer("team", Answer::Refuse);
    world.run(9 * 60);
    assert_eq!(world.states("a"), ["confirmed at 0:30"]);
    assert_eq!((world.pages(), world.questions.len()), (Vec::new(), 0));
}

#[test]
#[ignore = "slow"]
fn a_failing_receiver_pages_through_the_backup_until_it_is_repaired() {
    let mut world = failing(&upstream());
    world.run(7);
    assert_eq!(world.states("a"), ["waiting until 7:30"]);
    // An overdue alert gets repeats, but no reminder.
    world.run(5 * 60);
    assert_eq!(world.states("a"), ["overdue"]);
    assert_eq!(world.reasons(), ["Alertmanager has not notified team (webhook)"; 2]);
    assert_eq!(world.pages(), ["8:00 a", "253:00 a"]);
    world.answer("team", Answer::Ok);
    world.run(10 * 60);
    assert!(world.states("a")[0].starts_with("confirmed"));
    world.resolve("a");
    world.run(11 * 60);
    assert_eq!(world.pages(), ["603:00 -a"]);
}

#[test]
fn one_failing_integration_is_enough_unless_it_is_excluded() {
    let mut two_kinds =
        PlanDefinition { receivers: vec![receiver("team", &[true, true])], ..upstream() };
    two_kinds.receivers[0].integrations[1].kind = "slack".into();
    for (only, state, pages) in [
        (None, "overdue", &["8:00 a"][..]),
        (Some("team/slack"), "overdue", &["8:30 a"]),
        (Some(".*/webhook"), "excluded", &[]),
    ] {
        let mut world = World::new(&two_kinds, 1);
        world.flags.backup.pagers = only.map(|only| only.parse().unwrap());
        world.start();
        world.answer("team/slack/1", Answer::Refuse);
        world.fire("a");
        world.run(20);
        assert_eq!(world.states("a"), [state, "confirmed at 0:30"]);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn an_alert_that_should_notify_no_one_is_not_overdue() {
    let mut silenced = firing(&upstream());
    silenced.silence("a", 3600);
    let mut inhibited = firing(&inhibiting());
    inhibited.fire("source");
    for (mut world, state) in [
        (firing(&to("null")), "no integrations"),
        (silenced, r#"Silence("a-3600")"#),
        (inhibited, "Inhibition("),
        (firing(&muted_at_noon()), r#"Time("noon")"#),
    ] {
        world.run(50);
        assert!(world.states("a")[0].starts_with(state), "{:?}", world.states("a"));
        assert_eq!(world.pages(), NOTHING);
    }
}

#[test]
fn one_clusters_silence_does_not_excuse_anothers_lost_page() {
    for (is_copy, is_in_both, pages) in [(true, false, 1), (true, true, 0), (false, false, 0)] {
        let mut world = World::new(&upstream(), 1);
        let DeliveryInput::PeerSilence { mut silence, expires_at } = world.silence("a", 3600)
        else {
            unreachable!()
        };
        world.add_entry(&upstream());
        if is_in_both {
            world.silence("a", 3600);
        }

        if is_copy {
            let known = world.sidecar.engine.delivery().silences().table().owners();
            let listing = world.destinations().into_iter().take(1 + usize::from(is_in_both));
            let keys = listing.map(|it| known.entry(it.set).unwrap().owner).collect();
            let owners = DeliveryInput::SilenceOwners(vec![(silence.id.clone(), keys)]);
            world.sidecar.handle(Input::Delivery(owners));
            world
                .sidecar
                .handle(Input::Delivery(DeliveryInput::PeerSilence { silence, expires_at }));
        } else {
            let new_id = std::mem::take(&mut silence.id);
            world.sidecar.handle(Input::SilenceSet { silence, new_id });
        }

        world.answer("team", Answer::Refuse);
        world.fire("a");
        world.run(10);
        assert_eq!(world.pages().len(), pages, "copy: {is_copy}, in both: {is_in_both}");
    }
}

#[test]
fn the_deadline_counts_from_the_end_of_a_silence() {
    let mut world = failing(&upstream());
    world.silence("a", 20 * 60 + 10);
    world.run(40);
    assert_eq!(world.pages(), ["29:00 a"]);
}

#[test]
fn the_deadline_follows_the_routes_group_interval() {
    let mut definition = upstream();
    definition.routes[0].group_interval = Some(secs(30 * 60));
    let mut world = firing(&definition);
    world.run(1);
    world.fire("b");
    world.run(30);
    assert_eq!(world.states("b"), ["waiting until 33:30"]);
    world.run(60);
    assert_eq!(world.states("b"), ["confirmed at 30:30"]);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn another_sites_alerts_in_the_group_change_nothing() {
    let mut world = World::new(&upstream(), 1);
    world.alertmanagers[0].sim.fire(&[("name", "x")]);
    world.alertmanagers[0].sim.fire(&[("name", "y")]);
    world.run(2);
    world.fire("a");
    world.run(10);
    world.alertmanagers[0].sim.resolve(&[("name", "x")]);
    world.run(30);
    assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 10:30".into()], vec![]));
    // Their notifications confirm no alert that they do not list.
    world.answer("team", Answer::Refuse);
    world.fire("b");
    world.run(40);
    assert_eq!(world.pages(), ["38:00 b"]);
}

#[test]
fn peers_confirm_for_one_that_dies_or_restarts() {
    let mut world = World::new(&upstream(), 3);
    world.fire("a");
    world.alertmanagers[0].started_at = None;
    world.run(20);
    assert_eq!(world.states("a"), ["confirmed at 0:45"]);
    world.fire("b");
    for (position, minute) in [(0, 21), (1, 23), (2, 25)] {
        world.alertmanagers[position].started_at = None;
        world.run(minute);
        world.alertmanagers[position].restart(world.sidecar.now);
        world.run(minute + 1);
    }
    world.run(60);
    assert!(world.states("b")[0].starts_with("confirmed"));
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn an_unreadable_log_is_unknown_and_leaves_the_backup_as_it_is() {
    let mut world = failing(&upstream());
    world.alertmanagers[0].broken.insert(Link::ClusterPort);
    world.run(30);
    assert_eq!(world.states("a"), ["unknown: the cluster port is unreachable"]);
    assert_eq!(world.pages(), NOTHING);
    world.alertmanagers[0].started_at = None;
    world.run(33);
    assert_eq!(
        world.reasons(),
        ["Alertmanager has been down or unreachable since Jan 6 12:30 UTC"]
    );
    assert_eq!(world.pages(), ["32:00 a"]);
}

#[test]
#[ignore = "slow"]
fn a_sidecar_without_data_finds_earlier_notifications() {
    let mut world = firing(&upstream());
    world.run(60);
    world.start_without_data();
    world.firing.clear();
    world.fire("a");
    world.run(61);
    assert_eq!(world.states("a"), ["confirmed at 0:30"]);
    world.run(9 * 60);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_reload_that_changes_the_receiver_starts_a_new_deadline() {
    let mut world = firing(&upstream());
    world.run(20);
    world.answer("other", Answer::Retry);
    world.reload(&to("other"));
    world.run(26);
    assert_eq!(world.states("a"), ["waiting until 28:30"]);
    world.answer("other", Answer::Ok);
    world.run(60);
    assert!(world.states("a")[0].starts_with("confirmed at 2"));
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_killed_sidecar_does_not_page_again_and_still_resolves() {
    let mut world = failing(&upstream());
    world.run(10);
    world.kill_sidecar();
    world.run(11);
    assert_eq!(world.states("a"), ["overdue"]);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 1);
    world.run(30);
    world.resolve("a");
    world.run(40);
    assert_eq!(world.pages(), ["8:00 a", "33:00 -a"]);
}

#[test]
fn restarts_of_the_alertmanager_and_of_tocsin_postpone_a_deadline_only_once() {
    let mut world = failing(&upstream());
    for minute in (5..60).step_by(5) {
        world.run(minute);
        world.alertmanagers[0].restart(world.sidecar.now);
        world.kill_sidecar();
    }
    assert_eq!(world.pages(), ["15:00 a"]);
}

#[test]
fn a_crashing_replica_and_unrelated_reloads_do_not_hide_a_failing_receiver() {
    let mut world = World::new(&upstream(), 3);
    world.answer("team", Answer::Refuse);
    world.fire("a");
    for minute in 1..20 {
        let mut definition = upstream();
        let matchers = vec![matcher(&format!("name=unrelated{minute}"))];
        definition.routes.push(RouteDefinition { matchers, ..RouteDefinition::default() });
        world.reload(&definition);
        if minute % 2 == 0 {
            world.alertmanagers[2].started_at = None;
        } else {
            world.alertmanagers[2].restart(world.sidecar.now);
        }
        world.run(minute);
    }
    assert_eq!(world.pages(), ["8:15 a"]);
}

#[test]
fn an_earlier_firing_that_was_resolved_confirms_nothing() {
    let mut world = firing(&upstream());
    world.run(2);
    let starts_at = world.firing.remove("a").unwrap();
    world.run(20);
    world.answer("team", Answer::Refuse);
    world.firing.insert("a", starts_at);
    world.fire("a");
    world.run(40);
    assert_eq!(world.pages(), ["28:00 a"]);
}

/// The reader reports a forwarding tocsin, or a port that leads elsewhere, as a failed read.
#[test]
fn one_target_without_evidence_keeps_the_alert_unknown() {
    let mut world = World::new(&upstream(), 2);
    world.answer("team", Answer::Refuse);
    world.alertmanagers[1].broken.insert(Link::ClusterPort);
    world.fire("a");
    world.run(60);
    assert_eq!(world.states("a"), ["unknown: the cluster port is unreachable"]);
    assert_eq!(world.pages(), NOTHING);
}
