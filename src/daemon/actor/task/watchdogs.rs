//! Connects the Watchdogs to the engine, and publishes which rule engines have stopped.

use super::EngineTask;
use crate::daemon::watchdogs::StoppedEngine;
use crate::model::{Alert, Change, Timestamp};

impl EngineTask {
    pub(super) fn poll_watchdogs(&mut self) {
        let now = self.clock.last();
        let engine = &self.deps.engine;
        let count_timed_out = |sender: &str, since: Timestamp| {
            let timed_out = engine.alerts().iter().filter(|stored| {
                stored.phase == Change::Firing
                    && (since..=now).contains(&stored.valid_until())
                    && stored.alert.sender() == Some(sender)
            });
            timed_out.count()
        };

        let rules = engine.raises_silent_alerts().then(|| self.deps.rules.borrow().clone());
        let alerts = self.deps.watchdogs.poll(now, rules.as_deref(), count_timed_out);
        self.raise_silent_alerts(now, alerts);
    }

    /// Pushes the Watchdogs' alerts, and saves their state.
    pub(super) fn raise_silent_alerts(&mut self, now: Timestamp, alerts: Vec<Alert>) {
        let watchdogs = &self.deps.watchdogs;
        self.deps.watchdog_records.send_if_modified(|known| {
            let has_changed = !known.iter().eq(watchdogs.records());
            if has_changed {
                *known = watchdogs.records().cloned().collect();
            }
            has_changed
        });
        alerts.into_iter().for_each(|alert| self.push_own_alert(now, alert));
    }

    pub(super) fn publish_stopped_engines(&self, now: Timestamp) {
        let engine = &self.deps.engine;
        let silent = engine.silent_rule_engines().map(StoppedEngine::silent);
        let late = engine.late_rule_engines().map(|(name, at)| StoppedEngine::late(name, at));
        let stopped = Vec::from_iter(silent.chain(late).chain(self.deps.watchdogs.stopped(now)));

        self.stopped.send_if_modified(|known| {
            let has_changed = *known != stopped;
            if has_changed {
                stopped.iter().for_each(|engine| engine.log_if_new(known));
                *known = stopped;
            }
            has_changed
        });
    }
}
