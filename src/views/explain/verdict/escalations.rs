//! Finds why the alert's escalation rules have not notified their receivers.

use super::types::{Hold, NotEscalated};
use crate::history::NotificationRecord;
use crate::model::{EscalateWhen, Escalation};
use crate::views::explain::evidence::{AlertEvidence, MatchedRoute};

/// Iterates over the rules whose receivers have no notification, in file order.
pub(super) fn not_escalated(evidence: &AlertEvidence) -> impl Iterator<Item = NotEscalated<'_>> {
    let rules = evidence
        .routes()
        .iter()
        .flat_map(|route| route.escalations.iter().map(move |rule| (route, &**rule)));
    let is_asked = |rule: &Escalation| {
        evidence.is_asked_about(&rule.to) || evidence.is_asked_about(&rule.from)
    };
    rules
        .filter(move |(_, rule)| is_asked(rule) && sent_to(evidence, &rule.to).next().is_none())
        .map(move |(route, rule)| NotEscalated { rule, why: hold(evidence, route, rule) })
}

/// Returns a rule that would lead to `receiver` if its matchers did not exclude the alert.
pub(super) fn excluded<'a>(
    evidence: &'a AlertEvidence,
    receiver: &str,
) -> Option<NotEscalated<'a>> {
    let mut all = evidence.routes().iter().flat_map(|route| &route.excluded);
    let (rule, matcher) = all.find(|(rule, _)| *rule.to == *receiver)?;
    Some(NotEscalated { rule, why: Hold::Excluded(matcher) })
}

/// Iterates over a receiver's records while the alert was firing, newest first.
fn sent_to<'a>(
    evidence: &'a AlertEvidence,
    receiver: &'a str,
) -> impl Iterator<Item = &'a NotificationRecord> {
    let all = evidence.past.notifications.iter().chain(&evidence.to_others);
    all.filter(move |record| record.firing && record.receiver == receiver)
}

fn hold<'a>(evidence: &'a AlertEvidence, route: &MatchedRoute, rule: &'a Escalation) -> Hold<'a> {
    if rule.when == EscalateWhen::Undelivered {
        if !route.has_integrations {
            return Hold::NothingToDeliver;
        }
        if is_delivered(evidence, &rule.from) {
            let has_alert = sent_to(evidence, &rule.from)
                .any(|record| record.outcome.is_completed() && !record.omitted);
            return if has_alert { Hold::Delivered } else { Hold::Truncated };
        }
    }

    let end = evidence.ended().unwrap_or(evidence.at);
    if evidence.config.routing.rules.plan().is_some_and(|plan| !plan.is_active(rule, end)) {
        return Hold::Inactive;
    }

    let mut active = evidence.silences.iter().filter(|silence| silence.ends_at >= end);
    let ack = active.find(|silence| silence.is_acknowledgement());
    match (ack, rule.when == EscalateWhen::Acknowledged) {
        (Some(ack), false) => return Hold::Acknowledged(&ack.created_by),
        (None, true) => return Hold::NotAcknowledged,
        _ => {}
    }

    let Some(current) = &evidence.current else {
        let mute = sent_to(evidence, &rule.from).next().and_then(|last| evidence.mute_of(last));
        return match mute.filter(|mute| mute.until.is_none_or(|until| until >= end)) {
            Some(mute) => Hold::Muted(mute),
            None if evidence.ended().is_some() => Hold::Resolved,
            None => Hold::NotDue(None),
        };
    };

    let next = current.escalations.iter().find(|next| *next.rule == *rule);
    match &current.mute {
        Some(mute) => Hold::Muted(mute.clone()),
        None if current.is_covered => Hold::Covered,
        None => Hold::NotDue(next.map(|next| next.at)),
    }
}

/// Returns true if the receiver was notified, and none of its integrations is still missing out.
fn is_delivered(evidence: &AlertEvidence, receiver: &str) -> bool {
    let delivered = || sent_to(evidence, receiver).filter(|record| record.outcome.is_completed());
    let mut attempts = sent_to(evidence, receiver).filter(|record| !record.integration.is_empty());
    delivered().next().is_some()
        && attempts.all(|record| delivered().any(|other| other.has_same_target(record)))
}
