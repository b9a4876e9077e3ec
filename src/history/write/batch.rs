//! Turns a batch of events into rows.

use rusqlite::params;

use super::cache::LastKnown;
use super::insert::Tables;
use crate::engine::{NotifyAnswer, Report};
use crate::history::event::Fact;
use crate::history::format::blocks::Kind;
use crate::history::format::gaps;
use crate::history::format::schema::{millis, nanos};
use crate::model::{Change, HashedMap, format_label_set, hash_labels};

impl Tables<'_> {
    /// Writes a batch of events.
    pub(super) fn put(&mut self, facts: &[Vec<Fact>]) -> rusqlite::Result<()> {
        let answered = answered(facts);
        self.last = LastKnown::before(self.transaction, facts)?;
        for (place, fact) in facts.iter().flatten().enumerate() {
            // If the response is in the same batch, write the row only once, with that response.
            let is_awaited = matches!(&fact.report, Report::Notify { request, answer: NotifyAnswer::Awaited }
                if answered.get(&request.delivery.0).is_some_and(|answer| *answer > place));
            if !is_awaited {
                self.put_one(fact)?;
            }
        }
        self.known.block.write(self.transaction)?;
        self.known.notified.write(self.transaction)?;
        self.known.forwarded.write(self.transaction)?;
        // Drops are timed by the intake, not the engine, and are not in the journal. They must not
        // advance the recovery point.
        let last =
            facts.iter().flatten().rfind(|fact| !matches!(fact.report, Report::Dropped { .. }));
        let Some(last) = last else { return Ok(()) };
        self.transaction
            .prepare_cached("UPDATE recorded SET until = ?")?
            .execute([nanos(last.at)])
            .map(drop)
    }

    fn put_one(&mut self, fact: &Fact) -> rusqlite::Result<()> {
        match &fact.report {
            Report::Changed { alert, hash, change: Change::Firing } => {
                self.fires(*hash, alert, Kind::Firing, fact.at, fact.push.as_deref())
            }
            Report::Changed { alert, hash, change: Change::Resolved } => {
                self.resolved(*hash, alert, Kind::Resolved, fact.at)
            }
            Report::TimedOut(alert) => {
                self.resolved(hash_labels(&alert.labels), alert, Kind::TimedOut, alert.ends_at)
            }
            Report::Flushing { .. }
            | Report::Snapshot
            | Report::Created(_)
            | Report::Grouped { .. }
            | Report::Ungrouped { .. }
            | Report::SilenceSet { .. } => Ok(()),
            Report::Notify { request, answer } => self.notification(fact, request, answer),
            Report::NotifiedByPeer(notification) => self.notified_by_peer(fact, notification),
            Report::Muted { group, reason, alerts } => self.muted(fact, group, *reason, alerts),
            Report::Forwarded { to, outcomes } => self.forwarded(fact, to, outcomes),
            Report::Rejected { url, alert, reason } => self.rejected(fact.at, url, alert, reason),
            Report::Silence(silence) => self.silence(fact.at, silence),
            Report::Configured => self.configured(fact),
            Report::Started => self.close_unanswered(fact.at),
            Report::Away(since) => {
                gaps::write(self.transaction, gaps::AWAY, [*since, fact.at].map(millis), 0)
            }
            Report::Dropped { labels, by } => {
                let mut insert = self.transaction.prepare_cached(
                    "INSERT INTO dropped (labels, reason, at, times) VALUES (?, ?, ?, 1) \
                     ON CONFLICT DO UPDATE SET at = excluded.at, times = times + 1",
                )?;
                insert
                    .execute(params![format_label_set(&labels.shortened()), by, millis(fact.at)])
                    .map(drop)
            }
        }
    }
}

/// Returns the index of each delivery's last response in the batch. Responses recovered from the
/// journal have no receipt and are excluded, because they need their request's row.
fn answered(facts: &[Vec<Fact>]) -> HashedMap<usize> {
    let answers =
        facts.iter().flatten().enumerate().filter_map(|(place, fact)| match &fact.report {
            Report::Notify { answer: NotifyAnswer::Awaited, .. } => None,
            Report::Notify { request, .. } => {
                fact.receipt.as_ref().map(|_| (request.delivery.0, place))
            }
            _ => None,
        });
    answers.collect()
}
