//! Words the engine's reasons for sending or withholding a notification.

use std::time::Duration;

use super::text::{Event, capitalize, event};
use crate::engine::{DecisionReason as Reason, RouteOptions};
use crate::history::NotificationRecord;
use crate::model::{NotificationReason, format_duration, format_label_set};
use crate::views::explain::evidence::{AlertEvidence, Held};

/// Completes "waiting for" if the reason withholds, and stands alone otherwise.
pub(super) fn phrase(
    evidence: &AlertEvidence,
    reason: Reason,
    options: Option<&RouteOptions>,
) -> String {
    let timer = |key: &str, value: Option<_>| match value {
        Some(value) => format!("{key} ({})", format_duration(value)),
        None => key.to_owned(),
    };
    let flags = evidence.config.routing.rules.plan().map(|plan| plan.options());

    match reason {
        Reason::GroupWait => timer("group_wait", options.map(|route| route.group_wait)),
        Reason::GroupInterval => timer("group_interval", options.map(|route| route.group_interval)),
        Reason::StartDelay => timer("--dispatch.start-delay", flags.map(|flags| flags.start_delay)),
        Reason::Covered => {
            timer("--delivery.fallback-after", flags.and_then(|flags| flags.fallback_after))
        }
        Reason::AlreadyNotified => {
            timer("repeat_interval", options.map(|route| route.repeat_interval))
        }
        Reason::CopiedMute => "the end of an inhibition or a time interval of Alertmanager".into(),
        Reason::GroupLimit => "another group to end (--dispatch.max-aggregation-groups)".into(),
        Reason::PreviousFlush => "the group's previous notification to end".into(),
        Reason::Settling => "the cluster to settle".into(),
        Reason::Peers => "the cluster peers that notify first".into(),
        Reason::SendQueue => "other requests (rate limit or limit on open files)".into(),
        Reason::AcknowledgementEnded => "the acknowledgement ended".into(),
        Reason::Unconfirmed => "the previous request may not have arrived".into(),
        Reason::Unmuted => "the alert was muted during the last notification".into(),
        Reason::LogExpired => "the notification log's entry expired (--data.retention)".into(),
        Reason::Reminder => "a reminder that the alert still fires during the outage".into(),
        Reason::FallbackOn => {
            let trigger = evidence.backup_trigger.as_deref().unwrap_or("an alert");
            format!("{trigger} matched --delivery.fallback-on")
        }
    }
}

/// Says why a receiver had not been notified, as a clause.
pub(super) fn withheld(evidence: &AlertEvidence, held: &Held<'_>) -> String {
    let receiver = &held.options.receiver;
    if held.reason == Reason::AlreadyNotified {
        return format!(
            "{receiver} already had an open incident for it from an earlier notification"
        );
    }
    format!("{receiver} was waiting for {}", phrase(evidence, held.reason, Some(held.options)))
}

/// Returns an event for each change to a reason that is not part of every alert's course.
pub(super) fn held_events(evidence: &AlertEvidence) -> Vec<Event> {
    let mut all: Vec<Held<'_>> = evidence.held().collect();
    all.reverse();
    let events = all.iter().enumerate().filter_map(|(index, held)| {
        let receiver = &held.options.receiver;
        let previous = all[..index].iter().rfind(|other| other.options.receiver == *receiver);
        let text = match held.reason {
            _ if previous.is_some_and(|previous| previous.reason == held.reason) => return None,
            Reason::GroupWait | Reason::GroupInterval | Reason::Peers | Reason::Covered => {
                return None;
            }
            Reason::AlreadyNotified if is_notified_soon(evidence, held) => return None,
            Reason::AlreadyNotified => format!("Not sent to {receiver} again"),
            _ => format!("Delayed for {receiver}"),
        };
        let detail = match held.reason {
            Reason::AlreadyNotified => "its incident is still open".to_owned(),
            reason => format!("waiting for {}", phrase(evidence, reason, Some(held.options))),
        };
        Some(event(held.at, "held", &text, &capitalize(&detail)))
    });
    events.rev().collect()
}

/// A line that an alert was not sent again would seem to contradict such a notification.
fn is_notified_soon(evidence: &AlertEvidence, held: &Held<'_>) -> bool {
    let soon = held.at..held.at + Duration::from_mins(1);
    evidence.past.notifications.iter().any(|record| {
        record.firing
            && *record.receiver == *held.options.receiver
            && soon.contains(&record.flushed_at)
    })
}

/// Says why a notification had this firing alert. `None` if that is not recorded.
pub(super) fn sent(evidence: &AlertEvidence, record: &NotificationRecord) -> Option<String> {
    if !record.firing || record.why.is_empty() {
        return None;
    }
    if let Some(reason) = evidence.sent_because(record) {
        return Some(phrase(evidence, reason, None));
    }

    let is = |reason: NotificationReason| record.why == reason.as_str();
    let mut before = evidence.while_firing().filter(|other| {
        other.flushed_at < record.flushed_at
            && other.has_same_target(record)
            && other.was_delivered()
    });
    let old_group = before.next().and_then(|other| other.group_labels.as_ref());
    let new_group =
        record.group_labels.as_ref().filter(|new| old_group.is_some_and(|old| old != *new));

    Some(match (record.is_new, new_group) {
        (Some(true), Some(group)) => format!("new in the group {}", format_label_set(group)),
        (Some(true), None) if is(NotificationReason::NewAlertsAdded) => {
            "the alert joined its group".to_owned()
        }
        (Some(false), _) if is(NotificationReason::NewAlertsAdded) => {
            "other alerts joined its group".to_owned()
        }
        _ if is(NotificationReason::SomeAlertsResolved) => {
            "other alerts of its group resolved".to_owned()
        }
        _ => record.why.clone(),
    })
}
