//! The results of a round of reading the Alertmanagers: inputs for the engine, and the states and
//! counts that the API, the metrics and `tocsin check` show.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use super::failing::counters::{FailingSeries, Series};
use super::unknown::{NoLog, UnknownReason};
use crate::engine::backup::failing_pagers::FailingPager;
use crate::engine::backup::pagers::reports_missed_pages;
use crate::engine::{DeliveryInput, Plan, Report};
use crate::model::{
    Confirmation, ConfirmationState, Destination, IntegrationId, LabelSet, Precedence, Timestamp,
};

#[derive(Debug, Default)]
pub struct Decision {
    /// The engine must handle these in order.
    pub inputs: Vec<DeliveryInput>,
    /// For the history.
    pub reports: Vec<Report>,
    /// From acceptance to notification, for each alert and integration that was confirmed.
    pub latencies: Vec<Duration>,
    pub counts: ConfirmationCounts,
    /// The push URLs of the Alertmanagers that gave no evidence, each with the reason.
    pub unreadable: Vec<(Arc<str>, UnknownReason)>,
}

/// What is known about the Alertmanagers' integrations, and on what evidence.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PagerHealth {
    pub failing: Vec<FailingPager>,
    /// Each pager's last delivery. Without the log, that is the read that showed a success.
    pub delivered_at: BTreeMap<IntegrationId, Timestamp>,
    /// The counters with a failure and no later success, unless a failing pager accounts for them.
    pub failing_series: Vec<FailingSeries>,
    /// The pagers' counters that show failures at only some Alertmanagers, with their push URLs.
    pub failing_replicas: BTreeSet<(Arc<str>, Series)>,
    /// By push URL: the Alertmanagers whose counters were read in place of their log.
    pub by_counters: BTreeMap<Arc<str>, NoLog>,
    /// Where there is no log: the pagers that share their counters with another routed integration.
    pub sharing: Vec<IntegrationId>,
    /// The reasons why an Alertmanager did not list some alerts, which leaves their state unknown.
    pub unlisted: BTreeSet<Arc<str>>,
}

/// An Alertmanager as of its last successful read.
#[derive(Debug, Clone)]
pub struct AlertmanagerStatus {
    pub destination: Destination,
    pub plan: Arc<Plan>,
    pub started_at: Timestamp,
    /// Whether its API has `mutedBy`.
    pub reports_time_mutes: bool,
}

/// The firing alerts, each counted under its worst state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ConfirmationCounts {
    pub confirmed: usize,
    pub waiting: usize,
    pub muted: usize,
    pub overdue: usize,
    pub unknown: usize,
    /// The alerts that are late only at integrations that are not pagers, and that none has
    /// delivered.
    pub excluded: usize,
    /// The alerts that must page, and whose deadline has passed without a route to a pager.
    pub misrouted: usize,
    /// The alerts past their deadline with no log to confirm them, and no counted failure.
    pub no_failure_seen: usize,
}

/// The states of the firing alerts, by their labels in tocsin.
#[derive(Debug, Clone, Default)]
pub struct ConfirmationStates(pub(super) Arc<HashMap<LabelSet, Arc<[Confirmation]>>>);

impl ConfirmationStates {
    #[must_use]
    pub fn of(&self, labels: &LabelSet) -> &[Confirmation] {
        self.0.get(labels).map_or(&[], |states| states)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&LabelSet, &[Confirmation])> {
        self.0.iter().map(|(labels, states)| (labels, &**states))
    }

    /// The distinct reasons why alerts are unknown.
    #[must_use]
    pub fn unknown_reasons(&self) -> BTreeSet<Arc<str>> {
        let reason = |known: &Confirmation| match &known.state {
            ConfirmationState::Unknown(reason) => Some(Arc::clone(reason)),
            _ => None,
        };
        self.0.values().flat_map(|states| &**states).filter_map(reason).collect()
    }
}

impl ConfirmationCounts {
    pub(super) fn add(&mut self, labels: &LabelSet, states: &[Confirmation]) {
        match states.iter().map(|known| known.state.precedence()).min() {
            Some(Precedence::Misrouted | Precedence::Overdue) if reports_missed_pages(labels) => {
                self.excluded += 1;
            }
            Some(Precedence::Misrouted) => self.misrouted += 1,
            Some(Precedence::Overdue) => self.overdue += 1,
            Some(Precedence::Unknown) => self.unknown += 1,
            Some(Precedence::Waiting) | None => self.waiting += 1,
            Some(Precedence::NoFailureSeen) => self.no_failure_seen += 1,
            Some(Precedence::Confirmed) => self.confirmed += 1,
            Some(Precedence::Excluded) => self.excluded += 1,
            Some(Precedence::Muted | Precedence::NoIntegrations) => self.muted += 1,
        }
    }
}
