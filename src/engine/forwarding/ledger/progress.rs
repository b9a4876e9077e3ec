//! How far one alert has come at one Alertmanager.
//!
//! An alert can be in several of these states at once. For example, its firing and its resolve are
//! both pending while the firing's request is in flight.
//!
//! | State | Begins when | Ends when |
//! |---|---|---|
//! | Firing pending | It fires, or a kept event is renewed | The firing gets its outcome |
//! | Resolve pending | It resolves | The resolve gets its outcome |
//! | Firing accepted | The firing is delivered | It fires again |
//! | Change accepted | Its latest change is delivered | It changes, is rejected or is renewed |
//! | Unsent | It is pushed, refilled, repeated or retried by a user | The forwarder reports its latest state, a refill skips it, or tocsin restarts |
//! | Awaited | A refill finds it firing, and lost or missed | The forwarder reports any of its states, or it resolves |
//! | Skipped | A refill leaves its pending firing to the rule engine | It changes |
//! | Push unaccepted | It is pushed to a backup | Something that notifies accepts that push, or it is excused |
//! | Open | Its firing is pending or delivered | A process has flushed its end, and saved its log: see `late::resolves` |
//! | Lost | It is open, and the Alertmanager restarts or its end is moved earlier | Its latest state is delivered |
//! | Resolve due | A review repeats, resends or invents its resolve | The forwarder reports that, it is pushed, or tocsin restarts |
//!
//! Snapshots store the low byte, which lacks Unsent, Awaited and Resolve due.

use crate::model::Change;

const FIRING_PENDING: u16 = 1;
const RESOLVE_PENDING: u16 = 2;
const CHANGE_ACCEPTED: u16 = 4;
const FIRING_ACCEPTED: u16 = 8;
const OPEN: u16 = 16;
const LOST: u16 = 32;
const PUSH_UNACCEPTED: u16 = 64;
const SKIPPED: u16 = 128;
const UNSENT: u16 = 256;
const AWAITED: u16 = 512;
const RESOLVE_DUE: u16 = 1024;

const PENDING: u16 = FIRING_PENDING | RESOLVE_PENDING;

/// With the default value, the Alertmanager has nothing of the alert, and is due nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress(u16);

fn pending_bit(change: Change) -> u16 {
    match change {
        Change::Firing => FIRING_PENDING,
        Change::Resolved => RESOLVE_PENDING,
    }
}

impl Progress {
    pub(crate) fn from_stored(byte: u8) -> Self {
        Self(byte.into())
    }

    /// What survives a restart of tocsin.
    pub(crate) fn durable(self) -> Self {
        Self::from_stored(self.to_stored())
    }

    pub(crate) fn to_stored(self) -> u8 {
        self.0.to_le_bytes()[0]
    }

    fn has_any(self, bits: u16) -> bool {
        self.0 & bits != 0
    }

    fn set(&mut self, bits: u16, is_on: bool) {
        self.0 = if is_on { self.0 | bits } else { self.0 & !bits };
    }

    pub(crate) fn is_pending(self, change: Change) -> bool {
        self.has_any(pending_bit(change))
    }

    pub(crate) fn has_pending_change(self) -> bool {
        self.has_any(PENDING)
    }

    pub(super) fn count_pending(self) -> u64 {
        u64::from((self.0 & PENDING).count_ones())
    }

    /// This stays true when the alert resolves.
    pub(crate) fn has_accepted_firing(self) -> bool {
        self.has_any(FIRING_ACCEPTED)
    }

    pub(crate) fn has_accepted_change(self) -> bool {
        self.has_any(CHANGE_ACCEPTED)
    }

    /// Returns true if it has accepted the latest change, and no resend waits.
    pub(super) fn has_latest_state(self) -> bool {
        self.has_accepted_change() && !self.has_any(UNSENT)
    }

    /// For the backup: returns true if it has accepted a firing alert's latest push, even if that
    /// was a resend. A skipped one counts too.
    pub(super) fn has_latest_push(self) -> bool {
        self.has_any(FIRING_ACCEPTED | SKIPPED) && !self.has_any(PUSH_UNACCEPTED)
    }

    /// Returns true if there is a push to pass on, or a change to retry.
    pub(in crate::engine::forwarding) fn has_something_to_send(self) -> bool {
        self.has_any(UNSENT) || (self.has_pending_change() && !self.is_skipped())
    }

    pub(in crate::engine::forwarding) fn is_unsent(self) -> bool {
        self.has_any(UNSENT)
    }

    /// Returns true if resolves wait for this firing alert.
    pub(super) fn is_awaited(self) -> bool {
        self.has_any(AWAITED)
    }

    pub(crate) fn is_skipped(self) -> bool {
        self.has_any(SKIPPED)
    }

    /// The alert was pushed. Without a `change`, the push is a resend.
    pub(super) fn on_push(&mut self, change: Option<Change>) {
        let remaining = match change {
            None => self.0 & !RESOLVE_DUE,
            Some(Change::Firing) => self.0 & (AWAITED | LOST),
            Some(Change::Resolved) => self.0 & (FIRING_PENDING | FIRING_ACCEPTED | OPEN | LOST),
        };
        self.0 = remaining | UNSENT;
    }

    /// The caller keeps the destination's balance.
    pub(crate) fn set_pending(&mut self, change: Change, is_pending: bool) {
        self.set(pending_bit(change), is_pending);
        if is_pending && change == Change::Firing {
            self.open();
        }
    }

    pub(crate) fn on_delivered(&mut self, change: Change) {
        if change == Change::Firing {
            self.set(FIRING_ACCEPTED | OPEN, true);
        }
        // A firing is not the latest change while its resolve is pending.
        if !self.is_pending(Change::Resolved) {
            self.set(CHANGE_ACCEPTED, true);
        }
    }

    /// The Alertmanager has rejected the latest change, or may have lost it.
    pub(crate) fn withdraw_acceptance(&mut self) {
        self.set(CHANGE_ACCEPTED, false);
    }

    pub(in crate::engine::forwarding) fn mark_unsent(&mut self) {
        self.set(UNSENT, true);
    }

    pub(super) fn clear_unsent(&mut self) {
        self.set(UNSENT, false);
    }

    pub(super) fn set_awaited(&mut self, is_awaited: bool) {
        self.set(AWAITED, is_awaited);
    }

    /// The pending firing is not retried, and goes out with the next push.
    pub(super) fn skip(&mut self) {
        self.set(SKIPPED, true);
    }

    pub(super) fn set_push_accepted(&mut self, is_accepted: bool) {
        self.set(PUSH_UNACCEPTED, !is_accepted);
    }

    /// All that holds for either.
    pub(super) fn merged(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns true if its incident may be open.
    pub(crate) fn is_open(self) -> bool {
        self.has_any(OPEN)
    }

    pub(crate) fn is_lost(self) -> bool {
        self.has_any(LOST)
    }

    /// Returns true if the incident may be open, and the Alertmanager knows when it ends.
    pub(crate) fn has_end(self) -> bool {
        self.is_open() && !self.is_lost()
    }

    pub(crate) fn open(&mut self) {
        self.set(OPEN, true);
    }

    pub(crate) fn lose(&mut self) {
        self.set(LOST, self.is_open());
    }

    pub(crate) fn regain(&mut self) {
        self.set(LOST, false);
    }

    pub(crate) fn close(&mut self) {
        self.set(OPEN | LOST, false);
    }

    pub(crate) fn is_resolve_due(self) -> bool {
        self.has_any(RESOLVE_DUE)
    }

    pub(crate) fn set_resolve_due(&mut self, is_due: bool) {
        self.set(RESOLVE_DUE, is_due);
    }
}
