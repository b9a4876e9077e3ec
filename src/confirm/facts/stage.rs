//! How far a firing has come at a pager.
//!
//! The stage tells a page that is late from one that is not due. Suppose that an alert is accepted
//! at 10:00 and stays undelivered, with default timers and no counted failure. It is in `GroupWait`
//! until 10:00:30, in `GroupInterval` until 10:05, then `Flushed`, and `Overdue` from 10:07:30.
//!
//! A firing whose page the log has shown gets [`once_logged`]. Any other gets [`reached`], and then
//! [`with_failures`] adds the row for `Failing`. Taken together, the first row that applies wins:
//!
//! | The read shows that | Stage |
//! |---|---|
//! | It is overdue | `Overdue` |
//! | The log has its page | `Flushed` |
//! | It is muted | `Muted` |
//! | It waits while its pager or its requests fail | `Failing` |
//! | It is younger than `group_wait` | `GroupWait` |
//! | No Alertmanager has accepted it | `NotAccepted` |
//! | An Alertmanager gives no evidence | `Unreadable` |
//! | Without the log, its deadline has passed without a failure | `PastDeadline` |
//! | Its group need not have been flushed yet | `GroupInterval` |
//! | None of these | `Flushed` |
//!
//! Alertmanager does not list an ended firing, so no read can correct its stage. An ended firing
//! therefore stays `Overdue`, `Muted`, `Unreadable` or `PastDeadline`.

use std::sync::Arc;

use super::read::{PagerRead, TimeMute};
use crate::model::{
    ConfirmationState, ConfirmationSubject, Obstacle, PageEvidence, PageStage, UpstreamMute,
};

/// The stage of a firing whose page the log has shown. It can still become overdue, if a later log
/// entry withdraws the confirmation. The backup's page then needs that as its reason.
pub(super) fn once_logged(read: &PagerRead<'_>) -> PageStage {
    if read.is_overdue() { overdue(read) } else { PageStage::Flushed }
}

/// The stage apart from `Failing`, which depends on the other facts.
pub(super) fn reached(read: &PagerRead<'_>) -> PageStage {
    match read.state {
        Some(_) if read.is_overdue() => overdue(read),
        Some(known) => from_state(read, &known.state),
        None => without_state(read),
    }
}

/// The stage of an alert that fires, and that an Alertmanager has accepted.
fn from_state(read: &PagerRead<'_>, state: &ConfirmationState) -> PageStage {
    match (state, &read.time_mute) {
        (ConfirmationState::Muted(by), _) if is_current(by, read) => {
            return PageStage::Muted(by.clone());
        }
        // Alertmanager lists a group as muted only once it has flushed it.
        (ConfirmationState::Waiting { .. }, TimeMute::Active(interval)) => {
            return muted_by(interval);
        }
        // An Alertmanager that is down, or has lost its alerts in a restart, shows no end of an inhibition.
        (ConfirmationState::Unknown(_), _) if read.has_inhibitor => return read.old.stage.clone(),
        (ConfirmationState::Waiting { .. }, _)
            if read.has_inhibitor && read.delivery.is_some_and(|it| !it.is_listed()) =>
        {
            return read.old.stage.clone();
        }
        _ => {}
    }

    not_due(read).unwrap_or_else(|| match state {
        ConfirmationState::Unknown(why) => PageStage::Unreadable(Arc::clone(why)),
        ConfirmationState::NoFailureSeen { .. } => PageStage::PastDeadline,
        _ => by_flush(read),
    })
}

/// The stage of a firing that has ended, or that no Alertmanager has accepted.
fn without_state(read: &PagerRead<'_>) -> PageStage {
    let old = &read.old.stage;
    match (old, &read.time_mute) {
        (PageStage::Muted(by), _) if is_current(by, read) => return old.clone(),
        (PageStage::Overdue { .. }, _) => return old.clone(),
        (_, TimeMute::Active(interval)) => return muted_by(interval),
        _ => {}
    }

    not_due(read).unwrap_or_else(|| match (&read.entry.error, old) {
        (Some(why), _) => PageStage::Unreadable(Arc::clone(why)),
        // An alert that could not be read may have been muted.
        (None, PageStage::Unreadable(_) | PageStage::PastDeadline) => old.clone(),
        (None, _) => by_flush(read),
    })
}

/// Returns false for a time interval that Alertmanager still reports, although it has ended.
fn is_current(mute: &UpstreamMute, read: &PagerRead<'_>) -> bool {
    !matches!((mute, &read.time_mute), (UpstreamMute::Time(_), TimeMute::JustEnded))
}

fn muted_by(interval: &str) -> PageStage {
    PageStage::Muted(UpstreamMute::Time(interval.into()))
}

/// The stage of a firing that no Alertmanager can have sent yet.
fn not_due(read: &PagerRead<'_>) -> Option<PageStage> {
    if read.until() < read.due_at() {
        Some(PageStage::GroupWait)
    } else if read.firing.span.accepted_at.is_none() {
        Some(PageStage::NotAccepted)
    } else {
        None
    }
}

fn by_flush(read: &PagerRead<'_>) -> PageStage {
    if read.until() < read.flushed_by() { PageStage::GroupInterval } else { PageStage::Flushed }
}

/// `Failing` for an alert that waits while something fails, and otherwise the stage that it `reached`.
pub(super) fn with_failures(
    read: &PagerRead<'_>,
    reached: PageStage,
    evidence: PageEvidence,
    obstacle: Option<Obstacle>,
) -> PageStage {
    let (Some(delivery), Some(confirmation)) = (read.delivery, read.state) else { return reached };
    if matches!(reached, PageStage::Muted(_)) {
        return reached;
    }

    // That subject is a placeholder for the pager that a must-page alert lacks.
    let has_no_route = read.old.pager == ConfirmationSubject::Pager;
    let will_miss = delivery.has_failing_pager() || has_no_route;
    let has_failed =
        obstacle == Some(Obstacle::FailedRequests) && evidence != PageEvidence::Success;
    match confirmation.state {
        ConfirmationState::Waiting { deadline, .. } if will_miss => {
            PageStage::Failing { deadline: (deadline >= read.now).then_some(deadline) }
        }
        // The deadline shortens if the pager turns out to be failing.
        ConfirmationState::Waiting { .. } if has_failed => PageStage::Failing { deadline: None },
        ConfirmationState::NoFailureSeen { .. } if has_failed && !delivery.counted.is_settled() => {
            PageStage::Failing { deadline: None }
        }
        _ => reached,
    }
}

/// The stage of an overdue firing. The miss is certain only with the log, or if a failing pager
/// shares its counters with no other integration.
fn overdue(read: &PagerRead<'_>) -> PageStage {
    let round = &read.entry.round;
    let (is_certain, has_failures) = match read.old.stage {
        PageStage::Overdue { is_certain, has_failures } => {
            (is_certain || round.has_logs(), has_failures)
        }
        // Without the log, the counters correct this certainty below.
        _ => (true, false),
    };
    let (Some(delivery), Some(health)) = (read.delivery, read.health) else {
        return PageStage::Overdue { is_certain, has_failures };
    };

    // `counted` returns `None` if the evidence is the log, which keeps the certainty from above.
    let has_own_failures = delivery.has_failing_pager() && !health.is_sharing;
    PageStage::Overdue {
        is_certain: round.basis.counted(has_own_failures).unwrap_or(is_certain),
        has_failures: has_failures || delivery.has_seen_failure(health),
    }
}
