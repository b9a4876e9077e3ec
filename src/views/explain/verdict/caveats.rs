//! Finds the facts that do not change the result, but that the reader needs.

use std::time::Duration;

use super::cause::upstream_mute;
use super::escalations::not_escalated;
use super::resolves;
use super::types::{Cause, Caveat, Delivery, Hold, MuteEffect, UnsentResolve};
use crate::engine::{DecisionReason, NotifyStatus};
use crate::history::{Gap, NotificationOutcome, NotificationRecord, Outage};
use crate::model::{ChangeOutcome, ConfirmationState, Timestamp, UpstreamMute};
use crate::views::explain::evidence::{AlertEvidence, CurrentState, Mute};

/// Prometheus sends a firing alert at once and resends it every minute, so a longer delay means
/// that pushes were lost.
const LATE_THRESHOLD: Duration = Duration::from_mins(2);
/// A shorter wait does not make a page late.
const MIN_WAIT: Duration = Duration::from_secs(2);
const MAX_WARNINGS: usize = 3;
const MAX_ESCALATIONS: usize = 2;
const MAX_OUTAGES: usize = 3;

/// Returns the caveats, the most important first.
pub(super) fn caveats<'a>(evidence: &'a AlertEvidence, cause: &Cause<'a>) -> Vec<Caveat<'a>> {
    if is_resolve_only(evidence, cause) {
        return Vec::from_iter(forward_pending(evidence));
    }

    let mut caveats = lifetime(evidence, cause);
    caveats.extend(of_cause(evidence, cause));
    let unauthorized = evidence.unauthorized.as_ref().map(Caveat::Unauthorized);
    caveats.extend(unauthorized.or_else(|| first_seen_resolved(evidence, cause)));
    if !matches!(cause, Cause::NotEscalated(_)) {
        caveats.extend(held_escalations(evidence));
    }

    let unusable = evidence.current.iter().flat_map(|current| &current.unusable_silences);
    caveats.extend(unusable.map(|(silence, why)| Caveat::UnusableSilence(silence, why)));
    caveats.extend(outages(evidence, cause));
    caveats.extend(evidence.is_stranded().then_some(Caveat::Stranded));
    caveats
}

/// Finds why the alert has ended, or still fires, although its sender has not said so.
fn lifetime<'a>(evidence: &'a AlertEvidence, cause: &Cause<'_>) -> Vec<Caveat<'a>> {
    let mut caveats = Vec::new();
    // During downtime, the rule engine may well have resent it.
    if !matches!(cause, Cause::ExpiredDuringDowntime(_))
        && evidence.firing().is_some_and(|firing| firing.timed_out)
    {
        caveats.extend(evidence.ended().map(Caveat::TimedOut));
    }

    if evidence.alertmanagers.is_late {
        caveats.push(Caveat::PendingLate);
    } else if !evidence.alertmanagers.kept_for.is_empty() {
        caveats.push(Caveat::KeptEvent);
    }
    caveats.extend(evidence.disagreement.as_ref().map(Caveat::Disagreement));

    if let Some(current) = evidence.current.as_ref().filter(|current| current.is_in_grace) {
        let alert = &current.alert;
        let in_grace = Caveat::InGrace { pushed_at: alert.updated_at, until: alert.ends_at };
        caveats.push(if alert.timeout { Caveat::OutlivesTimeout } else { in_grace });
    }
    caveats
}

/// Finds the caveats that only this kind of cause has.
fn of_cause<'a>(evidence: &'a AlertEvidence, cause: &Cause<'a>) -> Vec<Caveat<'a>> {
    let mut caveats = Vec::new();
    match cause {
        Cause::Delivered(delivery) | Cause::Withheld(delivery) => {
            caveats.extend(after_delivery(evidence, delivery));
            caveats.extend(forward_pending(evidence));
        }
        Cause::Failed => {
            caveats.extend(evidence.last_mute().map(|mute| Caveat::Muted(MuteEffect::Later, mute)))
        }
        Cause::Forwarded { mute, .. } => {
            caveats.extend(muted_only_at(evidence).filter(|_| mute.is_none()));
            let is_replaced = evidence.current.is_some()
                && evidence.is_acceptor_gone()
                && !evidence.alertmanagers.are_missing;
            caveats.extend(is_replaced.then_some(Caveat::AlertmanagersReplaced));
            caveats.extend(forward_pending(evidence).filter(|_| !is_replaced));
        }
        Cause::ResolvedFirst { .. } | Cause::NotYet => {
            caveats.extend(forward_pending(evidence));
            caveats.extend(delays(evidence));
        }
        Cause::RelabelledAway(_) | Cause::Upstream(_) => caveats.extend(forward_pending(evidence)),
        _ => {}
    }
    caveats
}

/// Finds how long the alert had been over on arrival, which suggests a sender with a wrong clock.
fn first_seen_resolved<'a>(evidence: &AlertEvidence, cause: &Cause<'_>) -> Option<Caveat<'a>> {
    let is_unexplained = matches!(cause, Cause::ResolvedFirst { .. } | Cause::NoEvidence)
        && evidence.is_first_seen_resolved()
        && !evidence.is_resolve_only()
        && !evidence.fired_during_downtime();
    let firing = evidence.firing().filter(|_| is_unexplained)?;
    Some(Caveat::FirstSeenResolved(firing.accepted_at.since(firing.resolved_at?)))
}

/// Finds the escalations that did not happen, unless the verdict makes their reason evident.
fn held_escalations(evidence: &AlertEvidence) -> impl Iterator<Item = Caveat<'_>> {
    let notable = not_escalated(evidence).filter(|found| {
        matches!(found.why, Hold::Acknowledged(_) | Hold::NothingToDeliver | Hold::Truncated)
    });
    notable.take(MAX_ESCALATIONS).map(Caveat::NotEscalated)
}

/// With a gap in the history, the firing may only be unrecorded. After a timeout, the resolve is that
/// firing's real end, and may have withdrawn a waiting event.
pub(super) fn is_resolve_only(evidence: &AlertEvidence, cause: &Cause<'_>) -> bool {
    matches!(cause, Cause::ResolvedFirst { .. } | Cause::NoEvidence | Cause::NoIntegrations(_))
        && evidence.is_resolve_only()
        && evidence.missing.lost_events().is_none()
        && evidence.past.firings.get(1).is_none_or(|previous| !previous.timed_out)
}

fn after_delivery<'a>(evidence: &'a AlertEvidence, delivery: &Delivery<'a>) -> Vec<Caveat<'a>> {
    let mut caveats = resolves::caveats(evidence, delivery);
    caveats.extend(mutes(evidence, delivery));

    let is_named = |caveat: &Caveat<'_>| {
        matches!(
            caveat,
            Caveat::UnsentResolve(_, UnsentResolve::Muted(_))
                | Caveat::Muted(MuteEffect::Excluded(_), _)
        )
    };
    let muted_later = evidence.last_mute().filter(|_| !caveats.iter().any(is_named));
    let muted_later = muted_later.filter(|mute| !is_named_upstream(evidence, mute));

    caveats.extend(possible_duplicate(evidence, delivery));
    caveats.extend(ended_before(evidence));
    caveats.extend(warnings(delivery));
    caveats.extend(received_late(evidence));
    if let Some(first) = delivery.first {
        caveats.extend(delay(evidence, first));
        caveats.extend(also_forwarded(evidence, first));
    }
    if let Some(current) = &evidence.current {
        caveats.extend(still_firing(current, delivery));
    }

    caveats.extend(muted_later.map(|mute| Caveat::Muted(MuteEffect::Later, mute)));
    caveats
}

/// Finds a delivery that followed a request without a response.
fn possible_duplicate<'a>(evidence: &AlertEvidence, delivery: &Delivery<'a>) -> Option<Caveat<'a>> {
    let may_be_duplicate = |first: &&NotificationRecord| {
        let mut records = evidence.while_firing();
        records
            .any(|other| other.unconfirmed && other.has_same_target(first) && other.at <= first.at)
    };
    delivery.firsts.iter().copied().find(may_be_duplicate).map(Caveat::PossibleDuplicate)
}

/// Finds what decides the further notifications of an alert that has been delivered.
fn still_firing<'a>(current: &'a CurrentState, delivery: &Delivery<'_>) -> Vec<Caveat<'a>> {
    let mut caveats = Vec::new();
    let mut pending = current
        .receivers(|status| matches!(status, NotifyStatus::Pending { .. } | NotifyStatus::Queued));
    pending.retain(|name| delivery.targets.iter().all(|(receiver, _)| receiver != name));
    if !pending.is_empty() && current.mute.is_none() {
        caveats.push(Caveat::StillPending(pending));
    }
    caveats.extend(current.restored_until.map(Caveat::Restored));

    if let Some(ack) = &current.acknowledgement {
        // Another alert of the group may still cause repeats.
        let repeated = current
            .receivers(|status| matches!(status, NotifyStatus::Notified { next: Some(_), .. }));
        caveats.push(Caveat::Acknowledged {
            by: &ack.created_by,
            until: ack.ends_at,
            stops_repeats: repeated.is_empty(),
        });
    }
    caveats
}

/// Returns true if the Alertmanagers' side of the verdict has the same silence.
fn is_named_upstream(evidence: &AlertEvidence, mute: &Mute) -> bool {
    let Some(id) = &mute.silence else { return false };
    let silenced = ConfirmationState::Muted(UpstreamMute::Silence(id.as_str().into()));
    evidence.confirmations.states.iter().any(|one| one.state == silenced)
}

/// Finds an Alertmanager that may have notified besides the backup, which sent `first`.
fn also_forwarded<'a>(evidence: &AlertEvidence, first: &NotificationRecord) -> Option<Caveat<'a>> {
    if !first.backup || !evidence.confirmations.is_empty() {
        return None;
    }
    let at = evidence.forwarded(ChangeOutcome::Delivered).map(|sent| sent.at).min()?;
    Some(if at < first.at { Caveat::ForwardedFirst } else { Caveat::ForwardedLater(at) })
}

/// Finds what made `first` late: a failed attempt, or else the last wait that not every alert has.
fn delay<'a>(evidence: &'a AlertEvidence, first: &'a NotificationRecord) -> Option<Caveat<'a>> {
    use DecisionReason::{AlreadyNotified, Covered, GroupWait};
    let mut before =
        evidence.while_firing().filter(|it| it.has_same_target(first) && it.at <= first.at);
    let error = before.find_map(|record| match record.outcome {
        NotificationOutcome::Failed => Some(&*record.reason),
        _ => Some(&*record.last_error).filter(|error| !error.is_empty()),
    });
    if let Some(error) = error {
        return Some(Caveat::Retried(error));
    }
    let acknowledgement = evidence.silences.iter().find(|it| {
        it.is_acknowledgement() && evidence.began <= it.starts_at && it.ends_at <= first.at
    });
    if let Some(acknowledgement) = acknowledgement.filter(|_| first.backup) {
        return Some(Caveat::HeldBackBy(&acknowledgement.created_by));
    }
    let held = evidence.held().find(|held| {
        *held.options.receiver == *first.receiver
            && first.at.since(held.at) >= MIN_WAIT
            && !matches!(held.reason, GroupWait | Covered | AlreadyNotified)
    });
    held.map(Caveat::Waited)
}

/// Finds what delayed the first notification, and what kept other receivers from being notified.
fn mutes<'a>(evidence: &'a AlertEvidence, delivery: &Delivery<'a>) -> Vec<Caveat<'a>> {
    let earlier = delivery.first.and_then(|first| {
        let mut before = evidence
            .while_firing()
            .filter(|record| record.receiver == first.receiver && record.at < first.flushed_at);
        before.find_map(|record| evidence.mute_of(record))
    });
    let others = evidence.routes().iter().filter_map(|route| {
        let name = &*route.options.receiver;
        let last = evidence.while_firing().find(|record| record.receiver == name)?;
        let was_notified = delivery.targets.iter().any(|(receiver, _)| *receiver == name);
        evidence
            .mute_of(last)
            .filter(|_| !was_notified)
            .map(|mute| Caveat::Muted(MuteEffect::Excluded(name), mute))
    });
    earlier.map(|mute| Caveat::Muted(MuteEffect::Delayed, mute)).into_iter().chain(others).collect()
}

/// Finds the receivers for which nothing was attempted or decided while the alert was firing.
fn ended_before(evidence: &AlertEvidence) -> Option<Caveat<'_>> {
    let is_certain = evidence.missing.is_history_complete() && !evidence.missing.has_peers;
    evidence.ended().filter(|_| is_certain)?;
    let routes = evidence.routes().iter().filter(|route| route.has_integrations);
    let mut receivers: Vec<&str> = routes.map(|route| &*route.options.receiver).collect();
    receivers.retain(|name| {
        let mut records = evidence.while_firing().chain(&evidence.to_others);
        !records.any(|record| record.receiver == *name)
    });
    receivers.dedup();
    (!receivers.is_empty()).then_some(Caveat::EndedBefore(receivers))
}

/// Finds the Alertmanagers that have yet to accept the firing alert or its resolve.
fn forward_pending(evidence: &AlertEvidence) -> Option<Caveat<'_>> {
    let alertmanagers = &evidence.alertmanagers;
    let urls: Vec<&str> = match &evidence.current {
        // The caveat for a stranded alert names the error.
        Some(current) if current.restored_until.is_some() || evidence.is_stranded() => return None,
        Some(current) => current.pending_at.iter().map(|url| &**url).collect(),
        None => awaiting_resolve(evidence)?,
    };

    let error = urls.iter().find_map(|url| alertmanagers.errors.get(*url)).map(String::as_str);
    let is_resolve = evidence.is_resolve_only()
        || (evidence.current.is_none() && !evidence.accepted_by().is_empty());
    let is_held = |url: &&str| alertmanagers.holding_resolves.iter().any(|held| **held == **url);
    match &urls[..] {
        [] => None,
        all if is_resolve && error.is_none() && all.iter().all(is_held) => {
            Some(Caveat::ResolveHeldFor(urls))
        }
        _ => Some(Caveat::ForwardPending { urls, error, is_resolve }),
    }
}

/// Returns the Alertmanagers that have yet to accept the end of an alert, if it has a resolve.
fn awaiting_resolve(evidence: &AlertEvidence) -> Option<Vec<&str>> {
    // An Alertmanager is never sent a timeout.
    evidence.firing().filter(|firing| !firing.timed_out && !firing.received_at[1].is_zero())?;

    let alertmanagers = &evidence.alertmanagers;
    let mut urls = evidence.accepted_by();
    if urls.is_empty() {
        urls.extend(alertmanagers.errors.keys().map(String::as_str));
        urls.sort_unstable();
    }

    urls.retain(|url| {
        alertmanagers.discovered.iter().any(|known| **known == **url)
            && !evidence.past.forwards.iter().any(|record| !record.firing && record.url == *url)
    });
    Some(urls)
}

/// Returns the warnings of each integration's first delivery.
fn warnings<'a>(delivery: &Delivery<'a>) -> Vec<Caveat<'a>> {
    let firsts = delivery.firsts.iter().copied();
    let warnings = firsts
        .flat_map(|record| record.warnings.iter().map(move |text| Caveat::Warning(record, text)));
    warnings.take(MAX_WARNINGS).collect()
}

fn received_late(evidence: &AlertEvidence) -> Option<Caveat<'_>> {
    let firing = evidence.firing().filter(|_| evidence.interrupted().is_none())?;
    let late = firing.accepted_at.since(firing.starts_at);
    (late > LATE_THRESHOLD && !evidence.past.lacks_start).then_some(Caveat::ReceivedLate(late))
}

/// Returns what may have kept tocsin from having the alert in time.
fn delays(evidence: &AlertEvidence) -> impl Iterator<Item = Caveat<'_>> {
    let downtime = evidence.missing.gaps.iter().find(|gap| matches!(gap, Gap::Downtime(..)));
    received_late(evidence).into_iter().chain(downtime.map(Caveat::Downtime))
}

/// Finds the outages that the current errors do not show, unless an Alertmanager had the alert anyway.
fn outages<'a>(evidence: &'a AlertEvidence, cause: &Cause<'_>) -> Vec<Caveat<'a>> {
    let mut past = Vec::from_iter(&evidence.alertmanagers.outages);
    past.retain(|outage| !evidence.alertmanagers.errors.contains_key(&outage.url));
    let main = match evidence.while_firing().rfind(|record| record.backup) {
        Some(page) => past.iter().rfind(|outage| outage.since <= page.at),
        None if matches!(cause, Cause::Delivered(_)) => None,
        None => past.iter().find(|outage| {
            evidence.forwarded(ChangeOutcome::Delivered).all(|sent| sent.at > outage.since)
        }),
    };
    let Some(&main) = main else { return Vec::new() };
    // Naming one Alertmanager alone would suggest that the others were up.
    let end = |outage: &Outage| outage.until.unwrap_or(Timestamp::MAX);
    past.retain(|other| other.since <= end(main) && main.since <= end(other));
    past.into_iter().take(MAX_OUTAGES).map(Caveat::Outage).collect()
}

/// Finds an Alertmanager that mutes the alert although another one does not.
fn muted_only_at(evidence: &AlertEvidence) -> Option<Caveat<'_>> {
    let mut statuses = evidence.alertmanagers.statuses.iter();
    let (url, mute) = statuses.find_map(|found| Some((&found.url, upstream_mute(found)?)))?;
    Some(Caveat::MutedOnlyAt(url, mute))
}
