//! The pages of an alert's earlier firings.

use rusqlite::{Connection, OptionalExtension as _, Row};

use crate::history::format::details;
use crate::history::format::notified::IndexEntry;
use crate::history::format::schema::timestamp;
use crate::history::pages::{Page, Sender};
use crate::history::records::NotificationOutcome;
use crate::model::Timestamp;

/// How many of the newest pages are read.
const MAX_PAGES: usize = 200;

/// The pages before an alert's latest firing.
#[derive(Debug, Clone, Default)]
pub struct EarlierPages {
    /// Newest first.
    pub pages: Vec<Page>,
    /// The receivers that an Alertmanager paged and has not sent the resolve.
    pub unresolved: Vec<String>,
    /// Older pages were not read.
    pub since: Timestamp,
}

impl EarlierPages {
    /// Loads the pages among `entries`, which are newest first, reach back to `since`, and each say
    /// whether the alert was firing.
    pub(super) fn read(
        connection: &Connection,
        alert: u64,
        entries: &[(IndexEntry, bool)],
        since: i64,
    ) -> rusqlite::Result<Self> {
        let mut query = connection.prepare_cached(
            "SELECT receiver, integration, why, omitted FROM notifications WHERE id = ?",
        )?;
        let mut delivered = entries.iter().filter_map(|(entry, firing)| {
            let outcomes = [NotificationOutcome::Notified, NotificationOutcome::UpstreamNotified];
            (*firing && outcomes.contains(&entry.outcome)).then_some(entry)
        });

        let (mut pages, mut unresolved) = (Vec::new(), Vec::new());
        for entry in delivered.by_ref().take(MAX_PAGES) {
            let read = |row: &Row<'_>| {
                let (receiver, integration) = (row.get(0)?, row.get(1)?);
                let sender = Sender::of(entry.outcome, row.get_ref(2)?.as_str()?);
                let page = Page { at: timestamp(entry.at), receiver, integration, sender };
                Ok((!details::is_omitted(row, alert)?).then_some(page))
            };
            let Some(page) = query.query_row([entry.id], read).optional()?.flatten() else {
                continue;
            };

            let mut later = entries.iter().take_while(|(other, _)| other.id != entry.id);
            let is_resolved =
                later.any(|(other, firing)| !firing && other.receiver == entry.receiver);
            if page.sender == Sender::Alertmanager && !is_resolved {
                unresolved.push(page.receiver.clone());
            }
            pages.push(page);
        }

        // If pages remain unread, the result is complete only after the newest of them.
        let since = timestamp(delivered.next().map_or(since, |unread| unread.at + 1));
        Ok(Self { pages, unresolved, since })
    }
}
