//! Storms of alerts while the Alertmanager is down.

use std::time::Duration;

use super::*;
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
