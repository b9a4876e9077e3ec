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

/// Both lists are sorted by alert and time.
pub(super) struct Forwards {
    /// Each time at which an Alertmanager accepted a firing alert, or relabeling dropped it.
    acceptances: Vec<(u64, i64)>,
    /// When each firing arrived at tocsin.
    arrivals: Vec<(u64, i64)>,
}

impl Forwards {
    pub(super) fn read(
        connection: &Connection,
        spans: &[Span],
        period: RangeInclusive<Timestamp>,
    ) -> rusqlite::Result<Self> {
        let mut acceptances = Vec::new();
        lists::visit(connection, forwarded::TABLE, millis(*period.start()), |item, alerts| {
            let outcome = ChangeOutcome::ALL.get(usize::from(item.outcome));
            if let Some(ChangeOutcome::Delivered | ChangeOutcome::Suppressed(_)) = outcome
                && item.at <= millis(*period.end() + PUSH_TIME)
            {
                let firing = alerts.iter().filter(|(_, is_firing)| *is_firing);
                acceptances.extend(firing.map(|(alert, _)| (alert, item.at)));
            }
        })?;
        acceptances.sort_unstable();

        let mut arrivals =
            Vec::from_iter(spans.iter().map(|it| (it.alert, millis(it.times.accepted_at))));
        arrivals.sort_unstable();
        Ok(Self { acceptances, arrivals })
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.acceptances[..]) + size_of_val(&self.arrivals[..])
    }

    /// An event can be forwarded long after its timeout, so any acceptance before the alert's next
    /// firing counts.
    pub(super) fn include(&self, span: &Span) -> bool {
        let Self { acceptances, arrivals } = self;
        let RecordedFiring { accepted_at, resolved_at, .. } = span.times;
        let arrival = (span.alert, millis(accepted_at));
        let first = acceptances.get(acceptances.partition_point(|it| *it < arrival));
        let Some(acceptance) = first.filter(|(alert, _)| *alert == span.alert) else {
            return false;
        };

        let next_arrival = arrivals.get(arrivals.partition_point(|it| *it <= arrival));
        next_arrival.is_none_or(|next| acceptance < next)
            || resolved_at
                .is_none_or(|end| acceptance.1 <= millis(end.max(accepted_at) + PUSH_TIME))
    }
}
