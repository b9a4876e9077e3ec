//! Finds the facts that do not change the result, but that the reader needs.

use std::time::Duration;

use super::types::{Cause, Caveat, Delivery};
use crate::engine::NotifyStatus;
use crate::explain::evidence::Evidence;
use crate::history::{Gap, NotificationRecord};
use crate::model::Outcome;

/// Prometheus sends a firing alert at once and resends it every minute, so a longer delay means
/// that pushes were lost.
const LATE_THRESHOLD: Duration = Duration::from_mins(2);
const MAX_WARNINGS: usize = 3;

/// Returns the caveats, the most important first.
pub(super) fn caveats<'a>(evidence: &'a Evidence, cause: &Cause<'a>) -> Vec<Caveat<'a>> {
    let timed_out =
        evidence.ended().filter(|_| evidence.firing().is_some_and(|firing| firing.timed_out));
    // During downtime, the rule engine may well have resent it.
    let timed_out = timed_out.filter(|_| !matches!(cause, Cause::ExpiredDuringDowntime(_)));
    let mut caveats = Vec::from_iter(timed_out.map(Caveat::TimedOut));
    match cause {
        Cause::Delivered(delivery) | Cause::Withheld(delivery) => {
            caveats.extend(after_delivery(evidence, delivery));
        }
        Cause::Failed => caveats.extend(evidence.last_mute().map(Caveat::MutedLater)),
        Cause::Forwarded { .. } => {
            let is_replaced = evidence.current.is_some()
                && evidence.is_acceptor_gone()
                && !evidence.alertmanagers.are_missing;
            caveats.extend(is_replaced.then_some(Caveat::AlertmanagersReplaced));
        }
        Cause::ResolvedFirst { .. } | Cause::NotYet => caveats.extend(delays(evidence)),
        _ => {}
    }
    caveats.extend(evidence.is_stranded().then_some(Caveat::Stranded));
    caveats
}

fn after_delivery<'a>(evidence: &'a Evidence, delivery: &Delivery<'a>) -> Vec<Caveat<'a>> {
    let resolve_muted = resolve_muted(evidence, delivery);
    let muted_later = evidence.last_mute().filter(|_| resolve_muted.is_none());
    let mut caveats = Vec::from_iter(resolve_muted);
    caveats.extend(no_resolve(evidence, delivery));
    let may_be_duplicate = |first: &&NotificationRecord| {
        let mut records = evidence.while_firing();
        records
            .any(|other| other.unconfirmed && other.has_same_target(first) && other.at <= first.at)
    };
    caveats.extend(
        delivery.firsts.iter().copied().find(may_be_duplicate).map(Caveat::PossibleDuplicate),
    );
    caveats.extend(warnings(delivery));
    caveats.extend(received_late(evidence));
    if let Some(first) = delivery.first.filter(|first| first.fallback) {
        let forwarded_first = evidence.forwarded(Outcome::Delivered).any(|sent| sent.at < first.at);
        caveats.push(Caveat::Fallback { forwarded_first });
    }
    if let Some(current) = &evidence.current {
        let mut pending = current.receivers(|status| {
            matches!(status, NotifyStatus::Pending { .. } | NotifyStatus::Queued)
        });
        pending.retain(|name| delivery.targets.iter().all(|(receiver, _)| receiver != name));
        if !pending.is_empty() && current.mute.is_none() {
            caveats.push(Caveat::StillPending(pending));
        }
        if let Some(by) = &current.acknowledged_by {
            // Another alert of the group may still cause repeats.
            let repeated = current
                .receivers(|status| matches!(status, NotifyStatus::Notified { next: Some(_), .. }));
            caveats.push(Caveat::Acknowledged { by, stops_repeats: repeated.is_empty() });
        }
    }
    caveats.extend(muted_later.map(Caveat::MutedLater));
    caveats
}

/// Finds the notified receivers that expect a resolve and whose last record is a mute.
fn resolve_muted<'a>(evidence: &'a Evidence, delivery: &Delivery<'a>) -> Option<Caveat<'a>> {
    let end = evidence.ended()?;
    if evidence.config.routing.rules.plan()?.options().resolve_when_muted {
        return None;
    }
    let muted = evidence.routes().iter().filter(|route| route.sends_resolved).filter_map(|route| {
        let receiver = &*route.options.receiver;
        let last = evidence.past.notifications.iter().find(|record| record.receiver == receiver)?;
        let mute = evidence.mute_of(last)?;
        // Until the next flush, the resolve may still be sent.
        let is_final = !last.firing || evidence.at > end + route.options.group_interval;
        let outlasts_flush =
            mute.until.is_some_and(|until| until > end + route.options.group_interval);
        let was_notified = delivery.targets.iter().any(|(name, _)| *name == receiver);
        (was_notified && (is_final || outlasts_flush)).then_some((receiver, mute))
    });
    let (mut receivers, mutes): (Vec<_>, Vec<_>) = muted.unzip();
    receivers.dedup();
    Some(Caveat::ResolveMuted(receivers, mutes.into_iter().next()?))
}

fn no_resolve<'a>(evidence: &'a Evidence, delivery: &Delivery<'a>) -> Option<Caveat<'a>> {
    evidence.ended()?;
    let silent = evidence.routes().iter().filter(|route| !route.sends_resolved);
    let mut receivers: Vec<&str> = silent.map(|route| &*route.options.receiver).collect();
    receivers.retain(|name| delivery.targets.iter().any(|(receiver, _)| receiver == name));
    receivers.dedup();
    (!receivers.is_empty()).then_some(Caveat::NoResolve(receivers))
}

/// Returns the warnings of each integration's first delivery.
fn warnings<'a>(delivery: &Delivery<'a>) -> Vec<Caveat<'a>> {
    let firsts = delivery.firsts.iter().copied();
    let warnings = firsts
        .flat_map(|record| record.warnings.iter().map(move |text| Caveat::Warning(record, text)));
    warnings.take(MAX_WARNINGS).collect()
}

fn received_late(evidence: &Evidence) -> Option<Caveat<'_>> {
    let firing = evidence.firing().filter(|_| evidence.interrupted().is_none())?;
    let late = firing.accepted_at.since(firing.starts_at);
    (late > LATE_THRESHOLD && !evidence.past.lacks_start).then_some(Caveat::ReceivedLate(late))
}

/// Returns what, besides the timers, may have kept a notification from being attempted.
fn delays(evidence: &Evidence) -> Vec<Caveat<'_>> {
    let routes = evidence.routes();
    let downtime = evidence.missing.gaps.iter().find(|gap| matches!(gap, Gap::Downtime(..)));
    let retrying = evidence.retrying.iter().map(String::as_str);
    let retrying: Vec<&str> = retrying
        .filter(|name| routes.iter().any(|route| *route.options.receiver == **name))
        .collect();
    let pause = match &evidence.past.firings[..] {
        [last, previous, ..] => previous.resolved_at.map(|end| last.accepted_at.since(end)),
        _ => None,
    };
    let flapped =
        pause.filter(|pause| routes.iter().any(|route| *pause < route.options.group_interval));
    let caveats = [
        received_late(evidence),
        downtime.map(Caveat::Downtime),
        (!retrying.is_empty()).then_some(Caveat::Retrying(retrying)),
        flapped.map(Caveat::Flapped),
    ];
    caveats.into_iter().flatten().collect()
}
