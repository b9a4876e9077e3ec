//! How far one alert has come at one Alertmanager.
//!
//! A *change* is the alert firing or resolving. A *refill* resends the firing alerts to an Alertmanager that
//! has restarted, and an *open-ended event* is a script's alert without `endsAt`.
//!
//! An alert can be in several of these states at once. For example, its firing and its resolve are
//! both pending while the firing's request is in flight.
//!
//! | State | Begins when | Ends when |
//! |---|---|---|
//! | Firing pending | It fires, or an open-ended event is renewed | The firing gets its outcome |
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
//! Snapshots store all of them but Unsent, Awaited and Resolve due.

use std::marker::PhantomData;

use crate::model::Change;

/// With the default value, the Alertmanager has nothing of the alert, and is due nothing.
///
/// There is one for each alert at each Alertmanager, so it is packed into two bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    stored: Flags<Stored>,
    sending: Flags<Sending>,
}

/// The values are part of the journal format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stored {
    FiringPending = 1,
    ResolvePending = 2,
    ChangeAccepted = 4,
    FiringAccepted = 8,
    Open = 16,
    Lost = 32,
    PushUnaccepted = 64,
    Skipped = 128,
}

/// What the running tocsin is about to send.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sending {
    Unsent = 1,
    Awaited = 2,
    ResolveDue = 4,
}

trait Flag: Copy {
    fn bit(self) -> u8;
}

impl Flag for Stored {
    fn bit(self) -> u8 {
        self as u8
    }
}

impl Flag for Sending {
    fn bit(self) -> u8 {
        self as u8
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Flags<F>(u8, PhantomData<F>);

impl<F> Default for Flags<F> {
    fn default() -> Self {
        Self(0, PhantomData)
    }
}

impl<F: Flag> Flags<F> {
    fn has(self, flag: F) -> bool {
        self.0 & flag.bit() != 0
    }

    fn set(&mut self, flag: F, is_on: bool) {
        self.0 = if is_on { self.0 | flag.bit() } else { self.0 & !flag.bit() };
    }

    fn retain(&mut self, flags: &[F]) {
        self.0 &= flags.iter().fold(0, |bits, flag| bits | flag.bit());
    }

    fn union(self, other: Self) -> Self {
        Self(self.0 | other.0, PhantomData)
    }
}

fn pending(change: Change) -> Stored {
    match change {
        Change::Firing => Stored::FiringPending,
        Change::Resolved => Stored::ResolvePending,
    }
}

impl Progress {
    pub(crate) fn from_stored(byte: u8) -> Self {
        Self { stored: Flags(byte, PhantomData), ..Self::default() }
    }

    /// What survives a restart of tocsin.
    pub(crate) fn durable(self) -> Self {
        Self::from_stored(self.to_stored())
    }

    pub(crate) fn to_stored(self) -> u8 {
        self.stored.0
    }

    /// The alert was pushed. Without a `change`, the push is a resend.
    pub(super) fn on_push(&mut self, change: Option<Change>) {
        use Stored::{FiringAccepted, FiringPending, Lost, Open};
        match change {
            None => self.set_resolve_due(false),
            Some(Change::Firing) => {
                self.stored.retain(&[Lost]);
                self.sending.retain(&[Sending::Awaited]);
            }
            Some(Change::Resolved) => {
                self.stored.retain(&[FiringPending, FiringAccepted, Open, Lost]);
                self.sending = Flags::default();
            }
        }
        self.mark_unsent();
    }

    /// All that holds for either.
    pub(super) fn merged(self, other: Self) -> Self {
        Self { stored: self.stored.union(other.stored), sending: self.sending.union(other.sending) }
    }
}

/// The changes: which are pending, and which the Alertmanager has accepted.
impl Progress {
    pub(crate) fn is_pending(self, change: Change) -> bool {
        self.stored.has(pending(change))
    }

    pub(crate) fn has_pending_change(self) -> bool {
        self.is_pending(Change::Firing) || self.is_pending(Change::Resolved)
    }

    pub(super) fn count_pending(self) -> u64 {
        u64::from(self.is_pending(Change::Firing)) + u64::from(self.is_pending(Change::Resolved))
    }

    /// This stays true when the alert resolves.
    pub(crate) fn has_accepted_firing(self) -> bool {
        self.stored.has(Stored::FiringAccepted)
    }

    pub(crate) fn has_accepted_change(self) -> bool {
        self.stored.has(Stored::ChangeAccepted)
    }

    /// For the backup: returns true if it has accepted a firing alert's latest push, even if that
    /// was a resend. A skipped one counts too.
    pub(super) fn has_latest_push(self) -> bool {
        (self.has_accepted_firing() || self.is_skipped())
            && !self.stored.has(Stored::PushUnaccepted)
    }

    pub(crate) fn is_skipped(self) -> bool {
        self.stored.has(Stored::Skipped)
    }

    /// The caller updates the destination's balance.
    pub(crate) fn set_pending(&mut self, change: Change, is_pending: bool) {
        self.stored.set(pending(change), is_pending);
        if is_pending && change == Change::Firing {
            self.open();
        }
    }

    pub(crate) fn on_delivered(&mut self, change: Change) {
        if change == Change::Firing {
            self.stored.set(Stored::FiringAccepted, true);
            self.open();
        }
        // A firing is not the latest change while its resolve is pending.
        if !self.is_pending(Change::Resolved) {
            self.stored.set(Stored::ChangeAccepted, true);
        }
    }

    /// The Alertmanager has rejected the latest change, or may have lost it.
    pub(crate) fn withdraw_acceptance(&mut self) {
        self.stored.set(Stored::ChangeAccepted, false);
    }

    /// The pending firing is not retried, and goes out with the next push.
    pub(super) fn skip(&mut self) {
        self.stored.set(Stored::Skipped, true);
    }

    pub(super) fn set_push_accepted(&mut self, is_accepted: bool) {
        self.stored.set(Stored::PushUnaccepted, !is_accepted);
    }
}

/// The incident at the pager.
impl Progress {
    /// Returns true if the incident may be open.
    pub(crate) fn is_open(self) -> bool {
        self.stored.has(Stored::Open)
    }

    pub(crate) fn is_lost(self) -> bool {
        self.stored.has(Stored::Lost)
    }

    /// Returns true if the incident may be open, and the Alertmanager knows when it ends.
    pub(crate) fn has_end(self) -> bool {
        self.is_open() && !self.is_lost()
    }

    pub(crate) fn open(&mut self) {
        self.stored.set(Stored::Open, true);
    }

    pub(crate) fn lose(&mut self) {
        self.stored.set(Stored::Lost, self.is_open());
    }

    pub(crate) fn regain(&mut self) {
        self.stored.set(Stored::Lost, false);
    }

    pub(crate) fn close(&mut self) {
        self.stored.set(Stored::Open, false);
        self.stored.set(Stored::Lost, false);
    }
}

/// What is to be sent next.
impl Progress {
    /// Returns true if it has accepted the latest change, and no resend waits.
    pub(super) fn has_latest_state(self) -> bool {
        self.has_accepted_change() && !self.is_unsent()
    }

    /// Returns true if there is a push to pass on, or a change to retry.
    pub(in crate::engine::forwarding) fn has_something_to_send(self) -> bool {
        self.is_unsent() || (self.has_pending_change() && !self.is_skipped())
    }

    pub(in crate::engine::forwarding) fn is_unsent(self) -> bool {
        self.sending.has(Sending::Unsent)
    }

    pub(in crate::engine::forwarding) fn mark_unsent(&mut self) {
        self.sending.set(Sending::Unsent, true);
    }

    pub(super) fn clear_unsent(&mut self) {
        self.sending.set(Sending::Unsent, false);
    }

    /// Returns true if resolves wait for this firing alert.
    pub(super) fn is_awaited(self) -> bool {
        self.sending.has(Sending::Awaited)
    }

    pub(super) fn set_awaited(&mut self, is_awaited: bool) {
        self.sending.set(Sending::Awaited, is_awaited);
    }

    pub(crate) fn is_resolve_due(self) -> bool {
        self.sending.has(Sending::ResolveDue)
    }

    pub(crate) fn set_resolve_due(&mut self, is_due: bool) {
        self.sending.set(Sending::ResolveDue, is_due);
    }
}
