//! Passes the results of receiver tests to the engine and the history.

use super::EngineTask;
use super::actions::request_of;
use crate::daemon::receiver_tests::{ReceiverUpdate, RestoredResults, TestResult};
use crate::engine::{Report, RequestStatus};
use crate::history::HistoryEvent;
use crate::model::{DeliveryOutcome, Timestamp};

impl EngineTask {
    pub(super) fn update_receivers(&mut self, now: Timestamp, update: ReceiverUpdate) {
        match update {
            ReceiverUpdate::Restored(all) => {
                let engine = &mut self.deps.engine;
                for RestoredResults { integration, succeeded_at, failed_test, last_failure } in all
                {
                    engine.restore_results(integration.clone(), succeeded_at, failed_test);
                    if let Some(failure) = last_failure {
                        engine.restore_failure(integration, failure);
                    }
                }
            }
            ReceiverUpdate::Tested(result) => self.record_test(now, *result),
            ReceiverUpdate::ExpireFailures => {
                let file = self.deps.prepared.borrow().tocsin.clone();
                let is_tested = |name: &str| file.iter().any(|file| file.test_of(name).is_some());
                self.deps.engine.expire_failures(now, is_tested);
            }
        }
    }

    fn record_test(&mut self, now: Timestamp, result: TestResult) {
        let TestResult { notification, outcome, receipt } = result;
        let is_resolve = notification.alerts.iter().all(|alert| notification.is_resolved(alert));
        self.deps.engine.count_test(now, notification.integration.clone(), &outcome, is_resolve);
        // The history resumes from the time of its last event, so earlier decisions must come first.
        self.run_actions();
        let Some(history) = &self.deps.history else { return };
        let answer = match outcome {
            DeliveryOutcome::Delivered(_) => RequestStatus::Accepted,
            DeliveryOutcome::Retry { error, reason, unconfirmed, .. }
            | DeliveryOutcome::Failed { error, reason, unconfirmed } => {
                RequestStatus::Failed { error, reason, is_retried: false, unconfirmed }
            }
        };
        let request = Box::new(request_of(notification));
        let report = Report::Tested { request, answer };
        let event = HistoryEvent::new(self.clock.last(), report, &self.rule_positions);
        history.record([HistoryEvent { receipt: Some(Box::new(receipt)), ..event }]);
    }
}
