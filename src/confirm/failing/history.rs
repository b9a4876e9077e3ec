//! Follows all of one Alertmanager's notification counters from read to read.
//!
//! The counters do not say when they rose. Suppose that tocsin starts at 10:00, and reads 40
//! failures. They may be a week old, and must not page the backup. The first read is therefore only
//! a *baseline*, and what it shows counts as neither a success nor a failure.
//!
//! A restart of Alertmanager resets its counters, so everything that it shows afterwards is new. A
//! reload keeps them, but can remove the integration that they were about.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::counters::{Counters, Series, SeriesCounts};
use super::series::{Increase, SeriesHistory};
use crate::engine::Plan;
use crate::model::{IntegrationId, Timestamp};

#[derive(Debug, Clone, Copy)]
struct LastRead {
    at: Timestamp,
    /// The Alertmanager's startup.
    started_at: Timestamp,
    /// See [`Counters::reloaded_at`].
    reloaded_at: u64,
}

#[derive(Debug, Default)]
pub(in crate::confirm) struct CounterHistory {
    last: Option<LastRead>,
    /// The last read that showed a reload.
    pub(in crate::confirm) reload_seen_at: Timestamp,
    series: BTreeMap<Series, SeriesHistory>,
}

impl CounterHistory {
    /// Takes a read of an Alertmanager that has run since `started_at`. The first read is only a
    /// baseline, unless the Alertmanager has just started and tocsin was `running_since` before.
    pub(in crate::confirm) fn read(
        &mut self,
        counters: Counters,
        started_at: Timestamp,
        running_since: Timestamp,
        fallback_after: Duration,
        now: Timestamp,
    ) {
        let Counters { reloaded_at, series, .. } = counters;
        let last = self.last.replace(LastRead { at: now, started_at, reloaded_at });
        let has_restarted = last.is_some_and(|last| last.started_at != started_at);

        let is_baseline = match last {
            None => started_at < running_since.max(now - fallback_after),
            // The address has passed to an Alertmanager that was already running.
            Some(last) => {
                has_restarted && started_at < last.started_at.max(last.at - fallback_after)
            }
        };

        let has_reloaded =
            !has_restarted && last.is_some_and(|last| last.reloaded_at != reloaded_at);
        if has_reloaded {
            self.reload_seen_at = now;
        }

        // Either can remove a series.
        if has_restarted || has_reloaded {
            self.series.retain(|known, _| series.contains_key(known));
        }

        let when = Increase { after: last.map_or(started_at, |last| last.at), seen_at: now };
        for (series, counts) in series {
            let history = self.series.entry(series).or_default();
            if is_baseline {
                history.count_from(counts.clone());
            } else if has_restarted {
                history.count_from(SeriesCounts::default());
            }
            history.update(counts, when);

            if has_reloaded {
                history.forget_backlog();
            }
            history.expire_retries(fallback_after, now);
        }
    }

    /// Discards the failures up to the next read of each series that a reload has left with fewer
    /// integrations. The remaining integrations would be blamed for those failures, and for a
    /// request that the reload canceled.
    pub(in crate::confirm) fn discard_removed(&mut self, old: &Plan, new: &Plan) {
        let remaining = self.sizes(new);
        for (series, size) in self.sizes(old) {
            if remaining.get(&series) < Some(&size)
                && let Some(history) = self.series.get_mut(&series)
            {
                history.is_discarding = true;
            }
        }
    }

    /// How many routed integrations each series counts.
    fn sizes(&self, plan: &Plan) -> BTreeMap<Series, usize> {
        let routes = 0..plan.routes.iter().len();
        let routed: BTreeSet<_> = routes.flat_map(|route| plan.integrations_of(route)).collect();

        let mut sizes = BTreeMap::new();
        for (series, _) in routed.into_iter().filter_map(|id| self.of(id)) {
            *sizes.entry(series.clone()).or_default() += 1;
        }
        sizes
    }

    pub(in crate::confirm) fn was_read_at(&self, now: Timestamp) -> bool {
        self.last.is_some_and(|last| last.at == now)
    }

    /// Since when an integration's series has had an unfinished notification, and no success.
    pub(super) fn unfinished_since(&self, id: &IntegrationId) -> Option<Timestamp> {
        let (_, history) = self.of(id)?;
        history.unfinished_since()
    }

    /// The read before an integration's last failure, unless a success or a restart has followed.
    pub(super) fn failing_after(&self, id: &IntegrationId) -> Option<Timestamp> {
        let (_, history) = self.of(id)?;
        let when = history.failure(history.succeeded_at)?.when;
        (when.seen_at > history.succeeded_at.max(self.last?.started_at)).then_some(when.after)
    }

    /// The series that counts an integration.
    pub(super) fn of(&self, id: &IntegrationId) -> Option<(&Series, &SeriesHistory)> {
        let named = Series { kind: (*id.kind).into(), receiver: Some(Arc::clone(&id.receiver)) };
        let found = self.series.get_key_value(&named);
        found.or_else(|| self.series.get_key_value(&Series { receiver: None, ..named }))
    }
}
