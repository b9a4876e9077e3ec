//! Keeps the firings of one alert apart, so that a verdict never rests on an earlier one.

use super::current::CurrentState;
use super::types::AlertEvidence;
use crate::engine::{NotifyStatus, StatusView};
use crate::history::{
    AlertHistory, NotificationRecord, Page, RecordedFiring, Sender, UpstreamHistory, UpstreamRecord,
};
use crate::model::LabelSet;

/// Adds what the engine knows and the history does not: a timeout before the next sweep, or changes
/// that could not be written.
pub(super) fn reconcile(
    live: &StatusView,
    labels: &LabelSet,
    current: Option<&mut CurrentState>,
    past: &mut AlertHistory,
) {
    let Some(last) = past.firings.first_mut() else { return };
    let Some(current) = current else {
        // The history is read after the engine, so it may have an alert that has just arrived.
        if last.resolved_at.is_none() && last.received_at[0] <= live.at {
            let timed_out = live.timed_out.iter().find(|alert| alert.labels == *labels);
            last.timed_out = timed_out.is_some();
            last.resolved_at = Some(timed_out.map_or(live.at, |alert| alert.ends_at));
        }
        return;
    };

    let starts_at = current.alert.starts_at;
    if !last.includes_start(starts_at) && starts_at <= live.at {
        last.resolved_at.get_or_insert(starts_at);
        past.firings.insert(
            0,
            RecordedFiring { starts_at, accepted_at: starts_at, ..RecordedFiring::default() },
        );
        past.notifications.clear();
        past.forwards.clear();
        past.skipped_acceptances = 0;
        past.decisions.clear();
        past.earlier.since = starts_at;
        past.upstream = UpstreamHistory::default();
    }

    // The engine attributes a peer's early notification to this firing. If the previous firing had
    // not ended by then, it belongs to that one.
    let previous_end = past.firings.get(1).and_then(|previous| previous.resolved_at);
    for found in &mut current.statuses {
        if let NotifyStatus::Notified { at: Some(at), next } = found.status
            && at < starts_at
            && previous_end.is_some_and(|end| at < end)
        {
            found.status = NotifyStatus::NotifiedBefore { at, next };
        }
    }
}

/// Returns the previous firing if the latest one resumes it.
pub(super) fn interrupted(firings: &[RecordedFiring]) -> Option<&RecordedFiring> {
    let [last, previous, ..] = firings else { return None };
    last.resumes(previous).then_some(previous)
}

/// Removes and returns the notifications from before an interruption. A delivery stays unless its
/// resolve followed, because the receiver's incident is then still open.
pub(super) fn take_earlier(past: &mut AlertHistory) -> Vec<NotificationRecord> {
    let resumed = interrupted(&past.firings).and_then(|_| past.firings.first());
    let Some(resumed_at) = resumed.map(|firing| firing.accepted_at) else { return Vec::new() };
    let is_before = |record: &NotificationRecord| record.flushed_at < resumed_at;
    let is_closed = |record: &NotificationRecord| {
        past.notifications.iter().any(|resolve| {
            resolve.has_same_target(record)
                && is_before(resolve)
                && resolve.outcome.is_completed()
                && !resolve.firing
                && resolve.at >= record.at
        })
    };
    let counts = |record: &NotificationRecord| {
        let may_have_arrived = record.outcome.is_completed() || record.is_uncertain();
        !is_before(record) || (may_have_arrived && !is_closed(record))
    };
    let (kept, earlier) = past.notifications.iter().cloned().partition(counts);
    past.notifications = kept;
    earlier
}

impl AlertEvidence {
    /// Returns the recorded pages of the latest firing, by tocsin, a peer or an Alertmanager.
    pub(crate) fn pages(&self) -> Vec<Page> {
        let all = self.past.notifications.iter().chain(&self.earlier);
        let own = all.filter(|record| record.firing && record.was_delivered()).map(|record| Page {
            at: record.flushed_at,
            receiver: record.receiver.clone(),
            integration: record.integration.clone(),
            sender: Sender::of(record.outcome, &record.why),
        });
        let upstream = self.past.upstream.notifications.iter().filter(|record| record.firing);
        let upstream = upstream.map(|UpstreamRecord { at, integration: id, .. }| Page {
            at: *at,
            receiver: id.receiver.to_string(),
            integration: id.short_name(),
            sender: Sender::Alertmanager,
        });
        own.chain(upstream).filter(|page| self.is_asked_about(&page.receiver)).collect()
    }

    /// Returns the pages of the earlier firing at this index, newest first. `None` if they were not
    /// read, or belong to the latest firing, which resumes it.
    pub(crate) fn earlier_pages(&self, index: usize) -> Option<Vec<Page>> {
        let [next, firing] = self.past.firings.get(index.checked_sub(1)?..=index)? else {
            return None;
        };
        let pages = self.past.earlier.pages.iter().filter(|page| {
            (firing.accepted_at..next.accepted_at).contains(&page.at)
                && self.is_asked_about(&page.receiver)
        });
        (self.past.earlier.since..self.began)
            .contains(&firing.began())
            .then(|| pages.cloned().collect())
    }

    /// Returns true unless the question is about another receiver.
    pub(crate) fn is_asked_about(&self, receiver: &str) -> bool {
        self.receiver.as_ref().is_none_or(|name| name == receiver)
    }
}
