//! Puts the evidence about a firing into its [`FiringRecord`].

use super::types::{Cause, Doubt, Verdict};
use super::{cause, failures};
use crate::history::{Page, Sender, is_pager};
use crate::model::{AtReceivers, FiringFacts, FiringRecord, Forwarding};
use crate::views::explain::evidence::{AlertEvidence, Mode};

/// The record of the explained firing, with the `facts` that the question is about.
pub(crate) fn latest<'a>(
    evidence: &AlertEvidence,
    verdict: &Verdict<'_>,
    facts: Option<&'a FiringFacts>,
) -> FiringRecord<'a> {
    let pages = evidence.pages();
    let local = evidence.local.as_deref().unwrap_or(evidence);
    let own = match local.config.routing.mode {
        Mode::Always => at_local_routes(local, verdict),
        _ => AtReceivers::Absent,
    };

    let mut record = record(evidence, 0, &pages, facts, evidence.forwarding());
    if own != AtReceivers::Absent && record.own == AtReceivers::Absent {
        record.own = own;
    }
    record
}

/// The record of the earlier firing whose parts have these indexes. Its `pages` are newest first.
pub(crate) fn earlier<'a>(
    evidence: &AlertEvidence,
    oldest_part: usize,
    pages: Option<&[Page]>,
    facts: Option<&'a FiringFacts>,
) -> FiringRecord<'a> {
    let (rules, firing) = (&evidence.config.routing.rules, evidence.past.firings.get(oldest_part));
    let recorded = firing.and_then(|it| evidence.past.forwarding.get(&it.starts_at)).copied();
    let forwarding = if rules.forwards() {
        // tocsin may have got only its resolve.
        let was_seen = firing.is_some_and(|it| it.resolved_at > Some(it.accepted_at));
        Forwarding::settle(recorded, false, was_seen && pages.is_some())
    } else {
        Forwarding::Absent
    };

    let mut record = record(evidence, oldest_part, pages.unwrap_or_default(), facts, forwarding);
    let has_local_routes = evidence.config.routing.mode == Mode::Always || evidence.local.is_some();
    if has_local_routes && record.own == AtReceivers::Absent {
        record.own = if pages.is_some() { AtReceivers::NotNotified } else { AtReceivers::Unknown };
    }
    record
}

/// `own` is `Absent` unless one of the `pages` shows a notification.
fn record<'a>(
    evidence: &AlertEvidence,
    index: usize,
    pages: &[Page],
    facts: Option<&'a FiringFacts>,
    forwarding: Forwarding,
) -> FiringRecord<'a> {
    let routing = &evidence.config.routing;
    let has_backup = routing.mode == Mode::Backup;
    let is_local = |page: &Page| {
        evidence.local.as_ref().is_some_and(|it| it.config.routing.leads_to(&page.receiver))
    };
    let own = pages.iter().filter(|page| {
        page.sender != Sender::Alertmanager && (!has_backup || facts.is_none() || is_local(page))
    });
    let own = notified(evidence, own.map(|page| (&*page.receiver, &*page.integration)));

    let at_pagers = pages.iter().filter(|page| {
        page.sender == Sender::Alertmanager && page.part().is_to(&evidence.following.pagers)
    });
    let first = at_pagers.map(|page| page.at).min().zip(evidence.past.firings.get(index));
    FiringRecord {
        forwarding,
        facts,
        paged_after: first.map(|(at, firing)| at.since(firing.accepted_at)),
        has_backup,
        own,
    }
}

/// `targets` has the receiver and the integration of each of tocsin's own notifications.
fn notified<'a>(
    evidence: &AlertEvidence,
    targets: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> AtReceivers {
    let pagers = &evidence.following.pagers;
    AtReceivers::of(targets.into_iter().map(|(to, by)| (to, is_pager(pagers, to, by))))
}

fn at_local_routes(evidence: &AlertEvidence, verdict: &Verdict<'_>) -> AtReceivers {
    let is_in_doubt = |doubt: &Doubt<'_>| {
        doubt.is_about_history() || matches!(doubt, Doubt::Peers | Doubt::Unconfirmed)
    };
    let notifying = evidence.routes().iter().filter(|route| route.has_integrations);
    let wait = notifying.map(|route| route.options.group_wait).min();

    match cause::own(evidence, &failures::failures(evidence)) {
        Cause::Delivered(delivery) => notified(evidence, delivery.targets),
        Cause::DeliveredBeforeHistory(resolve) => {
            notified(evidence, [(&*resolve.receiver, &*resolve.integration)])
        }
        _ if verdict.doubt.as_ref().is_some_and(is_in_doubt) => AtReceivers::Unknown,
        Cause::Sending(_) | Cause::Waiting { .. } | Cause::NotYet => AtReceivers::Pending,
        Cause::ResolvedFirst { after: Some(after), .. }
            if let Some(wait) = wait.filter(|wait| after < *wait) =>
        {
            AtReceivers::EndedInGroupWait(wait)
        }
        _ => AtReceivers::NotNotified,
    }
}
