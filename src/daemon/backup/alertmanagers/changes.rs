//! Sends a user's change to one of Alertmanager's silences while the user waits, so that the response
//! has Alertmanager's reason if it rejects the change. The polls retry whatever is left.

use std::collections::BTreeMap;
use std::time::Duration;

use smol_str::SmolStr;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Upstream;
use super::handover::is_live;
use super::handover_plan::{ChangeStatus, Coverage};
use crate::daemon::clock;
use crate::engine::SilenceTable;
use crate::model::{Destination, Silence, Timestamp};
use crate::remote::alertmanager::Client;
use crate::remote::alertmanager::client::Listing;

/// How long a user waits for the Alertmanagers' version of a silence, and then for its change.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How often a waiting user checks on a request that a poll has sent.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The notes that replace those of [`SilenceScope`](crate::engine::SilenceScope), by silence ID.
pub(crate) type ChangeNotes = BTreeMap<SmolStr, String>;

/// The copies of one silence that have just been read, each from one Alertmanager that has it.
#[derive(Debug, Default)]
pub(crate) struct FreshCopies(BTreeMap<SmolStr, (Client, Listing)>);

impl Upstream {
    /// Reads a silence's copies again, under whichever IDs they have by now. An edit of the last poll's
    /// version would undo what a colleague has done in Alertmanager since.
    pub(crate) async fn refresh_silence(&self, id: &str) -> FreshCopies {
        let mut fresh = FreshCopies::default();
        let view = self.engine.delivery().await;
        let Some(view) = view.filter(|view| view.plan().has_backup()) else { return fresh };
        let (owners, now) = (view.silences().owners(), clock::now());
        let mut copies = owners.lineage.since(id);
        copies.retain(|id| owners.origin(id).is_copy() && is_live(&view, id, now));

        let mut readable = self.engine.active().borrow().clone();
        readable.retain(|to| !self.poll_errors().contains_key(&to.url));
        let mut requests = JoinSet::new();
        for id in copies {
            let has_it = |to: &&Destination| {
                owners.entry(to.set).is_some_and(|entry| owners.of(&id).contains(&entry.owner))
            };
            for client in readable.iter().filter(has_it).filter_map(|to| self.client(to)) {
                let id = id.clone();
                requests.spawn(async move {
                    let listing = timeout(TIMEOUT, client.silence(&id)).await.ok()?.ok()?;
                    Some((id, client, listing))
                });
            }
        }

        // Replicas can differ until they have gossiped, so the newest version comes last.
        let mut read = Vec::from_iter(requests.join_all().await.into_iter().flatten());
        read.sort_by_key(|(.., listing)| listing.silences.first().map(|it| it.updated_at.at));
        let retention = view.plan().options().retention;
        drop(view);
        for (id, client, listing) in read {
            for silence in &listing.silences {
                self.copy(silence.clone().into(), retention).await;
            }
            fresh.0.insert(id, (client, listing));
        }
        fresh
    }

    /// Hands over the change that a user has just made to the silences with these `ids`.
    pub(crate) async fn send_change(&self, ids: &[SmolStr], fresh: FreshCopies) -> ChangeStatus {
        let send = async {
            for (client, listing) in fresh.0.values().filter(|(_, listing)| listing.notifies) {
                if let Some((mut plan, entry)) =
                    self.plan(client, &listing.silences, Coverage::Some).await
                {
                    self.send(client, entry, &mut plan).await;
                }
            }
            while self.change_status(ids) == ChangeStatus::InFlight {
                sleep(CHECK_INTERVAL).await;
            }
        };
        let _finished = timeout(TIMEOUT, send).await;
        self.change_status(ids)
    }

    /// The status of the last change to the silences with these `ids`.
    pub(crate) fn change_status(&self, ids: &[SmolStr]) -> ChangeStatus {
        let edits = self.edits.lock();
        ids.iter().map(|id| edits.status(id)).max().unwrap_or(ChangeStatus::Done)
    }

    /// Says that a change to this silence is local, or why an Alertmanager has rejected it.
    pub(crate) fn change_note(&self, silence: &Silence, now: Timestamp) -> Option<String> {
        self.edits.lock().note(silence, now)
    }

    pub(crate) fn change_notes(&self, table: &SilenceTable, now: Timestamp) -> ChangeNotes {
        let edits = self.edits.lock();
        table.iter().filter_map(|(it, _)| Some((it.id.clone(), edits.note(it, now)?))).collect()
    }
}
