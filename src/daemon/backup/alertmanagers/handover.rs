//! Sends the requests that [`handover_plan`](super::handover_plan) asks for: at each poll, and
//! before an Alertmanager that was unreachable is sent alerts, because it notifies old alerts at
//! once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::Upstream;
use super::handover_plan::Target;
use crate::daemon::clock;
use crate::engine::{DeliveryView, EntryKey, Input, SilenceNote};
use crate::model::{Destination, GettableSilence, SilenceState, Timestamp};
use crate::remote::alertmanager::Client;
use crate::remote::alertmanager::client::{CreateError, Listing};

/// The longest that alerts wait for a handover.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5);
/// How often silences are listed while a copy may be on its way.
const RELIST_INTERVAL: Duration = Duration::from_millis(250);

impl Upstream {
    /// Hands the edits over to an Alertmanager that is about to be sent alerts. The next poll
    /// retries what fails.
    pub(crate) async fn hand_over_before_alerts(&self, destination: &Destination) {
        let is_needed = self.edits.lock().affect_alerts(clock::now());
        let Some(client) = self.client(destination).filter(|_| is_needed) else { return };
        let handover = async {
            while self.hand_over(&client, &client.silences().await?).await {
                tokio::time::sleep(RELIST_INTERVAL).await;
            }
            Ok(())
        };
        let result = tokio::time::timeout(HANDOVER_TIMEOUT, handover).await;
        if let Err(err) =
            result.unwrap_or_else(|_elapsed| Err(format!("timeout after {HANDOVER_TIMEOUT:?}")))
        {
            self.warn(
                &client,
                "",
                &err,
                "Cannot hand silences over; the Alertmanager may notify alerts that were silenced \
                 in tocsin",
            );
        }
    }

    /// Sends the requests that a listing calls for. Returns true if the listing should be repeated
    /// shortly.
    pub(super) async fn hand_over(&self, client: &Client, listing: &Listing) -> bool {
        if !listing.notifies {
            return false;
        }
        self.restore_lost(client, &listing.silences).await;
        let Some(view) = self.engine.delivery().await else { return false };
        let Some(entry) = view.silences().owners().entry(client.set) else { return false };

        let now = clock::now();
        let wanted = self.wanted_by(client, &view).await;
        let is_wanted = |id: &str| wanted.contains(id);
        self.edits.change(|edits| edits.adopt_expiries(&listing.silences));
        let lineage = &view.silences().owners().lineage;
        let target = Target { url: &client.url, has_credentials: entry.has_credentials, lineage };
        let mut plan = self.edits.lock().plan(target, &listing.silences, is_wanted, now);

        let mut errors = Vec::new();
        for silence in &plan.create {
            if !self.create(client, entry.owner, silence, &mut errors).await {
                // The silence that it replaces stays until the replacement is certain.
                plan.expire.clear();
                plan.is_waiting = true;
                break;
            }
        }

        for id in &plan.expire {
            match client.expire_silence(id).await {
                Ok(()) => {
                    tracing::info!(
                        component = "silences",
                        alertmanager = %client.url,
                        silence = id,
                        "Expired a silence at the Alertmanager"
                    )
                }
                Err(err) => {
                    let url = &client.url;
                    errors
                        .push(format!("{id}: cannot be expired at {url} ({err}); expire it there"));
                    self.warn(
                        client,
                        id,
                        &err,
                        "Cannot expire a silence at the Alertmanager; expire it there",
                    );
                }
            }
        }

        // Waiting for a copy does not show that the last failure is over.
        if !(errors.is_empty() && plan.is_waiting) {
            self.handover_errors().insert(Arc::clone(&client.url), errors);
        }
        plan.is_waiting
    }

    /// The IDs of tocsin's live silences that an Alertmanager is to get.
    async fn wanted_by(&self, client: &Client, view: &DeliveryView) -> BTreeSet<String> {
        self.match_edits(view).await;
        let owners = view.silences().owners();
        let Some(entry) = owners.entry(client.set) else { return BTreeSet::new() };
        let (edits, now) = (self.edits.lock(), clock::now());
        let is_wanted = |id: &str| {
            is_live(view, id, now) && edits.targets(id, owners.of(id)).contains(&entry.owner)
        };
        edits.created(is_wanted).into_iter().collect()
    }

    /// Notes the handovers that fail because an Alertmanager's silences cannot be listed.
    pub(super) async fn note_unreachable(&self, client: &Client, err: &str) {
        self.edits.change(|edits| edits.note_gone(|url| *url == *client.url, clock::now()));
        let Some(view) = self.engine.delivery().await else { return };
        let wanted = self.wanted_by(client, &view).await;
        let errors = wanted.iter().map(|id| not_handed_over(client, id, err)).collect();
        self.handover_errors().insert(Arc::clone(&client.url), errors);
    }

    /// Returns false if it is unknown whether the Alertmanager created the silence.
    async fn create(
        &self,
        client: &Client,
        entry: EntryKey,
        silence: &GettableSilence,
        errors: &mut Vec<String>,
    ) -> bool {
        let error = match client.create_silence(silence).await {
            Ok(id) => {
                tracing::info!(
                    component = "silences",
                    alertmanager = %client.url,
                    silence = silence.id,
                    comment = silence.comment,
                    "Handed a silence over to the Alertmanager"
                );
                // A user may edit the copy beyond recognition before the next poll.
                let (listed, replaces) =
                    (vec![(id.clone(), entry)], vec![(id, silence.id.as_str().into())]);
                self.note(SilenceNote { listed, replaces, ..SilenceNote::default() }).await;
                return true;
            }
            Err(error) => error,
        };

        let (CreateError::Rejected(err) | CreateError::Unknown(err)) = &error;
        errors.push(not_handed_over(client, &silence.id, err));
        self.warn(
            client,
            &silence.id,
            err,
            "Cannot hand a silence over to the Alertmanager; create it there",
        );

        let is_rejected = matches!(error, CreateError::Rejected(_));
        if is_rejected {
            self.edits.lock().rejected(&client.url, &silence.id);
        }
        is_rejected
    }

    /// Logs a failure once per Alertmanager and silence, however often the request is retried.
    fn warn(&self, client: &Client, silence: &str, err: &str, message: &str) {
        if self.edits.lock().is_first_failure(&client.url, silence) {
            let silence = Some(silence).filter(|id| !id.is_empty());
            tracing::warn!(
                component = "silences",
                alertmanager = %client.url,
                silence,
                err,
                "{message}"
            );
        }
    }

    /// Expires tocsin's silences whose copies have taken over, so that expiring a copy unmutes its
    /// alerts in tocsin too. While other entries are still to get a silence, it applies only to them.
    pub(super) async fn finish_handovers(&self, active: &[Destination]) {
        let Some(view) = self.engine.delivery().await else { return };
        let now = clock::now();
        // Once an original has expired, only the stored sighting of its copy can restore it.
        self.edits.save().await;
        for (id, done) in self.handed_over(active, &view, now) {
            let scope = view.silences().owners().of(&id);
            // An entry that is down gets the copy by gossip.
            let done = view.silences().owners().clusters.with_replicas(&done);
            let remaining = &scope - &done;
            let targets = self.edits.lock().targets(&id, scope);
            if !targets.is_subset(&done) {
                self.set_owners(id.into(), remaining).await;
                continue;
            }
            tracing::info!(
                component = "silences",
                silence = id,
                "The Alertmanagers have taken over this silence; expiring it in tocsin"
            );
            self.edits.lock().finish(&id);
            self.engine.send_input(Input::SilenceExpired(id.into())).await;
        }
        let oldest = now - view.plan().options().retention;
        self.edits.change(|edits| {
            edits.retain_copies(|id| is_live(&view, id, now)) | edits.prune(oldest)
        });
        self.edits.save().await;
    }

    /// The entries that have taken over each of tocsin's live silences, if any has.
    fn handed_over(
        &self,
        active: &[Destination],
        view: &DeliveryView,
        now: Timestamp,
    ) -> BTreeMap<String, BTreeSet<EntryKey>> {
        let mut urls = BTreeMap::<EntryKey, Vec<&str>>::new();
        for to in active {
            if let Some(entry) = view.silences().owners().entry(to.set) {
                urls.entry(entry.owner).or_default().push(&to.url);
            }
        }
        let mut done = BTreeMap::<String, BTreeSet<EntryKey>>::new();
        for (entry, urls) in urls {
            let ids = self.edits.lock().handed_over(&urls, |id| is_live(view, id, now));
            for id in ids {
                done.entry(id).or_default().insert(entry);
            }
        }
        done
    }
}

fn not_handed_over(client: &Client, id: &str, err: &str) -> String {
    format!("{id}: cannot be handed over to {} ({err}); it applies only in tocsin", client.url)
}

pub(super) fn is_live(view: &DeliveryView, id: &str, now: Timestamp) -> bool {
    view.silences().get(id).is_some_and(|silence| silence.state_at(now) != SilenceState::Expired)
}
