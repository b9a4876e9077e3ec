//! Finds the alert that a question is about.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use super::near_misses::is_similar;
use super::question::{Absence, ExplainError, NotRecorded, Question, Sources};
use crate::history::{Dropped, Gap, History, HistoryError, RecordedFiring};
use crate::model::{
    ConfirmationState, Fingerprint, LabelSet, Matcher, Matchers, Timestamp, truncate_for_display,
};

/// How long before the time in question an unreadable push may have carried the alert.
const REJECTION_LOOKBACK: Duration = Duration::from_hours(1);
const SIMILAR_LOOKBACK: Duration = Duration::from_hours(7 * 24);
const MAX_SIMILAR: usize = 3;

/// An alert that matches the question.
#[derive(Debug)]
pub(crate) struct Match {
    pub(crate) labels: LabelSet,
    pub(crate) starts_at: Timestamp,
    urgency: Urgency,
}

impl Match {
    pub(crate) fn is_firing(&self) -> bool {
        self.urgency > Urgency::Resolved
    }
}

/// Of several matches, the most urgent one is explained.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Resolved,
    Firing,
    /// Firing, and not confirmed. Without confirmation: neither notified nor accepted by an Alertmanager.
    Undelivered,
}

/// Returns the labels of the alert to explain, and the other matches, most urgent first.
pub(super) fn find(
    sources: &Sources,
    question: &Question<'_>,
) -> Result<Option<(LabelSet, Vec<Match>)>, HistoryError> {
    if let Some(fingerprint) = question.fingerprint {
        return Ok(by_fingerprint(sources, fingerprint)?.map(|labels| (labels, Vec::new())));
    }
    let mut matches = by_matchers(sources, &question.matchers, question.at)?.into_iter();
    Ok(matches.next().map(|first| (first.labels, matches.collect())))
}

fn by_fingerprint(sources: &Sources, text: &str) -> Result<Option<LabelSet>, HistoryError> {
    let Ok(wanted) = text.parse::<Fingerprint>() else { return Ok(None) };
    let firing = sources.live.alerts.iter().find(|live| live.alert.fingerprint() == wanted);
    let mut found = firing.map(|live| live.alert.labels.clone());
    if let Some(history) = sources.history.as_ref().filter(|_| found.is_none()) {
        history.visit_since(Timestamp::ZERO, |fingerprint, labels| {
            if fingerprint == wanted {
                found = Some(labels.clone());
            }
        })?;
    }
    Ok(found)
}

fn by_matchers(
    sources: &Sources,
    matchers: &Matchers,
    at: Option<Timestamp>,
) -> Result<Vec<Match>, HistoryError> {
    let mut found: HashMap<LabelSet, (Timestamp, Urgency)> = HashMap::new();
    if let Some(history) = &sources.history {
        let mut recorded = history.alerts(matchers, at)?;
        // An alert that began while tocsin was down has arrived only later.
        if let Some(at) = at.filter(|_| recorded.is_empty()) {
            recorded = history.alerts(matchers, None)?;
            // These times are each alert's latest, so one that is later may have an earlier firing.
            let first = recorded.iter().map(|(starts_at, _)| *starts_at).min();
            recorded.retain(|(starts_at, _)| *starts_at <= at || Some(*starts_at) == first);
        }
        found.extend(recorded.into_iter().map(|(at, labels)| (labels, (at, Urgency::Resolved))));
        if let Some(at) = at.filter(|_| found.len() > 1) {
            for labels in history.firing_at(matchers, at)? {
                found.entry(labels).and_modify(|(_, urgency)| *urgency = Urgency::Firing);
            }
        }
    }

    if at.is_none() {
        let delivered = sources.live.known();
        for live in &sources.live.alerts {
            if matchers.passes_filter(&live.alert.labels) {
                let states = sources.confirmations.as_ref().map(|all| all.of(&live.alert.labels));
                let is_delivered = match states.unwrap_or_default() {
                    [] => delivered.contains(&live.id),
                    all => {
                        all.iter().all(|it| matches!(it.state, ConfirmationState::Confirmed { .. }))
                    }
                };
                let urgency = if is_delivered { Urgency::Firing } else { Urgency::Undelivered };
                found.insert(live.alert.labels.clone(), (live.starts_at, urgency));
            }
        }
    }

    let mut matches: Vec<Match> = found
        .into_iter()
        .map(|(labels, (starts_at, urgency))| Match { labels, starts_at, urgency })
        .collect();
    let rank = |found: &Match| Reverse((found.urgency, found.starts_at));
    matches.sort_by(|a, b| rank(a).cmp(&rank(b)).then_with(|| a.labels.compare(&b.labels)));
    Ok(matches)
}

/// Returns the last matching alerts that were dropped or rejected at or after `since`, newest first.
pub(super) fn last_dropped(
    sources: &Sources,
    question: &Question<'_>,
    since: Timestamp,
) -> Result<Vec<Dropped>, HistoryError> {
    // Only the last time is stored, so a repeated drop may have begun before `at`.
    let may_precede =
        |dropped: &Dropped| dropped.times > 1 || question.at.is_none_or(|at| dropped.at <= at);
    if let Some(text) = question.fingerprint {
        let Some((history, wanted)) =
            sources.history.as_ref().zip(text.parse::<Fingerprint>().ok())
        else {
            return Ok(Vec::new());
        };
        let mut dropped =
            history.dropped_where(since, 1, |labels| Fingerprint::of(labels) == wanted)?;
        dropped.retain(may_precede);
        return Ok(dropped);
    }

    let matchers = &question.matchers;
    let recorded = sources.history.as_ref().map(|history| history.dropped(matchers, since));
    let mut dropped = recorded.transpose()?.unwrap_or_default();
    let drops = sources.drops.iter().filter(|drop| dropped.is_empty() && drop.is_for(matchers));
    if let Some(last) = drops.max_by_key(|drop| &drop.at)
        && let Some(at) = Timestamp::parse(&last.at).ok().filter(|at| *at >= since)
    {
        let (labels, by) = (last.labels.clone(), last.by.clone());
        dropped.push(Dropped { labels, by, status: None, at, times: last.count });
    }
    dropped.retain(may_precede);
    Ok(dropped)
}

/// Describes why no stored alert matches.
pub(super) fn absence(
    sources: &Sources,
    question: &Question<'_>,
    gaps: &[Gap],
) -> Result<Absence, ExplainError> {
    if let Some(dropped) = last_dropped(sources, question, Timestamp::ZERO)?.into_iter().next() {
        let has_alertmanagers = sources.rules.forwards();
        return Ok(Absence::Dropped { dropped, fired_until: None, has_alertmanagers });
    }

    let selector = question.fingerprint.map_or_else(|| question.matchers.to_string(), String::from);
    if let Some(labels) = same_name(sources, &question.matchers).filter(|_| question.at.is_none()) {
        return Ok(Absence::OtherLabels { selector, labels: labels.clone(), is_firing: true });
    }

    let Some(history) = &sources.history else { return Ok(Absence::HistoryDisabled { selector }) };
    let at = question.at.unwrap_or(sources.now);
    let gap = gaps.iter().find(|gap| gap.touches(at, at)).cloned();
    if question.at.is_some()
        && gap.is_none()
        && let Some((labels, next)) = first_after(sources, history, question, at)?
    {
        return Ok(Absence::TooEarly { asked: at, labels, arrived: next.accepted_at });
    }

    if gap.is_none()
        && let Some(labels) = nearest_labels(history, question)?
    {
        return Ok(Absence::OtherLabels { selector, labels, is_firing: false });
    }

    let rejected = history.unreadable_push(at - REJECTION_LOOKBACK)?;
    let last_push = sources.last_push_at.filter(|_| question.at.is_none());
    Ok(Absence::NotRecorded(NotRecorded {
        selector,
        asked: question.at,
        gap,
        rejected,
        similar: similar_names(history, &question.matchers, at)?,
        last_push: last_push.map(|last| at.since(last)),
        has_peers: sources.has_peers,
    }))
}

/// Returns the names of recent alerts that resemble the requested name, the closest in length first.
fn similar_names(
    history: &History,
    matchers: &Matchers,
    at: Timestamp,
) -> Result<Vec<String>, HistoryError> {
    let Some(wanted) = name_matcher(matchers) else {
        return Ok(Vec::new());
    };
    let mut names = BTreeSet::new();
    history.visit_since(at - SIMILAR_LOOKBACK, |_, labels| {
        if let Some(name) = labels.get("alertname").filter(|name| !names.contains(*name)) {
            names.insert(name.to_owned());
        }
    })?;
    let mut names: Vec<String> = names
        .into_iter()
        .filter(|name| !wanted.matches_value(name) && is_similar(wanted.value(), name))
        .collect();
    names.sort_by_key(|name| name.len().abs_diff(wanted.value().len()));
    Ok(names.iter().take(MAX_SIMILAR).map(|name| truncate_for_display(name).into_owned()).collect())
}

/// Returns a matching alert that first arrived after `at`, with that firing.
fn first_after(
    sources: &Sources,
    history: &History,
    question: &Question<'_>,
    at: Timestamp,
) -> Result<Option<(LabelSet, RecordedFiring)>, HistoryError> {
    let labels = match question.fingerprint {
        Some(fingerprint) => by_fingerprint(sources, fingerprint)?,
        None => {
            let later = history.alerts(&question.matchers, None)?.into_iter();
            later.min_by_key(|(starts_at, _)| *starts_at).map(|(_, labels)| labels)
        }
    };
    let Some(labels) = labels else { return Ok(None) };
    let next = history.alert_history(&labels, Some(at))?.next_firing;
    Ok(next.map(|firing| (labels, firing)))
}

/// Returns the firing alert with the requested name whose labels come closest.
fn same_name<'a>(sources: &'a Sources, matchers: &Matchers) -> Option<&'a LabelSet> {
    let name = name_matcher(matchers)?;
    let firing = sources.live.alerts.iter().map(|live| &live.alert.labels);
    firing.filter(|labels| name.matches(labels)).max_by_key(|labels| closeness(matchers, labels))
}

/// Like [`same_name`], for the recorded alerts.
fn nearest_labels(
    history: &History,
    question: &Question<'_>,
) -> Result<Option<LabelSet>, HistoryError> {
    let matchers = &question.matchers;
    let Some(name) = name_matcher(matchers).filter(|_| matchers.len() > 1) else { return Ok(None) };
    let named = history.alerts(&Matchers::from(vec![name.clone()]), question.at)?.into_iter();
    let nearest = named.max_by_key(|(starts_at, labels)| (closeness(matchers, labels), *starts_at));
    Ok(nearest.map(|(_, labels)| labels))
}

fn name_matcher(matchers: &Matchers) -> Option<&Matcher> {
    matchers.iter().find(|matcher| matcher.name() == "alertname")
}

/// Counts the matchers whose value is that of some label, or a part of it.
fn closeness(matchers: &Matchers, labels: &LabelSet) -> usize {
    let is_close =
        |matcher: &&Matcher| labels.iter().any(|(_, value)| value.contains(matcher.value()));
    matchers.iter().filter(is_close).count()
}
