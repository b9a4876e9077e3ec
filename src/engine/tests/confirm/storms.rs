//! Unrelated alerts cannot hide one that pages.

use std::ops::Range;

use super::alertmanager::Link;
use super::must_page::{route, routing, set_flags};
use super::scenarios::NOTHING;
use super::world::World;
use crate::engine::tests::sim::{Answer, labels, matcher, secs};
use crate::engine::{Event, PlanDefinition, Question};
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
pub(super) fn storm(alertname: &str, name: &str, numbers: Range<usize>, now: Timestamp) -> Event {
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
    Event::Alerts { alerts: numbers.map(alert).collect(), path: None }
}

/// The sidecar forwards them with its next request.
pub(super) fn push_storm(world: &mut World, alertname: &str, name: &str, numbers: Range<usize>) {
    world.sidecar.handle(storm(alertname, name, numbers, world.sidecar.now));
}

/// The label `name` of each alert that was asked about by its labels.
fn asked_singly(world: &World) -> Vec<&str> {
    let names = world.questions.iter().filter_map(|question| match question {
        Question::Alert(labels) => labels.get("name"),
        Question::Names(_) => None,
    });
    names.collect()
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
    let names = |names: &[&str]| Question::Names(names.iter().map(|name| (*name).into()).collect());
    assert_eq!(world.questions, [names(&["a", "Medium"]), names(&["Large"]), names(&["Chat"])]);
}

#[test]
fn an_alert_is_paged_beside_a_storm_of_its_name_that_only_alertmanager_knows() {
    let mut world = broken_pager();
    world.alertmanagers[0].max_listed = 50;
    world.alertmanagers[0].sim.handle(storm("a", "warning", 0..60, world.sidecar.now));
    world.fire("a");
    world.run(12);
    assert_eq!(world.pages(), ["8:00 a"]);
    // The name is retried at once, and then in every fifth round.
    assert_eq!((world.questions.len(), asked_singly(&world).len()), (4 + 11, 11));
}

#[test]
fn a_name_is_asked_for_again_after_a_failure() {
    let mut world = broken_pager();
    push_storm(&mut world, "Many", "many", 0..30);
    world.alertmanagers[0].broken.insert(Link::Groups);
    world.run(1);
    world.alertmanagers[0].broken.clear();
    world.run(8);
    assert_eq!(asked_singly(&world).len(), 20);
    assert_eq!(world.sidecar.engine.delivery().stranded(), 30);
}

#[test]
fn alerts_that_must_page_come_first_and_every_group_gets_its_turn() {
    let mut world = broken_pager();
    push_storm(&mut world, "a", "large", 0..1000);
    push_storm(&mut world, "a", "small#", 0..30);
    world.fire("a");
    world.run(2);
    let asked = asked_singly(&world);
    assert_eq!((asked.len(), asked[0], asked[20]), (40, "a", "a"));
    for number in 0..30 {
        assert!(asked.contains(&&*format!("small{number}")), "{asked:?}");
    }
    world.run(8);
    assert!(world.pages().contains(&"8:00 a".to_owned()));
}

#[test]
fn large_groups_do_not_starve_a_small_one() {
    let mut world = broken_pager();
    push_storm(&mut world, "Many", "small", 0..1);
    for group in 0..25 {
        push_storm(&mut world, "Many", &format!("large{group}"), 0..40);
    }
    world.run(9);
    let pages = world.pages();
    assert!(pages.iter().any(|page| page.ends_with(" small")), "{pages:?}");
}

#[test]
fn waiting_for_a_turn_does_not_restart_the_deadline() {
    let mut world = broken_pager();
    push_storm(&mut world, "Many", "many", 0..1001);
    world.run(12);
    // Each read from 8:00 on finds 20 more.
    assert_eq!(world.sidecar.engine.delivery().stranded(), 100);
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
    assert_eq!((counts.confirmed, counts.muted, counts.waiting), (1002, 200, 300));
    assert_eq!(world.pages(), NOTHING);
}
