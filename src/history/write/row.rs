//! A row of `notifications` before it is written.

use std::borrow::Cow;
use std::collections::HashSet;

use crate::engine::{NotifyRequest, RequestStatus};
use crate::history::event::HistoryEvent;
use crate::history::format::schema::millis;
use crate::history::records::{Escalation, NotificationOutcome};
use crate::history::rules::Rule;
use crate::model::{Alert, FailureReason, Fingerprint, LabelSet, NotificationReason, Receipt};

/// Which of a notification's firing alerts are new to its integration.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Added<'a> {
    #[default]
    Unknown,
    All,
    Only(&'a [Fingerprint]),
}

impl<'a> Added<'a> {
    pub(super) fn of(request: &'a NotifyRequest) -> Self {
        match request.reason {
            NotificationReason::FirstNotification => Self::All,
            _ => Self::Only(&request.newly_firing),
        }
    }

    /// Returns the indexes of the new ones among `alerts`, which are each firing or not.
    pub(super) fn indexes(self, alerts: &[(&Alert, bool)]) -> Option<Vec<usize>> {
        let firing = alerts.iter().enumerate().filter(|(_, (_, is_firing))| *is_firing);
        match self {
            Self::Unknown => None,
            Self::All => Some(firing.map(|(index, _)| index).collect()),
            Self::Only([]) => Some(Vec::new()),
            Self::Only(new) => {
                let new: HashSet<Fingerprint> = new.iter().copied().collect();
                let new = firing.filter(|(_, (alert, _))| new.contains(&alert.fingerprint()));
                Some(new.map(|(index, _)| index).collect())
            }
        }
    }
}

/// A row of `notifications`, without its alerts.
#[derive(Debug, Default)]
pub(super) struct NotificationRow<'a> {
    pub(super) outcome: NotificationOutcome,
    pub(super) receiver: &'a str,
    pub(super) integration: String,
    pub(super) reason: String,
    /// The kind of the error in `reason`.
    pub(super) failure: Option<FailureReason>,
    pub(super) why: &'static str,
    /// True if the receiver is the backup's.
    pub(super) backup: bool,
    /// If the notification failed but may have arrived: when this attempt started.
    pub(super) unconfirmed_at: Option<i64>,
    /// True if another attempt was scheduled.
    pub(super) retried: bool,
    pub(super) duration: Option<i64>,
    pub(super) attempts: u32,
    pub(super) answered_at: Option<i64>,
    /// When an Alertmanager's notification is overdue. It is stored as `failed_at`.
    pub(super) deadline: Option<i64>,
    pub(super) cause: String,
    pub(super) rule: Cow<'a, Rule>,
    pub(super) warnings: &'a [String],
    /// The label hashes of the alerts that the delivered message left out.
    pub(super) omitted: &'a [u64],
    pub(super) escalation: Option<Escalation>,
    pub(super) group_labels: Option<&'a LabelSet>,
    pub(super) added: Added<'a>,
}

impl<'a> NotificationRow<'a> {
    /// Describes the start or the end of an attempt.
    pub(super) fn of(
        event: &'a HistoryEvent,
        request: &'a NotifyRequest,
        status: &RequestStatus,
    ) -> Self {
        let receipt = event.receipt.as_deref();
        let duration = receipt.and_then(|receipt| i64::try_from(receipt.duration.as_millis()).ok());
        let row = Self {
            receiver: &request.integration.receiver,
            integration: request.integration.short_name(),
            why: if request.is_after_acknowledgement {
                "acknowledgement ended"
            } else {
                request.reason.as_str()
            },
            backup: request.backup,
            cause: request.fallback_reason.clone(),
            duration,
            attempts: request.attempts,
            answered_at: Some(millis(event.at)),
            rule: Cow::Borrowed(event.rules.route(request.group.route)),
            escalation: event.rules.escalation(request.group.route),
            group_labels: Some(&request.group.labels),
            added: Added::of(request),
            warnings: receipt.map(|receipt| &receipt.warnings[..]).unwrap_or_default(),
            ..Self::default()
        };

        match status {
            RequestStatus::InFlight => {
                Self { reason: "on its way".to_owned(), answered_at: None, ..row }
            }
            RequestStatus::Withheld => Self {
                outcome: NotificationOutcome::Withheld,
                reason: "not sent: --delivery.local=shadow".to_owned(),
                ..row
            },
            RequestStatus::Accepted => {
                let mut alerts = request.alerts.iter();
                let has_firing = alerts.any(|alert| !alert.is_resolved_at(request.flushed_at));
                Self {
                    outcome: NotificationOutcome::delivered(has_firing),
                    reason: accepted(receipt),
                    omitted: receipt.map(|receipt| &receipt.omitted[..]).unwrap_or_default(),
                    ..row
                }
            }
            RequestStatus::Failed { error, is_retried, unconfirmed, reason } => {
                // A cancelled request has no duration, so it may have started with the flush.
                let took = duration.filter(|took| *took > 0);
                let started =
                    took.map_or_else(|| millis(request.flushed_at), |took| millis(event.at) - took);
                Self {
                    outcome: NotificationOutcome::Failed,
                    reason: error.clone(),
                    failure: Some(*reason),
                    retried: *is_retried,
                    unconfirmed_at: unconfirmed.then_some(started),
                    ..row
                }
            }
        }
    }

    pub(super) fn error(&self) -> Option<&str> {
        (self.outcome == NotificationOutcome::Failed).then_some(&*self.reason)
    }
}

/// Formats the reason of a delivered notification, such as `200 OK in 210 ms`.
fn accepted(receipt: Option<&Receipt>) -> String {
    let Some(receipt) = receipt else { return "accepted; the answer was not kept".to_owned() };
    let response = if receipt.response.is_empty() { "accepted" } else { &receipt.response };
    format!("{response} in {} ms", receipt.duration.as_millis())
}
