//! The state of a running flush. The `pipeline` module advances it.
//!
//! Alertmanager keeps this state in a goroutine, which blocks while it waits. The engine cannot
//! block, so a flush is data. It has a copy of the group's alerts, the *batch*, and one *run* for
//! each integration, which is that integration's notification with its retries. A request is
//! *unconfirmed* if it got no response, and so may have arrived.
//!
//! A run's *ticket* is its place in the integration's queue, the *lane*.
//!
//! Snapshots store these types, so the order of fields and the names of variants are part of the
//! journal format.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::batch::{FlushAlert, FlushBatch};
use super::scheduler::ticket::Ticket;
use crate::engine::routing::route::RouteOptions;
use crate::model::{
    AlertId, DeliveryId, FailureReason, IntegrationId, NotificationReason, ReceiverData, Timestamp,
};

const MIN_FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the integrations have to deliver a flush, after the wait for peers.
pub(super) fn flush_timeout(options: &RouteOptions) -> Duration {
    options.group_interval.max(MIN_FLUSH_TIMEOUT)
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Flush {
    pub(crate) batch: FlushBatch,
    pub(crate) phase: Phase,
    /// One for each integration that the receiver had when the muting stages ran. Empty before
    /// that, and if they dropped every alert.
    pub(crate) runs: Vec<IntegrationRun>,
    /// Whether the batch is outdated, so that the next flush follows at once.
    pub(crate) is_stale: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Phase {
    /// Waiting for the cluster to settle.
    Settling,
    /// Waiting until this time for the peers that come first.
    Waiting(Timestamp),
    Notifying,
    /// Timed out. Requests in flight were cancelled and have a grace period to end.
    Cancelled,
    /// The cluster has settled, and the muting stages run at this time.
    Settled(Timestamp),
}

impl Flush {
    pub(super) fn new(batch: FlushBatch) -> Self {
        Self { batch, phase: Phase::Settling, runs: Vec::new(), is_stale: false }
    }

    /// Returns true if an attempt has failed and another one may follow.
    pub(super) fn is_retrying(&self) -> bool {
        self.runs.iter().any(|run| !run.is_done() && run.last_error.is_some())
    }

    pub(super) fn is_done(&self) -> bool {
        !matches!(self.phase, Phase::Settling | Phase::Settled(_) | Phase::Waiting(_))
            && self.runs.iter().all(IntegrationRun::is_done)
    }

    /// Returns true if every integration succeeded. A flush that timed out while settling has
    /// failed.
    pub(super) fn succeeded(&self) -> bool {
        self.is_done()
            && (self.phase == Phase::Notifying || !self.runs.is_empty())
            && self.runs.iter().all(IntegrationRun::succeeded)
    }

    /// The tickets of the runs that have not succeeded. The next flush takes them over, so that a
    /// page keeps its place in the queue.
    pub(super) fn tickets(&self) -> Box<[(IntegrationId, Ticket)]> {
        let ticket = |run: &IntegrationRun| {
            let mut ticket = run.ticket.clone();
            if run.state != RunState::New {
                ticket.known = self.batch.firing(run.bit).map(|alert| alert.hash).collect();
                ticket.known.sort_unstable();
            }
            (run.integration.clone(), ticket)
        };
        self.runs.iter().filter(|run| !run.succeeded()).map(ticket).collect()
    }

    /// The alerts in requests that may have arrived but got no response.
    pub(super) fn unconfirmed_alerts(&self) -> HashSet<AlertId> {
        let runs: Vec<&IntegrationRun> =
            self.runs.iter().filter(|run| run.is_unconfirmed()).collect();
        let sent = self.batch.unmuted().filter(|alert| runs.iter().any(|run| run.includes(alert)));
        sent.map(|alert| alert.id).collect()
    }
}

/// One integration's part of a flush.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct IntegrationRun {
    pub(crate) integration: IntegrationId,
    pub(crate) send_resolved: bool,
    /// The integration's index in its receiver, and so its bit in each `IntegrationSet`.
    /// Meaningless once a reload has removed the integration.
    pub(crate) bit: u8,
    pub(crate) state: RunState,
    pub(crate) reason: NotificationReason,
    pub(crate) delivery: DeliveryId,
    pub(crate) attempts: u32,
    /// When the last attempt began.
    pub(crate) started: Timestamp,
    pub(crate) receiver_data: Option<Arc<ReceiverData>>,
    pub(crate) last_error: Option<(String, FailureReason)>,
    /// Whether a failed or abandoned attempt may have arrived anyway.
    pub(crate) unconfirmed: bool,
    /// The timestamp of the log entry that the dedup stage compared against.
    pub(crate) logged_at: Timestamp,
    /// When the last attempt began that ended unconfirmed. Journals before version 4 lack it.
    #[serde(default)]
    pub(crate) unconfirmed_at: Option<Timestamp>,
    /// Journals before version 5 lack this field and the next.
    #[serde(default)]
    pub(crate) ticket: Ticket,
    /// Whether the scheduler may cancel and retry the request in flight, if it seems to hang.
    #[serde(default)]
    pub(crate) is_watched: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RunState {
    /// No attempt has been made.
    New,
    InFlight,
    /// Waiting until this time to retry.
    BackOff(Timestamp),
    /// Finished, with true for success.
    Done(bool),
    /// Waiting for the scheduler, with this place in its lane.
    Queued(Timestamp),
}

impl IntegrationRun {
    pub(super) fn new(integration: &IntegrationId, send_resolved: bool, bit: u8) -> Self {
        Self {
            integration: integration.clone(),
            send_resolved,
            bit,
            state: RunState::New,
            reason: NotificationReason::None,
            delivery: DeliveryId(0),
            attempts: 0,
            started: Timestamp::ZERO,
            receiver_data: None,
            last_error: None,
            unconfirmed: false,
            logged_at: Timestamp::ZERO,
            unconfirmed_at: None,
            ticket: Ticket::default(),
            is_watched: false,
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(self.state, RunState::Done(_))
    }

    pub(super) fn succeeded(&self) -> bool {
        self.state == RunState::Done(true)
    }

    /// Returns true if a request may have arrived although no success was reported.
    pub(super) fn is_unconfirmed(&self) -> bool {
        self.state == RunState::InFlight || (self.unconfirmed && !self.succeeded())
    }

    /// Notes that the last attempt may have arrived although it did not succeed.
    pub(super) fn set_unconfirmed(&mut self) {
        self.unconfirmed = true;
        self.unconfirmed_at = Some(self.started);
    }

    /// When the last request began that may have arrived. A rejected one has changed nothing.
    pub(super) fn last_unconfirmed(&self) -> Timestamp {
        match self.unconfirmed_at {
            Some(at) if self.state != RunState::InFlight => at,
            _ => self.started,
        }
    }

    /// Returns true if the integration's notification contains the alert, unless it is muted.
    pub(super) fn includes(&self, alert: &FlushAlert) -> bool {
        alert.firing_for.contains(self.bit)
            || (self.send_resolved && alert.resolved_for.contains(self.bit))
    }

    /// The alerts in the integration's notification.
    pub(super) fn alerts<'a>(&self, batch: &'a FlushBatch) -> impl Iterator<Item = &'a FlushAlert> {
        batch.unmuted().filter(|alert| self.includes(alert))
    }

    /// The error that a failed flush logs for this integration.
    pub(super) fn error_text(&self) -> String {
        let error = self
            .last_error
            .as_ref()
            .map_or("context deadline exceeded", |(error, _)| error.as_str());
        format!(
            "{}: notify failed after {} attempts: {error}",
            self.integration.name(),
            self.attempts
        )
    }
}
