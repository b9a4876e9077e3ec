//! Reads the evidence from the engine's status view and the history.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::confirmation::Confirmations;
use super::current::CurrentState;
use super::episode::{reconcile, take_earlier};
use super::lookup::{absence, find, last_dropped};
use super::question::{Absence, ExplainError, Question, Sources, check_receiver};
use super::routing::Routing;
use super::types::{Alertmanagers, Configurations, Evidence, Missing};
use crate::history::{
    AlertContent, AlertHistory, ConfigHistory, Firing, Gap, History, HistoryError,
};
use crate::model::{LabelSet, Matchers, Silence, Timestamp};

/// Clients may round `startsAt` down to whole seconds.
const START_TOLERANCE: Duration = Duration::from_secs(1);

/// Finds the alert that `question` is about, and collects the evidence. Blocks on I/O.
pub(crate) fn gather(sources: &Sources, question: &Question<'_>) -> Result<Evidence, ExplainError> {
    if let Some(history) = &sources.history {
        history.flush();
    }
    let gaps = read(sources, History::gaps)?;
    let Some((labels, others)) = find(sources, question)? else {
        return Err(absence(sources, question, &gaps)?.into());
    };
    let Some(mut evidence) = of_alert(sources, question, &labels, &gaps)? else {
        return Err(absence(sources, question, &gaps)?.into());
    };
    evidence.others = others;
    let mut errors = std::mem::take(&mut evidence.alertmanagers.errors);
    errors.retain(|url, _| !evidence.is_dropped_for(url));
    evidence.alertmanagers.errors = errors;
    if let Some(receiver) = question.receiver {
        restrict_to(&mut evidence, sources, receiver)?;
    }
    if question.verbose {
        let firing = possible_inhibitors(sources, &evidence)?;
        let is_recorded = evidence.config.is_recorded;
        let unmatched = is_recorded.then(|| evidence.config.routing.unmatched(&labels, &firing));
        evidence.unmatched = Some(unmatched.unwrap_or_default());
    }
    match (last_dropped(sources, question, evidence.began)?, evidence.ended()) {
        // The drop is the newer event, so it is the answer.
        (Some(dropped), Some(end)) if (end..=evidence.at).contains(&dropped.at) => {
            let has_alertmanagers = sources.rules.forwards();
            Err(Absence::Dropped { dropped, fired_until: Some(end), has_alertmanagers }.into())
        }
        (dropped, _) => Ok(Evidence { dropped, ..evidence }),
    }
}

/// Runs a query. Without a history, the result is empty.
fn read<T: Default>(
    sources: &Sources,
    query: impl FnOnce(&History) -> Result<T, HistoryError>,
) -> Result<T, HistoryError> {
    sources.history.as_ref().map_or_else(|| Ok(T::default()), query)
}

/// Returns `None` if the alert had not arrived at the time in question.
fn of_alert(
    sources: &Sources,
    question: &Question<'_>,
    labels: &LabelSet,
    gaps: &[Gap],
) -> Result<Option<Evidence>, HistoryError> {
    let live = &sources.live;
    let at = question.at.unwrap_or(sources.now);
    let mut past = read(sources, |history| history.alert_history(labels, question.at))?;
    let mut current = None;
    if question.at.is_none() {
        let alert = live.alerts.iter().find(|live| live.alert.labels == *labels);
        current =
            alert.map(|alert| CurrentState::of(live, &sources.rules, alert, question.receiver));
        reconcile(live, labels, current.as_mut(), &mut past);
    }
    let content = match (&current, past.alert.take()) {
        (Some(current), recorded) => AlertContent {
            origin: recorded.unwrap_or_default().origin,
            ..AlertContent::of(&current.alert)
        },
        (None, Some(recorded)) => recorded,
        (None, None) => return Ok(None),
    };
    let began = began(&past, current.as_ref(), at);
    let ended = past.firings.first().and_then(|firing| firing.resolved_at);
    let end = ended.filter(|_| current.is_none()).unwrap_or(at);
    // An alert can arrive after its end. It is then routed on arrival.
    let routed_at = past.firings.first().map_or(end, |firing| end.max(firing.accepted_at));
    let configs = read(sources, |history| history.configs(began, routed_at, &sources.rules))?;
    let gaps = gaps.iter().filter(|gap| gap.touches(began, end) || gap.touches(at, at));
    Ok(Some(Evidence {
        at,
        began,
        earlier: take_earlier(&mut past),
        silences: silences(sources, labels, began, end),
        missing: Missing {
            is_history_disabled: sources.history.is_none(),
            gaps: gaps.cloned().collect(),
            predates_history: predates_history(&past, began, configs.first_at),
            has_peers: sources.has_peers,
        },
        config: configurations(sources, labels, &configs, current.is_some()),
        alertmanagers: alertmanagers(sources, question),
        confirmations: Confirmations::recorded(&past),
        is_resolve_held: question.at.is_none()
            && live.held.iter().any(|held| held.labels == *labels),
        retrying: match current {
            None if past.notifications.is_empty() => {
                read(sources, |history| history.retrying(end))?
            }
            _ => Vec::new(),
        },
        content,
        current,
        past,
        receiver: None,
        to_others: Vec::new(),
        others: Vec::new(),
        dropped: None,
        unmatched: None,
    }))
}

/// Returns true if the alert was firing before the history began at `first`, as after an
/// installation or the loss of the data directory.
fn predates_history(past: &AlertHistory, began: Timestamp, first: Option<Timestamp>) -> bool {
    if past.lacks_start {
        return first.is_none_or(|first| began < first);
    }
    // A migrated history is older than its first recorded configuration.
    let arrived = past.firings.first().map(|firing| firing.accepted_at);
    first.is_some_and(|first| began + START_TOLERANCE < first && Some(first) <= arrived)
}

fn alertmanagers(sources: &Sources, question: &Question<'_>) -> Alertmanagers {
    let errors = question.at.is_none().then(|| sources.forwarding_errors.clone());
    Alertmanagers {
        discovered: sources.live.alertmanagers.clone(),
        are_missing: sources.lacks_alertmanagers,
        dropped_by: sources.targets_dropped_by.clone(),
        errors: errors.unwrap_or_default(),
        statuses: Vec::new(),
        inhibitors: HashMap::new(),
    }
}

/// Returns the earliest time at which a notification was possible.
fn began(past: &AlertHistory, current: Option<&CurrentState>, at: Timestamp) -> Timestamp {
    let recorded = past.firings.first().map(Firing::began);
    let starts = recorded.into_iter().chain(current.map(|current| current.alert.starts_at));
    starts.fold(at, Timestamp::min)
}

fn silences(
    sources: &Sources,
    labels: &LabelSet,
    since: Timestamp,
    until: Timestamp,
) -> Vec<Arc<Silence>> {
    let delivery = sources.live.delivery.iter();
    let mut silences: Vec<_> =
        delivery.flat_map(|view| view.silences().applied_between(labels, since, until)).collect();
    silences.sort_by_key(|silence| silence.starts_at);
    silences
}

fn configurations(
    sources: &Sources,
    labels: &LabelSet,
    configs: &ConfigHistory,
    is_firing_now: bool,
) -> Configurations {
    let running = Routing::of(&sources.rules, labels);
    let periods = configs.periods.iter().map(|(since, rules)| (*since, Routing::of(rules, labels)));
    let periods = periods.collect();
    let Some((_, rules)) = configs.periods.first().filter(|_| !is_firing_now) else {
        return Configurations {
            routing: running,
            is_recorded: is_firing_now,
            periods,
            rerouted: None,
            has_failed_reload: sources.has_failed_reload,
        };
    };
    let routing = Routing::of(rules, labels);
    let receivers = running.receivers();
    let rerouted = configs.last_at.filter(|_| receivers != routing.receivers());
    Configurations {
        routing,
        is_recorded: true,
        periods,
        rerouted: rerouted.map(|at| (at, receivers)),
        has_failed_reload: sources.has_failed_reload,
    }
}

/// Removes the evidence about other receivers.
fn restrict_to(
    evidence: &mut Evidence,
    sources: &Sources,
    receiver: &str,
) -> Result<(), ExplainError> {
    evidence.receiver = Some(receiver.to_owned());
    let records = std::mem::take(&mut evidence.past.notifications).into_iter();
    (evidence.past.notifications, evidence.to_others) =
        records.partition(|record| record.receiver == receiver);
    evidence.earlier.retain(|record| record.receiver == receiver);
    evidence.confirmations.restrict_to(receiver);
    let routing = &mut evidence.config.routing;
    if routing.routes.iter().any(|route| *route.options.receiver == *receiver) {
        routing.routes.retain(|route| *route.options.receiver == *receiver);
    } else if evidence.past.notifications.is_empty()
        && evidence.confirmations.is_empty()
        && routing.rules.plan().is_none_or(|plan| plan.receiver(receiver).is_none())
        && routing.disabled_escalations().iter().all(|rule| *rule.to != *receiver)
    {
        check_receiver(&sources.live, receiver)?;
    }
    Ok(())
}

/// Returns the alerts that were firing at the same time.
fn possible_inhibitors(
    sources: &Sources,
    evidence: &Evidence,
) -> Result<Vec<LabelSet>, HistoryError> {
    if evidence.current.is_some() {
        return Ok(sources.live.alerts.iter().map(|live| live.alert.labels.clone()).collect());
    }
    let at = evidence.ended().unwrap_or(evidence.at);
    read(sources, |history| history.firing_at(&Matchers::default(), at))
}
