//! `GET /api/v1/groups`: the web UI's alert list, most urgent rows first, with counts over all
//! matching alerts.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde::Serialize;

use super::alert_table::{AlertState, AlertTable, AlertTableCache, Severity, who_notifies};
use super::error::{error_response, respond, shutting_down};
use super::facets::Facet;
use super::notifications::{DISCOVERY_NAME, Notification, notifications, undelivered};
use super::params::number;
use super::selection::Selection;
use super::silences::{Unreadable, unreadable};
use crate::api::http::query::{Query, run_query};
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::engine::{ForwardStatus, NotifyStatus};
use crate::explain::host;
use crate::model::{
    Alert, Fingerprint, FiringFacts, LabelSet, MatcherMode, Timestamp, WordedOutcome, push_json,
    truncate_for_display,
};

/// The default and maximum of the `limit` parameter.
const DEFAULT_ROWS: usize = 50;
const MAX_ROWS: usize = 1000;
/// Limits the total size of the listed alerts' labels.
const MAX_LABEL_BYTES: usize = 2 << 20;
const MAX_ALERTS_PER_ROW: usize = 6;
/// How many alerts the `open` row lists at a time.
const ALERTS_PER_PAGE: usize = 100;
/// How many of a row's alerts are sampled, besides the listed ones, to find their common labels.
const SAMPLE_SIZE: usize = 40;

#[derive(Serialize)]
struct GroupsJson<'a> {
    counts: BTreeMap<&'static str, usize>,
    facets: Vec<Facet<'a>>,
    groups: Vec<RowJson<'a>>,
    more: usize,
    /// Who sends notifications: `tocsin`, `alertmanagers`, `fallback` (the Alertmanagers while they
    /// are reachable) or `shadow` (tocsin only shows what it would send).
    notifies: &'static str,
    /// How many alerts are stranded. Absent unless the fallback is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    stranded: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    undelivered: Vec<Notification>,
    /// The names of the alerts that have timed out, and whose fallback incidents stay open.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    held: BTreeSet<Cow<'a, str>>,
    problems: Vec<Problem>,
    durable: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<Unreadable<'a>>,
}

#[derive(Serialize)]
struct RowJson<'a> {
    key: String,
    labels: LabelSet,
    count: usize,
    severity: &'static str,
    since: String,
    summary: Cow<'a, str>,
    notifications: Vec<Notification>,
    /// The most alarming first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    outcomes: Vec<OutcomeLine>,
    /// True if tocsin is a fallback and leaves all of these alerts to the Alertmanagers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    covered: bool,
    alerts: Vec<AlertJson<'a>>,
    /// How many of the row's alerts precede `alerts`. Only the `open` row has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    offset: Option<usize>,
}

/// The alerts of a row that have one outcome and tone, with the reason of the first.
#[derive(Serialize)]
pub(super) struct OutcomeLine {
    #[serde(flatten)]
    outcome: WordedOutcome,
    count: usize,
}

#[derive(Serialize)]
struct AlertJson<'a> {
    #[serde(flatten)]
    outcome: Option<WordedOutcome>,
    fingerprint: Fingerprint,
    state: &'static str,
    since: String,
    summary: Cow<'a, str>,
    labels: BTreeMap<&'a str, &'a str>,
}

/// A failing destination, with the number of notifications or changes that are pending for it or
/// that it rejected.
#[derive(Debug, Default, Serialize)]
struct Problem {
    name: String,
    pending: usize,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    alertmanager: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    discovery: bool,
}

pub(crate) async fn list(
    daemon: &Handle,
    tables: &std::sync::Arc<AlertTableCache>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(table) = tables.loader(daemon).await else { return *shutting_down() };
    let failing = ForwardingFailures {
        alertmanagers: daemon.failing_alertmanagers().await,
        discovery: daemon.lacks_alertmanagers(),
    };
    let durable = daemon.is_durable();
    let key = format!("{durable} {failing:?} {}", query.unwrap_or_default());
    let query = Query::new(query);
    let result = run_query(move || {
        let table = table();
        table.cached(&key, || body(&table, &query, mode, &failing, durable))
    });
    respond(headers, result.await)
}

pub(super) fn body(
    table: &AlertTable,
    query: &Query,
    mode: MatcherMode,
    failing: &ForwardingFailures,
    durable: bool,
) -> Result<Bytes, Box<Response>> {
    let (selection, options) = (Selection::read(query, mode)?, ListOptions::read(query)?);
    Ok(render(table, &selection.find(table)?, &options, failing, durable))
}

/// The failures that currently keep alerts from reaching Alertmanagers.
#[derive(Debug, Default)]
pub(super) struct ForwardingFailures {
    /// The push URLs of the Alertmanagers that accept nothing.
    alertmanagers: Vec<String>,
    /// True if no Alertmanager is discovered.
    discovery: bool,
}

/// The query parameters that control how matching alerts are listed.
struct ListOptions {
    states: Vec<AlertState>,
    /// Comma-separated label names to group by. `None` uses the routes' own grouping.
    group: Option<String>,
    limit: usize,
    expand: Option<String>,
    /// The key of the row that lists a page of its alerts, starting at `offset`.
    open: Option<String>,
    offset: usize,
}

impl ListOptions {
    fn read(query: &Query) -> Result<Self, Box<Response>> {
        let text = |name| query.last(name).filter(|text| !text.is_empty());
        Ok(Self {
            states: parse_states(text("state").unwrap_or("firing,acknowledged"))?,
            group: text("group").map(str::to_owned),
            limit: number(query, "limit")?.unwrap_or(DEFAULT_ROWS).min(MAX_ROWS),
            expand: text("expand").map(str::to_owned),
            open: text("open").map(str::to_owned),
            offset: number(query, "offset")?.unwrap_or(0),
        })
    }
}

/// Parses the `state` parameter.
pub(super) fn parse_states(list: &str) -> Result<Vec<AlertState>, Box<Response>> {
    let state = |word| {
        let known = AlertState::ALL.into_iter().find(|state| state.as_str() == word);
        known.ok_or_else(|| {
            let why = format!(
                "unknown alert state {word:?}; use firing, acknowledged, silenced, inhibited or \
                 muted"
            );
            error_response(StatusCode::BAD_REQUEST, &why)
        })
    };
    list.split(',').map(state).collect()
}

/// Returns those of the `listed` alerts that are shown in the row with this `key`.
pub(super) fn in_row(
    table: &AlertTable,
    listed: &[usize],
    group: Option<&str>,
    key: &str,
) -> Vec<usize> {
    let rows = Rows::of(table, listed, group);
    let is_wanted: Vec<bool> = rows.labels.iter().map(|labels| row_key(labels) == key).collect();
    rows.of
        .iter()
        .zip(listed)
        .filter(|(row, _)| is_wanted[**row])
        .map(|(_, index)| *index)
        .collect()
}

/// One row of the list.
pub(super) struct ListedRow {
    pub(super) key: String,
    /// The indexes of its alerts.
    pub(super) alerts: Vec<usize>,
    /// The positions in `alerts` that the `open` row lists. Empty for the other rows.
    pub(super) open: Range<usize>,
}

/// Returns the rows that `GET /api/v1/groups` lists for this query.
pub(super) fn listed_rows(
    table: &AlertTable,
    query: &Query,
    mode: MatcherMode,
) -> Result<Vec<ListedRow>, Box<Response>> {
    let options = ListOptions::read(query)?;
    let mut listed = Selection::read(query, mode)?.find(table)?;
    listed.retain(|index| options.states.contains(&table.entries[*index].state));
    let rows = Rows::of(table, &listed, options.group.as_deref());
    let (rows, _) = rows.most_urgent(table, &listed, options.limit);
    let rows = rows.into_iter().map(|(labels, alerts)| {
        let key = row_key(&labels);
        let is_open = options.open.as_ref() == Some(&key);
        let open = if is_open { page(table, &alerts, options.offset) } else { 0..0 };
        ListedRow { key, alerts, open }
    });
    Ok(rows.collect())
}

fn row_key(labels: &LabelSet) -> String {
    serde_json::to_string(labels).unwrap_or_default()
}

fn render(
    table: &AlertTable,
    found: &[usize],
    options: &ListOptions,
    failing: &ForwardingFailures,
    durable: bool,
) -> Bytes {
    let mut counts: BTreeMap<_, usize> =
        AlertState::ALL.into_iter().map(|state| (state.as_str(), 0)).collect();
    let mut listed = Vec::new();
    for index in found {
        let state = table.entries[*index].state;
        *counts.entry(state.as_str()).or_default() += 1;
        if options.states.contains(&state) {
            listed.push(*index);
        }
    }
    let rows = Rows::of(table, &listed, options.group.as_deref());
    let (rows, more) = rows.most_urgent(table, &listed, options.limit);
    let mut bytes = 0;
    let fit = rows.iter().take_while(|(_, alerts)| {
        let shown = alerts
            .iter()
            .take(MAX_ALERTS_PER_ROW)
            .map(|index| &table.live.alerts[*index].alert.labels);
        bytes += shown.map(|labels| labels.as_packed().len()).sum::<usize>();
        bytes <= MAX_LABEL_BYTES
    });
    let groups: Vec<_> =
        fit.map(|(labels, alerts)| row_json(table, labels.clone(), alerts, options)).collect();
    let shown = GroupsJson {
        counts,
        facets: table.facets.count(&listed, options.expand.as_deref()),
        more: more + rows.len() - groups.len(),
        groups,
        notifies: who_notifies(&table.live),
        stranded: table.live.stranded(),
        undelivered: undelivered(table),
        held: (table.live.held.iter().take(MAX_ROWS))
            .map(|alert| truncate_for_display(alert.name()))
            .collect(),
        problems: problems(table, failing),
        durable,
        unreadable: unreadable(table),
    };
    let mut json = Vec::new();
    push_json(&shown, &mut json);
    json.into()
}

/// The sort key of an alert. The most urgent alert has the lowest key. An acknowledged alert
/// still needs attention, so it sorts among the firing ones of its severity.
type Rank = (AlertState, Severity, AlertState, Reverse<Timestamp>, usize);

/// The listed alerts, grouped into rows.
struct Rows {
    labels: Vec<LabelSet>,
    /// The row of each listed alert.
    of: Vec<usize>,
}

impl Rows {
    fn of(table: &AlertTable, listed: &[usize], group: Option<&str>) -> Self {
        let Some(names) = group else { return Self::by_route_groups(table, listed) };
        let names: BTreeSet<&str> = names.split(',').collect();
        let mut labels = Vec::new();
        let mut indexes = HashMap::new();
        let of = listed.iter().map(|index| {
            let alert = &table.live.alerts[*index].alert;
            let own: LabelSet =
                alert.labels.iter().filter(|(name, _)| names.contains(name)).collect();
            *indexes.entry(own.clone()).or_insert_with(|| {
                labels.push(own);
                labels.len() - 1
            })
        });
        let of = of.collect();
        Self { labels, of }
    }

    fn by_route_groups(table: &AlertTable, listed: &[usize]) -> Self {
        let (mut labels, mut indexes) = (Vec::new(), vec![None; table.rows.len()]);
        let of = listed.iter().map(|index| {
            let row = table.entries[*index].row;
            *indexes[row].get_or_insert_with(|| {
                labels.push(table.rows[row].labels());
                labels.len() - 1
            })
        });
        let of = of.collect();
        Self { labels, of }
    }

    /// Returns up to `limit` rows with their alerts, and the number of omitted rows. Rows are
    /// sorted by urgency, then newest first.
    fn most_urgent(
        self,
        table: &AlertTable,
        listed: &[usize],
        limit: usize,
    ) -> (Vec<(LabelSet, Vec<usize>)>, usize) {
        let rank = |index: usize| {
            let entry = &table.entries[index];
            (
                entry.state.max(AlertState::Acknowledged),
                entry.severity,
                entry.state,
                Reverse(entry.starts_at),
                index,
            )
        };
        let mut first: Vec<Option<Rank>> = vec![None; self.labels.len()];
        for (row, index) in self.of.iter().zip(listed) {
            let rank = rank(*index);
            first[*row] = Some(first[*row].map_or(rank, |first| first.min(rank)));
        }
        let mut order: Vec<usize> = (0..first.len()).collect();
        order.sort_unstable_by_key(|row| first[*row]);
        let more = order.len().saturating_sub(limit);
        order.truncate(limit);
        let mut position_of = vec![usize::MAX; self.labels.len()];
        order.iter().enumerate().for_each(|(index, row)| position_of[*row] = index);
        let mut rows: Vec<_> =
            order.iter().map(|row| (self.labels[*row].clone(), Vec::new())).collect();
        for (row, index) in self.of.iter().zip(listed) {
            if let Some((_, alerts)) = rows.get_mut(position_of[*row]) {
                alerts.push(*index);
            }
        }
        rows.iter_mut().for_each(|(_, alerts)| alerts.sort_unstable_by_key(|index| rank(*index)));
        (rows, more)
    }
}

/// Returns the positions in `indexes` that the `open` row lists. An `offset` past the end, as after
/// alerts have resolved, selects the last page.
fn page(table: &AlertTable, indexes: &[usize], offset: usize) -> Range<usize> {
    let last_page = indexes.len().saturating_sub(1) / ALERTS_PER_PAGE * ALERTS_PER_PAGE;
    let start = if offset < indexes.len() { offset } else { last_page };
    let mut bytes = 0;
    let fit = indexes[start..].iter().take(ALERTS_PER_PAGE).take_while(|index| {
        let has_room = bytes <= MAX_LABEL_BYTES;
        bytes += table.live.alerts[**index].alert.labels.as_packed().len();
        has_room
    });
    start..start + fit.count()
}

fn row_json<'a>(
    table: &'a AlertTable,
    labels: LabelSet,
    indexes: &[usize],
    options: &ListOptions,
) -> RowJson<'a> {
    let key = row_key(&labels);
    let open = (options.open.as_ref() == Some(&key)).then(|| page(table, indexes, options.offset));
    let listed = &indexes[open.clone().unwrap_or_else(|| 0..indexes.len().min(MAX_ALERTS_PER_ROW))];
    let first = indexes.first().copied().unwrap_or_default();
    let since = indexes
        .iter()
        .map(|index| table.entries[*index].starts_at)
        .min()
        .unwrap_or(Timestamp::ZERO);
    let sample = listed.iter().chain(indexes.iter().step_by(indexes.len() / SAMPLE_SIZE + 1));
    let common_labels =
        if indexes.len() > 1 { table.common_labels(sample) } else { LabelSet::default() };
    RowJson {
        key,
        labels,
        count: indexes.len(),
        severity: table.entries[first].severity.as_str(),
        since: since.to_rfc3339_millis(),
        summary: truncate_for_display(table.live.alerts[first].alert.summary()),
        notifications: notifications(table, indexes),
        outcomes: outcomes(table, indexes),
        covered: indexes.iter().all(|index| table.live.alerts[*index].is_covered),
        alerts: listed.iter().map(|index| alert_json(table, *index, &common_labels)).collect(),
        offset: open.map(|page| page.start),
    }
}

pub(super) fn outcomes(table: &AlertTable, indexes: &[usize]) -> Vec<OutcomeLine> {
    let all = indexes.iter().filter_map(|index| table.live.alerts[*index].facts.as_deref());
    let mut lines = BTreeMap::new();
    for judgment in all.map(FiringFacts::judge) {
        lines.entry((judgment.tone(), judgment.outcome())).or_insert((judgment, 0)).1 += 1;
    }
    lines
        .into_values()
        .map(|(judgment, count)| OutcomeLine { outcome: judgment.worded(), count })
        .collect()
}

fn alert_json<'a>(table: &'a AlertTable, index: usize, common_labels: &LabelSet) -> AlertJson<'a> {
    let alert: &Alert = &table.live.alerts[index].alert;
    AlertJson {
        outcome: table.live.alerts[index].facts.as_ref().map(|facts| facts.judge().worded()),
        fingerprint: alert.fingerprint(),
        state: table.entries[index].state.as_str(),
        since: alert.starts_at.to_rfc3339_millis(),
        summary: truncate_for_display(alert.summary()),
        labels: alert
            .labels
            .iter()
            .filter(|(name, value)| common_labels.get(name) != Some(*value))
            .collect(),
    }
}

/// Lists the failing receivers and Alertmanagers. For a receiver, the count is of groups.
fn problems(table: &AlertTable, failing: &ForwardingFailures) -> Vec<Problem> {
    let alerts = &table.live.alerts;
    let mut pending: BTreeMap<&str, usize> = BTreeMap::new();
    let mut rejected = pending.clone();
    for alert in alerts {
        let is_known =
            || table.live.at_alertmanagers(alert).any(|(_, at)| at == ForwardStatus::Accepted);
        for (url, at) in table.live.at_alertmanagers(alert) {
            match at {
                ForwardStatus::Pending => *pending.entry(url).or_default() += 1,
                ForwardStatus::Rejected(_) if !is_known() => *rejected.entry(url).or_default() += 1,
                _ => {}
            }
        }
    }
    for url in &failing.alertmanagers {
        *rejected.entry(url).or_default() += pending.get(&**url).copied().unwrap_or_default();
    }
    let alertmanagers = rejected.into_iter().map(|(url, pending)| Problem {
        name: host(url).to_owned(),
        pending,
        alertmanager: true,
        discovery: false,
    });
    let discovery = failing.discovery.then(|| Problem {
        name: DISCOVERY_NAME.to_owned(),
        pending: alerts.len(),
        alertmanager: false,
        discovery: true,
    });
    let mut receivers: BTreeMap<&str, usize> = BTreeMap::new();
    for group in &table.live.groups {
        let Some((alert, member)) = table.live.members(group).next() else { continue };
        if group
            .statuses(alert, member)
            .any(|(_, status)| matches!(status, NotifyStatus::Failed { .. }))
        {
            *receivers.entry(&group.options.receiver).or_default() += 1;
        }
    }
    let receivers = receivers.into_iter().map(|(name, pending)| Problem {
        name: name.to_owned(),
        pending,
        ..Problem::default()
    });
    receivers.chain(discovery).chain(alertmanagers).collect()
}
