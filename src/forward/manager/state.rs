//! What the manager's task owns.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::{self, JoinSet};
use tokio::time::Instant;

use crate::config::ConfigHash;
use crate::discovery::TargetSets;
use crate::forward::alertmanager::{Alertmanager, Batch};
use crate::forward::post::Verdict;
use crate::forward::set::{AlertmanagerSet, Entry};
use crate::forward::store::Store;
use crate::forward::tocsin::Tocsin;
use crate::forward::view::QueueView;
use crate::model::{AlertId, Destination, Owed, Timestamp};

/// What the task owns.
#[derive(Debug)]
pub(super) struct State {
    pub(super) sets: BTreeMap<ConfigHash, AlertmanagerSet>,
    /// Removed Alertmanagers that still have a task running, by that task.
    pub(super) leaving: HashMap<task::Id, Destination>,
    /// When the processes of Alertmanagers that are gone started: they may come back in another entry.
    pub(super) started: BTreeMap<Arc<str>, Timestamp>,
    pub(super) targets: TargetSets,
    pub(super) tasks: JoinSet<Done>,
    pub(super) random: fastrand::Rng,
    /// The destinations that the store knows.
    pub(super) reported: Vec<Destination>,
}

/// Whom to send a batch.
#[derive(Debug)]
pub(super) struct Recipient {
    pub(super) destination: Destination,
    pub(super) entry: Arc<Entry>,
    /// When its process started, as far as we know.
    pub(super) started_at: Option<Timestamp>,
    /// Since when no request to it has failed.
    pub(super) works_since: Timestamp,
    /// Whether it did not take the last request, though there was a connection: that of a proxy stays open while the
    /// Alertmanager is away.
    pub(super) is_failing: bool,
}

impl Recipient {
    /// Opens a connection, and says when the process behind it started, if that was after all that we know of.
    async fn has_restarted(&self) -> Result<Option<Timestamp>, String> {
        let url = Arc::clone(&self.destination.url);
        let started_at = self.entry.client.started_at(url, self.entry.config.timeout).await?;
        Ok(started_at.filter(|at| self.started_at.is_none_or(|known| *at > known)))
    }

    /// Opens a connection, and gives the Alertmanager what it must know first; [`Sent::Met`] if nothing has changed.
    pub(super) async fn greet(&self, store: &dyn Store) -> Sent {
        let has_restarted = self.has_restarted().await;
        if has_restarted.is_ok() {
            store.meet(self.destination.clone()).await;
        }
        match has_restarted {
            Ok(Some(at)) => Sent::Restarted(at),
            Ok(None) => Sent::Met,
            Err(reason) => Sent::Unreachable(reason),
        }
    }

    /// Asks the store what it is owed.
    pub(super) async fn owed(
        self,
        store: Arc<dyn Store>,
        has_restarted: bool,
        limit: usize,
    ) -> Done {
        let owed =
            store.owed(self.destination.clone(), self.works_since, has_restarted, limit).await;
        Done::Owed { destination: self.destination, owed }
    }

    /// The first contact, also after an outage.
    pub(super) async fn meet(self, store: Arc<dyn Store>) -> Done {
        let sent = self.greet(&*store).await;
        Done::Posted {
            destination: self.destination,
            batch: Batch::default(),
            later: Vec::new(),
            sent,
        }
    }
}

/// What a task for an Alertmanager has done.
#[derive(Debug)]
pub(super) enum Done {
    Owed {
        destination: Destination,
        owed: Owed,
    },
    Posted {
        destination: Destination,
        batch: Batch,
        /// Alerts that need a request of their own.
        later: Vec<AlertId>,
        sent: Sent,
    },
}

/// What became of a batch.
#[derive(Debug)]
pub(super) enum Sent {
    /// None of it had to be sent any more.
    Nothing,
    /// Nothing was sent: the Alertmanager has started anew, at this time.
    Restarted(Timestamp),
    /// Nothing was sent: an alert has timed out since the batch was read.
    Outdated,
    /// It answers, and has not started anew.
    Met,
    /// Nothing was sent: there is nobody.
    Unreachable(String),
    Answered {
        verdict: Verdict,
        tocsin: Option<Tocsin>,
        took: Duration,
    },
}

impl State {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            sets: BTreeMap::new(),
            leaving: HashMap::new(),
            started: BTreeMap::new(),
            targets: TargetSets::new(),
            tasks: JoinSet::new(),
            random: fastrand::Rng::with_seed(seed),
            reported: Vec::new(),
        }
    }

    pub(super) fn active(&self) -> impl Iterator<Item = &Alertmanager> {
        self.sets.values().flat_map(AlertmanagerSet::active)
    }

    pub(super) fn active_mut(&mut self) -> impl Iterator<Item = &mut Alertmanager> {
        self.sets.values_mut().flat_map(AlertmanagerSet::active_mut)
    }

    pub(super) fn find(&mut self, destination: &Destination) -> Option<&mut Alertmanager> {
        self.sets.get_mut(&ConfigHash::from_bytes(destination.set))?.get_mut(&destination.url)
    }

    pub(super) fn next_timeout(
        &self,
        now: Instant,
        probe_interval: Option<Duration>,
    ) -> Option<Instant> {
        // An Alertmanager that waits for a request of a removed entry is woken when that request ends.
        let is_free =
            |am: &&Alertmanager| self.leaving.values().all(|gone| gone.url != am.destination.url);
        self.active()
            .filter(is_free)
            .filter_map(|alertmanager| alertmanager.next_timeout(now, probe_interval))
            .min()
    }

    pub(super) fn views(&self, instant: Instant, now: Timestamp) -> Vec<QueueView> {
        self.active().map(|alertmanager| QueueView::of(alertmanager, instant, now)).collect()
    }
}
