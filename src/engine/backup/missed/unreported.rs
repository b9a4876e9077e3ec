//! Without a backup, nothing replaces a failing pager. So `tocsin check` reports the pages that it has lost.

use super::queue::Unreported;
use crate::engine::backup::outcome::open::FiringKey;
use crate::engine::engine::Engine;
use crate::model::{FiringFacts, Obstacle};

impl Engine {
    /// The ended firings that a failing pager has missed, and that no local route has delivered.
    /// Of those whose outcome is final, it has only each pager's last.
    pub(crate) fn unreported_misses(&self) -> Vec<Unreported> {
        let missed = &self.backup.missed;
        let open = missed.candidates.iter().filter_map(|key| {
            Some(self.misses_of(*key, &self.backup.outcomes.as_ref()?.all.get(key)?.facts))
        });
        missed.unreported.values().cloned().chain(open.flatten()).collect()
    }

    /// Keeps the misses of a candidate whose outcome is final.
    pub(super) fn keep_unreported(&mut self, key: FiringKey, facts: &FiringFacts) {
        let misses = self.misses_of(key, facts).into_iter();
        self.backup.missed.unreported.extend(misses.map(|miss| (miss.pager.clone(), miss)));
    }

    fn misses_of(&self, key: FiringKey, facts: &FiringFacts) -> Vec<Unreported> {
        let firing = self.backup.outcomes.as_ref().and_then(|open| open.all.get(&key));
        let ended_at = firing.and_then(|it| it.span.ended_at).filter(|_| !self.has_backup());
        let (Some(ended_at), Some(stored)) = (ended_at, self.alerts.get_by_id(key.alert())) else {
            return Vec::new();
        };

        // An outage fails the check by itself, and says nothing about the pager.
        let failed = facts.pagers.iter().filter(|it| it.obstacle == Some(Obstacle::FailedRequests));
        let failed = failed.filter_map(|page| page.pager.integration());
        let pagers = failed.filter(|pager| facts.missed_at().any(|it| it == *pager)).cloned();
        let labels = &stored.alert.labels;
        pagers.map(|pager| Unreported { pager, labels: labels.clone(), ended_at }).collect()
    }
}
