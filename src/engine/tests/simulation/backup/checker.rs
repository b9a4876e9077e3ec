//! Checks the observations of a run against the guarantees of the backup.
//!
//! - While tocsin runs and its receivers work, a stranded, unmuted alert is in an open backup
//!   incident within `group_wait` plus `group_interval` plus the peer wait. Time counts from the
//!   alert's first push after a startup.
//! - tocsin notifies an alert as firing only if it was stranded.
//! - No two senders share an incident, so none can resolve another's.
//! - tocsin resolves an alert only with a [`Reason`], so never because its rule engine is silent.
//! - tocsin resolves all of its incidents.

use std::collections::BTreeMap;
use std::time::Duration;

use super::coverage::Coverage;
use super::resolves::{Pushes, Reason};
use super::{
    ALERTS, Deployment, GROUP_INTERVAL, GROUP_WAIT, Message, NAMES, Observation, PEER_TIMEOUT,
    Sidecars, index_of,
};
use crate::engine::tests::sim::{START, secs};
use crate::model::Timestamp;

/// An integration and a group key.
type IncidentKey<'a> = (&'a str, &'a str);

fn key_of(message: &Message) -> IncidentKey<'_> {
    (&message.to, &message.group)
}

/// An incident as its last notification left it. It is open while it lists a firing alert.
struct Incident {
    /// `None` for an Alertmanager.
    sidecar: Option<usize>,
    firing: [bool; ALERTS],
}

#[derive(Default)]
pub(super) struct Pager<'a>(BTreeMap<IncidentKey<'a>, Incident>);

impl<'a> Pager<'a> {
    pub(super) fn after(observations: &'a [(Timestamp, Observation)]) -> Self {
        let mut pager = Self::default();
        for (_, observation) in observations {
            if let Observation::Notified { sidecar, message } = observation {
                pager.receive(*sidecar, message, |_| false);
            }
        }
        pager
    }

    /// Returns the previous state of the incident. A message that leaves it open does not remove
    /// the alerts that its sender `awaits`.
    fn receive(
        &mut self,
        sidecar: Option<usize>,
        message: &'a Message,
        awaits: impl Fn(usize) -> bool,
    ) -> Option<Incident> {
        let stays_open = message.alerts.iter().any(|(_, fires)| *fires);
        let before = self.0.get(&key_of(message)).filter(|_| stays_open);
        let mut firing: [bool; ALERTS] = std::array::from_fn(|alert| {
            before.is_some_and(|before| before.firing[alert]) && awaits(alert)
        });
        message.alerts.iter().for_each(|(name, fires)| firing[index_of(name)] = *fires);
        self.0.insert(key_of(message), Incident { sidecar, firing })
    }

    fn has_backup_incident(&self, alert: usize) -> bool {
        self.0.values().any(|incident| incident.sidecar.is_some() && incident.firing[alert])
    }

    pub(super) fn open_backup_incident(&self) -> Option<IncidentKey<'a>> {
        let is_open =
            |incident: &Incident| incident.sidecar.is_some() && incident.firing.contains(&true);
        self.0.iter().find(|(_, incident)| is_open(incident)).map(|(key, _)| *key)
    }
}

/// What the runs have exercised.
#[derive(Debug, Default)]
pub(super) struct Exercised {
    /// How often a stranded alert had to get an incident.
    pub(super) stranded: usize,
    /// How often an Alertmanager notified a stranded alert as resolved.
    pub(super) timed_out: usize,
    /// How often tocsin resolved a timeout because the rule engine kept pushing.
    pub(super) confirmed: usize,
    /// How often it did so after a day.
    pub(super) abandoned: usize,
    /// The longest time without an incident, less the peer wait.
    longest_gap: Duration,
}

impl Exercised {
    pub(super) fn add(&mut self, other: &Self) {
        self.stranded += other.stranded;
        self.timed_out += other.timed_out;
        self.confirmed += other.confirmed;
        self.abandoned += other.abandoned;
        self.longest_gap = self.longest_gap.max(other.longest_gap);
    }
}

struct Sidecar<'a> {
    coverage: Coverage,
    pushes: Pushes,
    last_stranded: [Option<Timestamp>; ALERTS],
    /// Since when each alert has needed an incident and had none.
    waiting_since: [Option<Timestamp>; ALERTS],
    has_notified: [bool; ALERTS],
    /// Its peer notified while it was down, and the two have not run together since.
    lacks_peer_log: bool,
    /// The time of the flush that last resolved an alert in an incident.
    resolved_at: BTreeMap<(IncidentKey<'a>, usize), Timestamp>,
}

struct Checker<'a> {
    deployment: Deployment,
    sidecars: Vec<Sidecar<'a>>,
    pager: Pager<'a>,
    receivers_work: bool,
    silenced_until: [Timestamp; ALERTS],
    exercised: Exercised,
}

/// Returns the first violation in `observations`, which are in the order of time.
pub(super) fn check(
    deployment: Deployment,
    observations: &[(Timestamp, Observation)],
) -> Result<Exercised, String> {
    let sidecar = |_| Sidecar {
        coverage: Coverage::new(deployment),
        pushes: Pushes::default(),
        last_stranded: [None; ALERTS],
        waiting_since: [None; ALERTS],
        has_notified: [false; ALERTS],
        lacks_peer_log: false,
        resolved_at: BTreeMap::new(),
    };
    let mut checker = Checker {
        deployment,
        sidecars: (0..deployment.sidecar_count()).map(sidecar).collect(),
        pager: Pager::default(),
        receivers_work: true,
        silenced_until: [Timestamp::ZERO; ALERTS],
        exercised: Exercised::default(),
    };
    let mut second = START;
    for (at, observation) in observations {
        while second < *at {
            checker.observe(second)?;
            // Nothing is required of sidecars that are down, which may last a day.
            let is_running = checker.sidecars.iter().any(|sidecar| sidecar.coverage.is_running());
            second = second + secs(if is_running { 1 } else { at.since(second).as_secs().max(1) });
        }
        checker.observe(*at)?;
        checker
            .apply(*at, observation)
            .map_err(|violation| format!("at {:?}: {violation}", at.since(START)))?;
        checker.observe(*at)?;
    }
    match checker.pager.open_backup_incident() {
        Some(key) => Err(format!("{key:?} is never resolved")),
        None => Ok(checker.exercised),
    }
}

impl<'a> Checker<'a> {
    fn apply(&mut self, now: Timestamp, observation: &'a Observation) -> Result<(), String> {
        match observation {
            Observation::Started(sidecar) => {
                self.sidecars[*sidecar].coverage.start(now);
                if self.sidecars.iter().all(|sidecar| sidecar.coverage.is_running()) {
                    self.sidecars.iter_mut().for_each(|sidecar| sidecar.lacks_peer_log = false);
                }
            }
            Observation::Stopped(sidecar) => self.sidecars[*sidecar].coverage.stop(now),
            Observation::Killed(sidecar) => self.sidecars[*sidecar].coverage.kill(now),
            Observation::Pushed { sidecar, pushes } => {
                for push in pushes {
                    self.sidecars[*sidecar].coverage.push(*push, now);
                    self.sidecars[*sidecar].pushes.record(now, *push);
                }
            }
            Observation::Accepted { sidecar, alertmanager, pushes } => {
                self.sidecars[*sidecar].coverage.accept(*alertmanager, pushes, now);
            }
            Observation::ReceiversWork(work) => self.receivers_work = *work,
            Observation::Silenced { alert, until } => {
                self.silenced_until[*alert] = self.silenced_until[*alert].max(*until);
            }
            Observation::Notified { sidecar, message } => {
                return self.notified(now, *sidecar, message);
            }
        }
        Ok(())
    }

    fn notified(
        &mut self,
        now: Timestamp,
        sender: Option<usize>,
        message: &'a Message,
    ) -> Result<(), String> {
        let key = key_of(message);
        let site = |sidecar: Option<usize>| sidecar.map(|sidecar| self.deployment.site(sidecar));
        let awaits =
            |alert| sender.is_some_and(|index| self.sidecars[index].coverage.awaits(alert, now));
        if self
            .pager
            .receive(sender, message, awaits)
            .is_some_and(|before| site(before.sidecar) != site(sender))
        {
            return Err(format!("{key:?} is another sender's incident"));
        }
        if let Some(index) = sender.filter(|_| self.deployment.sidecars == Sidecars::Cluster) {
            let peer = &mut self.sidecars[1 - index];
            peer.lacks_peer_log |= !peer.coverage.is_running();
        }
        for (name, is_firing) in &message.alerts {
            let alert = index_of(name);
            let Some(index) = sender else {
                let is_stranded =
                    self.sidecars.iter().any(|sidecar| sidecar.coverage.is_stranded(alert, now));
                self.exercised.timed_out += usize::from(is_stranded && !is_firing);
                continue;
            };
            if !is_firing {
                self.check_resolve(index, alert, message)?;
            }
            let is_from_peer = self.deployment.sidecars == Sidecars::Cluster
                && self.sidecars[1 - index].has_notified[alert];
            let sidecar = &mut self.sidecars[index];
            if *is_firing {
                let resolved_at = sidecar.resolved_at.get(&(key, alert)).copied().unwrap_or(START);
                if !is_from_peer && sidecar.last_stranded[alert].is_none_or(|at| at < resolved_at) {
                    return Err(format!("sidecar {index} notifies {name}, which was not stranded"));
                }
                sidecar.has_notified[alert] = true;
            } else if message.is_confirmed {
                sidecar.resolved_at.insert((key, alert), message.as_of);
            }
        }
        Ok(())
    }

    fn check_resolve(
        &mut self,
        index: usize,
        alert: usize,
        message: &Message,
    ) -> Result<(), String> {
        let is_from_peer = self.deployment.sidecars == Sidecars::Cluster
            && self.sidecars[1 - index].resolved_at.contains_key(&(key_of(message), alert))
            && self.sidecars[1 - index].pushes.reason(alert, message.as_of).is_some();
        match self.sidecars[index].pushes.reason(alert, message.as_of) {
            Some(Reason::Confirmed) => self.exercised.confirmed += 1,
            Some(Reason::Abandoned) => self.exercised.abandoned += 1,
            None if !is_from_peer => {
                return Err(format!(
                    "sidecar {index} resolves {}, which may be firing",
                    NAMES[alert]
                ));
            }
            Some(Reason::Explicit) | None => {}
        }
        Ok(())
    }

    /// Notes which alerts are stranded at `now`, and fails if the backup has not opened an
    /// incident for one within `group_wait` plus `group_interval` plus the peer wait.
    fn observe(&mut self, now: Timestamp) -> Result<(), String> {
        for (index, sidecar) in self.sidecars.iter_mut().enumerate() {
            let is_second_peer = self.deployment.sidecars == Sidecars::Cluster && index == 1;
            let peer_wait = if is_second_peer { PEER_TIMEOUT } else { Duration::ZERO };
            for (alert, name) in NAMES.iter().enumerate() {
                let is_stranded = sidecar.coverage.is_stranded(alert, now);
                if is_stranded || sidecar.coverage.may_be_forced(alert, now) {
                    sidecar.last_stranded[alert] = Some(now);
                }
                let is_waiting = is_stranded
                    && sidecar.coverage.is_pushed_since_startup(alert)
                    // It cannot know that the peer's message left out an alert that it had notified.
                    && !(sidecar.lacks_peer_log && sidecar.has_notified[alert])
                    && !sidecar.coverage.may_be_excused(alert, now)
                    && self.receivers_work
                    && self.silenced_until[alert] < now
                    && !self.pager.has_backup_incident(alert);
                let since = &mut sidecar.waiting_since[alert];
                if !is_waiting {
                    *since = None;
                    continue;
                }
                self.exercised.stranded += usize::from(since.is_none());
                let since = *since.get_or_insert(now);
                let gap = now.since(since).saturating_sub(peer_wait);
                self.exercised.longest_gap = self.exercised.longest_gap.max(gap);
                if gap > GROUP_WAIT + GROUP_INTERVAL {
                    let (from, to) = (since.since(START), now.since(START));
                    return Err(format!(
                        "{name} is stranded at sidecar {index} without an incident from {from:?} to {to:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Push, SINGLE};
    use super::*;

    /// Checks these notifications of `a`, which is pushed at startup and never accepted: it is
    /// stranded at 20s. A notification at 100s follows its resolve.
    fn violation(notifications: &[(u64, Option<usize>, bool)]) -> Option<String> {
        let push = Push { alert: 0, is_firing: true, ends_at: START + secs(100) };
        let mut observations = vec![
            (START, Observation::Started(0)),
            (START, Observation::Pushed { sidecar: 0, pushes: vec![push] }),
        ];
        for (seconds, sidecar, is_firing) in notifications {
            let at = START + secs(*seconds);
            let message = Message {
                late: Vec::new(),
                at,
                as_of: at,
                to: "team".to_owned(),
                group: "key".to_owned(),
                alerts: vec![("a".to_owned(), *is_firing)],
                is_confirmed: true,
                is_backup: sidecar.is_some(),
                is_reminder: false,
            };
            if *seconds == 100 {
                let pushes = vec![Push { alert: 0, is_firing: false, ends_at: at }];
                observations.push((at, Observation::Pushed { sidecar: 0, pushes }));
            }
            observations.push((at, Observation::Notified { sidecar: *sidecar, message }));
        }
        check(SINGLE, &observations).err()
    }

    #[test]
    fn each_guarantee_can_fail() {
        let resolve = (100, Some(0), false);
        assert_eq!(violation(&[(20, Some(0), true), resolve]), None);
        assert_eq!(violation(&[(38, Some(0), true), resolve]), None);
        for (notifications, expected) in [
            (&[(39, Some(0), true), resolve][..], "without an incident from 20s to 39s"),
            (&[(20, Some(0), true), (30, Some(0), false), resolve][..], "may be firing"),
            (&[(20, Some(0), true), (200, Some(0), false)][..], "may be firing"),
            (&[(19, Some(0), true), resolve][..], "was not stranded"),
            (&[(6, None, true), (20, Some(0), false)][..], "another sender's incident"),
            (&[(20, Some(0), true)][..], "never resolved"),
        ] {
            let violation = violation(notifications).unwrap_or_default();
            assert!(violation.contains(expected), "{expected}: {violation}");
        }
    }
}
