//! What happens after an Alertmanager restarts. Pure: time is an argument.
//!
//! A restarted Alertmanager has lost its alerts, but not its notification log. Suppose that it had
//! paged for `a` and `b` in one group, and first receives the resolve of `b`. It then reports the
//! whole group as resolved, although `a` still fires. Three steps prevent that false resolve:
//!
//! 1. A [`Handshake`] reads the start time from `/api/v2/status`. Another one means a restart, or
//!    a failover (`identity.rs`).
//! 2. The [`Resend`] sends the firing alerts again. The store selects them, and calls that a
//!    *refill*.
//! 3. The store's gate holds the resolves until the Alertmanager has those alerts.
//!
//! A script pushes an alert once, so only tocsin can resend it. A rule engine may have restarted with
//! the Alertmanager, and tocsin's copies of its alerts may be stale. If nothing has been pushed
//! meanwhile, those wait for the next push.
//!
//! Each step has its own phases, because they overlap: a second restart can come before a resend.
//!
//! | Step | From | When | To |
//! |---|---|---|---|
//! | Handshake | | The target is discovered | `Due` |
//! | | `Done` | It is unreachable, or is failing and nothing is left of a batch | `Due` |
//! | | any | Another task finds a new process | `Urgent` |
//! | | `Due`, `Urgent` | The next request starts | `Done` |
//! | | `Urgent` | A running handshake finds that process | `Done` |
//! | Resend | any | A handshake finds a new process | `Due(All)` |
//! | | any | It replaces a known one, with no push since | `Due(Events)` |
//! | | any | tocsin itself has restarted during the hold | `Due(Interrupted)` |
//! | | `Due(Events)` | A push arrives | `Due(All)` |
//! | | `Due(Events)` | The store is asked for the alerts | `AwaitingPush` |
//! | | `AwaitingPush` | A push arrives | `Due(RuleEngines)` |
//! | | any other `Due` | The store is asked for the alerts | `Done` |
//!
//! A request also does its own handshake if it needs a new connection, or if the status is old: see
//! `Manager::post`. [`super::KnownTargets`] keeps the start times across a restart of tocsin.

use crate::model::{Refill, Timestamp};

/// Whether the start time must be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Handshake {
    Done,
    /// There may be no connection. The next request reads it when it opens one.
    Due,
    /// There is probably a new process, perhaps behind an open connection to a proxy.
    Urgent,
}

/// Which firing alerts have yet to be fetched from the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Resend {
    Done,
    /// Nothing else is sent before these.
    Due(Refill),
    /// The rule engines' alerts follow when a push shows that a sender is running.
    AwaitingPush,
}

/// Whether an Alertmanager has accepted everything that was pushed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Traffic {
    /// It has, so nothing shows that the rule engines still run.
    Idle,
    Busy,
}

/// The restart state of one Alertmanager.
#[derive(Debug)]
pub(super) struct Restart {
    /// The start time of the known process.
    pub(super) started_at: Option<Timestamp>,
    /// Since when other senders can reach that process.
    pub(super) serving_since: Option<Timestamp>,
    traffic: Traffic,
    handshake: Handshake,
    resend: Resend,
}

impl Restart {
    pub(super) fn new() -> Self {
        Self {
            started_at: None,
            serving_since: None,
            traffic: Traffic::Busy,
            handshake: Handshake::Due,
            resend: Resend::Done,
        }
    }

    pub(super) fn is_resend_due(&self) -> bool {
        matches!(self.resend, Resend::Due(_))
    }

    pub(super) fn on_push(&mut self) {
        self.traffic = Traffic::Busy;
        match self.resend {
            Resend::Due(Refill::Events) => self.resend = Resend::Due(Refill::All),
            Resend::AwaitingPush => self.resend = Resend::Due(Refill::RuleEngines),
            Resend::Due(_) | Resend::Done => {}
        }
    }

    /// The Alertmanager has accepted a request.
    pub(super) fn on_accepted(&mut self, traffic: Traffic) {
        self.traffic = traffic;
    }

    pub(super) fn on_contact_lost(&mut self) {
        if self.handshake == Handshake::Done {
            self.handshake = Handshake::Due;
        }
    }

    /// Another task has found a new process. It used another connection, so a handshake verifies that.
    pub(super) fn on_reported_process(&mut self) {
        self.handshake = Handshake::Urgent;
        self.traffic = Traffic::Busy;
    }

    /// The next request starts. Returns the handshake that it must do.
    pub(super) fn take_handshake(&mut self) -> Handshake {
        std::mem::replace(&mut self.handshake, Handshake::Done)
    }

    /// A handshake has found a new process, which serves the address `since` then. It `needs` all firing
    /// alerts, unless it got them before tocsin's own restart.
    pub(super) fn on_process(&mut self, started_at: Timestamp, since: Timestamp, needs: Refill) {
        // If nothing has been pushed meanwhile, the rule engines may have restarted too, and their
        // stale alerts would page.
        let may_be_stale = self.traffic == Traffic::Idle && self.started_at.is_some();
        match needs {
            Refill::Nothing => {}
            Refill::All if may_be_stale => self.resend = Resend::Due(Refill::Events),
            refill => self.resend = Resend::Due(refill),
        }

        self.started_at = Some(started_at);
        self.serving_since = Some(since);
        if self.handshake == Handshake::Urgent {
            self.handshake = Handshake::Done;
        }
    }

    /// The store is asked for the pending alerts. Returns whose firing alerts it must add.
    pub(super) fn take_refill(&mut self) -> Refill {
        let Resend::Due(refill) = self.resend else { return Refill::Nothing };
        self.resend = if refill == Refill::Events { Resend::AwaitingPush } else { Resend::Done };
        refill
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_at_any_step_of_a_restart_brings_the_rule_engines_alerts() {
        for (pushed_before, expected) in [
            (0, &[Refill::All][..]),
            (1, &[Refill::All]),
            (2, &[Refill::Events, Refill::RuleEngines]),
        ] {
            let mut restart =
                Restart { started_at: Some(Timestamp::from_unix(1, 0)), ..Restart::new() };
            restart.on_accepted(Traffic::Idle);

            let mut refills = Vec::new();
            for step in 0..3 {
                if step == pushed_before {
                    restart.on_push();
                }
                if step == 0 {
                    let at = Timestamp::from_unix(2, 0);
                    restart.on_process(at, at, Refill::All);
                } else {
                    refills.push(restart.take_refill());
                }
            }
            refills.retain(|it| *it != Refill::Nothing);
            assert_eq!(refills, expected, "pushed before step {pushed_before}");
        }
    }
}
