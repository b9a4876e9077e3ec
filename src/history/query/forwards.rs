//! Tells which recorded firings reached an Alertmanager.

use std::ops::RangeInclusive;
use std::time::Duration;

use rusqlite::Connection;

use crate::history::format::blocks::Span;
use crate::history::format::schema::millis;
use crate::history::format::{forwarded, lists};
use crate::history::types::RecordedFiring;
use crate::model::{ChangeOutcome, Timestamp};

/// How long an Alertmanager may take to respond to a push.
pub(super) const PUSH_TIME: Duration = Duration::from_mins(1);

pub(super) struct Forwards {
    /// Each time at which an Alertmanager accepted a firing alert, or relabeling dropped it. Sorted
    /// by alert and time.
    acceptances: Vec<(u64, i64)>,
}

impl Forwards {
    pub(super) fn read(
        connection: &Connection,
        period: RangeInclusive<Timestamp>,
    ) -> rusqlite::Result<Self> {
        let (since, until) = (millis(*period.start()), millis(*period.end()));
        let mut acceptances = Vec::new();
        lists::visit(connection, forwarded::TABLE, since, |item, alerts| {
            let outcome = ChangeOutcome::ALL.get(usize::from(item.outcome));
            if let Some(
                ChangeOutcome::Delivered
                | ChangeOutcome::DeliveredLate
                | ChangeOutcome::Suppressed(_),
            ) = outcome
                && item.at <= until
            {
                let firing = alerts.iter().filter(|(_, is_firing)| *is_firing);
                acceptances.extend(firing.map(|(alert, _)| (alert, item.at)));
            }
        })?;
        acceptances.sort_unstable();
        Ok(Self { acceptances })
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.acceptances[..])
    }

    /// An event can be forwarded long after its timeout, so any acceptance before the alert's next
    /// firing counts.
    pub(super) fn include(&self, span: &Span) -> bool {
        let RecordedFiring { accepted_at, resolved_at, .. } = span.times;
        let arrival = (span.alert, millis(accepted_at));
        let first = self.acceptances.get(self.acceptances.partition_point(|it| *it < arrival));
        let Some(&(_, at)) = first.filter(|(alert, _)| *alert == span.alert) else { return false };

        at < span.next_arrival
            || resolved_at.is_none_or(|end| at <= millis(end.max(accepted_at) + PUSH_TIME))
    }
}

/// Returns true if a firing's push cannot still be under way at `now`.
pub(super) fn is_settled(span: &Span, now: Timestamp) -> bool {
    span.times.resolved_at.is_some() || span.times.accepted_at + PUSH_TIME < now
}
