//! What the verdict remembers over hours, days and restarts.

use super::model::{Labels, Route, Rule, Setup};
use super::world::{MINUTE, World, rejected};
use crate::check::verdict::{LinkId, LinkStatus, PartId};
use crate::model::{DeliveryOutcome, FailureReason};

/// A setup in which Alertmanager pages `oncall` for the one rule, `A`.
fn undrilled() -> World {
    let routes = [Route::to("oncall"), Route::to("backup")];
    let labels = Labels { name: "A", severity: "critical", team: "db" };
    let rule = Rule { labels, has_templated_severity: false, has_static_team: true };
    let mut world = World::new(&Setup {
        rules: vec![rule],
        earlier: routes,
        is_old: false,
        names_pagers: true,
        is_misnamed: false,
        must_page: None,
        is_clustered: true,
        names_receivers: false,
        ..Setup::generate(0)
    });
    world.run(1);
    world
}

fn protected() -> World {
    let mut world = undrilled();
    world.drill();
    assert_eq!(world.verdict().lines(), ["PROTECTED  If Alertmanager does not page, tocsin does."]);
    world
}

#[track_caller]
fn assert_shows(world: &mut World, is_protected: bool, part: &str) {
    let verdict = world.verdict();
    let lines = verdict.lines().join("\n");
    assert!(verdict.protected == is_protected && lines.contains(part), "{lines}");
}

#[test]
fn a_rejected_page_fails_the_check_until_the_backup_delivers() {
    let mut world = protected();
    world.backup_failure = Some(rejected());
    world.fire_every_rule();
    world.run(10);
    let paging_failure = world.verdict().paging_failure.unwrap();
    assert!(paging_failure.contains("had not notified oncall (webhook)"), "{paging_failure}");
    assert!(paging_failure.ends_with("The backup's page failed too."), "{paging_failure}");
    world.resolve_every_rule();
    world.run(120);
    assert_shows(&mut world, false, "backup (webhook) is failing: 401");

    // `PagesMissed` is retried for a day.
    world.run(24 * 60);
    assert_shows(&mut world, false, "backup (webhook) rejected its last request");
    world.restart(MINUTE);
    world.run(1);
    assert_shows(&mut world, false, "401 Unauthorized");
    assert!(!world.verdict().keeps_heartbeat());
    world.backup_failure = None;
    world.drill();

    // The backup works again, but no one was ever told of the page.
    let verdict = world.verdict();
    let failed = verdict.links.iter().filter(|link| !link.status.passes());
    assert_eq!(Vec::from_iter(failed.map(|link| &link.id)), [&LinkId::Pagers]);
    assert_shows(&mut world, false, "it has missed A");
}

#[test]
fn a_retryable_failure_fails_the_check_for_an_hour() {
    let mut world = protected();
    world.run(1);
    let (error, reason) = ("502 Bad Gateway".to_owned(), FailureReason::ServerError);
    world.backup_failure =
        Some(DeliveryOutcome::Retry { error, reason, unconfirmed: false, after: None });
    world.drill();
    world.restart(MINUTE * 57);
    world.run(2);
    assert_shows(&mut world, false, "502 Bad Gateway");
    world.run(1);
    assert_shows(&mut world, true, "backup (webhook) failed its last request 1h ago: 502");
}

#[test]
fn a_permanent_failure_or_a_rejected_key_still_fails_the_check_after_an_hour() {
    let (error, reason) = ("410 Gone".to_owned(), FailureReason::ClientError);
    let permanent = DeliveryOutcome::Failed { error, reason, unconfirmed: false };
    let (error, reason) = ("403 Forbidden".to_owned(), FailureReason::AuthError);
    let retryable = DeliveryOutcome::Retry { error, reason, unconfirmed: false, after: None };
    for failure in [permanent, retryable] {
        let mut world = protected();
        world.run(1);
        world.backup_failure = Some(failure);
        world.drill();
        world.restart(MINUTE * 120);
        world.run(2);
        assert_shows(&mut world, false, "backup (webhook) rejected its last request");
    }
}

#[test]
fn new_settings_need_a_drill_but_keep_the_heartbeat_even_if_the_clock_is_set_back() {
    let mut world = protected();
    world.now = world.now - MINUTE * 60;
    world.drill();
    assert_shows(&mut world, true, "");
    world.now = world.now - MINUTE * 60;
    world.key = "second";
    assert_shows(&mut world, false, "is not yet proven with its present settings");
    assert!(world.verdict().keeps_heartbeat());
    world.drill();
    assert_shows(&mut world, true, "");
}

#[test]
fn the_first_line_follows_what_the_backup_sends() {
    let mut world = protected();
    world.fire_every_rule();
    let mut seen = Vec::new();
    for _ in 0..12 {
        world.run(1);
        let summary = world.verdict().summary;
        assert_eq!(summary.ends_with("so tocsin paged backup."), !world.paged.is_empty());
        seen.push(summary);
    }
    assert!(seen[11].contains("Alertmanager had not notified oncall (webhook)"), "{seen:?}");

    let mut world = protected();
    world.reload_backup(&Route::to("none"));
    world.fire_every_rule();
    world.run(12);
    assert!(world.verdict().paging_failure.unwrap().ends_with("mutes or discards the alert."));
}

#[test]
fn a_failing_pager_is_a_warning_until_it_leaves_the_configuration() {
    let mut world = protected();
    world.fire_every_rule();
    world.run(10);
    world.verdict();
    world.resolve_every_rule();
    world.restart(MINUTE * 120);
    world.verdict();
    world.run(1);
    assert_shows(
        &mut world,
        true,
        "oncall (webhook) is failing (first 2h ago; reason: clientError)",
    );
    let command = "`amtool alert add alertname=PagerTest --alertmanager.url=http://am`";
    assert_shows(&mut world, true, command);
    world.rename_alertmanager_receiver("oncall", "sre");
    world.run(1);
    assert!(world.verdict().pagers.iter().all(|pager| pager.missed_at.is_none()));
    world.reload_alertmanager(&Route::to("oncall"));
    world.run(1);
    assert_eq!(world.verdict().lines().len(), 1);
}

#[test]
#[ignore = "slow"]
fn a_page_that_is_silenced_for_over_a_day_is_a_warning() {
    let mut world = protected();
    world.alertmanager.silences_all = true;
    world.fire_every_rule();
    world.run(10);
    world.verdict();
    world.run(23 * 60);
    assert_eq!(world.verdict().lines().len(), 1);
    world.run(61);
    assert_shows(&mut world, true, "for over a day, so no one is paged: A");
}

#[test]
fn a_lone_alertmanager_that_keeps_restarting_is_a_warning_for_an_hour() {
    let mut world = protected();
    for _ in 0..2 {
        assert_eq!(world.verdict().lines().len(), 1);
        world.restart_alertmanager();
        world.run(5);
    }
    assert_shows(&mut world, true, "has started 3 times within an hour");
    world.run(60);
    assert_eq!(world.verdict().lines().len(), 1);
}

#[test]
fn failing_chat_is_a_warning_and_pages_no_one() {
    let mut world = protected();
    world.reload_alertmanager(&Route::to("chat"));
    world.fire_every_rule();
    world.run(12);
    let lines = world.verdict().lines().join("\n");
    assert!(lines.contains("Alertmanager's slack notifications are failing (first "), "{lines}");
    assert!(world.paged.is_empty());

    // These routes have no pager, which is the only reason to mark Pagers.
    let path = world.verdict().path.unwrap();
    let pagers = path.parts.iter().find(|part| part.id == PartId::Pagers).unwrap();
    for problem in pagers.findings.iter().filter(|it| it.is_problem) {
        let reasons = ["leads to one of --delivery.pagers", "none of your rules to a pager"];
        assert!(reasons.iter().any(|it| problem.message.contains(it)), "{problem:?}");
    }
    assert!(path.notes[0].message.contains("slack notifications"));
}

/// The status of Pagers, on which the picture and the command must agree.
fn pagers_status(world: &mut World) -> LinkStatus {
    let verdict = world.verdict();
    let (parts, links) = (verdict.path.unwrap().parts, verdict.printed.links);
    let part = parts.iter().find(|part| part.id == PartId::Pagers).unwrap();
    let link = links.iter().find(|link| link.id == LinkId::Pagers).unwrap();
    assert_eq!(part.status, link.status);
    link.status
}

#[test]
fn the_command_marks_the_pagers_as_the_picture_does() {
    let mut world = protected();
    assert_eq!(pagers_status(&mut world), LinkStatus::Ok);
    world.fire_every_rule();
    for _ in 0..10 {
        world.run(1);
        pagers_status(&mut world);
    }
    assert_eq!(pagers_status(&mut world), LinkStatus::Failed);

    let mut world = protected();
    world.alertmanager.is_up = false;
    assert_eq!(pagers_status(&mut world), LinkStatus::Unknown);
}

#[test]
fn protection_lost_reaches_the_backup_only_once_no_route_leads_to_a_pager() {
    let mut world = protected();
    world.raise("ProtectionLost");
    world.run(15);
    assert!(world.paged.is_empty());
    world.reload_alertmanager(&Route::to("none"));
    world.run(11);
    assert!(world.paged.contains("ProtectionLost"));
}

#[test]
fn a_crash_loop_of_the_only_alertmanager_stops_the_heartbeat_until_it_has_run_for_5m() {
    let mut world = protected();
    for is_protected in [true, false] {
        world.restart_alertmanager();
        world.run(2);
        assert_eq!(world.verdict().keeps_heartbeat(), is_protected);
    }
    world.run(3);
    assert_shows(&mut world, true, "has started 3 times");
}

#[test]
fn the_heartbeat_does_not_start_before_the_first_drill() {
    let mut world = undrilled();
    assert_shows(&mut world, false, "has never delivered");
    assert!(!world.verdict().keeps_heartbeat());
}

#[test]
fn a_second_integration_needs_a_drill_but_keeps_the_heartbeat() {
    let mut world = protected();
    world.add_backup_integration();
    assert_shows(&mut world, false, "has never delivered");
    assert!(world.verdict().keeps_heartbeat());
}

#[test]
fn an_earlier_delivery_that_is_counted_late_does_not_prove_new_settings() {
    let mut world = protected();
    world.run(2);
    world.key = "second";
    world.verdict();
    world.count_delivery(world.now - MINUTE);
    assert_shows(&mut world, false, "is not yet proven with its present settings");
}

#[test]
fn the_backup_is_blamed_only_for_its_own_routes() {
    let failed_parts = |world: &mut World| {
        world.run(1);
        let parts = world.verdict().path.unwrap().parts.into_iter();
        Vec::from_iter(parts.filter(|it| it.status == LinkStatus::Failed).map(|it| it.id))
    };
    let mut world = protected();
    world.reload_alertmanager(&Route::to("chat"));
    assert_eq!(failed_parts(&mut world), [PartId::Pagers]);
    assert_shows(&mut world, false, "Alertmanager routes none of your rules to a pager");
    assert_shows(&mut world, false, "`tocsin audit`");

    world.reload_alertmanager(&Route::to("oncall"));
    world.reload_backup(&Route::to("none"));
    assert_eq!(failed_parts(&mut world), [PartId::Receivers]);
}
