//! Notices a dead rule engine by its Watchdog: any dead man's switch alert that it resends.
//!
//! Timeouts alone miss a rule engine that does not start after a reboot, because it has pushed
//! nothing to this process. They also miss one that shares its `generatorURL` with a live one. So
//! each Watchdog is identified by its labels, and is remembered across restarts. It is *late* after
//! one validity without a push, and *silent* after three.
//!
//! Labels also change when a pod is replaced or an external label is renamed. The old Watchdog then
//! stops while a new one starts, so a new Watchdog replaces one that is late. It never replaces a
//! silent one, because adding an unrelated rule engine would then resolve the page for a dead one.
//!
//! Pure, apart from the log: the time is an argument.

pub(super) mod state_file;
mod stopped;
#[cfg(test)]
mod tests;
mod watchdog;

use std::time::Duration;

pub(crate) use self::stopped::StoppedEngine;
pub(crate) use self::watchdog::Record;
use self::watchdog::Watchdog;
use crate::daemon::IntakeRules;
use crate::engine::RULE_ENGINE_SILENT;
use crate::model::{Alert, Timestamp};

/// Any client can push Watchdogs, and all of them are stored.
const MAX_WATCHDOGS: usize = 100;
const MAX_LABEL_BYTES: usize = 4_096;
/// Resends keep `RuleEngineSilent` firing for as long as its Watchdog is remembered.
const RESEND_INTERVAL: Duration = Duration::from_mins(1);

/// Each method returns the `RuleEngineSilent` alerts to push, with their final labels.
#[derive(Debug, Default)]
pub(crate) struct Watchdogs {
    /// The names of the dead man's switches.
    names: Vec<String>,
    /// Oldest first.
    all: Vec<Watchdog>,
    /// The sender that `--prometheus.url` polls. Polling has better evidence than its Watchdog.
    polled: Option<Box<str>>,
    resend_at: Timestamp,
    has_logged_limit: bool,
}

impl Watchdogs {
    /// Call [`Self::resume`] next.
    pub(crate) fn new(names: Vec<String>, records: &[Record]) -> Self {
        let all = records.iter().take(MAX_WATCHDOGS).cloned().map(Watchdog::restored).collect();
        Self { names, all, ..Self::default() }
    }

    /// What must survive a restart.
    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> {
        self.all.iter().filter_map(Watchdog::record)
    }

    /// The rule engines whose Watchdog is late or silent.
    pub(crate) fn stopped(&self, now: Timestamp) -> impl Iterator<Item = StoppedEngine> {
        self.all.iter().filter_map(move |watchdog| watchdog.stopped(now))
    }

    pub(crate) fn set_polled(&mut self, name: Option<Box<str>>) {
        self.polled = name;
    }

    /// Restarts each wait after a startup or a clock step, because no push could arrive meanwhile.
    pub(crate) fn resume(&mut self, now: Timestamp) {
        self.all.iter_mut().for_each(|watchdog| watchdog.resume(now));
        self.resend_at = now;
    }

    /// Records a push.
    pub(crate) fn receive(&mut self, now: Timestamp, alerts: &[Alert]) -> Vec<Alert> {
        let mut resolved = Vec::new();
        for alert in alerts {
            if alert.is_resolved_at(now) {
                resolved.extend(self.forget(now, alert));
            } else if !alert.timeout && self.is_switch(alert.name()) {
                resolved.extend(self.record_firing(now, alert));
            }
        }
        resolved
    }

    /// Stops waiting for a Watchdog, if `ended` is that alert or its `RuleEngineSilent`.
    pub(crate) fn forget(&mut self, now: Timestamp, ended: &Alert) -> Option<Alert> {
        let name = ended.name();
        if name != RULE_ENGINE_SILENT && !self.is_switch(name) {
            return None;
        }

        let index = self.all.iter().position(|watchdog| watchdog.is_ended_by(ended))?;
        self.remove(index, now, "It was resolved")
    }

    /// Raises `RuleEngineSilent` for the silent Watchdogs, unless `rules` is `None`.
    /// `count_timed_out` counts the alerts of a sender that have timed out since a time.
    pub(crate) fn poll(
        &mut self,
        now: Timestamp,
        rules: Option<&IntakeRules>,
        count_timed_out: impl Fn(&str, Timestamp) -> usize,
    ) -> Vec<Alert> {
        let mut alerts = self.remove_unwanted(now);
        self.replace_late(now);

        let is_resend_due = self.resend_at <= now;
        if is_resend_due {
            self.resend_at = now + RESEND_INTERVAL;
        }
        for watchdog in &mut self.all {
            let is_news = watchdog.become_silent(now, &count_timed_out);
            if let Some(rules) = rules.filter(|_| is_news || is_resend_due) {
                alerts.extend(watchdog.raise(now, rules));
            }
        }
        alerts
    }

    fn is_switch(&self, name: &str) -> bool {
        self.names.iter().any(|switch| switch == name)
    }

    fn record_firing(&mut self, now: Timestamp, alert: &Alert) -> Option<Alert> {
        if let Some(known) = self.all.iter_mut().find(|known| known.labels == alert.labels) {
            return known.record_push(now, alert);
        }

        if self.all.len() < MAX_WATCHDOGS && alert.labels.as_packed().len() <= MAX_LABEL_BYTES {
            self.all.push(Watchdog::first_pushed(now, alert));
        } else if !std::mem::replace(&mut self.has_logged_limit, true) {
            tracing::warn!(
                component = "watchdogs",
                rule_engine = alert.sender(),
                "Not watching a Watchdog: the limits are {MAX_WATCHDOGS} Watchdogs, and \
                 {MAX_LABEL_BYTES} bytes of labels each. Add an entry to expected_alerts for it"
            );
        }
        None
    }

    fn remove_unwanted(&mut self, now: Timestamp) -> Vec<Alert> {
        let polled = self.polled.as_deref();
        let unwatched = self.all.extract_if(.., |watchdog| {
            watchdog.was_never_resent(now) || Some(watchdog.sender()) == polled
        });
        let mut resolved = Vec::from_iter(unwatched.filter_map(|it| it.resolve(now)));

        // The last one stays, or the check would pass without any rule engine.
        if let Some(index) = self.all.iter().position(|watchdog| watchdog.is_abandoned(now))
            && (self.polled.is_some() || self.records().count() > 1)
        {
            resolved.extend(self.remove(index, now, "It has been silent for a day"));
        }
        resolved
    }

    fn remove(&mut self, index: usize, now: Timestamp, reason: &str) -> Option<Alert> {
        let removed = self.all.remove(index);
        if removed.record().is_some() {
            let watchdog = removed.text();
            tracing::info!(
                component = "watchdogs",
                watchdog,
                reason,
                "Stopped watching a Watchdog"
            );
        }
        removed.resolve(now)
    }

    /// Lets each new Watchdog replace the most similar of the older ones that are late.
    fn replace_late(&mut self, now: Timestamp) {
        let mut index = 0;
        while let Some((new, older)) = self.all.get_mut(..=index).and_then(<[_]>::split_last_mut) {
            let Some(replaced) = new.take_over(older, now) else {
                index += 1;
                continue;
            };

            let (new, old) = (new.text(), older[replaced].text());
            tracing::info!(component = "watchdogs", old, new, "A new Watchdog replaces a late one");
            self.all.remove(replaced);
        }
    }
}
