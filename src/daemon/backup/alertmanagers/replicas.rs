//! Combines what the polls of single Alertmanagers have found into facts about their entries: which
//! copies an entry has lost, which entries are one cluster, and what their routes are.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use smol_str::SmolStr;

use crate::engine::{EntryKey, EntryStatus, Plan};
use crate::model::{GettableSilence, ReportedStatus, Timestamp};
use crate::remote::alertmanager::status::{PlanCache, Status};
use crate::remote::prometheus::Identity;

/// What is known of one discovered Alertmanager.
#[derive(Debug, Clone, Default)]
pub(super) struct Replica {
    /// Whether its last poll succeeded.
    pub(super) is_readable: bool,
    /// The `updatedAt` of each silence in its last listing, however old that is.
    pub(super) listed: Arc<HashMap<SmolStr, Timestamp>>,
    /// The silences in that listing that tocsin's copies override, each with the copy's `updatedAt`.
    /// Empty unless it is readable.
    pub(super) overridden: Arc<[(GettableSilence, Timestamp)]>,
    /// The copies that its listings have lacked for a while. Empty unless it is readable.
    pub(super) lacks: HashSet<SmolStr>,
    pub(super) status: Option<Arc<ReplicaStatus>>,
}

#[derive(Debug)]
pub(super) struct ReplicaStatus {
    /// The peers of its cluster, including itself.
    peers: BTreeSet<String>,
    /// `None` if its configuration is not understood.
    plan: Option<Arc<Plan>>,
}

impl ReplicaStatus {
    /// This compiles a configuration, which can be slow.
    pub(super) fn parse(body: &[u8]) -> Self {
        Self {
            peers: ReportedStatus::decode(body).map(|it| Identity::peers(&it)).unwrap_or_default(),
            plan: Status::parse(body, &mut PlanCache::default()).ok().map(|status| status.plan),
        }
    }
}

/// The discovered Alertmanagers of each entry.
#[derive(Debug, Default)]
pub(super) struct Replicas<'a>(pub(super) BTreeMap<EntryKey, Vec<&'a Replica>>);

impl Replicas<'_> {
    /// The copies that any Alertmanager lacks.
    pub(super) fn lacking(&self) -> BTreeSet<&SmolStr> {
        self.0.values().flatten().flat_map(|replica| &replica.lacks).collect()
    }

    /// Those of a copy's `owners` that may still have it, or `None` if the copy has ended.
    ///
    /// An entry has lost it once one replica responds without it, and none had it when it was last
    /// read. A replica that was never read keeps nothing alive: it may have been dead for a year.
    pub(super) fn keeping(
        &self,
        id: &str,
        owners: &BTreeSet<EntryKey>,
    ) -> Option<BTreeSet<EntryKey>> {
        let has_it = |replica: &&Replica| replica.listed.contains_key(id);
        let has_lost = |all: &Vec<&Replica>| {
            all.iter().any(|replica| replica.lacks.contains(id)) && !all.iter().any(has_it)
        };
        let keeping = owners.iter().filter(|entry| !self.0.get(entry).is_some_and(has_lost));
        let keeping: BTreeSet<EntryKey> = keeping.copied().collect();
        (!keeping.is_empty() || self.0.values().flatten().any(has_it)).then_some(keeping)
    }

    /// The statuses that differ from the `known` ones. What cannot be read stays as it was: a cluster
    /// forgets a dead peer, and an Alertmanager has a new name after each restart.
    pub(super) fn changed_statuses(
        &self,
        known: &BTreeMap<EntryKey, EntryStatus>,
    ) -> BTreeMap<EntryKey, EntryStatus> {
        let read: BTreeMap<EntryKey, Vec<&ReplicaStatus>> = (self.0.iter())
            .map(|(entry, replicas)| {
                let readable = replicas.iter().filter(|replica| replica.is_readable);
                (*entry, Vec::from_iter(readable.filter_map(|replica| replica.status.as_deref())))
            })
            .filter(|(_, statuses)| !statuses.is_empty())
            .collect();

        let mut changed = BTreeMap::new();
        for (entry, ours) in &read {
            let mut status = known.get(entry).cloned().unwrap_or_default();
            status.set_routes(ours.iter().map(|it| it.plan.as_ref()));
            for (other, theirs) in read.iter().filter(|(other, _)| *other != entry) {
                let gossips = |it: &&ReplicaStatus| {
                    theirs.iter().any(|other| !it.peers.is_disjoint(&other.peers))
                };
                if ours.iter().any(gossips) {
                    status.replicas.insert(*other);
                } else {
                    status.replicas.remove(other);
                }
            }
            if known.get(entry) != Some(&status) {
                changed.insert(*entry, status);
            }
        }
        changed
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn key(number: u8) -> EntryKey {
        serde_json::from_value(vec![number; 16].into()).unwrap()
    }

    fn replica(is_readable: bool, has_it: bool, peers: &[&str]) -> Replica {
        let id = |is_in: bool| is_in.then(|| SmolStr::new("id"));
        let peers = peers.iter().filter_map(|peer| peer.split_once('@'));
        let peers = peers.map(|(name, address)| json!({ "name": name, "address": address }));
        let status = json!({ "cluster": { "peers": Vec::from_iter(peers) } }).to_string();
        Replica {
            is_readable,
            listed: Arc::new(HashMap::from_iter(id(has_it).map(|id| (id, Timestamp::ZERO)))),
            overridden: Arc::default(),
            lacks: HashSet::from_iter(id(is_readable && !has_it)),
            status: Some(Arc::new(ReplicaStatus::parse(status.as_bytes()))),
        }
    }

    #[test]
    fn only_an_unreadable_replica_that_had_a_copy_keeps_it_from_ending() {
        let (lacks, had_it) = (replica(true, false, &[]), replica(false, true, &[]));
        let (has_it, never_read) = (replica(true, true, &[]), Replica::default());
        for (first, second, owners, keeping) in [
            (vec![&lacks, &had_it], vec![], vec![1], Some(vec![1])),
            (vec![&lacks, &has_it], vec![], vec![1], Some(vec![1])),
            (vec![&lacks, &never_read], vec![], vec![1], None),
            (vec![&lacks], vec![&never_read], vec![1], None),
            (vec![&lacks], vec![&never_read], vec![2], Some(vec![2])),
            (vec![&lacks], vec![&has_it], vec![1, 2], Some(vec![2])),
            (vec![&lacks], vec![&never_read], vec![], None),
        ] {
            let keys = |numbers: Vec<u8>| BTreeSet::from_iter(numbers.into_iter().map(key));
            let replicas = Replicas([(key(1), first), (key(2), second)].into());
            assert_eq!(replicas.keeping("id", &keys(owners)), keeping.map(keys), "{replicas:?}");
        }
    }

    #[test]
    fn two_entries_stay_one_cluster_until_both_report_otherwise() {
        let mut known = BTreeMap::new();
        for (first, second, is_cluster) in [
            (replica(true, true, &["a@1", "b@2"]), replica(true, true, &["a@1", "b@2"]), true),
            (replica(true, true, &["restarted@1"]), replica(false, true, &["a@1", "b@2"]), true),
            (replica(true, true, &["restarted@1"]), replica(true, true, &["alone@2"]), false),
            // Two installations of one chart name their pods alike.
            (replica(true, true, &["main-0@1"]), replica(true, true, &["main-0@2"]), false),
        ] {
            let replicas = Replicas([(key(1), vec![&first]), (key(2), vec![&second])].into());
            let changed = replicas.changed_statuses(&known);
            known.extend(changed);
            assert_eq!(known[&key(1)].replicas.contains(&key(2)), is_cluster);
            assert_eq!(replicas.changed_statuses(&known), BTreeMap::new());
        }
    }
}
