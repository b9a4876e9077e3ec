//! Sends the last resolves to the Alertmanagers that are no longer discovered.
//!
//! A replica that is drained keeps running. Without the resolve of a job's alert, it would page for
//! that job for a year. The store selects the resolves. The address may go to another program, so
//! tocsin stops as soon as the same process does not respond.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Manager;
use super::send::first_request;
use super::state::State;
use crate::config::ConfigHash;
use crate::forward::known_targets::KnownTargets;
use crate::forward::post::{Api, PostRequest, PostVerdict, Trust};
use crate::forward::set::Entry;
use crate::model::{Accepted, Destination, Refill, RemovedOutcome};

const INTERVAL: Duration = Duration::from_secs(5);

impl Manager {
    /// Starts the next round, if it is due and the last one has ended.
    pub(super) async fn follow_removed(&self, state: &mut State) {
        let now = Instant::now();
        if state.removed_at.is_none_or(|at| now < at) {
            return;
        }
        state.removed_at = Some(now + INTERVAL);
        while state.removed_tasks.try_join_next().is_some() {}
        if !state.removed_tasks.is_empty() {
            return;
        }

        let removed = self.0.store.removed().await;
        if removed.is_empty() {
            state.removed_at = None;
        }
        for (destination, resolves) in removed {
            let set = state.sets.get(&ConfigHash::from_bytes(destination.set));
            let entry = set.map(|set| Arc::clone(&set.entry));
            let (this, known) = (self.clone(), state.known.borrow().clone());
            state.removed_tasks.spawn(async move {
                let outcome = match entry {
                    Some(entry) => this.resolve(&destination, &entry, &known, resolves).await,
                    None => Some(RemovedOutcome::Gone),
                };
                if let Some(outcome) = outcome {
                    this.0.store.report_removed(destination, outcome).await;
                }
            });
        }
    }

    /// Returns `None` if nothing has changed.
    async fn resolve(
        &self,
        at: &Destination,
        entry: &Entry,
        known: &KnownTargets,
        resolves: Vec<Accepted>,
    ) -> Option<RemovedOutcome> {
        let (url, timeout) = (&at.url, entry.config.timeout);
        match entry.client.status(Arc::clone(url), timeout).await.map(|status| status.api) {
            Ok(Api::V2 { started_at }) if known.refill(at, started_at) != Refill::All => {}
            _ => return Some(RemovedOutcome::Gone),
        }
        if resolves.is_empty() {
            return None;
        }

        let (states, dropped) = entry.relabel(resolves);
        let (states, _later) = first_request(states);
        if !states.is_empty() {
            let (body, path) = (self.body(entry, &states), self.path_of(&states));
            let request =
                PostRequest { url: Arc::clone(url), body, timeout, path, may_connect: true };
            let response = entry.client.post(request).await.ok()?;
            if let PostVerdict::Failed { .. } = PostVerdict::of(&Ok(response), Trust::ServesApi) {
                return None;
            }
        }
        Some(RemovedOutcome::Resolved(states.iter().chain(&dropped).map(|it| it.id).collect()))
    }
}
