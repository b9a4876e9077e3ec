//! Summarizes the notification status of the alerts in one row of the web UI.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use super::alert_table::{AlertTable, Entry, who_notifies};
use crate::engine::{ForwardStatus, LiveAlert, LiveGroup, LiveMember, MuteReason, NotifyStatus};
use crate::explain::host;
use crate::model::Timestamp;

/// The state of one summary line. Lines are sorted in variant order, so problems come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum LineState {
    Failed,
    Pending,
    Notified,
    /// Shadow mode: the receiver would have been notified.
    Withheld,
    /// An Alertmanager has accepted the alert and is responsible for notifying.
    Sent,
    /// The receiver has no integrations.
    Nobody,
    /// Relabelling drops the alert for every Alertmanager.
    Dropped,
    Acknowledged,
    Silenced,
    Inhibited,
    Muted,
}

#[derive(Debug, Clone, Serialize)]
pub(super) struct Notification {
    state: LineState,
    #[serde(skip_serializing_if = "Option::is_none")]
    receiver: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    by: Option<Arc<str>>,
    /// True if the alert is muted because it is outside the active time intervals.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    outside: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    silence: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Arc<str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
    /// How many alerts the line applies to. Absent if it applies to all.
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<usize>,
}

/// The aggregate of the alerts that share one line.
#[derive(Default)]
struct Summary {
    alerts: usize,
    /// The latest notification or acknowledgement.
    at: Option<Timestamp>,
    /// The earliest upcoming notification.
    next: Option<Timestamp>,
    /// The latest end of a silence or time interval.
    until: Option<Timestamp>,
    is_outside: bool,
    silence: Option<Arc<str>>,
    error: Option<Arc<str>>,
}

type Summaries = BTreeMap<(LineState, Arc<str>), Summary>;

/// Returns one line for each state and receiver of the alerts at `indexes`: who was notified, who
/// will be, and what mutes them.
pub(super) fn notifications(table: &AlertTable, indexes: &[usize]) -> Vec<Notification> {
    let mut summaries = Summaries::new();
    for index in indexes {
        add(&mut summaries, table, &table.live.alerts[*index], &table.entries[*index]);
    }
    let lines = summaries.into_iter().map(|((state, name), summary)| {
        let is_receiver = state <= LineState::Dropped;
        Notification {
            state,
            receiver: is_receiver.then(|| Arc::clone(&name)),
            by: (!is_receiver).then_some(name),
            outside: summary.is_outside,
            silence: summary.silence,
            error: summary.error,
            at: summary.at.map(Timestamp::to_rfc3339_millis),
            next: summary.next.map(Timestamp::to_rfc3339_millis),
            until: summary.until.map(Timestamp::to_rfc3339_millis),
            count: (summary.alerts < indexes.len()).then_some(summary.alerts),
        }
    });
    lines.collect()
}

fn add(summaries: &mut Summaries, table: &AlertTable, alert: &LiveAlert, entry: &Entry) {
    match &entry.held {
        Some(MuteReason::Silenced(silence)) => {
            let summary = summaries
                .entry((LineState::Silenced, silence.created_by.as_str().into()))
                .or_default();
            summary.alerts += 1;
            if summary.until < Some(silence.ends_at) {
                (summary.until, summary.silence) =
                    (Some(silence.ends_at), Some(silence.id.as_str().into()));
            }
            return;
        }
        Some(MuteReason::Inhibited(by)) => {
            summaries.entry((LineState::Inhibited, by.name().into())).or_default().alerts += 1;
            return;
        }
        None => {}
    }
    if let Some(acknowledgement) = &entry.acknowledgement {
        let summary = summaries
            .entry((LineState::Acknowledged, acknowledgement.created_by.as_str().into()))
            .or_default();
        summary.alerts += 1;
        summary.at = summary.at.max(Some(acknowledgement.starts_at));
    }
    let mut is_forwarded = table.live.delivery.is_none() || alert.is_covered;
    for (group, member, muted) in table.groups(entry) {
        if let Some(muted) = muted.filter(|_| !alert.is_covered) {
            let summary =
                summaries.entry((LineState::Muted, muted.names.as_str().into())).or_default();
            summary.alerts += 1;
            summary.until = summary.until.max(muted.until);
            summary.is_outside = muted.is_outside;
        } else if !group.has_integrations() && !alert.is_covered {
            summaries
                .entry((LineState::Nobody, Arc::clone(&group.options.receiver)))
                .or_default()
                .alerts += 1;
        } else {
            is_forwarded |= add_receiver(summaries, group, alert, member);
        }
    }
    if is_forwarded {
        add_alertmanagers(summaries, table, alert);
    }
}

/// Adds a receiver's status, which is that of its worst integration. Returns true if notifying is
/// left to the Alertmanagers.
fn add_receiver(
    summaries: &mut Summaries,
    group: &LiveGroup,
    alert: &LiveAlert,
    member: LiveMember,
) -> bool {
    let statuses = group.statuses(alert, member).map(|(_, status)| match status {
        NotifyStatus::Failed { next, error, .. } => (LineState::Failed, None, next, error),
        NotifyStatus::Queued => (LineState::Pending, None, None, None),
        NotifyStatus::Pending { next } | NotifyStatus::PeersFirst { next } => {
            (LineState::Pending, None, next, None)
        }
        NotifyStatus::Notified { at, next } => (LineState::Notified, at, next, None),
        NotifyStatus::NotifiedBefore { next, .. } => (LineState::Pending, None, next, None),
        NotifyStatus::Withheld { at, next } => (LineState::Withheld, at, next, None),
        NotifyStatus::Forwarded => (LineState::Sent, None, None, None),
    });
    let Some((kind, at, next, error)) = statuses.min_by_key(|(kind, ..)| *kind) else {
        return false;
    };
    if kind == LineState::Sent {
        return true;
    }
    let summary = summaries.entry((kind, Arc::clone(&group.options.receiver))).or_default();
    summary.alerts += 1;
    summary.at = summary.at.max(at);
    summary.next = [summary.next, next].into_iter().flatten().min();
    summary.error = error.or_else(|| summary.error.take());
    kind == LineState::Withheld
}

fn add_alertmanagers(summaries: &mut Summaries, table: &AlertTable, alert: &LiveAlert) {
    if table.live.alertmanagers.is_empty() && who_notifies(&table.live) != "shadow" {
        summaries.entry((LineState::Failed, DISCOVERY_NAME.into())).or_default().alerts += 1;
    }
    let is_dropped =
        table.live.at_alertmanagers(alert).all(|(_, at)| matches!(at, ForwardStatus::NotSent));
    for (url, at) in table.live.at_alertmanagers(alert) {
        let (kind, error) = match at {
            ForwardStatus::Pending => (LineState::Pending, None),
            ForwardStatus::Accepted => (LineState::Sent, None),
            ForwardStatus::Rejected(reason) => (LineState::Failed, Some(reason.into())),
            ForwardStatus::NotSent if is_dropped => (LineState::Dropped, None),
            ForwardStatus::NotSent => continue,
        };
        let summary = summaries.entry((kind, host(url).into())).or_default();
        summary.alerts += 1;
        summary.error = error.or_else(|| summary.error.take());
    }
}

/// The name under which the failure to discover any Alertmanager is listed.
pub(super) const DISCOVERY_NAME: &str = "The discovery of Alertmanagers";
