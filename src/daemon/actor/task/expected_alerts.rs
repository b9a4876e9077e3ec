//! Connects the monitor of expected alerts to the engine.

use super::EngineTask;
use crate::daemon::expected_alerts::monitor::States;
use crate::engine::Audience;
use crate::model::{Alert, Timestamp};

impl EngineTask {
    pub(super) fn poll_expected_alerts(&mut self) {
        let now = self.clock.last();
        let alerts = self.deps.expected_alerts.poll(now);
        self.raise_missing_alerts(now, alerts);
    }

    /// Pushes the monitor's alerts. Its state changes only when it returns some, or at a reload.
    pub(super) fn raise_missing_alerts(&mut self, now: Timestamp, alerts: Vec<Alert>) {
        if !alerts.is_empty() {
            let stored = self.deps.engine.alerts();
            self.deps.expected_alerts.keep_failed(|matchers| {
                stored
                    .iter()
                    .any(|it| it.fires(Audience::Routes, now) && matchers.matches(&it.alert.labels))
            });
            self.publish_expected_alerts();
        }
        alerts.into_iter().for_each(|alert| self.raise_alert(now, alert));
    }

    pub(super) fn publish_expected_alerts(&self) {
        let states = self.deps.expected_alerts.states();
        self.deps.expected_alert_states.send_if_modified(|known| {
            let has_changed = known != states;
            if has_changed {
                log_overdue(known, states);
                known.clone_from(states);
            }
            has_changed
        });
    }
}

/// Logs the entries that have become overdue.
fn log_overdue(before: &States, states: &States) {
    for (name, state) in states {
        if state.missing && before.get(name).is_none_or(|before| !before.missing) {
            tracing::warn!(
                component = "expected_alerts",
                name,
                since = %state.waiting_since().to_rfc3339_millis(),
                "An entry of expected_alerts is overdue. Check that its sender runs and can reach \
                 tocsin"
            );
        }
    }
}
