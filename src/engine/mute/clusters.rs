//! The entries of `alertmanagers` as silences see them: which ones form a cluster, and which ones
//! would page for an alert.
//!
//! tocsin copies the Alertmanagers' silences. A copy mutes an alert in tocsin only if every cluster
//! that may page for the alert has silenced it.
//!
//! Replicas are often listed in an entry each. A dead one lists no new silence, and must not count
//! as a second cluster that has not silenced the alert.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers. A
//! silence's *owners* are the entries whose Alertmanagers have listed it. The *plan* is the
//! compiled configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::engine::backup::need::policy::paging_flags;
use crate::engine::backup::pagers::copies::{ConfigCopy, Copies};
use crate::engine::backup::pagers::paging::Paging;
use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryKey};
use crate::engine::routing::plan::Plan;
use crate::model::LabelSet;

/// What an entry's Alertmanagers last reported. It is needed most when they are down, so records and
/// snapshots store it, and the order of its fields is part of the journal format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct EntryStatus {
    /// The other entries with which its Alertmanagers gossip.
    pub(crate) replicas: BTreeSet<EntryKey>,
    pub(crate) routes: ConfigCopy,
}

impl EntryStatus {
    /// `plans` has the routes of each replica, or `None` if they were not understood.
    pub(crate) fn set_routes<'a>(&mut self, plans: impl Iterator<Item = Option<&'a Arc<Plan>>>) {
        self.routes = ConfigCopy { plans: Vec::new(), is_current: true };
        for plan in plans {
            match plan {
                Some(plan) if self.routes.plans.contains(plan) => {}
                Some(plan) => self.routes.plans.push(Arc::clone(plan)),
                None => self.routes.is_current = false,
            }
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Clusters {
    /// The entries of the current plan.
    pub(super) entries: Arc<[AlertmanagerEntry]>,
    pub(crate) statuses: BTreeMap<EntryKey, EntryStatus>,
    /// For each entry, the index of the first one in its cluster.
    firsts: Vec<usize>,
    paging: Paging,
}

impl Clusters {
    /// Follows the entries of a new plan. Returns the new key of each old entry that still exists.
    pub(super) fn set_plan(&mut self, plan: &Plan) -> BTreeMap<EntryKey, EntryKey> {
        let renamed = successors(&self.entries, &plan.entries);
        let statuses =
            std::mem::take(&mut self.statuses).into_iter().filter_map(|(key, status)| {
                let replicas = status.replicas.iter().filter_map(|key| renamed.get(key)).copied();
                Some((*renamed.get(&key)?, EntryStatus { replicas: replicas.collect(), ..status }))
            });

        self.entries = Arc::clone(&plan.entries);
        let flags = paging_flags(plan.options()).ok().flatten().unwrap_or_default();
        self.paging = Paging::new(flags, &[], &Copies::default());
        self.update(statuses.collect());
        renamed
    }

    /// Replaces the statuses of some entries.
    pub(super) fn update(&mut self, statuses: BTreeMap<EntryKey, EntryStatus>) {
        self.statuses.extend(statuses);

        let mut copies = Copies::default();
        self.firsts = (0..self.entries.len()).collect();
        for (index, entry) in self.entries.iter().enumerate() {
            let status = self.statuses.get(&entry.owner).cloned().unwrap_or_default();
            for (other, replica) in self.entries.iter().enumerate() {
                if replica.owner == entry.owner || status.replicas.contains(&replica.owner) {
                    let pair = [self.firsts[index], self.firsts[other]];
                    let joined = self.firsts.iter_mut().filter(|first| pair.contains(first));
                    joined.for_each(|first| *first = pair[0].min(pair[1]));
                }
            }
            copies.entries.insert(entry.set, (entry.key, status.routes));
        }
        self.paging = Paging::new(self.paging.flags().clone(), &self.entries, &copies);
    }

    /// Returns true if a silence that the `owners` have listed applies at the entry with this index.
    /// If its owner is unknown, that is certain only if there is no other cluster.
    pub(super) fn share(&self, owners: &BTreeSet<EntryKey>, index: usize) -> bool {
        let mut all = self.entries.iter().zip(&self.firsts);
        if owners.is_empty() {
            return all.all(|(_, first)| *first == 0);
        }
        all.any(|(entry, first)| *first == self.firsts[index] && owners.contains(&entry.owner))
    }

    /// These entries, and the others of their clusters.
    pub(crate) fn with_replicas(&self, keys: &BTreeSet<EntryKey>) -> BTreeSet<EntryKey> {
        let sharing = self.entries.iter().enumerate().filter(|(index, _)| self.share(keys, *index));
        sharing.map(|(_, entry)| entry.owner).collect()
    }

    /// Returns false only if the entry's routes are known, and lead the alert to no pager.
    pub(super) fn may_page(&self, index: usize, received: &LabelSet) -> bool {
        self.paging.entries().get(index).is_none_or(|it| self.paging.may_page_at(it, received))
    }
}

/// Pairs each old entry with the new one that it has become. Editing an entry changes its hash, and
/// must not unmute its alerts until the next poll.
fn successors(
    old: &[AlertmanagerEntry],
    new: &[AlertmanagerEntry],
) -> BTreeMap<EntryKey, EntryKey> {
    let likenesses: [fn(&AlertmanagerEntry, &AlertmanagerEntry) -> bool; 3] =
        [|old, new| old.set == new.set, |old, new| old.key == new.key, |_, _| true];
    let (mut pairs, mut unpaired) = (BTreeMap::new(), Vec::from_iter(new));
    for is_alike in likenesses {
        for entry in old {
            if !pairs.contains_key(&entry.owner)
                && let Some(index) = unpaired.iter().position(|new| is_alike(entry, new))
            {
                pairs.insert(entry.owner, unpaired.remove(index).owner);
            }
        }
    }
    pairs
}
