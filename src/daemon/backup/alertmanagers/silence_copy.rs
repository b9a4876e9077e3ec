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
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, MissedTickBehavior, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::Upstream;
use super::handover::is_live;
use super::replicas::{Replica, ReplicaStatus, Replicas};
use crate::daemon::clock;
use crate::engine::{DeliveryInput, Input, SilenceNote};
use crate::forward::Manager;
use crate::model::{Destination, Silence, SilenceState, Timestamp};
use crate::remote::alertmanager::Client;

/// Short, because a host is often silenced less than a minute before it goes down.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// An edit is followed by this many more polls, a second apart. The last one finds the copy at a
/// replica that first had to wait for gossip.
const POLLS_AFTER_EDIT: u32 = 3;
/// One listing that lacks a copy may be older than the copy. A later poll confirms it.
const LOST_AFTER: Duration = Duration::from_secs(5);
/// How long a user waits for the Alertmanagers' version of a silence.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(2);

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
                        versions: HashMap::new(),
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

    /// Reads a silence's copies again, under whichever IDs they have by now. An edit of the last poll's
    /// version would undo what a colleague has done in Alertmanager since.
    pub(crate) async fn refresh_silence(&self, id: &str) {
        let view = self.engine.delivery().await;
        let Some(view) = view.filter(|view| view.plan().has_backup()) else { return };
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
                requests.spawn(async move { timeout(REFRESH_TIMEOUT, client.silence(&id)).await });
            }
        }

        for silence in requests.join_all().await.into_iter().flatten().flatten() {
            self.copy(silence.into(), view.plan().options().retention).await;
        }
    }

    async fn copy(&self, silence: Silence, retention: Duration) {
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
    /// The `updatedAt` of each silence in the last listing.
    versions: HashMap<SmolStr, Timestamp>,
    /// The unexpired silences in the last listing that the engine did not accept.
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
        let Some(client) = client else { return Ok(()) };
        let requested_at = clock::now();
        let listing = match client.silences().await {
            Ok(listing) => listing,
            Err(error) => {
                self.upstream.note_unreachable(client, &error).await;
                return Err(error);
            }
        };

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
        self.replica.listed = Arc::new(self.versions.keys().cloned().collect());
        Ok(())
    }

    async fn copy_changed(&mut self, listed: &[Silence]) {
        let known = std::mem::take(&mut self.versions);
        // A clock that was ahead deletes copies.
        let gone = &self.find_uncopied(listed).await - &self.rejected;
        for silence in listed {
            self.versions.insert(silence.id.clone(), silence.updated_at);
            if gone.contains(&silence.id) || known.get(&silence.id) != Some(&silence.updated_at) {
                self.upstream.copy(silence.clone(), self.retention).await;
            }
        }
        self.rejected = self.find_uncopied(listed).await;
    }

    /// The unexpired silences in a listing that have no local copy.
    async fn find_uncopied(&self, listed: &[Silence]) -> HashSet<SmolStr> {
        let Some(view) = self.upstream.engine.delivery().await else { return HashSet::new() };
        let now = clock::now();
        let uncopied = listed.iter().filter(|silence| {
            silence.state_at(now) != SilenceState::Expired
                && view.silences().get(&silence.id).is_none()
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
                && !self.versions.contains_key(&silence.id)
        };
        view.silences()
            .iter()
            .filter(|(silence, _)| is_missing(silence))
            .map(|(silence, _)| silence.id.clone())
            .collect()
    }
}
