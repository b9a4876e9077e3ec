//! A search's entries for the alerts that no other entry mentions.
//!
//! A forwarder records no notifications, an alert can end before its first one, and a date range can lie
//! between two. Without these entries, last night's alert would look like one that never existed.

use std::time::Duration;

use rusqlite::Connection;

use super::alerts::contains;
use super::forwards::Forwards;
use super::names::AlertName;
use super::search::{Search, SearchEntry};
use crate::history::error::HistoryError;
use crate::history::format::blocks::{self, Span};
use crate::history::format::schema::millis;
use crate::history::handle::History;
use crate::history::records::NotificationOutcome;
use crate::model::{
    Fingerprint, Forwarding, HashedMap, LabelSet, Timestamp, format_duration, truncate_for_display,
};

/// The limit on the firings of one search, and on its dropped alerts.
const MAX_FIRINGS: usize = 20_000;

/// The firings that match a search.
pub(super) struct Firings {
    /// Sorted by alert and arrival.
    all: Vec<Firing>,
    pub(super) is_incomplete: bool,
}

struct Firing {
    span: Span,
    /// False if only the hourly counts need it.
    overlaps_dates: bool,
    is_mentioned: bool,
}

impl Firings {
    /// Reads the firings of these alerts, or of all, that overlap the search's dates.
    pub(super) fn read(
        connection: &Connection,
        search: &Search,
        alerts: Option<&HashedMap<()>>,
    ) -> rusqlite::Result<Self> {
        let is_wanted = |alert| alerts.is_none_or(|wanted| wanted.contains_key(&alert));
        let is_kept =
            |span: &Span| search.overlaps(span) || (alerts.is_some() && search.has_hour_of(span));
        let mut spans =
            blocks::firings_where(connection, is_wanted, i64::MAX, is_kept, MAX_FIRINGS)?;
        let is_incomplete = spans.len() > MAX_FIRINGS;
        spans.drain(..spans.len().saturating_sub(MAX_FIRINGS));
        spans.sort_unstable_by_key(|span| (span.alert, span.times.accepted_at));
        spans.dedup_by(|later, earlier| earlier.join(later));

        let firing =
            |span| Firing { span, overlaps_dates: search.overlaps(&span), is_mentioned: false };
        Ok(Self { all: spans.into_iter().map(firing).collect(), is_incomplete })
    }

    /// Notes that an entry mentions the alert as firing at this time. One that the dates hide cannot
    /// stand for a firing that they include.
    pub(super) fn mention(&mut self, alert: u64, at: i64, is_in_period: bool) {
        let key = |span: &Span| (span.alert, millis(span.times.accepted_at));
        let begun = self.all.partition_point(|firing| key(&firing.span) <= (alert, at));
        if let Some(Firing { span, overlaps_dates, is_mentioned }) = self.all[..begun].last_mut() {
            *is_mentioned |=
                span.alert == alert && at < span.next_arrival && (is_in_period || !*overlaps_dates);
        }
    }

    /// Returns an entry for each firing that was not mentioned.
    pub(super) fn unmentioned(
        mut self,
        connection: &Connection,
    ) -> rusqlite::Result<Vec<SearchEntry>> {
        self.all.retain(|firing| !firing.is_mentioned);
        let since = self.all.iter().map(|firing| firing.span.times.accepted_at).min();
        let Some(since) = since else { return Ok(Vec::new()) };

        let is_wanted = |alert| self.all.binary_search_by_key(&alert, |it| it.span.alert).is_ok();
        let forwards = Forwards::read(connection, since..=Timestamp::MAX, is_wanted)?;
        Ok(self.all.iter().map(|it| entry(it, forwards.of(&it.span, i64::MAX))).collect())
    }
}

fn entry(
    Firing { span, overlaps_dates, .. }: &Firing,
    forwarding: Option<Forwarding>,
) -> SearchEntry {
    let is_accepted = forwarding.is_some_and(Forwarding::is_accepted);
    let (at, end) = (span.times.accepted_at, span.times.resolved_at);
    let length = end.map(|end| Duration::from_secs(end.since(span.times.began()).as_secs()));
    SearchEntry {
        at,
        answered_at: end.map_or(at, |end| end.max(at)),
        outcome: if is_accepted {
            NotificationOutcome::Forwarded
        } else {
            NotificationOutcome::Fired
        },
        firing: Some((*span, forwarding)),
        overlaps_dates: *overlaps_dates,
        alert: span.alert,
        count: 1,
        why: if end.is_none() { "firing" } else { "" }.to_owned(),
        reason: length.map_or_else(
            || "Still firing.".to_owned(),
            |length| format!("Ended after {}.", format_duration(length)),
        ),
        firings: vec![span.alert],
        contents: vec![span.texts],
        ..SearchEntry::default()
    }
}

impl History {
    /// Returns an entry for each matching alert that was last dropped or rejected at or after `since`.
    pub(super) fn dropped_entries(
        &self,
        search: &Search,
        since: Timestamp,
    ) -> Result<Vec<SearchEntry>, HistoryError> {
        let text = search.text.to_lowercase();
        let dropped = self.dropped_where(since, MAX_FIRINGS, |labels| {
            search.labels.passes_filter(labels)
                && text.split_whitespace().all(|word| contains(labels, word))
        })?;

        let entries = dropped.into_iter().filter_map(|dropped| {
            let labels = LabelSet::from_formatted(&dropped.labels)?;
            let name = AlertName {
                name: truncate_for_display(labels.get("alertname").unwrap_or_default())
                    .into_owned(),
                count: 1,
                fingerprint: Fingerprint::of(&labels).to_string(),
                labels: Some(labels),
                ..AlertName::default()
            };
            Some(SearchEntry {
                at: dropped.at,
                answered_at: dropped.at,
                outcome: NotificationOutcome::Dropped,
                alertname: name.name.clone(),
                fingerprint: name.fingerprint.clone(),
                labels: name.labels.clone(),
                names: vec![name],
                count: 1,
                reason: dropped.reason(),
                ..SearchEntry::default()
            })
        });
        Ok(entries.collect())
    }
}
