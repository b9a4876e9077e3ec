//! Builds the response of `GET /api/v1/compare`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::classify::Class;
use super::trial::{self, Finding, Unrendered};
use crate::history::{History, HistoryError, Zone};
use crate::model::{Fingerprint, LabelSet, Timestamp, Unreceived};
use crate::views::explain::response::{Explanation, PathKind};
use crate::views::explain::{ExplainError, Question, Sources, gather, render};

/// How many of the newest differences, and how many errors, are listed.
const MAX_LISTED: usize = 1000;
/// The time for explaining differences. The older ones then have no reason.
const EXPLAIN_BUDGET: Duration = Duration::from_secs(5);

/// Compares the firings from `since`. `margin` is `--delivery.fallback-after`. Blocks on I/O.
pub(crate) fn report(
    sources: &Arc<Sources>,
    history: &History,
    mut unreceived: Vec<Unreceived>,
    since: Timestamp,
    margin: Duration,
    zone: &Zone,
) -> Result<Value, HistoryError> {
    history.flush();
    let gaps = history.gaps()?;
    let period = history.shadow_period(since, sources.now)?.ok_or(HistoryError::TooLarge)?;
    let causes = trial::causes(&period);
    let deadline = |labels: &LabelSet| longest_wait(sources, labels) + margin;
    let findings = trial::findings(&period, &causes, &gaps, &(since..sources.now), deadline);
    let unrendered = trial::unrendered(&period);

    unreceived.retain(|notification| notification.at >= since);
    // The shadow can vouch only for the alerts that it gets.
    let verdict = match verdict(&findings, &unrendered) {
        "same" if !unreceived.is_empty() => "unknown",
        verdict => verdict,
    };

    let count = |class| findings.iter().filter(|finding| finding.class == class).count();
    let explain_until = Instant::now() + EXPLAIN_BUDGET;
    let differences = findings.iter().rev().filter(|finding| is_difference(finding));
    let differences = differences.take(MAX_LISTED).map(|finding| {
        let reason = match finding.class {
            Class::OnlyAlertmanager if Instant::now() < explain_until => {
                explain(sources, finding, zone)?
            }
            _ => finding.upstream.clone(),
        };
        Ok(difference(finding, reason.as_deref()))
    });
    let differences = differences.collect::<Result<Vec<_>, HistoryError>>()?;
    let mut unknown = findings.iter().rev().filter(|finding| finding.class == Class::Unknown);
    Ok(json!({
        "since": since.max(period.started_at).to_rfc3339_millis(),
        "verdict": verdict,
        "counts": {
            "both": count(Class::Both),
            "onlyAlertmanager": count(Class::OnlyAlertmanager),
            "onlyTocsin": count(Class::OnlyTocsin),
            "timing": count(Class::Timing),
            "unknown": count(Class::Unknown),
            "alreadyFiring": count(Class::AlreadyFiring),
        },
        "unknownReason": unknown.find_map(|finding| finding.upstream.as_ref()),
        "differences": differences,
        "unrendered": unrendered.iter().take(MAX_LISTED).map(render_error).collect::<Vec<_>>(),
        "unreceived": unreceived.iter().map(unreceived_json).collect::<Vec<_>>(),
    }))
}

/// Agreement needs more evidence for it than is missing.
pub(super) fn verdict(findings: &[Finding<'_>], unrendered: &[Unrendered<'_>]) -> &'static str {
    let count = |class| findings.iter().filter(|finding| finding.class == class).count();
    if findings.iter().any(is_difference) || !unrendered.is_empty() {
        "different"
    } else if count(Class::Both) > count(Class::Unknown) {
        "same"
    } else {
        "unknown"
    }
}

fn is_difference(finding: &Finding<'_>) -> bool {
    matches!(finding.class, Class::OnlyAlertmanager | Class::OnlyTocsin)
}

/// The longest that the shadow's routes can delay an alert's first notification.
fn longest_wait(sources: &Sources, labels: &LabelSet) -> Duration {
    let Some(plan) = sources.rules.plan() else { return Duration::ZERO };
    let routes =
        plan.routes.matching(labels).into_iter().filter_map(|route| plan.routes.get(route));
    let waits = routes.map(|route| {
        route.options.group_wait + route.options.group_wait.max(route.options.group_interval)
    });
    waits.max().unwrap_or_default()
}

/// Why the shadow would not have notified, according to `explain`.
fn explain(
    sources: &Arc<Sources>,
    finding: &Finding<'_>,
    zone: &Zone,
) -> Result<Option<String>, HistoryError> {
    let fingerprint = Fingerprint::of(finding.labels).to_string();
    // The alert can fire again at the moment of its end.
    let at = finding.firing.resolved_at.map(|end| end - Duration::from_millis(1));
    for receiver in [Some(finding.target.0), None] {
        let question =
            Question { fingerprint: Some(&fingerprint), at, receiver, ..Question::default() };
        match gather(sources, &question) {
            Ok(evidence) => {
                let Explanation { receivers, paths, .. } = render(&evidence, zone);
                if receivers.iter().all(|name| name != finding.target.0) {
                    return Ok(Some(format!("tocsin routes it to {}", receivers.join(", "))));
                }
                let own = paths.into_iter().find(|path| path.kind == PathKind::Local);
                return Ok(own.map(|path| path.text));
            }
            Err(ExplainError::History(error)) => return Err(error),
            Err(ExplainError::UnknownReceiver(_) | ExplainError::Absent(_)) => {}
        }
    }
    Ok(None)
}

fn difference(finding: &Finding<'_>, reason: Option<&str>) -> Value {
    json!({
        "only": if finding.class == Class::OnlyTocsin { "tocsin" } else { "alertmanager" },
        "fingerprint": Fingerprint::of(finding.labels),
        "labels": finding.labels,
        "startsAt": finding.firing.began().to_rfc3339_millis(),
        "endsAt": finding.firing.resolved_at.map(Timestamp::to_rfc3339_millis),
        "receiver": finding.target.0,
        "integration": finding.target.1,
        "reason": reason,
    })
}

fn unreceived_json(Unreceived { key, at, alerts }: &Unreceived) -> Value {
    json!({
        "receiver": key.integration.receiver,
        "integration": key.integration.short_name(),
        "groupKey": key.group_key,
        "alerts": alerts,
        "lastAt": at.to_rfc3339_millis(),
    })
}

fn render_error(unrendered: &Unrendered<'_>) -> Value {
    json!({
        "receiver": unrendered.target.0,
        "integration": unrendered.target.1,
        "error": unrendered.error,
        "labels": unrendered.labels,
        "lastAt": unrendered.at.to_rfc3339_millis(),
    })
}
