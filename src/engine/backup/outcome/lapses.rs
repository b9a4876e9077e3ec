//! Finds the *lapses*: the firing alerts for which paging does not work at present. `tocsin check`
//! reports them.
//!
//! A page that is merely late is no lapse, because Alertmanager may be waiting for
//! `group_interval`. An alert is one if it needs the backup, if its page is certainly lost, or if
//! its pager is failing, unless a local pager has it and there is no backup.

use std::sync::Arc;

use crate::engine::engine::Engine;
use crate::engine::store::alerts::Origin;
use crate::engine::store::ends::Audience;
use crate::model::{
    Alert, AlertId, FiringFacts, PageEvidence, PageLoss, PageReason, PageRoute, PageStage,
    PagerFacts, Timestamp,
};

impl Engine {
    /// Each lapse, with its facts. Without `--delivery.confirm`, those show only the backup's side.
    #[must_use]
    pub fn lapses(&self, now: Timestamp) -> Vec<(Arc<Alert>, Arc<FiringFacts>)> {
        let mut lapses = Vec::new();
        for stored in self.alerts.iter() {
            if stored.origin != Origin::Backup
                && self.delivery.grace.is_firing(stored, now)
                && let Some(facts) = self.facts_of_lapse(stored.id, now)
                && (self.has_backup() || !self.has_reached_local_pager(stored.id))
            {
                lapses.push((stored.state(Audience::Routes), facts));
            }
        }
        lapses
    }

    fn facts_of_lapse(&self, id: AlertId, now: Timestamp) -> Option<Arc<FiringFacts>> {
        let needs_backup = self.delivery.needs.as_ref().is_some_and(|needs| needs.needs_backup(id));
        match self.backup.facts(id) {
            Some(facts) if needs_backup || is_lapse(facts) => Some(Arc::clone(facts)),
            None if needs_backup => {
                let backup = self.backup_while_needed(now, id, &FiringFacts::default());
                Some(Arc::new(FiringFacts { backup, ..FiringFacts::default() }))
            }
            _ => None,
        }
    }
}

fn is_lapse(facts: &FiringFacts) -> bool {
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
