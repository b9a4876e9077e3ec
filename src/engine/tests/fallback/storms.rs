//! Storms of alerts while the Alertmanager is down.

use std::time::Duration;

use super::*;
use crate::engine::protection::fallback::evidence::Mark;
use crate::engine::tests::sim::Answer;
use crate::engine::{Report, ReportLevel};

#[test]
fn a_storm_that_notifies_no_one_flushes_its_group_once_a_second() {
    let mut definition = fallback_plan("eu");
    definition.receivers[0].integrations.clear();
    let mut site = Site::new(definition, vec![Link::new(1, "am")]);
    site.links[0].is_up = false;
    site.fire("first");
    site.run(200);
    site.sim.engine.set_report_level(ReportLevel::Everything);
    for number in 0..500 {
        site.sim.fire(&[("name", &number.to_string())]);
        site.sim.advance(Duration::from_millis(10));
    }
    assert_eq!(site.sim.engine.delivery().stranded(), 501);
    let reports = site.sim.engine.take_reports().into_iter();
    let flushes = reports.filter(|(_, report)| matches!(report, Report::Flushing { .. })).count();
    assert_eq!(flushes, 6, "one at the first push, and one after each of the five seconds");
}

const UNSEEN: [&str; 3] = ["x", "y", "z"];

/// 500 groups fire at the start, and then the three of `UNSEEN`, which start at `starts_at`. The
/// Alertmanager is down from 1:10 on, so all are stranded together at 3:10.
fn outage(is_storm_confirmed: bool, starts_at: Timestamp) -> Site {
    let definition = PlanDefinition { routes: vec![root(&["name"])], ..fallback_plan("eu") };
    let mut site = Site::new(definition, vec![Link::new(1, "am")]);
    let mut storm = Vec::new();
    for number in 0..500 {
        storm.extend(site.sim.push(&[("name", &number.to_string())], START, START + secs(3600)));
    }
    site.run(55);
    for name in UNSEEN {
        site.sim.push(&[("name", name)], starts_at, START + secs(3600));
    }
    if is_storm_confirmed {
        let marks = &mut site.sim.engine.delivery.coverage.as_mut().unwrap().evidence.marks;
        marks.extend(storm.iter().map(|alert| (alert.id, Mark::Paged(START + secs(30)))));
        site.sim.checkpoint();
    }
    site.run(70);
    site.links[0].is_up = false;
    site
}

/// How many of the first `count` notifications are for `UNSEEN`.
fn unseen_among(site: &mut Site, count: usize) -> usize {
    let sent = site.sim.take_sent();
    sent[..count].iter().filter(|(_, names)| UNSEEN.contains(&names[0].as_str())).count()
}

#[test]
fn unseen_alerts_are_sent_before_confirmed_ones() {
    let mut site = outage(true, START - secs(60));
    site.run(200);
    assert_eq!(unseen_among(&mut site, 3), 3);
}

#[test]
fn unseen_alerts_and_then_the_latest_ones_are_the_first_to_pass_a_rate_limit() {
    for (is_storm_confirmed, starts_at) in [(true, START - secs(60)), (false, START + secs(55))] {
        let mut site = outage(is_storm_confirmed, starts_at);
        site.sim.answers.insert("team".to_owned(), Answer::RateLimited);
        site.run(230);
        site.sim.answers.clear();
        site.run(250);
        // The last rejection may have given one turn to the longest wait.
        assert_eq!(unseen_among(&mut site, 4), 3, "confirmed: {is_storm_confirmed}");
    }
}
