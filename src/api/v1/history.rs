//! `GET /api/v1/history`: notifications and decisions not to notify, newest first.

use std::time::Duration;

use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};

use super::alert_table::who_notifies;
use super::error::{explain_error, off, refuse, stopping, unreadable};
use super::params::{filter, has_peers, time};
use crate::api::http::etag::tagged_json;
use crate::api::http::query::{Query, filtering};
use crate::api::http::response::Answer;
use crate::daemon::{Handle, clock};
use crate::engine::Live;
use crate::explain::{add_rule, gap_notes, no_such_receiver};
use crate::history::{Entry, Gap, History, Search};
use crate::model::{MatcherMode, Timestamp};

const HOUR: Duration = Duration::from_hours(1);
/// The longest histogram: one week.
const MOST_HOURS: u32 = 7 * 24;

pub(crate) async fn list(
    daemon: &Handle,
    query: Option<&str>,
    headers: &HeaderMap,
    mode: MatcherMode,
) -> Answer {
    let Some(live) = daemon.live().await else { return *stopping() };
    let (history, has_peers) = (daemon.history().cloned(), has_peers(daemon));
    let made = filtering(Query::new(query), move |query| {
        let history = history.ok_or_else(off)?;
        find(&history, &live, &query, mode, has_peers)
    });
    match made.await {
        Ok(body) => tagged_json(headers, body),
        Err(refusal) => *refusal,
    }
}

fn find(
    history: &History,
    live: &Live,
    query: &Query,
    mode: MatcherMode,
    has_peers: bool,
) -> Result<String, Box<Answer>> {
    let text =
        |name| query.last(name).map(str::trim).filter(|text| !text.is_empty()).map(str::to_owned);
    let hours = text("hours").map_or(Ok(0), |hours| hours.parse::<u32>());
    let hours = hours
        .map_err(|_error| refuse(StatusCode::BAD_REQUEST, "hours is no number"))?
        .min(MOST_HOURS);
    let search = Search {
        labels: filter(query, mode)?,
        text: text("text").unwrap_or_default(),
        receiver: text("receiver"),
        outcome: text("outcome"),
        since: time(query, "since")?,
        until: time(query, "at")?,
        limit: text("limit")
            .map(|text| text.parse())
            .transpose()
            .map_err(|_error| refuse(StatusCode::BAD_REQUEST, "limit is no number"))?,
        hours_from: (hours > 0).then(|| this_hour(clock::now()) - HOUR * (hours - 1)),
    };
    let gaps = history.gaps().map_err(|error| unreadable(&error))?;
    let found = history.search(&search).map_err(|error| unreadable(&error))?;
    if let Some(receiver) = search.receiver.as_ref().filter(|_| found.counts.is_empty()) {
        no_such_receiver(live, receiver).map_err(|error| explain_error(&error))?;
    }
    let events: Vec<Value> = found.entries.iter().map(event).collect();
    let mut answer = json!({
        "counts": found.counts, "events": events, "more": found.more, "notifies": who_notifies(live),
    });
    let is_theirs = live.is_idle && found.counts.contains_key("silenced");
    answer["notes"] = json!(notes(&gaps, &search, has_peers, is_theirs));
    if let Some(from) = search.hours_from {
        let hour = |hour| {
            let entries = found.hours.get(&u64::from(hour)).copied().unwrap_or_default();
            json!({ "at": (from + HOUR * hour).to_rfc3339_millis(), "entries": entries })
        };
        answer["hours"] = (0..hours).map(hour).collect();
    }
    Ok(answer.to_string())
}

/// Returns notes on what the list omits and how it could be misread.
fn notes(gaps: &[Gap], search: &Search, has_peers: bool, is_theirs: bool) -> Vec<String> {
    let (since, until) =
        (search.since.unwrap_or(Timestamp::ZERO), search.until.unwrap_or_else(clock::now));
    // tocsin sends nothing while it is down, so downtime is a gap only if peers may have notified.
    let lacks =
        |gap: &&Gap| gap.touches(since, until) && (has_peers || !matches!(gap, Gap::Away(..)));
    let peers = "Of what other members of the cluster send only changes are here, and not all: each has its own history.";
    let theirs = "The Alertmanagers notify. What is silenced here may not be there, where an alert may have other labels.";
    let others = [has_peers.then_some(peers), is_theirs.then_some(theirs)].into_iter().flatten();
    gap_notes(gaps.iter().filter(lacks)).into_iter().chain(others.map(str::to_owned)).collect()
}

fn this_hour(now: Timestamp) -> Timestamp {
    Timestamp::from_unix(now.unix_seconds().div_euclid(3600) * 3600, 0)
}

fn event(entry: &Entry) -> Value {
    let mut event = json!({
        "id": entry.id,
        "at": entry.at.to_rfc3339_millis(),
        "alertname": entry.alertname,
        "count": entry.count,
        "summary": entry.summary,
        "fingerprint": entry.fingerprint,
        "outcome": entry.outcome,
        "receivers": entry.receivers,
        "integrations": entry.integrations,
        "reason": entry.reason,
        "attempts": entry.attempts,
        "why": entry.why,
    });
    if entry.fallback {
        event["fallback"] = json!(true);
    }
    add_rule(&mut event, &entry.rule);
    event
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_mention_unwritten_events_and_peers() {
        let locked = Gap::Unwritten(Timestamp::from_unix(10, 0), "database is locked".to_owned());
        let search = Search::default();
        assert!(
            notes(&[locked], &search, false, false)[0].starts_with("The history has nothing after")
        );
        assert!(notes(&[], &search, true, false)[0].contains("each has its own history"));
    }
}
