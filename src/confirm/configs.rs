//! Keeps tocsin's copy of the Alertmanagers' configuration up to date, for each entry of
//! `alerting.alertmanagers`.
//!
//! During a rollout, the replicas have different routes, and an alert pages if it would at any of
//! them. So the copy holds every distinct configuration. Suppose that replica `a` is last read at
//! 10:00, and `b` shows new routes at 10:01. Both configurations count until 10:02, when `a` has
//! been silent for `--delivery.fallback-after`. If no replica responds, the copy stays as it is,
//! because an outage is when tocsin needs it.
//!
//! This needs only `/api/v2/status`, so it works where the log cannot be read.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::clock::RoundClock;
use crate::engine::backup::pagers::copies::{ConfigCopy, Copies};
use crate::engine::routing::alertmanager_entry::AlertmanagerEntry;
use crate::engine::{Paging, PagingFlags, Plan};
use crate::model::{Destination, Timestamp};

/// The configuration in an Alertmanager's status.
#[derive(Debug, Clone)]
pub enum ReadConfig {
    Understood(Arc<Plan>),
    NotUnderstood,
}

#[derive(Debug, Default)]
pub(super) struct Configs {
    /// Each Alertmanager's latest configuration.
    latest: BTreeMap<Destination, LatestConfig>,
    pub(super) copies: Copies,
}

#[derive(Debug)]
struct LatestConfig {
    config: ReadConfig,
    read_at: Timestamp,
}

impl Configs {
    pub(super) fn read(&mut self, from: &Destination, config: ReadConfig, clock: RoundClock) {
        self.latest.insert(from.clone(), LatestConfig { config, read_at: clock.began_at });
    }

    /// Takes this round's reads into the copies. An entry that did not respond keeps its copy.
    pub(super) fn update(
        &mut self,
        flags: &PagingFlags,
        entries: &[AlertmanagerEntry],
        clock: RoundClock,
    ) -> Paging {
        // An Alertmanager that has been down for this long may have missed a reload.
        self.latest
            .retain(|_, latest| clock.began_at.since(latest.read_at) < clock.margins.down_after);

        for entry in entries {
            let of_entry = self.latest.iter().filter(|(from, _)| from.set == entry.set);
            let has_responded =
                of_entry.clone().any(|(_, latest)| latest.read_at == clock.began_at);
            if !has_responded {
                continue;
            }

            let mut copy = ConfigCopy { plans: Vec::new(), is_current: true };
            for (_, latest) in of_entry {
                match &latest.config {
                    ReadConfig::Understood(plan) if copy.plans.contains(plan) => {}
                    ReadConfig::Understood(plan) => copy.plans.push(Arc::clone(plan)),
                    ReadConfig::NotUnderstood => copy.is_current = false,
                }
            }
            // No configuration was understood, so the last copy is the best that is known.
            if copy.plans.is_empty() {
                copy.plans = self.copies.of(entry, entries).plans;
            }
            self.copies.entries.insert(entry.set, (entry.key, copy));
        }

        let paging = Paging::new(flags.clone(), entries, &self.copies);
        self.copies = paging.copies();
        paging
    }
}
