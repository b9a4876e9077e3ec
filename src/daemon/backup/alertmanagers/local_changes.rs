//! Puts Alertmanager's version of a silence back, wherever tocsin's differs without a change that is
//! on its way there.
//!
//! Suppose that a user expires a copy during an outage, in a tocsin with only local routes. That
//! version is newer than Alertmanager's, so it would win against every later poll. tocsin would list
//! the silence as expired, while Alertmanager still mutes the pager. The same happens if
//! Alertmanager loses a change in a crash.

use super::Upstream;
use super::handover::{is_live, standing, target};
use super::handover_plan::Handover;
use super::replicas::Replica;
use crate::daemon::clock;
use crate::engine::{DeliveryInput, DeliveryView, Input};
use crate::model::{Destination, Silence};

impl Upstream {
    /// Follows the listing that `replica` has just reported. `all` has every Alertmanager.
    pub(super) async fn end_local_changes(
        &self,
        destination: &Destination,
        replica: &Replica,
        all: &[&Replica],
    ) {
        let (Some(view), Some(client)) = (self.engine.delivery().await, self.client(destination))
        else {
            return;
        };
        let Some((target, entry)) = target(&client, &view) else { return };
        let (owners, now) = (view.silences().owners(), clock::now());

        for (theirs, version) in &*replica.overridden {
            // This replica may only be waiting for gossip.
            let is_elsewhere =
                all.iter().filter_map(|it| it.listed.get(&*theirs.id)).any(|listed| {
                    *listed > theirs.updated_at.at && listed.unix_millis() >= version.unix_millis()
                });
            let standing = |edits: &Handover, id: &str| standing(edits, &view, entry, id, now);
            if is_elsewhere
                || view.silences().get(&theirs.id).is_none_or(|ours| ours.updated_at != *version)
                || self.edits.lock().will_change(target, theirs, &standing, now)
            {
                continue;
            }
            tracing::info!(
                component = "silences",
                alertmanager = %client.url,
                silence = theirs.id,
                "tocsin's copy of a silence differs; restoring the Alertmanager's version"
            );
            self.restore_copy(theirs.clone().into(), &view).await;
        }

        // The replacements end last, so that their alerts stay muted in between.
        let is_readable = |id: &str| {
            let entries = owners.of(id);
            entries.is_empty() || owners.clusters.with_replicas(&entries).contains(&entry)
        };
        let mut ended = Vec::new();
        self.edits.change(|edits| {
            ended = edits.take_local(is_readable);
            !ended.is_empty()
        });
        let replacements =
            Vec::from_iter(ended.iter().flatten().map(|id| owners.lineage.since(id)));
        for id in replacements.into_iter().flatten().filter(|id| is_live(&view, id, now)) {
            self.engine.send_input(Input::SilenceExpired(id)).await;
        }
    }

    /// Replaces tocsin's copy of a silence, even with an older version. A newer timestamp instead
    /// would spread by gossip, and could undo a change in an Alertmanager.
    pub(super) async fn restore_copy(&self, silence: Silence, view: &DeliveryView) {
        let ours = view.silences().get(&silence.id);
        if ours.is_some_and(|ours| ours.updated_at >= silence.updated_at) {
            let gone = DeliveryInput::SilenceGone(silence.id.clone());
            self.engine.send_input(Input::Delivery(gone)).await;
        }
        self.copy(silence, view.plan().options().retention).await;
    }
}
