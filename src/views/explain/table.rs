//! Maps a firing's record to the JSON's `label`, `kind`, `notified` and `known`, from which the exit
//! code follows.
//!
//! The answer says whether the firing paged. The *verdict* says whether anyone was notified, including
//! a chat, and only scripts read it.

use crate::history::{AtReceivers, FiringRecord, Impact, Logs, MuteKind, Reach, TargetState};
use crate::model::{
    Confirmation, ConfirmationState as State, FiringFacts, Forwarding, Hold, PageOutcome,
    PageReason, Progress, UpstreamMute,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Notified,
    Fallback,
    /// An integration has missed the alert or its resolve, and another was notified.
    Partial,
    /// A pager is muted or still waits, and another integration was notified.
    PartlyHeld,
    Differs,
    Pending,
    PendingWithoutFailure,
    Failed,
    Retrying,
    Truncated,
    Silenced,
    Inhibited,
    Muted,
    Nobody,
    Resolved,
    Dropped,
    Rejected,
    Shadow,
    Overdue,
    Misrouted,
    Forwarded,
    NoFailureSeen,
    Unconfirmed,
    NoPageSeen,
    Waiting,
    NotForwarded,
    Unknown,
}

/// A verdict, and whether it is certain.
type Row = (Verdict, bool);

const UNKNOWN: Row = (Verdict::Unknown, false);

impl Verdict {
    pub(super) const fn label_and_kind(self) -> (&'static str, &'static str) {
        match self {
            Self::Notified => ("NOTIFIED", "notified"),
            Self::Fallback => ("FALLBACK", "notified"),
            Self::Partial => ("PARTIAL", "partial"),
            Self::PartlyHeld => ("PARTIAL", "notified"),
            Self::Differs => ("DIFFERS", "differs"),
            Self::Pending => ("PENDING", "pending"),
            Self::PendingWithoutFailure => ("NO FAILURE SEEN", "pending"),
            Self::Failed => ("FAILED", "failed"),
            Self::Retrying => ("RETRYING", "failed"),
            Self::Truncated => ("TRUNCATED", "truncated"),
            Self::Silenced => ("SILENCED", "silenced"),
            Self::Inhibited => ("INHIBITED", "inhibited"),
            Self::Muted => ("MUTED", "muted"),
            Self::Nobody => ("NOT NOTIFIED", "nobody"),
            Self::Resolved => ("NOT NOTIFIED", "resolved"),
            Self::Dropped => ("DROPPED", "dropped"),
            Self::Rejected => ("REJECTED", "rejected"),
            Self::Shadow => ("SHADOW", "withheld"),
            Self::Overdue => ("OVERDUE", "overdue"),
            Self::Misrouted => ("MISROUTED", "misrouted"),
            Self::Forwarded => ("FORWARDED", "forwarded"),
            Self::NoFailureSeen => ("NO FAILURE SEEN", "forwarded"),
            Self::Unconfirmed => ("UNCONFIRMED", "forwarded"),
            Self::NoPageSeen => ("NO PAGE SEEN", "forwarded"),
            Self::Waiting => ("WAITING", "unknown"),
            Self::NotForwarded => ("NOT FORWARDED", "unknown"),
            Self::Unknown => ("UNKNOWN", "unknown"),
        }
    }

    pub(super) const fn is_notified(self) -> bool {
        matches!(
            self,
            Self::Notified | Self::Fallback | Self::Partial | Self::PartlyHeld | Self::Differs
        )
    }

    /// The first part of the record that has a say decides.
    pub(super) fn of(record: &FiringRecord) -> Row {
        let by_logs = record.logs().and_then(|logs| by_logs(record, logs));
        let is_withheld = matches!(
            record.local.as_ref().and_then(AtReceivers::state),
            Some(TargetState::Withheld(_))
        );

        if let Some(verdict) = delivered_by_tocsin(record) {
            (verdict, true)
        } else if is_withheld && by_logs.is_none_or(|(_, is_known)| !is_known) {
            (Self::Shadow, record.forwarding == Forwarding::Absent && is_own_side_certain(record))
        } else {
            let row = by_logs.or_else(|| by_facts(record)).unwrap_or_else(|| by_forwarding(record));
            if row.0.is_notified() { row } else { only_local(record).unwrap_or(row) }
        }
    }
}

/// For a firing that a local route has notified, and that no pager is known to have.
fn only_local(record: &FiringRecord) -> Option<Row> {
    record.local.as_ref().filter(|local| local.reach() != Reach::NoOne)?;
    let is_missed = record.facts()?.judge().outcome() == PageOutcome::Missed;
    Some((if is_missed { Verdict::Partial } else { Verdict::PartlyHeld }, true))
}

fn delivered_by_tocsin(record: &FiringRecord) -> Option<Verdict> {
    let has_notified = |part: &&AtReceivers| part.reach() != Reach::NoOne;
    let backup = record.backup.as_ref().filter(has_notified);
    let needs_no_page =
        record.facts().is_some_and(|facts| facts.judge().outcome() == PageOutcome::NoPageDue);
    let local = record.local.as_ref().filter(|_| record.is_settled_locally() || needs_no_page);
    let part = backup.or_else(|| local.filter(has_notified))?;

    let is_only_logged =
        matches!(part.state(), Some(TargetState::Notified(it)) if !it.is_recorded());
    Some(if part.shortfall().is_some() {
        Verdict::Partial
    } else if backup.is_some() {
        Verdict::Fallback
    } else if part.is_shadow && is_only_logged && part.mute.is_some() {
        Verdict::Differs
    } else {
        Verdict::Notified
    })
}

fn by_logs(record: &FiringRecord, logs: &Logs) -> Option<Row> {
    if logs.is_routed_elsewhere() {
        return Some(record.local.as_ref().map_or((Verdict::Nobody, true), by_receivers));
    }
    let (states, facts) = (logs.unconfirmed(), record.facts());
    let first = states.first().map(|one| &one.state);
    // A notification to a chat does not make up for a missing pager.
    if !logs.notified.is_empty() && !matches!(first, Some(State::Misrouted { .. })) {
        return Some((notified_by_alertmanager(record, logs, &states), true));
    }

    let is_certain = is_own_side_certain(record);
    Some(match first? {
        State::Misrouted { .. } => (Verdict::Misrouted, is_certain),
        State::Overdue { .. } | State::Excluded { .. } => {
            let mut missed = states.iter().filter(|one| one.state.missed_deadline().is_some());
            (Verdict::Overdue, is_certain && missed.any(|one| !one.may_have_arrived(facts)))
        }
        State::Waiting { .. } => (unconfirmed(record, &states, record.is_firing), false),
        State::NoFailureSeen { .. } => (unconfirmed(record, &states, false), false),
        State::Muted(by) if is_certain => {
            (muted(by), logs.states.iter().all(|one| !one.by_counters))
        }
        State::NoIntegrations if is_certain => (Verdict::Nobody, true),
        _ => UNKNOWN,
    })
}

/// `states` are those of the integrations that were not notified.
fn notified_by_alertmanager(
    record: &FiringRecord,
    logs: &Logs,
    states: &[&Confirmation],
) -> Verdict {
    let shadow_agrees = |shadow: &AtReceivers, receiver: &str| {
        let mut targets = shadow.targets.iter().filter(|it| it.receiver == receiver);
        targets.any(|it| matches!(it.state, TargetState::Withheld(_) | TargetState::Waiting(_)))
    };
    let differs = record.local.as_ref().filter(|it| it.is_shadow).is_some_and(|shadow| {
        logs.notified.iter().any(|(id, _)| !shadow_agrees(shadow, &id.receiver))
    });

    let is_unpaged = |facts: &&FiringFacts| facts.judge().outcome() != PageOutcome::Paged;
    let is_held = |one: &&Confirmation| match one.state {
        State::Muted(_) => true,
        State::Waiting { .. } | State::NoFailureSeen { .. } => {
            record.facts().filter(is_unpaged).is_some_and(|it| it.page_to(&one.subject).is_some())
        }
        _ => false,
    };

    if states.iter().any(|one| one.state.missed_deadline().is_some()) {
        Verdict::Partial
    } else if differs {
        Verdict::Differs
    } else if states.iter().any(is_held) {
        Verdict::PartlyHeld
    } else {
        Verdict::Notified
    }
}

/// The progress at the pagers counts, or else that at the other integrations.
fn unconfirmed(record: &FiringRecord, states: &[&Confirmation], is_pending: bool) -> Verdict {
    let facts = record.facts();
    let all = states.iter().filter_map(|one| {
        Some((facts.and_then(|it| it.page_to(&one.subject)).is_none(), one.progress(facts)?))
    });
    match (all.min().map(|(_, progress)| progress), is_pending) {
        (Some(Progress::NoFailureSeen), true) => Verdict::PendingWithoutFailure,
        (_, true) => Verdict::Pending,
        (Some(Progress::NoFailureSeen), false) => Verdict::NoFailureSeen,
        (Some(Progress::Unconfirmed), false) => Verdict::Unconfirmed,
        (_, false) => Verdict::NoPageSeen,
    }
}

/// For a firing that no Alertmanager's state was read for.
fn by_facts(record: &FiringRecord) -> Option<Row> {
    match record.facts()?.judge().reason {
        PageReason::Logged => Some((Verdict::Notified, true)),
        PageReason::BackupPaged(..) => Some((Verdict::Fallback, true)),
        PageReason::Muted(by) | PageReason::Held(Hold::Muted(by)) => {
            Some((muted(by), is_own_side_certain(record)))
        }
        _ => None,
    }
}

/// Unless it is silenced or dropped, the alert's sender may have pushed it to an Alertmanager too.
fn by_forwarding(record: &FiringRecord) -> Row {
    let own = record.local.as_ref().or(record.backup.as_ref());
    let certain = |verdict| if is_own_side_certain(record) { (verdict, true) } else { UNKNOWN };

    match record.forwarding {
        Forwarding::Absent => own.map_or(UNKNOWN, by_receivers),
        Forwarding::Dropped => {
            record.local.as_ref().map_or_else(|| certain(Verdict::Nobody), by_receivers)
        }
        Forwarding::Silenced => certain(Verdict::Silenced),
        Forwarding::Pending => (Verdict::Waiting, false),
        Forwarding::Rejected | Forwarding::GivenUp => (Verdict::NotForwarded, false),
        Forwarding::Unknown => UNKNOWN,
        Forwarding::Accepted(_) | Forwarding::AcceptedLate(_) | Forwarding::Repeated(_) => {
            match (&record.silence, record.logs()) {
                (Some(_), _) => certain(Verdict::Silenced),
                (None, Some(_)) if !record.is_firing => (Verdict::NoPageSeen, false),
                (None, _) => (Verdict::Forwarded, false),
            }
        }
    }
}

/// For a path that has notified no one.
fn by_receivers(part: &AtReceivers) -> Row {
    let Some(state) = part.state().filter(|_| part.is_complete && !part.may_have_arrived()) else {
        return UNKNOWN;
    };
    let verdict = match state {
        TargetState::Sending => return (Verdict::Pending, false),
        TargetState::Notified(_) | TargetState::Standby => return UNKNOWN,
        TargetState::Withheld(_) => Verdict::Shadow,
        TargetState::Failed(it) if it.impact == Impact::Truncated => Verdict::Truncated,
        TargetState::Failed(_) if part.failures().all(|(_, it)| it.is_rate_limited) => {
            Verdict::Retrying
        }
        TargetState::Failed(_) => Verdict::Failed,
        TargetState::Waiting(_) | TargetState::NotEscalated { is_pending: true, .. } => {
            Verdict::Pending
        }
        TargetState::Muted(mute) => match mute.kind {
            MuteKind::Silence => Verdict::Silenced,
            MuteKind::Inhibition => Verdict::Inhibited,
            MuteKind::TimeInterval => Verdict::Muted,
        },
        TargetState::Ended(_) | TargetState::EndedEarly(_) => Verdict::Resolved,
        TargetState::NoIntegrations | TargetState::NotRouted(_) => Verdict::Nobody,
        TargetState::NotEscalated { .. } => Verdict::Nobody,
    };
    (verdict, !is_sending(part))
}

const fn muted(by: &UpstreamMute) -> Verdict {
    match by {
        UpstreamMute::Silence(_) => Verdict::Silenced,
        UpstreamMute::Inhibition(_) => Verdict::Inhibited,
        UpstreamMute::Time(_) => Verdict::Muted,
    }
}

/// Returns false if tocsin or a peer may have notified, although nothing shows it.
fn is_own_side_certain(record: &FiringRecord) -> bool {
    let mut parts = record.local.iter().chain(&record.backup);
    (record.is_firing || record.is_complete)
        && parts.all(|part| part.is_complete && !part.may_have_arrived() && !is_sending(part))
}

fn is_sending(part: &AtReceivers) -> bool {
    part.targets.iter().any(|target| matches!(target.state, TargetState::Sending))
}
