//! The list of all that goes wrong with a rule engine, the link, Alertmanager, tocsin and the pager.
//!
//! Each simulation draws from the whole list, and names what it excludes. So a disturbance that
//! is added here is tried against every rule.

use std::ops::Range;

use fastrand::Rng;

use super::link::{Condition, Response};
use crate::engine::tests::sim::Answer;
use crate::engine::tests::simulation::notifier::Downtime;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disturbance {
    /// Only tocsin's link has this condition.
    Link(Condition),
    /// A replica's peers cannot reach it either.
    Partition(Response),
    /// A replica leaves discovery, and keeps running.
    NotDiscovered,
    /// tocsin's queues hold two alerts, so they overflow. That lasts for the whole run.
    SmallQueues,
    /// The cluster port is unreachable.
    UnreadableLog,
    UnreadableCounters,
    /// Every request gets a 401, until a reload gives each entry the new password.
    ChangedPassword,

    /// Alertmanager stops, and restarts without its alerts.
    Outage,
    /// Likewise, but a proxy keeps the connection open, and responds with 502.
    OutageBehindProxy,
    /// Alertmanager is killed, and restarts with the log and the silences of its last maintenance.
    Crash,
    /// A restart behind a proxy, during which no request fails.
    QuickRestart,
    /// Alertmanager stops, and returns at another address.
    Move,
    /// Likewise, but the new address is listed at once, and the old one leaves discovery halfway.
    Replace,
    /// Another replica takes over the address. It has the log, but not the alerts.
    Failover(Age),
    /// Alertmanager is suspended. It reads the requests of that time when it resumes.
    Freeze(Order),
    Reload,

    Tocsin(Downtime),
    /// tocsin is down, and pushes wait in the socket that systemd keeps open.
    FailsToStart,
    /// tocsin crashes, and the Alertmanagers stop with it.
    Reboot,
    /// A reload changes a setting of tocsin's entry of `alertmanagers`.
    ChangedEntry,
    /// The clock of tocsin and its senders is set back. One that jumps ahead is
    /// [`Downtime::Frozen`].
    ClockSetBack,

    Pager(Answer),

    /// The rule engine stops. It returns without its alerts, and waits for each rule's `for` again.
    RuleEngineRestart,
    /// A reload removes rules, whose alerts get no resolve.
    RemovedRules,
    /// tocsin rejects the rule engine's pushes, as after a changed password.
    RejectedPushes,
}

/// Whether a process started before or after the one that it replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Age {
    Older,
    Newer,
}

/// The order in which Alertmanager applies the requests that have waited, which is a race.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    AsSent,
    Reversed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Link,
    Alertmanager,
    Tocsin,
    Pager,
    RuleEngine,
}

const ALL: [Disturbance; 52] = {
    use Condition::{Blocked, FailsBadAlert};
    use Disturbance::{Failover, Freeze, Link, Pager, Partition, Tocsin};
    use Response::Status;
    [
        Disturbance::Reload,
        Disturbance::Outage,
        Disturbance::OutageBehindProxy,
        Disturbance::Crash,
        Disturbance::QuickRestart,
        Disturbance::Move,
        Disturbance::Replace,
        Failover(Age::Older),
        Failover(Age::Newer),
        Freeze(Order::AsSent),
        Freeze(Order::Reversed),
        Link(Blocked(Response::Refused)),
        Link(Blocked(Response::Timeout)),
        Link(Blocked(Response::Closed)),
        Link(Blocked(Response::LoginPage)),
        Link(Blocked(Response::RateLimited)),
        Link(Blocked(Status(400))),
        Link(Blocked(Status(502))),
        Link(Blocked(Status(503))),
        Link(Condition::LosesResponses),
        Link(Condition::Overloaded),
        Link(Condition::GatewayTimeout),
        Link(Condition::FailsAfterApplying(500)),
        Link(Condition::FailsAfterApplying(503)),
        Link(Condition::Delayed),
        Link(Condition::StatusHangs),
        Link(Condition::Slow),
        Link(Condition::RejectsProbes),
        Link(FailsBadAlert(Status(400))),
        Link(FailsBadAlert(Status(500))),
        Link(FailsBadAlert(Response::Timeout)),
        Partition(Response::Refused),
        Partition(Response::Timeout),
        Disturbance::NotDiscovered,
        Disturbance::SmallQueues,
        Disturbance::UnreadableLog,
        Disturbance::UnreadableCounters,
        Disturbance::ChangedPassword,
        Tocsin(Downtime::Stop),
        Tocsin(Downtime::Kill),
        Tocsin(Downtime::Frozen),
        Disturbance::FailsToStart,
        Disturbance::Reboot,
        Disturbance::ChangedEntry,
        Disturbance::ClockSetBack,
        Pager(Answer::Retry),
        Pager(Answer::Refuse),
        Pager(Answer::Never),
        Pager(Answer::Lost),
        Disturbance::RuleEngineRestart,
        Disturbance::RemovedRules,
        Disturbance::RejectedPushes,
    ]
};

impl Disturbance {
    pub(crate) const ALL: [Self; 52] = ALL;

    pub(crate) fn all_except(is_excluded: impl Fn(Self) -> bool) -> Vec<Self> {
        ALL.into_iter().filter(|it| !is_excluded(*it)).collect()
    }

    /// Each part is as likely as the others, however many disturbances it has.
    pub(crate) fn draw(random: &mut Rng, pool: &[Self]) -> Self {
        let mut parts = Vec::from_iter(pool.iter().map(|it| it.part()));
        parts.dedup();
        let part = random.choice(parts).unwrap();
        random.choice(Vec::from_iter(pool.iter().copied().filter(|it| it.part() == part))).unwrap()
    }

    pub(crate) fn part(self) -> Part {
        match self {
            Self::Link(_)
            | Self::Partition(_)
            | Self::NotDiscovered
            | Self::SmallQueues
            | Self::UnreadableLog
            | Self::UnreadableCounters
            | Self::ChangedPassword => Part::Link,
            Self::Outage
            | Self::OutageBehindProxy
            | Self::Crash
            | Self::QuickRestart
            | Self::Move
            | Self::Replace
            | Self::Failover(_)
            | Self::Freeze(_)
            | Self::Reload => Part::Alertmanager,
            Self::Tocsin(_)
            | Self::FailsToStart
            | Self::Reboot
            | Self::ChangedEntry
            | Self::ClockSetBack => Part::Tocsin,
            Self::Pager(_) => Part::Pager,
            Self::RuleEngineRestart | Self::RemovedRules | Self::RejectedPushes => Part::RuleEngine,
        }
    }

    /// Returns true if it is over at once.
    pub(crate) fn is_instant(self) -> bool {
        matches!(
            self,
            Self::QuickRestart
                | Self::Failover(_)
                | Self::Reload
                | Self::SmallQueues
                | Self::ChangedEntry
                | Self::ClockSetBack
                | Self::RemovedRules
        )
    }

    /// Returns true if only the search of `forwarding` tries it. That has a backup too.
    pub(crate) fn is_only_searched(self) -> bool {
        self.part() == Part::RuleEngine
            || matches!(self, Self::Crash | Self::Replace | Self::ChangedPassword)
    }

    /// Returns true if it only hides the evidence that a backup needs.
    pub(crate) fn only_hides_evidence(self) -> bool {
        matches!(self, Self::UnreadableLog | Self::UnreadableCounters)
    }

    pub(crate) fn condition(self) -> Option<Condition> {
        match self {
            Self::Link(condition) => Some(condition),
            Self::Partition(response) => Some(Condition::Blocked(response)),
            Self::ChangedPassword => Some(Condition::Blocked(Response::Status(401))),
            _ => None,
        }
    }

    pub(crate) fn stops_alertmanager(self) -> bool {
        matches!(self, Self::Outage | Self::OutageBehindProxy | Self::Crash)
            || matches!(self, Self::Move | Self::Replace | Self::Reboot)
    }

    /// Returns true if the Alertmanager has lost its alerts afterwards.
    pub(crate) fn restarts_alertmanager(self) -> bool {
        self.stops_alertmanager() || matches!(self, Self::QuickRestart | Self::Failover(_))
    }

    /// Returns true if a replica that has it alone leaves its cluster.
    pub(crate) fn isolates(self) -> bool {
        self.stops_alertmanager() || matches!(self, Self::Partition(_) | Self::Freeze(_))
    }

    /// How tocsin is down meanwhile.
    pub(crate) fn downtime(self) -> Option<Downtime> {
        match self {
            Self::Tocsin(how) => Some(how),
            Self::FailsToStart | Self::Reboot => Some(Downtime::Kill),
            _ => None,
        }
    }
}

/// One disturbance in a run. Episodes may overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Episode {
    pub(crate) disturbance: Disturbance,
    /// The replica that has it, or `None` for all.
    pub(crate) replica: Option<usize>,
    /// In seconds since the start of the run.
    pub(crate) period: Range<u64>,
}

impl Episode {
    pub(crate) fn new(
        disturbance: Disturbance,
        replica: Option<usize>,
        period: Range<u64>,
    ) -> Self {
        let end = if disturbance.is_instant() { period.start } else { period.end };
        Self { disturbance, replica, period: period.start..end }
    }

    pub(super) fn touches(&self, replica: usize) -> bool {
        self.replica.is_none_or(|it| it == replica)
    }
}
