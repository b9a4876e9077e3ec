//! Records in the engine which entries of `alertmanagers` own each silence, and finds the entries
//! to which a silence that was made in tocsin is handed over.

use std::collections::BTreeSet;

use smol_str::SmolStr;

use super::Upstream;
use super::handover_plan::is_handover_id;
use crate::daemon::clock;
use crate::engine::{DeliveryInput, DeliveryView, EntryKey, Input};
use crate::model::{Silence, SilenceState};

/// Acknowledgements and silences that were made in tocsin have no owner.
pub(super) fn is_copy(silence: &Silence) -> bool {
    !silence.is_acknowledgement() && !is_handover_id(&silence.id)
}

/// The entries to which one of tocsin's silences applies.
pub(super) fn scope(view: &DeliveryView, id: &str) -> BTreeSet<EntryKey> {
    let owners = view.silences().owners();
    owners.of(id).filter(|keys| !keys.is_empty()).unwrap_or_else(|| owners.entries())
}

impl Upstream {
    pub(super) async fn set_owners(&self, owners: Vec<(SmolStr, BTreeSet<EntryKey>)>) {
        if !owners.is_empty() {
            self.engine.send_input(Input::Delivery(DeliveryInput::SilenceOwners(owners))).await;
        }
    }

    /// Makes `entry` an owner of the silences that one of its Alertmanagers has `listed`.
    pub(super) async fn add_owner(&self, entry: EntryKey, listed: &[Silence]) {
        let Some(view) = self.engine.delivery().await else { return };
        let owners = view.silences().owners();
        if !owners.entries().contains(&entry) {
            return;
        }
        let oldest = clock::now() - view.plan().options().retention;
        // A silence that was made beside local routes stays tocsin's own, even if a peer lists it.
        let has_local_routes = view.plan().has_only_local_routes();
        let is_own =
            |id: &str| has_local_routes && !owners.is_copy(id) && view.silences().get(id).is_some();
        let kept = listed.iter().filter(|it| is_copy(it) && it.ends_at > oldest && !is_own(&it.id));
        let changed = kept.filter_map(|silence| {
            let mut keys = owners.of(&silence.id).unwrap_or_default();
            keys.insert(entry).then(|| (silence.id.clone(), keys))
        });
        self.set_owners(changed.collect()).await;
    }

    /// Marks the owner as unknown for the copies that no poll has found, such as a peer's.
    pub(super) async fn mark_unknown_owners(&self, view: &DeliveryView) {
        let (owners, now) = (view.silences().owners(), clock::now());
        if !view.plan().has_backup() || owners.entries().len() < 2 {
            return;
        }
        let unowned = view.silences().iter().filter(|(silence, _)| {
            is_copy(silence)
                && silence.state_at(now) != SilenceState::Expired
                && owners.of(&silence.id).is_none()
        });
        let unknown = unowned.map(|(silence, _)| (silence.id.clone(), BTreeSet::new()));
        self.set_owners(unknown.collect()).await;
    }

    /// Notes which entries receive the firing alerts that tocsin's own silences match.
    pub(super) async fn match_edits(&self, view: &DeliveryView) {
        let now = clock::now();
        let live = self.edits.lock().created(|id| super::handover::is_live(view, id, now));
        if live.is_empty() || view.silences().owners().entries().len() < 2 {
            return;
        }
        let alerts =
            self.engine.read(|state| state.engine.firing(state.now)).await.unwrap_or_default();
        let view = view.clone();
        // Regexes can be slow.
        let matched = tokio::task::spawn_blocking(move || {
            let receivers = |id: String| {
                let labels = alerts.iter().map(|firing| &firing.alert.labels);
                let entries = view.silences().receiving_entries(&id, labels);
                (id, entries)
            };
            live.into_iter().map(receivers).collect::<Vec<_>>()
        });
        for (id, entries) in matched.await.unwrap_or_default() {
            self.edits.add_entries(&id, entries);
        }
    }
}
