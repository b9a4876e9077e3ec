//! What escalation rules cost with many groups.

use std::time::Duration;

use tokio::time::Instant;

use super::*;
use crate::engine::tests::sim::labels;
use crate::engine::{Engine, Plan, StoreLimits};
use crate::model::{Alert, DeliveryOutcome, LabelSet};

/// Every rule applies to every alert. The `undelivered` ones are checked and find the alert
/// delivered, and the others are not yet due at the end.
fn engine(rules: u64) -> Engine {
    let escalations = (0..rules).map(|index| match index % 2 {
        0 => rule("sms", EscalateWhen::Undelivered, 120 + index),
        _ => rule("lead", EscalateWhen::Unacknowledged, 3600 + index),
    });
    let plan = Plan::new(PlanDefinition { escalations: escalations.collect(), ..definition() });
    let mut engine = Engine::new(StoreLimits::default());
    engine.handle(START, Input::PlanApplied(Arc::new(plan.unwrap())));
    engine
}

/// The time that 15 minutes of resends and flushes take, and the size of the snapshot.
fn measure(groups: usize, rules: u64) -> (Duration, usize) {
    let mut engine = engine(rules);
    let all: Vec<LabelSet> =
        (0..groups).map(|group| labels(&[("group", &group.to_string())])).collect();
    let mut notifications = 0;
    let started = Instant::now();
    for now in (0..30).map(|half_minutes| START + secs(half_minutes * 30)) {
        engine.poll(now);
        while let Some(action) = engine.next_action() {
            let Action::Deliver(notification) = action else { continue };
            let (delivery, outcome) = (notification.delivery, DeliveryOutcome::Delivered(None));
            engine.handle(now, Input::Delivery(DeliveryInput::Finished { delivery, outcome }));
            notifications += 1;
        }
        for batch in all.chunks(64).filter(|_| now.since(START).as_secs().is_multiple_of(60)) {
            let alerts = batch.iter().map(|labels| Alert {
                labels: labels.clone(),
                annotations: LabelSet::default(),
                starts_at: START,
                ends_at: now + secs(240),
                updated_at: now,
                generator_url: Arc::from(""),
                timeout: false,
            });
            engine.handle(now, Input::Alerts { alerts: alerts.collect(), path: None });
        }
    }
    let elapsed = started.elapsed();
    assert_eq!((notifications, engine.delivery().dispatcher().groups().count()), (groups, groups));
    (elapsed, engine.snapshot().into_bytes().len())
}

#[test]
fn rules_add_no_groups_and_a_fixed_amount_of_state() {
    let added = |rules| measure(200, rules).1 - measure(100, rules).1;
    let (none, two, twenty) = (added(0), added(2), added(20));
    assert_eq!(two, twenty);
    assert!(two < none + 100 * 50, "100 groups add {two} bytes with rules and {none} without");
}

#[test]
#[ignore = "long"]
fn long_twenty_rules_cost_at_most_twice_as_much_and_scale_linearly() {
    let [small, large] = [5_000, 50_000].map(|groups| {
        let [none, twenty] = [0, 20].map(|rules| {
            let (time, bytes) = (0..2).map(|_| measure(groups, rules)).min().unwrap();
            println!("{groups} groups, {rules} rules: {time:.2?}, snapshot of {bytes} bytes");
            time
        });
        (none, twenty)
    });
    assert!(large.1 < large.0 * 2, "{large:?}");
    assert!(large.1 < small.1 * 20, "{small:?} {large:?}");
}
