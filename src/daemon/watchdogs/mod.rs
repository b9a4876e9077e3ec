//! Notices a dead rule engine by its Watchdog: any dead man's switch alert that it resends.
//!
//! Timeouts alone miss a rule engine that does not start after a reboot, because it has pushed
//! nothing to this process. They also miss one that shares its `generatorURL` with a live one. So
//! each Watchdog is identified by its labels, and is remembered across restarts.
//!
//! - It is *late* after one validity without a push, and *silent* after three. Only tocsin's running
//!   time counts, and a push that has ended or expired is no push.
//! - Only a person or a successor ends the watch. Labels change when a pod is replaced, so a new
//!   Watchdog replaces one that is late. It never replaces a silent one, because adding an unrelated
//!   rule engine would then resolve the page for a dead one.

mod alert;
pub(super) mod state_file;
mod stopped;
#[cfg(test)]
mod tests;
mod watchdog;

use std::time::Duration;

pub(crate) use self::alert::{Labeling, expire_command};
pub(crate) use self::stopped::StoppedEngine;
pub(crate) use self::watchdog::Watchdog;
use crate::engine::RULE_ENGINE_SILENT;
use crate::model::{Alert, LabelSet, Timestamp};

/// Any client can push Watchdogs, and all of them are stored.
pub(crate) const MAX_WATCHDOGS: usize = 2_000;
pub(crate) const MAX_LABEL_BYTES: usize = 4_096;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often `RuleEngineSilent` is resent, and the times of the last pushes are saved.
const RENEW_INTERVAL: Duration = Duration::from_mins(1);

/// The methods return the `RuleEngineSilent` alerts to push, with their final labels.
#[derive(Debug, Default)]
pub(crate) struct Watchdogs {
    /// The names of the dead man's switches.
    names: Vec<String>,
    /// Oldest first.
    all: Vec<Watchdog>,
    /// The sender that `--prometheus.url` polls. Polling has better evidence than its Watchdog.
    polled: Option<Box<str>>,
    poll_at: Timestamp,
    renew_at: Timestamp,
    /// The end of the last Watchdog that exceeded a limit.
    over_limit_until: Timestamp,
    /// Whether the records should be saved. The caller resets it.
    pub(crate) has_changed: bool,
}

impl Watchdogs {
    /// Call [`Self::resume`] next.
    pub(crate) fn new(names: Vec<String>, records: &[Watchdog]) -> Self {
        let all = records.iter().take(MAX_WATCHDOGS).cloned().collect();
        Self { names, all, ..Self::default() }
    }

    pub(crate) fn records(&self) -> Vec<Watchdog> {
        self.all.iter().filter(|it| !it.awaits_resend).cloned().collect()
    }

    /// The rule engines whose Watchdog is late or silent.
    pub(crate) fn stopped(&self, now: Timestamp) -> impl Iterator<Item = StoppedEngine> {
        self.all.iter().filter_map(move |watchdog| watchdog.stopped(now))
    }

    /// Returns true while a Watchdog arrives that is not watched.
    pub(crate) fn is_over_limit(&self, now: Timestamp) -> bool {
        now < self.over_limit_until
    }

    pub(crate) fn set_polled(&mut self, name: Option<Box<str>>) {
        self.polled = name;
    }

    /// Continues each wait after a startup or a clock step. No push could arrive meanwhile.
    pub(crate) fn resume(&mut self, now: Timestamp) {
        self.all.iter_mut().for_each(|watchdog| watchdog.resume(now));
        (self.poll_at, self.renew_at, self.over_limit_until) = (now, now, now);
    }

    /// Records a push. No rule engine resolves `RuleEngineSilent`, so that is a person's act too.
    pub(crate) fn receive(
        &mut self,
        now: Timestamp,
        alerts: &[Alert],
        is_by_person: bool,
    ) -> Vec<Alert> {
        let mut resolved = Vec::new();
        for alert in alerts {
            let is_switch = self.names.iter().any(|name| name == alert.name());
            if !alert.is_resolved_at(now) {
                if is_switch && !alert.timeout {
                    resolved.extend(self.record_firing(now, alert));
                }
            } else if is_by_person || alert.name() == RULE_ENGINE_SILENT {
                let has = |labels: &LabelSet| *labels == alert.labels;
                let is_ended = |it: &Watchdog| has(&it.labels) || it.raised().iter().any(has);
                resolved.extend(self.remove(now, is_ended));
            }
        }
        resolved
    }

    /// `count_timed_out` counts the alerts of a sender that have timed out since a time.
    pub(crate) fn poll(
        &mut self,
        now: Timestamp,
        count_timed_out: impl Fn(&str, Timestamp) -> usize,
    ) -> Vec<Alert> {
        if now < self.poll_at {
            return Vec::new();
        }
        self.poll_at = now + POLL_INTERVAL;

        let polled = self.polled.clone();
        let mut alerts = self.remove(now, |it| {
            let was_never_resent = it.awaits_resend && it.has_timed_out(now);
            was_never_resent || Some(it.sender.as_str()) == polled.as_deref()
        });
        while let Some((new, old)) = self.find_succession(now) {
            self.all[new].is_new = false;
            let (new, old) = (self.all[new].text(), self.all.remove(old).text());
            tracing::info!(component = "watchdogs", old, new, "A new Watchdog replaces a late one");
            self.has_changed = true;
        }
        for watchdog in &mut self.all {
            self.has_changed |= watchdog.advance(now, &count_timed_out);
        }

        if self.renew_at <= now && !self.all.is_empty() {
            self.renew_at = now + RENEW_INTERVAL;
            self.has_changed = true;
            alerts.extend(self.all.iter().filter_map(|it| alert::firing(it, now)));
        }
        alerts
    }

    /// Returns true if [`Self::raise`] has work.
    pub(crate) fn has_unraised(&self) -> bool {
        self.all.iter().any(Watchdog::is_unraised)
    }

    /// Labels the `RuleEngineSilent` of each Watchdog that has become silent. The next poll sends it.
    pub(crate) fn raise(&mut self, labeling: &Labeling<'_>) {
        for watchdog in self.all.iter_mut().filter(|it| it.is_unraised()) {
            watchdog.set_raised(labeling.labels(watchdog));
        }
        (self.poll_at, self.renew_at) = (Timestamp::ZERO, Timestamp::ZERO);
    }

    fn record_firing(&mut self, now: Timestamp, alert: &Alert) -> Option<Alert> {
        if let Some(known) = self.all.iter_mut().find(|known| known.labels == alert.labels) {
            let resolved = known.raised().map(|labels| Alert::ended(labels, now));
            self.has_changed |= known.record_push(now, alert);
            return resolved;
        }

        if self.polled.is_some() && alert.sender() == self.polled.as_deref() {
            return None;
        }
        if self.all.len() < MAX_WATCHDOGS && alert.labels.as_packed().len() <= MAX_LABEL_BYTES {
            self.all.push(Watchdog::first_pushed(now, alert));
            self.has_changed = true;
        } else {
            self.over_limit_until = self.over_limit_until.max(alert.ends_at);
        }
        None
    }

    fn remove(&mut self, now: Timestamp, is_ended: impl Fn(&Watchdog) -> bool) -> Vec<Alert> {
        let mut resolved = Vec::new();
        for removed in self.all.extract_if(.., |it| is_ended(it)).filter(|it| !it.awaits_resend) {
            let watchdog = removed.text();
            tracing::info!(component = "watchdogs", watchdog, "Stopped watching a Watchdog");
            self.has_changed = true;
            resolved.extend(removed.raised().map(|labels| Alert::ended(labels, now)));
        }
        resolved
    }

    /// The indexes of a new Watchdog and of the late one that it replaces. It waits for its most
    /// similar predecessor, or it would hide the death of another one that became late earlier.
    fn find_succession(&self, now: Timestamp) -> Option<(usize, usize)> {
        let late = Vec::from_iter(self.all.iter().filter(|it| it.is_late(now)));
        self.all.iter().enumerate().find_map(|(index, new)| {
            late.iter().find(|old| new.may_succeed(old))?;
            let older = self.all.iter().enumerate().filter(|(_, old)| new.may_succeed(old));
            let (old, best) = older.max_by_key(|(_, it)| (new.similarity(it), it.is_late(now)))?;
            best.is_late(now).then_some((index, old))
        })
    }
}
