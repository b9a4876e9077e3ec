//! A firing that ends before an Alertmanager has notified it is delivered late.

use std::time::Duration;

use super::site::DAY;
use super::site::{
    copies, definition, ending, event, notified, resolve, restart, with_link, world,
};
use crate::engine::backup::outcome::open::FactChanges;
use crate::engine::tests::sim::{Answer, labels, secs};
use crate::engine::tests::world::{MINUTE, NOTHING, PROMETHEUS, Views, World, alert};
use crate::engine::{DeliveryInput, DirectPath, Input};
use crate::model::{Alert, ChangeOutcome, ENDED_AT, NamedTimeInterval, PageOutcome, TimeInterval};

const PAGED_AND_RESOLVED: [&str; 2] = ["job", "-job"];

/// `job` fires for so many seconds while the Alertmanagers are down.
fn fire_during_outage(world: &mut World, seconds: u64) {
    world.run(1);
    world.kill_alertmanagers();
    let annotations = labels(&[("description", "The export has failed.")]);
    world.push(vec![Alert { annotations, ..with_link(world, "job", DAY) }]);
    world.wait(seconds);
    world.push(vec![resolve(world, "job")]);
    world.wait(MINUTE);
}

fn after_return(world: &mut World) -> Vec<String> {
    restart(world);
    world.run(world.elapsed() / MINUTE + 12);
    assert_eq!(world.sidecar.engine.ledger().balance().pending, 0);
    notified(world)
}

#[test]
fn a_late_page_has_the_firings_text_and_its_real_end() {
    let mut world = world(false, 1);
    fire_during_outage(&mut world, 2 * MINUTE);
    let ended_at = (world.now() - secs(MINUTE)).to_rfc3339_millis();
    assert_eq!(after_return(&mut world), PAGED_AND_RESOLVED);

    let annotations = &world.alertmanagers[0].sim.sent[0].notification.alerts[0].annotations;
    assert_eq!(annotations.get(ENDED_AT), Some(&*ended_at));
    assert_eq!(annotations.get("description"), Some("Delivered late. The export has failed."));
    assert_eq!(world.sidecar.engine.ledger().balance().count(ChangeOutcome::DeliveredLate), 1);
}

#[test]
fn a_late_page_without_a_description_gets_one() {
    let mut world = world(false, 1);
    world.run(1);
    world.kill_alertmanagers();
    world.push(vec![with_link(&world, "job", 2 * MINUTE)]);
    world.run(5);
    after_return(&mut world);

    let annotations = &world.alertmanagers[0].sim.sent[0].notification.alerts[0].annotations;
    assert_eq!(annotations.get("description"), Some("Delivered late."));
}

#[test]
fn the_text_of_an_ended_firing_counts_until_it_is_delivered() {
    let (mut world, text) = (world(false, 1), "x".repeat(50_000));
    world.run(1);
    world.kill_alertmanagers();
    let annotations = labels(&[("log", &text)]);
    world.push(vec![Alert { annotations, ..with_link(&world, "job", DAY) }]);
    world.run(3);
    world.push(vec![resolve(&world, "job")]);
    assert!(world.sidecar.engine.store_bytes() > text.len());

    assert_eq!(after_return(&mut world), PAGED_AND_RESOLVED);
    assert!(world.sidecar.engine.store_bytes() < text.len());
}

#[test]
fn it_pages_across_a_restart_of_tocsin_until_the_age_limit() {
    for (max_age, downtime, pages) in [(24, 23, true), (24, 25, false), (0, 0, false)] {
        let mut world = world(false, 2);
        world.sidecar.engine.limits.late_max_age = Duration::from_hours(max_age);
        world.restart_sidecar(0);
        fire_during_outage(&mut world, 2 * MINUTE);
        world.restart_sidecar(downtime * 60 * MINUTE);
        let expected = if pages { &PAGED_AND_RESOLVED[..] } else { &[] };
        assert_eq!(after_return(&mut world), expected, "{downtime}h of {max_age}h");
    }
}

#[test]
fn a_firing_that_is_lost_in_a_crash_before_its_flush_is_sent_again() {
    let mut world = world(false, 1);
    world.run(1);
    world.push(vec![event(&world, "job")]);
    world.wait(10);
    world.kill_alertmanagers();
    world.wait(MINUTE);
    world.push(vec![resolve(&world, "job")]);
    world.wait(MINUTE);
    assert_eq!(after_return(&mut world), PAGED_AND_RESOLVED);
}

#[test]
fn an_event_whose_own_end_passes_during_the_outage_pages() {
    let mut world = world(false, 1);
    world.run(1);
    world.kill_alertmanagers();
    world.push(vec![with_link(&world, "job", 2 * MINUTE)]);
    world.run(10);
    assert_eq!(after_return(&mut world), PAGED_AND_RESOLVED);
}

#[test]
fn a_resolve_pages_if_its_firing_fell_in_the_downtime_of_its_only_path() {
    // Each case is the path, and how long before tocsin's start the alert began.
    for (is_only_path, minutes, pages) in [(true, 8, true), (true, 12, false), (false, 8, false)] {
        let mut world = world(false, 1);
        world.run(5);
        world.restart_sidecar(10 * MINUTE);

        for _resend in 0..2 {
            let now = world.now();
            let start = world.sidecar.engine.delivery.grace.started_at;
            let period = (start - secs(minutes * MINUTE), start - secs(2 * MINUTE));
            let alerts = vec![alert("job", "http://prometheus/graph?g0.expr=up", period, now)];
            world.sidecar.handle(if is_only_path {
                Input::SocketAlerts(alerts)
            } else {
                Input::Alerts { alerts, path: None }
            });
            world.run(world.elapsed() / MINUTE + 12);
        }

        let expected = if pages { &PAGED_AND_RESOLVED[..] } else { &[] };
        assert_eq!(notified(&world), expected, "{is_only_path} {minutes}m");
    }
}

#[test]
fn a_jobs_stored_failure_pages_although_its_stored_success_follows_at_once() {
    let mut world = world(false, 1);
    world.run(1);
    let failure = with_link(&world, "job", DAY);
    world.restart_sidecar(60 * MINUTE);

    world.push(vec![failure]);
    world.push(vec![ending(&world, "job", world.now() - secs(30 * MINUTE))]);
    world.run(world.elapsed() / MINUTE + 12);
    assert_eq!(notified(&world), PAGED_AND_RESOLVED);
}

#[test]
fn the_polled_prometheus_is_late_although_it_lists_the_alertmanager() {
    for is_listed in [false, true] {
        let mut world = world(false, 1);
        let url = world.alertmanagers[0].destination.url.clone();
        world.sidecar.handle(Input::Delivery(DeliveryInput::DirectPath(Box::new(DirectPath {
            sender: Some(PROMETHEUS.into()),
            listed: is_listed.then_some(url).into_iter().collect(),
            has_list: true,
            is_only_path: !is_listed,
            ..DirectPath::default()
        }))));
        world.run(1);

        world.kill_alertmanagers();
        let (starts_at, link) = (world.now(), format!("{PROMETHEUS}/graph?g0.expr=up"));
        for lasts in [4 * MINUTE, 0] {
            let now = world.now();
            world.push(vec![alert("job", &link, (starts_at, now + secs(lasts)), now)]);
            world.wait(MINUTE);
        }
        assert_eq!(after_return(&mut world), PAGED_AND_RESOLVED, "listed: {is_listed}");
    }
}

#[test]
fn a_late_or_silenced_firing_is_not_reported_as_lost() {
    for (is_silenced, outcome) in [(false, PageOutcome::Paged), (true, PageOutcome::NoPageDue)] {
        let mut world = world(false, 1);
        world.flags.backup.confirm = true;
        world.start();
        if is_silenced {
            world.silence("job", 10 * MINUTE);
        }
        fire_during_outage(&mut world, 2 * MINUTE);
        world.wait(20 * MINUTE);
        after_return(&mut world);

        let mut counts = world.sidecar.engine.outcome_counts();
        counts.retain(|(_, count)| *count > 0);
        assert_eq!(counts, [(outcome, 1)]);
        assert_eq!(world.sidecar.engine.ledger().lost_events().len(), 0);
    }
}

/// A forwarder that sees its pagers, with a history.
fn watched_world() -> (World, Views) {
    let mut world = world(false, 1);
    world.flags.backup.confirm = true;
    world.start_without_data();
    let views = Views::attach(&mut world);
    (world, views)
}

fn answer(views: &mut Views, world: &mut World, name: &str) -> serde_json::Value {
    views.explain(world, name, None)["verdict"]["answer"]["name"].clone()
}

#[test]
fn a_firing_is_waiting_until_its_late_page_is_confirmed() {
    let (mut world, mut views) = watched_world();
    fire_during_outage(&mut world, 2 * MINUTE);
    world.wait(2 * MINUTE);
    assert_eq!(answer(&mut views, &mut world, "job"), "Waiting");
    assert_eq!(views.report(&mut world)["shouldHavePaged"], serde_json::json!([]));

    after_return(&mut world);
    assert_eq!(answer(&mut views, &mut world, "job"), "Paged 5m late");
}

#[test]
fn no_page_is_due_for_a_firing_that_is_inhibited_throughout_an_outage() {
    let (mut world, mut views) = watched_world();
    world.push(vec![with_link(&world, "Maintenance", DAY)]);
    fire_during_outage(&mut world, 2 * MINUTE);
    after_return(&mut world);
    assert_eq!(answer(&mut views, &mut world, "job"), "No page due");
}

#[test]
fn a_page_that_was_on_time_is_not_late_because_it_was_sent_again() {
    let (mut world, mut views) = watched_world();
    world.run(1);
    world.push(vec![with_link(&world, "job", DAY)]);
    world.wait(2 * MINUTE);
    world.kill_alertmanagers();
    world.push(vec![resolve(&world, "job")]);
    world.wait(3 * MINUTE);
    after_return(&mut world);

    assert_eq!(answer(&mut views, &mut world, "job"), "Paged");
    assert_eq!(views.report(&mut world)["forwardedLate"], serde_json::json!([]));
}

#[test]
fn a_late_page_that_the_pager_rejects_is_missed_unless_its_own_entry_silences_it() {
    let mut world = world(false, 1);
    world.flags.backup.confirm = true;
    world.silence("job", 10 * MINUTE);
    let mut other = world.alertmanagers[0].definition();
    other.receivers[0].name = "second".into();
    other.routes[0].receiver = Some("second".into());
    world.add_entry(&other);
    world.alertmanagers.iter_mut().for_each(|it| it.has_metrics = true);
    world.answer("second", Answer::Refuse);

    fire_during_outage(&mut world, 2 * MINUTE);
    assert_eq!(after_return(&mut world), NOTHING);
    let missed = world.sidecar.engine.untold_misses(world.now());
    assert_eq!(
        Vec::from_iter(missed.iter().flat_map(|it| &it.pager).map(|it| &*it.receiver)),
        ["second"]
    );
    assert!(world.sidecar.engine.outcome_counts().contains(&(PageOutcome::Missed, 1)));
}

#[test]
fn a_read_that_began_before_a_silenced_firing_was_skipped_does_not_make_it_lost() {
    let mut world = world(false, 1);
    world.flags.backup.confirm = true;
    world.start();
    world.silence("job", 10 * MINUTE);
    fire_during_outage(&mut world, 2 * MINUTE);
    let open = world.sidecar.engine.forwarded(world.now()).open.into_iter();
    let changed = open.map(|it| (it.firing.facts.as_ref().clone(), vec![it.key])).collect();

    restart(&mut world);
    world.wait(MINUTE);
    let stale = FactChanges { changed, closed: Vec::new() };
    world.sidecar.handle(Input::Delivery(DeliveryInput::Facts(stale)));
    world.wait(10 * MINUTE);

    let mut counts = world.sidecar.engine.outcome_counts();
    counts.retain(|(_, count)| *count > 0);
    assert_eq!(counts, [(PageOutcome::NoPageDue, 1)]);
}

#[test]
fn a_firing_that_is_shorter_than_group_wait_does_not() {
    let mut world = world(false, 1);
    fire_during_outage(&mut world, 20);
    assert_eq!(after_return(&mut world), NOTHING);
}

#[test]
fn only_a_silence_that_covered_the_whole_firing_mutes_it() {
    for (until, expected) in [(3 * MINUTE + 30, &[][..]), (2 * MINUTE, &PAGED_AND_RESOLVED)] {
        let mut world = world(false, 1);
        world.silence("job", until);
        fire_during_outage(&mut world, 2 * MINUTE);
        assert_eq!(after_return(&mut world), expected, "silenced until {until}s");
    }
}

#[test]
fn a_firing_that_a_time_interval_covered_is_not_sent() {
    let (mut world, mut muted) = (world(false, 1), definition());
    let always = vec![TimeInterval::default()];
    muted.time_intervals = vec![NamedTimeInterval { name: "always".into(), intervals: always }];
    muted.routes[0].mute_time_intervals = vec!["always".into()];
    world.reload(&muted);

    fire_during_outage(&mut world, 2 * MINUTE);
    after_return(&mut world);
    assert_eq!(copies(&world, 0, "job"), 1, "only its resolve");
}

#[test]
fn a_firing_that_was_inhibited_throughout_does_not_page() {
    let mut world = world(false, 1);
    world.push(vec![with_link(&world, "Maintenance", 3 * MINUTE + 30)]);
    fire_during_outage(&mut world, 2 * MINUTE);
    assert!(!after_return(&mut world).contains(&"job".to_owned()));
}

#[test]
fn a_late_inhibitor_pages_and_does_not_mute_a_new_alert() {
    let mut world = world(false, 1);
    world.run(1);
    world.kill_alertmanagers();
    world.push(vec![with_link(&world, "Maintenance", DAY)]);
    world.run(3);
    world.push(vec![resolve(&world, "Maintenance")]);
    world.run(4);
    restart(&mut world);
    world.run(5);

    world.push(vec![with_link(&world, "job", DAY)]);
    world.run(6);
    assert_eq!(notified(&world), ["Maintenance", "job"]);
}
