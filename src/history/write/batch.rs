//! Turns a batch of events into rows.

use rusqlite::params;

use super::cache::LastRows;
use super::clock_steps;
use super::insert::RowWriter;
use crate::engine::{Report, RequestStatus};
use crate::history::event::HistoryEvent;
use crate::history::format::blocks::ChangeKind;
use crate::history::format::schema::{millis, nanos};
use crate::history::format::{decisions, gaps};
use crate::model::{
    Change, HashedMap, LabelSet, Timestamp, format_label_set, hash_labels, prefetch,
    truncate_for_display,
};

impl RowWriter<'_> {
    /// Writes a batch of events.
    pub(super) fn write_batch(&mut self, events: &[Vec<HistoryEvent>]) -> rusqlite::Result<()> {
        let last_responses = last_responses(events);
        self.last = LastRows::before(self.transaction, events)?;
        let prefetched = events.iter().inspect(|events| prefetch_changed(events));
        for (index, event) in prefetched.flatten().enumerate() {
            // If the response is in the same batch, write the row only once, with that response.
            // That lacks a backup's reason.
            let is_awaited = matches!(&event.report, Report::Notify { request, answer: RequestStatus::InFlight }
                if request.fallback_reason.is_empty()
                    && last_responses.get(&request.delivery.0).is_some_and(|answer| *answer > index));
            if !is_awaited {
                self.write_event(event)?;
            }
        }

        self.write_upstream(events)?;
        let recorded = events.iter().flatten().flat_map(|event| match &event.report {
            Report::Facts(all) => &all[..],
            _ => &[],
        });
        self.cache.facts.write(self.transaction, &Vec::from_iter(recorded))?;

        self.cache.block.write(self.transaction)?;
        self.cache.notified.write(self.transaction)?;
        self.cache.forwarded.write(self.transaction)?;
        self.cache.decisions.write(self.transaction)?;

        // These events are not timed by the engine, and are not in the journal. They must not
        // advance the recovery point.
        let last = events.iter().flatten().rfind(|event| {
            !matches!(
                event.report,
                Report::Dropped { .. }
                    | Report::Outage { .. }
                    | Report::Decided(_)
                    | Report::Facts(_)
                    | Report::PushRejected { .. }
                    | Report::Acknowledged { .. }
                    | Report::NotifiedByAlertmanager(_)
                    | Report::Confirmations { .. }
            )
        });
        let Some(last) = last else { return Ok(()) };
        self.transaction
            .prepare_cached("UPDATE recorded SET until = ?")?
            .execute([nanos(last.at)])
            .map(drop)
    }

    fn write_event(&mut self, event: &HistoryEvent) -> rusqlite::Result<()> {
        match &event.report {
            Report::Changed { alert, hash, change: Change::Firing } => self.record_firing(
                *hash,
                alert,
                ChangeKind::Firing,
                event.at,
                event.push.as_deref(),
            ),
            Report::Changed { alert, hash, change: Change::Resolved } => self.record_resolved(
                *hash,
                alert,
                ChangeKind::Resolved,
                event.at,
                event.push.as_deref(),
            ),
            Report::TimedOut(alert) => self.record_resolved(
                hash_labels(&alert.labels),
                alert,
                ChangeKind::TimedOut,
                alert.ends_at,
                None,
            ),
            Report::Flushing { .. }
            | Report::Snapshot
            | Report::Facts(_)
            | Report::NotifiedByAlertmanager(_)
            | Report::Confirmations { .. }
            | Report::Created(_)
            | Report::Grouped { .. }
            | Report::Ungrouped { .. }
            | Report::SilenceSet { .. } => Ok(()),
            Report::Notify { request, answer } => self.notification(event, request, answer),
            Report::NotifiedByPeer(notification) => self.notified_by_peer(event, notification),
            Report::Muted { group, reason, alerts } => self.muted(event, group, *reason, alerts),
            Report::Decided(all) => all.iter().try_for_each(|decision| {
                let item = decisions::item(decision);
                self.cache.decisions.push(self.transaction, item, &[(decision.alert, true)])
            }),
            Report::Outage { url, error, at } => self.outage(*at, url, error.as_deref()),
            Report::Forwarded { to, outcomes } => self.forwarded(event, to, outcomes),
            Report::Rejected { url, alert, reason } => self.rejected(event.at, url, alert, reason),
            Report::Tested { request, answer } => self.tested(event, request, answer),
            Report::Silence(silence) => self.silence(event.at, silence),
            Report::Acknowledged { silence, alert, since } => {
                self.acknowledged(event.at, silence, alert, *since)
            }
            Report::Configured => self.configured(event),
            Report::Started => self.fail_in_flight(event.at),
            Report::Downtime(since) => {
                let period = [*since, event.at].map(millis);
                let period = clock_steps::unrecorded_part(self.transaction, period)?;
                gaps::write(self.transaction, gaps::AWAY, period, 0)
            }
            Report::Dropped { labels, by } => self.dropped(event.at, labels, by, None),
            Report::PushRejected { labels, status, reason } => {
                self.dropped(event.at, labels, reason, Some(*status))
            }
        }
    }

    /// An outage that lasts through a restart stays one row.
    fn outage(&self, at: Timestamp, url: &str, error: Option<&str>) -> rusqlite::Result<()> {
        let (transaction, at) = (self.transaction, millis(at));
        let Some(error) = error.map(truncate_for_display) else {
            let end = "UPDATE outages SET until = ? WHERE url = ? AND until IS NULL";
            return transaction.execute(end, params![at, url]).map(drop);
        };
        let start = "INSERT INTO outages (url, error, since) SELECT ?1, ?2, ?3 \
            WHERE NOT EXISTS (SELECT 1 FROM outages WHERE url = ?1 AND until IS NULL)";
        transaction.execute(start, params![url, error, at]).map(drop)
    }

    fn dropped(
        &self,
        at: Timestamp,
        labels: &LabelSet,
        reason: &str,
        status: Option<u16>,
    ) -> rusqlite::Result<()> {
        let mut insert = self.transaction.prepare_cached(
            "INSERT INTO dropped (labels, reason, at, times, status) VALUES (?, ?, ?, 1, ?) \
             ON CONFLICT DO UPDATE SET at = excluded.at, times = times + 1",
        )?;
        insert
            .execute(params![format_label_set(&labels.shortened()), reason, millis(at), status])
            .map(drop)
    }
}

/// Prefetches the alerts that changed. They were decoded on another thread, up to 500ms ago.
fn prefetch_changed(events: &[HistoryEvent]) {
    prefetch(events.iter().filter_map(|event| match &event.report {
        Report::Changed { alert, .. } => Some(&**alert),
        _ => None,
    }));
}

/// Returns the index of each delivery's last response in the batch. Responses recovered from the
/// journal have no receipt and are excluded, because they need their request's row.
fn last_responses(events: &[Vec<HistoryEvent>]) -> HashedMap<usize> {
    let answers =
        events.iter().flatten().enumerate().filter_map(|(index, event)| match &event.report {
            Report::Notify { answer: RequestStatus::InFlight, .. } => None,
            Report::Notify { request, .. } => {
                event.receipt.as_ref().map(|_| (request.delivery.0, index))
            }
            _ => None,
        });
    answers.collect()
}
