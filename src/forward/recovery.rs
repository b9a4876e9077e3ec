//! What happens when an Alertmanager returns from an outage without a restart.
//!
//! Suppose that one replica is cut off, and its peer pages for `a` and `b` in one group. Then `a`
//! resolves. Alertmanager flushes an old alert's group at once. If the returning replica got the
//! resolve of `a` before `b`, it would close the incident. So the store's gate holds resolves
//! until the replica has the firing alerts.
//!
//! The firing alerts are never held, although a replica that has not rejoined its cluster repeats
//! its peer's pages. A hold of a few seconds can lose a page, or let a group close without them.
//!
//! | From | When | To |
//! |---|---|---|
//! | | The target is discovered | `Away` |
//! | any | A request fails | `Away` |
//! | any | A handshake finds a restart, which `restart.rs` handles | `Steady` |
//! | `Away` | It accepts a POST, and nothing else waits | `Steady` |
//! | `Away` | It accepts a POST, and more alerts wait | `Returned` |
//! | `Returned` | The store is asked for the alerts, and to hold the resolves | `Steady` |
//!
//! Only a POST ends `Away`, because a target may serve its status and still fail every push.

/// The recovery state of one Alertmanager.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recovery {
    Steady,
    /// The next request may be the first to arrive, so it has no resolve while a firing alert is due.
    Away,
    Returned,
}

impl Recovery {
    /// It has accepted a POST.
    pub(super) fn on_accepted(&mut self, has_more: bool) {
        if *self == Self::Away {
            *self = if has_more { Self::Returned } else { Self::Steady };
        }
    }

    /// The store is asked for the pending alerts. Returns true if it must hold the resolves.
    pub(super) fn take_return(&mut self) -> bool {
        let has_returned = *self == Self::Returned;
        if has_returned {
            *self = Self::Steady;
        }
        has_returned
    }
}
