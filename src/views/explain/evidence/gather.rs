//! Reads the evidence from the engine's status view and the history.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::lookup::{absence, find, last_dropped};
use super::question::{Absence, ExplainError, Question, Sources, check_receiver};
use super::types::AlertEvidence;
use super::{near_misses, unmatched};
use crate::history::{
    AlertContent, AlertHistory, Dropped, Gap, History, HistoryError, Logs, Missing, Outage,
    RecordedFiring, Scope, StoredFiring,
};
use crate::model::{ConfirmationState, LATE_AFTER, LabelSet, Matchers, UpstreamMute, hash_labels};

/// How long a dropped match is worth a note, even if it came before the firing.
const DROP_LOOKBACK: Duration = Duration::from_hours(24);
/// How many of the other matching alerts get an answer.
const MAX_ANSWERS: usize = 20;
const MAX_VERBOSE_ANSWERS: usize = 100;
const MAX_OUTAGES: u32 = 20;

/// Finds the firing that `question` is about, and collects the evidence. Blocks on I/O.
pub(crate) fn gather(
    sources: &Arc<Sources>,
    question: &Question<'_>,
) -> Result<AlertEvidence, ExplainError> {
    // The history is written in the background, so its newest events may still be queued.
    if let Some(history) = &sources.history {
        history.flush();
    }

    let gaps = read(sources, History::gaps)?;
    let Some((labels, others)) = find(sources, question)? else {
        return Err(absence(sources, question, &gaps)?.into());
    };

    let answered = if question.verbose { MAX_VERBOSE_ANSWERS } else { MAX_ANSWERS };
    let all = others.iter().take(answered).map(|other| &other.labels);
    let all: Vec<&LabelSet> = std::iter::once(&labels).chain(all).collect();
    let mut histories =
        read(sources, |history| history.alert_histories(&all, question.at))?.into_iter();
    let mut found = all.iter().map(|labels| {
        of_alert(sources, question, labels, histories.next().unwrap_or_default(), &gaps)
    });

    let Some(mut evidence) = found.next().transpose()?.flatten() else {
        return Err(absence(sources, question, &gaps)?.into());
    };
    evidence.other_evidence = found.filter_map(Result::transpose).collect::<Result<_, _>>()?;
    evidence.others = others;
    add_details(&mut evidence, question)?;

    let at = question.at.unwrap_or(sources.now);
    let dropped = last_dropped(sources, question, evidence.period().0.min(at - DROP_LOOKBACK))?;
    match (dropped.first(), evidence.times().resolved_at) {
        // The drop is the newer event, so it is the answer.
        (Some(last), Some(end)) if (end..=at).contains(&last.at) => {
            let (dropped, has_alertmanagers) = (last.clone(), sources.rules.forwards());
            Err(Absence::Dropped { dropped, fired_until: Some(end), has_alertmanagers }.into())
        }
        _ => Ok(AlertEvidence { dropped, ..evidence }),
    }
}

/// Runs a query. Without a history, the result is empty.
fn read<T: Default>(
    sources: &Sources,
    query: impl FnOnce(&History) -> Result<T, HistoryError>,
) -> Result<T, HistoryError> {
    sources.history.as_ref().map_or_else(|| Ok(T::default()), query)
}

/// Collects what the record needs. Returns `None` if the alert had not fired by the time in question.
fn of_alert(
    sources: &Arc<Sources>,
    question: &Question<'_>,
    labels: &LabelSet,
    mut past: AlertHistory,
    gaps: &[Gap],
) -> Result<Option<AlertEvidence>, HistoryError> {
    let live_index = reconcile(sources, question, labels, &mut past);
    let (Some(content), false) = (past.alert.take(), past.firings.is_empty()) else {
        return Ok(None);
    };
    let firing = past.firings.remove(0);

    let times = firing.times;
    let since = past.firings.last().map_or_else(|| times.began(), |oldest| oldest.times.began());
    let configs = read(sources, |it| it.configs(since, times.routed_at(), &sources.rules))?;

    let is_last_known = question.at.is_none() && live_index.is_none();
    let stall = gaps.iter().find(|gap| is_last_known && matches!(gap, Gap::Queued(..)));
    let lacks_config = live_index.is_none() && configs.periods.is_empty();
    let missing = match stall {
        _ if sources.history.is_none() => Some(Missing::Disabled),
        Some(gap) => Some(Missing::Gap(gap.clone())),
        None => {
            Missing::find(&times, firing.lacks_start, gaps, configs.first_at, sources.has_peers)
                .or_else(|| lacks_config.then_some(Missing::Configuration))
        }
    };

    // Until the next read, the current states may be those of the previous firing.
    let is_unread = !past.firings.is_empty() && missing.is_none() && past.upstream.is_empty();
    let current = sources.confirmations.as_ref().filter(|_| live_index.is_some() && !is_unread);
    let current = current.map(|all| all.of(labels)).unwrap_or_default();
    let logs = (sources.confirmations.is_some() || !past.upstream.is_empty())
        .then(|| Logs::new(&past.upstream, current, question.receiver));

    Ok(Some(AlertEvidence {
        sources: Arc::clone(sources),
        content,
        firing,
        past,
        live_index,
        receiver: question.receiver.map(String::from),
        configs,
        gaps: gaps.to_vec(),
        missing,
        may_be_outdated: stall.is_some(),
        logs,
        outages: Vec::new(),
        silences: Vec::new(),
        near_misses: Vec::new(),
        statuses: Vec::new(),
        inhibitors: HashMap::new(),
        others: Vec::new(),
        other_evidence: Vec::new(),
        dropped: Vec::new(),
        unauthorized: None,
        unmatched: None,
    }))
}

/// Adds what the engine knows and the history does not: a timeout before the next sweep, or a firing
/// that could not be written. Returns the alert's index in the engine's view, if this firing lasts.
fn reconcile(
    sources: &Sources,
    question: &Question<'_>,
    labels: &LabelSet,
    past: &mut AlertHistory,
) -> Option<usize> {
    let live = &sources.live;
    if past.next_firing.is_some() {
        return None;
    }
    let Some((index, alert)) =
        live.alerts.iter().enumerate().find(|(_, it)| it.alert.labels == *labels)
    else {
        past.firings.first_mut()?.end_as_in(live, labels);
        return None;
    };

    let (pushed_start, starts_at) = (alert.alert.starts_at, alert.starts_at.min(live.at));
    let is_recorded =
        |last: &&mut StoredFiring| last.includes_start(pushed_start) || pushed_start > live.at;
    if let Some(last) = past.firings.first_mut().filter(is_recorded) {
        (last.times.resolved_at, last.times.timed_out) = (None, false);
    } else if question.at.is_none_or(|at| at >= starts_at) {
        past.begin(RecordedFiring { starts_at, accepted_at: starts_at, ..Default::default() });
    } else {
        return None;
    }

    let origin = past.alert.take().unwrap_or_default().origin;
    past.alert = Some(AlertContent { origin, ..AlertContent::of(&alert.alert) });
    Some(index)
}

/// Adds what only the explained alert shows: its events, its notes and an older release's facts.
fn add_details(evidence: &mut AlertEvidence, question: &Question<'_>) -> Result<(), ExplainError> {
    let (sources, labels) = (Arc::clone(&evidence.sources), evidence.labels().clone());
    let (began, end) = evidence.period();
    if let Some(receiver) = question.receiver.filter(|name| !is_known_receiver(evidence, name)) {
        check_receiver(&sources.live, &sources.alertmanager_plans, receiver)?;
    }

    if let Some(table) = sources.live.delivery.as_ref().map(|view| view.silences()) {
        let applied = table.applied_between(&labels, began, end);
        evidence.silences.extend(applied.into_iter().map(|silence| (None, silence)));
        let all = table.iter().map(|(silence, _)| silence);
        near_misses::add(&mut evidence.near_misses, all, &labels, (began, end));
    }

    evidence.outages = outages(evidence)?;
    evidence.unauthorized = unauthorized_push(evidence)?;
    evidence.inhibitors = past_inhibitors(evidence)?;
    add_decoded_facts(evidence)?;

    if question.verbose {
        let firing = match evidence.current() {
            Some(_) => sources.live.alerts.iter().map(|it| it.alert.labels.clone()).collect(),
            None => read(&sources, |history| history.firing_at(&Matchers::default(), end))?,
        };
        evidence.unmatched = Some(unmatched::rules(evidence, &firing));
    }
    Ok(())
}

/// The history may have a receiver that no configuration has any more.
fn is_known_receiver(evidence: &AlertEvidence, name: &str) -> bool {
    let is_configured = evidence.rules().plan().is_some_and(|plan| {
        plan.receiver(name).is_some() || plan.broken_escalations().any(|(it, _)| *it.to == *name)
    });
    is_configured
        || evidence.past.notifications.iter().any(|record| record.receiver == name)
        || evidence.logs.as_ref().is_some_and(|logs| !logs.is_empty())
}

fn outages(evidence: &AlertEvidence) -> Result<Vec<Outage>, HistoryError> {
    let (sources, (began, end)) = (&evidence.sources, evidence.period());
    let mut outages = read(sources, |history| history.outages(began, end, MAX_OUTAGES))?;
    outages.retain(|outage| {
        // An Alertmanager that has left service discovery never recovers.
        let is_gone = outage.until.is_none()
            && outage.since < began
            && sources.live.alertmanagers.iter().all(|url| **url != *outage.url);
        !is_gone && !evidence.is_dropped_for(&outage.url)
    });
    Ok(outages)
}

/// Finds a rejected login that can explain why the firing arrived late, or only as its resolve.
fn unauthorized_push(evidence: &AlertEvidence) -> Result<Option<Dropped>, HistoryError> {
    let RecordedFiring { starts_at, accepted_at, .. } = *evidence.times();
    if !evidence.is_first_seen_resolved() && accepted_at.since(starts_at) <= LATE_AFTER {
        return Ok(None);
    }
    // The history has only one 401 in ten seconds.
    let since = starts_at - Duration::from_secs(10);
    read(&evidence.sources, |history| history.unauthorized_push(since, accepted_at))
}

/// Returns the names of the alerts that inhibited this one at an Alertmanager, by fingerprint.
fn past_inhibitors(evidence: &AlertEvidence) -> Result<HashMap<String, String>, HistoryError> {
    let states = evidence.past.upstream.states.iter();
    let wanted = states.filter_map(|(_, one)| match &one.state {
        ConfirmationState::Muted(UpstreamMute::Inhibition(source)) => Some(source.as_str()),
        _ => None,
    });
    read(&evidence.sources, |history| history.alert_names(wanted, evidence.period().0))
}

/// Decodes the facts of the ended firings for which none were recorded, as the report does.
fn add_decoded_facts(evidence: &mut AlertEvidence) -> Result<(), HistoryError> {
    let (sources, alert) = (&evidence.sources, hash_labels(&evidence.content.labels));
    let Some(paging) = sources.paging.as_ref().filter(|_| sources.live.has_outcomes) else {
        return Ok(());
    };

    let AlertHistory { firings, earlier, .. } = &mut evidence.past;
    let listed = firings
        .iter_mut()
        .filter(|it| !it.times.has_no_length() && earlier.includes(it.times.began()));
    let all = std::iter::once(&mut evidence.firing).chain(listed);
    let lacking =
        Vec::from_iter(all.filter(|it| it.facts.is_none() && it.times.resolved_at.is_some()));
    let since = lacking.iter().map(|it| it.times.began()).min();
    let until = lacking.iter().filter_map(|it| it.times.resolved_at).max();
    let Some((since, until)) = since.zip(until) else { return Ok(()) };

    let scope = Scope { alert: Some(alert), paging: Some(Arc::clone(paging)), ..Scope::default() };
    let activity = read(sources, |it| it.activity(&(since..=until), Duration::MAX, &scope))?;
    let has_local_routes = sources.live.has_both_paths();
    let decoded = activity
        .iter()
        .flat_map(|it| it.paged_firings(paging, &sources.rules, has_local_routes, until));
    let decoded = Vec::from_iter(decoded.filter(|it| it.alert == alert));

    for firing in lacking {
        let begun = decoded.iter().rfind(|it| it.times.began() <= firing.times.began());
        firing.facts = begun.map(|it| Arc::clone(&it.facts));
    }
    Ok(())
}
