//! Reads the evidence from the engine's status view and the history.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::confirmation::Confirmations;
use super::current::CurrentState;
use super::episode::{reconcile, take_earlier};
use super::following::Following;
use super::lookup::{absence, during_downtime, find, last_dropped};
use super::near_misses;
use super::question::{Absence, ExplainError, Question, Sources, check_receiver};
use super::routing::Routing;
use super::types::{AlertEvidence, Alertmanagers, Configurations, Missing};
use crate::engine::DecisionReason;
use crate::engine::{Plan, Root};
use crate::history::{
    AlertContent, AlertHistory, ConfigHistory, Dropped, Gap, History, HistoryError,
    NotificationRecord, RecordedFiring, Scope,
};
use crate::model::{
    Alert, ConfirmationState, FiringFacts, LATE_AFTER, LabelSet, Matchers, PagesMissed, Silence,
    Timestamp, UpstreamMute, hash_labels, truncate_for_display,
};

/// Clients may round `startsAt` down to whole seconds.
const START_TOLERANCE: Duration = Duration::from_secs(1);
/// How long a dropped match is worth a note, even if it came before the firing.
const DROP_LOOKBACK: Duration = Duration::from_hours(24);
/// How many of the other matching alerts get a verdict.
const MAX_VERDICTS: usize = 20;
const MAX_VERBOSE_VERDICTS: usize = 100;
const MAX_OUTAGES: u32 = 20;

/// Finds the alert that `question` is about, and collects the evidence. Blocks on I/O.
pub(crate) fn gather(
    sources: &Sources,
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

    // The history learns of a timeout only at the next sweep.
    let has_timed_out =
        |at| sources.live.timed_out.iter().any(|it| it.labels == labels && it.ends_at <= at);
    let question =
        &Question { at: question.at.filter(|at| !has_timed_out(*at)), ..question.clone() };

    let judged = if question.verbose { MAX_VERBOSE_VERDICTS } else { MAX_VERDICTS };
    let all = others.iter().take(judged).map(|other| &other.labels);
    let all: Vec<&LabelSet> = std::iter::once(&labels).chain(all).collect();
    let mut histories =
        read(sources, |history| history.alert_histories(&all, question.at))?.into_iter();
    let mut found = all.iter().map(|labels| {
        let past = histories.next().unwrap_or_default();
        of_all_roots(sources, question, labels, past, &gaps)
    });

    let Some(mut evidence) = found.next().transpose()?.flatten() else {
        return Err(absence(sources, question, &gaps)?.into());
    };
    if let Some(next) = evidence.past.next_firing
        && let Some(absence) = during_downtime(sources, &gaps, next, evidence.at)
    {
        return Err(absence.into());
    }

    evidence.other_evidence = found.filter_map(Result::transpose).collect::<Result<_, _>>()?;
    evidence.others = others;
    let silences = sources.live.delivery.iter().flat_map(|view| view.silences().iter());
    let period = (evidence.began, evidence.ended().unwrap_or(evidence.at));
    near_misses::add(&mut evidence.near_misses, silences.map(|(one, _)| one), &labels, period);
    let overdue = sources.overdue_jobs.iter().find(|(_, matchers)| matchers.matches(&labels));
    evidence.overdue_job = overdue.filter(|_| question.at.is_none()).map(|(name, _)| name.clone());
    evidence.unauthorized = unauthorized_push(sources, &evidence)?;
    evidence.backup_trigger = backup_trigger(sources, &evidence)?;
    evidence.alertmanagers.inhibitors = past_inhibitors(sources, &evidence)?;
    if evidence.facts.is_none() {
        evidence.facts = older_facts(sources, &evidence)?;
    }

    if question.verbose {
        let firing = possible_inhibitors(sources, &evidence)?;
        let is_recorded = evidence.config.is_recorded;
        let unmatched = is_recorded.then(|| evidence.config.routing.unmatched(&labels, &firing));
        let local =
            evidence.local.iter().flat_map(|it| it.config.routing.unmatched(&labels, &firing));
        evidence.unmatched = Some(unmatched.into_iter().flatten().chain(local).collect());
    }

    let dropped = last_dropped(sources, question, evidence.began.min(evidence.at - DROP_LOOKBACK))?;
    match (dropped.first(), evidence.ended()) {
        // The drop is the newer event, so it is the answer.
        (Some(last), Some(end)) if (end..=evidence.at).contains(&last.at) => {
            let (dropped, has_alertmanagers) = (last.clone(), sources.rules.forwards());
            Err(Absence::Dropped { dropped, fired_until: Some(end), has_alertmanagers }.into())
        }
        _ => Ok(AlertEvidence { dropped, ..evidence }),
    }
}

/// Gathers the evidence about each root as if it were alone, so that no view takes a local notification
/// for the backup's page. A question about a local receiver gets only that root.
fn of_all_roots(
    sources: &Sources,
    question: &Question<'_>,
    labels: &LabelSet,
    past: AlertHistory,
    gaps: &[Gap],
) -> Result<Option<AlertEvidence>, ExplainError> {
    let of = |root, past| of_alert(sources, question, root, labels, past, gaps);
    let Some(mut first) = of(Root::First, past.clone())? else { return Ok(None) };
    let plan = first.config.routing.rules.plan().filter(|plan| plan.has_second_root()).cloned();
    // `PagesMissed` goes only to the backup.
    let plan = plan.filter(|_| PagesMissed::of(labels).is_none());
    let Some(plan) = plan else { return narrow(first, sources, question).map(Some) };
    let Some(mut local) = of(Root::Second, past)? else { return Ok(None) };

    keep_root(&mut first, &plan, Root::First);
    keep_root(&mut local, &plan, Root::Second);
    local.facts = None;
    let evidence = match question.receiver {
        None => AlertEvidence { local: Some(Box::new(narrow(local, sources, question)?)), ..first },
        Some(name)
            if local.config.routing.leads_to(name) && !first.config.routing.leads_to(name) =>
        {
            local
        }
        Some(_) => first,
    };
    narrow(evidence, sources, question).map(Some)
}

/// Removes the notifications and decisions of the other root.
fn keep_root(evidence: &mut AlertEvidence, plan: &Plan, root: Root) {
    let root_of = |record: &NotificationRecord| match &record.escalation {
        _ if record.backup => Root::First,
        Some(rule) => plan.root_of_receiver(&rule.from),
        None => plan.root_of_receiver(&record.receiver),
    };
    evidence.past.notifications.retain(|record| root_of(record) == root);
    evidence.earlier.retain(|record| root_of(record) == root);

    // A decision has only the hash of its receiver's name.
    let receivers = &plan.definition().receivers;
    evidence.past.decisions.retain(|decision| {
        let receiver = receivers.iter().find(|it| decision.is_for(&it.name));
        receiver.map_or(Root::First, |it| plan.root_of_receiver(&it.name)) == root
    });
}

/// Removes the evidence about Alertmanagers that do not get the alert, and about other receivers.
/// Then adds the current states at the Alertmanagers.
fn narrow(
    mut evidence: AlertEvidence,
    sources: &Sources,
    question: &Question<'_>,
) -> Result<AlertEvidence, ExplainError> {
    let mut errors = std::mem::take(&mut evidence.alertmanagers.errors);
    errors.retain(|url, _| !evidence.is_dropped_for(url));
    evidence.alertmanagers.errors = errors;

    let end = evidence.ended().unwrap_or(evidence.at);
    let mut outages = read(sources, |history| history.outages(evidence.began, end, MAX_OUTAGES))?;
    outages.retain_mut(|outage| {
        outage.until = outage.until.filter(|until| *until <= evidence.at);
        // An Alertmanager that has left service discovery never recovers.
        let is_gone = outage.until.is_none()
            && outage.since < evidence.began
            && sources.live.alertmanagers.iter().all(|url| **url != *outage.url);
        !is_gone && !evidence.is_dropped_for(&outage.url)
    });
    evidence.alertmanagers.outages = outages;

    if let Some(receiver) = question.receiver {
        restrict_to(&mut evidence, sources, receiver)?;
    }

    let states = sources.confirmations.as_ref().map(|all| all.of(evidence.labels()).to_vec());
    evidence.add_confirmations(states);
    if question.at.is_none() {
        evidence.confirmations.read_at = sources.logs_read_at;
    }
    Ok(evidence)
}

/// Returns the name of the `--delivery.fallback-on` alert that strands this one, or made it page.
fn backup_trigger(
    sources: &Sources,
    evidence: &AlertEvidence,
) -> Result<Option<String>, HistoryError> {
    let name = |name: &str| truncate_for_display(name).into_owned();
    if let Some(trigger) = evidence.is_stranded().then(|| sources.live.backup_trigger()).flatten() {
        return Ok(Some(name(trigger.name())));
    }
    let mut decisions = evidence.past.decisions.iter();
    let forced = decisions.find(|decision| decision.reason == DecisionReason::FallbackOn);
    let Some((forced, plan)) = forced.zip(evidence.config.routing.rules.plan()) else {
        return Ok(None);
    };
    let firing = read(sources, |history| history.firing_at(&Matchers::default(), forced.at))?;
    let trigger = firing.iter().find(|labels| plan.is_backup_trigger(labels));
    Ok(trigger.and_then(|labels| labels.get("alertname")).map(name))
}

/// Returns the names of the alerts that inhibited this one at an Alertmanager, by fingerprint.
fn past_inhibitors(
    sources: &Sources,
    evidence: &AlertEvidence,
) -> Result<HashMap<String, String>, HistoryError> {
    let states = evidence.past.upstream.states.iter();
    let wanted = states.filter_map(|(_, one)| match &one.state {
        ConfirmationState::Muted(UpstreamMute::Inhibition(source)) => Some(source.as_str()),
        _ => None,
    });
    read(sources, |history| history.alert_names(wanted, evidence.began))
}

/// Decodes the facts of an ended firing for which none were recorded, as the report does.
fn older_facts(
    sources: &Sources,
    evidence: &AlertEvidence,
) -> Result<Option<Arc<FiringFacts>>, HistoryError> {
    let paging = sources.paging.as_ref().filter(|_| sources.live.has_outcomes);
    let (Some(paging), Some(end)) = (paging, evidence.ended()) else { return Ok(None) };
    let alert = hash_labels(evidence.labels());
    let scope = Scope { alert: Some(alert), paging: Some(Arc::clone(paging)), ..Scope::default() };
    let activity =
        read(sources, |history| history.activity(&(evidence.began..=end), Duration::MAX, &scope))?;
    let has_local_routes = sources.live.has_both_paths();
    let firings = activity
        .iter()
        .flat_map(|it| it.paged_firings(paging, &sources.rules, has_local_routes, end));
    let begun = firings.filter(|it| it.alert == alert && it.times.began() <= evidence.began);
    Ok(begun.last().map(|firing| firing.facts))
}

/// Runs a query. Without a history, the result is empty.
fn read<T: Default>(
    sources: &Sources,
    query: impl FnOnce(&History) -> Result<T, HistoryError>,
) -> Result<T, HistoryError> {
    sources.history.as_ref().map_or_else(|| Ok(T::default()), query)
}

/// Finds a rejected login that can explain why the firing arrived late, or only as its resolve.
fn unauthorized_push(
    sources: &Sources,
    evidence: &AlertEvidence,
) -> Result<Option<Dropped>, HistoryError> {
    let is_late = |it: &&RecordedFiring| {
        evidence.is_first_seen_resolved() || it.accepted_at.since(it.starts_at) > LATE_AFTER
    };
    let Some(firing) = evidence.firing().filter(is_late) else { return Ok(None) };
    // The history has only one 401 in ten seconds.
    let since = firing.starts_at - Duration::from_secs(10);
    read(sources, |history| history.unauthorized_push(since, firing.accepted_at))
}

/// Returns `None` if the alert had not arrived at the time in question.
fn of_alert(
    sources: &Sources,
    question: &Question<'_>,
    root: Root,
    labels: &LabelSet,
    mut past: AlertHistory,
    gaps: &[Gap],
) -> Result<Option<AlertEvidence>, HistoryError> {
    let live = &sources.live;
    let at = question.at.unwrap_or(sources.now);
    let (mut current, mut facts) = (None, None);
    if question.at.is_none() {
        let alert = live.alerts.iter().find(|live| live.alert.labels == *labels);
        current = alert
            .map(|alert| CurrentState::of(live, &sources.rules, root, alert, question.receiver));
        facts = alert.and_then(|alert| alert.facts.clone());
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
    // The alert's last firing may be delivered after its end.
    let is_present = question.at.is_none() || (ended.is_some() && past.next_firing.is_none());
    let gaps = gaps.iter().filter(|gap| gap.touches(began, end) || gap.touches(at, at));

    Ok(Some(AlertEvidence {
        at,
        began,
        facts: facts.or_else(|| past.facts.get(&past.firings.first()?.starts_at).cloned()),
        earlier: take_earlier(&mut past),
        silences: silences(sources, labels, began, end),
        missing: Missing {
            is_history_disabled: sources.history.is_none(),
            gaps: gaps.cloned().collect(),
            predates_history: predates_history(&past, began, configs.first_at),
            has_peers: sources.has_peers,
            has_failed_peers: sources.has_failed_peers,
        },
        config: configurations(sources, root, labels, &configs, current.is_some()),
        alertmanagers: alertmanagers(sources, is_present, labels),
        confirmations: Confirmations::recorded(&past)
            .with_routes(&sources.alertmanager_plans, labels),
        following: Following::of(sources.paging.as_deref(), labels),
        is_resolve_held: question.at.is_none()
            && live.held.iter().any(|held| held.labels == *labels),
        disagreement: (live.disagreements.iter())
            .rfind(|found| question.at.is_none() && found.labels == *labels)
            .cloned(),
        overdue_job: None,
        backup_trigger: None,
        near_misses: Vec::new(),
        other_evidence: Vec::new(),
        content,
        current,
        past,
        receiver: None,
        to_others: Vec::new(),
        local: None,
        others: Vec::new(),
        dropped: Vec::new(),
        unauthorized: None,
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

fn alertmanagers(sources: &Sources, is_present: bool, labels: &LabelSet) -> Alertmanagers {
    let is_this = |it: &&(Arc<Alert>, Arc<str>)| is_present && it.0.labels == *labels;
    let kept = sources.live.late_events.iter().chain(&sources.live.pending_late).filter(is_this);
    let errors = is_present.then(|| sources.forwarding_errors.clone());
    Alertmanagers {
        discovered: sources.live.alertmanagers.clone(),
        are_missing: sources.lacks_alertmanagers,
        dropped_by: sources.targets_dropped_by.clone(),
        discovery_errors: sources.discovery_errors.clone(),
        errors: errors.unwrap_or_default(),
        holding_resolves: if is_present {
            sources.live.holding_resolves.clone()
        } else {
            Vec::new()
        },
        kept_for: kept.map(|(_, url)| Arc::clone(url)).collect(),
        is_late: sources.live.pending_late.iter().any(|it| is_this(&it)),
        ..Alertmanagers::default()
    }
}

/// Returns the earliest time at which a notification was possible.
fn began(past: &AlertHistory, current: Option<&CurrentState>, at: Timestamp) -> Timestamp {
    let recorded = past.firings.first().map(RecordedFiring::began);
    let starts = recorded.into_iter().chain(current.map(|current| current.starts_at));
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
    root: Root,
    labels: &LabelSet,
    configs: &ConfigHistory,
    is_firing_now: bool,
) -> Configurations {
    let running = Routing::of(&sources.rules, root, labels);
    let periods =
        configs.periods.iter().map(|(since, rules)| (*since, Routing::of(rules, root, labels)));
    let past = if is_firing_now { None } else { configs.periods.first() };
    let receivers = running.receivers();
    let routing = past.map_or(running, |(_, rules)| Routing::of(rules, root, labels));
    let rerouted = configs.last_at.filter(|_| receivers != routing.receivers());
    Configurations {
        routing,
        is_recorded: is_firing_now || past.is_some(),
        periods: periods.collect(),
        rerouted: rerouted.map(|at| (at, receivers)),
        has_failed_reload: sources.has_failed_reload,
    }
}

/// Removes the evidence about other receivers.
fn restrict_to(
    evidence: &mut AlertEvidence,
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
        check_receiver(&sources.live, &sources.alertmanager_plans, receiver)?;
    }
    Ok(())
}

/// Returns the alerts that were firing at the same time.
fn possible_inhibitors(
    sources: &Sources,
    evidence: &AlertEvidence,
) -> Result<Vec<LabelSet>, HistoryError> {
    if evidence.current.is_some() {
        return Ok(sources.live.alerts.iter().map(|live| live.alert.labels.clone()).collect());
    }
    let at = evidence.ended().unwrap_or(evidence.at);
    read(sources, |history| history.firing_at(&Matchers::default(), at))
}
