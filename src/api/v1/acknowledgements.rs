//! `GET /api/v1/acknowledgements`: who has acknowledged the selected alerts, and what it takes to
//! acknowledge the rest. Acknowledgements themselves are created and removed as API v2 silences.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use http::HeaderMap;
use serde_json::{Value, json};

use super::ack_matchers::{matcher_sets, silence_matchers};
use super::alert_table::{AlertState, AlertTable, AlertTableCache, who_notifies};
use super::error::{respond, shutting_down};
use super::groups::{in_row, outcomes, parse_states};
use super::notifications::notifications;
use super::params;
use super::selection::Selection;
use crate::api::http::query::{Query, run_filter_query};
use crate::api::http::response::Response;
use crate::daemon::Handle;
use crate::engine::Root;
use crate::model::{Fingerprint, LabelSet, MatcherMode, Silence, truncate_for_display};

/// How many alerts a response lists.
const MAX_LISTED_ALERTS: usize = 20;

pub(crate) async fn list(
    daemon: &Handle,
    tables: &Arc<AlertTableCache>,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(table) = tables.loader(daemon).await else { return *shutting_down() };
    let key = format!("acknowledgements {}", query.unwrap_or_default());

    let result = run_filter_query(Query::new(query), move |query| {
        let table = table();
        let selection = Selection::read(&query, mode)?;
        let text = |name| query.last(name).filter(|text| !text.is_empty());
        let states = text("state").map(parse_states).transpose()?;
        table.cached(&key, || {
            let mut found = if query.boolean("notified-group", false) {
                selection.find_notified_group(&table)?
            } else {
                selection.find(&table)?
            };

            if let Some(wanted) = query.last("fingerprint") {
                let wanted: HashSet<Fingerprint> = wanted.split(',').flat_map(str::parse).collect();
                found.retain(|index| {
                    wanted.contains(&table.live.alerts[*index].alert.fingerprint())
                });
            } else if text("silence").is_none() {
                // tocsin sends no more notifications for these.
                found.retain(|index| !table.live.alerts[*index].has_timed_out);
            }
            let is_hidden = |index: &mut usize| {
                states.as_ref().is_some_and(|it| !it.contains(&table.entries[*index].state))
            };
            let hidden = Vec::from_iter(found.extract_if(.., is_hidden));
            if let Some(id) = text("acknowledgement") {
                found.retain(|index| was_acknowledged_by(&table, *index, id));
            }
            let rows = Vec::from_iter(query.values("row").filter(|key| !key.is_empty()));
            if !rows.is_empty() {
                found = in_row(&table, &found, text("group"), &rows);
            }

            let mut body = render(&table, &found, states.is_some());
            if text("silence").is_some() {
                let matched = Selection::matching(params::matchers(&query, "silence", mode)?);
                let (matched, words) = (matched.find(&table)?, selection.words());
                body["toSilence"] = to_silence(&table, [&found, &hidden, &matched], &words);
            }
            Ok(body.to_string().into())
        })
    });
    respond(headers, result.await)
}

/// Also true once that acknowledgement has been removed, so that a client can restore it without
/// covering the alerts that began later.
fn was_acknowledged_by(table: &AlertTable, index: usize, id: &str) -> bool {
    let alert = &table.live.alerts[index];
    let silence = table.live.delivery.as_ref().and_then(|delivery| delivery.silences().get(id));
    silence.is_some_and(|silence| {
        alert.began_at <= silence.starts_at
            && silence.matcher_sets.compiled().matches(&alert.alert.labels, true)
    })
}

/// `found` is ascending. With `covers_all`, the client has chosen the states to acknowledge.
fn render(table: &AlertTable, found: &[usize], covers_all: bool) -> Value {
    let is_left = |index: usize| table.live.alerts[index].is_left_to_alertmanager;
    let covered = found.iter().filter(|index| is_left(**index)).count();
    let notifies = match who_notifies(&table.live) {
        "tocsin" if covered == found.len() && !found.is_empty() => "fallback",
        who => who,
    };

    // A muted alert was in no notification, so acknowledging one must not cover it.
    let is_open = |index: &usize| table.entries[*index].state == AlertState::Firing;
    let open: Vec<usize> = found.iter().copied().filter(is_open).collect();

    let mut listed = found.to_vec();
    listed.sort_by_key(|index| {
        (is_left(*index), table.entries[*index].state, table.entries[*index].severity)
    });
    listed.truncate(MAX_LISTED_ALERTS);

    json!({
        "notifies": notifies,
        "count": found.len(),
        "covered": covered,
        "alsoForwarded": table.live.has_both_paths(),
        "localRoutes": table.live.delivery.as_ref().is_some_and(|it| it.plan().has(Root::Local)),
        "labels": table.common_labels(found),
        "alerts": listed.iter().map(|index| alert_json(table, *index)).collect::<Vec<_>>(),
        "notifications": notifications(table, found),
        "outcomes": outcomes(table, found),
        "acknowledgements": acknowledgements(table, found),
        "unacknowledged": open.len(),
        "escalation": next_escalation(table, &open),
        "toAcknowledge": to_acknowledge(table, if covers_all { found } else { &open }),
    })
}

/// The acknowledgements that cover the `chosen` alerts and no others. `chosen` is ascending.
fn to_acknowledge(table: &AlertTable, chosen: &[usize]) -> Value {
    let common = table.common_labels(chosen);
    let others: Vec<&LabelSet> = table
        .alerts()
        .filter(|(index, ..)| !chosen.is_empty() && chosen.binary_search(index).is_err())
        .map(|(_, alert, _)| &alert.alert.labels)
        .filter(|labels| common.iter().all(|(name, value)| labels.get(name) == Some(value)))
        .collect();
    // The unacknowledged come first, so that a client that asks again gets the rest.
    let is_acknowledged = |index: usize| table.entries[index].acknowledgement.is_some();
    let mut ordered = chosen.to_vec();
    ordered.sort_by_key(|index| (is_acknowledged(*index), table.entries[*index].severity));
    let labels: Vec<&LabelSet> =
        ordered.iter().map(|index| &table.live.alerts[*index].alert.labels).collect();
    let (sets, covered) = matcher_sets(&labels, &common, &others);
    let left = ordered[covered..].iter().filter(|index| !is_acknowledged(**index)).count();
    json!({ "matcherSets": sets, "alerts": covered, "left": left })
}

/// The matchers that narrow a silence from the `matched` alerts to the `chosen` ones. A search for
/// `words` has found those, and the `hidden` ones in other states. All three lists are ascending.
fn to_silence(
    table: &AlertTable,
    [chosen, hidden, matched]: [&[usize]; 3],
    words: &[&str],
) -> Value {
    let labels = |indexes: &[usize]| {
        Vec::from_iter(indexes.iter().map(|index| &table.live.alerts[*index].alert.labels))
    };
    let others = matched.iter().filter(|index| chosen.binary_search(index).is_err());
    let (hidden, others): (Vec<usize>, Vec<usize>) =
        others.partition(|index| hidden.binary_search(index).is_ok());
    json!(silence_matchers(&labels(chosen), labels(&others), labels(&hidden), words))
}

/// The earliest escalation that is still to come, or null.
fn next_escalation(table: &AlertTable, open: &[usize]) -> Value {
    let all = open.iter().flat_map(|index| table.live.next_escalations(&table.live.alerts[*index]));
    all.min_by_key(|next| next.at).map_or(Value::Null, |next| {
        json!({ "to": next.rule.to, "at": next.at.to_rfc3339_millis(), "when": next.rule.when })
    })
}

fn alert_json(table: &AlertTable, index: usize) -> Value {
    let (alert, entry) = (&table.live.alerts[index].alert, &table.entries[index]);
    json!({
        "fingerprint": alert.fingerprint(),
        "labels": alert.labels,
        "summary": truncate_for_display(alert.summary()),
        "severity": entry.severity.as_str(),
        "state": entry.state.as_str(),
        "since": entry.starts_at.to_rfc3339_millis(),
    })
}

/// Lists the acknowledgements of the selected alerts, oldest first. Each says how many selected
/// alerts it covers, and how many others.
fn acknowledgements(table: &AlertTable, found: &[usize]) -> Vec<Value> {
    let mut covered: BTreeMap<_, (&Silence, [usize; 2])> = BTreeMap::new();
    for (index, alert, _) in table.alerts().filter(|(.., entry)| entry.acknowledgement.is_some()) {
        let is_other = found.binary_search(&index).is_err();
        for silence in table.live.acknowledgements(alert) {
            let (_, counts) =
                covered.entry((silence.starts_at, &silence.id)).or_insert((silence, [0; 2]));
            counts[usize::from(is_other)] += 1;
        }
    }
    let selected = covered.into_values().filter(|(_, [alerts, _])| *alerts > 0);
    selected
        .map(|(silence, [alerts, others])| {
            json!({
                "id": silence.id.as_str(),
                "by": silence.created_by,
                "comment": silence.comment,
                "at": silence.starts_at.to_rfc3339_millis(),
                "until": silence.ends_at.to_rfc3339_millis(),
                "alerts": alerts,
                "others": others,
            })
        })
        .collect()
}
