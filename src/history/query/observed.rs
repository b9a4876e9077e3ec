//! What confirmation read about the alerts of a report's period.

use std::sync::Arc;

use rusqlite::{Connection, OptionalExtension as _};
use smol_str::SmolStr;

use super::older_facts::counted;
use crate::engine::Pagers;
use crate::history::format::notified::{IndexEntry, receiver_hash};
use crate::history::format::schema::timestamp;
use crate::history::format::upstream::{BY_COUNTERS, PAGER, integration_kind};
use crate::history::records::NotificationOutcome;
use crate::model::{PageEvidence, Timestamp};

/// One alert's part of an Alertmanager's state or notification.
#[derive(Debug, Clone)]
pub struct Observed {
    pub at: Timestamp,
    pub alert: u64,
    pub is_firing: bool,
    /// A hash of its name. `None` for the whole alert.
    pub receiver: Option<u32>,
    pub outcome: NotificationOutcome,
    /// `None` unless it is about a pager.
    pub pager: Option<Arc<ObservedPager>>,
}

#[derive(Debug)]
pub struct ObservedPager {
    /// Empty for the pager that a must-page alert has no route to.
    pub receiver: SmolStr,
    pub integration: SmolStr,
    pub by_counters: bool,
    /// What the counters showed, and whether that included a failed request.
    pub counted: (PageEvidence, bool),
}

impl Observed {
    pub(crate) fn is_by_counters(&self) -> bool {
        self.outcome == NotificationOutcome::UpstreamNoFailureSeen
            || self.pager.as_ref().is_some_and(|pager| pager.by_counters)
    }

    /// Reads what the alerts of one row share.
    pub(super) fn read(
        connection: &Connection,
        entry: IndexEntry,
        pagers: Option<&Pagers>,
    ) -> rusqlite::Result<Self> {
        let pager = pagers.map(|pagers| pager(connection, entry.id, pagers)).transpose()?;
        Ok(Self {
            at: timestamp(entry.at),
            alert: 0,
            is_firing: true,
            receiver: Some(entry.receiver).filter(|hash| *hash != receiver_hash("")),
            outcome: entry.outcome,
            pager: pager.flatten().map(Arc::new),
        })
    }
}

fn pager(
    connection: &Connection,
    id: u32,
    pagers: &Pagers,
) -> rusqlite::Result<Option<ObservedPager>> {
    let mut query = connection.prepare_cached(
        "SELECT receiver, integration, cause, rule FROM notifications WHERE id = ?",
    )?;
    let found = query.query_row([id], |row| {
        let (receiver, integration) = (row.get_ref(0)?.as_str()?, row.get_ref(1)?.as_str()?);
        let is_pager = integration == PAGER
            || integration_kind(integration).is_some_and(|kind| pagers.contains(receiver, kind));
        let (cause, rule) = (row.get_ref(2)?.as_str()?, row.get_ref(3)?.as_str()?);
        Ok(is_pager.then(|| ObservedPager {
            receiver: receiver.into(),
            integration: integration.into(),
            by_counters: rule == BY_COUNTERS,
            counted: counted(cause, rule),
        }))
    });
    Ok(found.optional()?.flatten())
}
