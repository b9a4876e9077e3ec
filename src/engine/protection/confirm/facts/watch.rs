//! Whether the reads of an entry have been continuous. Only then does a missing page prove anything.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::engine::protection::confirm::clock::Clock;
use crate::engine::protection::confirm::entry::Entry;
use crate::engine::protection::confirm::round::Round;
use crate::model::Timestamp;

#[derive(Debug, Default)]
pub(super) struct Watch {
    /// The startups of the Alertmanagers that were not down in the previous round, by push URL.
    running: BTreeMap<Arc<str>, Timestamp>,
    /// The last round that read all of them.
    complete_at: Option<Timestamp>,
}

/// One entry at the end of a round.
pub(super) struct EntryRead<'a> {
    pub(super) entry: &'a Entry,
    pub(super) round: Round<'a>,
    /// The previous round, or tocsin's startup.
    pub(super) previous_at: Timestamp,
    /// The previous round that read every Alertmanager that was not down.
    pub(super) complete_at: Option<Timestamp>,
    /// Why this one has not, or why none is up.
    pub(super) error: Option<Arc<str>>,
    /// Set if an Alertmanager is found gone, with what it knew. It had stopped by this time.
    pub(super) stopped_by: Option<Timestamp>,
}

impl Watch {
    pub(super) fn read<'a>(
        &mut self,
        entry: &'a Entry,
        clock: Clock,
        previous_at: Timestamp,
    ) -> EntryRead<'a> {
        let round = Round::new(&entry.sources, clock);
        let statuses = round
            .sources
            .iter()
            .filter_map(|(url, it)| Some((Arc::clone(url), it.status.as_ref()?.started_at)));
        let before = std::mem::replace(&mut self.running, statuses.collect());
        let mut stopped_by = None;
        for (url, started_at) in &before {
            stopped_by = stopped_by.max(match (self.running.get(url), entry.sources.get(url)) {
                (Some(again), _) => (again != started_at).then_some(*again),
                (None, Some(down)) => Some(down.alive_at),
                (None, None) => Some(clock.began_at),
            });
        }
        let complete_at = self.complete_at;
        if complete_at.is_none() {
            // One may have stopped before tocsin's startup.
            let has_unread = self.running.len() < entry.sources.len();
            let startups = self.running.values().copied();
            stopped_by =
                startups.chain(has_unread.then_some(clock.running_since)).max().max(stopped_by);
        }
        let unread = round.sources.iter().find_map(|(_, source)| source.error.as_ref());
        let error = unread.map(|it| it.text()).or_else(|| entry.failure().map(|(_, why)| why));
        if error.is_none() {
            self.complete_at = Some(clock.began_at);
        }
        EntryRead { entry, round, previous_at, complete_at, error, stopped_by }
    }
}
