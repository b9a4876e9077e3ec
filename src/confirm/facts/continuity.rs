//! Whether tocsin has read an entry's Alertmanagers without a gap. Only then does a missing log
//! entry prove that no page was sent.
//!
//! Suppose that tocsin reads at 10:00 and at 10:01. In between, Alertmanager pages, crashes, and
//! returns without its newest log entries. Both reads succeed, and neither shows the page. Only the
//! new startup time shows the gap. So each round compares the Alertmanagers with those of the
//! previous round.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::confirm::clock::RoundClock;
use crate::confirm::entry::Entry;
use crate::confirm::round::Round;
use crate::model::Timestamp;

/// What the previous rounds have shown about one entry.
#[derive(Debug, Default)]
pub(super) struct ReadContinuity {
    /// The startups of the Alertmanagers that were not down in the previous round, by push URL.
    running: BTreeMap<Arc<str>, Timestamp>,
    /// The last round that read every Alertmanager that was not down.
    complete_at: Option<Timestamp>,
    /// Whether that round had all their logs.
    has_logs: Option<bool>,
}

/// One entry at the end of a round.
pub(super) struct EntryRead<'a> {
    pub(super) entry: &'a Entry,
    pub(super) round: Round<'a>,
    /// The previous round, or tocsin's startup.
    pub(super) previous_at: Timestamp,
    /// The previous round that read every Alertmanager that was not down.
    pub(super) complete_at: Option<Timestamp>,
    /// Why this round has not read every such Alertmanager, or why none is up.
    pub(super) error: Option<Arc<str>>,
    /// Set if this round finds that an Alertmanager has stopped or restarted, so that its log may
    /// be lost. It had stopped by this time.
    pub(super) stopped_by: Option<Timestamp>,
    /// Whether the last round that read every Alertmanager had their logs.
    pub(super) has_logs: Option<bool>,
}

impl EntryRead<'_> {
    /// Returns true if no Alertmanager has run throughout since `time`. That is reported only while
    /// the outage lasts, and by the first round that shows it.
    pub(super) fn have_all_stopped_since(&self, time: Timestamp) -> bool {
        let mut is_news = self.error.is_some() || self.stopped_by.is_some();
        for (_, source) in &self.round.sources {
            let started_at = source.status.as_ref().map(|it| it.started_at);
            if started_at <= Some(time) {
                return false;
            }
            is_news |= started_at > self.complete_at;
        }
        is_news
    }
}

impl ReadContinuity {
    /// Compares this round's read of an entry with that of the round at `previous_at`.
    pub(super) fn read<'a>(
        &mut self,
        entry: &'a Entry,
        clock: RoundClock,
        previous_at: Timestamp,
    ) -> EntryRead<'a> {
        let round = Round::new(&entry.sources, clock);
        let mut stopped_by = self.update_running(entry, &round);

        let complete_at = self.complete_at;
        if complete_at.is_none() {
            // No round has read them all yet, so one may have stopped before tocsin's startup.
            let last_startup = self.running.values().copied().max();
            stopped_by = stopped_by.max(last_startup);

            let has_unread = self.running.len() < entry.sources.len();
            if has_unread {
                stopped_by = stopped_by.max(Some(clock.running_since));
            }
        }

        let error = match round.sources.iter().find_map(|(_, source)| source.error.as_ref()) {
            Some(reason) => Some(reason.text()),
            None => entry.failure().map(|(_, reason)| reason),
        };
        if error.is_none() {
            self.complete_at = Some(clock.began_at);
            self.has_logs = Some(round.has_logs());
        }

        EntryRead {
            entry,
            round,
            previous_at,
            complete_at,
            error,
            stopped_by,
            has_logs: self.has_logs,
        }
    }

    /// Notes which Alertmanagers run. If any has stopped since the previous round, returns the time
    /// by which the last of them had.
    fn update_running(&mut self, entry: &Entry, round: &Round<'_>) -> Option<Timestamp> {
        let before = std::mem::take(&mut self.running);
        for &(url, source) in &round.sources {
            if let Some(status) = &source.status {
                self.running.insert(Arc::clone(url), status.started_at);
            }
        }

        let mut stopped_by = None;
        for (url, started_at) in &before {
            let stopped_at = match (self.running.get(url), entry.sources.get(url)) {
                (Some(same), _) if same == started_at => continue,
                (Some(restarted_at), _) => *restarted_at,
                (None, Some(down)) => down.alive_at,
                // It has left service discovery.
                (None, None) => round.began_at,
            };
            stopped_by = stopped_by.max(Some(stopped_at));
        }
        stopped_by
    }
}
