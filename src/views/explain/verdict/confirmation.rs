//! Decides what the Alertmanagers' notification logs show, and whether a shadow agrees.

use super::types::{Cause, Kind};
use crate::engine::NotifyStatus;
use crate::history::NotificationOutcome;
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject, IntegrationId, Progress,
    Timestamp, UpstreamMute,
};
use crate::views::explain::evidence::{AlertEvidence, Mode};

/// Returns the states that a notification does not supersede, the most serious first.
pub(super) fn unconfirmed(evidence: &AlertEvidence) -> Vec<&Confirmation> {
    let all = &evidence.confirmations;
    let is_notified = |subject: &ConfirmationSubject, since: Timestamp| match subject {
        ConfirmationSubject::Integration(id) => {
            all.notified.iter().any(|(other, at)| other == id && *at >= since)
        }
        // After a restart, a paged alert's receivers are unknown until the first read.
        ConfirmationSubject::Alert => all
            .notified
            .iter()
            .any(|(id, _)| evidence.following.pagers.contains(&id.receiver, &id.kind)),
        _ => false,
    };

    let states = all.states.iter().filter(|one| match one.state {
        State::Confirmed { .. } => false,
        State::Waiting { .. } | State::NoFailureSeen { .. } | State::Unknown(_) => {
            !is_notified(&one.subject, Timestamp::ZERO)
        }
        // The alert may have ended before a read could confirm it.
        State::Overdue { deadline, .. } | State::Excluded { deadline, .. }
            if evidence.ended().is_some() =>
        {
            !is_notified(&one.subject, deadline)
        }
        _ => true,
    });

    let mut states: Vec<_> = states.collect();
    states.sort_by_key(|one| {
        (one.state.missed_deadline().is_none(), one.state.precedence(), &one.subject)
    });
    states
}

/// Returns the Alertmanagers' side in a word, or `None` if nothing is known about it.
pub(super) fn kind(evidence: &AlertEvidence) -> Option<Kind> {
    let first = unconfirmed(evidence).first().map(|one| &one.state);
    // A notification to chat does not make up for a missing pager.
    if !evidence.confirmations.notified.is_empty()
        && !matches!(first, Some(State::Misrouted { .. }))
    {
        return Some(Kind::Notified);
    }
    Some(match first? {
        State::Misrouted { .. } => Kind::Misrouted,
        State::Overdue { .. } | State::Excluded { .. } => Kind::Overdue,
        State::Waiting { .. } if evidence.ended().is_some() => Kind::Forwarded,
        State::NoFailureSeen { .. } => Kind::Forwarded,
        State::Waiting { .. } => Kind::Pending,
        State::Muted(UpstreamMute::Silence(_)) => Kind::Silenced,
        State::Muted(UpstreamMute::Inhibition(_)) => Kind::Inhibited,
        State::Muted(UpstreamMute::Time(_)) => Kind::Muted,
        State::NoIntegrations => Kind::Nobody,
        State::Unknown(_) | State::Confirmed { .. } => Kind::Unknown,
    })
}

/// The pagers count, or else the other integrations.
pub(super) fn progress(evidence: &AlertEvidence) -> Option<Progress> {
    let facts = evidence.facts.as_deref();
    let all = unconfirmed(evidence).into_iter().filter_map(|one| {
        Some((facts.and_then(|it| it.page_to(&one.subject)).is_none(), one.progress(facts)?))
    });
    all.min().map(|(_, progress)| progress)
}

/// Returns true if a pager is unconfirmed, and the Alertmanagers have notified no pager.
pub(super) fn awaits_pager(evidence: &AlertEvidence) -> bool {
    let is_pager = |id: &IntegrationId| evidence.following.pagers.contains(&id.receiver, &id.kind);
    let is_awaited = |one: &Confirmation| match (&one.subject, &one.state) {
        (
            ConfirmationSubject::Integration(id),
            State::Waiting { .. } | State::NoFailureSeen { .. },
        ) => is_pager(id),
        (ConfirmationSubject::Pager, State::Waiting { .. }) => true,
        _ => false,
    };
    let confirmations = &evidence.confirmations;
    confirmations.states.iter().any(is_awaited)
        && !confirmations.notified.iter().any(|(id, _)| is_pager(id))
}

/// Returns true if only the counters suggest each missed deadline.
pub(super) fn is_miss_uncertain(evidence: &AlertEvidence) -> bool {
    unconfirmed(evidence).iter().all(|one| {
        one.may_have_arrived(evidence.facts.as_deref()) || one.state.missed_deadline().is_none()
    })
}

/// Returns true if the Alertmanagers' side says whether they notified.
pub(super) const fn is_conclusive(kind: Kind) -> bool {
    !matches!(kind, Kind::Forwarded | Kind::Pending | Kind::Unknown)
}

/// Returns the notified receivers that a shadow would not have notified, and is not about to.
pub(super) fn missed_by_shadow<'a>(
    evidence: &'a AlertEvidence,
    cause: &Cause<'a>,
    local: Option<&Cause<'_>>,
) -> Vec<&'a str> {
    if evidence.config.routing.mode != Mode::Shadow {
        return Vec::new();
    }

    let mut receivers: Vec<&str> = match (cause, local) {
        (Cause::Upstream(_), _) => {
            evidence.confirmations.notified.iter().map(|(id, _)| &*id.receiver).collect()
        }
        (Cause::Delivered(delivery), Some(_)) => {
            return delivery.targets.iter().map(|(receiver, _)| *receiver).take(1).collect();
        }
        _ => Vec::new(),
    };

    let is_withheld = |name: &str| matches!(local, Some(Cause::Withheld(own)) if own.targets.iter().any(|(to, _)| *to == name));
    let unmuted = evidence.current.iter().filter(|current| current.mute.is_none());
    let waiting: Vec<&str> = unmuted
        .flat_map(|current| current.receivers(|status| *status != NotifyStatus::Forwarded))
        .collect();
    receivers.retain(|name| !is_withheld(name) && !waiting.contains(name));
    receivers.sort_unstable();
    receivers.dedup();
    receivers
}

/// Returns what kept a shadow from notifying of an alert that, by the cluster's log, a peer sent.
pub(super) fn shadow_mute<'a>(evidence: &AlertEvidence) -> Option<Cause<'a>> {
    let would_have_sent = evidence
        .while_firing()
        .any(|record| record.was_delivered() || record.outcome == NotificationOutcome::Withheld);
    let is_shadow = evidence.config.routing.mode == Mode::Shadow;
    let applies = is_shadow && !would_have_sent && evidence.missing.is_history_complete();
    evidence.last_mute().filter(|_| applies).map(Cause::Muted)
}
