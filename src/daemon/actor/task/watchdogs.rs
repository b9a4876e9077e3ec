//! Connects the Watchdogs to the engine, and publishes which rule engines have stopped.

use std::sync::Arc;

use super::EngineTask;
use crate::daemon::routing::Routing;
use crate::daemon::watchdogs::{Labeling, StoppedEngine};
use crate::engine::Audience;
use crate::model::{Change, Timestamp};

impl EngineTask {
    pub(super) fn poll_watchdogs(&mut self) {
        // A shadow would forward the alert, and page, when its trial ends.
        let is_shadow = self.deps.prepared.borrow().is_shadow();
        if !is_shadow {
            self.raise_once_routes_are_read();
        }

        let now = self.clock.last();
        let engine = &self.deps.engine;
        let count_timed_out = |sender: &str, since: Timestamp| {
            let timed_out = engine.alerts().iter().filter(|stored| {
                stored.phase == Change::Firing
                    && (since..=now).contains(&stored.end(Audience::Sender))
                    && stored.alert.sender() == Some(sender)
            });
            timed_out.count()
        };
        let mut alerts = self.deps.watchdogs.poll(now, count_timed_out);
        alerts.retain(|alert| !is_shadow || alert.is_resolved_at(now));
        alerts.into_iter().for_each(|alert| self.push_own_alert(now, alert));

        if std::mem::take(&mut self.deps.watchdogs.has_changed) {
            self.save_watchdogs();
        }
    }

    fn raise_once_routes_are_read(&mut self) {
        if let Some(read) = self.reading_routes.try_join_next() {
            let (paths, rules) = (read.ok().flatten(), self.deps.rules.borrow().clone());
            self.deps.watchdogs.raise(&Labeling { rules: &rules, paths: paths.as_deref() });
        } else if self.reading_routes.is_empty() && self.deps.watchdogs.has_unraised() {
            let prepared = Arc::clone(&self.deps.prepared.borrow());
            let upstream = Arc::clone(&self.deps.upstream);
            self.reading_routes.spawn(Routing::of_all_paths(prepared, upstream));
        }
    }

    pub(super) fn save_watchdogs(&mut self) {
        let records = self.deps.watchdogs.records();
        self.deps.engine.set_senders_with_watchdog(records.iter().map(|it| it.sender.as_str()));
        self.deps.watchdog_records.send_if_modified(|known| {
            let has_changed = *known != records;
            *known = records;
            has_changed
        });
    }

    pub(super) fn publish_stopped_engines(&self, now: Timestamp) {
        let engine = &self.deps.engine;
        let silent = engine.silent_rule_engines();
        let silent =
            silent.map(|it| StoppedEngine::by_timeouts(&it.name, it.last_push_at, Some(it.alerts)));
        let late =
            engine.late_rule_engines().map(|(name, at)| StoppedEngine::by_timeouts(name, at, None));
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
