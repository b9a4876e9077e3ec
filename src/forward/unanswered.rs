//! Requests that have failed for tocsin, and that the Alertmanager may apply all the same.
//!
//! A slow or frozen Alertmanager processes requests that tocsin has given up on, late and in any order.
//! [`Effect`] says which failures leave that open. Counting them as not applied does harm in two ways:
//!
//! - Every request takes 12s, and the timeout is 10s. Retries, bisecting and backoff would use all of
//!   tocsin's turns, and a new alert would never be sent. So tocsin moves on to the next alerts.
//! - A job recovers and fails again, and the late resolve arrives last. No one resends an event, so
//!   tocsin repeats it once, when the late request can no longer be under way.
//!
//! | Subject | From | When | To |
//! |---|---|---|---|
//! | The target | `Responding` | A request times out, and so does an empty list | `TimingOut` |
//! | | `TimingOut` | A request ends in any other way | `Responding` |
//! | A sent change | | Its request fails, and may be applied | Recent |
//! | | Recent | The target accepts any request | Settling |
//! | | Settling | [`REPEAT_DELAY`] passes | Gone; its event is repeated if it fires, and the change would end it |
//!
//! None of this is stored, so a restart of tocsin forgets it. The store repeats resolves itself.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::model::{Accepted, AlertId, Change, FailureReason, Timestamp, has_unknown_outcome};

/// The shortest pause after a timeout.
pub(super) const PAUSE: Duration = Duration::from_millis(500);
/// The kernel retransmits an abandoned request for this long: reqwest's `TCP_USER_TIMEOUT`.
const REPEAT_DELAY: Duration = Duration::from_secs(30);
/// Limits the memory of a long outage in which alerts keep changing their labels.
const MAX_ALERTS: usize = 100_000;

/// What a failed request has done at the Alertmanager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// It never arrived, or the response says that it was not applied.
    NotApplied,
    /// tocsin or a proxy has stopped waiting, and the Alertmanager may still be working on it.
    TimedOut,
    /// A connection has closed or a server has failed, perhaps after the request had arrived.
    Unknown,
}

impl Effect {
    /// The effect of a request without a response.
    pub(super) fn of_reason(reason: FailureReason) -> Self {
        match reason {
            FailureReason::ContextDeadlineExceeded => Self::TimedOut,
            FailureReason::Other => Self::Unknown,
            _ => Self::NotApplied,
        }
    }

    pub(super) fn of_status(status: u16) -> Self {
        match status {
            504 => Self::TimedOut,
            _ if has_unknown_outcome(status) => Self::Unknown,
            _ => Self::NotApplied,
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Target {
    #[default]
    Responding,
    TimingOut,
}

/// Alerts, each with the change that a failed request carried.
type SentChanges = BTreeSet<(AlertId, Change)>;

/// Shared between the manager and the one task that runs for the target.
#[derive(Debug, Clone, Default)]
pub(super) struct Unanswered(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    target: Target,
    recent: SentChanges,
    /// Each with the time of its repeat, the earliest first.
    settling: VecDeque<(Instant, Vec<AlertId>)>,
    /// The earliest `endsAt` that the recent requests gave each alert.
    ends: HashMap<AlertId, Timestamp>,
}

impl Unanswered {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_timing_out(&self) -> bool {
        self.state().target == Target::TimingOut
    }

    pub(super) fn begin_timeouts(&self) {
        self.state().target = Target::TimingOut;
    }

    /// Returns true if the target was timing out.
    pub(super) fn end_timeouts(&self) -> bool {
        std::mem::take(&mut self.state().target) == Target::TimingOut
    }

    /// Remembers the states of a failed request that was `sent_at`, and may be applied.
    pub(super) fn record(&self, states: &[Accepted], sent_at: Timestamp) {
        let mut state = self.state();
        if state.recent.len() >= MAX_ALERTS {
            return;
        }

        for Accepted { id, alert, .. } in states {
            let change =
                if alert.is_resolved_at(sent_at) { Change::Resolved } else { Change::Firing };
            state.recent.insert((*id, change));
            // Without `endsAt`, the Alertmanager chooses the end.
            if !alert.timeout {
                let end = state.ends.entry(*id).or_insert(alert.ends_at);
                *end = alert.ends_at.min(*end);
            }
        }
    }

    /// The Alertmanager has accepted a request.
    pub(super) fn on_accepted(&self, (now, instant): (Timestamp, Instant)) {
        let mut state = self.state();
        state.recent.clear();

        // A firing that is applied after its `endsAt` resolves the alert too.
        let ends = std::mem::take(&mut state.ends).into_iter();
        let resolved =
            Vec::from_iter(ends.filter(|(_, end)| *end <= now + REPEAT_DELAY).map(|(id, _)| id));
        if !resolved.is_empty() {
            state.settling.push_back((instant + REPEAT_DELAY, resolved));
        }
    }

    /// The changes that are not worth another try before all others, because requests time out.
    pub(super) fn timed_out(&self) -> SentChanges {
        let state = self.state();
        if state.target == Target::TimingOut { state.recent.clone() } else { SentChanges::new() }
    }

    pub(super) fn repeat_at(&self) -> Option<Instant> {
        self.state().settling.front().map(|(at, _)| *at)
    }

    /// The alerts whose repeat is due.
    pub(super) fn take_settled(&self, now: Instant) -> Vec<AlertId> {
        let mut state = self.state();
        let settled = std::iter::from_fn(|| state.settling.pop_front_if(|(at, _)| *at <= now));
        settled.flat_map(|(_, ids)| ids).collect()
    }
}
