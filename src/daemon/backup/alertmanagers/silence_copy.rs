//! Copies the Alertmanagers' silences into the engine. They enter like a peer's, so the journal has
//! the last copy when no Alertmanager responds. Each Alertmanager has its own task, so one that
//! hangs delays no other.
//!
//! A silence that is expired at an unreachable Alertmanager therefore still applies in tocsin.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use smol_str::SmolStr;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::Upstream;
use super::handover::is_live;
use super::handover_plan::likeness::is_overridden;
use super::replicas::{Replica, ReplicaStatus, Replicas};
use crate::daemon::clock;
use crate::engine::{DeliveryInput, DeliveryView, Input, SilenceNote};
use crate::forward::Manager;
use crate::model::{Destination, GettableSilence, Silence, SilenceState, Timestamp};
use crate::remote::alertmanager::Client;

/// Short, because a host is often silenced less than a minute before it goes down.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// An edit is followed by this many more polls, a second apart. The last one finds the copy at a
/// replica that first had to wait for gossip.
const POLLS_AFTER_EDIT: u32 = 3;
/// One listing that lacks a copy may be older than the copy. A later poll confirms it.
const LOST_AFTER: Duration = Duration::from_secs(5);
/// A poll costs time for each silence. This pause after it lets a script's edits share the next one.
const PAUSE_PER_SILENCE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The task that polls each Alertmanager, and its last report.
type Pollers = BTreeMap<Destination, (AbortOnDropHandle<()>, Replica)>;

impl Upstream {
    /// Polls every active Alertmanager, and passes each status on to `manager`. Never returns.
    pub(crate) async fn run(self: Arc<Self>, manager: Manager, retention: Duration) {
        let (report, mut reports) = mpsc::channel::<(Destination, Replica)>(1);
        let mut pollers = Pollers::new();
        let mut discovered = self.engine.active();
        let mut statuses = self.status.subscribe();
        loop {
            let active = discovered.borrow_and_update().clone();
            pollers.retain(|destination, _| active.contains(destination));
            let is_active = |url: &str| active.iter().any(|to| *to.url == *url);
            self.poll_errors().retain(|url, _| is_active(url));
            self.handover_errors().retain(|url, _| is_active(url));
            self.edits.change(|edits| edits.note_gone(|url| !is_active(url), clock::now()));

            for destination in &active {
                pollers.entry(destination.clone()).or_insert_with(|| {
                    let poller = Poller {
                        upstream: Arc::clone(&self),
                        destination: destination.clone(),
                        retention,
                        rejected: HashSet::new(),
                        missing: HashMap::new(),
                        status: None,
                        replica: Replica::default(),
                    };
                    let task = tokio::spawn(poller.run(report.clone()));
                    (AbortOnDropHandle::new(task), Replica::default())
                });
            }

            let (destination, replica) = tokio::select! {
                Ok(()) = discovered.changed() => continue,
                Ok((destination, status)) = statuses.recv() => {
                    manager.note_status(destination, status);
                    continue;
                }
                Some(report) = reports.recv() => report,
            };

            if let Some((_, last)) = pollers.get_mut(&destination) {
                *last = replica;
            }
            let replicas = Vec::from_iter(pollers.values().map(|(_, replica)| replica));
            if let Some((_, replica)) = pollers.get(&destination).filter(|(_, it)| it.is_readable) {
                self.end_local_changes(&destination, replica, &replicas).await;
            }
            self.review_entries(&pollers).await;
            self.finish_handovers(&active).await;
        }
    }

    /// Tells the engine how the entries have changed, and which copies they have lost, for example
    /// in a crash.
    async fn review_entries(&self, pollers: &Pollers) {
        let Some(view) = self.engine.delivery().await else { return };
        let owners = view.silences().owners();
        let mut replicas = Replicas::default();
        for (destination, (_, replica)) in pollers {
            if let Some(entry) = owners.entry(destination.set) {
                replicas.0.entry(entry.owner).or_default().push(replica);
            }
        }

        let entries = replicas.changed_statuses(&owners.clusters.statuses);
        self.note(SilenceNote { entries, ..SilenceNote::default() }).await;

        let now = clock::now();
        for id in replicas.lacking().into_iter().filter(|id| is_live(&view, id, now)) {
            let before = owners.of(id);
            match replicas.keeping(id, &before) {
                Some(keeping) if keeping == before || keeping.is_empty() => {}
                Some(keeping) => self.set_owners(id.clone(), keeping).await,
                None => {
                    tracing::info!(
                        component = "silences",
                        silence = %id,
                        "No Alertmanager has this silence; deleting tocsin's copy"
                    );
                    let gone = DeliveryInput::SilenceGone(id.clone());
                    self.engine.send_input(Input::Delivery(gone)).await;
                }
            }
        }
    }

    pub(super) async fn copy(&self, silence: Silence, retention: Duration) {
        let expires_at = silence.ends_at + retention;
        let input = DeliveryInput::PeerSilence { silence: Box::new(silence), expires_at };
        self.engine.send_input(Input::Delivery(input)).await;
    }

    /// Returns true if the silences of any Alertmanager can be read.
    pub(crate) fn can_read_silences(&self) -> bool {
        let active = self.engine.active();
        active.borrow().iter().any(|to| !self.poll_errors().contains_key(&to.url))
    }

    /// Logs when polling an Alertmanager starts or stops failing.
    fn set_poll_error(&self, url: &Arc<str>, error: Option<&String>) {
        let Some(err) = error else {
            if self.poll_errors().remove(url).is_some() {
                tracing::info!(
                    component = "silences",
                    alertmanager = %url,
                    "Reading the Alertmanager's silences again"
                );
            }
            return;
        };
        if self.poll_errors().insert(Arc::clone(url), err.clone()).is_none() {
            tracing::warn!(
                component = "silences",
                alertmanager = %url,
                err,
                "Cannot read the Alertmanager's silences; the last copy applies. Check that GET \
                 /api/v2/silences reaches it"
            );
        }
    }
}

/// Polls one Alertmanager.
struct Poller {
    upstream: Arc<Upstream>,
    destination: Destination,
    retention: Duration,
    /// The silences in the last listing that the engine did not accept.
    rejected: HashSet<SmolStr>,
    /// The local copies that the last listing lacked, and since when.
    missing: HashMap<SmolStr, Instant>,
    /// The response from which `replica` has its status.
    status: Option<Bytes>,
    replica: Replica,
}

impl Poller {
    async fn run(mut self, report: mpsc::Sender<(Destination, Replica)>) {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut edited = self.upstream.edits.edited.subscribe();
        let (mut has_failed, mut extra_polls) = (false, 0);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                Ok(()) = edited.changed() => extra_polls = POLLS_AFTER_EDIT,
                () = sleep(Duration::from_secs(1)), if extra_polls > 0 => extra_polls -= 1,
            }

            // Without an `alertmanager.yml` there is nothing to silence.
            let view = self.upstream.engine.delivery().await;
            let entries = view.as_ref().map_or(0, |view| view.silences().owners().entries().len());
            let copies = view.is_some_and(|view| view.plan().copies_silences());
            let client = self.upstream.client(&self.destination).filter(|_| copies);
            let polled = self.poll(client.as_ref()).await;
            let has_changed = has_failed != polled.is_err();
            has_failed = polled.is_err();
            self.upstream.set_poll_error(&self.destination.url, polled.as_ref().err());
            drop(report.send((self.destination.clone(), self.replica.clone())).await);

            // A connection to a proxy survives a restart, so a failed poll may be the only sign.
            match client {
                Some(client) if has_changed => drop(self.upstream.status.refresh(&client).await),
                Some(client) => drop(self.upstream.status.refresh_if_due(&client).await),
                None => {}
            }
            // With one entry, neither its cluster nor its routes decide what a copy mutes.
            if entries > 1 && self.read_status().await {
                drop(report.send((self.destination.clone(), self.replica.clone())).await);
            }

            let listed = u32::try_from(self.replica.listed.len()).unwrap_or(u32::MAX);
            sleep(MAX_PAUSE.min(PAUSE_PER_SILENCE * listed)).await;
        }
    }

    /// Returns true if the Alertmanager's status has changed.
    async fn read_status(&mut self) -> bool {
        let body = self.upstream.status.last_good(&self.destination);
        let Some(body) = body.filter(|body| self.status.as_ref() != Some(body)) else {
            return false;
        };
        self.status = Some(body.clone());
        let status = spawn_blocking(move || ReplicaStatus::parse(&body)).await;
        self.replica.status = status.ok().map(Arc::new);
        true
    }

    async fn poll(&mut self, client: Option<&Client>) -> Result<(), String> {
        let was_missing = std::mem::take(&mut self.missing);
        (self.replica.is_readable, self.replica.lacks) = (false, HashSet::new());
        self.replica.overridden = Arc::default();
        let Some(client) = client else { return Ok(()) };
        // A version that tocsin gets during the request may be newer than the listing.
        let (before, requested_at) = (self.upstream.engine.delivery().await, clock::now());
        let listing = match client.silences().await {
            Ok(listing) => listing,
            Err(error) => {
                self.upstream.note_unreachable(client, &error).await;
                return Err(error);
            }
        };

        let overridden = before.map(|view| find_overridden(&view, &listing.silences));
        self.upstream.hand_over(client, &listing).await;
        self.upstream.note_origins(client, &listing.silences).await;
        let listed: Vec<Silence> = listing.silences.into_iter().map(Silence::from).collect();
        self.copy_changed(&listed).await;
        self.upstream.note_sightings(&client.url, &listed, requested_at).await;

        for id in self.find_missing().await {
            let since = was_missing.get(&id).copied().unwrap_or_else(Instant::now);
            self.replica.lacks.extend((since.elapsed() >= LOST_AFTER).then(|| id.clone()));
            self.missing.insert(id, since);
        }
        self.replica.is_readable = true;
        self.replica.overridden = overridden.unwrap_or_default();
        Ok(())
    }

    async fn copy_changed(&mut self, listed: &[Silence]) {
        let versions = listed.iter().map(|silence| (silence.id.clone(), silence.updated_at));
        let known = std::mem::replace(&mut self.replica.listed, Arc::new(versions.collect()));
        // A clock that was ahead deletes copies.
        let gone = &self.find_uncopied(listed).await - &self.rejected;
        for silence in listed {
            if gone.contains(&silence.id) || known.get(&silence.id) != Some(&silence.updated_at) {
                self.upstream.copy(silence.clone(), self.retention).await;
            }
        }
        self.rejected = self.find_uncopied(listed).await;
    }

    /// The silences in a listing whose local copy is older, or is missing although they are unexpired.
    async fn find_uncopied(&self, listed: &[Silence]) -> HashSet<SmolStr> {
        let Some(view) = self.upstream.engine.delivery().await else { return HashSet::new() };
        let now = clock::now();
        let uncopied = listed.iter().filter(|silence| match view.silences().get(&silence.id) {
            Some(ours) => ours.updated_at < silence.updated_at,
            None => silence.state_at(now) != SilenceState::Expired,
        });
        uncopied.map(|silence| silence.id.clone()).collect()
    }

    /// The unexpired local copies that the last listing lacks. A shadow cannot tell them from its
    /// own silences, so it finds none.
    async fn find_missing(&self) -> HashSet<SmolStr> {
        let view = self.upstream.engine.delivery().await;
        let Some(view) = view.filter(|view| view.has_settled) else { return HashSet::new() };
        let now = clock::now();
        let is_missing = |silence: &Silence| {
            silence.state_at(now) != SilenceState::Expired
                && view.silences().owners().origin(&silence.id).is_copy()
                && !self.replica.listed.contains_key(&silence.id)
        };
        view.silences()
            .iter()
            .filter(|(silence, _)| is_missing(silence))
            .map(|(silence, _)| silence.id.clone())
            .collect()
    }
}

/// The `listed` silences that tocsin's copies override, each with the copy's `updatedAt`.
fn find_overridden(
    view: &DeliveryView,
    listed: &[GettableSilence],
) -> Arc<[(GettableSilence, Timestamp)]> {
    let overridden = listed.iter().filter_map(|theirs| {
        let ours = view.silences().get(&theirs.id).filter(|ours| is_overridden(theirs, ours))?;
        let is_copy = view.silences().owners().origin(&theirs.id).is_copy();
        is_copy.then(|| (theirs.clone(), ours.updated_at))
    });
    overridden.collect()
}
