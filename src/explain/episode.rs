//! An alert fires many times. What is said of one of them must not come from another.

use super::current::CurrentState;
use crate::engine::{NotifyStatus, StatusView};
use crate::history::{AlertEvent, Firing};
use crate::model::LabelSet;

/// The history hears later than the engine that an alert fires, or is over; much later while it
/// cannot be written.
pub(super) fn catch_up(
    live: &StatusView,
    labels: &LabelSet,
    now: Option<&mut CurrentState>,
    firings: &mut Vec<Firing>,
    events: &mut Vec<AlertEvent>,
) {
    let Some(last) = firings.first_mut() else { return };
    let Some(now) = now else {
        if last.resolved_at.is_none() {
            let timed_out = live.timed_out.iter().find(|alert| alert.labels == *labels);
            last.timed_out = timed_out.is_some();
            last.resolved_at = Some(timed_out.map_or(live.at, |alert| alert.ends_at));
        }
        return;
    };
    let starts_at = now.alert.starts_at;
    // Who sends only an `endsAt` has that as `startsAt`, a later one with each repeat.
    if last.starts_at.unix_millis() < starts_at.unix_millis() && starts_at <= live.at {
        last.resolved_at.get_or_insert(starts_at);
        firings.insert(0, Firing { starts_at, accepted_at: starts_at, ..Firing::default() });
        events.clear();
    }
    // The engine takes a peer's early notification for one of this firing. It was not, if the one
    // before still went on.
    let ended = firings.get(1).and_then(|before| before.resolved_at);
    for (_, standing) in &mut now.standings {
        if let NotifyStatus::Notified { at: Some(at), next } = *standing
            && at < starts_at
            && ended.is_some_and(|ended| at < ended)
        {
            *standing = NotifyStatus::NotifiedBefore { at, next };
        }
    }
}

/// The firing before the last, if that ended and the rule engine went on with the same `startsAt`.
pub(super) fn interrupted(firings: &[Firing]) -> Option<&Firing> {
    let [last, before, ..] = firings else { return None };
    (last.starts_at <= before.starts_at).then_some(before)
}

/// Takes out what happened here before such an end. Who was notified then and never heard of the
/// end still knows.
pub(super) fn take_earlier(firings: &[Firing], events: &mut Vec<AlertEvent>) -> Vec<AlertEvent> {
    let Some(back) =
        interrupted(firings).and_then(|_| firings.first()).map(|last| last.accepted_at)
    else {
        return Vec::new();
    };
    let is_before = |event: &AlertEvent| !event.is_forwarded && event.flushed_at < back;
    let is_heard =
        |event: &AlertEvent| matches!(&*event.outcome, "notified" | "resolved" | "withheld");
    let is_over = |event: &AlertEvent| {
        events.iter().any(|end| {
            (&end.to, &end.integration) == (&event.to, &event.integration)
                && is_before(end)
                && is_heard(end)
                && !end.firing
                && end.at >= event.at
        })
    };
    let counts = |event: &AlertEvent| !is_before(event) || (is_heard(event) && !is_over(event));
    let (kept, earlier) = events.iter().cloned().partition(counts);
    *events = kept;
    earlier
}
