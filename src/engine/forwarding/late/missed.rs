//! Recognizes a firing that tocsin first learns of from its resolve.
//!
//! Suppose that a rule's alert fires and ends while tocsin is down, or rejects its sender's
//! password. The rule engine resends the resolve for 15m, with both times. If the rule engine
//! reaches Alertmanager only through tocsin, its *only path*, no one has been paged. So tocsin
//! sends the alert as firing, although it has ended, and then resolves it.
//!
//! That must not happen for a firing that had another path. Otherwise switching Prometheus over to
//! tocsin would page again for its last 15m. A script's resolve does not prove that anything fired, so
//! it counts only for a firing in tocsin's last downtime.

use crate::engine::engine::Engine;
use crate::engine::store::alerts::{Origin, PutResult, StoredAlert};
use crate::model::{Alert, Change, Timestamp};

impl Engine {
    /// Returns true if this push is the first sign of a firing that no Alertmanager has had.
    pub(in crate::engine) fn is_missed_firing(
        &self,
        stored: &StoredAlert,
        put: &PutResult,
    ) -> bool {
        let Alert { starts_at, ends_at, .. } = *stored.alert;
        let is_first_sign = stored.phase == Change::Resolved
            && stored.is_only_path
            && starts_at < ends_at
            && put.previous.as_ref().is_none_or(|known| known.ends_at <= starts_at);
        if !is_first_sign || self.due_since(stored).is_none() {
            return false;
        }

        match self.ledger.only_paths.of(&stored.alert) {
            Some(path) if stored.origin == Origin::RuleEngine => {
                let since =
                    self.ledger.tracks_since.map_or(Timestamp::MAX, |it| it.max(path.since));
                path.evicted_start < starts_at
                    && (since <= starts_at || self.began_in_downtime(stored))
            }
            _ => self.began_in_downtime(stored),
        }
    }
}
