//! `GET /api/v1/groups`: the web UI's alert list, most urgent rows first, with counts over all
//! matching alerts.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use serde::Serialize;

use super::alert_table::{Board, Boards, Severity, State, who_notifies};
use super::error::{refuse, stopping};
use super::facets::ShownFacet;
use super::notifications::{DISCOVERY, Notification, notifications};
use super::selection::Selection;
use crate::api::http::etag::tagged_json;
use crate::api::http::query::{Query, matching};
use crate::api::http::response::Answer;
use crate::daemon::Handle;
use crate::engine::{AtAlertmanager, Standing};
use crate::explain::host;
use crate::model::{Alert, Fingerprint, LabelSet, MatcherMode, Timestamp, push_json, short};

/// The default and maximum of the `limit` parameter.
const ROWS: usize = 50;
const MOST_ROWS: usize = 1000;
/// Limits the total size of the listed alerts' labels.
const MOST_LABELS: usize = 2 << 20;
const MEMBERS: usize = 6;
/// How many of a row's alerts are sampled, besides the listed ones, to find their common labels.
const SAMPLE: usize = 40;

#[derive(Serialize)]
struct Shown<'a> {
    counts: BTreeMap<&'static str, usize>,
    facets: Vec<ShownFacet<'a>>,
    groups: Vec<ShownRow<'a>>,
    more: usize,
    /// Who sends notifications: `tocsin`, `alertmanagers`, `fallback` (the Alertmanagers while they
    /// are reachable) or `shadow` (tocsin only shows what it would send).
    notifies: &'static str,
    /// How many alerts are stranded. Absent unless the fallback is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    stranded: Option<usize>,
    problems: Vec<Problem>,
    durable: bool,
}

#[derive(Serialize)]
struct ShownRow<'a> {
    key: String,
    labels: LabelSet,
    count: usize,
    severity: &'static str,
    since: String,
    summary: Cow<'a, str>,
    notifications: Vec<Notification>,
    alerts: Vec<ShownAlert<'a>>,
}

#[derive(Serialize)]
struct ShownAlert<'a> {
    fingerprint: Fingerprint,
    state: &'static str,
    since: String,
    summary: Cow<'a, str>,
    labels: BTreeMap<&'a str, &'a str>,
}

/// A failing destination, with the number of notifications or changes that are pending for it or
/// that it rejected.
#[derive(Debug, Serialize)]
struct Problem {
    name: String,
    pending: usize,
}

pub(crate) async fn list(
    daemon: &Handle,
    boards: &std::sync::Arc<Boards>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
    let failing = Failing {
        alertmanagers: daemon.failing_alertmanagers().await,
        discovery: daemon.lacks_alertmanagers(),
    };
    let (boards, durable) = (std::sync::Arc::clone(boards), daemon.is_durable());
    let question = format!("{durable} {failing:?} {}", query.unwrap_or_default());
    let query = Query::new(query);
    let made = matching(move || {
        let board = boards.of(&live);
        let (selection, wanted) = (Selection::read(&query, mode)?, Wanted::read(&query)?);
        board.answer(&question, || {
            let found = selection.find(&board)?;
            Ok(show(&board, &found, &wanted, &failing, durable))
        })
    });
    match made.await {
        Ok(body) => tagged_json(headers, body),
        Err(refusal) => *refusal,
    }
}

/// The failures that currently keep alerts from reaching Alertmanagers.
#[derive(Debug)]
struct Failing {
    /// The push URLs of the Alertmanagers that accept nothing.
    alertmanagers: Vec<String>,
    /// True if no Alertmanager is discovered.
    discovery: bool,
}

/// The query parameters that control how matching alerts are listed.
struct Wanted {
    states: Vec<State>,
    /// Comma-separated label names to group by. `None` uses the routes' own grouping.
    group: Option<String>,
    limit: usize,
    expand: Option<String>,
}

impl Wanted {
    fn read(query: &Query) -> Result<Self, Box<Answer>> {
        let text = |name| query.last(name).filter(|text| !text.is_empty());
        let states = text("state").unwrap_or("firing,acknowledged").split(',');
        let limit = text("limit").map_or(Ok(ROWS), str::parse);
        let state = |word| {
            let known = State::ALL.into_iter().find(|state| state.as_str() == word);
            known.ok_or_else(|| {
                refuse(StatusCode::BAD_REQUEST, &format!("{word:?} is no state of an alert"))
            })
        };
        Ok(Self {
            states: states.map(state).collect::<Result<_, _>>()?,
            group: text("group").map(str::to_owned),
            limit: limit
                .map_err(|_error| refuse(StatusCode::BAD_REQUEST, "limit is no number"))?
                .min(MOST_ROWS),
            expand: text("expand").map(str::to_owned),
        })
    }
}

fn show(
    board: &Board,
    found: &[usize],
    wanted: &Wanted,
    failing: &Failing,
    durable: bool,
) -> Bytes {
    let mut counts: BTreeMap<_, usize> =
        State::ALL.into_iter().map(|state| (state.as_str(), 0)).collect();
    let mut listed = Vec::new();
    for place in found {
        let state = board.entries[*place].state;
        *counts.entry(state.as_str()).or_default() += 1;
        if wanted.states.contains(&state) {
            listed.push(*place);
        }
    }
    let rows = Rows::of(board, &listed, wanted.group.as_deref());
    let (rows, more) = rows.most_urgent(board, &listed, wanted.limit);
    let mut bytes = 0;
    let fit = rows.iter().take_while(|(_, alerts)| {
        let shown =
            alerts.iter().take(MEMBERS).map(|place| &board.live.alerts[*place].alert.labels);
        bytes += shown.map(|labels| labels.as_packed().len()).sum::<usize>();
        bytes <= MOST_LABELS
    });
    let groups: Vec<_> =
        fit.map(|(labels, alerts)| show_row(board, labels.clone(), alerts)).collect();
    let shown = Shown {
        counts,
        facets: board.facets.count(&listed, wanted.expand.as_deref()),
        more: more + rows.len() - groups.len(),
        groups,
        notifies: who_notifies(&board.live),
        stranded: board.live.stranded(),
        problems: problems(board, failing),
        durable,
    };
    let mut json = Vec::new();
    push_json(&shown, &mut json);
    json.into()
}

/// The sort key of an alert. The most urgent alert has the lowest key.
type Rank = (State, Severity, Reverse<Timestamp>, usize);

/// The listed alerts, grouped into rows.
struct Rows {
    labels: Vec<LabelSet>,
    /// The row of each listed alert.
    of: Vec<usize>,
}

impl Rows {
    fn of(board: &Board, listed: &[usize], group: Option<&str>) -> Self {
        let Some(names) = group else { return Self::as_notified(board, listed) };
        let names: BTreeSet<&str> = names.split(',').collect();
        let (mut labels, mut places) = (Vec::new(), HashMap::new());
        let of = listed.iter().map(|place| {
            let alert = &board.live.alerts[*place].alert;
            let own: LabelSet =
                alert.labels.iter().filter(|(name, _)| names.contains(name)).collect();
            *places.entry(own.clone()).or_insert_with(|| {
                labels.push(own);
                labels.len() - 1
            })
        });
        let of = of.collect();
        Self { labels, of }
    }

    fn as_notified(board: &Board, listed: &[usize]) -> Self {
        let (mut labels, mut places) = (Vec::new(), vec![None; board.rows.len()]);
        let of = listed.iter().map(|place| {
            let row = board.entries[*place].row;
            *places[row].get_or_insert_with(|| {
                labels.push(board.rows[row].labels());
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
        board: &Board,
        listed: &[usize],
        limit: usize,
    ) -> (Vec<(LabelSet, Vec<usize>)>, usize) {
        let rank = |place: usize| {
            let entry = &board.entries[place];
            (entry.state, entry.severity, Reverse(entry.starts_at), place)
        };
        let mut first: Vec<Option<Rank>> = vec![None; self.labels.len()];
        for (row, place) in self.of.iter().zip(listed) {
            let rank = rank(*place);
            first[*row] = Some(first[*row].map_or(rank, |first| first.min(rank)));
        }
        let mut order: Vec<usize> = (0..first.len()).collect();
        order.sort_unstable_by_key(|row| first[*row]);
        let more = order.len().saturating_sub(limit);
        order.truncate(limit);
        let mut place_of = vec![usize::MAX; self.labels.len()];
        order.iter().enumerate().for_each(|(place, row)| place_of[*row] = place);
        let mut rows: Vec<_> =
            order.iter().map(|row| (self.labels[*row].clone(), Vec::new())).collect();
        for (row, place) in self.of.iter().zip(listed) {
            if let Some((_, alerts)) = rows.get_mut(place_of[*row]) {
                alerts.push(*place);
            }
        }
        rows.iter_mut().for_each(|(_, alerts)| alerts.sort_unstable_by_key(|place| rank(*place)));
        (rows, more)
    }
}

fn show_row<'a>(board: &'a Board, labels: LabelSet, places: &[usize]) -> ShownRow<'a> {
    let labels_of = |place: &usize| &board.live.alerts[*place].alert.labels;
    let first = places.first().copied().unwrap_or_default();
    let since =
        places.iter().map(|place| board.entries[*place].starts_at).min().unwrap_or(Timestamp::ZERO);
    let sample =
        places.iter().take(MEMBERS).chain(places.iter().step_by(places.len() / SAMPLE + 1));
    let shared = if places.len() > 1 { shared(sample.map(labels_of)) } else { Vec::new() };
    ShownRow {
        key: serde_json::to_string(&labels).unwrap_or_default(),
        labels,
        count: places.len(),
        severity: board.entries[first].severity.as_str(),
        since: since.to_rfc3339_millis(),
        summary: short(board.live.alerts[first].alert.summary()),
        notifications: notifications(board, places),
        alerts: places
            .iter()
            .take(MEMBERS)
            .map(|place| show_alert(board, *place, &shared))
            .collect(),
    }
}

/// Returns the labels that all sets have in common.
fn shared<'a>(mut all: impl Iterator<Item = &'a LabelSet>) -> Vec<(&'a str, &'a str)> {
    let mut shared: Vec<_> = all.next().into_iter().flatten().collect();
    for labels in all {
        let mut rest = labels.iter().peekable();
        shared.retain(|label| {
            while rest.next_if(|other| other.0 < label.0).is_some() {}
            rest.next_if_eq(label).is_some()
        });
    }
    shared
}

fn show_alert<'a>(board: &'a Board, place: usize, shared: &[(&str, &str)]) -> ShownAlert<'a> {
    let alert: &Alert = &board.live.alerts[place].alert;
    ShownAlert {
        fingerprint: alert.fingerprint(),
        state: board.entries[place].state.as_str(),
        since: alert.starts_at.to_rfc3339_millis(),
        summary: short(alert.summary()),
        labels: alert.labels.iter().filter(|label| shared.binary_search(label).is_err()).collect(),
    }
}

/// Lists the failing receivers and Alertmanagers. For a receiver, the count is of groups.
fn problems(board: &Board, failing: &Failing) -> Vec<Problem> {
    let alerts = &board.live.alerts;
    let mut pending: BTreeMap<&str, usize> = BTreeMap::new();
    let mut refused = pending.clone();
    for alert in alerts {
        let is_known =
            || board.live.at_alertmanagers(alert).any(|(_, at)| at == AtAlertmanager::Acknowledged);
        for (url, at) in board.live.at_alertmanagers(alert) {
            match at {
                AtAlertmanager::Pending => *pending.entry(url).or_default() += 1,
                AtAlertmanager::Refused(_) if !is_known() => *refused.entry(url).or_default() += 1,
                _ => {}
            }
        }
    }
    for url in &failing.alertmanagers {
        *refused.entry(url).or_default() += pending.get(&**url).copied().unwrap_or_default();
    }
    let alertmanagers =
        refused.into_iter().map(|(url, pending)| Problem { name: host(url).to_owned(), pending });
    let discovery =
        failing.discovery.then(|| Problem { name: DISCOVERY.to_owned(), pending: alerts.len() });
    let mut receivers: BTreeMap<&str, usize> = BTreeMap::new();
    for group in &board.live.groups {
        let Some((alert, member)) = board.live.members(group).next() else { continue };
        if group
            .standings(alert, member)
            .any(|(_, standing)| matches!(standing, Standing::Failed { .. }))
        {
            *receivers.entry(&group.options.receiver).or_default() += 1;
        }
    }
    let receivers =
        receivers.into_iter().map(|(name, pending)| Problem { name: name.to_owned(), pending });
    receivers.chain(discovery).chain(alertmanagers).collect()
}
