//! The verdict on an alert.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::{DecisionReason, Disagreement, RouteOptions};
use crate::history::{Dropped, ForwardRecord, Gap, NotificationRecord, Outage, Rule};
use crate::model::{
    Confirmation, ConfirmationState, Escalation, Forwarding, Matcher, Progress, Silence, Timestamp,
    UpstreamMute,
};
use crate::views::explain::evidence::{AlertEvidence, Held, Mute, MuteKind};

/// Whether a receiver was notified that the alert fires, and why or why not.
#[derive(Debug)]
pub(crate) struct Verdict<'a> {
    pub(crate) cause: Cause<'a>,
    /// tocsin's own side, if `cause` lies with the Alertmanagers or peers and tocsin decides too.
    pub(crate) local: Option<Cause<'a>>,
    /// The Alertmanagers' side, if `cause` lies with the local routes and tocsin forwards too.
    pub(crate) forwarding: Option<Cause<'a>>,
    /// Why the result is uncertain. `None` if it is certain.
    pub(crate) doubt: Option<Doubt<'a>>,
    pub(crate) failures: Vec<Failure<'a>>,
    /// The states at the Alertmanagers other than notified, the most serious first.
    pub(crate) unconfirmed: Vec<&'a Confirmation>,
    /// How far the alert has come where it waits at the Alertmanagers.
    pub(crate) progress: Option<Progress>,
    /// True if a pager at the Alertmanagers is waiting, and none has been notified.
    pub(crate) awaits_pager: bool,
    /// The receivers that were notified, but that this shadow would not have notified.
    pub(crate) missed_by_shadow: Vec<&'a str>,
    pub(crate) caveats: Vec<Caveat<'a>>,
    /// The part of the configuration that decided `local`, or else `cause`.
    pub(crate) rule: Option<(RuleKind, Rule)>,
    pub(crate) is_firing_now: bool,
    /// True if a resolve arrived without a firing, as after a job's success.
    pub(crate) is_resolve_only: bool,
    /// For a forwarder, unless tocsin has delivered the alert itself.
    pub(crate) forwarded: Option<Forwarding>,
}

/// What decided.
#[derive(Debug)]
pub(crate) enum Cause<'a> {
    Delivered(Delivery<'a>),
    /// Shadow mode withheld a notification.
    Withheld(Delivery<'a>),
    /// Only the resolve is recorded, but a resolve always follows a firing notification.
    DeliveredBeforeHistory(&'a NotificationRecord),
    /// Every attempt failed or left the alert out. The verdict's failures have the details.
    Failed,
    /// The first request is in flight.
    Sending(&'a NotificationRecord),
    Muted(Mute),
    Waiting {
        receivers: Vec<&'a str>,
        wait: Wait<'a>,
    },
    NoIntegrations(Vec<&'a str>),
    /// The alert is not routed to the receiver in the question.
    NotRouted(&'a str),
    /// Only an escalation rule leads to the receiver in the question.
    NotEscalated(NotEscalated<'a>),
    /// The alert ended before a notification. `resolve` is a delivered notification of its end.
    ResolvedFirst {
        /// `None` if the end is not recorded.
        after: Option<Duration>,
        resolve: Option<&'a NotificationRecord>,
    },
    /// The alert timed out while tocsin was down, this long after it started if that is known.
    ExpiredDuringDowntime(Option<Duration>),
    /// The alert was firing, and no notification had been attempted.
    NotYet,
    /// These Alertmanagers accepted the alert. `mute` is set if all that responded mute it.
    Forwarded {
        urls: Vec<&'a str>,
        mute: Option<(&'a str, UpstreamMute)>,
        /// True if tocsin confirms, and the alert ended before it had a state.
        ended_unread: bool,
    },
    /// What the Alertmanagers' notification logs show. The evidence has the details.
    Upstream(Kind),
    /// Every Alertmanager that has the alert has silenced it since it started.
    SilencedUpstream {
        url: &'a str,
        id: &'a str,
        author: &'a str,
    },
    /// The alert ended in an outage, and was silenced, so it was not delivered late.
    SilencedInOutage,
    /// The alert is pending for these Alertmanagers. `backup` are the receivers that tocsin
    /// notifies if none accepts it.
    NotAccepted {
        urls: Vec<&'a str>,
        error: Option<&'a str>,
        backup: Vec<&'a str>,
    },
    RejectedUpstream {
        url: &'a str,
        error: &'a str,
    },
    NoAlertmanager,
    /// The `alert_relabel_configs` of the Alertmanager's entry drop the alert.
    RelabelledAway(&'a ForwardRecord),
    NoEvidence,
}

/// The integrations that were notified.
#[derive(Debug)]
pub(crate) struct Delivery<'a> {
    /// Receiver and integration, in the order of their first notification.
    pub(crate) targets: Vec<(&'a str, &'a str)>,
    /// `None` if only the engine knows of the notification.
    pub(crate) first: Option<&'a NotificationRecord>,
    /// Each integration's first recorded notification, oldest first.
    pub(crate) firsts: Vec<&'a NotificationRecord>,
}

/// An escalation rule that has not notified its receiver.
#[derive(Debug)]
pub(crate) struct NotEscalated<'a> {
    pub(crate) rule: &'a Escalation,
    pub(crate) why: Hold<'a>,
}

/// What keeps an alert from escalating.
#[derive(Debug)]
pub(crate) enum Hold<'a> {
    /// The rule's `after` has not elapsed. It does so at this time, if that is known.
    NotDue(Option<Timestamp>),
    /// The first of the rule's matchers that the alert fails.
    Excluded(&'a Matcher),
    /// The author of the acknowledgement.
    Acknowledged(&'a str),
    /// The rule waits for an acknowledgement.
    NotAcknowledged,
    /// The time is outside the rule's `active_time_intervals`.
    Inactive,
    Muted(Mute),
    /// The rule's source receiver was notified.
    Delivered,
    /// The source receiver accepted a message that left the alert out.
    Truncated,
    /// The source receiver has no integrations, so nothing can be undelivered.
    NothingToDeliver,
    /// The Alertmanagers have the alert, so the backup does not apply.
    Covered,
    Resolved,
}

/// What a pending notification waits for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wait<'a> {
    pub(crate) reason: DecisionReason,
    /// When a timer ends.
    pub(crate) until: Option<Timestamp>,
    pub(crate) options: &'a RouteOptions,
}

/// Why it is unknown whether a receiver was notified.
#[derive(Debug)]
pub(crate) enum Doubt<'a> {
    Gap(&'a Gap),
    HistoryDisabled,
    BeforeHistory,
    /// Too many notifications are recorded to read them all.
    SkippedRecords,
    ConfigNotRecorded,
    InFlight,
    /// A request got no response.
    Unconfirmed,
    Peers,
    /// An Alertmanager accepted the alert.
    Alertmanagers,
    /// The Alertmanagers' logs cannot be read, or showed no notification at the last read.
    Unlogged,
    /// The rule engine may have pushed to an Alertmanager too.
    DirectDelivery,
}

impl Doubt<'_> {
    pub(crate) fn is_about_history(&self) -> bool {
        matches!(
            self,
            Self::Gap(_)
                | Self::HistoryDisabled
                | Self::BeforeHistory
                | Self::SkippedRecords
                | Self::ConfigNotRecorded
        )
    }
}

/// An integration that did not get what it should have.
#[derive(Debug)]
pub(crate) struct Failure<'a> {
    pub(crate) receiver: &'a str,
    pub(crate) integration: &'a str,
    pub(crate) impact: Impact,
    pub(crate) error: &'a str,
    pub(crate) attempts: Attempts,
    /// True if the service asked to slow down, and a retry is still to come.
    pub(crate) is_rate_limited: bool,
    /// `None` if only the engine knows of the failure.
    pub(crate) record: Option<&'a NotificationRecord>,
}

/// The number of attempts over several flushes, each of which starts counting again.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempts {
    pub(crate) count: u32,
    /// False if there may have been more.
    pub(crate) is_exact: bool,
}

impl Attempts {
    pub(crate) fn of<'a>(
        evidence: &AlertEvidence,
        records: impl Iterator<Item = &'a NotificationRecord>,
    ) -> Self {
        let none = Self { count: 0, is_exact: evidence.past.skipped == 0 };
        records.fold(none, |sum, record| Self {
            count: sum.count.saturating_add(record.attempts),
            is_exact: sum.is_exact && !record.may_have_more_attempts,
        })
    }
}

/// What a failure cost. The most serious comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Impact {
    /// The integration was never notified of the alert.
    Missed,
    /// Its message was delivered without the alert.
    Truncated,
    /// It was notified, but not of the resolve.
    Resolve,
    /// It was notified, but its latest notification failed.
    Repeat,
}

/// A fact that does not change the result, but that the reader needs.
#[derive(Debug)]
pub(crate) enum Caveat<'a> {
    /// It was pushed without `endsAt`, and is retried past its timeout.
    KeptEvent,
    /// It has ended, and is still to be sent as firing.
    PendingLate,
    /// It has no `endsAt`, and fires past its timeout for the backup.
    OutlivesTimeout,
    /// The alert was not resent.
    TimedOut(Timestamp),
    /// The alert expired during downtime, and counts as firing until this time.
    Restored(Timestamp),
    /// This state of the alert is firing only through `--alerts.timeout-grace`.
    InGrace {
        pushed_at: Timestamp,
        until: Timestamp,
    },
    /// These receivers were notified, but have not been sent the resolve.
    UnsentResolve(Vec<&'a str>, UnsentResolve),
    /// These Alertmanagers have not accepted the alert's latest state.
    ForwardPending {
        urls: Vec<&'a str>,
        error: Option<&'a str>,
        is_resolve: bool,
    },
    NotEscalated(NotEscalated<'a>),
    /// An integration missed the alert, and a reload then took it off the alert's routes.
    FailedBeforeReload(Failure<'a>),
    /// An unconfirmed request to this integration preceded its delivery.
    PossibleDuplicate(&'a NotificationRecord),
    /// A warning about a delivered message.
    Warning(&'a NotificationRecord, &'a str),
    /// The alert ended before these receivers were notified, although another was.
    EndedBefore(Vec<&'a str>),
    /// Receivers that are still to be notified.
    StillPending(Vec<&'a str>),
    Muted(MuteEffect<'a>, Mute),
    Acknowledged {
        by: &'a str,
        until: Timestamp,
        stops_repeats: bool,
    },
    /// The alert arrived this long after its `startsAt`.
    ReceivedLate(Duration),
    /// The alert had ended this long before it first arrived.
    FirstSeenResolved(Duration),
    /// This push got a 401 while the alert had not arrived yet.
    Unauthorized(&'a Dropped),
    Disagreement(&'a Disagreement),
    /// These Alertmanagers have restarted or returned, and the alert's resolve waits for their firing alerts.
    ResolveHeldFor(Vec<&'a str>),
    /// The error of the last attempt before the first delivery.
    Retried(&'a str),
    /// What the first notification waited for, beyond `group_wait`.
    Waited(Held<'a>),
    /// The author of an acknowledgement that held back the backup's first page.
    HeldBackBy(&'a str),
    /// An Alertmanager had accepted the alert before the backup notified.
    ForwardedFirst,
    /// An Alertmanager accepted the alert at this time, after the backup had notified.
    ForwardedLater(Timestamp),
    /// This silence may be meant for the alert, but cannot be applied for the given reason.
    UnusableSilence(&'a Silence, &'a str),
    Stranded,
    AlertmanagersReplaced,
    Outage(&'a Outage),
    /// The Alertmanager with this push URL mutes the alert, and another one does not.
    MutedOnlyAt(&'a str, UpstreamMute),
    Downtime(&'a Gap),
}

/// Why a resolve has not been sent.
#[derive(Debug)]
pub(crate) enum UnsentResolve {
    Muted(Mute),
    /// The alert has only timed out, and the backup waits for its rule engine.
    Held,
    /// `send_resolved: false`
    Disabled,
    /// This `group_interval` has not elapsed since the alert ended.
    Waiting(Duration),
    NotRecorded,
}

/// What a mute did, if it did not decide the verdict.
#[derive(Debug)]
pub(crate) enum MuteEffect<'a> {
    /// It delayed the first notification.
    Delayed,
    /// It kept this receiver from being notified, although another was.
    Excluded(&'a str),
    /// It began after a notification or a failure.
    Later,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RuleKind {
    Route,
    Escalation,
    Mute(MuteKind),
    Relabelling,
}

/// The verdict in a word.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Notified,
    Partial,
    Truncated,
    Withheld,
    Silenced,
    Inhibited,
    Muted,
    Failed,
    Pending,
    Forwarded,
    /// An Alertmanager accepted the alert and did not notify by the deadline.
    Overdue,
    /// The alert must page, and no Alertmanager has a route to a pager for it.
    Misrouted,
    /// A receiver was notified, but this shadow would not have notified it.
    Differs,
    /// No integration is configured to receive the alert.
    Nobody,
    Resolved,
    Dropped,
    Rejected,
    #[default]
    #[serde(other)]
    Unknown,
}

impl From<MuteKind> for Kind {
    fn from(kind: MuteKind) -> Self {
        match kind {
            MuteKind::Silence => Self::Silenced,
            MuteKind::Inhibition => Self::Inhibited,
            MuteKind::TimeInterval => Self::Muted,
        }
    }
}

impl Verdict<'_> {
    /// Returns true if a receiver was certainly notified that the alert fires.
    pub(crate) fn is_notified(&self) -> bool {
        self.doubt.is_none()
            && matches!(
                self.cause,
                Cause::Delivered(_)
                    | Cause::DeliveredBeforeHistory(_)
                    | Cause::Upstream(Kind::Notified)
            )
    }

    /// Returns true if a receiver was notified, but an integration missed the alert or its resolve.
    pub(crate) fn is_partial(&self) -> bool {
        let has_failed = self.failures.iter().any(|failure| failure.impact != Impact::Repeat);
        self.is_notified() && (has_failed || self.is_overdue_upstream())
    }

    /// Returns true if the backup sent tocsin's first notification.
    pub(crate) fn is_by_backup(&self) -> bool {
        let Cause::Delivered(delivery) = &self.cause else { return false };
        delivery.first.is_some_and(|first| first.backup)
    }

    /// Returns true if the Alertmanagers decide, and have muted the alert for an integration or
    /// have yet to page for it.
    pub(crate) fn is_held_upstream(&self) -> bool {
        let is_muted = |one: &&Confirmation| matches!(one.state, ConfirmationState::Muted(_));
        matches!(self.cause, Cause::Upstream(_))
            && (self.awaits_pager || self.unconfirmed.iter().any(is_muted))
    }

    /// Returns true if the Alertmanagers decide, and one of their integrations is overdue.
    fn is_overdue_upstream(&self) -> bool {
        let is_overdue = |one: &&Confirmation| one.state.missed_deadline().is_some();
        matches!(self.cause, Cause::Upstream(_)) && self.unconfirmed.iter().any(is_overdue)
    }

    pub(crate) fn kind(&self) -> Kind {
        let is_truncated =
            || self.failures.iter().all(|failure| failure.impact == Impact::Truncated);
        match (self.kind_of_cause(), &self.doubt) {
            _ if self.is_partial() => Kind::Partial,
            _ if self.is_notified() && !self.missed_by_shadow.is_empty() => Kind::Differs,
            (kind @ (Kind::Overdue | Kind::Misrouted), _) => kind,
            (kind @ (Kind::Forwarded | Kind::Withheld), Some(doubt))
                if !doubt.is_about_history() =>
            {
                kind
            }
            (kind @ (Kind::Silenced | Kind::Inhibited | Kind::Muted), Some(Doubt::Unlogged)) => {
                kind
            }
            (Kind::Pending, Some(Doubt::InFlight | Doubt::Unlogged)) => Kind::Pending,
            (_, Some(_)) => Kind::Unknown,
            (Kind::Failed, None) if matches!(self.cause, Cause::Failed) && is_truncated() => {
                Kind::Truncated
            }
            (kind, None) => kind,
        }
    }

    fn kind_of_cause(&self) -> Kind {
        match &self.cause {
            Cause::Delivered(_) | Cause::DeliveredBeforeHistory(_) => Kind::Notified,
            Cause::Withheld(_) => Kind::Withheld,
            Cause::Failed | Cause::RejectedUpstream { .. } | Cause::NoAlertmanager => Kind::Failed,
            Cause::Sending(_)
            | Cause::Waiting { .. }
            | Cause::NotYet
            | Cause::NotEscalated(NotEscalated { why: Hold::NotDue(_), .. })
            | Cause::NotAccepted { .. } => Kind::Pending,
            Cause::Muted(mute) => mute.kind.into(),
            Cause::SilencedUpstream { .. } | Cause::SilencedInOutage => Kind::Silenced,
            Cause::NoIntegrations(_)
            | Cause::NotRouted(_)
            | Cause::NotEscalated(_)
            | Cause::RelabelledAway(_) => Kind::Nobody,
            Cause::ResolvedFirst { .. } | Cause::ExpiredDuringDowntime(_) => Kind::Resolved,
            Cause::Forwarded { .. } => Kind::Forwarded,
            Cause::Upstream(kind) => *kind,
            Cause::NoEvidence => Kind::Unknown,
        }
    }
}
