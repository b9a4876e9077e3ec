//! The line about forwarding, and its events.

use std::collections::BTreeSet;

use smol_str::SmolStr;

use super::text::{Event, event, host, muted};
use crate::engine::ForwardStatus;
use crate::history::{FiringRecord, ForwardRecord};
use crate::model::{
    AlertStatus, ChangeOutcome, Forwarding, Suppression, UpstreamMute, name_list, sentence,
    truncate_for_display, ui_url,
};
use crate::views::explain::evidence::AlertEvidence;
use crate::views::explain::response::Position;

/// A firing alert is also sent to each Alertmanager that restarts, or that replaces another. Beyond this
/// many acceptances, only the last one is shown.
const MAX_ACCEPTANCES: usize = 8;

pub(super) fn sentences(evidence: &AlertEvidence, record: &FiringRecord) -> Vec<String> {
    let mut all = Vec::new();
    let accepted = Vec::from_iter(evidence.accepted_by().into_iter().map(ui_url));
    if !accepted.is_empty() {
        let when =
            if record.forwarding == Forwarding::Pending { " before it timed out" } else { "" };
        all.push(format!("{} accepted the alert{when}.", name_list(&accepted)));
    }
    // The logs say more than the Alertmanagers' present status.
    if record.logs().is_none_or(|logs| logs.receivers().next().is_none()) {
        all.extend(statuses(evidence));
    }

    all.extend(rejection(evidence));
    if record.forwarding == Forwarding::Dropped {
        let drops = evidence.forwards(ChangeOutcome::Suppressed(Suppression::Relabel));
        let drops = drops.filter(|record| !record.rule.selects_tenant());
        let hosts = name_list(&Vec::from_iter(drops.map(|record| host(&record.url))));
        all.push(format!("The alert_relabel_configs for {hosts} drop the alert."));
    }
    if evidence.is_latest() {
        all.extend(pending(evidence, record));
        all.extend(pending_resolve(evidence));
    }

    match record.forwarding {
        _ if !all.is_empty() => all,
        Forwarding::GivenUp => vec!["No Alertmanager accepted the alert from tocsin.".to_owned()],
        other => Vec::from_iter(other.judge().map(|(.., reason)| reason.to_owned())),
    }
}

/// What the Alertmanagers report about the firing alert.
fn statuses(evidence: &AlertEvidence) -> Vec<String> {
    let mutes = evidence.statuses.iter().filter_map(|found| {
        Some((host(&found.url), muted(evidence, &upstream_mute(&found.status)?)))
    });
    let mutes = Vec::from_iter(mutes);
    let mut all = Vec::from_iter(mutes.chunk_by(|a, b| a.1 == b.1).map(|alike| {
        let hosts = name_list(&Vec::from_iter(alike.iter().map(|(host, _)| *host)));
        format!("At {hosts} it is now {}.", alike[0].1)
    }));

    let receivers = evidence.statuses.iter().flat_map(|found| &found.receivers);
    let receivers = BTreeSet::from_iter(receivers.map(|name| truncate_for_display(name)));
    if !receivers.is_empty() {
        all.push(format!("Alertmanager routes it to {}.", name_list(&Vec::from_iter(receivers))));
    }
    all
}

fn upstream_mute(status: &AlertStatus) -> Option<UpstreamMute> {
    let first = |list: &Option<Vec<String>>| list.as_ref()?.first().map(SmolStr::new);
    (first(&status.silenced_by).map(UpstreamMute::Silence))
        .or_else(|| first(&status.inhibited_by).map(UpstreamMute::Inhibition))
        .or_else(|| first(&status.muted_by).map(UpstreamMute::Time))
}

fn rejection(evidence: &AlertEvidence) -> Option<String> {
    let recorded = evidence.forwards(ChangeOutcome::Rejected).map(|it| (&*it.url, &*it.reason));
    let live = &evidence.sources.live;
    let current = evidence.current().into_iter().flat_map(|alert| live.at_alertmanagers(alert));
    let current = current.filter_map(|(url, status)| match status {
        ForwardStatus::Rejected(error) => Some((&**url, error)),
        _ => None,
    });
    let (url, error) = recorded.chain(current).next()?;
    Some(sentence(&format!("{} rejected the alert: {error}", host(url))))
}

/// Names the Alertmanagers that have yet to accept the firing alert, and why.
fn pending(evidence: &AlertEvidence, record: &FiringRecord) -> Vec<String> {
    let (sources, live) = (&evidence.sources, &evidence.sources.live);
    let [late, kept] = [&live.pending_late, &live.late_events].map(|all| {
        let own = all.iter().filter(|(alert, _)| alert.labels == *evidence.labels());
        Vec::from_iter(own.map(|(_, url)| &**url))
    });

    let mut all = Vec::new();
    if sources.lacks_alertmanagers && record.forwarding == Forwarding::Pending {
        all.push("No Alertmanager is discovered.".to_owned());
        let (rules, errors) = (sources.targets_dropped_by.iter(), sources.discovery_errors.iter());
        all.extend(rules.map(|rule| format!("Targets are dropped by {rule}.")));
        all.extend(errors.map(|error| sentence(&format!("Discovery fails: {error}"))));
    } else {
        let firing = evidence.urls_with(ForwardStatus::Pending).filter(|_| record.is_firing);
        let urls = firing.chain(late.iter().chain(&kept).copied()).filter(|url| !url.is_empty());
        all.extend(not_accepted(evidence, &urls.collect(), "alert"));
    }

    if !late.is_empty() {
        all.push("It has ended, but tocsin will deliver it late, unless it was muted.".to_owned());
    } else if !kept.is_empty() {
        all.push("tocsin keeps retrying past its timeout, because it has no endsAt.".to_owned());
    }
    all
}

/// Names the Alertmanagers that have yet to accept the resolve. None is ever sent a timeout.
fn pending_resolve(evidence: &AlertEvidence) -> Option<String> {
    let (times, live) = (evidence.times(), &evidence.sources.live);
    if evidence.current().is_some() || times.timed_out || times.received_at[1].is_zero() {
        return None;
    }

    let errors = &evidence.sources.forwarding_errors;
    let mut urls = evidence.accepted_by();
    if evidence.is_resolve_only() {
        urls.extend(errors.keys().map(String::as_str));
    }
    urls.retain(|url| {
        live.alertmanagers.iter().any(|known| **known == **url)
            && !evidence.past.forwards.iter().any(|record| !record.firing && record.url == *url)
    });

    let is_held = |url: &&str| {
        !errors.contains_key(*url) && live.holding_resolves.iter().any(|held| **held == **url)
    };
    if urls.is_empty() || !urls.iter().all(is_held) {
        return not_accepted(evidence, &urls, "resolve");
    }
    Some(format!("tocsin holds the resolve until {} has the firing alerts again.", hosts(&urls)))
}

fn not_accepted(evidence: &AlertEvidence, urls: &BTreeSet<&str>, what: &str) -> Option<String> {
    let (has, whose) = match urls.len() {
        0 => return None,
        1 => ("has", ""),
        _ => ("have", ". One of their errors"),
    };
    let error = urls.iter().find_map(|url| evidence.sources.forwarding_errors.get(*url));
    let error = error.map(|error| format!("{whose}: {error}")).unwrap_or_default();
    Some(sentence(&format!("{} {has} not accepted the {what} from tocsin{error}", hosts(urls))))
}

fn hosts(urls: &BTreeSet<&str>) -> String {
    name_list(&Vec::from_iter(urls.iter().map(|url| host(url))))
}

/// Each outcome at an Alertmanager, and the start and end of each outage.
pub(super) fn events(evidence: &AlertEvidence) -> Vec<Event> {
    let is_acceptance = |it: &&ForwardRecord| it.firing && it.outcome == ChangeOutcome::Delivered;
    let (acceptances, others): (Vec<_>, Vec<_>) =
        evidence.past.forwards.iter().partition(is_acceptance);
    let mut events = Vec::from_iter(others.into_iter().map(forwarded));

    let (later, first) = acceptances.split_at(acceptances.len().saturating_sub(MAX_ACCEPTANCES));
    if let Some((last, hidden)) = later.split_first() {
        let (at, mut event) = forwarded(last);
        let hidden = hidden.len() + evidence.past.skipped_acceptances;
        event.detail.extend((hidden > 0).then(|| format!("; earlier resends not shown: {hidden}")));
        events.push((at, event));
    }
    events.extend(first.iter().copied().map(forwarded));

    for outage in &evidence.outages {
        let to = host(&outage.url);
        let resumed = format!("Forwarding to {to} resumed");
        events.extend(outage.until.map(|at| event(at, "recovered", &resumed, "")));
        events.push(event(
            outage.since,
            "outage",
            &format!("Cannot forward to {to}"),
            &outage.error,
        ));
    }
    events
}

fn forwarded(record: &ForwardRecord) -> Event {
    let (sent, not_sent) = if record.firing {
        ("Sent to", "Not sent to")
    } else {
        ("Resolve sent to", "Resolve not sent to")
    };
    let other = format!("{} {}", record.outcome.name(), record.reason);

    let (kind, what, detail) = match record.outcome {
        ChangeOutcome::Delivered => ("sent", sent, "Accepted"),
        ChangeOutcome::DeliveredLate => {
            ("sent", "Sent late to", "Accepted as firing after it had ended")
        }
        ChangeOutcome::Suppressed(Suppression::Silence) => {
            ("muted", "Not sent late to", "Silenced while it fired")
        }
        ChangeOutcome::Rejected => ("failed", "Rejected by", &*record.reason),
        ChangeOutcome::Suppressed(Suppression::Relabel) if record.rule.selects_tenant() => {
            ("muted", not_sent, "The entry is another tenant's")
        }
        ChangeOutcome::Suppressed(Suppression::Relabel) => {
            ("muted", not_sent, "Dropped by alert_relabel_configs")
        }
        ChangeOutcome::Unnoticed => ("failed", "Not sent to", "Resolved first"),
        _ => ("failed", not_sent, other.trim()),
    };

    let (at, mut event) = event(record.at, kind, &format!("{what} {}", host(&record.url)), detail);
    event.position = Position::of(&record.rule);
    (at, event)
}
