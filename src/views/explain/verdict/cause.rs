//! Finds what decided whether a receiver was notified.
//!
//! Several things can be true of one alert: tocsin's copy of a silence mutes it, one Alertmanager
//! has accepted it, and another has rejected it. `explain` leads with one *cause*, and a wrong
//! choice sends the reader to the wrong place. So `causes` tries them in a fixed order: first what
//! shows a notification, then what lies with the Alertmanagers, and then what kept tocsin from
//! sending.

use smol_str::SmolStr;

use super::confirmation;
use super::escalations::{excluded, not_escalated};
use super::types::{Cause, Delivery, Failure, Hold, Kind, RuleKind, Wait};
use crate::daemon::UpstreamStatus;
use crate::engine::{DecisionReason, NotifyStatus};
use crate::history::{NotificationOutcome, NotificationRecord, Rule};
use crate::model::{ChangeOutcome, Forwarding, Suppression, Timestamp, UpstreamMute};
use crate::views::explain::evidence::{
    AlertEvidence, CurrentState, IntegrationStatus, Mode, distinct,
};

/// Returns the cause and, if that lies with the Alertmanagers, why tocsin did not notify itself.
pub(super) fn causes<'a>(
    evidence: &'a AlertEvidence,
    failures: &[Failure<'_>],
) -> (Cause<'a>, Option<Cause<'a>>) {
    // 1. tocsin or a peer has delivered the alert.
    if let Some(delivery) = delivery(evidence, Sent::Really) {
        return (Cause::Delivered(delivery), confirmation::shadow_mute(evidence));
    }

    // 2. A shadow would have. If the Alertmanagers' logs are conclusive, they come first.
    let upstream = confirmation::kind(evidence);
    if let Some(delivery) = delivery(evidence, Sent::ByShadow) {
        return match upstream.filter(|kind| confirmation::is_conclusive(*kind)) {
            Some(kind) => (Cause::Upstream(kind), Some(Cause::Withheld(delivery))),
            None => (Cause::Withheld(delivery), None),
        };
    }

    // 3. What stops tocsin stops the Alertmanagers too, such as a silence that it has copied.
    let mut local = local(evidence, failures);
    if let Some(cause) = local.take_if(|local| speaks_for_alertmanagers(evidence, local, upstream))
    {
        return (cause, None);
    }

    // 4. An Alertmanager has accepted the alert.
    if let Some(forwarded) = at_alertmanagers(evidence, upstream) {
        return (forwarded, local_beside_alertmanagers(evidence, local, upstream));
    }

    // 5. tocsin has attempted or decided something, or no Alertmanager has accepted the alert. The
    //    latter comes first while the backup leaves the alert to them.
    let is_covered = evidence.current.as_ref().is_some_and(|current| current.is_covered);
    let cause = if is_covered {
        not_forwarded(evidence).or(local)
    } else {
        local.or_else(|| not_forwarded(evidence))
    };

    // 6. Nothing was attempted.
    (cause.unwrap_or_else(|| unattempted(evidence)), None)
}

/// Returns what became of the alert at tocsin's own receivers, whatever the Alertmanagers did.
pub(super) fn own<'a>(evidence: &'a AlertEvidence, failures: &[Failure<'_>]) -> Cause<'a> {
    let delivered = delivery(evidence, Sent::Really).map(Cause::Delivered);
    delivered.or_else(|| local(evidence, failures)).unwrap_or_else(|| unattempted(evidence))
}

/// Returns true if tocsin's reason not to notify is the Alertmanagers' reason too.
fn speaks_for_alertmanagers(
    evidence: &AlertEvidence,
    local: &Cause<'_>,
    logged: Option<Kind>,
) -> bool {
    match local {
        Cause::NotRouted(_) => evidence.is_routed_elsewhere(),
        // The backup's copy of a silence stands in for Alertmanagers that do not respond.
        Cause::Muted(_) => {
            matches!(logged, None | Some(Kind::Unknown))
                && evidence.alertmanagers.statuses.is_empty()
                && evidence.is_silenced_everywhere()
        }
        _ => false,
    }
}

/// Returns tocsin's own side if it matters, although the cause lies with the Alertmanagers. `logged`
/// is what their logs show.
fn local_beside_alertmanagers<'a>(
    evidence: &'a AlertEvidence,
    local: Option<Cause<'a>>,
    logged: Option<Kind>,
) -> Option<Cause<'a>> {
    // A shadow exists to be compared with the logs, so it always has a side.
    let mode = evidence.config.routing.mode;
    if mode == Mode::Shadow && logged.is_some() {
        return Some(local.unwrap_or_else(|| unattempted(evidence)));
    }

    // The alert may have been too short for a local route.
    let has_ended = evidence.ended().is_some() && !evidence.is_first_seen_resolved();
    let is_unattempted =
        mode == Mode::Always && has_ended && evidence.missing.is_history_complete();
    local.or_else(|| is_unattempted.then(|| unattempted(evidence))).filter(|local| match local {
        // The question is about a receiver that the Alertmanagers route the alert to.
        Cause::NotRouted(_) => matches!(logged, None | Some(Kind::Unknown)),
        Cause::Failed | Cause::Sending(_) => true,
        _ => mode == Mode::Always || evidence.is_stranded(),
    })
}

#[derive(Clone, Copy)]
enum Sent {
    Really,
    /// A shadow decided to notify, and sent nothing.
    ByShadow,
}

/// Returns the integrations that were notified, or would have been.
fn delivery(evidence: &AlertEvidence, sent: Sent) -> Option<Delivery<'_>> {
    let counts = |record: &&NotificationRecord| match sent {
        Sent::Really => record.was_delivered(),
        Sent::ByShadow => record.outcome == NotificationOutcome::Withheld,
    };
    let recorded = || evidence.while_firing().rev().filter(counts);

    // The notification log fills the gaps of the history.
    let statuses = evidence.current.iter().flat_map(|current| &current.statuses);
    let logged = statuses.filter(|found| match (sent, &found.status) {
        (Sent::Really, NotifyStatus::Notified { at, .. })
        | (Sent::ByShadow, NotifyStatus::Withheld { at, .. }) => {
            may_be_unrecorded(evidence, found, *at)
        }
        // Without an earlier firing, the log entry was imported or came from a peer.
        (Sent::Really, NotifyStatus::NotifiedBefore { .. }) => evidence.past.firings.len() == 1,
        _ => false,
    });
    let logged = logged.map(|found| (&*found.receiver, &*found.integration));

    let targets = distinct(recorded().map(NotificationRecord::target).chain(logged));
    let firsts =
        targets.iter().filter_map(|target| recorded().find(|record| record.target() == *target));
    let firsts: Vec<_> = firsts.collect();
    (!targets.is_empty()).then(|| Delivery { targets, first: firsts.first().copied(), firsts })
}

/// Returns true if a notification in the engine's log may be missing from the history. Otherwise
/// the history decides: the log knows neither truncation nor which firing was sent.
fn may_be_unrecorded(
    evidence: &AlertEvidence,
    found: &IntegrationStatus,
    at: Option<Timestamp>,
) -> bool {
    let target = (&*found.receiver, &*found.integration);
    let is_before_arrival =
        evidence.firing().is_none_or(|firing| at.is_some_and(|at| at < firing.accepted_at));
    let missing = &evidence.missing;
    (!missing.is_history_complete() || missing.has_peers || is_before_arrival)
        && !evidence.while_firing().any(|record| record.omitted && record.target() == target)
}

/// Returns why tocsin has not notified, if it has decided or attempted anything.
fn local<'a>(evidence: &'a AlertEvidence, failures: &[Failure<'_>]) -> Option<Cause<'a>> {
    if let Some(receiver) = evidence.unrouted_receiver() {
        let excluded = excluded(evidence, receiver).map(Cause::NotEscalated);
        return excluded.or(Some(Cause::NotRouted(receiver)));
    }

    let mute = evidence.last_mute();
    // A failure before the mute counts more. One that only concerns the alert's group does not.
    if failures.iter().any(|failure| failure.record.is_some() || mute.is_none()) {
        return Some(Cause::Failed);
    }

    let is_pending = |record: &&NotificationRecord| record.outcome == NotificationOutcome::Pending;
    if let Some(record) = evidence.while_firing().find(is_pending) {
        return Some(Cause::Sending(record));
    }
    if let Some(mute) = mute {
        return Some(Cause::Muted(mute));
    }
    // A restored alert whose `endsAt` has passed is not notified unless it is resent.
    let current = evidence.current.as_ref().filter(|current| current.restored_until.is_none());
    current.and_then(waiting).or_else(|| escalation(evidence)).or_else(|| no_integrations(evidence))
}

/// Returns the cause if only an escalation rule leads to the receiver in the question.
fn escalation(evidence: &AlertEvidence) -> Option<Cause<'_>> {
    let receiver = evidence.receiver.as_deref()?;
    if evidence.routes().iter().any(|route| *route.options.receiver == *receiver) {
        return None;
    }
    let rules = not_escalated(evidence).filter(|found| *found.rule.to == *receiver);
    rules.min_by_key(|found| !matches!(found.why, Hold::NotDue(_))).map(Cause::NotEscalated)
}

/// How far a notification is from being sent. The nearest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    AwaitsPeers,
    Queued,
    FlushAt(Timestamp),
    UnscheduledFlush,
    /// Only a repeat is to come.
    AlreadyNotified,
}

/// Returns the wait that ends first, with the receivers that share it.
fn waiting(current: &CurrentState) -> Option<Cause<'_>> {
    let waits = current.statuses.iter().filter_map(wait_of);
    let (nearest, first) = waits.min_by_key(|(distance, _)| *distance)?;

    let same = current.statuses.iter().filter(|found| {
        wait_of(found)
            .is_some_and(|(distance, wait)| distance == nearest && wait.reason == first.reason)
    });
    let mut receivers: Vec<&str> = same.map(|found| &*found.receiver).collect();
    receivers.dedup();
    Some(Cause::Waiting { receivers, wait: first })
}

/// `None` if the integration waits for nothing.
fn wait_of(found: &IntegrationStatus) -> Option<(Distance, Wait<'_>)> {
    let wait = |reason, until| Wait { reason, until, options: &found.options };
    Some(match found.status {
        NotifyStatus::PeersFirst { .. } => {
            (Distance::AwaitsPeers, wait(DecisionReason::Peers, None))
        }
        NotifyStatus::Queued => (Distance::Queued, wait(DecisionReason::SendQueue, None)),
        NotifyStatus::Pending { next } => {
            (next.map_or(Distance::UnscheduledFlush, Distance::FlushAt), wait(found.wait, next))
        }
        NotifyStatus::NotifiedBefore { .. } | NotifyStatus::Notified { .. } => {
            (Distance::AlreadyNotified, wait(DecisionReason::AlreadyNotified, None))
        }
        _ => return None,
    })
}

fn no_integrations(evidence: &AlertEvidence) -> Option<Cause<'_>> {
    let routes = evidence.routes();
    if routes.is_empty() || routes.iter().any(|route| route.has_integrations) {
        return None;
    }
    let mut receivers: Vec<&str> = routes.iter().map(|route| &*route.options.receiver).collect();
    receivers.dedup();
    Some(Cause::NoIntegrations(receivers))
}

/// Returns the cause if it lies with the Alertmanagers. `logged` is what their logs show.
fn at_alertmanagers(evidence: &AlertEvidence, logged: Option<Kind>) -> Option<Cause<'_>> {
    match (forwarded(evidence), logged) {
        // What they report at present says more than a log that shows nothing.
        (
            Some(muted @ (Cause::SilencedUpstream { .. } | Cause::Forwarded { mute: Some(_), .. })),
            Some(kind),
        ) if !confirmation::is_conclusive(kind) => Some(muted),
        (_, Some(kind)) => Some(Cause::Upstream(kind)),
        (forwarded, None) => forwarded,
    }
}

/// Returns the cause if an Alertmanager accepted the alert.
fn forwarded(evidence: &AlertEvidence) -> Option<Cause<'_>> {
    let urls = evidence.accepted_by();
    if urls.is_empty() {
        return None;
    }

    // A mute is the cause only if every Alertmanager has it.
    let statuses = &evidence.alertmanagers.statuses;
    let mute =
        first_if_all(statuses.iter().map(|found| Some((&*found.url, upstream_mute(found)?))));

    // The rule engine may push to an Alertmanager that tocsin cannot reach.
    let others = evidence.alertmanagers.discovered.iter().map(|url| &**url);
    let all = urls.iter().copied().chain(others.filter(|url| !evidence.is_dropped_for(url)));
    let silenced = first_if_all(all.map(|url| silenced_throughout(evidence, url)));

    let ended_unread = evidence.confirmations.is_enabled && evidence.ended().is_some();
    Some(silenced.unwrap_or(Cause::Forwarded { urls, mute, ended_unread }))
}

/// The first value, if none is missing.
fn first_if_all<T>(values: impl Iterator<Item = Option<T>>) -> Option<T> {
    values.collect::<Option<Vec<T>>>()?.into_iter().next()
}

/// Only a silence has a start time. An inhibition may have begun after a notification.
fn silenced_throughout<'a>(evidence: &'a AlertEvidence, url: &'a str) -> Option<Cause<'a>> {
    // Without a history, the arrival of an alert with a future `startsAt` is unknown.
    let is_start_known = evidence.firing().is_some() || evidence.began < evidence.at;
    let end = evidence.ended().unwrap_or(evidence.at);
    let mut listed = evidence.alertmanagers.silences.iter();
    let (_, silence) = listed.find(|(other, silence)| {
        is_start_known
            && **other == *url
            && silence.starts_at <= evidence.began
            && end <= silence.ends_at
    })?;
    Some(Cause::SilencedUpstream { url, id: &silence.id, author: &silence.created_by })
}

pub(super) fn upstream_mute(
    UpstreamStatus { status, .. }: &UpstreamStatus,
) -> Option<UpstreamMute> {
    let first = |list: &Option<Vec<String>>| list.as_ref()?.first().map(SmolStr::new);
    (first(&status.silenced_by).map(UpstreamMute::Silence))
        .or_else(|| first(&status.inhibited_by).map(UpstreamMute::Inhibition))
        .or_else(|| first(&status.muted_by).map(UpstreamMute::Time))
}

/// Returns why no Alertmanager has accepted the alert.
fn not_forwarded(evidence: &AlertEvidence) -> Option<Cause<'_>> {
    // An alert whose `endsAt` has passed is not forwarded, unless it is a kept event.
    let current = evidence.current.as_ref().filter(|current| current.restored_until.is_none());
    let is_pending = current.is_some() || !evidence.alertmanagers.kept_for.is_empty();
    let lacks_alertmanager = evidence.alertmanagers.are_missing && is_pending;

    not_accepted(evidence, current)
        .or_else(|| rejected(evidence))
        .or_else(|| lacks_alertmanager.then_some(Cause::NoAlertmanager))
        .or_else(|| {
            (evidence.forwarding() == Forwarding::Silenced).then_some(Cause::SilencedInOutage)
        })
        .or_else(|| relabelled_away(evidence))
}

fn not_accepted<'a>(
    evidence: &'a AlertEvidence,
    current: Option<&'a CurrentState>,
) -> Option<Cause<'a>> {
    let alertmanagers = &evidence.alertmanagers;
    let pending_at = current.map_or(&alertmanagers.kept_for, |current| &current.pending_at);
    let urls = Vec::from_iter(pending_at.iter().map(|url| &**url).filter(|url| !url.is_empty()));
    if urls.is_empty() || alertmanagers.are_missing {
        return None;
    }

    let error = urls.iter().find_map(|url| alertmanagers.errors.get(*url));
    let backup = match current {
        Some(current) if current.withheld.is_none() && evidence.held_back_by().is_none() => {
            current.receivers(|status| *status == NotifyStatus::Forwarded)
        }
        _ => Vec::new(),
    };
    Some(Cause::NotAccepted { urls, error: error.map(String::as_str), backup })
}

fn rejected(evidence: &AlertEvidence) -> Option<Cause<'_>> {
    if let Some(record) = evidence.forwarded(ChangeOutcome::Rejected).next() {
        return Some(Cause::RejectedUpstream { url: &record.url, error: &record.reason });
    }
    let (url, error) = evidence.current.as_ref()?.rejection.as_ref()?;
    Some(Cause::RejectedUpstream { url, error })
}

fn relabelled_away(evidence: &AlertEvidence) -> Option<Cause<'_>> {
    let dropped = evidence.forwarded(ChangeOutcome::Suppressed(Suppression::Relabel)).next()?;
    // A drop is not the cause if the alert is meant for another entry.
    let discovered = &evidence.alertmanagers.discovered;
    let is_meant_for_another = discovered.iter().any(|url| **url == *dropped.url)
        && discovered.iter().any(|url| !evidence.is_dropped_for(url));
    (!is_meant_for_another).then_some(Cause::RelabelledAway(dropped))
}

/// Returns what became of forwarding, if `cause` tells only of the local routes.
///
/// Suppose that those discard a warning while every Alertmanager is down. The cause alone would
/// blame the receiver `discard`, although the alert is waiting for an Alertmanager.
pub(super) fn forwarding<'a>(evidence: &'a AlertEvidence, cause: &Cause<'_>) -> Option<Cause<'a>> {
    let is_local = matches!(
        cause,
        Cause::Delivered(_)
            | Cause::Failed
            | Cause::Sending(_)
            | Cause::Muted(_)
            | Cause::Waiting { .. }
            | Cause::NoIntegrations(_)
    );
    // The Alertmanagers' logs say more than their acceptance does.
    let is_logged = !evidence.confirmations.is_empty();
    if !is_local
        || is_logged
        || !evidence.config.routing.is_forwarder()
        || evidence.is_resolve_only()
    {
        return None;
    }

    let is_lost = evidence.ended().is_some() && evidence.missing.is_history_complete();
    let lost = is_lost.then_some(Cause::ResolvedFirst { after: None, resolve: None });
    forwarded(evidence).or_else(|| not_forwarded(evidence)).or(lost)
}

/// Returns the cause if nothing was attempted or decided.
fn unattempted(evidence: &AlertEvidence) -> Cause<'_> {
    if evidence.current.as_ref().is_some_and(|current| current.restored_until.is_some()) {
        return Cause::ExpiredDuringDowntime(None);
    }
    let Some(end) = evidence.ended() else { return Cause::NotYet };
    let timed_out = evidence.firing().is_some_and(|firing| firing.timed_out);
    let is_recorded =
        timed_out || evidence.firing().is_some_and(|firing| !firing.received_at[1].is_zero());
    let after = is_recorded.then(|| end.since(evidence.began));
    if timed_out && evidence.missing.was_down_at(end) {
        return Cause::ExpiredDuringDowntime(after);
    }

    let mut records = evidence.past.notifications.iter();
    match records.find(|record| !record.firing && record.was_delivered()) {
        // A resolve in a message with firing alerts may be of an alert that was never sent.
        Some(resolve)
            if evidence.missing.predates_history
                && evidence.past.lacks_start
                && resolve.outcome == NotificationOutcome::Resolved =>
        {
            Cause::DeliveredBeforeHistory(resolve)
        }
        resolve => Cause::ResolvedFirst { after, resolve },
    }
}

/// Returns the part of the configuration behind `cause`, if it is known.
pub(super) fn deciding_rule(
    evidence: &AlertEvidence,
    cause: &Cause<'_>,
    failures: &[Failure<'_>],
) -> Option<(RuleKind, Rule)> {
    let route_to = |receiver: Option<&str>| {
        let mut routes = evidence.routes().iter();
        let route =
            routes.find(|route| receiver.is_none_or(|name| *route.options.receiver == *name));
        route.map(|route| &route.rule)
    };
    let of_escalation = |from: &str, file: &str, line| {
        Some((RuleKind::Escalation, Rule { text: from.to_owned(), file: file.to_owned(), line }))
    };

    let (kind, rule) = match cause {
        Cause::NotEscalated(found) => {
            return of_escalation(&found.rule.from, &found.rule.file, found.rule.line);
        }
        Cause::Muted(mute) => (RuleKind::Mute(mute.kind), &mute.rule),
        Cause::RelabelledAway(record) => (RuleKind::Relabelling, &record.rule),
        Cause::Delivered(delivery) | Cause::Withheld(delivery) => {
            let first = delivery.first?;
            if let Some(rule) = &first.escalation {
                return of_escalation(&rule.from, &rule.file, rule.line);
            }
            (RuleKind::Route, &first.rule)
        }
        Cause::DeliveredBeforeHistory(record) | Cause::Sending(record) => {
            (RuleKind::Route, &record.rule)
        }
        Cause::Failed => {
            let failure = failures.first()?;
            if let Some(rule) = failure.record.and_then(|record| record.escalation.as_ref()) {
                return of_escalation(&rule.from, &rule.file, rule.line);
            }
            // A retry at startup has no position if the file changed during the downtime.
            let recorded = failure.record.map(|record| &record.rule).filter(|rule| rule.line > 0);
            (RuleKind::Route, recorded.or_else(|| route_to(Some(failure.receiver)))?)
        }
        Cause::Waiting { receivers, .. } => {
            (RuleKind::Route, route_to(receivers.first().copied())?)
        }
        // The backup waits for its own timer, which no route sets.
        Cause::ResolvedFirst { .. } | Cause::NotYet
            if evidence.config.routing.mode == Mode::Backup =>
        {
            return None;
        }
        Cause::NoIntegrations(_)
        | Cause::NotRouted(_)
        | Cause::ResolvedFirst { .. }
        | Cause::NotYet => (RuleKind::Route, route_to(None)?),
        _ => return None,
    };

    (*rule != Rule::default()).then(|| (kind, rule.clone()))
}
