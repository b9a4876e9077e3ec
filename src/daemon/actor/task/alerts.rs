//! Accepts pushed alerts and those that tocsin raises itself.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Dependencies, EngineTask};
use crate::daemon::actor::mailbox::PushResult;
use crate::daemon::telemetry::debug_log;
use crate::daemon::{COMMAND_USER_AGENT, is_alert_expire};
use crate::engine::Input;
use crate::history::PushOrigin;
use crate::model::{Alert, Timestamp};

impl EngineTask {
    /// Accepts a push, and resolves tocsin's alerts about the senders that it shows to be alive.
    pub(super) fn receive(
        &mut self,
        now: Timestamp,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: &PushOrigin,
    ) -> PushResult {
        let Dependencies { expected_alerts, watchdogs, .. } = &mut self.deps;
        // A person who clears a job's alert has not run the job.
        let is_expire = is_alert_expire(&push.sender);
        let missing = if is_expire { Vec::new() } else { expected_alerts.receive(now, &alerts) };
        let is_by_person = is_expire || push.sender.starts_with(COMMAND_USER_AGENT);
        let silent = watchdogs.receive(now, &alerts, is_by_person);

        let result = self.push(now, alerts, path, push);
        self.raise_missing_alerts(now, missing);
        silent.into_iter().for_each(|alert| self.push_own_alert(now, alert));
        result
    }

    fn push(
        &mut self,
        now: Timestamp,
        alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: &PushOrigin,
    ) -> PushResult {
        let began = Instant::now();
        let input = match path {
            None if push.is_over_socket => Input::SocketAlerts(alerts),
            path => Input::Alerts { alerts, path },
        };
        let handled = self.deps.engine.handle(now, input);
        let withdrawn = is_alert_expire(&push.sender).then(|| {
            let ids = handled.accepted.iter().map(|state| state.id).collect();
            self.deps.engine.handle(now, Input::Withdrawn(ids)).record
        });
        self.publish_changes();
        self.counters.processing_time += began.elapsed();
        self.counters.processed += handled.accepted.len() as u64;
        self.count_limited(handled.limited);

        if let Some(resend) = &handled.late_resend {
            self.late_resends.record(&push.sender, resend);
        }
        self.late_resends.record_ended(&push.sender, &handled.accepted, now);
        debug_log::received(&handled.accepted, now);

        // Poll now, so that a notification that is already due shares this push's fsync instead of
        // waiting for a timer and a second one.
        self.deps.engine.poll(now);
        let records = [handled.record, withdrawn.flatten(), self.deps.engine.record_requests()]
            .into_iter()
            .flatten();
        let position = records.map(|record| self.deps.journal.append(record)).max();
        self.deps.manager.send(&handled.accepted);

        let changed = handled.accepted.iter().filter(|state| state.change.is_some());
        self.push = Some(Arc::new(push.restricted_to(changed.map(|state| &*state.alert))));
        self.report();
        self.counters.rejected += handled.rejected as u64;
        PushResult { position, rejected: handled.rejected, is_stale: false }
    }

    /// Labels and accepts an alert that tocsin raises itself.
    pub(super) fn raise_alert(&mut self, now: Timestamp, alert: Alert) {
        let labels = self.deps.rules.borrow().label_own_alert(&alert.labels);
        self.push_own_alert(now, Alert { labels, ..alert });
    }

    /// Like [`Self::raise_alert`], for an alert that has its final labels.
    pub(super) fn push_own_alert(&mut self, now: Timestamp, alert: Alert) {
        if let Some(alert) = self.deps.engine.raised(now, alert) {
            self.push(now, vec![alert], None, &PushOrigin::from_sender("tocsin itself"));
        }
    }

    fn count_limited(&mut self, dropped: usize) {
        if dropped > 0 {
            self.counters.limited += dropped as u64;
            let limit = self.deps.engine.limits().per_alertname;
            tracing::warn!(
                component = "engine",
                count = dropped,
                limit,
                "Dropped alerts that exceed --alerts.per-alertname-limit"
            );
        }
    }
}
