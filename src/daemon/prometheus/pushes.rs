//! When each rule engine last pushed.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use crate::model::{Alert, Timestamp};

const MAX_RULE_ENGINES: usize = 100;

/// The pushes since startup, by the origin of their `generatorURL`, which may be empty.
#[derive(Debug, Default)]
pub(crate) struct Pushes(Mutex<BTreeMap<String, Timestamp>>);

impl Pushes {
    /// A push comes from one rule engine, so one of its alerts is enough.
    pub(crate) fn record(&self, alert: &Alert) {
        let name = alert.sender().unwrap_or_default();
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = all.get_mut(name) {
            *last = alert.updated_at;
            return;
        }
        if all.len() >= MAX_RULE_ENGINES {
            let oldest = all.values().min().copied();
            all.retain(|_, at| Some(*at) != oldest);
        }
        all.insert(name.to_owned(), alert.updated_at);
    }

    /// The latest push among the rule engines whose name ends with `suffix`.
    pub(crate) fn latest(&self, suffix: &str) -> Option<(String, Timestamp)> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let matching = all.iter().filter(|(name, _)| name.ends_with(suffix));
        matching.max_by_key(|(_, at)| **at).map(|(name, at)| (name.clone(), *at))
    }
}
