//! `--delivery.must-page`: which alerts are misrouted.

use super::scenarios::inhibiting;
use crate::engine::tests::sim::{Answer, matcher, receiver};
use crate::engine::tests::stages::interval;
use crate::engine::tests::world::{Link, NOTHING, World, selectors};
use crate::engine::{PlanDefinition, RouteDefinition};

/// The receiver `team` is the pager. Alerts that none of `routes` matches go to `root`.
pub(super) fn routing(root: &str, routes: Vec<RouteDefinition>) -> PlanDefinition {
    let mut definition = inhibiting();
    definition.routes[0].receiver = Some(root.into());
    definition.routes.extend(routes);
    definition.receivers.extend([receiver("chat", &[true]), receiver("null", &[])]);
    definition.time_intervals = vec![interval("noon", (12, 13))];
    definition
}

pub(super) fn route(selector: &str, receiver: &str) -> RouteDefinition {
    let (matchers, receiver) = (vec![matcher(selector)], Some(receiver.into()));
    RouteDefinition { matchers, receiver, ..RouteDefinition::default() }
}

pub(super) fn set_flags(world: &mut World, pagers: &str, must_page: &str) {
    world.flags.backup.pagers = Some(pagers.parse().unwrap());
    world.flags.backup.must_page = selectors(must_page);
    world.start();
}

/// The alert `a` must page, and `b` need not. Both have just been sent.
fn paging(definition: &PlanDefinition) -> World {
    let mut world = World::new(definition, 1);
    set_flags(&mut world, "team/.*", "name=a");
    world.fire("a");
    world.fire("b");
    world
}

#[test]
fn an_alert_that_falls_through_to_an_empty_receiver_is_paged() {
    let inherits = RouteDefinition { receiver: None, ..route("name=a", "") };
    let catches_all = RouteDefinition { matchers: Vec::new(), ..route("name=a", "null") };
    let child = RouteDefinition { parent: 1, ..route("team=db", "team") };
    for routes in [vec![], vec![inherits], vec![catches_all], vec![route("name=a", "null"), child]]
    {
        let mut world = paging(&routing("null", routes));
        world.run(2);
        assert_eq!(world.states("a"), ["no integrations", "waiting until 2:30"]);
        world.run(20);
        assert_eq!(world.states("a"), ["no integrations", "misrouted"]);
        assert_eq!(
            world.reasons(),
            ["Alertmanager routed this alert only to null (no integrations)"]
        );
        assert_eq!(world.pages(), ["3:30 a"]);
    }
}

#[test]
fn an_alert_that_reaches_only_chat_is_paged_until_its_route_is_fixed() {
    let mut world = paging(&routing("chat", vec![]));
    world.run(10);
    world.kill_sidecar();
    world.run(12);
    assert_eq!(world.states("a"), ["confirmed at 0:30", "misrouted"]);
    world.reload(&routing("chat", vec![route("name=a", "team")]));
    world.run(9 * 60);
    assert!(matches!(&world.states("a")[..], [state] if state.starts_with("confirmed")));
    assert_eq!(world.reasons(), ["Alertmanager routed this alert only to chat (webhook)"]);
    assert_eq!(world.pages(), ["3:30 a"]);
}

#[test]
fn a_route_that_discards_the_alert_is_deliberate_unless_it_also_reaches_chat() {
    for (continues, pages) in [(false, &[][..]), (true, &["3:30 a"])] {
        let discard = RouteDefinition { continues, ..route("alertname=a", "null") };
        let mut world = paging(&routing("team", vec![discard, route("name=a", "chat")]));
        world.run(20);
        assert_eq!(world.pages(), pages);
    }
}

#[test]
fn a_silence_or_an_inhibition_mutes_a_misrouted_alert_and_a_time_interval_does_not() {
    for root in ["chat", "null"] {
        let [mut silenced, mut inhibited] = [(); 2].map(|()| paging(&routing(root, vec![])));
        silenced.silence("a", 3600);
        inhibited.fire("source");
        for mut world in [silenced, inhibited] {
            world.run(50);
            assert_eq!(world.pages(), NOTHING);
        }
    }
    let muted =
        RouteDefinition { mute_time_intervals: vec!["noon".into()], ..route("name=a", "chat") };
    let mut world = paging(&routing("team", vec![muted]));
    world.run(20);
    assert_eq!(world.pages(), ["3:30 a"]);
}

#[test]
fn an_alert_is_not_misrouted_while_another_entry_pages_it_or_is_unknown() {
    let other = |root| routing(root, vec![]);
    for (root, is_readable, pages) in
        [("team", true, &[][..]), ("chat", false, &[]), ("chat", true, &["3:30 a"])]
    {
        let mut world = paging(&other("chat"));
        world.add_entry(&other(root));
        if !is_readable {
            world.alertmanagers[1].broken.insert(Link::ClusterPort);
        }
        world.run(20);
        assert_eq!(world.pages(), pages);
    }
    // A reload of the other entry removes the only route to a pager.
    let mut world = paging(&other("chat"));
    world.add_entry(&routing("chat", vec![route("name=a", "team")]));
    world.run(20);
    world.alertmanagers[1].sim.apply(routing("chat", vec![route("name=a", "null")]));
    world.run(40);
    assert_eq!(world.pages(), ["29:30 a"]);
}

#[test]
fn a_failing_chat_does_not_page_while_a_time_interval_mutes_the_pager() {
    let (mute_time_intervals, continues) = (vec!["noon".into()], true);
    let pager = RouteDefinition { mute_time_intervals, continues, ..route("name=a", "team") };
    let mut world = paging(&routing("null", vec![pager, route("name=a", "chat")]));
    world.answer("chat", Answer::Refuse);
    world.run(50);
    assert_eq!(world.states("a"), ["excluded", r#"Time("noon")"#]);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn nothing_is_misrouted_if_no_integration_is_a_pager() {
    let mut world = paging(&routing("chat", vec![]));
    set_flags(&mut world, "typo/.*", "name=a");
    world.run(20);
    assert_eq!((world.states("a"), world.pages()), (vec!["confirmed at 0:30".into()], vec![]));
}
