//! Decides whether the evidence is complete. "Not notified" is certain only if every notification
//! would have been recorded.

use super::confirmation::{is_conclusive, is_miss_uncertain};
use super::types::{Cause, Doubt, Kind};
use crate::engine::DecisionReason;
use crate::history::Gap;
use crate::model::Forwarding;
use crate::views::explain::evidence::{AlertEvidence, CurrentState};

/// Returns why the result is uncertain, or `None` if it is certain.
pub(super) fn doubt<'a>(evidence: &'a AlertEvidence, cause: &Cause<'_>) -> Option<Doubt<'a>> {
    let missing = &evidence.missing;
    // While the history cannot be written, the alert may have fired again.
    let stall = missing.gaps.iter().find(|gap| matches!(gap, Gap::Queued(..)));
    if let Some(gap) = stall.filter(|_| evidence.current.is_none()) {
        return Some(Doubt::Gap(gap));
    }

    let forwards = evidence.config.routing.rules.forwards();
    let notifies = evidence.config.routing.notifies();
    match cause {
        Cause::Delivered(_)
        | Cause::DeliveredBeforeHistory(_)
        | Cause::Upstream(Kind::Notified) => None,
        Cause::Upstream(kind) if !is_conclusive(*kind) => Some(Doubt::Unlogged),
        Cause::Upstream(Kind::Overdue) if is_miss_uncertain(evidence) => Some(Doubt::Unlogged),
        Cause::Upstream(Kind::Silenced | Kind::Inhibited | Kind::Muted)
            if evidence.confirmations.states.iter().any(|one| one.by_counters) =>
        {
            Some(Doubt::Unlogged)
        }
        // The logs decide for a firing alert, unless tocsin notifies too.
        Cause::Upstream(_) if evidence.current.is_some() && !notifies => None,
        Cause::Upstream(_) => local_doubt(evidence, cause),
        Cause::Forwarded { .. } | Cause::Withheld(_) if !evidence.confirmations.is_empty() => {
            Some(Doubt::Unlogged)
        }
        Cause::Muted(_)
            if evidence.is_silenced_everywhere()
                || evidence.forwarding() == Forwarding::Silenced =>
        {
            local_doubt(evidence, cause)
        }
        Cause::NotRouted(_) if evidence.is_routed_elsewhere() => local_doubt(evidence, cause),
        Cause::Forwarded { .. } => Some(Doubt::Alertmanagers),
        Cause::Withheld(_) if !evidence.accepted_by().is_empty() => Some(Doubt::Alertmanagers),
        Cause::Withheld(_) if missing.has_peers => Some(Doubt::Peers),
        Cause::Withheld(_) => forwards.then_some(Doubt::DirectDelivery),
        Cause::RelabelledAway(_) if !is_dropped_for_all(evidence) => Some(Doubt::DirectDelivery),
        // The rule engine's own copy meets the same silence and the same relabelling.
        Cause::SilencedUpstream { .. } | Cause::SilencedInOutage | Cause::RelabelledAway(_) => {
            evidence.config.routing.rules.plan().and_then(|_| local_doubt(evidence, cause))
        }
        Cause::NotAccepted { .. } | Cause::RejectedUpstream { .. } | Cause::NoAlertmanager => {
            Some(Doubt::DirectDelivery)
        }
        _ => local_doubt(evidence, cause).or_else(|| forwards.then_some(Doubt::DirectDelivery)),
    }
}

/// Returns true if relabelling drops the alert for every Alertmanager.
fn is_dropped_for_all(evidence: &AlertEvidence) -> bool {
    evidence.alertmanagers.discovered.iter().all(|url| evidence.is_dropped_for(url))
}

/// Returns why tocsin or its peers may have notified after all.
fn local_doubt<'a>(evidence: &'a AlertEvidence, cause: &Cause<'_>) -> Option<Doubt<'a>> {
    let missing = &evidence.missing;
    let needs_config = matches!(
        cause,
        Cause::NotRouted(_) | Cause::NotEscalated(_) | Cause::ResolvedFirst { .. } | Cause::NotYet
    );
    // Only the records from before an interruption can hide a skipped delivery.
    let may_have_skipped = evidence.past.skipped > 0 && !evidence.earlier.is_empty();
    let doubts = [
        missing.is_history_disabled.then_some(Doubt::HistoryDisabled),
        missing.lost_events().map(Doubt::Gap),
        missing.predates_history.then_some(Doubt::BeforeHistory),
        may_have_skipped.then_some(Doubt::SkippedRecords),
        evidence.while_firing().any(|record| record.unconfirmed).then_some(Doubt::Unconfirmed),
        evidence.while_firing().any(|record| record.in_flight).then_some(Doubt::InFlight),
        (missing.has_peers && peer_may_have_notified(evidence, cause)).then_some(Doubt::Peers),
        (needs_config && !evidence.config.is_recorded).then_some(Doubt::ConfigNotRecorded),
    ];
    doubts.into_iter().flatten().next()
}

/// An instance learns of a peer's notification only when its own turn comes. What mutes an alert
/// from its first flush on mutes it for all peers.
fn peer_may_have_notified(evidence: &AlertEvidence, cause: &Cause<'_>) -> bool {
    match cause {
        Cause::NoIntegrations(_) | Cause::NotRouted(_) | Cause::RelabelledAway(_) => false,
        Cause::Muted(_) | Cause::SilencedUpstream { .. } => {
            let was_down = evidence.missing.gaps.iter().any(|gap| matches!(gap, Gap::Downtime(..)));
            let waits = evidence.current.as_ref().is_some_and(CurrentState::waits_for_peers);
            was_down || (waits && evidence.while_firing().next().is_none())
        }
        Cause::Waiting { wait, .. } => wait.reason == DecisionReason::Peers,
        // Each peer keeps its own escalation clocks.
        Cause::ExpiredDuringDowntime(_) | Cause::NotEscalated(_) => true,
        _ => evidence.current.as_ref().is_none_or(CurrentState::waits_for_peers),
    }
}
