//! What the engine asks its caller to do.
//!
//! The engine does no I/O, so that a replay of the journal decides the same. It queues an
//! [`Action`] for each request, gossip message and log line instead. In *shadow mode*, tocsin
//! decides everything but sends no notification.

use std::sync::Arc;

use smol_str::SmolStr;

use super::mute::silence::SilenceError;
use super::store::rule_engines::SilentRuleEngine;
use crate::model::{
    Alert, DeliveryId, FiringFacts, IntegrationId, LogEntry, LogKey, Notification, Silence,
    Timestamp,
};

/// A side effect for the caller to perform. Actions from replayed inputs are discarded, because
/// startup decides again what is still needed.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Make one delivery attempt, and report its outcome exactly once.
    Deliver(Box<Notification>),
    /// Render a notification that shadow mode withholds, to find its warnings. Send nothing.
    Render(Box<Notification>),
    /// Abort the attempt. Its outcome must still be reported.
    Cancel(DeliveryId),
    /// Broadcast this version of a silence, with the end of its retention.
    GossipSilence(Arc<Silence>, Timestamp),
    /// Broadcast a notification log entry.
    GossipEntry(LogKey, LogEntry),
    /// Push an alert that tocsin itself raises. The caller labels it like any pushed alert and
    /// passes it through `Engine::raised`.
    Raise(Box<Alert>),
    /// Log that a firing of the alert with this name has lost its page, or may have.
    LogMissed(SmolStr, Arc<FiringFacts>),
    /// Log a message for the operator.
    Notice(Notice),
}

/// Something that an operator should know about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The group limit is reached, so an alert waits until a group is removed.
    GroupLimitReached {
        groups: usize,
        /// `--dispatch.max-aggregation-groups`.
        limit: usize,
        alert: String,
    },
    /// A flush failed. The group flushes again at its next tick.
    NotifyFailed {
        group_key: Arc<str>,
        alerts: usize,
        /// The last error of each integration that failed.
        errors: Vec<String>,
    },
    /// An attempt failed with a different error than the previous one, and will be retried.
    NotifyRetry { group_key: Arc<str>, integration: IntegrationId, attempts: u32, error: String },
    /// A peer's silence was rejected, or some of its matcher sets are unusable.
    SilenceRejected { id: SmolStr, error: SilenceError },
    /// A rule engine has stopped pushing, and all its firing alerts have timed out.
    RuleEngineSilent(SilentRuleEngine),
    /// A retry, or a backup's notification, succeeded.
    NotifyRecovered { group_key: Arc<str>, integration: IntegrationId, attempts: u32 },
}
