//! Which Alertmanager process is behind an address. Pure: time is an argument.
//!
//! A process that tocsin has not seen before lacks the firing alerts, and a resolve would close their
//! incident there (`restart.rs`). Only the start time in `/api/v2/status` identifies a process. Suppose
//! that Alertmanager's host reboots behind a proxy, and one status request gets no response. The next
//! push succeeds, so nothing else shows the restart. So a target without a status counts as neither
//! unchanged nor restarted: it gets the firing alerts, and its resolves are held.
//!
//! | From | When | To | Resolves |
//! |---|---|---|---|
//! | `Identified` | A status request fails | `Unidentified` | Held |
//! | `Unidentified` | It responds to a push | `Responding` | Held for [`MAX_HOLD`] |
//! | any | A status request gets a response | `Identified` | Sent, or held for the refill |
//!
//! The hold has a limit, because a proxy may let pushes through and never the status. The store then
//! resends what a restart would have lost.
//!
//! An address can also move to a replica that has run all along. That is a *failover*, and the replica
//! needs a refill like a restarted one, even if its start time is the earlier one.

use std::time::Duration;

use tokio::time::Instant;

use crate::model::Timestamp;

/// The probe interval while resolves are held. Each probe reads the status first.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const MAX_HOLD: Duration = Duration::from_secs(25);
/// A status that hangs must not delay every batch of a storm, so alerts go without one for this long.
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// A balancer over more processes than this would pass for a series of failovers.
const MAX_PROCESSES: usize = 64;
/// A rolling update overlaps two processes only briefly, so the finding that it balances expires.
const BALANCING_PERIOD: Duration = Duration::from_hours(1);

#[derive(Debug, Clone, Copy, Default)]
enum Status {
    #[default]
    Identified,
    Unidentified {
        failed_at: Instant,
    },
    Responding {
        failed_at: Instant,
        since: Instant,
    },
}

#[derive(Debug, Default)]
pub(super) struct Identity {
    status: Status,
    /// The start times of the processes that have responded, the latest response last.
    processes: Vec<Timestamp>,
    /// When an earlier process last responded again, which no restart explains.
    alternated_at: Option<Instant>,
}

impl Identity {
    /// A status request has got a response. It has no start time if the target is no Alertmanager.
    pub(super) fn on_status(&mut self, started_at: Option<Timestamp>, now: Instant) {
        self.status = Status::Identified;

        let Some(started_at) = started_at else { return };
        if self.processes.last() != Some(&started_at) && self.processes.contains(&started_at) {
            self.alternated_at = Some(now);
        }
        self.processes.retain(|known| *known != started_at);
        self.processes.push(started_at);
        self.processes.drain(..self.processes.len().saturating_sub(MAX_PROCESSES));
    }

    pub(super) fn on_failed_status(&mut self, now: Instant) {
        self.status = match self.status {
            Status::Responding { since, .. } => Status::Responding { failed_at: now, since },
            Status::Identified | Status::Unidentified { .. } => {
                Status::Unidentified { failed_at: now }
            }
        };
    }

    pub(super) fn on_push_response(&mut self, now: Instant) {
        if let Status::Unidentified { failed_at } = self.status {
            self.status = Status::Responding { failed_at, since: now };
        }
    }

    pub(super) fn is_identified(&self) -> bool {
        matches!(self.status, Status::Identified)
    }

    pub(super) fn holds_resolves(&self, now: Instant) -> bool {
        match self.status {
            Status::Identified => false,
            Status::Unidentified { .. } => true,
            Status::Responding { since, .. } => now < since + MAX_HOLD,
        }
    }

    /// Returns true if alerts go ahead without another status request.
    pub(super) fn has_just_failed(&self, now: Instant) -> bool {
        match self.status {
            Status::Identified => false,
            Status::Unidentified { failed_at } | Status::Responding { failed_at, .. } => {
                now < failed_at + RETRY_DELAY
            }
        }
    }

    /// Returns true if the address balances over several processes.
    pub(super) fn is_balanced(&self, now: Instant) -> bool {
        self.alternated_at.is_some_and(|at| now < at + BALANCING_PERIOD)
    }

    /// Returns true if the process with this start time has taken the place of the `known` one. Behind
    /// a load balancer only a later one counts, or every request would begin a refill.
    pub(super) fn replaces(&self, started_at: Timestamp, known: Timestamp, now: Instant) -> bool {
        started_at > known || (started_at < known && !self.is_balanced(now))
    }
}
