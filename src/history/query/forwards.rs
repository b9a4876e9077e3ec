//! Tells what became of each recorded firing on its way to the Alertmanagers.

use std::ops::RangeInclusive;
use std::time::Duration;

use rusqlite::Connection;

use crate::history::format::blocks::Span;
use crate::history::format::schema::{millis, timestamp};
use crate::history::format::{forwarded, lists};
use crate::history::types::RecordedFiring;
use crate::model::{ChangeOutcome, Forwarding, Suppression, Timestamp};

/// How long an Alertmanager may take to respond to a push.
pub(super) const PUSH_TIME: Duration = Duration::from_mins(1);

pub(super) struct Forwards {
    /// The outcomes of firing alerts. Sorted by alert and time.
    outcomes: Vec<(u64, i64, ChangeOutcome)>,
}

impl Forwards {
    pub(super) fn read(
        connection: &Connection,
        period: RangeInclusive<Timestamp>,
        is_wanted: impl Fn(u64) -> bool,
    ) -> rusqlite::Result<Self> {
        let (since, until) = (millis(*period.start()), millis(*period.end()));
        let rejections = forwarded::rejections(connection)?;
        let mut outcomes = Vec::new();
        lists::visit(connection, forwarded::TABLE, since, |item, alerts| {
            // That another tenant's entry drops an alert says nothing about its own.
            let is_another_tenants =
                rejections.get(&item.id).is_some_and(|(_, rule)| rule.selects_tenant());
            if let Some(outcome) = ChangeOutcome::from_index(item.outcome)
                && item.at <= until
                && !is_another_tenants
            {
                let firing = alerts.iter().filter(|&(alert, fires)| fires && is_wanted(alert));
                outcomes.extend(firing.map(|(alert, _)| (alert, item.at, outcome)));
            }
        })?;
        outcomes.sort_unstable_by_key(|(alert, at, _)| (*alert, *at));
        Ok(Self { outcomes })
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.outcomes[..])
    }

    /// What is recorded up to `until`. An event can be forwarded long after its timeout, so all outcomes
    /// before the alert's next firing count, and one whose request was under way then.
    pub(super) fn of(&self, span: &Span, until: i64) -> Option<Forwarding> {
        let times @ RecordedFiring { accepted_at, resolved_at, .. } = span.times;
        let arrival = (span.alert, millis(accepted_at));
        let first = self.outcomes.partition_point(|(alert, at, _)| (*alert, *at) < arrival);
        let later = self.outcomes[first..].iter();
        let answered_by =
            resolved_at.map_or(i64::MAX, |end| millis(end.max(accepted_at) + PUSH_TIME));

        let own = later.enumerate().take_while(|(index, (alert, at, _))| {
            let is_own = *at < span.next_arrival || (*index == 0 && *at <= answered_by);
            *alert == span.alert && *at <= until && is_own
        });
        let states = own.map(|(_, &(_, at, outcome))| match outcome {
            ChangeOutcome::DeliveredLate => {
                Forwarding::AcceptedLate(timestamp(at).since(times.began()))
            }
            ChangeOutcome::Delivered => Forwarding::Accepted(timestamp(at).since(accepted_at)),
            ChangeOutcome::Suppressed(Suppression::Silence) => Forwarding::Silenced,
            ChangeOutcome::Suppressed(_) => Forwarding::Dropped,
            ChangeOutcome::Rejected => Forwarding::Rejected,
            _ => Forwarding::GivenUp,
        });
        states.reduce(|earlier, later| match (earlier, later) {
            (Forwarding::Accepted(after), Forwarding::AcceptedLate(_)) => {
                Forwarding::Repeated(after)
            }
            _ => earlier.min(later),
        })
    }

    /// Returns true if an Alertmanager has accepted the firing, or it was deliberately not sent.
    pub(super) fn include(&self, span: &Span) -> bool {
        self.of(span, i64::MAX).is_some_and(|it| {
            it.is_accepted() || matches!(it, Forwarding::Silenced | Forwarding::Dropped)
        })
    }
}

/// Returns true if a firing's push cannot still be under way at `now`.
pub(super) fn is_settled(span: &Span, now: Timestamp) -> bool {
    span.times.resolved_at.is_some() || span.times.accepted_at + PUSH_TIME < now
}
