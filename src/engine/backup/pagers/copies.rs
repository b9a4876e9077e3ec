//! tocsin's copies of the Alertmanagers' configurations, as last read. They have no addresses or
//! secrets.
//!
//! tocsin needs Alertmanager's routes most when Alertmanager is down. The copies are stored, so
//! that a tocsin that restarts during an outage still knows which alerts page.
//!
//! An *entry* is one item of `alerting.alertmanagers`, with the Alertmanagers that it discovers. A
//! *plan* is a compiled configuration.
//!
//! Records and snapshots store these types, so the order of their fields is part of the journal
//! format.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::engine::routing::alertmanager_entry::{AlertmanagerEntry, EntryKey};
use crate::engine::routing::plan::Plan;

/// The configuration of one entry of `alertmanagers`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "StoredCopy", into = "StoredCopy")]
pub(crate) struct ConfigCopy {
    /// The last configurations that were understood. They differ during a rollout.
    pub(crate) plans: Vec<Arc<Plan>>,
    /// False if no configuration was read, or if the latest one was not understood.
    pub(crate) is_current: bool,
}

#[derive(Serialize, Deserialize)]
struct StoredCopy {
    /// The definitions as JSON.
    plans: Vec<String>,
    is_current: bool,
}

impl From<ConfigCopy> for StoredCopy {
    fn from(copy: ConfigCopy) -> Self {
        let plans = copy.plans.iter().map(|plan| String::from_utf8_lossy(&plan.encode()).into());
        Self { plans: plans.collect(), is_current: copy.is_current }
    }
}

/// A definition that this version cannot compile counts as not understood.
impl From<StoredCopy> for ConfigCopy {
    fn from(stored: StoredCopy) -> Self {
        let compile = |json: &String| Plan::new(Plan::decode(json.as_bytes()).ok()?).ok();
        let plans: Vec<_> = stored.plans.iter().filter_map(compile).map(Arc::new).collect();
        Self { is_current: stored.is_current && plans.len() == stored.plans.len(), plans }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Copies {
    /// By the entry's `ConfigHash`.
    pub(crate) entries: BTreeMap<[u8; 16], (EntryKey, ConfigCopy)>,
    /// The regex of `--delivery.pagers`, once it has matched an integration.
    pub(in crate::engine) matched: Option<String>,
}

impl Copies {
    /// The copy for one of the `configured` entries. An entry whose targets or credentials were
    /// edited has a new hash, and takes over the copy of a removed entry with the same relabeling.
    pub(crate) fn of(
        &self,
        entry: &AlertmanagerEntry,
        configured: &[AlertmanagerEntry],
    ) -> ConfigCopy {
        if let Some((_, copy)) = self.entries.get(&entry.set) {
            return copy.clone();
        }
        for (set, (key, copy)) in &self.entries {
            if *key == entry.key && configured.iter().all(|other| other.set != *set) {
                return copy.clone();
            }
        }
        ConfigCopy::default()
    }
}
