//! Which process is killed, and when.

use std::time::Duration;

use super::deployment::{GROUP_WAIT, INCIDENTS, Wiring};

/// The process that gets SIGKILL. Side 0 has the tocsin that is first in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Victim {
    None,
    Prometheus(usize),
    Tocsin(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    BeforeTheAlert,
    /// Both tocsins have the alerts, during `group_wait`.
    BeforeThePage,
    /// Around the end of `group_wait`.
    AsItPages,
    /// The other tocsin has the notification log entry.
    AfterThePage,
}

/// One run of a pair.
#[derive(Debug, Clone, Copy)]
pub(super) struct Case {
    pub(super) wiring: Wiring,
    pub(super) victim: Victim,
    pub(super) moment: Moment,
    /// The time from `moment` to the kill.
    pub(super) delay: Duration,
    /// Whether the victim is started again while the incidents last.
    pub(super) returns: bool,
}

impl Case {
    fn new(wiring: Wiring, victim: Victim, moment: Moment, returns: bool) -> Self {
        let milliseconds = match moment {
            Moment::BeforeTheAlert | Moment::AfterThePage => 0..1000,
            Moment::BeforeThePage => 0..GROUP_WAIT.as_millis() / 2,
            Moment::AsItPages => GROUP_WAIT.as_millis() - 300..GROUP_WAIT.as_millis() + 300,
        };
        let milliseconds = fastrand::u128(milliseconds);
        let delay = Duration::from_millis(u64::try_from(milliseconds).expect("a short time"));
        Self { wiring, victim, moment, delay, returns }
    }

    /// Returns true if a duplicate page is allowed: its sender died while it was in flight or not
    /// yet gossiped. `notified` is the number of pages just before and just after the kill.
    pub(super) fn may_repeat(&self, notified: (usize, usize)) -> bool {
        let is_shared = self.moment == Moment::AfterThePage && notified.0 == INCIDENTS.len();
        let is_in_flight = self.moment == Moment::AsItPages || notified != (0, 0) && !is_shared;
        matches!(self.victim, Victim::Tocsin(_)) && is_in_flight
    }
}

/// All cases if `full`. Otherwise one without a kill and one for each kind of victim, at random
/// moments.
pub(super) fn cases(full: bool) -> Vec<Case> {
    let wirings = [Wiring::EachToBoth, Wiring::EachToItsOwn];
    let victims =
        [0, 1].into_iter().flat_map(|side| [Victim::Prometheus(side), Victim::Tocsin(side)]);
    let moments =
        [Moment::BeforeTheAlert, Moment::BeforeThePage, Moment::AsItPages, Moment::AfterThePage];
    let mut cases: Vec<Case> =
        wirings.map(|wiring| Case::new(wiring, Victim::None, Moment::BeforeTheAlert, false)).into();
    let first = fastrand::bool();
    for (number, victim) in victims.enumerate() {
        for (at, &moment) in moments.iter().enumerate() {
            for (other, &wiring) in wirings.iter().enumerate() {
                let returns = (number + at + other) % 2 == usize::from(first);
                cases.push(Case::new(wiring, victim, moment, returns));
            }
        }
    }
    if !full {
        fastrand::shuffle(&mut cases);
        let kinds: [fn(&Case) -> bool; 3] = [
            |case| case.victim == Victim::None && case.wiring == Wiring::EachToItsOwn,
            |case| matches!(case.victim, Victim::Prometheus(_)),
            |case| matches!(case.victim, Victim::Tocsin(_)),
        ];
        cases = kinds.iter().filter_map(|kind| cases.iter().copied().find(kind)).collect();
    }
    cases
}
