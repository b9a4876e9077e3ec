//! What the writer remembers about existing rows, to avoid lookups and duplicates.

use std::collections::HashMap;

use rusqlite::Connection;

use super::known_alerts::KnownAlerts;
use super::upstream_log::UpstreamLog;
use crate::engine::Report;
use crate::history::event::HistoryEvent;
use crate::history::format::blocks::Block;
use crate::history::format::facts::FactWriter;
use crate::history::format::lists::List;
use crate::history::format::schema::millis;
use crate::history::format::{decisions, forwarded, notified};
use crate::history::rules::Rule;
use crate::model::{HashedMap, hash_labels};

/// What the writer remembers about the rows that it has written, to avoid lookups.
pub(super) struct RowCache {
    pub(super) alertmanagers: HashMap<String, i64>,
    /// The `refusals` row of each relabelling rule that has dropped an alert.
    pub(super) relabelling: HashMap<Rule, i64>,
    /// The rows of unfinished notifications, by delivery ID.
    pub(super) open: HashedMap<i64>,
    pub(super) alerts: KnownAlerts,
    /// When a peer last sent a notification, by the combined hash of alert and integration.
    pub(super) by_peers: HashedMap<i64>,
    pub(super) upstream: UpstreamLog,
    pub(super) block: Block,
    pub(super) notified: List,
    pub(super) forwarded: List,
    pub(super) decisions: List,
    pub(super) facts: FactWriter,
}

impl RowCache {
    pub(super) fn new(open: HashedMap<i64>) -> Self {
        Self {
            alertmanagers: HashMap::new(),
            relabelling: HashMap::new(),
            open,
            alerts: KnownAlerts::default(),
            by_peers: HashedMap::default(),
            upstream: UpstreamLog::default(),
            block: Block::default(),
            notified: List::new(notified::TABLE),
            forwarded: List::new(forwarded::TABLE),
            decisions: List::new(decisions::TABLE),
            facts: FactWriter::new(),
        }
    }

    /// Retention may have removed rows that are still needed. Forgets them, so that they are
    /// written again.
    pub(super) fn forget_old_rows(&mut self) {
        self.alerts.clear();
        self.relabelling.clear();
    }
}

/// The last `notifications` row of each alert that is muted in the current batch, by the combined
/// hash of alert and receiver.
#[derive(Default)]
pub(super) struct LastRows(HashedMap<Option<u32>>);

impl LastRows {
    /// Looks up the rows that were written before `events`.
    pub(super) fn before(
        connection: &Connection,
        events: &[Vec<HistoryEvent>],
    ) -> rusqlite::Result<Self> {
        let mut last = HashedMap::default();
        let mut since = i64::MAX;
        for event in events.iter().flatten() {
            let Report::Muted { group, alerts, .. } = &event.report else { continue };
            let receiver = u64::from(notified::receiver_hash(&group.receiver));
            for muted in alerts.iter().filter(|muted| muted.is_new) {
                last.insert(hash_labels(&muted.alert.labels) ^ receiver, None);
                since = since.min(millis(muted.alert.starts_at));
            }
        }
        if !last.is_empty() {
            notified::visit(connection, since, |item, alerts| {
                for (alert, _) in alerts.iter().filter(|_| !item.outcome.is_upstream()) {
                    if let Some(known) = last.get_mut(&(alert ^ u64::from(item.receiver))) {
                        known.get_or_insert(item.id);
                    }
                }
            })?;
        }
        Ok(Self(last))
    }

    pub(super) fn of(&self, alert: u64, receiver: &str) -> Option<u32> {
        self.0.get(&(alert ^ u64::from(notified::receiver_hash(receiver)))).copied().flatten()
    }

    /// Forgets these alerts, because a newer row has been written for them.
    pub(super) fn forget(&mut self, alerts: &[(u64, bool)], receiver: &str) {
        if !self.0.is_empty() {
            let receiver = u64::from(notified::receiver_hash(receiver));
            for (alert, _) in alerts {
                self.0.remove(&(alert ^ receiver));
            }
        }
    }
}
