//! `GET /api/v1/history`: notifications and decisions not to notify, newest first.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::alert_table::who_notifies;
use super::error::{error_response, history_disabled, history_error, respond, shutting_down};
use super::params::{filter, has_peers, number, pagers, time};
use crate::api::http::query::{Query, run_filter_query};
use crate::api::http::response::Response;
use crate::daemon::{Handle, clock};
use crate::engine::{Pagers, Plan, StatusView};
use crate::history::{
    AlertName, Gap, History, NotificationOutcome, Search, SearchEntry, SearchResult, Zone,
};
use crate::model::{LabelSet, MatcherMode, Timestamp};
use crate::views::explain::response::Position;
use crate::views::explain::{check_receiver, gap_notes, host};

const HOUR: Duration = Duration::from_hours(1);
/// The longest histogram: one week.
const MAX_HOURS: u32 = 7 * 24;
const UNCONFIRMED: &str = "Alertmanager accepted matching alerts, but tocsin has seen no \
    notification of them. tocsin explain says whether one was due.";
const TOO_MANY_MATCHES: &str =
    "Too many firings match to list all that had no notification. Narrow the search or the dates.";
const TOO_MANY_FIRINGS: &str =
    "Too many firings were not forwarded to list them all. The oldest are missing.";

/// Whose notifications the history lists, besides tocsin's own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OtherSenders {
    None,
    Alertmanagers,
    Peers,
}

pub(crate) async fn list(
    daemon: &Handle,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Response {
    let Some(live) = daemon.live().await else { return *shutting_down() };
    let history = daemon.history().cloned();
    let (has_peers, plans) = (has_peers(daemon), daemon.alertmanager_plans());
    let (confirms, pagers) = (daemon.confirmation().is_some(), pagers(daemon));
    let result = run_filter_query(Query::new(query), move |query| {
        let history = history.ok_or_else(history_disabled)?;
        let mut body = find(&history, &live, &plans, &query, mode, has_peers, pagers)?;
        body["confirms"] = json!(confirms);
        Ok(body.to_string())
    });
    respond(headers, result.await)
}

pub(super) fn find(
    history: &History,
    live: &Arc<StatusView>,
    alertmanager_plans: &[Arc<Plan>],
    query: &Query,
    mode: MatcherMode,
    has_peers: bool,
    pagers: Pagers,
) -> Result<Value, Box<Response>> {
    let hours = number::<u32>(query, "hours")?.unwrap_or(0).min(MAX_HOURS);
    let search = Search { has_peers, pagers, ..parse_search(query, mode, live, hours)? };

    let gaps = history.gaps().map_err(|error| history_error(&error))?;
    let found = history.search(&search).map_err(|error| history_error(&error))?;
    // The history may have a receiver that no configuration has any more.
    if let Some(receiver) = search.receiver.as_ref().filter(|_| found.counts.is_empty()) {
        check_receiver(live, alertmanager_plans, receiver)
            .map_err(|error| error_response(StatusCode::BAD_REQUEST, &error.to_string()))?;
    }

    let others = match alertmanager_plans {
        _ if has_peers => OtherSenders::Peers,
        [] => OtherSenders::None,
        _ => OtherSenders::Alertmanagers,
    };
    let mut notes = notes(&gaps, &search, others);
    notes.extend(result_notes(&found));

    let with_labels = query.boolean("labels", false);
    let events: Vec<Value> = found.entries.iter().map(|entry| event(entry, with_labels)).collect();
    let mut body = json!({
        "counts": found.counts, "events": events, "more": found.more, "notifies": who_notifies(live),
        "notes": notes, "incomplete": found.lacks_firings || found.lacks_unforwarded,
    });
    if let Some(from) = search.hours_from {
        body["hours"] = histogram(&found, from, hours);
    }
    Ok(body)
}

fn parse_search(
    query: &Query,
    mode: MatcherMode,
    live: &Arc<StatusView>,
    hours: u32,
) -> Result<Search, Box<Response>> {
    let text =
        |name| query.last(name).map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned);

    Ok(Search {
        live: Some(Arc::clone(live)),
        labels: filter(query, mode)?,
        text: text("text").unwrap_or_default(),
        receiver: text("receiver"),
        outcome: text("outcome"),
        with_firings: query.boolean("firings", false),
        only_failures: query.boolean("failures", false),
        unforwarded_at: live.forwards.then(clock::now),
        pending: if live.forwards { live.pending_hashes() } else { HashSet::new() },
        since: time(query, "since")?,
        until: time(query, "at")?,
        limit: number(query, "limit")?,
        hours_from: (hours > 0).then(|| {
            Zone::named(query.last("tz")).start_of_hour(clock::now()) - HOUR * (hours - 1)
        }),
        ..Search::default()
    })
}

/// Lists every hour, including the empty ones.
fn histogram(found: &SearchResult, from: Timestamp, hours: u32) -> Value {
    let hour = |hour| {
        let entries = found.hours.get(&u64::from(hour)).copied().unwrap_or_default();
        json!({ "at": (from + HOUR * hour).to_rfc3339_millis(), "entries": entries })
    };
    (0..hours).map(hour).collect()
}

fn result_notes(found: &SearchResult) -> Vec<String> {
    let mut notes = Vec::new();
    if found.is_unconfirmed && found.counts.is_empty() {
        notes.push(UNCONFIRMED.to_owned());
    }
    if found.lacks_firings {
        notes.push(TOO_MANY_MATCHES.to_owned());
    }
    if found.lacks_unforwarded {
        notes.push(TOO_MANY_FIRINGS.to_owned());
    }
    notes
}

/// Returns notes on what the list omits.
fn notes(gaps: &[Gap], search: &Search, others: OtherSenders) -> Vec<String> {
    let since = search.since.unwrap_or(Timestamp::ZERO);
    let until = search.until.unwrap_or_else(clock::now);
    // tocsin sends nothing while it is down, so downtime is a gap only if others may have notified.
    let is_relevant = |gap: &&Gap| match (gap, others) {
        (Gap::Downtime(..), OtherSenders::None) => false,
        (Gap::Downtime(..), OtherSenders::Alertmanagers) => gap.may_hide_a_firing(),
        _ => true,
    };
    let gaps = gaps.iter().filter(|gap| gap.touches(since, until)).filter(is_relevant);
    let mut notes = gap_notes(gaps, &Zone::named(None));
    if others == OtherSenders::Peers {
        let peers = "Notifications sent by cluster peers may be missing: each has its own history.";
        notes.push(peers.to_owned());
    }
    notes
}

fn name(alerts: &AlertName, with_labels: bool) -> Value {
    let AlertName { name, count, new, resolved, fingerprint, labels } = alerts;
    let mut name =
        json!({ "name": name, "count": count, "resolved": resolved, "fingerprint": fingerprint });
    if let Some(new) = new {
        name["new"] = json!(new);
    }
    if let Some(labels) = labels.as_ref().filter(|_| with_labels) {
        name["labels"] = json!(labels);
    }
    name
}

/// The reason of an Unknown entry is a fault of one Alertmanager, and a list has no other place to
/// say which.
fn reason(entry: &SearchEntry) -> String {
    match entry.alertmanager.as_deref().map(host) {
        Some(host) if entry.outcome == NotificationOutcome::UpstreamUnknown && !host.is_empty() => {
            format!("{host}: {}", entry.reason)
        }
        _ => entry.reason.clone(),
    }
}

pub(super) fn event(entry: &SearchEntry, with_labels: bool) -> Value {
    let mut event = json!({
        "id": entry.id,
        "at": entry.at.to_rfc3339_millis(),
        "alertname": entry.alertname,
        "count": entry.count,
        "names": Value::from_iter(entry.names.iter().map(|alerts| name(alerts, with_labels))),
        "summary": entry.summary,
        "fingerprint": entry.fingerprint,
        "outcome": entry.outcome.as_str(),
        "receivers": entry.receivers,
        "integrations": entry.integrations,
        "reason": reason(entry),
        "attempts": entry.attempts,
        "answeredAt": entry.answered_at.to_rfc3339_millis(),
        "why": entry.why,
        "warnings": entry.warnings,
        "unconfirmed": entry.unconfirmed,
    });

    let Position { rule, file, line } = Position::of(&entry.rule);
    let optional = [
        ("rule", json!(rule)),
        ("file", json!(file)),
        ("line", json!(line)),
        ("deliveredAt", json!(entry.delivered_at.map(Timestamp::to_rfc3339_millis))),
        ("durationMillis", json!(entry.duration_millis)),
        ("lastError", json!(entry.last_error)),
        ("answer", json!(entry.answer)),
        ("failure", json!(entry.failure)),
        ("escalation", json!(entry.escalation)),
        ("alertmanager", json!(entry.alertmanager)),
        ("labels", json!(entry.labels.as_ref().filter(|_| with_labels))),
        ("groupLabels", json!(entry.group_labels.as_ref().map(LabelSet::shortened))),
    ];
    for (name, value) in optional.into_iter().filter(|(_, value)| !value.is_null()) {
        event[name] = value;
    }

    if entry.backup {
        event["fallback"] = json!(true);
        if !entry.cause.is_empty() && !entry.outcome.is_mute() {
            event["fallbackReason"] = json!(entry.cause);
        }
    }
    if entry.are_matches_resolved {
        event["matchesResolved"] = json!(true);
    }
    event
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_mention_unwritten_events_and_peers() {
        let locked = Gap::Queued(Timestamp::from_unix(10, 0), "database is locked".to_owned());
        let search = Search::default();
        assert!(
            notes(&[locked], &search, OtherSenders::None)[0]
                .starts_with("The history has nothing after")
        );
        assert!(notes(&[], &search, OtherSenders::Peers)[0].contains("each has its own history"));
        let down = [Gap::Downtime(Timestamp::from_unix(60, 0), Timestamp::from_unix(100, 0))];
        let count = |others| notes(&down, &Search::default(), others).len();
        assert_eq!([count(OtherSenders::None), count(OtherSenders::Alertmanagers)], [0, 1]);
    }
}
