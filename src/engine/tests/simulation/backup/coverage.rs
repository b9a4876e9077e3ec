//! Works out which alerts are stranded at one sidecar, from its pushes and the responses that it
//! got.

use std::time::Duration;

use super::{ALERTS, Deployment, FALLBACK_AFTER, Push, TRIGGER};
use crate::model::Timestamp;

/// How long a restored alert keeps firing if no rule engine resends it.
const RESTORED_FOR: Duration = Duration::from_mins(15);
/// How much of the journal a kill loses.
const LOST_BY_KILL: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Pushes {
    latest: Option<Push>,
    /// The pushes after the last one that any Alertmanager accepted, each with the uptime at its
    /// arrival.
    unaccepted: Vec<(Push, Duration)>,
    /// How many of `unaccepted`, from the oldest, a restart may have excused.
    excused: usize,
    /// What each Alertmanager accepted last.
    accepted: [Option<Push>; 2],
    firing_until: Timestamp,
    is_pushed_since_startup: bool,
}

impl Pushes {
    /// Whether the oldest unaccepted push after the first `skipped` is young. Resolves do not count:
    /// tocsin may hold them back for an Alertmanager that has restarted.
    fn is_young(&self, skipped: usize, uptime: Duration) -> bool {
        let oldest = self.unaccepted.iter().skip(skipped).find(|(push, _)| push.is_firing);
        oldest.is_some_and(|(_, at)| uptime < *at + FALLBACK_AFTER)
    }
}

pub(super) struct Coverage {
    deployment: Deployment,
    running_since: Option<Timestamp>,
    stopped_at: Timestamp,
    /// The sum of all earlier uptimes.
    past_uptime: Duration,
    /// For each Alertmanager, the uptime at which it last accepted a request.
    accepted_at: [Duration; 2],
    /// Until when the trigger may count as restored, because it timed out just before a kill.
    may_be_forced_until: Timestamp,
    alerts: [Pushes; ALERTS],
}

impl Coverage {
    pub(super) fn new(deployment: Deployment) -> Self {
        Self {
            deployment,
            running_since: None,
            stopped_at: Timestamp::ZERO,
            past_uptime: Duration::ZERO,
            accepted_at: Default::default(),
            may_be_forced_until: Timestamp::ZERO,
            alerts: Default::default(),
        }
    }

    /// Time counts only while tocsin runs, and adds up across restarts.
    fn uptime(&self, now: Timestamp) -> Duration {
        self.past_uptime + self.running_since.map_or(Duration::ZERO, |since| now.since(since))
    }

    pub(super) fn start(&mut self, now: Timestamp) {
        self.running_since = Some(now);
        if self.may_be_forced_until > self.stopped_at {
            self.may_be_forced_until = now + RESTORED_FOR;
        }
        for pushes in self.alerts.iter_mut().filter(|pushes| pushes.firing_until > self.stopped_at)
        {
            pushes.firing_until = now + RESTORED_FOR;
            let was_accepted = pushes.accepted.iter().flatten().any(|push| push.is_firing);
            if was_accepted && pushes.is_young(pushes.excused, self.past_uptime) {
                pushes.excused = pushes.unaccepted.len();
            }
        }
    }

    pub(super) fn kill(&mut self, now: Timestamp) {
        let trigger = &self.alerts[TRIGGER];
        if self.deployment.has_trigger
            && trigger.latest.is_some_and(|latest| latest.is_firing)
            && trigger.firing_until + LOST_BY_KILL >= now
        {
            self.may_be_forced_until = now + RESTORED_FOR;
        }
    }

    pub(super) fn stop(&mut self, now: Timestamp) {
        self.past_uptime = self.uptime(now);
        self.running_since = None;
        self.stopped_at = now;
        self.alerts.iter_mut().for_each(|pushes| pushes.is_pushed_since_startup = false);
    }

    pub(super) fn push(&mut self, push: Push, now: Timestamp) {
        let uptime = self.uptime(now);
        if push.alert == TRIGGER {
            self.may_be_forced_until = Timestamp::ZERO;
        }
        let pushes = &mut self.alerts[push.alert];
        // An alert that has timed out is never sent, so its pushes are not waiting to be accepted.
        if pushes.latest.is_some_and(|latest| latest.is_firing) && pushes.firing_until <= now {
            pushes.unaccepted.clear();
            pushes.excused = 0;
        }
        if pushes.latest.replace(push) != Some(push) {
            pushes.unaccepted.push((push, uptime));
        }
        pushes.firing_until = push.ends_at;
        pushes.is_pushed_since_startup = true;
    }

    pub(super) fn accept(&mut self, alertmanager: usize, accepted: &[Push], now: Timestamp) {
        self.accepted_at[alertmanager] = self.uptime(now);
        for push in accepted {
            let pushes = &mut self.alerts[push.alert];
            pushes.accepted[alertmanager] = Some(*push);
            if let Some(index) =
                pushes.unaccepted.iter().position(|(unaccepted, _)| unaccepted == push)
            {
                pushes.unaccepted.drain(..=index);
                pushes.excused = pushes.excused.saturating_sub(index + 1);
            }
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running_since.is_some()
    }

    /// Whether the alert has yet to reach a sidecar that started less than 15m ago.
    pub(super) fn awaits(&self, alert: usize, now: Timestamp) -> bool {
        self.alerts[alert].latest.is_none()
            && self.running_since.is_some_and(|since| now < since + RESTORED_FOR)
    }

    pub(super) fn is_pushed_since_startup(&self, alert: usize) -> bool {
        self.alerts[alert].is_pushed_since_startup
    }

    pub(super) fn is_stranded(&self, alert: usize, now: Timestamp) -> bool {
        self.is_stranded_without(0, alert, now)
    }

    /// Whether a trigger that tocsin could not see time out strands the alert.
    pub(super) fn may_be_forced(&self, alert: usize, now: Timestamp) -> bool {
        self.is_running()
            && now < self.may_be_forced_until
            && (alert == TRIGGER || now < self.alerts[alert].firing_until)
            && (0..self.deployment.alertmanager_count())
                .any(|alertmanager| !self.deployment.dropped(alertmanager).contains(&alert))
    }

    /// Whether the alert is stranded only by resends from before a restart. tocsin excuses those
    /// unless it has seen them rejected, which the observations do not show.
    pub(super) fn may_be_excused(&self, alert: usize, now: Timestamp) -> bool {
        !self.is_stranded_without(self.alerts[alert].excused, alert, now)
    }

    fn is_stranded_without(&self, skipped: usize, alert: usize, now: Timestamp) -> bool {
        let pushes = &self.alerts[alert];
        if self.running_since.is_none() || pushes.firing_until <= now {
            return false;
        }
        let uptime = self.uptime(now);
        let is_recent = |at: Duration| uptime < at + FALLBACK_AFTER;
        let addressed = (0..self.deployment.alertmanager_count())
            .filter(|alertmanager| !self.deployment.dropped(*alertmanager).contains(&alert));
        let is_young = pushes.is_young(skipped, uptime);
        let covers = |alertmanager: usize| {
            is_recent(self.accepted_at[alertmanager])
                && (is_young || pushes.accepted[alertmanager] == pushes.latest)
        };
        let is_forced = self.deployment.has_trigger && self.alerts[TRIGGER].firing_until > now;
        addressed.clone().next().is_some() && (is_forced || !addressed.into_iter().any(covers))
    }
}
