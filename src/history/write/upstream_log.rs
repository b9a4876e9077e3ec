//! Tells which alerts of an Alertmanager's notification are new. Its log has only the latest entry
//! of each group and integration, so the previous one is remembered here.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use crate::model::{Fingerprint, IntegrationId, Timestamp, UpstreamNotification};

/// Everything is forgotten when this many entries and alerts are remembered.
const MAX_ITEMS: usize = 100_000;

#[derive(Default)]
pub(super) struct UpstreamLog {
    /// The time and the firing alerts of the latest entry, by group key and integration.
    latest: HashMap<(Arc<str>, IntegrationId), (Timestamp, HashSet<Fingerprint>)>,
    items: usize,
}

impl UpstreamLog {
    /// Returns the firing alerts that the previous entry did not list, or `None` if that is unknown.
    pub(super) fn advance(&mut self, entry: &UpstreamNotification) -> Option<Vec<Fingerprint>> {
        if self.items > MAX_ITEMS {
            *self = Self::default();
        }
        let key = (Arc::clone(&entry.group_key), entry.integration.clone());
        let (at, known) = self.latest.entry(key).or_insert_with(|| {
            self.items += 1;
            (entry.at, HashSet::new())
        });
        if entry.at < *at {
            return None;
        }
        self.items -= known.len();
        let previous = (entry.at > *at).then(|| std::mem::take(known));
        // An entry is reported in parts if some of its alerts reach tocsin later.
        let firing = entry.firing.iter().map(|alert| alert.fingerprint());
        known.extend(firing);
        *at = entry.at;
        self.items += known.len();
        previous.map(|previous| known.difference(&previous).copied().collect())
    }
}
