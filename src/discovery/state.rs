use std::collections::{BTreeMap, BTreeSet};

use super::target_group::TargetGroup;
use crate::config::{ConfigHash, SdConfig};

/// The discovery sections of one config entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiscoverySet {
    /// The key in [`TargetSets`]. Sets with the same ID are merged.
    pub id: String,
    /// The `config` label of the metrics, such as `config-0`.
    pub config: String,
    /// May be empty. The set is then published without targets.
    pub service_discovery: Vec<SdConfig>,
}

/// The target groups of all sets, by set ID. A set without targets has an empty list.
pub type TargetSets = BTreeMap<String, Vec<TargetGroup>>;

/// The groups of each provider, and the providers of each set. Pure: no I/O and no clock.
#[derive(Debug, Default)]
pub(super) struct State {
    sets: Vec<(DiscoverySet, Vec<ConfigHash>)>,
    groups: BTreeMap<ConfigHash, Groups>,
}

/// A provider's groups by source. The key `(length, source)` sorts `x:10` after `x:9`.
type Groups = BTreeMap<(usize, String), TargetGroup>;

/// The effects of a new config.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Changes {
    /// Providers to start.
    pub(super) started: Vec<ConfigHash>,
    /// Providers that no set uses any more.
    pub(super) stopped: Vec<ConfigHash>,
    /// `config` labels whose series must be removed.
    pub(super) forgotten: Vec<String>,
}

impl State {
    /// Applies a new config. Providers that remain keep their groups.
    pub(super) fn apply(&mut self, sets: &[DiscoverySet]) -> Changes {
        let labels = |sets: &[(DiscoverySet, Vec<ConfigHash>)]| -> BTreeSet<String> {
            sets.iter().map(|(set, _)| set.config.clone()).collect()
        };
        let before = labels(&self.sets);
        self.sets = sets.iter().map(|set| (set.clone(), providers(set))).collect();
        let wanted: BTreeSet<ConfigHash> =
            self.sets.iter().flat_map(|(_, hashes)| hashes).copied().collect();
        let started: Vec<_> =
            wanted.iter().filter(|hash| !self.groups.contains_key(hash)).copied().collect();
        let stopped: Vec<_> =
            self.groups.keys().filter(|hash| !wanted.contains(hash)).copied().collect();
        for hash in &stopped {
            self.groups.remove(hash);
        }
        for hash in &started {
            self.groups.insert(*hash, Groups::new());
        }
        let forgotten = before.difference(&labels(&self.sets)).cloned().collect();
        Changes { started, stopped, forgotten }
    }

    /// Stores a provider's groups. A group without targets deletes its source. Updates from a
    /// stopped provider are ignored.
    pub(super) fn update(&mut self, provider: ConfigHash, groups: Vec<TargetGroup>) {
        let Some(known) = self.groups.get_mut(&provider) else { return };
        for group in groups {
            let key = (group.source.len(), group.source.clone());
            if group.targets.is_empty() {
                known.remove(&key);
            } else {
                known.insert(key, group);
            }
        }
    }

    /// Returns the groups of every set.
    pub(super) fn all(&self) -> TargetSets {
        let mut all = TargetSets::new();
        for (set, hashes) in &self.sets {
            let known =
                hashes.iter().filter_map(|hash| self.groups.get(hash)).flat_map(BTreeMap::values);
            // Sets with the same ID have the same sections.
            all.entry(set.id.clone()).or_insert_with(|| known.cloned().collect());
        }
        all
    }

    /// The number of targets in each set, by `config` label.
    pub(super) fn counts(&self) -> Vec<(&str, usize)> {
        let count = |hashes: &[ConfigHash]| {
            let known =
                hashes.iter().filter_map(|hash| self.groups.get(hash)).flat_map(BTreeMap::values);
            known.map(|group| group.targets.len()).sum()
        };
        self.sets.iter().map(|(set, hashes)| (set.config.as_str(), count(hashes))).collect()
    }
}

/// The distinct hashes of a set's sections, in order.
fn providers(set: &DiscoverySet) -> Vec<ConfigHash> {
    let mut hashes = Vec::new();
    for section in &set.service_discovery {
        let hash = ConfigHash::of(section);
        if !hashes.contains(&hash) {
            hashes.push(hash);
        }
    }
    hashes
}
