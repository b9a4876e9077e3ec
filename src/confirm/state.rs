//! The states of one firing at one integration, and the transitions between them.
//!
//! The *deadline* is the time by which a working Alertmanager has notified the integration: 7m30s
//! after it accepted the alert, with default timers. Only `Overdue` and `Misrouted` page the
//! backup.
//!
//! | State | Entered when | Left when |
//! |---|---|---|
//! | `Confirmed` | A log entry confirms the firing | The entry stops confirming it |
//! | `Overdue` | No log entry confirms it by its deadline | It is confirmed, muted or repaired |
//! | `Excluded` | As `Overdue`, if the integration is not a pager | As `Overdue` |
//! | `Misrouted` | As `Overdue`, if no route leads to a pager | It is muted, or gets such a route |
//! | `NoFailureSeen` | Without the log: the deadline passes without a failure | One follows soon |
//! | `Unknown` | An Alertmanager gives no evidence | It gives evidence |
//! | `Muted` | An Alertmanager reports a mute | They list the alert without one |
//! | `Waiting` | None of the above applies | One of the above applies |
//!
//! The first row that applies wins. So a failed read never ends `Overdue`, and never causes it.
//! Suppose that an alert becomes overdue at 10:08, and Alertmanager stops responding at 10:09. The
//! alert stays overdue. Had Alertmanager stopped responding at 10:07, the alert would be unknown.

use std::sync::Arc;

use super::log_evidence::LogMention;
use super::pagers::{ReadFailure, Role};
use crate::model::{ConfirmationState, Timestamp, UpstreamMute};

/// An Alertmanager's report that it mutes the alert.
#[derive(Debug)]
pub(super) struct Mute {
    pub(super) url: Arc<str>,
    pub(super) cause: UpstreamMute,
    /// When tocsin asks again whether the alert is still muted.
    pub(super) recheck_at: Timestamp,
}

/// What the Alertmanagers' lists of alerts showed about the deadline in a round.
#[derive(Debug)]
pub(super) enum DeadlineCheck {
    /// Every Alertmanager that is not down was read after this deadline. None has notified or muted
    /// the alert, which is still firing.
    Missed(Timestamp),
    /// As `Missed`, but there is no log, and the counters show no failure that concerns the alert.
    NoFailureSeen,
    /// An Alertmanager gave no evidence, and that keeps tocsin from deciding.
    Unknown(ReadFailure),
    /// The deadline has not been found missed, or the round did not ask about the alert.
    Open,
}

/// All that is known about one firing at one integration at the end of a round of reads.
#[derive(Debug)]
pub(super) struct RoundFacts<'a> {
    pub(super) role: Role,
    pub(super) accepted_at: Timestamp,
    pub(super) deadline: Timestamp,
    pub(super) confirmed_by: Option<&'a LogMention>,
    pub(super) mute: Option<&'a Mute>,
    pub(super) check: DeadlineCheck,
}

/// The next state, and the push URL of the Alertmanager that shows it, if one stands out. `missed` is
/// the deadline that an earlier round found missed.
pub(super) fn next(
    missed: Option<Timestamp>,
    facts: RoundFacts<'_>,
) -> (ConfirmationState, Option<Arc<str>>) {
    let RoundFacts { role, accepted_at, deadline, confirmed_by, mute, check } = facts;
    if role == Role::Nobody {
        return (ConfirmationState::NoIntegrations, None);
    }
    if let Some(entry) = confirmed_by {
        return (ConfirmationState::Confirmed { at: entry.at }, Some(Arc::clone(&entry.url)));
    }

    // This precedes `Unknown`, so that a failed read cannot withdraw the backup's page.
    if let Some(missed) = missed {
        return (past_deadline(role, accepted_at, missed), None);
    }

    match (check, mute) {
        (DeadlineCheck::Missed(missed), _) => (past_deadline(role, accepted_at, missed), None),
        (DeadlineCheck::NoFailureSeen, _) => {
            (ConfirmationState::NoFailureSeen { accepted_at, deadline }, None)
        }
        (DeadlineCheck::Unknown((url, reason)), _) => {
            (ConfirmationState::Unknown(reason), Some(url))
        }
        (DeadlineCheck::Open, Some(mute)) => {
            (ConfirmationState::Muted(mute.cause.clone()), Some(Arc::clone(&mute.url)))
        }
        (DeadlineCheck::Open, None) => (ConfirmationState::Waiting { accepted_at, deadline }, None),
    }
}

const fn past_deadline(
    role: Role,
    accepted_at: Timestamp,
    deadline: Timestamp,
) -> ConfirmationState {
    match role {
        Role::Pager => ConfirmationState::Overdue { accepted_at, deadline },
        Role::NotPager => ConfirmationState::Excluded { accepted_at, deadline },
        Role::MissingPager => ConfirmationState::Misrouted { accepted_at, deadline },
        Role::Nobody => ConfirmationState::NoIntegrations,
    }
}
