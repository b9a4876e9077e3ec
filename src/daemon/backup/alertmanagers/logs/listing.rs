//! Asks an Alertmanager where it has routed some alerts, and what mutes them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Deserializer};
use smol_str::SmolStr;
use tokio::time::Instant;

use crate::confirm::{ListedAlert, Question, UnknownReason};
use crate::engine::alert_hash;
use crate::model::{ApiTime, MatchType, SilenceMatcher, UpstreamMute, truncate_for_display};
use crate::remote::alertmanager::{Client, MAX_RESPONSE_BYTES, blocking};

/// The size of the filters in a URL. Proxies commonly reject a request line over 8 KiB.
const MAX_FILTER_BYTES: usize = 4000;
/// A longer alert name is matched by its beginning.
const MAX_NAME_CHARS: usize = 200;
/// The limit for one sequence of requests.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct Group {
    receiver: Receiver,
    alerts: Vec<Alert>,
}

#[derive(Deserialize)]
struct Receiver {
    name: Arc<str>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Alert {
    /// The labels of a whole response would take more memory than the response itself.
    #[serde(rename = "labels", deserialize_with = "hash_labels")]
    hash: u64,
    starts_at: ApiTime,
    receivers: Vec<Receiver>,
    status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    silenced_by: Option<Vec<SmolStr>>,
    inhibited_by: Option<Vec<SmolStr>>,
    muted_by: Option<Vec<SmolStr>>,
}

/// A question with the alerts that were listed, once for each of their groups.
pub(super) type Answer = (Question, Result<Vec<ListedAlert>, UnknownReason>);

/// What a sequence of requests may still take.
struct Budget {
    deadline: Instant,
    bytes: usize,
}

/// Asks in order, so that the most urgent questions get the time.
pub(super) async fn ask(client: &Client, questions: Vec<Question>) -> Vec<Answer> {
    let mut budget = Budget { deadline: Instant::now() + TIMEOUT, bytes: MAX_RESPONSE_BYTES };
    let mut answers = Vec::new();
    for question in questions {
        let listed = list(client, &question, &mut budget).await;
        answers.push((question, listed));
    }
    answers
}

async fn list(
    client: &Client,
    question: &Question,
    budget: &mut Budget,
) -> Result<Vec<ListedAlert>, UnknownReason> {
    let timed_out = || failed(&format!("timed out after {TIMEOUT:?}"));
    let mut alerts = Vec::new();
    for filter in filters(&question.names) {
        if budget.bytes == 0 {
            return Err(failed(&format!("the responses exceed {MAX_RESPONSE_BYTES} bytes")));
        }
        if Instant::now() >= budget.deadline {
            return Err(timed_out());
        }
        let request = client.body(&["alerts", "groups"], std::slice::from_ref(&filter));
        let body = tokio::time::timeout_at(budget.deadline, request).await;
        let body = body.map_err(|_elapsed| timed_out())?.map_err(|error| failed(&error))?;
        budget.bytes = budget.bytes.saturating_sub(body.len());
        alerts.extend(blocking(move || parse(&body)).await??);
    }
    Ok(alerts)
}

fn failed(error: &str) -> UnknownReason {
    UnknownReason::new(
        format!("GET /api/v2/alerts/groups failed ({})", truncate_for_display(error)),
        "check that it reaches the Alertmanager, and how many alerts fire there",
    )
}

/// A byte may be escaped in the matcher, and then percent-encoded.
fn encoded_size(text: &str) -> usize {
    text.bytes().map(|byte| if byte.is_ascii_alphanumeric() { 1 } else { 6 }).sum()
}

/// Matchers that together select these alert names, and no alert twice.
fn filters(names: &BTreeSet<SmolStr>) -> Vec<String> {
    let pattern = |name: &SmolStr| match name.char_indices().nth(MAX_NAME_CHARS) {
        None => regex::escape(name),
        Some((end, _)) => regex::escape(&name[..end]) + "(?s:.+)",
    };
    let mut patterns: Vec<String> = names.iter().map(pattern).collect();
    patterns.dedup();
    let mut batches: Vec<(usize, Vec<String>)> = Vec::new();
    for pattern in patterns {
        let size = 3 + encoded_size(&pattern);
        match batches.last_mut() {
            Some((total, batch)) if *total + size <= MAX_FILTER_BYTES => {
                *total += size;
                batch.push(pattern);
            }
            _ => batches.push((size, vec![pattern])),
        }
    }
    let filters = batches.into_iter().map(|(_, batch)| {
        let value = batch.join("|").into();
        SilenceMatcher { kind: MatchType::Regex, name: "alertname".into(), value }.to_string()
    });
    filters.collect()
}

fn parse(body: &[u8]) -> Result<Vec<ListedAlert>, UnknownReason> {
    let groups: Vec<Group> =
        serde_json::from_slice(body).map_err(|error| failed(&error.to_string()))?;
    let alerts = groups.into_iter().flat_map(|Group { receiver, alerts }| {
        let group_starts_at =
            alerts.iter().map(|alert| alert.starts_at.at).min().unwrap_or_default();
        alerts.into_iter().map(move |alert| ListedAlert {
            hash: alert.hash,
            starts_at: alert.starts_at.at,
            group_starts_at,
            group_receiver: Arc::clone(&receiver.name),
            receivers: alert.receivers.into_iter().map(|receiver| receiver.name).collect(),
            mute: alert.status.mute(),
        })
    });
    Ok(alerts.collect())
}

fn hash_labels<'de, D: Deserializer<'de>>(labels: D) -> Result<u64, D::Error> {
    Ok(alert_hash(&BTreeMap::<SmolStr, SmolStr>::deserialize(labels)?.into_iter().collect()))
}

impl Status {
    fn mute(self) -> Option<UpstreamMute> {
        let first = |list: Option<Vec<SmolStr>>| list?.into_iter().min();
        (first(self.silenced_by).map(UpstreamMute::Silence))
            .or_else(|| first(self.inhibited_by).map(UpstreamMute::Inhibition))
            .or_else(|| first(self.muted_by).map(UpstreamMute::Time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::MatcherMode;

    #[test]
    fn each_name_is_selected_by_exactly_one_short_filter() {
        let long = |end: &str| "é".repeat(MAX_NAME_CHARS) + end;
        let odd = ["", "a.b", "(\"x\", \\ |\n{"].map(str::to_owned);
        let names = (0..600).map(|n| format!("DiskFull{n}")).chain(odd);
        let names = names.chain(["", "a", "\nb"].map(long)).chain(["x".repeat(100_000)]);
        let names: BTreeSet<SmolStr> = names.map(SmolStr::from).collect();
        let filters = filters(&names);
        for filter in &filters {
            let encoded: String = url::form_urlencoded::byte_serialize(filter.as_bytes()).collect();
            assert!(encoded.len() < MAX_FILTER_BYTES + 100, "{}", encoded.len());
        }
        let parse = |filter: &String| MatcherMode::default().parse_list(filter).unwrap().value;
        let parsed: Vec<_> = filters.iter().map(parse).collect();
        let selecting = |name: &str| {
            parsed.iter().filter(|matchers| matchers.as_slice()[0].matches_value(name)).count()
        };
        for name in &names {
            assert_eq!(selecting(name), 1, "{name}");
        }
        assert_eq!(["aXb", "DiskFull600"].map(selecting), [0, 0]);
    }
}
