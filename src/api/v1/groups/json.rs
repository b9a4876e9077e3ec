//! The list's response.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde::Serialize;

use super::options::{ListOptions, MAX_ROWS};
use super::problems::{ForwardingFailures, Problem, problems};
use super::rows::{MAX_LABEL_BYTES, Rows, page, row_key};
use crate::api::v1::alert_table::{AlertState, AlertTable, who_notifies};
use crate::api::v1::facets::Facet;
use crate::api::v1::notifications::{Notification, notifications, undelivered};
use crate::api::v1::silences::{Unreadable, unreadable};
use crate::model::{
    Alert, Fingerprint, LabelSet, Timestamp, WordedOutcome, push_json, truncate_for_display,
};

const MAX_ALERTS_PER_ROW: usize = 6;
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
    /// How many alerts are stranded. Absent unless the backup is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    stranded: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    undelivered: Vec<Notification>,
    /// The names of the alerts that have timed out, and whose backup incidents stay open.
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
    /// True if tocsin is a backup and leaves all of these alerts to the Alertmanagers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    covered: bool,
    alerts: Vec<AlertJson<'a>>,
    /// How many of the row's alerts precede `alerts`. Only the `open` row has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    offset: Option<usize>,
}

/// The alerts of a row that have one outcome and tone, with the reason of the first.
#[derive(Serialize)]
pub(in crate::api::v1) struct OutcomeLine {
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

pub(super) fn render(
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
        covered: indexes.iter().all(|index| table.live.alerts[*index].is_left_to_alertmanager),
        alerts: listed.iter().map(|index| alert_json(table, *index, &common_labels)).collect(),
        offset: open.map(|page| page.start),
    }
}

pub(in crate::api::v1) fn outcomes(table: &AlertTable, indexes: &[usize]) -> Vec<OutcomeLine> {
    let mut lines = BTreeMap::new();
    for judgment in indexes.iter().filter_map(|index| table.leading_page(*index)) {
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
        outcome: table.leading_page(index).map(|page| page.worded()),
        fingerprint: alert.fingerprint(),
        state: table.entries[index].state.as_str(),
        since: table.live.alerts[index].starts_at.to_rfc3339_millis(),
        summary: truncate_for_display(alert.summary()),
        labels: alert
            .labels
            .iter()
            .filter(|(name, value)| common_labels.get(name) != Some(*value))
            .collect(),
    }
}
