//! What happens when an Alertmanager returns from an outage without a restart. Pure: time is an
//! argument.
//!
//! Suppose that one replica is cut off, and its peer pages for `a` and `b` in one group. Then `a`
//! resolves. Alertmanager flushes an old alert's group at once, so the backlog can do two harms:
//!
//! 1. The resolve of `a` arrives before `b`, and the replica closes the incident. So the store
//!    holds resolves until the replica has the firing alerts, as it does after a restart.
//! 2. The replica needs up to 10s to rejoin its cluster. Until then its notification log lacks the
//!    peer's page, and it pages for `b` again. So its pending changes wait until it has rejoined.
//!
//! The second hold only saves duplicates, so it needs a working peer, and the store's word that the
//! alerts can wait. Resends of the alerts that the replica has are never held, or those would time out.
//!
//! | From | When | To |
//! |---|---|---|
//! | | The target is discovered | `Away` |
//! | any | A request fails | `Away` |
//! | any | A handshake finds a restart, which `restart.rs` handles | `Steady` |
//! | `Away` | It accepts a POST, and nothing else waits | `Steady` |
//! | `Away` | It accepts a POST, has listed peers, and the hold has time left | `Rejoining` |
//! | `Away` | It accepts a POST otherwise | `Returned` |
//! | `Rejoining` | Its status lists a peer, after at least 5s | `Returned` |
//! | `Rejoining` | 20s have passed, or the alerts cannot wait | `Returned` |
//! | `Returned` | The store is asked for the alerts, and to hold the resolves | `Steady` |
//!
//! Only a POST ends `Away`, because a handshake with a frozen process times out and counts as a
//! success. A new failure does not restart the 20s until the backlog has been delivered, or a
//! flapping link would starve the replica.

use std::time::Duration;

use tokio::time::Instant;

/// A thawed process still lists the peers that have given up on it.
const MIN_HOLD: Duration = Duration::from_secs(5);
/// Two of Alertmanager's attempts to reconnect to its peers.
const MAX_HOLD: Duration = Duration::from_secs(20);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Steady,
    /// The next request may be the first to arrive, so it leaves out what would have to wait.
    Away,
    /// Only resends of firing alerts are sent.
    Rejoining {
        check_at: Instant,
    },
    Returned,
}

/// How much of the hold the current backlog has used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Hold {
    Unused,
    Since(Instant),
    /// This backlog must not be held.
    Waived,
}

/// The recovery state of one Alertmanager.
#[derive(Debug)]
pub(super) struct Recovery {
    phase: Phase,
    hold: Hold,
}

impl Recovery {
    /// The first backlog may stem from tocsin's own downtime, which parts no cluster.
    pub(super) fn new() -> Self {
        Self { phase: Phase::Away, hold: Hold::Waived }
    }

    pub(super) fn phase(&self) -> Phase {
        self.phase
    }

    /// While it is rejoining: when to check whether the hold ends.
    pub(super) fn check_at(&self) -> Option<Instant> {
        match self.phase {
            Phase::Rejoining { check_at } => Some(check_at),
            Phase::Steady | Phase::Away | Phase::Returned => None,
        }
    }

    pub(super) fn is_rejoining(&self) -> bool {
        self.check_at().is_some()
    }

    /// Whether its pending firings may be held at `now`, as far as time goes.
    pub(super) fn may_hold(&self, now: Instant) -> bool {
        let has_time_left = match self.hold {
            Hold::Unused => true,
            Hold::Since(since) => now < since + MAX_HOLD,
            Hold::Waived => false,
        };
        has_time_left && (self.phase == Phase::Away || self.is_rejoining())
    }

    pub(super) fn on_failure(&mut self) {
        self.phase = Phase::Away;
    }

    /// The store does not know what the Alertmanager has, so it cannot tell that a hold is safe.
    pub(super) fn waive_hold(&mut self) {
        self.hold = Hold::Waived;
    }

    /// A restarted Alertmanager waits for its cluster by itself.
    pub(super) fn on_restart(&mut self) {
        *self = Self { phase: Phase::Steady, hold: Hold::Waived };
    }

    /// It has accepted a POST, and nothing else waits in its queue.
    pub(super) fn on_drained(&mut self) {
        if matches!(self.phase, Phase::Away | Phase::Steady) {
            *self = Self { phase: Phase::Steady, hold: Hold::Unused };
        }
    }

    /// It has accepted a POST, and more alerts wait.
    pub(super) fn on_accepted(&mut self, is_clustered: bool, now: Instant) {
        if self.phase != Phase::Away {
            return;
        }
        if !is_clustered || !self.may_hold(now) {
            self.phase = Phase::Returned;
            return;
        }

        self.phase = Phase::Rejoining { check_at: now };
        if self.hold == Hold::Unused {
            self.hold = Hold::Since(now);
        }
    }

    /// A handshake has succeeded.
    pub(super) fn on_status(&mut self, lists_peer: bool, now: Instant) {
        let (Phase::Rejoining { .. }, Hold::Since(since)) = (self.phase, self.hold) else { return };
        self.phase = if lists_peer && now >= since + MIN_HOLD {
            Phase::Returned
        } else {
            Phase::Rejoining { check_at: (now + CHECK_INTERVAL).min(since + MAX_HOLD) }
        };
    }

    /// A check has found that the alerts cannot wait any longer.
    pub(super) fn end_hold(&mut self) {
        self.phase = Phase::Returned;
    }

    /// The store is asked for the pending alerts. Returns true if it must hold the resolves.
    pub(super) fn take_return(&mut self) -> bool {
        let has_returned = self.phase == Phase::Returned;
        if has_returned {
            self.phase = Phase::Steady;
        }
        has_returned
    }
}
