//! What the pipeline asks the outside to do, what it has to report, and what it counts.

use std::sync::Arc;

use smol_str::SmolStr;

use super::mute::silence::SilenceError;
use super::store::rule_engines::SilentRuleEngine;
use crate::model::{
    Alert, DeliveryId, IntegrationId, LogEntry, LogKey, Notification, Silence, Timestamp,
};

/// Something to be done outside. Actions of replayed events are dropped: what matters is decided anew.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Make one attempt to deliver this, and report how it ended, always and once.
    Deliver(Box<Notification>),
    /// Give the attempt up; it is out of time.
    Cancel(DeliveryId),
    /// Tell the peers of this version of a silence.
    GossipSilence(Arc<Silence>, Timestamp),
    /// Give the peers what was notified to an integration.
    GossipEntry(LogKey, LogEntry),
    /// Take this alert of our own, with the labels that pushed ones get ([`Engine::raised`](super::Engine::raised)).
    Raise(Box<Alert>),
    /// Tell the operator.
    Notice(Notice),
}

/// Something that an operator can act on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// There are as many groups as there may be: an alert waits until one is gone.
    GroupLimitReached {
        /// How many groups there are.
        groups: usize,
        /// `--dispatch.max-aggregation-groups`.
        limit: usize,
        /// The alert's name.
        alert: String,
    },
    /// A flush failed. It is made again at the group's next tick.
    NotifyFailed {
        /// The group.
        group_key: Arc<str>,
        /// How many alerts it has.
        alerts: usize,
        /// What each integration that failed said last.
        errors: Vec<String>,
    },
    /// An attempt failed for a reason that is not that of the attempt before, and is made again.
    NotifyRetry {
        /// The group.
        group_key: Arc<str>,
        /// Who was to be notified.
        integration: IntegrationId,
        /// How many attempts there were.
        attempts: u32,
        /// What went wrong.
        error: String,
    },
    /// A silence of a peer has no effect here, or only some of its sets of matchers have.
    SilenceRefused {
        /// Which one.
        id: SmolStr,
        /// Why.
        error: SilenceError,
    },
    /// All alerts of a rule engine that fired have timed out: it has fallen silent.
    RuleEngineSilent(SilentRuleEngine),
    /// An attempt after the first succeeded.
    NotifyRecovered {
        /// The group.
        group_key: Arc<str>,
        /// Who was notified.
        integration: IntegrationId,
        /// How many attempts it took.
        attempts: u32,
    },
}
