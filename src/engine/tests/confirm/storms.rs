//! Unrelated alerts cannot hide one that pages.

use std::ops::Range;

use super::must_page::{route, routing, set_flags};
use crate::confirm::Question;
use crate::engine::tests::sim::{Answer, labels, matcher, secs};
use crate::engine::tests::world::{Link, NOTHING, World};
use crate::engine::{Input, PlanDefinition};
use crate::model::{Alert, GroupBy, LabelSet, Timestamp};

/// Each `name` has a group. `source` inhibits the alerts named `warning`, which go only to chat.
pub(super) fn by_name() -> PlanDefinition {
    let mut definition = routing("team", vec![route("name=~warning|source", "chat")]);
    definition.routes[0].group_by = Some(GroupBy::Labels(vec!["name".into()]));
    definition.inhibit_rules[0].target_matchers = vec![matcher("name=warning")];
    definition
}

/// The pager rejects every request. The alert `a` must page.
pub(super) fn broken_pager() -> World {
    let mut world = World::new(&by_name(), 1);
    set_flags(&mut world, "team/.*", "name=a");
    world.answer("team", Answer::Refuse);
    world
}

/// Alerts that fire for a day. `name` decides their group, and a `#` in it stands for their number.
pub(super) fn storm(alertname: &str, name: &str, numbers: Range<usize>, now: Timestamp) -> Input {
    let alert = |number: usize| {
        let number = number.to_string();
        let name = name.replace('#', &number);
        Alert {
            labels: labels(&[("alertname", alertname), ("name", &name), ("number", &number)]),
            annotations: LabelSet::default(),
            starts_at: now,
            ends_at: now + secs(86_400),
            updated_at: now,
            generator_url: "".into(),
            timeout: false,
        }
    };
    Input::Alerts { alerts: numbers.map(alert).collect(), path: None }
}

/// The sidecar forwards them with its next request.
pub(super) fn push_storm(world: &mut World, alertname: &str, name: &str, numbers: Range<usize>) {
    world.sidecar.handle(storm(alertname, name, numbers, world.sidecar.now));
}

#[test]
fn names_are_asked_in_small_requests_and_those_for_the_views_last() {
    let mut world = broken_pager();
    push_storm(&mut world, "Large", "large", 0..700);
    push_storm(&mut world, "Medium", "medium", 0..400);
    push_storm(&mut world, "Chat", "warning", 0..1);
    world.answer("chat", Answer::Refuse);
    world.fire("a");
    world.run(1);
    let names =
        |names: &[&str]| Question { names: names.iter().map(|name| (*name).into()).collect() };
    assert_eq!(world.questions, [names(&["a", "Medium"]), names(&["Large"]), names(&["Chat"])]);
}

#[test]
fn an_alert_is_paged_beside_a_storm_of_its_name_that_only_alertmanager_knows() {
    let mut world = broken_pager();
    world.alertmanagers[0].max_listed = 50;
    world.alertmanagers[0].has_metrics = true;
    world.alertmanagers[0].sim.handle(storm("a", "warning", 0..60, world.sidecar.now));
    world.fire("a");
    world.run(12);
    assert_eq!(world.pages(), ["1:15 a"]);
    // The name is retried at once, and then at most once a minute.
    assert_eq!(world.questions.len(), 2 + 10);
}

#[test]
fn a_name_is_asked_for_again_after_a_failure() {
    let mut world = broken_pager();
    push_storm(&mut world, "Many", "many", 0..30);
    world.alertmanagers[0].broken.insert(Link::Groups);
    world.run(1);
    world.alertmanagers[0].broken.clear();
    world.run(8);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 30);
}

#[test]
#[ignore = "slow"]
fn the_copied_rules_decide_for_a_misrouted_storm() {
    for (has_source, stranded) in [(false, 1001), (true, 0)] {
        let mut world = World::new(&by_name(), 1);
        set_flags(&mut world, "team/.*", "name=warning");
        if has_source {
            world.fire("source");
        }
        push_storm(&mut world, "Many", "warning", 0..1001);
        world.run(3);
        assert_eq!(world.sidecar.engine.delivery().stranded(), stranded);
    }
}

#[test]
fn an_alert_that_was_not_asked_about_waits_and_a_log_confirms_it() {
    let mut world = broken_pager();
    world.answer("team", Answer::Ok);
    push_storm(&mut world, "a", "large", 0..1001);
    push_storm(&mut world, "a", "warning", 0..500);
    world.fire("source");
    world.run(10);
    let counts = world.confirmer.decide_views().counts;
    assert_eq!((counts.confirmed, counts.muted, counts.waiting), (1002, 0, 500));
    assert_eq!(world.pages(), NOTHING);
}
