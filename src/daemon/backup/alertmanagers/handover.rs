//! Sends the requests that [`handover_plan`](super::handover_plan) asks for: at each poll, and
//! before an Alertmanager that was unreachable is sent alerts, because it notifies old alerts at
//! once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::Upstream;
use super::handover_plan::{Coverage, Handover, Plan, Post, Request, Standing, Target};
use crate::daemon::clock;
use crate::engine::{DeliveryView, EntryKey, Input, SilenceNote};
use crate::model::{Destination, GettableSilence, SilenceState, Timestamp};
use crate::remote::alertmanager::Client;
use crate::remote::alertmanager::client::{ChangeError, Listing};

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
        self.edits.change(|edits| edits.adopt_expiries(&listing.silences));
        self.match_edits().await;
        let Some((mut plan, entry)) = self.plan(client, &listing.silences, Coverage::All).await
        else {
            return false;
        };

        let errors = self.send(client, entry, &mut plan).await;
        // Waiting for a copy does not show that the last failure is over.
        if !(errors.is_empty() && plan.is_waiting) {
            self.handover_errors().insert(Arc::clone(&client.url), errors);
        }
        plan.is_waiting
    }

    /// The requests that a listing calls for, and the Alertmanager's entry.
    pub(super) async fn plan(
        &self,
        client: &Client,
        listed: &[GettableSilence],
        coverage: Coverage,
    ) -> Option<(Plan, EntryKey)> {
        let (view, now) = (self.engine.delivery().await?, clock::now());
        let (target, entry) = target(client, &view)?;
        let mut plan = Plan::default();
        self.edits.change(|edits| {
            let standing = |edits: &Handover, id: &str| standing(edits, &view, entry, id, now);
            plan = edits.plan(target, (listed, coverage), &standing, now);
            plan.post.iter().any(|post| post.replaces.is_some())
        });
        Some((plan, entry))
    }

    /// Sends a plan's requests. Returns a line for each that has failed.
    pub(super) async fn send(
        &self,
        client: &Client,
        entry: EntryKey,
        plan: &mut Plan,
    ) -> Vec<String> {
        let replaces = std::mem::take(&mut plan.found);
        self.note(SilenceNote { replaces, ..SilenceNote::default() }).await;

        let (mut errors, mut is_uncertain) = (Vec::new(), false);
        for post in &plan.post {
            let Err(error) = self.post(client, entry, post).await else { continue };
            errors.push(not_handed_over(client, &post.original, &error.to_string()));
            if matches!(error, ChangeError::Unknown(_)) {
                is_uncertain = true;
                break;
            }
        }
        for theirs in plan.expire.values().filter(|_| !is_uncertain) {
            if let Err(err) = self.expire(client, theirs).await {
                let (id, url) = (&theirs.id, &client.url);
                errors.push(format!("{id}: cannot be expired at {url} ({err}); expire it there"));
            }
        }

        plan.is_waiting |= is_uncertain;
        plan.changed().for_each(|id| self.edits.lock().set_request(id, Request::Pending));
        errors
    }

    /// Notes the handovers that fail because an Alertmanager's silences cannot be listed.
    pub(super) async fn note_unreachable(&self, client: &Client, err: &str) {
        self.edits.change(|edits| edits.note_gone(|url| *url == *client.url, clock::now()));
        self.match_edits().await;
        let Some(view) = self.engine.delivery().await else { return };
        let Some((_, entry)) = target(client, &view) else { return };
        let (edits, now) = (self.edits.lock(), clock::now());
        let wanted =
            edits.created(|id| standing(&edits, &view, entry, id, now) == Standing::Wanted);
        let errors = wanted.iter().map(|id| not_handed_over(client, id, err)).collect();
        self.handover_errors().insert(Arc::clone(&client.url), errors);
    }

    async fn post(&self, client: &Client, entry: EntryKey, post: &Post) -> Result<(), ChangeError> {
        let original = post.original.as_str();
        let error = match client.post_silence(&post.body).await {
            Ok(id) => {
                tracing::info!(
                    component = "silences",
                    alertmanager = %client.url,
                    silence = original,
                    comment = post.body.comment.as_deref(),
                    "Handed a silence over to the Alertmanager"
                );
                // A user may edit the copy beyond recognition before the next poll.
                let listed = vec![(id.clone(), entry)];
                let replaces = vec![(id, original.into())];
                self.note(SilenceNote { listed, replaces, ..SilenceNote::default() }).await;
                if let Some(theirs) = &post.replaces {
                    self.edits.lock().set_request(&theirs.id, Request::Accepted);
                }
                return Ok(());
            }
            Err(error) => error,
        };

        match (&error, &post.replaces) {
            (ChangeError::Rejected(reason), Some(theirs)) => {
                self.withdraw(client, theirs, Some(original), reason).await;
                return Err(error);
            }
            (ChangeError::Rejected(reason), None) => {
                self.edits.lock().rejected(&client.url, original, reason);
            }
            (ChangeError::Unknown(_), _) => {}
        }
        let message = "Cannot hand a silence over to the Alertmanager; create it there";
        self.warn(client, original, &error.to_string(), message);
        Err(error)
    }

    async fn expire(&self, client: &Client, theirs: &GettableSilence) -> Result<(), ChangeError> {
        let Err(error) = client.expire_silence(&theirs.id).await else {
            tracing::info!(
                component = "silences",
                alertmanager = %client.url,
                silence = theirs.id,
                "Expired a silence at the Alertmanager"
            );
            self.edits.lock().set_request(&theirs.id, Request::Accepted);
            return Ok(());
        };

        if let ChangeError::Rejected(reason) = &error {
            self.withdraw(client, theirs, None, reason).await;
        }
        let message = "Cannot expire a silence at the Alertmanager; expire it there";
        self.warn(client, &theirs.id, &error.to_string(), message);
        Err(error)
    }

    /// Undoes a change to `theirs` that its Alertmanager has rejected. `replacement` is the ID of
    /// the silence that was to take its place.
    async fn withdraw(
        &self,
        client: &Client,
        theirs: &GettableSilence,
        replacement: Option<&str>,
        reason: &str,
    ) {
        let Some(view) = self.engine.delivery().await else { return };
        let Some((target, entry)) = target(client, &view) else { return };
        let mut kept = None;
        if !self.edits.change(|edits| {
            kept = edits.withdraw(target, theirs, reason);
            kept.is_some()
        }) {
            return;
        }
        // Without the rejection, a replacement that has ended would expire `theirs` after a crash.
        self.edits.save().await;

        if let Some(kept) = kept {
            self.restore_copy(kept, &view).await;
        }
        if let Some(id) = replacement {
            let message = "The Alertmanager has rejected an edit; the silence stays as it was";
            self.warn(client, &theirs.id, reason, message);
            self.finish(id, &BTreeSet::from([entry]), &view).await;
        }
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
            if self.finish(&id, &done, &view).await {
                tracing::info!(
                    component = "silences",
                    silence = id,
                    "The Alertmanagers have taken over this silence; expiring it in tocsin"
                );
            }
        }
        let oldest = now - view.plan().options().retention;
        self.edits.change(|edits| {
            edits.retain_copies(|id| is_live(&view, id, now)) | edits.prune(oldest)
        });
        self.edits.save().await;
    }

    /// Ends one of tocsin's silences for the entries that are `done` with it. Returns true if no
    /// other is to get it, so that it has expired.
    async fn finish(&self, id: &str, done: &BTreeSet<EntryKey>, view: &DeliveryView) -> bool {
        let owners = view.silences().owners();
        // An entry that is down gets the copy by gossip.
        let done = owners.clusters.with_replicas(done);
        let targets = self.edits.lock().targets(id, |id| owners.of(id));
        if !targets.is_subset(&done) {
            self.set_owners(id.into(), &owners.of(id) - &done).await;
            return false;
        }
        self.edits.lock().finish(id);
        self.engine.send_input(Input::SilenceExpired(id.into())).await;
        true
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

/// An Alertmanager and its entry. `None` if a reload has just removed that.
pub(super) fn target<'a>(
    client: &'a Client,
    view: &'a DeliveryView,
) -> Option<(Target<'a>, EntryKey)> {
    let owners = view.silences().owners();
    let (entry, lineage) = (owners.entry(client.set)?, &owners.lineage);
    let (url, tenant) = (&*client.url, client.tenant.as_deref());
    Some((Target { url, has_credentials: entry.has_credentials, tenant, lineage }, entry.owner))
}

/// What has become of tocsin's silence `id`, as far as `entry` is concerned.
pub(super) fn standing(
    edits: &Handover,
    view: &DeliveryView,
    entry: EntryKey,
    id: &str,
    now: Timestamp,
) -> Standing {
    let owners = view.silences().owners();
    match view.silences().get(id).map(|silence| silence.state_at(now)) {
        Some(SilenceState::Expired) => Standing::Expired,
        Some(_) if edits.targets(id, |id| owners.of(id)).contains(&entry) => Standing::Wanted,
        _ => Standing::Other,
    }
}

fn not_handed_over(client: &Client, id: &str, err: &str) -> String {
    format!("{id}: cannot be handed over to {} ({err}); it applies only in tocsin", client.url)
}

pub(super) fn is_live(view: &DeliveryView, id: &str, now: Timestamp) -> bool {
    view.silences().get(id).is_some_and(|silence| silence.state_at(now) != SilenceState::Expired)
}
