//! Copies the Alertmanagers' silences into the engine. They enter like a peer's, so the journal has
//! the last copy when no Alertmanager responds. Each Alertmanager has its own task, so one that
//! hangs delays no other.
//!
//! A silence that is expired at an unreachable Alertmanager therefore still applies in tocsin.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;
use tokio_util::task::AbortOnDropHandle;

use super::Upstream;
use super::silence_owners::is_copy;
use crate::daemon::clock;
use crate::engine::{DeliveryInput, Input};
use crate::forward::Manager;
use crate::model::{Destination, Silence, SilenceState, Timestamp};
use crate::remote::alertmanager::Client;

/// Short, because a host is often silenced less than a minute before it goes down.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// The local copies of silences that two polls in a row have lacked.
type Lost = HashSet<SmolStr>;

impl Upstream {
    /// Polls every active Alertmanager, and passes each status on to `manager`. Never returns.
    pub(crate) async fn run(self: Arc<Self>, manager: Manager, retention: Duration) {
        let (report, mut reports) = mpsc::channel::<(Destination, Lost)>(1);
        let mut pollers = BTreeMap::<Destination, (AbortOnDropHandle<()>, Lost)>::new();
        let mut discovered = self.engine.active();
        let mut statuses = self.status.subscribe();
        loop {
            let active = discovered.borrow_and_update().clone();
            pollers.retain(|destination, _| active.contains(destination));
            let is_active = |url: &Arc<str>| active.iter().any(|to| to.url == *url);
            self.poll_errors().retain(|url, _| is_active(url));
            self.handover_errors().retain(|url, _| is_active(url));

            for destination in &active {
                pollers.entry(destination.clone()).or_insert_with(|| {
                    let poller = Poller {
                        upstream: Arc::clone(&self),
                        destination: destination.clone(),
                        retention,
                        versions: HashMap::new(),
                        rejected: HashSet::new(),
                        missing: HashSet::new(),
                    };
                    (
                        AbortOnDropHandle::new(tokio::spawn(poller.run(report.clone()))),
                        Lost::default(),
                    )
                });
            }

            let (destination, lost) = tokio::select! {
                Ok(()) = discovered.changed() => continue,
                Ok((destination, status)) = statuses.recv() => {
                    manager.note_status(destination, status);
                    continue;
                }
                Some(report) = reports.recv() => report,
            };

            if let Some((_, last)) = pollers.get_mut(&destination) {
                *last = lost;
            }
            self.forget_lost(pollers.values_mut().map(|(_, lost)| lost).collect()).await;
            self.finish_handovers(&active).await;
        }
    }

    /// Deletes the local copies of silences that every Alertmanager has lost, for example in a
    /// crash.
    async fn forget_lost(&self, mut lost: Vec<&mut Lost>) {
        let Some((first, others)) = lost.split_first_mut() else { return };
        let everywhere: Vec<SmolStr> =
            first.extract_if(|id| others.iter().all(|lost| lost.contains(id))).collect();
        for id in everywhere {
            tracing::info!(
                component = "silences",
                silence = %id,
                "No Alertmanager has this silence; deleting tocsin's copy"
            );
            self.engine.send_input(Input::Delivery(DeliveryInput::SilenceGone(id))).await;
        }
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
    /// The local copies that the last listing lacked.
    missing: HashSet<SmolStr>,
}

impl Poller {
    async fn run(mut self, report: mpsc::Sender<(Destination, Lost)>) {
        let mut ticks = tokio::time::interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut has_failed = false;
        loop {
            ticks.tick().await;
            // Without an `alertmanager.yml` there is nothing to silence.
            let view = self.upstream.engine.delivery().await;
            let copies = view.is_some_and(|view| view.plan().copies_silences());
            let client = self.upstream.client(&self.destination).filter(|_| copies);
            let polled = self.poll(client.as_ref()).await;
            let has_changed = has_failed != polled.is_err();
            has_failed = polled.is_err();
            self.upstream.set_poll_error(&self.destination.url, polled.as_ref().err());
            if report.send((self.destination.clone(), polled.unwrap_or_default())).await.is_err() {
                return;
            }
            // A connection to a proxy survives a restart, so a failed poll may be the only sign.
            match client {
                Some(client) if has_changed => drop(self.upstream.status.refresh(&client).await),
                Some(client) => drop(self.upstream.status.refresh_if_due(&client).await),
                None => {}
            }
        }
    }

    async fn poll(&mut self, client: Option<&Client>) -> Result<Lost, String> {
        let was_missing = std::mem::take(&mut self.missing);
        let Some(client) = client else { return Ok(Lost::default()) };
        let listing = match client.silences().await {
            Ok(listing) => listing,
            Err(error) => {
                self.upstream.note_unreachable(client, &error).await;
                return Err(error);
            }
        };
        self.upstream.hand_over(client, &listing).await;
        let listed: Vec<Silence> = listing.silences.into_iter().map(Silence::from).collect();
        self.upstream.add_owner(client.entry, &listed).await;
        self.copy_changed(listed).await;
        self.missing = self.find_missing().await;
        Ok(&self.missing & &was_missing)
    }

    async fn copy_changed(&mut self, listed: Vec<Silence>) {
        let known = std::mem::take(&mut self.versions);
        // A clock that was ahead deletes copies.
        let gone = &self.find_uncopied(&listed).await - &self.rejected;
        for silence in &listed {
            self.versions.insert(silence.id.clone(), silence.updated_at);
            if gone.contains(&silence.id) || known.get(&silence.id) != Some(&silence.updated_at) {
                let expires_at = silence.ends_at + self.retention;
                let input =
                    DeliveryInput::PeerSilence { silence: Box::new(silence.clone()), expires_at };
                self.upstream.engine.send_input(Input::Delivery(input)).await;
            }
        }
        self.rejected = self.find_uncopied(&listed).await;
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
        let (owners, is_backup) = (view.silences().owners(), view.plan().has_backup());
        let now = clock::now();
        let is_missing = |silence: &Silence| {
            silence.state_at(now) != SilenceState::Expired
                && (owners.is_copy(&silence.id) || (is_backup && is_copy(silence)))
                && !self.versions.contains_key(&silence.id)
        };
        view.silences()
            .iter()
            .filter(|(silence, _)| is_missing(silence))
            .map(|(silence, _)| silence.id.clone())
            .collect()
    }
}
