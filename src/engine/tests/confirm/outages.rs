//! `--delivery.pagers`: in an outage, the backup pages for what Alertmanager would page for.
//!
//! Alertmanager sends the alerts whose name begins with `page` to its pager, and the others to chat.

use std::collections::BTreeSet;

use super::must_page::{route, routing};
use crate::engine::tests::sim::{Answer, matcher, secs};
use crate::engine::tests::world::{
    ENTRY, Link, MINUTE, NOTHING, World, alert, labels_of, relabel_rule, selectors,
};
use crate::engine::{InhibitRuleDefinition, PlanDefinition, RouteDefinition, Withheld};
use crate::model::{GroupBy, RelabelAction, RelabelConfig};

/// Each alert has its own group, and `page-source` inhibits the alerts called `page-target…`.
pub(super) fn with_routes(routes: Vec<RouteDefinition>) -> PlanDefinition {
    let mut definition = routing("chat", routes);
    definition.routes[0].group_by = Some(GroupBy::Labels(vec!["name".into()]));
    definition.inhibit_rules = vec![InhibitRuleDefinition {
        source_matchers: vec![matcher("name=~.*source")],
        target_matchers: vec![matcher("name=~page-target.*")],
        ..InhibitRuleDefinition::default()
    }];
    definition
}

pub(super) fn usual() -> PlanDefinition {
    with_routes(vec![route("name=~page.*", "team")])
}

/// Two Alertmanagers, whose configuration has not been read yet.
pub(super) fn unread(definition: &PlanDefinition) -> World {
    let mut world = World::new(definition, 2);
    world.set_pagers("team/.*");
    world
}

/// The same at 1:00, after the first read.
pub(super) fn protected(definition: &PlanDefinition) -> World {
    let mut world = unread(definition);
    world.run(1);
    world
}

pub(super) fn must_page(world: &mut World, selector: &str) {
    world.flags.backup.must_page = selectors(selector);
    world.start();
}

pub(super) fn fire_all(world: &mut World, names: &[&'static str]) {
    names.iter().for_each(|name| world.fire(name));
}

pub(super) fn numbered(prefix: &str, count: usize) -> Vec<&'static str> {
    (0..count).map(|number| &*format!("{prefix}{number}").leak()).collect()
}

/// The alerts that the backup has paged for since the last call.
pub(super) fn paged(world: &mut World) -> Vec<String> {
    let names = world.sidecar.take_sent().into_iter().flat_map(|(_, names)| names);
    let names: BTreeSet<String> = names.filter(|name| !name.starts_with('-')).collect();
    names.into_iter().collect()
}

pub(super) fn withheld(world: &World, name: &str) -> Option<Withheld> {
    let engine = &world.sidecar.engine;
    let id = engine.alerts().get(&labels_of(name))?.id;
    engine.live(world.sidecar.now).withheld(id).cloned()
}

#[test]
fn only_a_broken_pager_causes_a_page() {
    for (broken, pages) in [("team", &["page"][..]), ("chat", &[])] {
        let mut world = protected(&usual());
        world.answer(broken, Answer::Refuse);
        fire_all(&mut world, &["page", "warning"]);
        world.run(30);
        assert_eq!(paged(&mut world), pages);
    }
}

#[test]
fn an_outage_pages_only_for_what_reaches_a_pager() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    fire_all(&mut world, &["page", "warning", "Watchdog"]);
    world.run(10);
    assert_eq!(world.pages(), ["3:00 page"]);
    assert_eq!(withheld(&world, "warning"), Some(Withheld::DoesNotPage));
}

#[test]
fn a_dead_mans_switch_never_pages_even_if_it_is_routed_to_a_pager() {
    let mut world = protected(&routing("team", vec![]));
    world.answer("team", Answer::Refuse);
    fire_all(&mut world, &["Watchdog", "DeadMansSwitch", "ProtectionLost"]);
    world.run(15);
    assert_eq!(world.states("Watchdog"), ["excluded"]);
    world.kill_alertmanagers();
    world.run(30);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn protection_lost_pages_if_no_alertmanager_accepts_it() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    world.fire("ProtectionLost");
    world.run(5);
    assert_eq!(world.pages(), ["3:00 ProtectionLost"]);
}

#[test]
fn the_copied_inhibition_rules_apply_in_an_outage_and_after_a_restart() {
    for restarts in [false, true] {
        let mut world = protected(&usual());
        world.kill_alertmanagers();
        let targets = numbered("page-target", 200);
        fire_all(&mut world, &targets);
        fire_all(&mut world, &["page-source", "warning"]);
        for minute in [2, 6] {
            world.run(minute);
            if restarts {
                world.kill_sidecar();
            }
        }
        world.run(10);
        assert_eq!(paged(&mut world), ["page-source"]);
        let source = "page-source".into();
        assert_eq!(withheld(&world, "page-target7"), Some(Withheld::Inhibited { source }));
        world.resolve("page-source");
        world.run(12);
        assert_eq!(paged(&mut world).len(), targets.len());
    }
}

#[test]
fn a_source_need_not_page_and_may_arrive_during_group_wait() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    world.run(5);
    world.fire("page-target");
    world.step();
    world.fire("source");
    world.run(20);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_target_that_returns_just_before_its_source_causes_no_page() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    fire_all(&mut world, &["source", "page-target"]);
    world.run(3);
    // Both time out while Prometheus restarts, and the target's group outlasts that.
    world.firing.clear();
    world.run(10);
    world.fire("page-target");
    world.step();
    world.fire("source");
    world.run(30);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn a_source_that_times_out_just_before_its_target_causes_no_page() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    fire_all(&mut world, &["source", "page-target"]);
    world.run(2);
    // Prometheus dies between the two resends, and the target's group flushes at 6:30.
    world.firing.remove("source");
    world.run(3);
    world.firing.clear();
    world.run(30);
    assert_eq!(world.pages(), NOTHING);
}

#[test]
fn an_alert_that_is_pushed_once_pages_when_its_source_ends() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    world.fire("source");
    world.fire_once("page-target");
    world.run(10);
    world.resolve("source");
    world.run(15);
    assert_eq!(world.pages(), ["11:30 page-target"]);
}

#[test]
fn a_time_interval_mutes_only_if_it_mutes_every_route_to_a_pager() {
    let muted = RouteDefinition {
        mute_time_intervals: vec!["noon".into()],
        continues: true,
        ..route("name=~page.*", "team")
    };
    let others = vec![muted, route("name=page-twice", "team"), route("name=page", "chat")];
    let mut world = protected(&with_routes(others));
    world.kill_alertmanagers();
    fire_all(&mut world, &["page", "page-twice"]);
    world.run(59);
    assert_eq!(paged(&mut world), ["page-twice"]);
    assert_eq!(withheld(&world, "page"), Some(Withheld::TimeMuted { interval: "noon".into() }));
    world.run(61);
    assert_eq!(world.pages(), ["60:30 page"]);
}

#[test]
fn without_a_copy_an_outage_pages_for_must_page_or_else_for_everything() {
    for (selector, pages) in [(Some("name=page"), &["page"][..]), (None, &["page", "warning"])] {
        let mut world = unread(&usual());
        world.kill_alertmanagers();
        selector.into_iter().for_each(|selector| must_page(&mut world, selector));
        fire_all(&mut world, &["page", "warning", "Watchdog"]);
        world.run(10);
        assert_eq!(paged(&mut world), pages);
    }
}

#[test]
fn must_page_also_matches_the_labels_that_an_entry_adds() {
    let (target_label, replacement) = ("site".to_owned(), "eu".to_owned());
    let rule = RelabelConfig { target_label, replacement, ..RelabelConfig::default() };
    for (relabel, is_matched) in [(vec![rule], true), (Vec::new(), false)] {
        let mut world = unread(&usual());
        must_page(&mut world, "site=eu");
        world.relabel = relabel;
        world.start_without_data();
        world.run(1);
        assert_eq!(world.confirmer.paging().must_page(&labels_of("warning")), is_matched);
    }
}

#[test]
fn the_copy_follows_a_reload_and_needs_no_cluster_port() {
    let mut world = protected(&usual());
    for alertmanager in &mut world.alertmanagers {
        alertmanager.broken.insert(Link::ClusterPort);
    }
    world.reload(&with_routes(vec![route("name=~page.*|db", "team")]));
    world.run(2);
    world.kill_alertmanagers();
    fire_all(&mut world, &["page", "db", "warning"]);
    world.run(10);
    assert_eq!(paged(&mut world), ["db", "page"]);
}

#[test]
fn during_a_rollout_an_alert_pages_if_it_would_at_any_alertmanager() {
    let mut world = protected(&usual());
    let mut new = with_routes(vec![route("name=~db|page-target", "team")]);
    new.inhibit_rules.clear();
    world.alertmanagers[1].sim.apply(new);
    world.run(2);
    world.kill_alertmanagers();
    fire_all(&mut world, &["page", "db", "source", "page-target", "page-target2"]);
    world.run(10);
    assert_eq!(paged(&mut world), ["db", "page", "page-target"]);
}

#[test]
fn a_discard_is_deliberate_only_if_it_is_narrower_than_must_page() {
    let other_team = route("name=~page.*", "team");
    for (selector, discard, pages) in [
        ("name=critical", "name=critical", &["critical"][..]),
        ("name=critical", "name=~critical|warning", &["critical"]),
        ("name=~crit.*", "name=~crit.*", &["critical"]),
        ("name=critical", "alertname=critical", &[]),
        ("name=~crit.*", "name=critical", &[]),
    ] {
        let mut world = unread(&with_routes(vec![route(discard, "null"), other_team.clone()]));
        must_page(&mut world, selector);
        world.fire("critical");
        world.run(20);
        assert_eq!(paged(&mut world), pages, "{selector} and {discard}");
    }
}

#[test]
fn after_the_last_pager_is_removed_must_page_still_pages() {
    let mut without_pager = with_routes(vec![]);
    without_pager.receivers.retain(|receiver| &*receiver.name != "team");
    for (has_matched, pages) in [(true, &["page"][..]), (false, &[])] {
        let mut world = unread(&if has_matched { usual() } else { without_pager.clone() });
        must_page(&mut world, "name=~page.*");
        world.run(1);
        world.reload(&without_pager);
        world.run(2);
        world.kill_sidecar();
        fire_all(&mut world, &["page", "warning"]);
        world.run(20);
        assert_eq!(paged(&mut world), pages);
        assert!(world.confirmer.paging().matches_nothing());
        world.kill_alertmanagers();
        fire_all(&mut world, &["page2", "warning2"]);
        world.run(25);
        assert!(paged(&mut world).contains(&"page2".to_owned()));
        assert_eq!(withheld(&world, "warning2"), Some(Withheld::DoesNotPage));
    }
}

#[test]
fn an_entry_inhibits_only_the_alerts_that_it_receives() {
    let production = PlanDefinition { inhibit_rules: Vec::new(), ..usual() };
    let mut world = unread(&production);
    world.entry_rules.insert(ENTRY, vec![relabel_rule(RelabelAction::Keep, "source|.*production")]);
    world.entry_rules.insert([2; 16], vec![relabel_rule(RelabelAction::Keep, "source|.*staging")]);
    world.add_entry(&usual());
    world.run(1);
    world.kill_alertmanagers();
    fire_all(&mut world, &["source", "page-target-production", "page-target-staging"]);
    world.run(10);
    assert_eq!(paged(&mut world), ["page-target-production"]);
}

#[test]
fn without_named_pagers_the_backups_own_routes_select_the_alerts() {
    let mut world = World::new(&usual(), 1);
    world.start();
    world.run(1);
    world.kill_alertmanagers();
    fire_all(&mut world, &["source", "page-target", "warning"]);
    world.run(5);
    assert_eq!(paged(&mut world), ["page-target", "source", "warning"]);
}

#[test]
fn a_dead_prometheus_pages_unless_a_route_discards_it_by_name() {
    for (routes, pages) in [
        (vec![], &["RuleEngineSilent"][..]),
        (vec![route("name=~Rule.*", "null")], &["RuleEngineSilent"]),
        (vec![route("alertname=RuleEngineSilent", "null")], &[]),
    ] {
        let mut world = protected(&with_routes(routes));
        world.fire("RuleEngineSilent");
        world.run(20);
        assert_eq!(paged(&mut world), pages);
    }
}

#[test]
fn an_entry_that_only_chats_does_not_cover_for_the_one_that_pages() {
    let mut world = unread(&usual());
    world.add_entry(&with_routes(vec![]));
    world.run(1);
    world.alertmanagers[..2].iter_mut().for_each(|it| it.started_at = None);
    fire_all(&mut world, &["page", "warning"]);
    world.run(10);
    assert_eq!(world.pages(), ["3:00 page"]);
}

#[test]
fn the_backup_resolves_its_page_after_the_alert_has_stopped_paging() {
    let mut world = protected(&usual());
    world.answer("team", Answer::Refuse);
    world.fire("page");
    world.run(12);
    world.reload(&with_routes(vec![]));
    world.run(20);
    world.resolve("page");
    world.run(26);
    let names: Vec<_> = world.sidecar.take_sent().into_iter().flat_map(|(_, it)| it).collect();
    assert_eq!(names, ["page", "-page"]);
}

#[test]
fn fallback_on_pages_again_and_still_applies_the_copied_mutes() {
    let mut world = unread(&usual());
    world.flags.backup.fallback_on = selectors("name=failing");
    world.start();
    fire_all(&mut world, &["page", "source", "page-target", "warning"]);
    world.run(5);
    world.fire("failing");
    world.run(7);
    assert_eq!(paged(&mut world), ["failing", "page"]);
}

#[test]
fn only_an_alert_that_has_reached_no_one_counts_as_unreached() {
    let mut world = protected(&routing("team", vec![]));
    world.kill_alertmanagers();
    world.sidecar.answers.insert("team".to_owned(), Answer::Retry);
    fire_all(&mut world, &["page", "TocsinAlertsStranded", "TocsinAlertsOverdue"]);
    let counts = |world: &World| {
        let counts = world
            .sidecar
            .engine
            .delivery()
            .stranded_counts(world.sidecar.engine.ran_until())
            .unwrap();
        (counts.all, counts.unreached)
    };
    world.run(4);
    assert_eq!(counts(&world), (1, 1));
    world.sidecar.answers.clear();
    world.sidecar.advance(secs(MINUTE));
    assert_eq!(counts(&world), (1, 0));
}

fn waiting(minutes: u64, receiver: &str) -> RouteDefinition {
    let group_wait = Some(secs(minutes * MINUTE));
    RouteDefinition { group_wait, continues: true, ..route("name=~page.*", receiver) }
}

#[test]
fn an_outage_waits_for_the_shortest_group_wait_of_the_unmuted_routes_to_pagers() {
    let muted = RouteDefinition { mute_time_intervals: vec!["noon".into()], ..waiting(1, "team") };
    let routes = vec![waiting(20, "team"), waiting(10, "team"), waiting(1, "chat"), muted];
    let mut world = protected(&with_routes(routes));
    world.kill_alertmanagers();
    fire_all(&mut world, &["page", "page-short"]);
    let now = world.now();
    world.push(vec![alert("page-skewed", "", (now + secs(3600), now + secs(5400)), now)]);
    world.run(7);
    world.resolve("page-short");
    world.kill_sidecar();
    world.run(15);
    assert_eq!(world.pages(), ["11:00 page", "11:00 page-skewed"]);
}

#[test]
fn the_alerts_of_a_groups_first_30_seconds_share_its_first_page() {
    let mut world = protected(&usual());
    world.kill_alertmanagers();
    world.run(5);
    world.fire("page");
    world.step();
    let now = world.sidecar.now;
    world.sidecar.push(&[("alertname", "second"), ("name", "page")], now, now + secs(MINUTE));
    world.run(6);
    assert_eq!(world.sidecar.sent[0].notification.alerts.len(), 2);
}

#[test]
fn the_reminder_waits_for_alertmanagers_longer_group_interval() {
    let group_interval = Some(secs(20 * MINUTE));
    let slow = RouteDefinition { group_interval, ..route("name=page", "team") };
    let mut world = protected(&with_routes(vec![slow]));
    world.fire("page");
    world.run(5);
    world.kill_alertmanagers();
    world.run(60);
    assert_eq!(world.pages(), ["10:00 page", "30:00 page"]);
}
