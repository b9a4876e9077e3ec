//! Searches notifications and decisions not to notify, newest first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _, Row};

use super::names::{AlertName, add_names};
use super::unnotified::Firings;
use super::{alerts, outcomes};
use crate::engine::{DecisionReason, Pagers, StatusView};
use crate::history::error::HistoryError;
use crate::history::format::blocks::Span;
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::texts::ContentLocation;
use crate::history::format::{decisions, details, lists, notified, upstream};
use crate::history::handle::History;
use crate::history::records::{Escalation, NotificationOutcome};
use crate::history::rules::Rule;
use crate::model::{
    Answer, FailureReason, Forwarding, HashedMap, LabelSet, Matchers, NotificationReason,
    Timestamp, truncate_for_display,
};

/// The default and maximum of [`Search::limit`].
const DEFAULT_LIMIT: usize = 100;
const MAX_LIMIT: usize = 10_000;
/// How many rows are collected beyond the limit, because rows for several receivers merge into one
/// entry.
const EXTRA_ROWS: usize = 5000;
/// Deliveries that are further apart than this stay separate entries.
const MAX_MERGED_SPREAD_MILLIS: u64 = 2000;
/// Groups that flush together finish in any order, so this many entries may lie between two parts.
const MAX_MERGE_DISTANCE: usize = 100;
/// The [`SearchEntry::why`] of the backup's reminder.
const REMINDER: &str = "reminder during an outage";

/// The filters of a search.
#[derive(Debug, Default)]
pub struct Search {
    pub labels: Matchers,
    /// Words, each of which is part of a label value or an annotation. Case-insensitive.
    pub text: String,
    pub receiver: Option<String>,
    /// An outcome, or several with commas between them.
    pub outcome: Option<String>,
    /// Only notifications with a failed attempt, even if a retry succeeded, overdue ones, and
    /// missed pages.
    pub only_failures: bool,
    /// With `labels`, `text` or dates: adds the firings that no other entry between the dates mentions.
    pub with_firings: bool,
    /// Adds the firings that no Alertmanager had accepted by this time, or that one accepted late.
    pub unforwarded_at: Option<Timestamp>,
    /// The label hashes of the alerts that tocsin is still trying to forward.
    pub pending: HashSet<u64>,
    /// The engine's state, which completes the record of a firing that has not ended.
    pub live: Option<Arc<StatusView>>,
    /// True if cluster peers may notify instead.
    pub has_peers: bool,
    pub pagers: Pagers,
    /// Inclusive.
    pub since: Option<Timestamp>,
    /// Inclusive.
    pub until: Option<Timestamp>,
    /// The maximum number of entries.
    pub limit: Option<usize>,
    /// Requests hourly counts from this time on, regardless of `since` and `until`.
    pub hours_from: Option<Timestamp>,
}

impl Search {
    /// Those for [`Self::with_firings`]. Without `wanted` alerts, only the dates select them.
    fn firings(
        &self,
        connection: &Connection,
        wanted: Option<&HashedMap<()>>,
    ) -> rusqlite::Result<Option<Firings>> {
        let is_narrow = wanted.is_some() || self.since.or(self.until).is_some();
        let is_listed =
            self.with_firings && is_narrow && self.receiver.is_none() && !self.only_failures;
        is_listed.then(|| Firings::read(connection, self, wanted)).transpose()
    }

    /// Returns true if the alert fired or arrived at some time between the dates.
    pub(super) fn overlaps(&self, span: &Span) -> bool {
        let end = span.times.resolved_at.map(|end| end.max(span.times.accepted_at));
        self.until.is_none_or(|until| span.times.began() <= until)
            && self.since.zip(end).is_none_or(|(since, end)| since <= end)
    }

    /// Returns true if the hourly counts include the firing's arrival.
    pub(super) fn has_hour_of(&self, span: &Span) -> bool {
        self.hours_from.is_some_and(|from| from <= span.times.accepted_at)
    }

    fn lists(&self, outcome: NotificationOutcome) -> bool {
        match &self.outcome {
            Some(names) => names.split(',').any(|name| name == outcome.as_str()),
            None => !is_routine(outcome),
        }
    }
}

#[derive(Debug, Default)]
pub struct SearchResult {
    /// The number of matches per outcome, ignoring [`Search::outcome`].
    pub counts: BTreeMap<&'static str, u64>,
    pub entries: Vec<SearchEntry>,
    /// How many older matches were omitted.
    pub more: u64,
    /// The number of matches per hour since [`Search::hours_from`]. Empty hours are omitted.
    pub hours: BTreeMap<u64, u64>,
    /// True if an Alertmanager has accepted matching alerts, and none of them was confirmed.
    pub is_unconfirmed: bool,
    /// True if too many firings were not forwarded to list the oldest of the period.
    pub lacks_unforwarded: bool,
    /// True if too many firings match to apply [`Search::with_firings`] to all.
    pub lacks_firings: bool,
}

/// One outcome for the same alerts at the same time, for one or more receivers.
#[derive(Debug, Clone, Default)]
pub struct SearchEntry {
    /// The ID of one of the merged rows. 0 if the entry is the outcome of firings.
    pub id: i64,
    /// When the group was flushed.
    pub at: Timestamp,
    /// When the last attempt ended, or `at` if there was none.
    pub answered_at: Timestamp,
    /// When the service accepted the notification.
    pub delivered_at: Option<Timestamp>,
    pub outcome: NotificationOutcome,
    pub receivers: Vec<String>,
    /// For example, `team/webhook[0]`. Empty if the whole receiver was muted.
    pub integrations: Vec<String>,
    /// The name of the first new alert, or else of the first. `summary`, `fingerprint` and `labels`
    /// also describe it.
    pub alertname: String,
    pub summary: String,
    pub fingerprint: String,
    pub labels: Option<LabelSet>,
    /// The hash of its labels.
    pub(super) alert: u64,
    /// Set if it stands for one firing that no other entry mentions: that, and its recorded forwarding.
    pub(super) firing: Option<(Span, Option<Forwarding>)>,
    /// True if its firings overlap the search's dates, which then need not include `at`.
    pub(super) overlaps_dates: bool,
    /// Whether that firing paged.
    pub answer: Option<Answer>,
    /// The alerts of those firings.
    pub(super) firings: Vec<u64>,
    /// Where the labels of each of them are stored. Empty if that is unknown.
    pub(super) contents: Vec<ContentLocation>,
    /// Those that match the search come first, then those with new alerts.
    pub names: Vec<AlertName>,
    /// `None` if they were not recorded.
    pub group_labels: Option<LabelSet>,
    pub(super) stored_group_labels: Option<String>,
    pub(super) new_alerts: details::NewAlerts,
    /// The number of alerts.
    pub count: u64,
    /// True if it had firing alerts, but those that match the search were all resolved.
    pub are_matches_resolved: bool,
    /// What triggered the notification.
    pub why: String,
    /// The service's response, or what muted the notification.
    pub reason: String,
    /// The ID of the silence, the fingerprint of the inhibiting alert, or a backup page's reason.
    pub cause: String,
    pub attempts: u32,
    /// How long the last attempt took.
    pub duration_millis: Option<i64>,
    /// The error of the last failed attempt, even if a retry succeeded.
    pub last_error: Option<String>,
    /// Its kind, if that was recorded.
    pub failure: Option<FailureReason>,
    /// True if the notification failed but may have arrived.
    pub unconfirmed: bool,
    pub warnings: Vec<String>,
    pub escalation: Option<Escalation>,
    /// True if the receivers are the backup's.
    pub backup: bool,
    pub rule: Rule,
    /// The push URL of the Alertmanager, if the entry describes what one did.
    pub alertmanager: Option<String>,
}

impl History {
    /// Runs a search. Blocks on I/O.
    pub fn search(&self, search: &Search) -> Result<SearchResult, HistoryError> {
        let mut found = find(self, search)?;
        self.name_inhibitors(&mut found.entries);
        name_silence_authors(&self.open()?, &mut found.entries)?;
        Ok(found)
    }

    /// An Alertmanager reports an inhibitor only by its fingerprint. That stays in the reason if
    /// tocsin has not received the alert, or the lookup fails.
    pub(super) fn name_inhibitors(&self, entries: &mut [SearchEntry]) {
        let inhibited =
            || entries.iter().filter(|it| it.outcome == NotificationOutcome::UpstreamInhibited);
        let Some(since) = inhibited().map(|entry| entry.at).min() else { return };
        let names = self.alert_names(inhibited().map(|it| &*it.cause), since).unwrap_or_default();
        for entry in entries {
            if let Some(name) = names.get(&entry.cause) {
                entry.reason = entry.reason.replace(&entry.cause, &truncate_for_display(name));
            }
        }
    }
}

fn find(history: &History, search: &Search) -> Result<SearchResult, HistoryError> {
    let connection = &history.open()?;
    let receiver = search.receiver.as_deref().map(notified::receiver_hash);
    let earliest =
        search.since.unwrap_or_default().min(search.hours_from.unwrap_or(Timestamp::MAX));
    let mut tally = Tally::new(search);
    let since = tally.hours_from.min(*tally.period.start());

    // An alert that arrived after the period cannot be in a notification from within it.
    let needs_later = search.hours_from.is_some() || search.with_firings;
    let fired_until = if needs_later { i64::MAX } else { *tally.period.end() };
    let is_any = search.labels.is_empty() && search.text.is_empty();
    let wanted =
        (!is_any).then(|| alerts::searched(connection, &search.labels, &search.text, fired_until));
    let wanted = wanted.transpose()?;

    let mut firings = search.firings(connection, wanted.as_ref())?;

    let limit = search.limit.unwrap_or(DEFAULT_LIMIT).min(MAX_LIMIT);
    let (mut newest, mut matches) = (NewestRows::new(limit + EXTRA_ROWS), 0_u64);
    let is_match = |alert| wanted.as_ref().is_none_or(|wanted| wanted.contains_key(&alert));
    notified::visit(connection, since, |entry, alerts| {
        let firing = || alerts.iter().filter(|(_, is_firing)| *is_firing).map(|(alert, _)| alert);
        let is_wanted = receiver.is_none_or(|receiver| entry.receiver == receiver)
            && (entry.has_failed || entry.outcome.is_overdue() || !search.only_failures)
            && (is_any || alerts.iter().any(|(alert, _)| is_match(alert)));
        let is_in_period = tally.period.contains(&entry.at);
        if let Some(firings) = firings.as_mut().filter(|_| is_wanted && !is_routine(entry.outcome))
        {
            firing().for_each(|alert| firings.mention(alert, entry.at, is_in_period));
        }
        if is_wanted && tally.add(entry.outcome, entry.at, 1, is_in_period) {
            matches += 1;
            newest.push((entry.at, entry.id, is_any || firing().any(is_match)));
        }
    })?;

    let (mut entries, shown) = page(connection, newest, limit)?;
    let mut derived = outcomes::entries(connection, search, since, wanted.as_ref())?;
    let (unforwarded, lacks_unforwarded) = history.unforwarded(search, wanted.as_ref())?;
    derived.extend(unforwarded);
    let lacks_firings = firings.as_ref().is_some_and(|firings| firings.is_incomplete);
    if let Some(mut firings) = firings {
        for entry in &derived {
            let (at, is_in_period) = (millis(entry.at), tally.includes(entry));
            entry.firings.iter().for_each(|alert| firings.mention(*alert, at, is_in_period));
        }
        derived.extend(firings.unmentioned(connection)?);
        derived.extend(history.dropped_entries(search, earliest)?);
    }
    derived.retain(|it| tally.add(it.outcome, millis(it.at), it.count, tally.includes(it)));
    entries.extend(derived);

    entries.sort_by_key(|entry| Reverse(entry.at));
    let more = matches.saturating_sub(shown) + entries.len().saturating_sub(limit) as u64;
    entries.truncate(limit);
    add_names(connection, &mut entries, wanted.as_ref())?;
    name_reminders(connection, &mut entries)?;
    history.add_answers(connection, search, &mut entries)?;
    Ok(SearchResult { entries, more, lacks_unforwarded, lacks_firings, ..tally.into_result() })
}

/// Counts the matches by outcome and by hour. Times are in milliseconds.
struct Tally {
    period: RangeInclusive<i64>,
    hours_from: i64,
    /// This and `counts` are indexed by outcome.
    listed: [bool; NotificationOutcome::ALL.len()],
    counts: [u64; NotificationOutcome::ALL.len()],
    hours: BTreeMap<u64, u64>,
}

impl Tally {
    fn new(search: &Search) -> Self {
        Self {
            period: search.since.map_or(i64::MIN, millis)..=search.until.map_or(i64::MAX, millis),
            hours_from: search.hours_from.map_or(i64::MAX, millis),
            listed: NotificationOutcome::ALL.map(|outcome| search.lists(outcome)),
            counts: [0; NotificationOutcome::ALL.len()],
            hours: BTreeMap::new(),
        }
    }

    fn includes(&self, entry: &SearchEntry) -> bool {
        entry.overlaps_dates || self.period.contains(&millis(entry.at))
    }

    /// Returns true if the result lists the match.
    fn add(
        &mut self,
        outcome: NotificationOutcome,
        at: i64,
        count: u64,
        is_in_period: bool,
    ) -> bool {
        let is_listed = self.listed[outcome as usize];
        self.counts[outcome as usize] += if is_in_period { count } else { 0 };
        if is_listed && at >= self.hours_from {
            *self.hours.entry((at - self.hours_from).cast_unsigned() / 3_600_000).or_default() += 1;
        }
        is_listed && is_in_period
    }

    fn into_result(self) -> SearchResult {
        let count = |outcome: NotificationOutcome| self.counts[outcome as usize];
        let is_unconfirmed = count(NotificationOutcome::UpstreamWaiting) > 0
            && count(NotificationOutcome::UpstreamConfirmed) == 0;
        let counted = NotificationOutcome::ALL.into_iter().filter(|outcome| {
            count(*outcome) > 0 && (!is_routine(*outcome) || self.listed[*outcome as usize])
        });
        let counts = counted.map(|outcome| (outcome.as_str(), count(outcome))).collect();
        SearchResult { counts, hours: self.hours, is_unconfirmed, ..SearchResult::default() }
    }
}

/// An Alertmanager reports a silence only by its ID. The author is known if tocsin has copied it.
fn name_silence_authors(
    connection: &Connection,
    entries: &mut [SearchEntry],
) -> rusqlite::Result<()> {
    let mut query = connection.prepare("SELECT created_by FROM silences WHERE id = ?")?;
    for entry in entries.iter_mut().filter(|it| it.outcome == NotificationOutcome::UpstreamSilenced)
    {
        let author: Option<String> =
            query.query_row([&entry.cause], |row| row.get(0)).optional()?;
        if let Some(author) = author.filter(|author| !author.is_empty()) {
            entry.reason = format!("{} (by {})", entry.reason, truncate_for_display(&author));
        }
    }
    Ok(())
}

/// Every alert passes through these states, so they are listed only on request.
const fn is_routine(outcome: NotificationOutcome) -> bool {
    use NotificationOutcome::{UpstreamConfirmed, UpstreamNoFailureSeen, UpstreamWaiting};
    matches!(outcome, UpstreamWaiting | UpstreamConfirmed | UpstreamNoFailureSeen)
}

/// A row calls the backup's reminder a repeat. Only the engine's decision tells them apart.
pub(super) fn name_reminders(
    connection: &Connection,
    entries: &mut [SearchEntry],
) -> rusqlite::Result<()> {
    let is_repeat = |entry: &SearchEntry| {
        entry.backup && entry.why == NotificationReason::RepeatIntervalElapsed.as_str()
    };
    let repeats = entries.iter().filter(|entry| is_repeat(entry));
    let Some(since) = repeats.map(|entry| entry.at).min() else { return Ok(()) };
    let mut reminders = HashSet::new();
    lists::visit(connection, decisions::TABLE, millis(since), |item, _| {
        if decisions::record(item).is_some_and(|it| it.reason == DecisionReason::Reminder) {
            reminders.insert((item.at, item.target));
        }
    })?;
    for entry in entries {
        let mut receivers = entry.receivers.iter().map(|name| notified::receiver_hash(name));
        if is_repeat(entry) && receivers.any(|to| reminders.contains(&(millis(entry.at), to))) {
            REMINDER.clone_into(&mut entry.why);
        }
    }
    Ok(())
}

/// Keeps the newest `limit` rows.
struct NewestRows {
    rows: BinaryHeap<Reverse<(i64, u32, bool)>>,
    limit: usize,
}

impl NewestRows {
    fn new(limit: usize) -> Self {
        Self { rows: BinaryHeap::new(), limit }
    }

    /// Adds a row, given as (time, ID, whether a matching alert was firing).
    fn push(&mut self, row: (i64, u32, bool)) {
        if self.rows.len() < self.limit {
            self.rows.push(Reverse(row));
        } else if let Some(mut oldest) = self.rows.peek_mut().filter(|oldest| oldest.0 < row) {
            *oldest = Reverse(row);
        }
    }
}

/// Loads and merges the newest rows. Returns the entries and how many rows they cover.
fn page(
    connection: &Connection,
    newest: NewestRows,
    limit: usize,
) -> rusqlite::Result<(Vec<SearchEntry>, u64)> {
    let mut entries = Vec::new();
    let mut shown = 0;
    for Reverse((_, id, has_firing_match)) in newest.rows.into_sorted_vec() {
        let Some(mut entry) = entry_by_id(connection, id.into())? else { continue };
        entry.are_matches_resolved = !has_firing_match
            && matches!(
                entry.outcome,
                NotificationOutcome::Notified | NotificationOutcome::UpstreamNotified
            );
        if !merge(&mut entries, &entry) {
            if entries.len() >= limit {
                break;
            }
            entries.push(entry);
        }
        shown += 1;
    }
    Ok((entries, shown))
}

pub(super) fn entry_by_id(
    connection: &Connection,
    id: i64,
) -> rusqlite::Result<Option<SearchEntry>> {
    let mut query = connection.prepare_cached("SELECT * FROM notifications WHERE id = ?")?;
    query.query_row([id], entry).optional()
}

fn entry(row: &Row<'_>) -> rusqlite::Result<SearchEntry> {
    let receiver: String = row.get("receiver")?;
    let integration = upstream::integration_name(row.get_ref("integration")?.as_str()?);
    let outcome: NotificationOutcome = row.get("outcome")?;
    let at = row.get("at")?;
    // A peer's notification has no response time, and `at` is when it was sent.
    let answered_at = row.get::<_, Option<i64>>("answered_at")?.unwrap_or(at);

    Ok(SearchEntry {
        id: row.get("id")?,
        at: timestamp(at),
        answered_at: timestamp(answered_at),
        delivered_at: outcome.is_delivered().then(|| timestamp(answered_at)),
        outcome,
        integrations: Vec::from_iter(
            (!integration.is_empty()).then(|| format!("{receiver}/{integration}")),
        ),
        // The state of a whole alert at an Alertmanager has no receiver.
        receivers: Vec::from_iter((!receiver.is_empty()).then_some(receiver)),
        alertname: row.get("name")?,
        summary: row.get("summary")?,
        fingerprint: row.get("fingerprint")?,
        labels: None,
        alert: row.get::<_, i64>("alert")?.cast_unsigned(),
        firing: None,
        overlaps_dates: false,
        answer: None,
        firings: Vec::new(),
        contents: Vec::new(),
        names: Vec::new(),
        group_labels: None,
        stored_group_labels: row.get("group_labels")?,
        new_alerts: details::NewAlerts::of(row)?,
        count: row.get::<_, i64>("alerts")?.cast_unsigned(),
        are_matches_resolved: false,
        why: row.get("why")?,
        reason: row.get("reason")?,
        cause: row.get("cause")?,
        attempts: row.get("attempts")?,
        duration_millis: row.get("duration")?,
        last_error: row.get("last_error")?,
        failure: details::failure(row)?,
        unconfirmed: row.get("unconfirmed")?,
        warnings: details::warnings(row)?,
        escalation: details::escalation(row)?,
        backup: row.get("fallback")?,
        rule: if outcome.is_upstream() { Rule::default() } else { Rule::from_row(row)? },
        alertmanager: outcome.is_upstream().then(|| row.get("file")).transpose()?,
    })
}

/// Merges `entry` into a recent one that is the same event for another receiver on the same path.
/// Returns true if it did.
fn merge(entries: &mut [SearchEntry], entry: &SearchEntry) -> bool {
    let mut recent = entries.iter_mut().rev().take(MAX_MERGE_DISTANCE);
    let Some(last) = recent.find(|last| is_same_event(last, entry)) else { return false };
    last.answered_at = last.answered_at.max(entry.answered_at);
    last.delivered_at = last.delivered_at.max(entry.delivered_at);
    for name in &entry.receivers {
        if !last.receivers.contains(name) {
            last.receivers.push(name.clone());
        }
    }
    last.integrations.extend_from_slice(&entry.integrations);
    // Rows arrive newest first, so this ends up with the first receiver's response.
    last.reason.clone_from(&entry.reason);
    last.duration_millis = entry.duration_millis;
    true
}

fn is_same_event(one: &SearchEntry, other: &SearchEntry) -> bool {
    let has_same_result = match one.delivered_at.zip(other.delivered_at) {
        // Successful responses differ in their latency, so they are not compared.
        Some((at, other_at)) => {
            one.attempts == other.attempts
                && millis(at).abs_diff(millis(other_at)) <= MAX_MERGED_SPREAD_MILLIS
        }
        None => one.reason == other.reason,
    };
    has_same_result
        && (one.at, one.outcome, one.alert, one.count)
            == (other.at, other.outcome, other.alert, other.count)
        && (one.backup, &one.warnings, &one.escalation)
            == (other.backup, &other.warnings, &other.escalation)
}
