//! The Alertmanagers' routes and mutes, as the engine applies them with `--delivery.pagers`.
//!
//! In an outage, tocsin cannot ask Alertmanager whether an alert pages or is muted. It would then
//! wake someone for every warning. So it answers both questions from its copies of Alertmanager's
//! configuration.
//!
//! Inhibition needs an index of the alerts that can inhibit others, the *sources*. That index is
//! built at its first use, so that it costs no memory and no time per push while all is well.

use std::cell::OnceCell;

use super::mutes::{CopiedMute, CopiedMutes};
use super::paging::Paging;
use crate::engine::backup::need::overdue::EntryHash;
use crate::engine::store::alerts::{Alerts, StoredAlert};
use crate::engine::store::restart_grace::RestartGrace;
use crate::model::{LabelSet, Timestamp};

#[derive(Debug)]
pub(in crate::engine) struct CopiedRules {
    /// Which alerts page.
    pub(in crate::engine) paging: Paging,
    /// The inhibition rules with their sources.
    mutes: OnceCell<CopiedMutes>,
}

impl CopiedRules {
    pub(in crate::engine) const fn new(paging: Paging) -> Self {
        Self { paging, mutes: OnceCell::new() }
    }

    /// The inhibition rule or time interval with which Alertmanager would mute an alert.
    pub(in crate::engine) fn mute(
        &self,
        labels: &LabelSet,
        alerts: &Alerts,
        grace: RestartGrace,
        now: Timestamp,
    ) -> Option<CopiedMute> {
        let mutes = self.mutes.get_or_init(|| CopiedMutes::new(&self.paging, alerts, grace));
        debug_assert_eq!(mutes.grace, grace, "a new grace period must drop the sources");
        mutes.of(&self.paging, labels, now)
    }

    /// A stored alert has a new state.
    pub(in crate::engine) fn update_source(&mut self, stored: &StoredAlert) {
        if let Some(mutes) = self.mutes.get_mut() {
            mutes.update(&self.paging, stored);
        }
    }

    /// An alert is about to leave the store.
    pub(in crate::engine) fn forget_source(&mut self, stored: &StoredAlert) {
        if let Some(mutes) = self.mutes.get_mut() {
            mutes.forget(&self.paging, stored.id, &stored.alert.labels);
        }
    }

    /// Frees the index of the sources. Its next use builds it again.
    pub(in crate::engine) fn drop_sources(&mut self) {
        self.mutes.take();
    }

    /// The entries of `alertmanagers` that would not page for an alert. That staging's Alertmanager
    /// has accepted the alert is no help if only production's routes it to a pager.
    pub(in crate::engine) fn non_paging(&self, labels: &LabelSet) -> Vec<EntryHash> {
        if self.paging.entries().len() < 2 {
            return Vec::new();
        }

        let responsible = self.paging.responsible(labels);
        let all = self.paging.entries().iter().map(|entry| entry.rules.set);
        all.filter(|set| responsible.iter().all(|(entry, _)| entry.rules.set != *set)).collect()
    }
}
