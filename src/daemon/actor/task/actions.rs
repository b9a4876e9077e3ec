//! Carries out the engine's actions and passes on its reports.

use std::sync::Arc;
use std::time::Duration;

use super::EngineTask;
use crate::daemon::telemetry::{debug_log, notices};
use crate::engine::{Action, DeliveryActivity, GroupOrigin, NotifyRequest, Report, RequestStatus};
use crate::history::HistoryEvent;
use crate::model::{Notification, Timestamp};

/// Unnoticed alerts are logged at most this often. Those in between share the next line.
const UNNOTICED_LOG_INTERVAL: Duration = Duration::from_secs(10);

impl EngineTask {
    /// Carries out the engine's pending actions.
    pub(super) fn run_actions(&mut self) {
        // The history resumes from a timestamp, so it must get all reports of one instant together.
        // Otherwise a kill would lose the rest.
        let now = self.clock.last();
        if self.deps.engine.next_timeout().is_some_and(|due| due <= now) {
            self.deps.engine.poll(now);
        }
        if let Some(record) = self.deps.engine.record_requests() {
            self.deps.journal.append(record);
        }
        self.report();
        self.report_previews(now);

        let mut missed = Vec::new();
        while let Some(action) = self.deps.engine.next_action() {
            match action {
                Action::Deliver(notification) => {
                    notices::log_backup_page(&notification);
                    // Wait for the journal: a notification that a crash forgets would never be
                    // followed by its resolve.
                    self.deps.runner.deliver(notification, self.deps.journal.all_durable());
                }
                Action::Render(notification) => self.render(*notification),
                Action::Cancel(delivery) => self.deps.runner.cancel(delivery),
                Action::GossipSilence(silence, expires_at) => {
                    self.deps
                        .broadcaster
                        .iter()
                        .for_each(|peers| peers.silence(&silence, expires_at));
                }
                Action::GossipEntry(key, entry) => {
                    if let Some(peers) = &self.deps.broadcaster {
                        peers.log_entry(&key, entry);
                    }
                }
                Action::Raise(alert) => {
                    let now = self.now();
                    self.raise_alert(now, *alert);
                }
                Action::Notice(notice) => notices::log(&notice),
                Action::LogMissed(alert, facts) => missed.push((alert, facts)),
            }
        }

        if self.last_ran >= self.next_unnoticed_log && notices::log_unnoticed(&mut self.deps.engine)
        {
            self.next_unnoticed_log = self.last_ran + UNNOTICED_LOG_INTERVAL;
        }
        notices::log_missed(&missed);

        self.publish_changes();
        self.publish_stopped_engines(now);
        let notifying = self.deps.engine.delivery().activity();
        self.notifying.send_if_modified(|known| std::mem::replace(known, notifying) != notifying);

        // The wait after a clock gap pauses the backup without ending it.
        let stranded = self.deps.engine.delivery().stranded();
        let is_backup = notifying == DeliveryActivity::Backup || (self.is_backup && stranded > 0);
        if std::mem::replace(&mut self.is_backup, is_backup) != is_backup {
            notices::log_backup(is_backup, &self.deps.engine);
        }
    }

    /// Passes the engine's reports to the event recorder, the debug log and the history.
    pub(super) fn report(&mut self) {
        let mut receipts = std::mem::take(&mut self.receipts);
        let push = self.push.take();
        let reports = self.deps.engine.take_reports();
        if reports.is_empty() {
            return;
        }
        if let Some(events) = &self.deps.events {
            let plan = self.deps.engine.delivery().plan();
            events.record(&reports, plan, self.deps.cluster.borrow().position);
        }
        let history_events = reports.into_iter().map(|(at, report)| {
            let receipt =
                receipts.extract_if(.., |(delivery, _)| report.is_response_to(*delivery)).next();
            let receipt = receipt.map(|(_, receipt)| Box::new(receipt));
            debug_log::decided(at, &report, receipt.as_deref());
            let push = push.as_ref().filter(|_| matches!(report, Report::Changed { .. })).cloned();
            HistoryEvent { receipt, push, ..HistoryEvent::new(at, report, &self.rule_positions) }
        });
        let history_events: Vec<HistoryEvent> = history_events.collect();
        if let Some(history) = &self.deps.history {
            history.record(history_events);
        }
    }

    fn render(&mut self, notification: Notification) {
        let prepared = self.deps.prepared.borrow();
        let mut integrations = prepared.integrations.iter().chain(&prepared.unrouted);
        if let Some(found) = integrations.find(|known| *known.id() == notification.integration) {
            self.deps.runner.preview(Arc::clone(found), notification);
        }
    }

    /// Adds the warnings of rendered messages to the withheld notifications in the history.
    fn report_previews(&mut self, now: Timestamp) {
        while let Some((notification, receipt)) = self.deps.runner.try_next_preview() {
            let Some(history) = &self.deps.history else { continue };
            let request = Box::new(request_of(notification));
            let report = Report::Notify { request, answer: RequestStatus::Withheld };
            let event = HistoryEvent::new(now, report, &self.rule_positions);
            history.record([HistoryEvent { receipt: Some(Box::new(receipt)), ..event }]);
        }
    }

    /// Records the decisions that the history missed because the last run was killed.
    pub(super) fn report_recovered(&mut self) {
        let reports = self.deps.engine.take_reports();
        let plan = self.deps.engine.delivery().plan();
        self.rule_positions = self.deps.prepared.borrow().rules.for_plan(plan);
        let rules = &self.rule_positions;
        if let Some(history) = &self.deps.history {
            history.record(
                reports.into_iter().map(|(at, report)| HistoryEvent::new(at, report, rules)),
            );
        }
    }
}

/// What the history needs of a notification, where the engine does not report it.
pub(super) fn request_of(notification: Notification) -> NotifyRequest {
    NotifyRequest {
        is_after_acknowledgement: false,
        delivery: notification.delivery,
        group: GroupOrigin {
            key: notification.group_key,
            labels: notification.group_labels,
            receiver: Arc::clone(&notification.integration.receiver),
            route: None,
        },
        integration: notification.integration,
        reason: notification.reason,
        backup: notification.backup,
        fallback_reason: String::new(),
        attempts: notification.attempt,
        flushed_at: notification.at,
        alerts: notification.alerts.to_vec(),
        newly_firing: notification.newly_firing,
        muted: Vec::new(),
    }
}
