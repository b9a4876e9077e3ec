//! Applies new targets and configs to the Alertmanager sets.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::{error, warn};

use super::Manager;
use super::state::State;
use crate::config::ConfigHash;
use crate::discovery::{Failure, TargetGroup};
use crate::forward::alertmanager::Alertmanager;
use crate::forward::observed::Observed;
use crate::forward::set::AlertmanagerSet;
use crate::forward::store::Prepared;
use crate::model::Destination;

impl Manager {
    fn sync(&self, state: &mut State, hash: ConfigHash, entries: &[String]) {
        let none: &[TargetGroup] = &[];
        let Some(set) = state.sets.get_mut(&hash) else { return };
        let groups = state.targets.get(&hash.to_string()).filter(|_| !set.entry.config.is_held);
        let groups = groups.map_or(none, Vec::as_slice);
        let synced = set.sync(groups, &self.0.options.listeners);
        for Failure { source, error: err } in &synced.errors {
            error!(component = "notifier", source, err, "Creating discovered Alertmanagers failed");
        }
        synced.own.iter().for_each(|url| log_own_address(url));

        let removed: Vec<Alertmanager> =
            synced.disappeared.iter().filter_map(|url| set.alertmanagers.remove(url)).collect();
        if !synced.appeared.is_empty() {
            state.update_known(|known| {
                known.add(hash, &synced.appeared, entries);
                known.prune(|url| {
                    state.has_url(url) || synced.appeared.iter().any(|it| **it == *url)
                });
            });
        }

        let (Some(set), known) = (state.sets.get_mut(&hash), state.known.borrow()) else { return };
        set.resolve_timeout = known.resolve_timeout(hash);
        let (capacity, now) = (self.0.options.queue_capacity, (self.0.options.clock)());
        for url in synced.appeared {
            self.0.metrics.add(&url, capacity);
            let observed = Observed::new(known.expects_api(&url));
            let to = Destination { set: *hash.as_bytes(), url: Arc::clone(&url) };
            set.alertmanagers.insert(url, Alertmanager::new(to, capacity, observed, now));
        }
        drop(known);

        removed.into_iter().for_each(|alertmanager| self.retire(state, alertmanager));
    }

    pub(super) fn apply(&self, state: &mut State, config: Prepared) {
        state.is_configured = true;
        let mut old = std::mem::take(&mut state.sets);
        let mut positions = BTreeMap::new();
        let all_rules: Arc<[_]> =
            config.sets.iter().map(|(set, _)| set.alert_relabel_configs.clone()).collect();
        for (config, client) in config.sets {
            let hash = config.hash;
            if let Some(first) = positions.get(&hash) {
                let entry = &config.position;
                warn!(
                    component = "notifier",
                    set = %hash,
                    %entry,
                    %first,
                    "Two entries of alerting.alertmanagers are the same; ignoring one"
                );
                continue;
            }
            positions.insert(hash, config.position.clone());

            // A changed entry inherits the old entry's targets until discovery reports on it.
            let alike = old.values().find(|set| set.entry.config.discovery == config.discovery);
            let known = alike
                .and_then(|set| state.targets.get(&set.entry.config.hash.to_string()))
                .cloned();
            if let Some(known) = known {
                state.targets.entry(hash.to_string()).or_insert(known);
            }

            let rules = config.alert_relabel_configs.clone();
            let mut set = old.remove(&hash).unwrap_or_else(|| AlertmanagerSet::new(config, client));
            set.set_rules(rules, Arc::clone(&all_rules));
            state.sets.insert(hash, set);
        }

        for alertmanager in old.into_values().flat_map(|set| set.alertmanagers.into_values()) {
            self.retire(state, alertmanager);
        }
        self.sync_sets(state);
    }

    pub(super) fn sync_sets(&self, state: &mut State) {
        let hashes: Vec<ConfigHash> = state.sets.keys().copied().collect();
        let entries = Vec::from_iter(hashes.iter().map(ToString::to_string));
        hashes.into_iter().for_each(|hash| self.sync(state, hash, &entries));
        state.update_known(|known| known.forget_replaced(&entries));
    }

    /// Removes an Alertmanager that is no longer discovered or configured. Its pending alerts stay
    /// in the store for a successor.
    fn retire(&self, state: &mut State, alertmanager: Alertmanager) {
        let Alertmanager { destination, in_flight, .. } = alertmanager;
        self.remove_series(state, &destination.url);

        if let Some(in_flight) = in_flight {
            state.leaving.insert(in_flight.task, destination);
        }
    }

    /// Two entries may discover the same URL, and then share its series.
    pub(super) fn remove_series(&self, state: &State, url: &str) {
        if !state.has_url(url) {
            self.0.metrics.remove(url);
        }
    }

    /// Reports the destinations to the store if they changed. A removed Alertmanager stays listed
    /// while it has a request in flight.
    pub(super) async fn report_destinations(&self, state: &mut State) {
        let mut active = Vec::new();
        for (hash, set) in &state.sets {
            let known = active.len();
            active.extend(set.active().map(|alertmanager| alertmanager.destination.clone()));
            if active.len() == known {
                active.push(Destination { set: *hash.as_bytes(), url: Arc::from("") });
            }
        }

        active.extend(state.leaving.values().filter(|gone| !state.has_url(&gone.url)).cloned());
        active.sort_unstable();

        // The store may have restored destinations, so the first list is reported even if it is empty.
        if state.is_configured && state.reported.as_ref() != Some(&active) {
            self.0.store.destinations(active.clone()).await;
            state.reported = Some(active);
            state.refetch_backlogs(None);

            // One that is listed again gets its states from its queue, so the running round ends.
            (state.removed_at, state.removed_tasks) = (Some(Instant::now()), JoinSet::new());
        }
    }
}

pub(super) fn log_own_address(url: &str) {
    error!(
        component = "notifier",
        alertmanager = %url,
        "Not forwarding to ourselves. Give tocsin a config file of its own, not Prometheus's"
    );
}
