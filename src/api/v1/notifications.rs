//! Summarizes the notification status of the alerts in one row of the web UI.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Serialize, Serializer};

use super::alert_table::{AlertState, AlertTable, Entry, who_notifies};
use crate::engine::{
    ForwardStatus, LiveAlert, LiveGroup, LiveMember, MuteReason, NotifyStatus, Root, Withheld,
};
use crate::history::receiver_of;
use crate::model::{
    Confirmation, ConfirmationState, ConfirmationSubject, FiringFacts, Progress, Timestamp,
    UpstreamMute,
};
use crate::views::explain::host;

/// The state of one summary line. Lines are sorted in variant order, so problems come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum LineState {
    /// The alert must page, and the Alertmanagers have no route to a pager for it.
    Misrouted,
    /// The Alertmanagers have not notified the receiver in time.
    Overdue,
    Failed,
    /// There is no evidence of what the Alertmanagers did.
    Unconfirmed,
    Pending,
    /// The Alertmanagers' logs are not available, and their counters show no failure.
    #[serde(rename = "no_failure_seen")]
    NoFailureSeen,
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
    /// True if the line is about an Alertmanager or its receiver, and not about tocsin's own delivery.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    upstream: bool,
    #[serde(flatten)]
    summary: Summary,
    /// How many alerts the line applies to. Absent if it applies to all.
    #[serde(skip_serializing_if = "Option::is_none")]
    count: Option<usize>,
}

/// The aggregate of the alerts that share one line.
#[derive(Debug, Clone, Default, Serialize)]
struct Summary {
    #[serde(skip)]
    alerts: usize,
    /// The kind of integration, if it is overdue or its receiver has a second line.
    #[serde(skip_serializing_if = "Option::is_none")]
    integration: Option<String>,
    /// Its position among the receiver's integrations of that kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    index: Option<u32>,
    /// The earliest acceptance of an alert that is overdue or misrouted.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "millis")]
    since: Option<Timestamp>,
    /// True if only the counters suggest that the alerts are overdue.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    uncertain: bool,
    /// True if the alert is muted because it is outside the active time intervals.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    outside: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    silence: Option<Arc<str>>,
    /// Why that silence, or a change to it, does not apply in the Alertmanagers.
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Arc<str>>,
    /// The latest notification or acknowledgement.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "millis")]
    at: Option<Timestamp>,
    /// The earliest upcoming notification.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "millis")]
    next: Option<Timestamp>,
    /// The latest end of a silence or time interval.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "millis")]
    until: Option<Timestamp>,
}

fn millis<S: Serializer>(at: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
    at.map(Timestamp::to_rfc3339_millis).serialize(serializer)
}

type Summaries = BTreeMap<(LineState, Arc<str>), Summary>;

/// Counts an alert on a line, and returns the line.
fn count(summaries: &mut Summaries, state: LineState, name: impl Into<Arc<str>>) -> &mut Summary {
    let summary = summaries.entry((state, name.into())).or_default();
    summary.alerts += 1;
    summary
}

/// Returns one line for each state and receiver of the alerts at `indexes`: who was notified, who
/// will be, and what mutes them.
pub(super) fn notifications(table: &AlertTable, indexes: &[usize]) -> Vec<Notification> {
    let (mut own, mut upstream) = (Summaries::new(), Summaries::new());
    let has_local_routes = table.live.delivery.iter().any(|it| it.plan().has(Root::Local));
    let has_both_paths = table.live.has_both_paths() || has_local_routes;
    for index in indexes {
        let (alert, entry) = (&table.live.alerts[*index], &table.entries[*index]);
        let is_forwarded = add(&mut own, table, alert, entry);
        if is_forwarded || has_both_paths {
            add_alertmanagers(&mut upstream, table, alert);
        }
        if entry.held.is_none() || entry.state.is_unmuted() || has_both_paths {
            add_confirmations(&mut upstream, table.confirmations(alert), alert.facts.as_deref());
        }
    }

    let upstream = upstream.into_iter().map(|line| (true, line));
    let all = upstream.chain(own.into_iter().map(|line| (false, line)));
    let lines = all.map(|(upstream, ((state, name), summary))| {
        let is_receiver = state <= LineState::Dropped;
        Notification {
            state,
            receiver: is_receiver.then(|| Arc::clone(&name)),
            by: (!is_receiver).then_some(name),
            upstream,
            count: (summary.alerts < indexes.len()).then_some(summary.alerts),
            summary,
        }
    });

    let mut lines: Vec<_> = lines.collect();
    lines.sort_by_key(|line| line.state);
    lines
}

/// Returns the lines of all alerts that the Alertmanagers have failed to deliver, whatever the filter.
pub(super) fn undelivered(table: &AlertTable) -> Vec<Notification> {
    let has_stranded = table.live.stranded().is_some();
    let failed = table.alerts().filter(|(_, alert, entry)| {
        entry.held.is_none()
            && ((has_stranded && !alert.is_left_to_alertmanager)
                || table.confirmations(alert).iter().any(|one| one.state.needs_backup()))
    });
    notifications(table, &failed.map(|(index, ..)| index).collect::<Vec<_>>())
}

/// Adds the status of each of the Alertmanagers' receivers, which is that of its worst integration.
/// A page is listed even so.
fn add_confirmations(
    summaries: &mut Summaries,
    confirmations: &[Confirmation],
    facts: Option<&FiringFacts>,
) {
    let mut lines: Vec<_> =
        confirmations.iter().filter_map(|one| Some((line_of(one, facts)?, one))).collect();
    lines.sort_by_key(|((state, name), _)| (*name, *state));
    lines.dedup_by(|((state, name), _), ((kept, other), _)| {
        name == other && (*state != LineState::Notified || state == kept)
    });

    for &((state, name), one @ Confirmation { subject, state: found, .. }) in &lines {
        let summary = count(summaries, state, name);
        let is_split = lines.iter().any(|((other, same), _)| *same == name && *other != state);
        if let ConfirmationSubject::Integration(id) = subject
            && (is_split || state == LineState::Overdue)
        {
            summary.integration = Some(id.kind.to_string());
            summary.index = Some(id.index);
        }

        match found {
            ConfirmationState::Confirmed { at } => summary.at = summary.at.max(Some(*at)),
            ConfirmationState::Unknown(reason) => summary.error = Some(Arc::clone(reason)),
            ConfirmationState::Overdue { accepted_at, .. }
            | ConfirmationState::Excluded { accepted_at, .. }
            | ConfirmationState::Misrouted { accepted_at, .. } => {
                summary.uncertain =
                    one.may_have_arrived(facts) && (summary.alerts == 1 || summary.uncertain);
                let accepted_at = Some(*accepted_at).filter(|at| !at.is_zero());
                summary.since = summary.since.into_iter().chain(accepted_at).min();
            }
            _ => {}
        }
    }
}

/// Returns the state and the name of a confirmation's line. `None` until the receivers are known.
fn line_of<'a>(
    confirmation: &'a Confirmation,
    facts: Option<&FiringFacts>,
) -> Option<(LineState, &'a str)> {
    let receiver = receiver_of(&confirmation.subject);
    Some(match &confirmation.state {
        ConfirmationState::Misrouted { .. } => (LineState::Misrouted, ALERTMANAGER),
        ConfirmationState::Overdue { .. } | ConfirmationState::Excluded { .. } => {
            (LineState::Overdue, receiver.unwrap_or(ALERTMANAGER))
        }
        ConfirmationState::Unknown(_) => (LineState::Unconfirmed, receiver.unwrap_or(ALERTMANAGER)),
        ConfirmationState::Waiting { .. } | ConfirmationState::NoFailureSeen { .. } => {
            let state = match confirmation.progress(facts)? {
                Progress::Failing => LineState::Failed,
                Progress::Unconfirmed => LineState::Unconfirmed,
                Progress::Pending => LineState::Pending,
                Progress::NoFailureSeen => LineState::NoFailureSeen,
            };
            (state, receiver?)
        }
        ConfirmationState::Confirmed { .. } => (LineState::Notified, receiver?),
        ConfirmationState::NoIntegrations => (LineState::Nobody, receiver?),
        ConfirmationState::Muted(UpstreamMute::Inhibition(_)) => {
            (LineState::Inhibited, ALERTMANAGER)
        }
        ConfirmationState::Muted(_) => (LineState::Muted, ALERTMANAGER),
    })
}

/// Adds tocsin's own lines. Returns true if notifying is left to the Alertmanagers.
fn add(summaries: &mut Summaries, table: &AlertTable, alert: &LiveAlert, entry: &Entry) -> bool {
    match &entry.held {
        Some(MuteReason::Silenced(silence)) => {
            let summary = count(summaries, LineState::Silenced, silence.created_by.as_str());
            if summary.until < Some(silence.ends_at) {
                (summary.until, summary.silence) =
                    (Some(silence.ends_at), Some(silence.id.as_str().into()));
            }
            let owners = table.live.delivery.as_ref().map(|it| it.silences().owners());
            let note = table.notes.get(&silence.id).map(String::as_str);
            if let Some(note) = note.or_else(|| owners?.scope(silence).note()) {
                summary.note = Some(note.to_owned());
            }
            if entry.state == AlertState::Acknowledged {
                add_acknowledgement(summaries, entry);
            }
            return entry.state.is_unmuted();
        }
        Some(MuteReason::Inhibited(by)) => {
            count(summaries, LineState::Inhibited, by.name());
            return false;
        }
        None => {}
    }

    // The Alertmanagers' rules keep the alert from the backup, but not from local routes.
    let withheld = match table.live.withheld(alert.id) {
        Some(Withheld::Inhibited { source }) => Some((LineState::Inhibited, source)),
        Some(Withheld::TimeMuted { interval }) => Some((LineState::Muted, interval)),
        _ => None,
    };
    if let Some((state, by)) = withheld {
        count(summaries, state, Arc::clone(by));
    }

    add_acknowledgement(summaries, entry);

    let mut is_forwarded =
        table.live.delivery.is_none() || (alert.is_left_to_alertmanager && withheld.is_none());
    let mut inhibitor = None;
    for (group, member, muted) in table.groups(entry) {
        let root = table.live.root_of(group);
        if withheld.is_some() && root == Root::Main {
            continue;
        }
        if let Some(MuteReason::Inhibited(by)) =
            table.live.mute_reason_in(root, alert, &entry.targets)
        {
            inhibitor = Some(by);
        } else if let Some(muted) = muted.filter(|_| !group.leaves(alert)) {
            let summary = count(summaries, LineState::Muted, muted.names.as_str());
            summary.until = summary.until.max(muted.until);
            summary.outside = muted.is_outside;
        } else if !group.has_integrations() && !group.leaves(alert) {
            count(summaries, LineState::Nobody, Arc::clone(&group.options.receiver));
        } else {
            is_forwarded |= add_receiver(summaries, group, alert, member);
        }
    }
    if let Some(by) = inhibitor {
        count(summaries, LineState::Inhibited, by.name());
    }
    is_forwarded
}

fn add_acknowledgement(summaries: &mut Summaries, entry: &Entry) {
    if let Some(acknowledgement) = &entry.acknowledgement {
        let summary =
            count(summaries, LineState::Acknowledged, acknowledgement.created_by.as_str());
        summary.at = summary.at.max(Some(acknowledgement.starts_at));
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
        // The backup's incident is still open.
        NotifyStatus::NotifiedBefore { at, .. } if group.options.role.is_backup() => {
            (LineState::Notified, Some(at), None, None)
        }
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

    let summary = count(summaries, kind, Arc::clone(&group.options.receiver));
    summary.at = summary.at.max(at);
    summary.next = [summary.next, next].into_iter().flatten().min();
    summary.error = error.or_else(|| summary.error.take());
    kind == LineState::Withheld
}

fn add_alertmanagers(summaries: &mut Summaries, table: &AlertTable, alert: &LiveAlert) {
    let awaits_discovery = table.live.alertmanagers.is_empty()
        || (table.live.at_alertmanagers(alert))
            .any(|(url, at)| at == ForwardStatus::Pending && table.departed.contains(url));
    if awaits_discovery && who_notifies(&table.live) != "shadow" {
        count(summaries, LineState::Failed, DISCOVERY_NAME);
        if alert.has_timed_out {
            count(summaries, LineState::Pending, ALERTMANAGER);
        }
    }
    let is_dropped =
        table.live.at_alertmanagers(alert).all(|(_, at)| matches!(at, ForwardStatus::NotSent));
    let has_receivers = table.confirmations(alert).iter().any(|one| line_of(one, None).is_some());
    for (url, at) in table.live.at_alertmanagers(alert) {
        let (kind, error) = match at {
            ForwardStatus::Accepted if has_receivers => continue,
            ForwardStatus::Pending if table.departed.contains(url) => continue,
            ForwardStatus::Pending => (LineState::Pending, None),
            ForwardStatus::Accepted => (LineState::Sent, None),
            ForwardStatus::Rejected(reason) => (LineState::Failed, Some(reason.into())),
            ForwardStatus::NotSent if is_dropped => (LineState::Dropped, None),
            ForwardStatus::NotSent => continue,
        };
        let summary = count(summaries, kind, host(url));
        summary.error = error.or_else(|| summary.error.take());
    }
}

/// The name of an upstream line that concerns no single receiver.
const ALERTMANAGER: &str = "Alertmanager";

/// The name under which the failure to discover any Alertmanager is listed.
pub(super) const DISCOVERY_NAME: &str = "The discovery of Alertmanagers";
