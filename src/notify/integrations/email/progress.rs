//! Remembers who already has an email that the server deferred for others, so that retries go only
//! to those.
//!
//! This is kept only in memory. So a restart, a reload or a peer can send the others a duplicate.

use std::collections::{HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::notify::attempt::Attempt;

/// A notification is not repeated until it is delivered. So while one recipient stays deferred, the
/// others get their reminder when this time has passed.
const LIFETIME: Duration = Duration::from_hours(1);

/// The partly sent emails of one integration, by the hash of their group key.
#[derive(Debug, Default)]
pub(super) struct Progress(Mutex<HashMap<String, PartlySent>>);

#[derive(Debug)]
struct PartlySent {
    /// See [`Attempt::state_hash`].
    state: String,
    since: Instant,
    /// The recipients that the server accepted or permanently rejected.
    finished: HashSet<String>,
}

impl Progress {
    /// Removes the recipients that are finished with this notification. Returns true if there are
    /// any.
    pub(super) fn skip_finished(&self, attempt: &Attempt, to: &mut Vec<String>) -> bool {
        let (mut groups, group) = (self.groups(), attempt.key_hash());
        let Some(sent) = groups.get(&group) else { return false };
        if sent.since.elapsed() > LIFETIME || sent.state != attempt.state_hash() {
            groups.remove(&group);
            return false;
        }
        to.retain(|address| !sent.finished.contains(address));
        true
    }

    /// Records recipients that need no retry, while others do.
    pub(super) fn add_finished(&self, attempt: &Attempt, finished: Vec<String>) {
        let mut groups = self.groups();
        if groups.len() == groups.capacity() {
            groups.retain(|_, sent| sent.since.elapsed() <= LIFETIME);
        }
        let sent = groups.entry(attempt.key_hash()).or_insert_with(|| PartlySent {
            state: attempt.state_hash(),
            since: Instant::now(),
            finished: HashSet::new(),
        });
        sent.finished.extend(finished);
    }

    /// Forgets a notification that needs no more retries.
    pub(super) fn complete(&self, attempt: &Attempt) {
        self.groups().remove(&attempt.key_hash());
    }

    fn groups(&self) -> MutexGuard<'_, HashMap<String, PartlySent>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
