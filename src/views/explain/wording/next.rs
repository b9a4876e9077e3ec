//! Renders what will happen to a firing alert if nothing changes.

use crate::engine::NotifyStatus;
use crate::model::{EscalateWhen, Escalation, Timestamp};
use crate::views::explain::evidence::{AlertEvidence, CurrentState, IntegrationStatus, Mode};
use crate::views::explain::response::Next;

/// Returns the steps in order.
pub(super) fn next(evidence: &AlertEvidence) -> Vec<Next> {
    let is_shadow = evidence.config.routing.mode == Mode::Shadow;
    let current = evidence.current.as_ref().filter(|current| current.mute.is_none() && !is_shadow);
    let Some(current) = current else { return Vec::new() };

    let mut next =
        Vec::from_iter(current.restored_until.map(|at| (at, expiry(current).to_owned())));
    next.extend(current.statuses.iter().filter_map(|found| notification(evidence, current, found)));
    next.extend(current.escalations.iter().map(|due| (due.at, escalation(&due.rule))));

    // The integrations of one receiver share their step.
    next.sort();
    next.dedup();
    next.into_iter().map(|(at, text)| Next { at: at.to_rfc3339_millis(), text }).collect()
}

/// What becomes of an alert that was restored at startup.
fn expiry(current: &CurrentState) -> &'static str {
    let is_pending =
        |found: &IntegrationStatus| matches!(found.status, NotifyStatus::Pending { .. });
    if current.statuses.is_empty() {
        "Time out in tocsin, unless its sender resends it"
    } else if current.statuses.iter().all(is_pending) {
        "Drop the alert without a notification, unless its sender resends it"
    } else {
        "Resolve, unless its sender resends it"
    }
}

fn notification(
    evidence: &AlertEvidence,
    current: &CurrentState,
    found: &IntegrationStatus,
) -> Option<(Timestamp, String)> {
    let name = &found.receiver;
    let (at, text) = match found.status {
        NotifyStatus::Notified { .. }
            if evidence.is_stranded()
                && let Some(acknowledgement) = &current.acknowledgement =>
        {
            let text = format!("The acknowledgement ends: notify {name} at the next flush");
            (Some(acknowledgement.ends_at), text)
        }
        NotifyStatus::Notified { next, .. } | NotifyStatus::NotifiedBefore { next, .. } => {
            let pause =
                current.is_restored.then_some(". Its repeats are paused until it is resent");
            (next, format!("Notify {name} again if still firing{}", pause.unwrap_or_default()))
        }
        NotifyStatus::Pending { .. } if current.restored_until.is_some() => return None,
        NotifyStatus::Pending { next } if current.is_restored => {
            (next, format!("Notify {name} if still firing"))
        }
        NotifyStatus::Pending { next } => (next, format!("Notify {name}")),
        NotifyStatus::PeersFirst { next } => (next, format!("Notify {name}, unless a peer has")),
        NotifyStatus::Failed { next, .. } => (next, format!("Retry {name}/{}", found.integration)),
        NotifyStatus::Withheld { .. } | NotifyStatus::Queued | NotifyStatus::Forwarded => {
            return None;
        }
    };
    Some((at?, text))
}

fn escalation(Escalation { to, when, file, line, .. }: &Escalation) -> String {
    let unless = match when {
        EscalateWhen::Undelivered => "delivered",
        EscalateWhen::Unacknowledged => "acknowledged",
        EscalateWhen::Acknowledged => "unacknowledged",
    };
    format!("Escalate to {to} unless {unless} ({file}:{line})")
}
