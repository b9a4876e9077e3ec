//! Applies a reloaded configuration to the engine and the integrations.

use std::sync::Arc;

use super::EngineTask;
use crate::engine::{DeliveryInput, Input, Report, probe_interval};
use crate::model::Timestamp;
use crate::net::blocking::run_sized;

impl EngineTask {
    /// Switches to the latest configuration.
    pub(super) fn apply(&mut self, now: Timestamp) {
        let prepared = Arc::clone(&self.deps.prepared.borrow_and_update());
        let delivery = self.deps.engine.delivery();
        let current = delivery.plan();
        match &prepared.plan {
            // Apply even an unchanged plan after a failure: the reload may have fixed the receiver.
            Some(plan) if current != Some(plan) || delivery.has_failed() => {
                let applied = Input::PlanApplied(Arc::clone(plan));
                // Health checks must not wait while many alerts are routed.
                run_sized(self.deps.engine.alerts().bytes(), || self.handle_at(now, applied));
            }
            None if current.is_some() => self.handle_at(now, Input::PlanRemoved),
            _ => {}
        }
        self.handle_at(now, Input::Delivery(DeliveryInput::ReceiversReloaded));

        if let Some(entries) = &prepared.confirmed_entries {
            self.deps.engine.track_acceptances(entries);
        } else if let Some(changes) = self.deps.engine.forget_overdue() {
            self.handle_at(now, Input::Delivery(DeliveryInput::Overdue(changes)));
        }
        if let Some(input) = self.deps.engine.switch_outcomes(prepared.confirmed_entries.is_some())
        {
            self.handle_at(now, Input::Delivery(input));
        }
        let fallback_after = prepared.plan.as_ref().and_then(|plan| plan.options().fallback_after);
        self.deps.manager.set_probe_interval(fallback_after.map(probe_interval));

        // Earlier decisions must be recorded with the old rules' positions.
        self.report();
        self.rule_positions = prepared.rules.clone();
        self.counters.configurations += 1;
        self.deps.engine.note(now, Report::Configured);

        let event_recorder = prepared.file.as_ref().and_then(|file| file.event_recorder.as_ref());
        match &self.deps.events {
            Some(events) => events.apply_config(event_recorder),
            None if event_recorder.is_some() => tracing::warn!(
                component = "configuration",
                "event_recorder has no effect without --enable-feature=event-recorder"
            ),
            None => {}
        }

        let expected = prepared.tocsin.as_ref().map_or(&[][..], |file| &file.expected_alerts);
        let held = expected.iter().filter(|it| prepared.config.is_disabled(it.position.file()));
        self.deps.expected_alerts.hold(held.map(|it| it.name.clone()));
        let resolved = self.deps.expected_alerts.configure(now, expected);
        self.publish_expected_alerts();
        self.raise_missing_alerts(now, resolved);

        if prepared.is_shadow() {
            // A shadow gets no integrations, so it cannot send even if the engine asked it to.
            self.deps.runner.apply([], |_| false);
            return;
        }

        // A receiver that has lost its route may still have resolves to send.
        let in_use = self.deps.engine.delivery().integrations_in_use();
        let unrouted =
            prepared.unrouted.iter().filter(|integration| in_use.contains(integration.id()));
        let integrations = prepared.integrations.iter().chain(unrouted).map(Arc::clone);
        self.deps.runner.apply(integrations, |id| in_use.contains(id));
    }
}
