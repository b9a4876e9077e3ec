//! The alerts that are known to be in the `changes` table.

use crate::model::HashedMap;

/// A set of label hashes. It is too large for the CPU cache, so insertions are applied in bulk,
/// which lets their cache misses overlap.
#[derive(Default)]
pub(super) struct KnownAlerts {
    set: HashedMap<()>,
    inserted: Vec<u64>,
}

impl KnownAlerts {
    pub(super) fn insert(&mut self, alert: u64) {
        self.inserted.push(alert);
    }

    pub(super) fn contains(&mut self, alert: u64) -> bool {
        self.updated().contains_key(&alert)
    }

    /// Forgets all alerts if there are more than `max`.
    pub(super) fn clear_above(&mut self, max: usize) {
        if self.updated().len() > max {
            self.clear();
        }
    }

    pub(super) fn clear(&mut self) {
        self.set.clear();
        self.inserted.clear();
    }

    fn updated(&mut self) -> &HashedMap<()> {
        for alert in self.inserted.drain(..) {
            self.set.insert(alert, ());
        }
        &self.set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_insertion_counts_at_once() {
        let mut known = KnownAlerts::default();
        known.insert(1);
        known.clear();
        known.insert(2);
        assert_eq!([1, 2].map(|alert| known.contains(alert)), [false, true]);
        known.insert(2);
        known.clear_above(1);
        assert!(known.contains(2));
        known.insert(3);
        known.clear_above(1);
        assert_eq!([2, 3].map(|alert| known.contains(alert)), [false, false]);
    }
}
