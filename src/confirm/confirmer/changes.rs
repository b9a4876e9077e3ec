//! Turns the conclusions of a round of reads into inputs for the engine.
//!
//! The engine journals each input. If every round sent its whole state, 10,000 firing alerts would
//! be written again each minute. So this compares the conclusions with what the engine had stored
//! when the round began, and sends only the differences.
//!
//! A firing can end during the round. So each change names its firing by a sequence number, and the
//! engine drops a change for one that has ended.

use std::sync::Arc;

use super::Confirmer;
use crate::confirm::last_seen;
use crate::confirm::pagers::PagerRouting;
use crate::engine::DeliveryInput;
use crate::engine::backup::failing_pagers::FailingPagers;
use crate::engine::backup::forwarded::StoredReads;
use crate::engine::backup::need::overdue::{NewOverdue, OverdueChanges};
use crate::engine::backup::need::stored_evidence::{AtPagersChange, EvidenceChanges};
use crate::engine::backup::outcome::open::FactChanges;

impl Confirmer {
    /// The inputs, in the order in which the engine must handle them. The overdue alerts come last,
    /// because they page the backup, and that page takes its reason from the other inputs.
    pub(super) fn changes(&self, facts: Option<FactChanges>) -> Vec<DeliveryInput> {
        let inputs = [
            facts.map(DeliveryInput::Facts),
            self.failing_changes().map(DeliveryInput::FailingPagers),
            self.evidence_changes().map(Box::new).map(DeliveryInput::Evidence),
            self.overdue_changes().map(DeliveryInput::Overdue),
        ];
        inputs.into_iter().flatten().collect()
    }

    /// The alerts that have become overdue or ceased to be. `None` if there are none.
    fn overdue_changes(&self) -> Option<OverdueChanges> {
        let mut changes = OverdueChanges::default();
        for (&set, entry) in &self.entries {
            for (&id, firing) in &entry.alerts {
                let Some(sequence) = firing.forwarded.firing else { continue };
                // While its receivers are unknown, as after a restart, an overdue alert stays so.
                let Some(is_overdue) = firing.is_overdue() else { continue };

                let was_overdue = firing.forwarded.is_overdue;
                if is_overdue && !was_overdue {
                    changes.added.push(NewOverdue { id, entry: set, firing: sequence.0 });
                } else if was_overdue && !is_overdue {
                    changes.removed.push((id, set));
                }
            }
        }

        // An entry that has left the config would never confirm its alerts.
        for &(id, set) in &self.overdue {
            if !self.entries.contains_key(&set) {
                changes.removed.push((id, set));
            }
        }
        changes.into_option()
    }

    /// What else the engine needs in an outage or after a restart. `None` if it has all of that.
    fn evidence_changes(&self) -> Option<EvidenceChanges> {
        let StoredReads { copies, stale_guard } = self.stored.as_ref()?;
        let firings = self.entries.values().flat_map(|entry| entry.alerts.values());
        let pagers = PagerRouting {
            paging: &self.paging,
            entries: &self.routings,
            has_backup: self.stored.is_some(),
        };

        let mut changes = EvidenceChanges {
            copies: (*copies != self.configs.copies).then(|| self.configs.copies.clone()),
            last_seen: last_seen::changes(firings.map(Box::as_ref), pagers),
            at_pagers: self.changes_at_pagers(pagers),
            ..EvidenceChanges::default()
        };
        changes.compare_stale_guard(stale_guard, &self.stale_guard);
        if changes == EvidenceChanges::default() { None } else { Some(changes) }
    }

    fn changes_at_pagers(&self, pagers: PagerRouting<'_>) -> Vec<AtPagersChange> {
        let mut changes: Vec<AtPagersChange> = Vec::new();
        for (&set, entry) in &self.entries {
            for (&id, firing) in &entry.alerts {
                let Some(sequence) = firing.forwarded.firing else { continue };
                let Some(at_pagers) = firing.to_store(pagers) else { continue };
                if *at_pagers == *firing.forwarded.at_pagers {
                    continue;
                }

                // The alerts of a storm share one value.
                let at_pagers = match changes.last() {
                    Some(last) if *last.at_pagers == *at_pagers => Arc::clone(&last.at_pagers),
                    _ => at_pagers.into(),
                };
                changes.push(AtPagersChange { id, entry: set, firing: sequence.0, at_pagers });
            }
        }
        changes
    }

    /// The failing pagers, if the engine has yet to store them.
    fn failing_changes(&self) -> Option<FailingPagers> {
        let all = self.entries.iter().map(|(&set, entry)| (set, entry.health.failing()));
        let failing: FailingPagers = all.filter(|(_, pagers)| !pagers.is_empty()).collect();
        if self.stored.is_some() && failing != self.stored_failing { Some(failing) } else { None }
    }
}
