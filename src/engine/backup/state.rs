//! The backup's state in the engine.
//!
//! Two more parts are in `LocalDelivery`: `needs`, which tells every flush which alerts need the
//! backup, and `direct`, which says where Prometheus sends alerts itself.
//!
//! The *backup* is the receiver that tocsin pages when Alertmanager does not. A firing's *facts*
//! are what is recorded of its routes and deliveries. Its *outcome*, such as Paged or Missed, is
//! judged from them. An *event* is an alert that no rule engine resends, such as a cron job's.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::acceptances::Acceptances;
use super::missed::queue::MissedPages;
use super::need::awaited::AwaitedEvents;
use super::outcome::open::OpenFirings;
use super::pagers::rules::CopiedRules;
use crate::engine::backup::resends::Resends;
use crate::model::{AlertId, FiringFacts, Timestamp};

/// The fields that are visible outside the backup are the ones that snapshots store.
#[derive(Debug, Default)]
pub(in crate::engine) struct Backup {
    /// When each Alertmanager accepted each firing. Empty without `--delivery.confirm`.
    pub(super) acceptances: Acceptances,
    /// The resolves that were pushed again since startup. Also empty without `--delivery.confirm`.
    pub(super) resends: BTreeMap<AlertId, Resends>,
    /// When any Alertmanager last accepted a request. A page gives it as the start of the outage.
    pub(super) last_accepted_at: Option<Timestamp>,
    /// The Alertmanagers' routes and mutes, compiled from the stored copies of their
    /// configurations. `None` without `--delivery.pagers`.
    pub(super) copied_rules: Option<CopiedRules>,
    /// The events without `endsAt` that may yet need the backup.
    pub(in crate::engine) awaited: AwaitedEvents,
    /// The lost pages that the backup has yet to be told of.
    pub(in crate::engine) missed: MissedPages,
    /// The facts of each firing whose outcome is not final. `None` unless tocsin is a sidecar that
    /// confirms delivery.
    pub(in crate::engine) outcomes: Option<OpenFirings>,
}

impl Backup {
    /// The facts of the alert's latest firing.
    pub(in crate::engine) fn facts(&self, id: AlertId) -> Option<&Arc<FiringFacts>> {
        self.outcomes.as_ref()?.latest(id)
    }

    /// Moves the remembered times back with the clock.
    pub(super) fn set_clock_back(&mut self, by: Duration) {
        // Without `..`, a new field does not compile until this function handles it.
        let Self {
            acceptances,
            resends,
            last_accepted_at,
            // `backup_on_clock_set_back` drops its index of inhibiting alerts, which is rebuilt at
            // its next use.
            copied_rules: _,
            awaited,
            missed,
            outcomes,
        } = self;

        acceptances.set_clock_back(by);
        resends.values_mut().for_each(|it| it.last_at = it.last_at - by);
        *last_accepted_at = last_accepted_at.map(|at| at - by);
        awaited.set_clock_back(by);
        missed.set_clock_back(by);
        outcomes.iter_mut().for_each(|open| open.set_clock_back(by));
    }
}
