//! Which alert is meant.

use std::collections::{HashMap, HashSet};

use super::error::{ExplainError, unknown};
use super::evidence::Evidence;
use super::relabel_drops::RelabelDrop;
use crate::engine::{LiveAlert, StatusView};
use crate::history::{Dropped, History};
use crate::model::{Fingerprint, LabelSet, Matchers, Timestamp, format_label_set};

/// The last alert with such labels that a rule or a limit has dropped, at `since` or later.
fn last_dropped(
    history: Option<&History>,
    matchers: &Matchers,
    drops: &[RelabelDrop],
    since: Timestamp,
) -> Option<Dropped> {
    let known = history.and_then(|history| history.dropped(matchers, since).ok().flatten());
    // The history hears of it a moment later, if there is any.
    known.or_else(|| {
        let last = drops
            .iter()
            .filter(|dropped| dropped.is_for(matchers))
            .max_by_key(|dropped| &dropped.at)?;
        let at = Timestamp::parse(&last.at).ok().filter(|at| *at >= since)?;
        Some(Dropped { labels: last.labels.clone(), by: last.by.clone(), at, times: last.count })
    })
}

fn said(Dropped { labels, by, at, times }: &Dropped) -> String {
    let times = if *times == 1 { "once" } else { &format!("{times} times, last") };
    format!("{by} dropped {labels}, {times} at {}.", at.to_rfc3339_millis())
}

/// What else matches, and was dropped since the alert of the story began. It is the answer itself
/// if that was over by then.
pub(super) fn dropped_too(
    evidence: &Evidence,
    history: Option<&History>,
    matchers: &Matchers,
    drops: &[RelabelDrop],
) -> Result<Option<String>, ExplainError> {
    let Some(dropped) = last_dropped(history, matchers, drops, evidence.began()) else {
        return Ok(None);
    };
    match evidence.ended().filter(|end| (*end..=evidence.at).contains(&dropped.at)) {
        Some(end) => Err(ExplainError::Dropped(format!(
            "{} One that came in before fired until {}: ask about that time.",
            said(&dropped),
            end.to_rfc3339_millis()
        ))),
        None => Ok(Some(said(&dropped))),
    }
}

/// The labels of the alert with this fingerprint.
pub(super) fn find(
    live: &StatusView,
    history: Option<&History>,
    fingerprint: &str,
) -> Result<LabelSet, ExplainError> {
    let unknown = || unknown(fingerprint, history, None);
    let wanted: Fingerprint = fingerprint.parse().map_err(|_error| unknown())?;
    let firing = live.alerts.iter().find(|live| live.alert.fingerprint() == wanted);
    let mut found = firing.map(|live| live.alert.labels.clone());
    if let Some(history) = history.filter(|_| found.is_none()) {
        history.visit_since(Timestamp::ZERO, |fingerprint, labels| {
            if fingerprint == wanted {
                found = Some(labels.clone());
            }
        })?;
    }
    found.ok_or_else(unknown)
}

/// Of the alerts that match one of which nobody knows, if one fires; else one that fires; of
/// several the one that fired last. And how many others there are.
pub(super) fn choose(
    live: &StatusView,
    history: Option<&History>,
    matchers: &Matchers,
    at: Option<Timestamp>,
    drops: &[RelabelDrop],
) -> Result<(LabelSet, usize), ExplainError> {
    let found = history.map(|history| history.alerts(matchers, at)).transpose()?;
    let mut found = found.unwrap_or_default();
    let mut urgency: HashMap<&LabelSet, u8> = HashMap::new();
    if at.is_none() {
        let known = live.known();
        let firing = live.alerts.iter().filter(|live| matchers.passes_filter(&live.alert.labels));
        for LiveAlert { id, alert, .. } in firing {
            urgency.insert(&alert.labels, if known.contains(id) { 1 } else { 2 });
            found.push((alert.starts_at, alert.labels.clone()));
        }
    }
    let all: HashSet<&LabelSet> = found.iter().map(|(_, labels)| labels).collect();
    let others = all.len().saturating_sub(1);
    let first = found.into_iter().max_by(|(one_at, one), (other_at, other)| {
        let urgency = |labels| urgency.get(labels).copied().unwrap_or_default();
        let by_time = || one_at.cmp(other_at).then_with(|| one.as_packed().cmp(other.as_packed()));
        urgency(one).cmp(&urgency(other)).then_with(by_time)
    });
    first.map(|(_, labels)| (labels, others)).ok_or_else(|| {
        if let Some(dropped) = last_dropped(history, matchers, drops, Timestamp::ZERO) {
            return ExplainError::Dropped(said(&dropped));
        }
        match alike(live, matchers).filter(|_| at.is_none()) {
            Some(labels) => ExplainError::NotFound(not_as_pushed(matchers, labels)),
            None => unknown(&matchers.to_string(), history, at),
        }
    })
}

/// An alert of that name which fires with other labels.
fn alike<'a>(live: &'a StatusView, matchers: &Matchers) -> Option<&'a LabelSet> {
    let name = matchers.iter().find(|matcher| matcher.name() == "alertname")?;
    let firing = live.alerts.iter().map(|live| &live.alert.labels);
    firing.into_iter().find(|labels| name.matches(labels))
}

fn not_as_pushed(matchers: &Matchers, labels: &LabelSet) -> String {
    format!(
        "No alert {matchers} has arrived, but {} fires. external_labels and alert_relabel_configs may change labels.",
        format_label_set(labels)
    )
}
