//! Reads the clock for the engine and handles clock steps.

use std::time::Duration;

use tokio::time::Instant;

use super::{EngineTask, record};
use crate::daemon::actor::stepped_clock::STALE_TICK;
use crate::engine::{DeliveryInput, Input};
use crate::model::Timestamp;

/// The task wakes at least this often, to notice clock steps.
const MAX_SLEEP: Duration = Duration::from_secs(1);

/// After a clock gap, how long to wait for the peers' notification log entries and silences.
const PEER_CATCH_UP_TIME: Duration = Duration::from_secs(5);

impl EngineTask {
    /// Returns the current time. If the clock has stepped, the engine is told first.
    pub(super) fn now(&mut self) -> Timestamp {
        let last_ran = std::mem::replace(&mut self.last_ran, Instant::now());
        let Self { deps, clock, .. } = &mut *self;
        let mut had_gap = false;
        let now = clock.now(&mut |now, step| {
            had_gap = matches!(step, DeliveryInput::Gap(_));
            match &step {
                DeliveryInput::Gap(length) => tracing::warn!(
                    component = "clock",
                    ?length,
                    "Clock gap: the process was paused or the clock jumped forward. Firing alerts \
                     are treated as after a restart until their rule engine resends them"
                ),
                _ => tracing::warn!(
                    component = "clock",
                    ?step,
                    "The clock was set back; group timers were adjusted to keep their intervals"
                ),
            }
            deps.expected_alerts.resume(now);
            deps.watchdogs.resume(now);
            record(&deps.journal, deps.engine.handle(now, Input::Delivery(step)));
        });

        // The clock may have been set back.
        self.snapshot_at = self.snapshot_at.min(now);

        if let Some(peers) = self.deps.broadcaster.as_ref().filter(|_| had_gap) {
            peers.rejoin();
            // A wait that the gap interrupted continues, or a process that only runs for seconds at
            // a time would never notify.
            let remaining = self
                .caught_up_at
                .map_or(PEER_CATCH_UP_TIME, |at| at.saturating_duration_since(last_ran));
            self.caught_up_at = Some(Instant::now() + remaining);
            self.cluster_changed(now);
        } else if self.caught_up_at.take_if(|at| *at <= Instant::now()).is_some() {
            self.cluster_changed(now);
        }

        now
    }

    pub(super) fn time_to_next_timer(&mut self) -> Duration {
        let now = self.now();
        let longest = if self.clock.is_stale() { STALE_TICK } else { MAX_SLEEP };
        self.deps.engine.next_timeout().map_or(longest, |due| due.since(now)).min(longest)
    }
}
