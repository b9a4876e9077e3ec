//! A shadow: everything is decided, nobody is notified, and nobody believes that somebody was.

use super::sim::{Sim, plan, root, secs, sent};
use crate::engine::report::{Report, RequestStatus};
use crate::engine::{Options, PlanDefinition, ReportLevel};
use crate::model::{Outcome, Suppression, Timestamp};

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
fn it_decides_as_if_it_had_notified_and_tells_no_peer() {
    let mut sim = Sim::new(definition(true));
    sim.engine.set_report_level(ReportLevel::Changes);
    sim.fire(&[("name", "a")]);
    sim.advance(secs(5 * 3600));
    sim.resolve(&[("name", "a")]);
    sim.advance(secs(600));
    assert_eq!(
        withheld(&mut sim),
        [(30, 1), (14730, 1), (18030, 1)],
        "as anybody else, repeats too"
    );
    assert_eq!((sim.take_sent(), sim.attempts), (vec![], 0));
    assert!(sim.gossip.is_empty(), "{:?}", sim.gossip);
    let balance = sim.engine.delivery().balance();
    assert!(balance.is_balanced());
    assert_eq!((balance.pending, balance.count(Outcome::Suppressed(Suppression::Shadow))), (0, 2));
}

#[test]
fn after_a_start_it_does_not_repeat_itself() {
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
fn whoever_notifies_from_now_on_has_notified_nobody_yet() {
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
    // As rule engines do for a quarter of an hour.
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
