//! Summarizes the notification status of the alerts in one row of the web UI.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;

use super::alert_table::{Board, Entry, who_notifies};
use crate::engine::{AtAlertmanager, Held, LiveAlert, LiveGroup, LiveMember, Standing};
use crate::explain::host;
use crate::model::Timestamp;

/// The state of one summary line. Lines are sorted in variant order, so problems come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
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
    state: Kind,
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
struct Sum {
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

type Sums = BTreeMap<(Kind, Arc<str>), Sum>;

/// Returns one line for each state and receiver of the alerts at `indexes`: who was notified, who
/// will be, and what mutes them.
pub(super) fn notifications(board: &Board, places: &[usize]) -> Vec<Notification> {
    let mut sums = Sums::new();
    for place in places {
        add(&mut sums, board, &board.live.alerts[*place], &board.entries[*place]);
    }
    let lines = sums.into_iter().map(|((state, who), sum)| {
        let is_receiver = state <= Kind::Dropped;
        Notification {
            state,
            receiver: is_receiver.then(|| Arc::clone(&who)),
            by: (!is_receiver).then_some(who),
            outside: sum.is_outside,
            silence: sum.silence,
            error: sum.error,
            at: sum.at.map(Timestamp::to_rfc3339_millis),
            next: sum.next.map(Timestamp::to_rfc3339_millis),
            until: sum.until.map(Timestamp::to_rfc3339_millis),
            count: (sum.alerts < places.len()).then_some(sum.alerts),
        }
    });
    lines.collect()
}

fn add(sums: &mut Sums, board: &Board, alert: &LiveAlert, entry: &Entry) {
    match &entry.held {
        Some(Held::Silenced(silence)) => {
            let sum = sums.entry((Kind::Silenced, silence.created_by.as_str().into())).or_default();
            sum.alerts += 1;
            if sum.until < Some(silence.ends_at) {
                (sum.until, sum.silence) =
                    (Some(silence.ends_at), Some(silence.id.as_str().into()));
            }
            return;
        }
        Some(Held::Inhibited(by)) => {
            sums.entry((Kind::Inhibited, by.name().into())).or_default().alerts += 1;
            return;
        }
        None => {}
    }
    if let Some(acknowledgement) = &entry.acknowledgement {
        let sum = sums
            .entry((Kind::Acknowledged, acknowledgement.created_by.as_str().into()))
            .or_default();
        sum.alerts += 1;
        sum.at = sum.at.max(Some(acknowledgement.starts_at));
    }
    let mut is_forwarded = board.live.delivery.is_none() || alert.is_covered;
    for (group, member, muted) in board.groups(entry) {
        if let Some(muted) = muted.filter(|_| !alert.is_covered) {
            let sum = sums.entry((Kind::Muted, muted.names.as_str().into())).or_default();
            sum.alerts += 1;
            sum.until = sum.until.max(muted.until);
            sum.is_outside = muted.is_outside;
        } else if !group.has_integrations() && !alert.is_covered {
            sums.entry((Kind::Nobody, Arc::clone(&group.options.receiver))).or_default().alerts +=
                1;
        } else {
            is_forwarded |= add_receiver(sums, group, alert, member);
        }
    }
    if is_forwarded {
        add_alertmanagers(sums, board, alert);
    }
}

/// Adds a receiver's status, which is that of its worst integration. Returns true if notifying is
/// left to the Alertmanagers.
fn add_receiver(sums: &mut Sums, group: &LiveGroup, alert: &LiveAlert, member: LiveMember) -> bool {
    let standings = group.standings(alert, member).map(|(_, standing)| match standing {
        Standing::Failed { next, error, .. } => (Kind::Failed, None, next, error),
        Standing::Queued => (Kind::Pending, None, None, None),
        Standing::Pending { next } | Standing::PeersFirst { next } => {
            (Kind::Pending, None, next, None)
        }
        Standing::Notified { at, next } => (Kind::Notified, at, next, None),
        Standing::NotifiedBefore { next, .. } => (Kind::Pending, None, next, None),
        Standing::Withheld { at, next } => (Kind::Withheld, at, next, None),
        Standing::Forwarded => (Kind::Sent, None, None, None),
    });
    let Some((kind, at, next, error)) = standings.min_by_key(|(kind, ..)| *kind) else {
        return false;
    };
    if kind == Kind::Sent {
        return true;
    }
    let sum = sums.entry((kind, Arc::clone(&group.options.receiver))).or_default();
    sum.alerts += 1;
    sum.at = sum.at.max(at);
    sum.next = [sum.next, next].into_iter().flatten().min();
    sum.error = error.or_else(|| sum.error.take());
    kind == Kind::Withheld
}

fn add_alertmanagers(sums: &mut Sums, board: &Board, alert: &LiveAlert) {
    if board.live.alertmanagers.is_empty() && who_notifies(&board.live) != "shadow" {
        sums.entry((Kind::Failed, DISCOVERY.into())).or_default().alerts += 1;
    }
    let is_dropped =
        board.live.at_alertmanagers(alert).all(|(_, at)| matches!(at, AtAlertmanager::Nothing));
    for (url, at) in board.live.at_alertmanagers(alert) {
        let (kind, error) = match at {
            AtAlertmanager::Pending => (Kind::Pending, None),
            AtAlertmanager::Acknowledged => (Kind::Sent, None),
            AtAlertmanager::Refused(reason) => (Kind::Failed, Some(reason.into())),
            AtAlertmanager::Nothing if is_dropped => (Kind::Dropped, None),
            AtAlertmanager::Nothing => continue,
        };
        let sum = sums.entry((kind, host(url).into())).or_default();
        sum.alerts += 1;
        sum.error = error.or_else(|| sum.error.take());
    }
}

/// The name under which the failure to discover any Alertmanager is listed.
pub(super) const DISCOVERY: &str = "The discovery of Alertmanagers";
