//! Hands the evidence about a firing to the builder of its record.

use crate::history::{
    FiringEvidence, FiringRecord, Missing, NotificationOutcome, NotificationRecord, Page, Sender,
};
use crate::views::explain::evidence::AlertEvidence;

/// The record of the explained firing.
pub(crate) fn latest(evidence: &AlertEvidence) -> FiringRecord {
    let upstream = evidence.pages().into_iter().filter(|it| it.sender == Sender::Alertmanager);
    let local = evidence.local.iter().flat_map(|it| &it.past.notifications);
    let own = evidence.past.notifications.iter().chain(&evidence.earlier).chain(local).cloned();
    let notifications = Vec::from_iter(own.chain(upstream.map(|page| row(&page))));
    let evidence = FiringEvidence {
        times: evidence.firing().copied().unwrap_or_default(),
        missing: (!evidence.missing.is_history_complete()).then_some(&Missing::Unread),
        forwarded: Some(evidence.forwarding()),
        facts: evidence.facts.as_ref(),
        notifications: &notifications,
        decisions: &evidence.past.decisions,
        ..shared(evidence)
    };
    evidence.record()
}

/// The record of the earlier firing with this index. Its `pages` are newest first.
pub(crate) fn earlier(
    evidence: &AlertEvidence,
    index: usize,
    pages: Option<&[Page]>,
) -> FiringRecord {
    let times = evidence.past.firings.get(index).copied().unwrap_or_default();
    let notifications = Vec::from_iter(pages.into_iter().flatten().map(row));
    let evidence = FiringEvidence {
        times,
        missing: pages.is_none().then_some(&Missing::Unread),
        forwarded: evidence.past.forwarding.get(&times.starts_at).copied(),
        facts: evidence.past.facts.get(&times.starts_at),
        notifications: &notifications,
        ..shared(evidence)
    };
    evidence.record()
}

fn shared(evidence: &AlertEvidence) -> FiringEvidence<'_> {
    FiringEvidence {
        labels: Some(evidence.labels()),
        rules: Some(&evidence.config.routing.rules),
        pagers: Some(&evidence.following.pagers),
        receiver: evidence.receiver.as_deref(),
        has_peers: evidence.missing.has_peers,
        ..FiringEvidence::default()
    }
}

fn row(page: &Page) -> NotificationRecord {
    NotificationRecord {
        at: page.at,
        outcome: match page.sender {
            Sender::Alertmanager => NotificationOutcome::UpstreamNotified,
            Sender::Tocsin | Sender::Peer => NotificationOutcome::Notified,
        },
        receiver: page.receiver.clone(),
        integration: page.integration.clone(),
        firing: true,
        ..NotificationRecord::default()
    }
}
