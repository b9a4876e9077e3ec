//! How the `notifications` table stores what the Alertmanagers did.
//!
//! `file` holds the Alertmanager's push URL. A state uses `unconfirmed_at` for the acceptance,
//! `failed_at` for the deadline, `answered_at` for the confirming log entry, `cause` for what mutes
//! the alert or what the counters show, and `reason` for why it is unknown. A notification with
//! resolved alerts uses `cause` for whether they were sent.

use std::sync::Arc;

use rusqlite::Row;

use super::schema::timestamp;
use crate::history::records::{NotificationOutcome as Stored, UpstreamRecord};
use crate::model::{
    Confirmation, ConfirmationState as State, ConfirmationSubject as Subject, IntegrationId,
    Timestamp, UpstreamMute,
};

/// The column `integration` of [`Subject::Pager`]. A real integration has an index.
pub(crate) const PAGER: &str = "pager";

/// The column `cause` of a state with [`Confirmation::requests_failed`].
pub(crate) const REQUESTS_FAILED: &str = "requests_failed";

/// The column `rule` of a state with [`Confirmation::by_counters`].
pub(crate) const BY_COUNTERS: &str = "failure counters";

/// The column `cause` of a notification with resolved alerts.
pub(crate) const fn resolves(are_sent: bool) -> &'static str {
    if are_sent { "send_resolved: true" } else { "send_resolved: false" }
}

/// The outcome under which `state` is stored.
pub(crate) fn outcome(state: &State) -> Stored {
    match state {
        State::Waiting { .. } => Stored::UpstreamWaiting,
        State::Confirmed { .. } => Stored::UpstreamConfirmed,
        State::Overdue { .. } => Stored::UpstreamOverdue,
        State::Excluded { .. } => Stored::UpstreamExcluded,
        State::Muted(UpstreamMute::Silence(_)) => Stored::UpstreamSilenced,
        State::Muted(UpstreamMute::Inhibition(_)) => Stored::UpstreamInhibited,
        State::Muted(UpstreamMute::Time(_)) => Stored::UpstreamMuted,
        State::NoIntegrations => Stored::UpstreamNoIntegrations,
        State::Unknown(_) => Stored::UpstreamUnknown,
        State::Misrouted { .. } => Stored::UpstreamMisrouted,
        State::NoFailureSeen { .. } => Stored::UpstreamNoFailureSeen,
    }
}

/// Reads a row. Returns `None` unless it stores a state.
pub(crate) fn confirmation(row: &Row<'_>) -> rusqlite::Result<Option<Confirmation>> {
    let time = |column: &str| row.get(column).map(timestamp);
    let accepted_at =
        row.get::<_, Option<i64>>("unconfirmed_at")?.map_or(Timestamp::ZERO, timestamp);
    let text = |column: &str| row.get::<_, String>(column);

    let state = match row.get("outcome")? {
        Stored::UpstreamWaiting => State::Waiting { accepted_at, deadline: time("failed_at")? },
        Stored::UpstreamOverdue => State::Overdue { accepted_at, deadline: time("failed_at")? },
        Stored::UpstreamExcluded => State::Excluded { accepted_at, deadline: time("failed_at")? },
        Stored::UpstreamMisrouted => State::Misrouted { accepted_at, deadline: time("failed_at")? },
        Stored::UpstreamNoFailureSeen => {
            State::NoFailureSeen { accepted_at, deadline: time("failed_at")? }
        }
        Stored::UpstreamConfirmed => State::Confirmed { at: time("answered_at")? },
        Stored::UpstreamSilenced => State::Muted(UpstreamMute::Silence(text("cause")?.into())),
        Stored::UpstreamInhibited => State::Muted(UpstreamMute::Inhibition(text("cause")?.into())),
        Stored::UpstreamMuted => State::Muted(UpstreamMute::Time(text("cause")?.into())),
        Stored::UpstreamNoIntegrations => State::NoIntegrations,
        Stored::UpstreamUnknown => State::Unknown(text("reason")?.into()),
        _ => return Ok(None),
    };

    // For a mute, the column has its cause.
    let requests_failed = !matches!(state, State::Muted(_)) && text("cause")? == REQUESTS_FAILED;
    let (url, by_counters) = (text("file")?.into(), text("rule")? == BY_COUNTERS);
    Ok(Some(Confirmation { url, subject: subject(row)?, state, requests_failed, by_counters }))
}

/// Reads a row for an alert that it lists as `firing` or resolved. Returns `None` unless it stores
/// an Alertmanager's notification.
pub(crate) fn notification(
    row: &Row<'_>,
    firing: bool,
) -> rusqlite::Result<Option<UpstreamRecord>> {
    let (Stored::UpstreamNotified | Stored::UpstreamResolved, Subject::Integration(integration)) =
        (row.get::<_, Stored>("outcome")?, subject(row)?)
    else {
        return Ok(None);
    };
    let (at, url) = (timestamp(row.get("at")?), row.get::<_, String>("file")?.into());
    let cause: String = row.get("cause")?;
    let sent_resolves = [true, false].into_iter().find(|sent| cause == resolves(*sent));
    Ok(Some(UpstreamRecord { at, url, integration, firing, sent_resolves }))
}

/// The values of the columns `receiver` and `integration`.
pub(crate) fn columns(subject: &Subject) -> (&str, String) {
    match subject {
        Subject::Alert => ("", String::new()),
        Subject::Pager => ("", PAGER.to_owned()),
        Subject::Receiver(name) => (name, String::new()),
        Subject::Integration(id) => (&id.receiver, id.short_name()),
    }
}

/// Returns the name in the column `integration`. A misrouted alert has none.
pub(crate) fn integration_name(stored: &str) -> &str {
    if stored == PAGER { "" } else { stored }
}

/// Returns `webhook` for the column `integration` of `webhook[0]`. A misrouted alert has none.
pub(crate) fn integration_kind(stored: &str) -> Option<&str> {
    stored.rsplit_once('[').map(|(kind, _)| kind)
}

fn subject(row: &Row<'_>) -> rusqlite::Result<Subject> {
    Ok(subject_of(row.get_ref("receiver")?.as_str()?, row.get_ref("integration")?.as_str()?))
}

/// The inverse of [`columns`].
pub(crate) fn subject_of(receiver: &str, integration: &str) -> Subject {
    let receiver: Arc<str> = receiver.into();
    let parts = integration.strip_suffix(']').and_then(|rest| rest.rsplit_once('['));
    match parts.and_then(|(kind, index)| Some((kind, index.parse().ok()?))) {
        Some((kind, index)) => {
            Subject::Integration(IntegrationId { receiver, kind: kind.into(), index })
        }
        None if integration == PAGER => Subject::Pager,
        None if receiver.is_empty() => Subject::Alert,
        None => Subject::Receiver(receiver),
    }
}
