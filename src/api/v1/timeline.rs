//! `GET /api/v1/timeline`: the last 24 hours of the web UI's rows, or of one alert.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::alert_table::{AlertState, AlertTable, AlertTableCache};
use super::error::{error_response, history_disabled, history_error, respond, shutting_down};
use super::groups::listed_rows;
use super::params::{number, pagers};
use crate::api::http::query::{Query, SUMMARIES, run_with_permit};
use crate::api::http::response::Response;
use crate::daemon::{Handle, clock};
use crate::engine::Pagers;
use crate::history::{Gap, History, HistoryError, Slots, Strip, Timeline, TimelineRequest};
use crate::model::{Fingerprint, MatcherMode, Timestamp, hash_labels};

const PERIOD: Duration = Duration::from_hours(24);
/// The values of `slots`. Each divides an hour evenly.
const SLOT_COUNTS: [u32; 4] = [24, 48, 96, 288];
const DEFAULT_SLOTS: u32 = 48;
const MAX_ROWS: usize = 200;

/// What a strip is about.
enum Subject {
    /// A row's `key`.
    Row(String),
    Alert(Fingerprint),
}

/// The strips of a response, each with the label hashes of its alerts.
#[derive(Default)]
struct Wanted {
    subjects: Vec<Subject>,
    strips: Vec<Vec<u64>>,
    unmuted: HashSet<u64>,
}

impl Wanted {
    /// Adds a strip for the firing alerts at `indexes`.
    fn add(&mut self, subject: Subject, table: &AlertTable, indexes: &[usize]) {
        let mut alerts = Vec::with_capacity(indexes.len());
        for index in indexes {
            let alert = hash_labels(&table.live.alerts[*index].alert.labels);
            if matches!(table.entries[*index].state, AlertState::Firing | AlertState::Acknowledged)
            {
                self.unmuted.insert(alert);
            }
            alerts.push(alert);
        }
        self.subjects.push(subject);
        self.strips.push(alerts);
    }

    fn of_rows(
        table: &AlertTable,
        query: &Query,
        mode: MatcherMode,
    ) -> Result<Self, Box<Response>> {
        let mut wanted = Self::default();
        for row in listed_rows(table, query, mode)?.into_iter().take(MAX_ROWS) {
            for index in &row.alerts[row.open] {
                let fingerprint = table.live.alerts[*index].alert.fingerprint();
                wanted.add(Subject::Alert(fingerprint), table, &[*index]);
            }
            wanted.add(Subject::Row(row.key), table, &row.alerts);
        }
        Ok(wanted)
    }

    /// An alert that has not fired `since` gets no strip.
    fn of_alert(
        table: &AlertTable,
        history: &History,
        fingerprint: Fingerprint,
        since: Timestamp,
    ) -> Result<Self, HistoryError> {
        let mut wanted = Self::default();
        let mut alerts = table.live.alerts.iter();
        if let Some(index) = alerts.position(|live| live.alert.fingerprint() == fingerprint) {
            wanted.add(Subject::Alert(fingerprint), table, &[index]);
            return Ok(wanted);
        }
        history.visit_since(since, |other, labels| {
            if other == fingerprint {
                wanted.subjects.push(Subject::Alert(fingerprint));
                wanted.strips.push(vec![hash_labels(labels)]);
            }
        })?;
        Ok(wanted)
    }
}

pub(crate) async fn get(
    daemon: &Handle,
    tables: &Arc<AlertTableCache>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(history) = daemon.history().cloned() else { return *history_disabled() };
    // The list must not wait for its strips, so they queue with the reports.
    let permit = SUMMARIES.acquire().await;
    let Some(table) = tables.loader(daemon).await else { return *shutting_down() };
    let (query, pagers) = (Query::new(query), pagers(daemon));
    let result = run_with_permit(permit, move || {
        let table = table();
        history.flush();
        Ok(body(&history, &table, &query, mode, pagers, clock::now())?.to_string())
    });
    respond(headers, result.await)
}

pub(super) fn body(
    history: &History,
    table: &AlertTable,
    query: &Query,
    mode: MatcherMode,
    pagers: Pagers,
    now: Timestamp,
) -> Result<Value, Box<Response>> {
    let slots = slots(query, now)?;
    let wanted = match fingerprint(query)? {
        Some(fingerprint) => Wanted::of_alert(table, history, fingerprint, slots.since)
            .map_err(|error| history_error(&error))?,
        None => Wanted::of_rows(table, query, mode)?,
    };
    render(history, wanted, slots, now, pagers).map_err(|error| history_error(&error))
}

fn fingerprint(query: &Query) -> Result<Option<Fingerprint>, Box<Response>> {
    let text = query.last("fingerprint").filter(|text| !text.is_empty());
    text.map(str::parse).transpose().map_err(|_error| {
        error_response(StatusCode::BAD_REQUEST, "fingerprint must be 16 hexadecimal digits")
    })
}

/// The last slot contains `now`. Slots start at round times, so a response changes only if
/// something happens or a slot ends.
fn slots(query: &Query, now: Timestamp) -> Result<Slots, Box<Response>> {
    let count = number(query, "slots")?.unwrap_or(DEFAULT_SLOTS);
    if !SLOT_COUNTS.contains(&count) {
        return Err(error_response(StatusCode::BAD_REQUEST, "slots must be 24, 48, 96 or 288"));
    }
    let length = PERIOD / count;
    let seconds = length.as_secs().cast_signed();
    let until = Timestamp::from_unix((now.unix_seconds().div_euclid(seconds) + 1) * seconds, 0);
    Ok(Slots { since: until - PERIOD, length, count: count as usize })
}

fn render(
    history: &History,
    Wanted { subjects, strips, unmuted }: Wanted,
    slots: Slots,
    now: Timestamp,
    pagers: Pagers,
) -> Result<Value, HistoryError> {
    let gaps = history.gaps()?;
    let request = TimelineRequest { slots, now, strips, unmuted, pagers };
    let Timeline { began_at, strips } = history.timeline(&request)?;

    let mut recorded_since = began_at.unwrap_or(now).max(slots.since);
    for gap in gaps {
        if let Gap::Removed(before) = gap {
            recorded_since = recorded_since.max(before);
        }
    }

    let mut groups: BTreeMap<String, Strip> = BTreeMap::new();
    let mut alerts: BTreeMap<String, Strip> = BTreeMap::new();
    for (subject, strip) in subjects.into_iter().zip(strips) {
        match subject {
            Subject::Row(key) => groups.insert(key, strip),
            Subject::Alert(fingerprint) => alerts.insert(fingerprint.to_string(), strip),
        };
    }

    Ok(json!({
        "since": slots.since.to_rfc3339_millis(),
        "until": (slots.since + PERIOD).to_rfc3339_millis(),
        "slotSeconds": slots.length.as_secs(),
        "recordedSince": recorded_since.to_rfc3339_millis(),
        "groups": groups,
        "alerts": alerts,
    }))
}
