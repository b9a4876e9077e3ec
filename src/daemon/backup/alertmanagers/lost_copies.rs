//! Hands a silence over again if an Alertmanager has lost it in a crash.
//!
//! Alertmanager writes its silences to disk only every 15m. tocsin has expired its original by then,
//! so the silence would be gone on both sides, and the pager would ring. An update in place is lost
//! in the same way, and leaves the older version.
//!
//! A silence that a user has expired and Alertmanager has then forgotten looks the same. So tocsin
//! restores only what it saw shortly before the Alertmanager disappeared.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::handover::is_live;
use super::handover_plan::likeness::is_overridden;
use super::{Caller, Upstream};
use crate::daemon::clock;
use crate::engine::DeliveryView;
use crate::model::{ApiTime, GettableSilence, ReportedStatus, Silence, Timestamp};
use crate::remote::alertmanager::Client;

/// Three polls.
const MAX_UNSEEN: Duration = Duration::from_secs(30);

/// The last listing that had a handed-over silence. This is a stored format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sighting {
    /// The Alertmanager's push URL.
    pub(super) url: String,
    /// When the listing was requested.
    pub(super) at: ApiTime,
    /// When that Alertmanager was then found unreadable or undiscovered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) gone_at: Option<ApiTime>,
}

impl Sighting {
    /// Returns true if a process that started at `started_at` and lacks the silence must get it again.
    pub(super) fn was_lost_by(&self, started_at: Timestamp) -> bool {
        let gone_at = self.gone_at.map_or(started_at, |gone| gone.at.min(started_at));
        self.at.at < started_at && gone_at.since(self.at.at) <= MAX_UNSEEN
    }
}

impl Upstream {
    /// Notes the handed-over silences in a listing that was requested `at` this time.
    pub(super) async fn note_sightings(&self, url: &str, listed: &[Silence], at: Timestamp) {
        let Some(view) = self.engine.delivery().await else { return };
        let lineage = &view.silences().owners().lineage;
        let sighting = Sighting { url: url.to_owned(), at: ApiTime::utc(at), gone_at: None };
        for copy in listed.iter().filter(|copy| is_live(&view, &copy.id, at)) {
            if let Some(original) = lineage.predecessor(&copy.id) {
                self.edits.change(|edits| edits.saw(original, &copy.id, &sighting));
            }
        }
    }

    /// Replaces each copy that this Alertmanager has lost with a new handover, as an edit does.
    pub(super) async fn restore_lost(&self, client: &Client, listed: &[GettableSilence]) {
        let Some(view) = self.engine.delivery().await else { return };
        let missing = self.missing_copies(client, listed, &view);
        if missing.is_empty() || self.status.refresh(client).await.is_err() {
            return;
        }
        let status = self.status.last_good(&client.destination());
        let status = status.and_then(|body| ReportedStatus::decode(&body).ok());
        let Some(started_at) = status.and_then(|status| status.started_at) else { return };

        for copy in missing {
            let lineage = &view.silences().owners().lineage;
            let Some(original) = lineage.predecessor(&copy.id) else { continue };
            // Two tasks may get here, and only one finds the sighting.
            if !self.edits.change(|edits| edits.take_lost(original, &copy.id, started_at)) {
                continue;
            }
            tracing::warn!(
                component = "silences",
                alertmanager = %client.url,
                silence = %copy.id,
                "The Alertmanager has lost a silence in a restart; handing it over again"
            );
            let caller = Caller::of_handover(original);
            self.engine.set_silence(Arc::unwrap_or_clone(copy), caller).await;
        }
    }

    /// The live copies that tocsin has handed over to this Alertmanager's entry, and that it lacks.
    fn missing_copies(
        &self,
        client: &Client,
        listed: &[GettableSilence],
        view: &DeliveryView,
    ) -> Vec<Arc<Silence>> {
        let (owners, now) = (view.silences().owners(), clock::now());
        let Some(entry) = owners.entry(client.set) else { return Vec::new() };
        let is_current = |theirs: &&GettableSilence| {
            view.silences().get(&theirs.id).is_none_or(|ours| !is_overridden(theirs, ours))
        };
        let current = listed.iter().filter(is_current).map(|theirs| (theirs.id.as_str(), theirs));
        let current = current.collect();
        let mut ids = self.edits.lock().unlisted_copies(&current);
        ids.retain(|id| is_live(view, id, now) && owners.of(id).contains(&entry.owner));
        ids.iter().filter_map(|id| view.silences().get(id)).cloned().collect()
    }
}
