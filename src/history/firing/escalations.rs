//! Finds why an escalation rule has not notified its receiver.

use super::evidence::FiringEvidence;
use super::receivers::{Decider, Impact, Target, TargetState};
use crate::engine::Route;
use crate::history::rules::Rule;
use crate::model::{EscalateWhen, Escalation, sentence};

/// The state of a `receiver` to which an escalation rule leads from one of the `routes`. `targets` are
/// the other receivers.
pub(super) fn target(
    evidence: &FiringEvidence<'_>,
    routes: &[(usize, &Route)],
    targets: &[Target],
    receiver: &str,
) -> Option<Target> {
    let (plan, labels) = (evidence.plan()?, evidence.labels?);
    let derived = routes.iter().flat_map(|(_, route)| plan.routes.derived_from(route));
    let states = derived.filter_map(|(_, route)| {
        let rule = route.options.escalation.as_deref().filter(|rule| *rule.to == *receiver)?;
        let excluded = route.matchers.iter().find(|matcher| !matcher.matches(labels));
        let hold = excluded.map(|matcher| format!("the rule's matcher {matcher} excludes it"));
        Some((rule, hold.or_else(|| holds(evidence, rule, targets))))
    });
    let (rule, hold) = states.min_by_key(|(_, hold)| hold.is_some())?;

    let is_pending = hold.is_none() && evidence.end().is_none();
    let (from, condition) = (&rule.from, rule.condition());
    let hold = hold.map(|hold| format!(": {hold}")).unwrap_or_default();
    let why = format!("The alert has not escalated from {from} to {receiver} ({condition}){hold}");
    let rule = Rule { text: from.to_string(), file: rule.file.to_string(), line: rule.line };
    Some(Target {
        receiver: receiver.to_owned(),
        integration: String::new(),
        state: TargetState::NotEscalated { is_pending, why: sentence(&why) },
        decider: Some(Box::new(Decider::Escalation(rule))),
    })
}

/// What keeps the rule from applying, apart from its timer.
fn holds(evidence: &FiringEvidence<'_>, rule: &Escalation, targets: &[Target]) -> Option<String> {
    let from = &rule.from;
    let mut source = targets.iter().filter(|it| *it.receiver == **from).map(|it| &it.state);
    let is_settled = |state: &TargetState| match state {
        TargetState::Failed(failure) => failure.impact != Impact::Missed,
        _ => matches!(state, TargetState::Notified(_) | TargetState::NoIntegrations),
    };
    if rule.when == EscalateWhen::Undelivered && source.clone().all(is_settled) {
        return Some(format!("no message to {from} is undelivered"));
    }

    let at = evidence.end().or_else(|| Some(evidence.current?.0.at))?;
    if !evidence.plan()?.is_active(rule, at) {
        let intervals = rule.active_time_intervals.join(", ");
        return Some(format!("the rule is active only during {intervals}"));
    }

    let (live, alert) = evidence.current?;
    match (live.acknowledgement(alert), rule.when == EscalateWhen::Acknowledged) {
        (Some(ack), false) => Some(format!("{} acknowledged it", ack.created_by)),
        (None, true) => Some("it is not acknowledged".to_owned()),
        _ => source.find_map(|state| match state {
            TargetState::Muted(mute) => Some(format!("it is {}", mute.words)),
            TargetState::Standby => Some("it does not need the backup".to_owned()),
            _ => None,
        }),
    }
}
