//! Sends the last resolves to the Alertmanagers that are no longer discovered.
//!
//! A replica that is drained keeps running. Without the resolve of a job's alert, it would page for
//! that job for a year. The store selects the alerts. The address may go to another program, so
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
use crate::model::{Accepted, Change, Destination, Refill, RemovedOutcome};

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
        for (destination, states) in removed {
            let set = state.sets.get(&ConfigHash::from_bytes(destination.set));
            let entry = set.map(|set| Arc::clone(&set.entry));
            let (this, known) = (self.clone(), state.known.borrow().clone());
            state.removed_tasks.spawn(async move {
                let outcomes = match entry {
                    Some(entry) => this.send_last(&destination, &entry, &known, states).await,
                    None => vec![RemovedOutcome::Gone],
                };
                for outcome in outcomes {
                    this.0.store.report_removed(destination.clone(), outcome).await;
                }
            });
        }
    }

    /// Returns no outcome if nothing has changed.
    async fn send_last(
        &self,
        at: &Destination,
        entry: &Entry,
        known: &KnownTargets,
        states: Vec<Accepted>,
    ) -> Vec<RemovedOutcome> {
        let (url, timeout) = (&at.url, entry.config.timeout);
        match entry.client.status(Arc::clone(url), timeout).await.map(|status| status.api) {
            Ok(Api::V2 { started_at }) if known.refill(at, started_at) != Refill::All => {}
            _ => return vec![RemovedOutcome::Gone],
        }

        let (states, dropped) = entry.relabel(states);
        let (states, _later) = first_request(states);
        if !states.is_empty() {
            let (body, path) = (self.body(entry, &states), self.path_of(&states));
            let request =
                PostRequest { url: Arc::clone(url), body, timeout, path, may_connect: true };
            let Ok(response) = entry.client.post(request).await else { return Vec::new() };
            if let PostVerdict::Failed { .. } = PostVerdict::of(&Ok(response), Trust::ServesApi) {
                return Vec::new();
            }
        }

        let (fired, resolved): (Vec<_>, Vec<_>) =
            states.iter().chain(&dropped).partition(|it| it.change == Some(Change::Firing));
        let fired = Vec::from_iter(fired.iter().map(|it| (it.id, it.alert.ends_at)));
        let resolved = Vec::from_iter(resolved.iter().map(|it| it.id));
        let outcomes = [
            (!fired.is_empty()).then_some(RemovedOutcome::Fired(fired)),
            (!resolved.is_empty()).then_some(RemovedOutcome::Resolved(resolved)),
        ];
        outcomes.into_iter().flatten().collect()
    }
}
