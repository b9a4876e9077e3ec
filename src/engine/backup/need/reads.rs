//! Applies what tocsin has read from the Alertmanagers, and keeps the copies of their mutes
//! current.
//!
//! In an outage, tocsin cannot ask Alertmanager whether an alert is muted, so it applies
//! Alertmanager's inhibition rules and time intervals itself. Suppose that an alert is withheld
//! because `ZoneDown` inhibits it, and `ZoneDown` resolves at 03:10. The alert itself has not
//! changed, but it must be paged at its group's next flush.
//!
//! A *round* is one read of the Alertmanagers' notification logs and counters. A *source* is an
//! alert that inhibits others. An alert is *withheld* if Alertmanager lacks it, but a reason such
//! as a mute keeps it from the backup.

use super::stored_evidence::{AtPagersChange, EvidenceChanges, LastSeenChange, StoredEvidence};
use super::withheld::Withheld;
use crate::engine::backup::pagers::paging::Paging;
use crate::engine::backup::pagers::rules::CopiedRules;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::engine::Engine;
use crate::engine::store::alerts::AlertSlot;
use crate::model::Timestamp;

impl Engine {
    /// What is stored of the Alertmanagers' logs and configurations. `None` unless there is a
    /// backup and `--delivery.confirm`.
    pub(in crate::engine::backup) fn evidence(&self) -> Option<&StoredEvidence> {
        let policy = self.delivery.plan.as_ref()?.backup.as_ref()?;
        let needs = self.delivery.needs.as_ref()?;
        if policy.confirms { Some(&needs.evidence) } else { None }
    }

    /// Stores the result of a round. A change for a firing that has ended during the round is
    /// dropped.
    pub(in crate::engine::backup) fn track_evidence(
        &mut self,
        now: Timestamp,
        changes: &EvidenceChanges,
    ) {
        let Some(needs) = &mut self.delivery.needs else { return };
        needs.evidence.update_stale_guard(changes);

        let mut slots = Vec::new();
        for &LastSeenChange { id, firing, last_seen } in &changes.last_seen {
            if self.alerts.get_by_id(id).is_some_and(|stored| stored.changed.0 == firing) {
                needs.evidence.set_last_seen(id, last_seen);
                slots.extend(self.alerts.slot_of_id(id));
            }
        }
        for AtPagersChange { id, entry, firing, at_pagers } in &changes.at_pagers {
            if self.alerts.get_by_id(*id).is_some_and(|stored| stored.changed.0 == *firing) {
                needs.evidence.set_at_pagers(*id, *entry, at_pagers);
            }
        }

        // A new configuration can change whether any alert pages.
        if let Some(copies) = &changes.copies {
            needs.evidence.copies = copies.clone();
            self.compile_copied_rules();
            self.decide_all(now);
        } else {
            self.decide(now, slots);
        }
    }

    /// Derives what pages. Call this after the plan or the copies have changed.
    pub(in crate::engine::backup) fn compile_copied_rules(&mut self) {
        self.backup.copied_rules = None;
        let policy = self.delivery.plan.as_ref().and_then(|plan| plan.backup.as_ref());
        if let (Some(policy), Some(needs)) = (policy, &self.delivery.needs)
            && let Some(flags) = &policy.paging
        {
            let paging = Paging::new(flags.clone(), &policy.entries, &needs.evidence.copies);
            self.backup.copied_rules = Some(CopiedRules::new(paging));
        }
    }

    /// A stored alert has a new state, and may inhibit others under the copied rules.
    pub(in crate::engine::backup) fn update_source(&mut self, slot: AlertSlot) {
        if let Some(copied_rules) = &mut self.backup.copied_rules
            && let Some(stored) = self.alerts.at(slot)
        {
            copied_rules.update_source(stored);
        }
    }

    /// An alert is about to leave the store.
    pub(in crate::engine::backup) fn forget_source(&mut self, slot: AlertSlot) {
        if let Some(copied_rules) = &mut self.backup.copied_rules
            && let Some(stored) = self.alerts.at(slot)
        {
            copied_rules.forget_source(stored);
        }
    }

    /// A restart or a step of the clock has changed how long each source inhibits.
    pub(in crate::engine::backup) fn drop_sources(&mut self) {
        if let Some(copied_rules) = &mut self.backup.copied_rules {
            copied_rules.drop_sources();
        }
    }

    /// Applies the copied mutes to the group that is about to flush, as Alertmanager would. A
    /// source or a time interval may have begun or ended since the last push of its alerts.
    pub(in crate::engine::backup) fn review_mutes(&mut self, now: Timestamp) {
        let (Some(_), Some(needs)) = (&self.backup.copied_rules, &self.delivery.needs) else {
            return;
        };
        if needs.is_all_left_to_alertmanager() {
            return;
        }

        // Only an alert that needs the backup, or would but for a copied mute, can change its
        // state.
        let is_backups = |group: &&AggregationGroup| group.role().is_backup();
        let Some(group) = self.delivery.next_to_flush(now).filter(is_backups) else { return };
        let ids = group.members.iter().map(|member| member.id).filter(|id| {
            needs.needs_backup(*id) || needs.withheld.get(*id).is_some_and(Withheld::is_copied_mute)
        });
        let slots: Vec<AlertSlot> = ids.filter_map(|id| self.alerts.slot_of_id(id)).collect();
        self.decide(now, slots);
    }
}
