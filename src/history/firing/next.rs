//! What will happen to a firing alert on one of tocsin's own paths, if nothing changes.

use super::evidence::FiringEvidence;
use crate::engine::{LiveAlert, LiveGroup, LiveMember, NotifyStatus, Route};
use crate::model::{EscalateWhen, Escalation, IntegrationId, Timestamp};

type Step = (Timestamp, String);

/// The next notification to each integration of a group.
pub(super) fn of_group<'a>(
    evidence: &FiringEvidence<'a>,
    group: &'a LiveGroup,
    member: LiveMember,
) -> impl Iterator<Item = Step> + use<'a> {
    evidence.current.into_iter().flat_map(move |(_, alert)| {
        let statuses = group.statuses(alert, member);
        statuses.filter_map(move |(id, status)| notification(alert, id, &status))
    })
}

fn notification(alert: &LiveAlert, id: &IntegrationId, status: &NotifyStatus) -> Option<Step> {
    let name = &id.receiver;
    let (at, text) = match *status {
        NotifyStatus::Notified { next, .. } | NotifyStatus::NotifiedBefore { next, .. } => {
            let pause = alert.is_restored.then_some(". Its repeats are paused until it is resent");
            (next, format!("Notify {name} again if still firing{}", pause.unwrap_or_default()))
        }
        NotifyStatus::Pending { .. } if alert.restored_until.is_some() => return None,
        NotifyStatus::Pending { next } if alert.is_restored => {
            (next, format!("Notify {name} if still firing"))
        }
        NotifyStatus::Pending { next } => (next, format!("Notify {name}")),
        NotifyStatus::PeersFirst { next } => (next, format!("Notify {name}, unless a peer has")),
        NotifyStatus::Failed { next, .. } => (next, format!("Retry {name}/{}", id.short_name())),
        NotifyStatus::Withheld { .. } | NotifyStatus::Queued | NotifyStatus::Forwarded => {
            return None;
        }
    };
    Some((at?, text))
}

/// The next escalations from these routes.
pub(super) fn escalations(evidence: &FiringEvidence<'_>, routes: &[(usize, &Route)]) -> Vec<Step> {
    let due = evidence.current.iter().flat_map(|(live, alert)| live.next_escalations(alert));
    let wanted = due.filter(|next| {
        let Escalation { from, to, .. } = &*next.rule;
        routes.iter().any(|(_, route)| route.options.receiver == *from)
            && (evidence.is_asked_about(from) || evidence.is_asked_about(to))
    });
    wanted.map(|next| (next.at, escalation(&next.rule))).collect()
}

fn escalation(Escalation { to, when, file, line, .. }: &Escalation) -> String {
    let unless = match when {
        EscalateWhen::Undelivered => "delivered",
        EscalateWhen::Unacknowledged => "acknowledged",
        EscalateWhen::Acknowledged => "unacknowledged",
    };
    format!("Escalate to {to} unless {unless} ({file}:{line})")
}
