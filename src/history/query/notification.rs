//! Loads one notification and the events that led to it.

use std::collections::HashSet;
use std::time::Duration;

use super::names::add_names;
use super::recorded::{HistoryReader, RecordedNotification};
use super::search::{SearchEntry, entry_by_id, name_reminders};
use crate::history::error::HistoryError;
use crate::history::handle::History;
use crate::history::types::RecordedFiring;
use crate::model::{Fingerprint, LabelSet, Matcher, Silence, hash_labels};

/// The longest expected delay between a resolve and its notification.
const RESOLVE_LOOKBACK: Duration = Duration::from_hours(24);

/// A notification and the history of its alerts.
#[derive(Debug)]
pub struct NotificationDetail {
    /// The result of the requested notification.
    pub entry: SearchEntry,
    /// The firings of its alerts and of the alerts that inhibited them, oldest first.
    pub firings: Vec<(LabelSet, RecordedFiring)>,
    /// All notifications since the first firing. The requested one is last.
    pub notifications: Vec<RecordedNotification>,
    /// The silences and acknowledgements that matched one of the alerts.
    pub silences: Vec<Silence>,
}

impl History {
    /// Returns the notification, or the decision not to notify, with this ID. Blocks on I/O.
    pub fn notification_detail(&self, id: i64) -> Result<Option<NotificationDetail>, HistoryError> {
        let connection = self.open()?;
        let Some(mut entry) = entry_by_id(&connection, id)? else { return Ok(None) };
        add_names(&connection, std::slice::from_mut(&mut entry), None)?;
        name_reminders(&connection, std::slice::from_mut(&mut entry))?;
        self.name_inhibitors(std::slice::from_mut(&mut entry));
        let recording = HistoryReader::of(connection);
        let Some(notification) = recording.notification(id)? else { return Ok(None) };
        let at = notification.at;
        let firings = firings(&recording, &notification)?;
        let first = firings.first().map_or(at, |(_, times)| times.accepted_at);
        let mut notifications = recording.notifications_since(first)?;
        notifications.retain(|other| other.at <= at && other.id != id);
        notifications.push(notification);
        let mut silences = recording.silences()?;
        silences.retain(|silence| {
            let overlaps = silence.starts_at <= at && silence.ends_at >= first;
            overlaps && firings.iter().any(|(labels, _)| silence_matches(silence, labels))
        });
        Ok(Some(NotificationDetail { entry, firings, notifications, silences }))
    }
}

/// Returns [`NotificationDetail::firings`].
fn firings(
    recording: &HistoryReader,
    notification: &RecordedNotification,
) -> Result<Vec<(LabelSet, RecordedFiring)>, HistoryError> {
    let at = notification.at;
    let own: HashSet<u64> = notification.alerts.iter().map(|(alert, _)| *alert).collect();
    let mut newest_first = recording.firings(at - RESOLVE_LOOKBACK, at)?;
    newest_first.reverse();
    let mut seen = HashSet::new();
    newest_first.retain(|(labels, _)| seen.insert(hash_labels(labels)));
    let is_own = |labels: &LabelSet| own.contains(&hash_labels(labels));
    let starts = newest_first.iter().filter(|(labels, _)| is_own(labels));
    let since = starts.map(|(_, times)| times.accepted_at).min().unwrap_or(at);
    // An inhibitor that only delayed the notification matters too.
    let inhibitors = recording.inhibitors(&own, since, at)?;
    newest_first
        .retain(|(labels, _)| is_own(labels) || inhibitors.contains(&Fingerprint::of(labels)));
    newest_first.reverse();
    Ok(newest_first)
}

fn silence_matches(silence: &Silence, labels: &LabelSet) -> bool {
    let matches = |set: &Vec<Matcher>| set.iter().all(|matcher| matcher.matches(labels));
    silence.matcher_sets.compiled().sets.iter().flatten().any(matches)
}
