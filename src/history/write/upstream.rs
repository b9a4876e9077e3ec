//! Records what the Alertmanagers did: their notifications, and each change in an alert's state.
//! After a restart both are reported again, so they are compared with the rows in the file.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use rusqlite::{Connection, OptionalExtension as _};

use super::insert::RowWriter;
use super::row::{Added, NotificationRow};
use crate::engine::Report;
use crate::history::event::HistoryEvent;
use crate::history::format::schema::millis;
use crate::history::format::{notified, upstream};
use crate::history::records::{NotificationOutcome, SENT_BY_ALERTMANAGER};
use crate::history::rules::Rule;
use crate::model::{
    Alert, Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, HashedMap,
    IntegrationId, Timestamp, UpstreamMute, UpstreamNotification, hash_labels,
};

/// A storm arrives in several pushes. Deadlines this close count as one missed page.
const MAX_STORM_MILLIS: u64 = 5000;

/// An alert's changed states, and when tocsin saw them.
type Changed<'a> = (Timestamp, &'a Alert, &'a [Confirmation]);
/// An alert in a log entry: its label hash, the entry's time and the integration.
type Listed = (u64, i64, IntegrationId);
/// The last state of each alert and subject, with its time.
type LastStates = BTreeMap<(u64, Subject), (i64, Confirmation)>;

impl RowWriter<'_> {
    /// Writes the batch's reports about Alertmanagers. It runs after the other events, which
    /// record the alerts.
    pub(super) fn write_upstream(&mut self, events: &[Vec<HistoryEvent>]) -> rusqlite::Result<()> {
        let (mut notifications, mut changes) = (Vec::new(), Vec::<Changed<'_>>::new());
        for event in events.iter().flatten() {
            match &event.report {
                Report::NotifiedByAlertmanager(entry) => notifications.push((event.at, &**entry)),
                Report::Confirmations { alert, changed } => {
                    changes.push((event.at, alert, changed))
                }
                _ => {}
            }
        }
        if let Some(since) = notifications.iter().map(|(_, entry)| entry.at).min() {
            let times = notifications.iter().map(|(_, entry)| millis(entry.at)).collect();
            let mut known = listed(self.transaction, since, &times)?;
            for (seen_at, entry) in notifications {
                self.upstream_notification(seen_at, entry, &mut known)?;
            }
        }
        let mut last = last_states(self.transaction, &changes)?;
        changes
            .chunk_by(|one, other| one.0 == other.0)
            .try_for_each(|round| self.upstream_states(round, &mut last))
    }

    fn upstream_notification(
        &mut self,
        seen_at: Timestamp,
        entry: &UpstreamNotification,
        known: &mut HashSet<Listed>,
    ) -> rusqlite::Result<()> {
        let new = self.cache.upstream.advance(entry);
        let firing = entry.firing.iter().map(|alert| (&**alert, true));
        let mut alerts = Vec::new();
        for (alert, fires) in firing.chain(entry.resolved.iter().map(|alert| (&**alert, false))) {
            let key = hash_labels(&alert.labels);
            if known.insert((key, millis(entry.at), entry.integration.clone())) {
                // The entry may be older than the alert, so it cannot date the alert's arrival.
                self.ensure_recorded(key, alert, seen_at)?;
                alerts.push((alert, fires));
            }
        }
        if alerts.is_empty() {
            return Ok(());
        }

        let subject = Subject::Integration(entry.integration.clone());
        let outcome = if alerts.iter().any(|(_, fires)| *fires) {
            NotificationOutcome::UpstreamNotified
        } else {
            NotificationOutcome::UpstreamResolved
        };
        let reason = match entry.sends_resolved || !entry.firing.is_empty() {
            true => SENT_BY_ALERTMANAGER,
            false => "not sent, because of send_resolved: false",
        };
        let cause = entry.resolved.first().map_or("", |_| upstream::resolves(entry.sends_resolved));

        let row = NotificationRow {
            outcome,
            reason: reason.to_owned(),
            cause: cause.to_owned(),
            // They are also empty if no known route has the group.
            group_labels: Some(&entry.group_labels)
                .filter(|labels| !labels.is_empty() || entry.group_key.ends_with(":{}")),
            added: new.as_deref().map_or(Added::Unknown, Added::Only),
            ..row(&entry.url, &subject)
        };
        self.insert(entry.at, &row, &alerts).map(drop)
    }

    /// Writes the changes of one time. Alerts of the same name and state share a row.
    fn upstream_states(
        &mut self,
        round: &[Changed<'_>],
        last: &mut LastStates,
    ) -> rusqlite::Result<()> {
        let mut rows = BTreeMap::new();
        let mut missed = BTreeMap::new();
        for &(at, alert, changed) in round {
            let key = hash_labels(&alert.labels);
            for new in changed {
                let old = last.insert((key, new.subject.clone()), (millis(at), new.clone()));
                let is_known = old.is_some_and(|(since, old)| {
                    since >= millis(alert.starts_at.min(alert.updated_at)) && is_same(&old, new)
                });
                if is_known {
                    continue;
                }

                let row = state_row(new);
                let mut times = [row.unconfirmed_at, row.deadline, row.answered_at];
                if let Some(deadline) = new.state.missed_deadline() {
                    let key = (alert.name(), &new.subject);
                    let (first, first_times) = missed.entry(key).or_insert((deadline, times));
                    if millis(*first).abs_diff(millis(deadline)) <= MAX_STORM_MILLIS {
                        times = *first_times;
                    }
                }

                let state = (row.outcome as u8, times, row.reason.clone(), row.cause.clone());
                let shared = rows.entry((alert.name(), &new.subject, &new.url, state));
                shared.or_insert_with(|| (at, row, Vec::new())).2.push((alert, true));
            }
        }

        rows.values().try_for_each(|(at, row, alerts)| self.insert(*at, row, alerts).map(drop))
    }
}

/// A repeated notification has its own row, and a restart changes the times of an overdue alert.
fn is_same(old: &Confirmation, new: &Confirmation) -> bool {
    if (new.requests_failed && !old.requests_failed) || new.by_counters != old.by_counters {
        return false;
    }
    let has_same_evidence = old.requests_failed == new.requests_failed;
    let (old, new) = (&old.state, &new.state);
    match (old, new) {
        (State::Waiting { deadline: old, .. }, State::Waiting { deadline: new, .. }) => {
            has_same_evidence && millis(*old) == millis(*new)
        }
        (State::Muted(_) | State::Unknown(_), _) => old == new,
        _ => upstream::outcome(old) == upstream::outcome(new),
    }
}

fn row<'a>(url: &str, subject: &'a Subject) -> NotificationRow<'a> {
    let (receiver, integration) = upstream::columns(subject);
    let rule = Cow::Owned(Rule { file: url.to_owned(), ..Rule::default() });
    NotificationRow { receiver, integration, rule, ..NotificationRow::default() }
}

fn state_row(confirmation: &Confirmation) -> NotificationRow<'_> {
    let Confirmation { url, subject, state, requests_failed, by_counters } = confirmation;
    let mut row = NotificationRow { outcome: upstream::outcome(state), ..row(url, subject) };
    match state {
        State::Waiting { accepted_at, deadline }
        | State::Overdue { accepted_at, deadline }
        | State::Misrouted { accepted_at, deadline }
        | State::NoFailureSeen { accepted_at, deadline }
        | State::Excluded { accepted_at, deadline } => {
            row.unconfirmed_at = (!accepted_at.is_zero()).then(|| millis(*accepted_at));
            row.deadline = Some(millis(*deadline));
        }
        State::Confirmed { at } => row.answered_at = Some(millis(*at)),
        State::Muted(
            UpstreamMute::Silence(cause)
            | UpstreamMute::Inhibition(cause)
            | UpstreamMute::Time(cause),
        ) => row.cause = cause.to_string(),
        State::NoIntegrations | State::Unknown(_) => {}
    }

    row.reason = match state {
        State::NoFailureSeen { .. } => "Alertmanager's counters show no lasting failure".to_owned(),
        State::Waiting { .. } if *by_counters => "the deadline has not passed".to_owned(),
        State::Overdue { .. } | State::Excluded { .. } if *by_counters => {
            "the deadline passed without a sign of a delivery".to_owned()
        }
        State::Waiting { .. } => "Alertmanager has not notified yet".to_owned(),
        State::Confirmed { .. } => "Alertmanager's log lists the alert".to_owned(),
        State::Overdue { .. } => "Alertmanager did not notify by the deadline".to_owned(),
        State::Misrouted { .. } => "misrouted: Alertmanager has no route to a pager".to_owned(),
        State::Excluded { .. } => {
            "Alertmanager did not notify by the deadline; not a pager".to_owned()
        }
        State::Muted(UpstreamMute::Silence(id)) => format!("Alertmanager's silence {id} matches"),
        State::Muted(UpstreamMute::Inhibition(source)) => {
            format!("inhibited in Alertmanager by {source}")
        }
        State::Muted(UpstreamMute::Time(name)) => format!("muted in Alertmanager by {name}"),
        State::NoIntegrations => "Alertmanager's receiver has no integrations".to_owned(),
        State::Unknown(reason) => reason.to_string(),
    };

    if *by_counters {
        upstream::BY_COUNTERS.clone_into(&mut row.rule.to_mut().text);
    }
    if *requests_failed {
        upstream::REQUESTS_FAILED.clone_into(&mut row.cause);
        row.reason.push_str("; it reports failed requests");
    }
    row
}

/// Returns the alerts of the stored log entries that have one of these `times`.
fn listed(
    connection: &Connection,
    since: Timestamp,
    times: &HashSet<i64>,
) -> rusqlite::Result<HashSet<Listed>> {
    let mut rows = Vec::new();
    notified::visit(connection, millis(since), |entry, alerts| {
        if entry.outcome.is_upstream() && times.contains(&entry.at) {
            rows.push((entry, alerts.iter().map(|(alert, _)| alert).collect::<Vec<_>>()));
        }
    })?;
    let mut query = connection.prepare_cached("SELECT * FROM notifications WHERE id = ?")?;
    let mut listed = HashSet::new();
    for (entry, alerts) in rows {
        let found = query.query_row([entry.id], |row| upstream::notification(row, true));
        if let Some(record) = found.optional()?.flatten() {
            listed
                .extend(alerts.iter().map(|alert| (*alert, entry.at, record.integration.clone())));
        }
    }
    Ok(listed)
}

/// Returns the stored states of the alerts in `changes`.
fn last_states(connection: &Connection, changes: &[Changed<'_>]) -> rusqlite::Result<LastStates> {
    let mut last = LastStates::new();
    let starts = changes.iter().map(|(_, alert, _)| alert.starts_at.min(alert.updated_at));
    let Some(since) = starts.min() else { return Ok(last) };
    let wanted: HashedMap<()> =
        changes.iter().map(|(_, alert, _)| (hash_labels(&alert.labels), ())).collect();

    let mut rows = Vec::new();
    notified::visit(connection, millis(since), |entry, alerts| {
        if entry.outcome.is_confirmation() {
            let alerts = alerts.iter().filter(|(alert, _)| wanted.contains_key(alert));
            rows.extend(alerts.map(|(alert, _)| (entry, alert)));
        }
    })?;

    let mut query = connection.prepare_cached("SELECT * FROM notifications WHERE id = ?")?;
    for row in rows.chunk_by(|one, other| one.0.id == other.0.id) {
        let Some((entry, _)) = row.first() else { continue };
        let found = query.query_row([entry.id], upstream::confirmation).optional()?.flatten();
        let Some(found) = found else { continue };
        for (_, alert) in row {
            // The rows are newest first.
            last.entry((*alert, found.subject.clone()))
                .or_insert_with(|| (entry.at, found.clone()));
        }
    }
    Ok(last)
}
