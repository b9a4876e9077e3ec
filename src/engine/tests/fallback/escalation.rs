//! Escalation rules in fallback mode.

use super::*;
use crate::engine::tests::escalation::{definition, time, transcript};

#[test]
fn only_stranded_alerts_escalate() {
    let definition = PlanDefinition { options: fallback_plan("eu").options, ..definition() };
    let mut site = Site::new(definition, vec![Link::new(1, "am")]);
    site.fire("a");
    site.run(time("20:00"));
    site.links[0].is_up = false;
    site.run(time("50:00"));
    site.links[0].is_up = true;
    site.run(time("52:00"));
    site.resolve("a");
    site.run(time("90:00"));
    assert_eq!(
        transcript(&site.sim.sent),
        ["22:00 oncall a", "32:00 oncall a", "37:00 lead a", "57:00 lead -a", "57:00 oncall -a"]
    );
    assert!(site.sim.sent.iter().all(|sent| sent.notification.fallback));
}
