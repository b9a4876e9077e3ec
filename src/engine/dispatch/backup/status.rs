//! Tells the metrics and the views whether tocsin sends notifications itself, and how many alerts
//! need the backup.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. While Alertmanager
//! works, each alert is *left to Alertmanager*, and the backup sends nothing.

use std::collections::BTreeSet;

use crate::engine::backup::need::state::BackupNeeds;
use crate::engine::backup::pagers::reports_missed_pages;
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::model::{AlertId, Timestamp};

/// Whether tocsin itself sends notifications.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DeliveryActivity {
    /// There is no plan, tocsin is a shadow, or the backup is not needed.
    #[default]
    Inactive,
    /// tocsin notifies in place of the Alertmanagers, because alerts need the backup or every
    /// Alertmanager is down.
    Backup,
    /// tocsin notifies regardless of any Alertmanager.
    Always,
}

/// The alerts that need the backup, which the metrics call *stranded*. The shipped rules' own
/// alerts about them are not counted, or those would keep themselves firing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StrandedCounts {
    pub all: usize,
    /// The alerts among `all` that page and are not muted or acknowledged, and that neither an
    /// Alertmanager nor tocsin has delivered.
    pub unreached: usize,
}

impl LocalDelivery {
    #[must_use]
    pub fn activity(&self) -> DeliveryActivity {
        match self.plan.as_ref().filter(|plan| !plan.options().shadow) {
            Some(plan) if !plan.has_backup() => DeliveryActivity::Always,
            Some(_) if !self.is_idle() => DeliveryActivity::Backup,
            _ => DeliveryActivity::Inactive,
        }
    }

    /// The backup's decisions, if they apply to the group. A standalone group follows them too, because
    /// it is left from before the backup.
    pub(in crate::engine) fn needs_of(&self, group: &AggregationGroup) -> Option<&BackupNeeds> {
        self.needs.as_ref().filter(|_| !group.role().is_local())
    }

    /// Returns true if there is a backup and it has nothing to do: no alert needs it, and an
    /// Alertmanager is up.
    pub(in crate::engine) fn is_idle(&self) -> bool {
        self.needs.as_ref().is_some_and(|needs| !needs.is_active())
    }

    /// Returns true if there is a backup and the alert does not need it. For delivery, a withheld
    /// alert is left to Alertmanager too.
    pub(in crate::engine) fn is_left_to_alertmanager(&self, id: AlertId) -> bool {
        self.needs.as_ref().is_some_and(|needs| !needs.needs_backup(id))
    }

    /// Returns true while an alert that matches `--delivery.fallback-on` fires.
    #[must_use]
    pub fn is_backup_forced(&self) -> bool {
        self.needs.as_ref().is_some_and(|needs| needs.forced_until.is_some())
    }

    /// `None` if there is no backup.
    #[must_use]
    pub fn stranded_counts(&self, now: Timestamp) -> Option<StrandedCounts> {
        let needs = self.needs.as_ref()?;
        if needs.needing_backup().len() == 0 {
            return Some(StrandedCounts::default());
        }

        let mut all = BTreeSet::new();
        let mut paging = BTreeSet::new();
        let mut served = BTreeSet::new();
        for group in self.dispatcher.groups().filter(|group| !group.role().is_local()) {
            for member in group.members.iter().filter(|member| needs.needs_backup(member.id)) {
                let id = member.id;
                if reports_missed_pages(&member.alert.labels) {
                    continue;
                }
                all.insert(id);
                if !group.receiver.integrations.is_empty() || needs.overdue.contains(id) {
                    paging.insert(id);
                }

                let is_acknowledged = member.firing.is_acknowledged(id, &self.silences, now);
                if !member.told().is_empty()
                    || member.muted_by != 0
                    || needs.is_confirmed(id)
                    || is_acknowledged
                {
                    served.insert(id);
                }
            }
        }

        Some(StrandedCounts { all: all.len(), unreached: paging.difference(&served).count() })
    }

    /// How many alerts need the backup.
    #[must_use]
    pub fn stranded(&self) -> usize {
        self.needs.as_ref().map_or(0, |needs| needs.needing_backup().len())
    }
}
