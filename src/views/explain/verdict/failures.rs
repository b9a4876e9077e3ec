//! Finds the integrations that did not get what they should have.

use super::types::{Attempts, Failure, Impact};
use crate::engine::NotifyStatus;
use crate::history::{NotificationOutcome, NotificationRecord};
use crate::views::explain::evidence::{AlertEvidence, IntegrationStatus};

/// Returns at most one failure per integration, the most serious first.
pub(super) fn failures(evidence: &AlertEvidence) -> Vec<Failure<'_>> {
    let records = &evidence.past.notifications;
    let mut targets: Vec<(&str, &str)> = records.iter().map(NotificationRecord::target).collect();
    targets.sort_unstable();
    targets.dedup();
    let mut failures: Vec<_> =
        targets.iter().filter_map(|target| recorded_failure(evidence, *target)).collect();
    for status in evidence.current.iter().flat_map(|current| &current.statuses) {
        let target = (&*status.receiver, &*status.integration);
        if !targets.contains(&target) {
            targets.push(target);
            failures.extend(current_failure(status));
        }
    }
    failures.sort_by_key(|failure| failure.impact);
    failures
}

/// Returns true if a reload has taken the integration off the alert's routes, so that it is not
/// meant to get the alert.
pub(super) fn is_obsolete(evidence: &AlertEvidence, failure: &Failure<'_>) -> bool {
    let routing = &evidence.config.routing;
    let is_in_use = routing.leads_to(failure.receiver)
        && routing.sends_resolved((failure.receiver, failure.integration)).is_some();
    failure.impact == Impact::Missed
        && evidence.receiver.is_none()
        && evidence.config.is_recorded
        && !is_in_use
}

fn recorded_failure<'a>(
    evidence: &'a AlertEvidence,
    target: (&'a str, &'a str),
) -> Option<Failure<'a>> {
    let records = &evidence.past.notifications;
    let mut finished = records.iter().filter(|record| {
        record.target() == target && record.outcome != NotificationOutcome::Pending
    });
    let has_failed = |record: &&NotificationRecord| record.outcome == NotificationOutcome::Failed;
    let (record, impact) = if finished.clone().any(|record| record.firing && record.was_delivered())
    {
        let latest = finished.next().filter(has_failed)?;
        (latest, if latest.firing { Impact::Repeat } else { Impact::Resolve })
    } else {
        let latest =
            finished.find(|record| record.firing && (has_failed(record) || record.omitted))?;
        (latest, if latest.omitted { Impact::Truncated } else { Impact::Missed })
    };

    let streak = records.iter().filter(|other| other.target() == target && other.at <= record.at);
    let streak = streak.take_while(|other| has_failed(other) && other.firing == record.firing);
    let unmuted = evidence.current.iter().filter(|current| current.mute.is_none());
    let mut statuses = unmuted.flat_map(|current| &current.statuses);
    Some(Failure {
        receiver: target.0,
        integration: target.1,
        impact,
        error: &record.reason,
        attempts: Attempts::of(evidence, streak),
        is_rate_limited: statuses
            .any(|it| (&*it.receiver, &*it.integration) == target && is_rate_limited(it)),
        record: Some(record),
    })
}

fn current_failure(found: &IntegrationStatus) -> Option<Failure<'_>> {
    let NotifyStatus::Failed { attempts, error, .. } = &found.status else { return None };
    Some(Failure {
        receiver: &found.receiver,
        integration: &found.integration,
        impact: Impact::Missed,
        error: error.as_deref().unwrap_or("the error was not kept"),
        attempts: Attempts { count: *attempts, is_exact: false },
        is_rate_limited: is_rate_limited(found),
        record: None,
    })
}

fn is_rate_limited(found: &IntegrationStatus) -> bool {
    let NotifyStatus::Failed { reason: Some(reason), .. } = &found.status else { return false };
    reason.is_rate_limit()
}
