//! Handles finished requests and store queries.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::{self, JoinError};
use tokio::time::Instant;
use tracing::{error, warn};

use super::Manager;
use super::sets::log_own_address;
use super::state::{SendResult, State, TaskResult};
use crate::config::ConfigHash;
use crate::forward::alertmanager::{Alertmanager, Batch, RejectedAlert};
use crate::forward::health::{LastResponse, OutageChange};
use crate::forward::post::{Cause, PostVerdict};
use crate::model::{
    AlertId, ChangeOutcome, Destination, ForwardOutcome, GateReason, PendingAlerts, Refill,
    Timestamp,
};

impl Manager {
    /// Applies the result of a finished task to its Alertmanager.
    pub(super) async fn finish(
        &self,
        state: &mut State,
        done: Result<(task::Id, TaskResult), JoinError>,
    ) {
        let (now, instant) = ((self.0.options.clock)(), Instant::now());
        state.leaving.remove(&done.as_ref().map_or_else(JoinError::id, |(task, _)| *task));

        match done.map(|(_, done)| done) {
            Ok(TaskResult::Backlog { destination, refill, backlog }) => {
                finish_backlog(state, &destination, refill, &backlog, (now, instant));
            }
            Ok(TaskResult::Posted { destination, batch, later, sent }) => {
                self.finish_post(state, destination, batch, later, sent, (now, instant)).await;
            }
            Err(err) => {
                error!(
                    component = "notifier",
                    %err,
                    "Internal error while sending alerts; retrying"
                );
                let is_same_task = |in_flight: super::InFlight| in_flight.task == err.id();
                if let Some(alertmanager) =
                    state.active_mut().find(|am| am.in_flight.is_some_and(is_same_task))
                {
                    alertmanager.task_panicked(instant);
                }
            }
        }
    }

    /// Applies the result of sending `batch`, and requeues the alerts in `later`.
    async fn finish_post(
        &self,
        state: &mut State,
        destination: Destination,
        batch: Batch,
        later: Vec<AlertId>,
        sent: SendResult,
        (now, instant): (Timestamp, Instant),
    ) {
        let refill = self.identify(state, &destination, &sent);
        let jitter = state.random.f64();
        let Some(alertmanager) = state.find(&destination) else { return };
        let sent_at = alertmanager.in_flight.take().map_or(now, |it| now - (instant - it.since));
        alertmanager.put_back(later, now, instant);
        alertmanager.hold(batch.held, instant);

        let mut rejected = None;
        match sent {
            SendResult::Nothing => return alertmanager.skip(&batch),
            SendResult::Outdated => return alertmanager.put_back(batch.ids, now, instant),
            // A frozen process accepts connections too.
            SendResult::Connected
                if !alertmanager.observed.identity(|it, _| it.is_identified()) => {}
            SendResult::Connected => alertmanager.health.mark_healthy(now),
            SendResult::Restarted(at) => {
                alertmanager.found_process(at, refill, (now, instant));
                // After a restart, the store returns the batch with the refill.
                if !refill.is_restart() {
                    alertmanager.put_back(batch.ids, now, instant);
                }
            }
            SendResult::Unreachable(error) => {
                // Count the alerts that the request would have carried.
                let count =
                    alertmanager.len().max(batch.ids.len()).min(self.0.options.max_batch_size);
                let verdict =
                    PostVerdict::Failed { error, cause: Cause::Server, retry_after: None };
                self.record_response(alertmanager, count, &verdict, Duration::ZERO);
                alertmanager.handle_verdict(batch, verdict, jitter, now, instant);
                alertmanager.restart.on_contact_lost();
            }
            SendResult::Responded { verdict, tocsin, took } => {
                alertmanager.tocsin = tocsin.or_else(|| alertmanager.tocsin.take());
                self.record_response(alertmanager, batch.ids.len(), &verdict, took);
                rejected = alertmanager.handle_verdict(batch, verdict, jitter, now, instant);
            }
        }

        self.report_health(state, &destination, sent_at, now).await;
        if let Some(rejected) = rejected {
            self.reject(destination, rejected).await;
        }
    }

    /// Records which process has responded. Returns whose firing alerts that process needs again.
    fn identify(&self, state: &mut State, destination: &Destination, sent: &SendResult) -> Refill {
        match sent {
            SendResult::Responded { tocsin: Some(tocsin), .. }
                if tocsin.id == self.0.options.id =>
            {
                drop_self(state, destination);
                self.remove_series(state, &destination.url);
                Refill::Nothing
            }
            // The stored start times tell a restart of the Alertmanager from one of tocsin.
            SendResult::Restarted(at) => {
                state.update_known(|known| known.set_served_api(&destination.url));
                state.known.borrow().refill(destination, *at)
            }
            _ => Refill::Nothing,
        }
    }

    /// Tells the store whether the Alertmanager is failing, after a request that was `sent_at`.
    async fn report_health(
        &self,
        state: &mut State,
        destination: &Destination,
        sent_at: Timestamp,
        now: Timestamp,
    ) {
        let Some(alertmanager) = state.find(destination) else { return };
        let (store, url) = (&self.0.store, Arc::clone(&destination.url));
        match alertmanager.health.outage_change() {
            // A hung Alertmanager was already down while the request waited for its timeout.
            Some(OutageChange::Started { error }) => store.outage(url, Some(error), sent_at).await,
            Some(OutageChange::Ended) => store.outage(url, None, now).await,
            None => {}
        }

        if alertmanager.is_failing() && store.unreachable(destination.clone()).await {
            state.refetch_backlogs(None);
        }
    }

    /// Updates the metrics and the last response for a finished request.
    fn record_response(
        &self,
        alertmanager: &mut Alertmanager,
        count: usize,
        verdict: &PostVerdict,
        took: Duration,
    ) {
        let (metrics, url) = (&self.0.metrics, &*alertmanager.destination.url);
        let error = match verdict {
            PostVerdict::Delivered if count > 0 => {
                metrics.sent.with_label_values(&[url]).inc_by(count as f64);
                metrics.observe(url, took.as_secs_f64());
                None
            }
            PostVerdict::Delivered | PostVerdict::Looped => None,
            PostVerdict::Rejected { error, .. } | PostVerdict::Failed { error, .. } => {
                metrics.errors.with_label_values(&[url]).inc_by(count as f64);
                Some(error)
            }
        };

        let now = (self.0.options.clock)();
        alertmanager.health.last_response = Some(LastResponse::new(now, error));
    }

    /// Counts, logs and stores a permanent rejection.
    async fn reject(&self, destination: Destination, rejected: RejectedAlert) {
        let RejectedAlert { id, sequence, reason, is_repeat } = rejected;
        self.0.metrics.dropped.with_label_values(&[&*destination.url]).inc();
        if !is_repeat {
            warn!(
                component = "notifier",
                alertmanager = %destination.url,
                err = reason,
                "Alert rejected by Alertmanager; see `tocsin rejected`"
            );
        }

        let store = &self.0.store;
        store.reject(destination.clone(), id, reason).await;
        let outcome =
            ForwardOutcome { id, sequence, change: None, outcome: ChangeOutcome::Rejected };
        store.report(destination, vec![outcome], true).await;
    }
}

/// Queues the alerts that the store has returned, and saves how far a refill has come.
fn finish_backlog(
    state: &mut State,
    destination: &Destination,
    refill: Refill,
    backlog: &PendingAlerts,
    (now, instant): (Timestamp, Instant),
) {
    if refill.is_restart() {
        state.refetch_backlogs(Some(destination));
    }

    let Some(alertmanager) = state.find(destination) else { return };
    alertmanager.in_flight = None;
    alertmanager.fill_backlog(backlog, now, instant);

    // After a crash during the hold, it must begin again, or a resolve could arrive first.
    let Some(at) = alertmanager.restart.started_at else { return };
    if !alertmanager.gate_reason().is_some_and(GateReason::follows_restart) {
        state.update_known(|known| known.set_refilled(destination, at));
    } else if refill.is_restart() {
        state.update_known(|known| known.set_refilling(destination, at));
    }
}

/// Drops a target whose response carried this tocsin's own ID: it is one of our listeners under
/// another name.
fn drop_self(state: &mut State, destination: &Destination) {
    let Some(set) = state.sets.get_mut(&ConfigHash::from_bytes(destination.set)) else { return };
    if set.alertmanagers.remove(&destination.url).is_some() {
        set.dropped.push(Arc::clone(&destination.url));
        log_own_address(&destination.url);
    }
}
