//! What sends notifications in a simulation: a tocsin or an Alertmanager.

use std::sync::Arc;
use std::time::Duration;

use super::super::sim::{Answer, Sent, Sim};
use crate::engine::{Action, Cluster, DeliveryInput, Input, PlanDefinition};
use crate::model::{Alert, ENDED_AT, LogEntry, LogKey, NotificationReason, NotifiedBy, Timestamp};

/// How a process is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Downtime {
    /// A graceful shutdown, then a restart.
    Stop,
    /// A crash, which loses what was not yet on disk.
    Kill,
    /// The process or its machine is suspended, or its clock is set ahead.
    Frozen,
}

/// A notification that a receiver got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    pub(super) at: Timestamp,
    /// The tick of the flush, whose state the notification shows.
    pub(super) as_of: Timestamp,
    pub(super) to: String,
    pub(super) group: String,
    /// The name of each alert, and whether it is firing.
    pub(super) alerts: Vec<(String, bool)>,
    pub(super) is_confirmed: bool,
    /// Whether it is a backup notification from tocsin.
    pub(super) is_backup: bool,
    /// Whether it is the backup's reminder. `repeat_interval` is longer than any run.
    pub(super) is_reminder: bool,
    /// The alerts that are marked as delivered late.
    pub(super) late: Vec<String>,
}

pub(crate) trait Notifier {
    fn next_due(&self) -> Option<Timestamp>;
    fn advance(&mut self, to: Timestamp);
    fn push(&mut self, alerts: Vec<Alert>);
    fn go_down(&mut self, how: Downtime);
    fn come_up(&mut self, how: Downtime, now: Timestamp);
    /// Sets back its clock and that of the rule engines. The baseline ignores this.
    fn rewind_clock(&mut self, _by: Duration) {}

    // For notifiers with receivers: apply a config, script a receiver's response, and take the
    // notifications since the last call.
    fn apply(&mut self, _definition: PlanDefinition) {}
    fn set_response(&mut self, _receiver: &str, _answer: Answer) {}
    fn messages(&mut self) -> Vec<Message> {
        Vec::new()
    }

    // For peers: mark the cluster as settled, read the notification log, merge a peer's entry, and
    // take the entries to gossip.
    fn settle(&mut self) {}
    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        Vec::new()
    }
    fn merge_entry(&mut self, _key: LogKey, _entry: LogEntry) {}
    fn gossip(&mut self) -> Vec<(LogKey, LogEntry)> {
        Vec::new()
    }
}

impl Notifier for Sim {
    fn next_due(&self) -> Option<Timestamp> {
        Self::next_due(self).map(|due| due + self.clock_offset)
    }

    fn advance(&mut self, to: Timestamp) {
        Self::advance(self, to.since(self.now + self.clock_offset));
    }

    fn push(&mut self, alerts: Vec<Alert>) {
        let by_our_clock = |alert: Alert| Alert {
            starts_at: alert.starts_at - self.clock_offset,
            ends_at: alert.ends_at - self.clock_offset,
            ..alert
        };
        let alerts = alerts.into_iter().map(by_our_clock).collect();
        self.handle(Input::Alerts { alerts, path: None });
    }

    fn rewind_clock(&mut self, by: Duration) {
        self.set_clock_back(by);
    }

    fn apply(&mut self, definition: PlanDefinition) {
        if self.engine.delivery().plan().is_none_or(|plan| *plan.definition() != definition) {
            Self::apply(self, definition);
        }
    }

    fn set_response(&mut self, receiver: &str, answer: Answer) {
        self.answers.insert(receiver.to_owned(), answer);
    }

    fn go_down(&mut self, how: Downtime) {
        if how == Downtime::Stop {
            self.checkpoint();
        }
    }

    fn come_up(&mut self, how: Downtime, now: Timestamp) {
        let now = now - self.clock_offset;
        if how == Downtime::Frozen {
            self.freeze(now.since(self.now));
            return;
        }
        if how == Downtime::Kill {
            self.lose_tail();
        }
        self.now = now;
        self.kill();
    }

    fn settle(&mut self) {
        let cluster = Cluster { settled: true, ..self.cluster };
        self.handle(Input::Delivery(DeliveryInput::ClusterChanged(cluster)));
    }

    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        let log = self.engine.delivery().nflog().sorted();
        log.into_iter().map(|(key, entry)| (key, entry.clone())).collect()
    }

    fn merge_entry(&mut self, key: LogKey, entry: LogEntry) {
        self.handle(Input::Delivery(DeliveryInput::PeerEntry { key, entry }));
    }

    fn gossip(&mut self) -> Vec<(LogKey, LogEntry)> {
        let entry = |action| match action {
            Action::GossipEntry(key, entry) if entry.by != NotifiedBy::Peer => Some((key, entry)),
            _ => None,
        };
        self.gossip.drain(..).filter_map(entry).collect()
    }

    fn messages(&mut self) -> Vec<Message> {
        let message = |sent: &Sent| Message {
            at: sent.at + self.clock_offset,
            as_of: sent.notification.at + self.clock_offset,
            to: sent.notification.integration.to_string(),
            group: sent.notification.group_key.to_string(),
            alerts: (sent.notification.alerts.iter())
                .map(|alert| (name(alert), !sent.notification.is_resolved(alert)))
                .collect(),
            is_confirmed: sent.is_confirmed,
            is_backup: sent.notification.backup,
            is_reminder: sent.notification.backup
                && sent.notification.reason == NotificationReason::RepeatIntervalElapsed,
            late: late_names(&sent.notification.alerts),
        };
        self.sent.drain(..).map(|sent| message(&sent)).collect()
    }
}

/// The alert's name.
pub(super) fn name(alert: &Alert) -> String {
    alert.labels.get("name").unwrap_or_default().to_owned()
}

pub(super) fn late_names(alerts: &[Arc<Alert>]) -> Vec<String> {
    alerts.iter().filter(|it| it.annotations.get(ENDED_AT).is_some()).map(|it| name(it)).collect()
}
