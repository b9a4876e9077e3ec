//! Shadow mode makes every decision, but sends no notification and tells no peer that it did.

use super::sim::{Sim, plan, root, secs, sent};
use crate::engine::report::{Report, RequestStatus};
use crate::engine::{Action, Options, PlanDefinition, ReportLevel};
use crate::model::{ChangeOutcome, Suppression, Timestamp};

fn definition(shadow: bool) -> PlanDefinition {
    PlanDefinition {
        options: Options { shadow, ..Options::default() },
        ..plan(vec![root(&["name"])])
    }
}

/// When notifications were withheld, in seconds, and how many alerts each had.
fn withheld(sim: &mut Sim) -> Vec<(u64, usize)> {
    let is_withheld = |(at, report): (Timestamp, Report)| match report {
        Report::Notify { request, answer: RequestStatus::Withheld } => {
            Some((at.since(super::sim::START).as_secs(), request.alerts.len()))
        }
        _ => None,
    };
    sim.engine.take_reports().into_iter().filter_map(is_withheld).collect()
}

#[test]
fn decides_as_if_it_had_notified_and_gossips_nothing() {
    let mut sim = Sim::new(definition(true));
    sim.engine.set_report_level(ReportLevel::Changes);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(5 * 3600));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(600));
    assert_eq!(withheld(&mut sim), [(30, 1), (14730, 1), (18030, 1)], "including repeats");
    assert_eq!((sim.take_sent(), sim.attempts), (vec![], 0));
    let is_only_rendered =
        matches!(sim.gossip[..], [Action::Render(_), Action::Render(_), Action::Render(_)]);
    assert!(is_only_rendered, "{:?}", sim.gossip);
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced());
    assert_eq!(
        (balance.pending, balance.count(ChangeOutcome::Suppressed(Suppression::Shadow))),
        (0, 2)
    );
}

#[test]
fn a_restart_repeats_no_withheld_notification() {
    let mut sim = Sim::new(definition(true));
    sim.fire(&[("name", "a")]);
    sim.advance(secs(60));
    sim.kill();
    sim.engine.set_report_level(ReportLevel::Changes);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(600));
    assert_eq!(withheld(&mut sim), []);
}

#[test]
fn withheld_notifications_are_sent_when_shadow_mode_ends() {
    let mut sim = Sim::new(definition(false));
    sim.fire(&[("name", "real")]);
    sim.fire(&[("name", "ended")]);
    sim.advance(secs(60));
    assert_eq!(sim.take_sent(), [sent(30, &["real"]), sent(30, &["ended"])]);
    sim.apply(definition(true));
    sim.fire(&[("name", "shadow")]);
    sim.fire(&[("name", "over")]);
    sim.advance(secs(60));
    sim.resolve(&[("name", "over")]);
    sim.resolve(&[("name", "ended")]);
    sim.advance(secs(400));
    sim.kill();
    sim.apply(definition(false));
    // Rule engines resend a resolved alert for 15 minutes.
    sim.resolve(&[("name", "ended")]);
    for name in ["real", "shadow"] {
        sim.fire(&[("name", name)]);
    }
    sim.advance(secs(600));
    assert_eq!(
        sim.take_sent().into_iter().map(|(_, names)| names).collect::<Vec<_>>(),
        [["shadow"], ["-ended"]]
    );
}
