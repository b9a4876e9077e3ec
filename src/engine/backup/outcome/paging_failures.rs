//! Finds the firing alerts for which paging does not work at present. `tocsin check` reports them.
//!
//! A page that is merely late is no failure, because Alertmanager may be waiting for
//! `group_interval`. Paging has failed for an alert if it needs the backup, which tocsin pages when
//! Alertmanager does not, if its page is certainly lost, or if its pager is failing. A *pager* is
//! an integration that wakes a person. Without a backup, it is enough that a pager of the local
//! routes has the alert.

use std::sync::Arc;

use crate::engine::engine::Engine;
use crate::engine::store::alerts::Origin;
use crate::engine::store::ends::Audience;
use crate::model::{
    Alert, AlertId, FiringFacts, PageEvidence, PageLoss, PageReason, PageRoute, PageStage,
    PagerFacts, Timestamp,
};

impl Engine {
    /// The alerts for which paging has failed, each with its facts: what is recorded of its routes
    /// and deliveries. Without `--delivery.confirm`, they cover only the backup.
    #[must_use]
    pub fn paging_failures(&self, now: Timestamp) -> Vec<(Arc<Alert>, Arc<FiringFacts>)> {
        let mut paging_failures = Vec::new();
        for stored in self.alerts.iter() {
            if stored.origin != Origin::Backup
                && self.delivery.grace.is_firing(stored, now)
                && let Some(facts) = self.facts_of_failure(stored.id, now)
                && (self.has_backup() || !self.has_reached_local_pager(stored.id))
            {
                paging_failures.push((stored.state(Audience::Routes), facts));
            }
        }
        paging_failures
    }

    fn facts_of_failure(&self, id: AlertId, now: Timestamp) -> Option<Arc<FiringFacts>> {
        let needs_backup = self.delivery.needs.as_ref().is_some_and(|needs| needs.needs_backup(id));
        match self.backup.facts(id) {
            Some(facts) if needs_backup || is_paging_failure(facts) => Some(Arc::clone(facts)),
            None if needs_backup => {
                let backup = self.backup_while_needed(now, id, &FiringFacts::default());
                Some(Arc::new(FiringFacts { backup, ..FiringFacts::default() }))
            }
            _ => None,
        }
    }
}

fn is_paging_failure(facts: &FiringFacts) -> bool {
    match (facts.judge().reason, &facts.route) {
        (PageReason::Failing { .. }, PageRoute::Pagers) => facts.pagers.iter().any(is_failing),
        _ => facts.loss() == Some(PageLoss::Certain),
    }
}

fn is_failing(page: &PagerFacts) -> bool {
    match page.stage {
        // A request that has succeeded since may have been the page.
        PageStage::Failing { deadline: None } => page.evidence != PageEvidence::Mixed,
        PageStage::Failing { .. } | PageStage::Overdue { .. } => true,
        _ => false,
    }
}
