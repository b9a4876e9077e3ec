//! Accepts pushed alerts and those that tocsin raises itself.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Dependencies, EngineTask};
use crate::daemon::actor::mailbox::PushResult;
use crate::daemon::telemetry::debug_log;
use crate::engine::{Input, Pusher};
use crate::history::{PushKind, PushOrigin};
use crate::model::{Alert, Timestamp};

impl EngineTask {
    /// Accepts a push, and resolves tocsin's alerts about the senders that it shows to be alive.
    pub(super) fn receive(
        &mut self,
        now: Timestamp,
        mut alerts: Vec<Alert>,
        path: Option<Arc<str>>,
        push: &PushOrigin,
    ) -> PushResult {
        let Dependencies { engine, expected_alerts, watchdogs, .. } = &mut self.deps;
        let mut refused = engine.refuse_ends(now, &mut alerts, push.pusher, push.job);

        // A person who clears a job's alert has not run the job.
        let is_expire = push.kind == PushKind::Expire;
        let missing = if is_expire { Vec::new() } else { expected_alerts.receive(now, &alerts) };
        let may_end_watch = matches!(push.kind, PushKind::Expire | PushKind::Command)
            && !matches!(push.pusher, Pusher::Outside(_));
        let silent = watchdogs.receive(now, &alerts, may_end_watch);

        // This comes last, because a success that resolves nothing is still a run.
        let unresolved = push.job.map(|job| engine.order_run(now, &mut alerts, push.pusher, job));
        let unresolved = unresolved.unwrap_or_default();
        refused.extend(unresolved.refused);
        let claimed = (!unresolved.claims.is_empty())
            .then(|| engine.handle(now, Input::Claimed(unresolved.claims)).record);
        let claimed_at = claimed.flatten().map(|record| self.deps.journal.append(record));

        let result = self.push(now, alerts, path, push);
        self.raise_missing_alerts(now, missing);
        silent.into_iter().for_each(|alert| self.push_own_alert(now, alert));
        PushResult { refused, position: result.position.max(claimed_at), ..result }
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
        let withdrawn = (push.kind == PushKind::Expire).then(|| {
            let ids = handled.accepted.iter().map(|state| state.id).collect();
            self.deps.engine.handle(now, Input::Withdrawn(ids)).record
        });
        let claims = self.deps.engine.claims_of(&handled.accepted, push.pusher, push.job);
        let claimed = (!claims.is_empty())
            .then(|| self.deps.engine.handle(now, Input::Claimed(claims)).record);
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
        let requests = self.deps.engine.record_requests();
        let records = [handled.record, withdrawn.flatten(), claimed.flatten(), requests];
        let position = self.deps.journal.append_all(records.into_iter().flatten());
        self.deps.manager.send(&handled.accepted);

        let changed = handled.accepted.iter().filter(|state| state.change.is_some());
        self.push = Some(Arc::new(push.restricted_to(changed.map(|state| &*state.alert))));
        self.report();
        self.counters.rejected += handled.rejected as u64;
        PushResult { position, rejected: handled.rejected, ..PushResult::default() }
    }

    /// Labels and accepts an alert that tocsin raises itself.
    pub(super) fn raise_alert(&mut self, now: Timestamp, alert: Alert) {
        let labels = self.deps.rules.borrow().label_own_alert(&alert.labels);
        self.push_own_alert(now, Alert { labels, ..alert });
    }

    /// Like [`Self::raise_alert`], for an alert that has its final labels.
    pub(super) fn push_own_alert(&mut self, now: Timestamp, alert: Alert) {
        if let Some(alert) = self.deps.engine.raised(now, alert) {
            self.push(now, vec![alert], None, &PushOrigin::own());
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
