//! What is said beside the answer: who is failing, who works on it, what came late.

use std::time::Duration;

use super::evidence::{Evidence, at_alertmanagers, local_events};
use super::text::{fired_for, join_names};
use crate::engine::NotifyStatus;
use crate::history::{AlertEvent, Firing};

/// Prometheus says at once that an alert fires, and repeats it every minute: who hears of it later
/// was away.
const LATE_THRESHOLD: Duration = Duration::from_mins(2);

/// What the fallback notifies need not be the first that people hear.
pub(super) fn forwarded_before(evidence: &Evidence, notified: &AlertEvent) -> Option<String> {
    let was_taken = at_alertmanagers(evidence, "delivered").any(|taken| taken.at < notified.at);
    was_taken.then(|| "One of them had it before, and may have notified earlier.".to_owned())
}

/// Nobody can be notified of what is not known here.
pub(super) fn late(firing: &Firing) -> Option<String> {
    let late = firing.accepted_at.since(firing.starts_at);
    (late > LATE_THRESHOLD).then(|| {
        format!("tocsin heard of it {} after it began.", fired_for(firing, firing.accepted_at))
    })
}

pub(super) fn queued(evidence: &Evidence) -> Option<String> {
    let names = evidence.now.as_ref()?.receivers(|standing| *standing == NotifyStatus::Queued);
    (!names.is_empty()).then(|| {
        format!("A notification to {} still waits for other requests to end.", join_names(&names))
    })
}

/// Somebody works on it. Its group is notified again all the same if something else fires there.
pub(super) fn acknowledged(evidence: &Evidence) -> Option<String> {
    let now = evidence.now.as_ref()?;
    let name = now.acknowledged_by.as_deref()?;
    let is_repeated =
        |standing: &NotifyStatus| matches!(standing, NotifyStatus::Notified { next: Some(_), .. });
    let repeats = if now.receivers(is_repeated).is_empty() { ": there are no repeats" } else { "" };
    Some(format!("{name} works on it{repeats}."))
}

/// Whose last notification failed: receivers, or where others of the same receiver know, their
/// integrations. Also whether that was to say that the alert is resolved.
pub(super) fn failing(evidence: &Evidence) -> Option<(String, bool)> {
    let mut seen: Vec<(&str, &str)> = Vec::new();
    let mut failed: Vec<(String, &AlertEvent)> = Vec::new();
    for event in local_events(evidence) {
        let who = (&*event.to, &*event.integration);
        if seen.contains(&who) {
            continue;
        }
        seen.push(who);
        if event.outcome == "failed" {
            let knows = |other: &AlertEvent| {
                other.to == event.to
                    && other.integration != event.integration
                    && other.outcome == "notified"
            };
            let others_know = local_events(evidence).any(knows);
            let name = if others_know { format!("{}/{}", who.0, who.1) } else { who.0.to_owned() };
            failed.push((name, event));
        }
    }
    failed.dedup_by(|(one, _), (other, _)| one == other);
    let names: Vec<&str> = failed.iter().map(|(name, _)| name.as_str()).collect();
    let (_, first) = failed.first()?;
    let is_over = failed.iter().all(|(_, event)| !event.firing);
    let fails = |standing: &NotifyStatus| matches!(standing, NotifyStatus::Failed { .. });
    let goes_on = evidence.now.as_ref().is_some_and(|now| !now.receivers(fails).is_empty());
    let what = match names.len() {
        _ if is_over => format!("could not be notified that it is resolved: {}", first.reason),
        _ if !goes_on => "could not be notified".to_owned(),
        1 => "is failing".to_owned(),
        _ => "are failing".to_owned(),
    };
    Some((format!("{} {what}.", join_names(&names)), is_over))
}

/// Which of its receivers failed at a past time. A group waits for its notification before it makes
/// the next.
pub(super) fn failing_then(evidence: &Evidence) -> Option<String> {
    let names = evidence.receivers.iter().map(|name| &**name);
    let names: Vec<&str> =
        names.filter(|name| evidence.failing.iter().any(|failing| failing == name)).collect();
    (!names.is_empty()).then(|| {
        format!("Other notifications to {} were failing at that time.", join_names(&names))
    })
}
