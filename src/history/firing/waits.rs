//! Words the engine's reasons for sending or withholding a notification.

use crate::engine::{DecisionReason as Reason, Plan, RouteOptions};
use crate::model::{Timestamp, format_duration};

/// What a notification waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Wait {
    pub(crate) reason: Reason,
    /// Completes "waiting for".
    pub(super) words: String,
    /// When its timer ends.
    pub(super) until: Option<Timestamp>,
}

impl Wait {
    pub(super) fn new(
        reason: Reason,
        until: Option<Timestamp>,
        route: &RouteOptions,
        plan: Option<&Plan>,
    ) -> Self {
        Self { reason, words: describe_decision(reason, Some(route), plan), until }
    }
}

/// Completes "waiting for" if the reason withholds, and stands alone otherwise.
pub(crate) fn describe_decision(
    reason: Reason,
    route: Option<&RouteOptions>,
    plan: Option<&Plan>,
) -> String {
    let timer = |key: &str, value: Option<_>| match value {
        Some(value) => format!("{key} ({})", format_duration(value)),
        None => key.to_owned(),
    };
    let flags = plan.map(Plan::options);

    match reason {
        Reason::GroupWait => timer("group_wait", route.map(|route| route.group_wait)),
        Reason::GroupInterval => timer("group_interval", route.map(|route| route.group_interval)),
        Reason::StartDelay => timer("--dispatch.start-delay", flags.map(|flags| flags.start_delay)),
        Reason::Covered => {
            timer("--delivery.fallback-after", flags.and_then(|flags| flags.fallback_after))
        }
        Reason::AlreadyNotified => timer("repeat_interval", route.map(|it| it.repeat_interval)),
        Reason::CopiedMute => "the end of an inhibition or a time interval of Alertmanager".into(),
        Reason::GroupLimit => "another group to end (--dispatch.max-aggregation-groups)".into(),
        Reason::PreviousFlush => "the group's previous notification to end".into(),
        Reason::Settling => "the cluster to settle".into(),
        Reason::Peers => "the cluster peers that notify first".into(),
        Reason::SendQueue => "other requests (rate limit or limit on open files)".into(),
        Reason::AcknowledgementEnded => "the acknowledgement ended".into(),
        Reason::Unconfirmed => "the previous request may not have arrived".into(),
        Reason::Unmuted => "the alert was muted during the last notification".into(),
        Reason::LogExpired => "the notification log's entry expired (--data.retention)".into(),
        Reason::Reminder => "a reminder that the alert still fires during the outage".into(),
        Reason::FallbackOn => "an alert matched --delivery.fallback-on".into(),
    }
}
