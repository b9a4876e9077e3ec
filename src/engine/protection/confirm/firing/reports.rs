//! The states that the history and the API show at each integration. None of it decides a page.

use std::sync::Arc;

use super::{ForwardedFiring, Stage};
use crate::engine::protection::confirm::decision::Decision;
use crate::engine::protection::confirm::round::Round;
use crate::engine::protection::confirm::tracked::Tracked;
use crate::engine::protection::failing::health::IntegrationHealth;
use crate::engine::report::Report;
use crate::model::ConfirmationState::{Confirmed, Muted, NoFailureSeen, Unknown, Waiting};
use crate::model::{Confirmation, CountedRequests, Timestamp};

const RECOVERING: &str =
    "requests succeed, but Alertmanager's counters do not show for which alerts";

impl ForwardedFiring {
    /// Adds what the counters show. Failed requests stay noted for as long as the deadline is missed.
    pub(super) fn with_failures(
        &self,
        mut new: Confirmation,
        tracked: &Tracked,
        stage: &Stage<'_>,
    ) -> Confirmation {
        let Some(health) = stage.health.of(tracked.expected.integration()) else { return new };
        let since = tracked.deadline.waiting_since;
        // A reload flushes at once, so one read can show both the new route and its page.
        let has_early_success = stage.round.by_counters && health.delivered_at == since;
        let requests = self.counted(health, since, &stage.round);
        let requests =
            requests.or_else(|| has_early_success.then_some(CountedRequests::AllSucceeded));
        if matches!(new.state, NoFailureSeen { .. }) {
            // Later requests are for other alerts.
            let mut known =
                self.states.iter().filter(|it| matches!(it.state, NoFailureSeen { .. }));
            new.requests =
                known.find(|it| it.subject == new.subject).map_or(requests, |it| it.requests);
        } else if matches!(new.state, Waiting { .. }) {
            new.requests = requests;
            new.requests_failed = tracked.has_failing_pager();
            new.is_uncertain = stage.round.by_counters && !new.requests_failed;
        } else if matches!(new.state, Muted(_)) {
            let arrived_at = self.forwarded.alert.starts_at.max(self.forwarded.accepted_at);
            let due_at = arrived_at + tracked.expected.group_wait;
            let mut muted = self.states.iter().filter(|it| matches!(it.state, Muted(_)));
            new.is_uncertain = match muted.find(|it| it.subject == new.subject) {
                Some(known) => known.is_uncertain,
                None => stage.round.by_counters && health.delivered_at >= due_at,
            };
        } else if new.state.missed_deadline().is_some() {
            let mut missed = self.states.iter().filter(|it| it.state.missed_deadline().is_some());
            let known = missed.find(|known| known.subject == new.subject);
            new.requests_failed = health.is_failing()
                || health.request_failed_at > tracked.deadline.waiting_since
                || known.is_some_and(|known| known.requests_failed);
            new.is_uncertain = if stage.round.by_counters {
                !tracked.has_failing_pager() || health.is_sharing
            } else {
                !stage.round.has_logs() && known.is_some_and(|known| known.is_uncertain)
            };
            // Another receiver's success is no sign of a repair.
            new.requests = requests.filter(|_| new.is_uncertain && !health.is_sharing);
        }
        new
    }

    pub(in crate::engine::protection::confirm) fn report_changes(
        &self,
        states: &[Confirmation],
        decision: &mut Decision,
    ) {
        let accepted_at = self.forwarded.accepted_at;
        let mut changed = Vec::new();
        for new in states {
            let old = self.states.iter().find(|old| old.subject == new.subject);
            if old.is_some_and(|old| is_same(old, new)) {
                continue;
            }
            if let Confirmed { at } = new.state
                && !accepted_at.is_zero()
                && at >= accepted_at
            {
                decision.latencies.push(at.since(accepted_at));
            }
            let was_missed = old.is_some_and(|old| old.state.missed_deadline().is_some());
            if new.is_recovering() && (was_missed || new.is_carried_over()) {
                // As a second missed deadline, the repair would read like another failure.
                let state = Unknown(RECOVERING.into());
                changed.push(Confirmation::new(Arc::clone(&new.url), new.subject.clone(), state));
            } else {
                changed.push(new.clone());
            }
        }
        self.report(changed, decision);
    }

    /// Reports what the first read after the firing's end shows, wherever it was still waiting.
    pub(in crate::engine::protection::confirm) fn close(
        &mut self,
        stage: &Stage<'_>,
        decision: &mut Decision,
    ) {
        let states = std::mem::take(&mut self.states);
        if stage.entry_failure.is_none() {
            let change = |old: &Confirmation| self.last_state(old, stage).filter(|new| new != old);
            self.report(states.iter().filter_map(change).collect(), decision);
        }
    }

    fn last_state(&self, old: &Confirmation, stage: &Stage<'_>) -> Option<Confirmation> {
        let round = &stage.round;
        let Waiting { accepted_at, .. } = old.state else { return None };
        let tracked = self.subjects.iter().find(|it| it.expected.subject == old.subject)?;
        let health = stage.health.of(tracked.expected.integration())?;
        if tracked.is_confirmed(round) {
            return None;
        }
        let requests = self.counted(health, accepted_at, round);
        let requests_failed = requests == Some(CountedRequests::AllFailed)
            || (health.is_failing() && health.delivered_at <= accepted_at);
        let shows_no_page = if round.by_counters {
            // The page of a firing just before this one would still stand.
            let is_first = tracked.in_group_since == accepted_at;
            requests_failed
                || (is_first
                    && matches!(
                        requests,
                        Some(CountedRequests::Nothing | CountedRequests::NoneSucceeded)
                    ))
        } else {
            // Alertmanager logs a resolve whether or not it has paged, and that replaces the page.
            tracked.resolved_at() < Some(self.seen_firing_at)
        };
        let ended_unsent = shows_no_page && self.was_watched(round) && round.reads().are_complete;
        let is_uncertain = round.by_counters && !requests_failed && !ended_unsent;
        Some(Confirmation { requests_failed, is_uncertain, ended_unsent, requests, ..old.clone() })
    }

    fn counted(
        &self,
        health: &IntegrationHealth,
        since: Timestamp,
        round: &Round<'_>,
    ) -> Option<CountedRequests> {
        match health.requests_since(since)? {
            CountedRequests::AllFailed => Some(CountedRequests::AllFailed),
            // The log is better evidence of a delivery.
            _ if !round.by_counters => None,
            CountedRequests::Nothing if !self.was_watched(round) => None,
            // A request may have come just before tocsin noticed the alert, or the end of its mute.
            CountedRequests::Nothing => health
                .requests_since(self.forwarded.alert.starts_at)
                .filter(|it| *it == CountedRequests::Nothing),
            requests => Some(requests),
        }
    }

    /// Returns false if a restart may have lost the evidence of a request.
    fn was_watched(&self, round: &Round<'_>) -> bool {
        round.running_since <= self.fired_at.min(self.forwarded.alert.starts_at)
    }

    fn report(&self, mut changed: Vec<Confirmation>, decision: &mut Decision) {
        if changed.is_empty() {
            return;
        }
        changed.shrink_to_fit();
        let alert = Arc::clone(&self.forwarded.alert);
        decision.reports.push(Report::Confirmations { alert, changed });
    }
}

/// A repeat, a later deadline and another peer's word for the same state are not changes.
fn is_same(old: &Confirmation, new: &Confirmation) -> bool {
    let is_same_state = match (&old.state, &new.state) {
        (Confirmed { .. }, Confirmed { .. }) | (NoFailureSeen { .. }, NoFailureSeen { .. }) => true,
        (Waiting { .. }, Waiting { .. }) => old.requests == new.requests,
        _ => old.state == new.state && old.is_recovering() == new.is_recovering(),
    };
    is_same_state
        && old.requests_failed == new.requests_failed
        && old.is_uncertain == new.is_uncertain
}
