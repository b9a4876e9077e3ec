//! Tells the engine where the silences in a listing come from, and finds the entries to which a
//! silence that was made in tocsin is handed over.

use std::collections::BTreeSet;
use std::sync::Arc;

use smol_str::SmolStr;

use super::Upstream;
use super::handover_plan::likeness::Listed;
use super::handover_plan::tenants::{covers, names_tenants};
use crate::daemon::clock;
use crate::engine::{
    DeliveryInput, DeliveryView, EntryKey, Input, Root, SilenceNote, SilenceOrigin,
};
use crate::model::{ACKNOWLEDGEMENT, GettableSilence, Timestamp};
use crate::net::blocking::run_sized;
use crate::remote::alertmanager::Client;
use crate::remote::alertmanager::client::Clients;

/// About what one silence takes in a listing.
const SILENCE_BYTES: usize = 500;

impl Upstream {
    pub(super) async fn set_owners(&self, id: SmolStr, owners: BTreeSet<EntryKey>) {
        let input = DeliveryInput::SilenceOwners(vec![(id, owners)]);
        self.engine.send_input(Input::Delivery(input)).await;
    }

    pub(super) async fn note(&self, note: SilenceNote) {
        if note != SilenceNote::default() {
            self.engine.send_input(Input::Delivery(DeliveryInput::SilenceNote(note))).await;
        }
    }

    /// Notes that an Alertmanager's entry has the silences that it has `listed`, and which of them
    /// were handed over.
    pub(super) async fn note_origins(&self, client: &Client, listed: &[GettableSilence]) {
        let Some(view) = self.engine.delivery().await else { return };
        let Some(entry) = view.silences().owners().entry(client.set) else { return };
        let now = clock::now();
        let note = || origins(&view, entry.owner, client.tenant.as_deref(), listed, now);
        self.note(run_sized(listed.len() * SILENCE_BYTES, note)).await;
    }

    /// Notes which entries receive the firing alerts, or the tenants, that tocsin's own silences match.
    pub(super) async fn match_edits(&self) {
        let view = self.engine.delivery().await;
        let Some(view) = view.filter(|it| it.silences().owners().entries().len() > 1) else {
            return;
        };
        let now = clock::now();
        let live = self.edits.lock().created(|id| super::handover::is_live(&view, id, now));
        if live.is_empty() {
            return;
        }
        let alerts =
            self.engine.read(|state| state.engine.firing(state.now)).await.unwrap_or_default();
        let clients = Arc::clone(&self.clients.borrow());
        // Regexes can be slow.
        let matched = tokio::task::spawn_blocking(move || {
            let receivers = |id: String| {
                let labels = alerts.iter().map(|firing| &firing.alert.labels);
                let mut entries = view.silences().receiving_entries(&id, labels);
                entries.extend(entries_of_tenants(&view, &clients, &id, now));
                (id, entries)
            };
            live.into_iter().map(receivers).collect::<Vec<_>>()
        });
        for (id, entries) in matched.await.unwrap_or_default() {
            self.edits.change(|edits| edits.add_entries(&id, entries));
        }
    }
}

/// The entries of the tenants that a silence names, if it names any.
fn entries_of_tenants(
    view: &DeliveryView,
    clients: &Clients,
    id: &str,
    now: Timestamp,
) -> Vec<EntryKey> {
    let silence = view.silences().get(id).map(|it| GettableSilence::new(it, now));
    let Some(silence) = silence.filter(|it| names_tenants(&it.matchers)) else { return Vec::new() };
    let covered = clients.tenants().filter(|(_, tenant)| covers(&silence, *tenant));
    covered.filter_map(|(set, _)| Some(view.silences().owners().entry(set)?.owner)).collect()
}

/// What a listing of `entry` adds to the engine's knowledge.
fn origins(
    view: &DeliveryView,
    entry: EntryKey,
    tenant: Option<&str>,
    listed: &[GettableSilence],
    now: Timestamp,
) -> SilenceNote {
    let (table, plan) = (view.silences(), view.plan());
    let owners = table.owners();
    let handovers = table.iter().filter(|(it, _)| owners.origin(&it.id).is_handover());
    let handovers = handovers.map(|(it, _)| GettableSilence::new(it, now));
    let handovers = Vec::from_iter(handovers.filter(|it| covers(it, tenant)));
    let handovers = Listed::new(&handovers);

    let mut note = SilenceNote::default();
    for theirs in listed.iter().filter(|it| it.ends_at.at > now - plan.options().retention) {
        let id = SmolStr::new(&theirs.id);
        let is_first = owners.lineage.successors(&id).next().is_none();
        match owners.origin(&id) {
            _ if theirs.annotations.get(ACKNOWLEDGEMENT).is_some_and(|it| it == "true") => {}
            SilenceOrigin::Handover { .. } => {
                note.replaces.extend(is_first.then(|| (id.clone(), id)))
            }
            // A silence that was made beside local routes stays tocsin's own, even if a peer lists it.
            SilenceOrigin::Local if !plan.has(Root::Main) && table.get(&id).is_some() => {}
            SilenceOrigin::Local | SilenceOrigin::Copy { .. } => {
                if is_first
                    && owners.lineage.predecessor(&id).is_none()
                    && let Some(original) = handovers.original_of(theirs)
                {
                    note.replaces.push((id.clone(), SmolStr::new(&original.id)));
                }
                note.listed.extend((!owners.of(&id).contains(&entry)).then_some((id, entry)));
            }
        }
    }
    note
}
