//! The counters behind the pipeline's metrics.

use std::collections::BTreeMap;

use crate::model::{FailureReason, IntegrationId, Suppression, Timestamp};

/// What the metrics of the pipeline read.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PipelineCounts {
    /// `alertmanager_dispatcher_aggregation_group_limit_reached_total`.
    pub group_limit_reached: u64,
    /// `alertmanager_notifications_suppressed_total` by reason: of silence, inhibition, mute and
    /// active time.
    pub suppressed: BTreeMap<Suppression, u64>,
    /// `alertmanager_alerts_subscriber_channel_writes_total`: states that the inhibitor was given.
    pub inhibitor_writes: u64,
    /// The same of the dispatcher.
    pub dispatcher_writes: u64,
    /// By integration, for those that had something to do.
    pub integrations: BTreeMap<IntegrationId, IntegrationCounts>,
    /// Log entries and silences from peers that were new, to be passed on.
    pub entries_propagated: u64,
    /// Silences from peers that were new.
    pub silences_propagated: u64,
}

/// The counts of one integration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IntegrationCounts {
    /// `alertmanager_notifications_total`.
    pub notifications: u64,
    /// Those that a shadow did not send.
    pub withheld: u64,
    /// `alertmanager_notifications_failed_total` by reason.
    pub failed: BTreeMap<FailureReason, u64>,
    /// `alertmanager_notification_requests_total`.
    pub requests: u64,
    /// `alertmanager_notification_requests_failed_total`.
    pub requests_failed: u64,
    /// When the last request succeeded.
    pub succeeded_at: Option<Timestamp>,
    /// What goes wrong since then.
    pub trouble: Option<Trouble>,
}

/// Requests to an integration that all have failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// When the first of them failed.
    pub since: Timestamp,
    /// How many there were.
    pub requests: u64,
    /// What went wrong last.
    pub error: String,
}

impl IntegrationCounts {
    /// Counts a request that has ended; `error` says why it failed.
    pub(super) fn add_request(&mut self, error: Option<&str>, now: Timestamp) {
        self.requests += 1;
        let Some(error) = error else {
            self.succeeded_at = Some(now);
            self.trouble = None;
            return;
        };
        self.requests_failed += 1;
        let new = || Trouble { since: now, requests: 0, error: String::new() };
        let trouble = self.trouble.get_or_insert_with(new);
        trouble.requests += 1;
        error.clone_into(&mut trouble.error);
    }
}
