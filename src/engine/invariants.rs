//! The accounting invariants, which debug builds check after every input: each accepted change is
//! pending or has exactly one outcome.
//!
//! A *change* is an alert that starts to fire or resolves. Its outcome is counted once for each
//! Alertmanager and integration, for example as delivered or muted. A change that vanished from
//! those counts would be a page that is lost unnoticed.

use super::engine::Engine;

/// Recounting a larger store after every input would make the tests of storms quadratic.
const MAX_RECOUNTED_ALERTS: usize = 64;

impl Engine {
    pub(super) fn debug_assert_invariants(&self) {
        if !cfg!(debug_assertions) {
            return;
        }
        let is_small = self.alerts.len() <= MAX_RECOUNTED_ALERTS;
        for state in self.ledger.destinations() {
            let url = &state.destination.url;
            let balance = &state.balance;
            assert!(balance.is_balanced(), "{url}: {balance:?}");
            assert!(!is_small || balance.pending == state.count_pending(), "{url}: {balance:?}");
        }
        let balance = &self.delivery.balance;
        assert!(balance.is_balanced(), "local delivery: {balance:?}");
        assert!(
            !is_small || balance.pending == self.delivery.count_pending(),
            "local delivery: {balance:?}"
        );
    }
}
