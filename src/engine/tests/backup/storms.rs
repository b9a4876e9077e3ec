//! Storms of alerts while the Alertmanager is down.

use std::time::Duration;

use super::*;
use crate::engine::backup::need::stored_evidence::LastSeen;
use crate::engine::tests::sim::Answer;
use crate::engine::tests::world::alert;
use crate::engine::{Report, ReportLevel};
use crate::model::Timestamp;

#[test]
fn a_storm_that_notifies_no_one_flushes_its_group_once_a_second() {
    let mut world = site(1);
    world.backup.receivers[0].integrations.clear();
    world.start();
    world.cut_off();
    world.fire("first");
    world.run_to_second(200);
    world.sidecar.engine.set_report_level(ReportLevel::Everything);
    for number in 0..500 {
        world.sidecar.fire(&[("name", &number.to_string())]);
        world.sidecar.advance(Duration::from_millis(10));
    }
    assert_eq!(world.sidecar.engine.delivery().stranded(), 501);
    let reports = world.sidecar.engine.take_reports().into_iter();
    let flushes = reports.filter(|(_, report)| matches!(report, Report::Flushing { .. })).count();
    assert_eq!(flushes, 6, "one at the first push, and one after each of the five seconds");
}

const UNSEEN: [&str; 3] = ["x", "y", "z"];

/// 500 groups fire at the start, and then the three of `UNSEEN`, which start at `starts_at`. The
/// Alertmanager is down from 1:10 on, so all are stranded together at 3:10.
fn outage(is_storm_confirmed: bool, starts_at: Timestamp) -> World {
    let mut world = World::with(&upstream(), 1, |_| ());
    let until = START + secs(3600);
    let alerts = (0..500).map(|number| alert(&number.to_string(), "", (START, until), START));
    let event = Input::Alerts { alerts: alerts.collect(), path: None };
    let storm = world.sidecar.handle(event).accepted;
    world.run_to_second(55);
    let now = world.now();
    world.push(UNSEEN.map(|name| alert(name, "", (starts_at, until), now)).into());
    if is_storm_confirmed {
        let last_seen =
            &mut world.sidecar.engine.delivery.needs.as_mut().unwrap().evidence.last_seen;
        last_seen.extend(storm.iter().map(|alert| (alert.id, LastSeen::Paged(START + secs(30)))));
        world.sidecar.checkpoint();
    }
    world.run_to_second(70);
    world.reconnect();
    world.cut_off();
    world
}

/// How many of the first `count` notifications are for `UNSEEN`.
fn unseen_among(world: &mut World, count: usize) -> usize {
    let sent = world.sidecar.take_sent();
    sent[..count].iter().filter(|(_, names)| UNSEEN.contains(&names[0].as_str())).count()
}

#[test]
fn unseen_alerts_are_sent_before_confirmed_ones() {
    let mut world = outage(true, START - secs(60));
    world.run_to_second(200);
    assert_eq!(unseen_among(&mut world, 3), 3);
}

#[test]
#[ignore = "slow"]
fn unseen_alerts_and_then_the_latest_ones_are_the_first_to_pass_a_rate_limit() {
    for (is_storm_confirmed, starts_at) in [(true, START - secs(60)), (false, START + secs(55))] {
        let mut world = outage(is_storm_confirmed, starts_at);
        world.sidecar.answers.insert("team".to_owned(), Answer::RateLimited);
        world.run_to_second(230);
        world.sidecar.answers.clear();
        world.run_to_second(250);
        // The last rejection may have given one turn to the longest wait.
        assert_eq!(unseen_among(&mut world, 4), 3, "confirmed: {is_storm_confirmed}");
    }
}
