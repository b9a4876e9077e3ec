//! The current discovery errors, for `tocsin queues` and `/-/ready?verbose`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

/// The limit on listed errors. One Consul outage fails the query of every service.
const MAX_LISTED: usize = 20;

/// The errors of all providers. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Failures(Arc<Mutex<BTreeMap<u64, Failure>>>);

/// Why a source yields no targets, or no new ones.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Failure {
    /// What is queried, such as `kubernetes pod` or `file targets.json`.
    pub source: String,
    pub error: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.source, self.error)
    }
}

/// Keeps an error listed until it is dropped, so a provider that a reload stops leaves none behind.
#[derive(Debug)]
#[must_use]
pub(super) struct Listed {
    failures: Failures,
    id: u64,
}

impl Failures {
    /// The distinct errors, sorted by source.
    #[must_use]
    pub fn current(&self) -> Vec<Failure> {
        let all = self.lock();
        all.values().collect::<BTreeSet<_>>().into_iter().take(MAX_LISTED).cloned().collect()
    }

    pub(super) fn list(&self, source: &str, error: &str) -> Listed {
        let mut all = self.lock();
        let id = all.last_key_value().map_or(0, |(last, _)| last + 1);
        all.insert(id, Failure { source: source.to_owned(), error: error.to_owned() });
        Listed { failures: self.clone(), id }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Failure>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.failures.lock().remove(&self.id);
    }
}
