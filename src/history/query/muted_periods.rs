//! Finds the periods in which firing alerts were muted for all their receivers.
//!
//! An Alertmanager's mute ends with the alert's next state. tocsin records only the start of its
//! own, so that lasts until the next notification, or until its silence or the firing ends.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;

use rusqlite::{Connection, OptionalExtension as _};

use crate::history::error::HistoryError;
use crate::history::format::notified::{self, IndexEntry, receiver_hash};
use crate::history::format::schema::{millis, timestamp};
use crate::history::records::NotificationOutcome as Outcome;
use crate::model::{HashedMap, Timestamp};

type Periods = Vec<Range<Timestamp>>;

/// Returns the muted periods within each alert's `firings`, oldest first. `unmuted` are the alerts
/// that are known not to be muted `now`.
pub(super) fn read(
    connection: &Connection,
    firings: &HashedMap<Periods>,
    unmuted: &HashSet<u64>,
    now: Timestamp,
    limit: usize,
) -> Result<HashedMap<Periods>, HistoryError> {
    let mut muted = HashedMap::default();
    for (alert, entries) in entries(connection, firings, limit)? {
        let mut periods = Periods::new();
        for firing in firings.get(&alert).into_iter().flatten() {
            periods.extend(within(connection, firing, &entries)?);
        }
        // The mute has ended at an unknown time, so only its start is certain.
        if unmuted.contains(&alert)
            && let Some(last) = periods.last_mut()
            && last.end >= now
        {
            last.end = last.start;
        }
        muted.insert(alert, periods);
    }
    Ok(muted)
}

const fn is_mute(outcome: Outcome) -> bool {
    matches!(
        outcome,
        Outcome::Silenced
            | Outcome::Inhibited
            | Outcome::Muted
            | Outcome::UpstreamSilenced
            | Outcome::UpstreamInhibited
            | Outcome::UpstreamMuted
    )
}

/// A log entry has the time at which it was sent, and not that of the read. A receiver without
/// integrations has nothing to mute.
const fn ends_mute(outcome: Outcome) -> bool {
    !is_mute(outcome)
        && !matches!(
            outcome,
            Outcome::UpstreamNotified | Outcome::UpstreamResolved | Outcome::UpstreamNoIntegrations
        )
}

/// Returns the mutes and what may end them, oldest first. Most alerts are never muted, so the
/// second scan reads only about those that the first one has found.
fn entries(
    connection: &Connection,
    firings: &HashedMap<Periods>,
    limit: usize,
) -> Result<HashedMap<Vec<IndexEntry>>, HistoryError> {
    let mut found: HashedMap<Vec<IndexEntry>> = HashedMap::default();
    let starts = firings.values().flatten().map(|firing| firing.start);
    let Some(since) = starts.min().map(millis) else { return Ok(found) };

    let mut count = 0;
    notified::visit(connection, since, |entry, alerts| {
        if is_mute(entry.outcome) && count <= limit {
            for (alert, _) in alerts.iter().filter(|(alert, _)| firings.contains_key(alert)) {
                found.entry(alert).or_default().push(entry);
                count += 1;
            }
        }
    })?;
    if found.is_empty() {
        return Ok(found);
    }

    notified::visit(connection, since, |entry, alerts| {
        if ends_mute(entry.outcome) && count <= limit {
            for (alert, _) in alerts.iter().filter(|(_, firing)| *firing) {
                if let Some(entries) = found.get_mut(&alert) {
                    entries.push(entry);
                    count += 1;
                }
            }
        }
    })?;
    if count > limit {
        return Err(HistoryError::TooManyEvents);
    }

    for entries in found.values_mut() {
        entries.sort_by_key(|entry| (entry.at, entry.id));
    }
    Ok(found)
}

/// Returns the muted periods of one firing.
fn within(
    connection: &Connection,
    firing: &Range<Timestamp>,
    entries: &[IndexEntry],
) -> rusqlite::Result<Periods> {
    let first = entries.partition_point(|entry| entry.at < millis(firing.start));
    let entries = &entries[first..];
    let entries = &entries[..entries.partition_point(|entry| entry.at <= millis(firing.end))];

    let whole_alert = receiver_hash("");
    // Until when each receiver is muted.
    let mut receivers: BTreeMap<u32, Timestamp> = BTreeMap::new();
    let mut periods = Periods::new();
    for (index, entry) in entries.iter().enumerate() {
        // An alert has either one state for all of it, or one for each receiver.
        if entry.receiver == whole_alert {
            receivers.clear();
        }
        receivers.remove(&whole_alert);
        receivers.insert(entry.receiver, muted_until(connection, entry)?);

        let start = timestamp(entry.at);
        let next = entries.get(index + 1).map_or(firing.end, |next| timestamp(next.at));
        let end = receivers.values().copied().fold(next, Timestamp::min);
        if start < end {
            periods.push(start..end);
        }
    }
    Ok(periods)
}

/// Returns the latest time at which the entry's mute can end, which is zero if it is not a mute.
fn muted_until(connection: &Connection, entry: &IndexEntry) -> rusqlite::Result<Timestamp> {
    if !is_mute(entry.outcome) {
        return Ok(Timestamp::ZERO);
    }
    if entry.outcome != Outcome::Silenced {
        return Ok(Timestamp::MAX);
    }
    let mut query = connection.prepare_cached(
        "SELECT ends_at FROM notifications JOIN silences ON silences.id = cause \
         WHERE notifications.id = ?",
    )?;
    let end = query.query_row([entry.id], |row| row.get(0)).optional()?;
    Ok(end.map_or(Timestamp::MAX, timestamp))
}
