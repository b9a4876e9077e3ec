//! Views of alerts, groups and what mutes them, for API v2. They share their contents with the
//! engine.
//!
//! API requests can list a million alerts, so they work on these cheap copies and do not block the
//! engine. The *plan* is the compiled configuration.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use crate::engine::dispatch::local_delivery::{AlertStatus, LocalDelivery};
use crate::engine::engine::Engine;
use crate::engine::mute::inhibit::{Inhibitor, Target};
use crate::engine::mute::silence_table::{MatchedSilences, SilenceTable};
use crate::engine::routing::plan::Plan;
use crate::engine::routing::root::Root;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::alerts::StoredAlert;
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, Fingerprint, LabelSet, Timestamp};

/// How far ahead to search for the end of a muted period.
const LOOKAHEAD_DAYS: u32 = 8;

/// The plan, silences and inhibitor at one time. It can route any alert and tell what mutes it.
#[derive(Debug, Clone)]
pub struct DeliveryView {
    plan: Arc<Plan>,
    silences: Arc<SilenceTable>,
    inhibitor: Inhibitor,
    /// Until the cluster has settled, a peer may know that one of the silences has expired.
    pub has_settled: bool,
}

/// An alert with its cached silence matches.
#[derive(Debug, Clone)]
pub struct AlertView {
    pub alert: Arc<Alert>,
    matching: MatchedSilences,
}

/// An aggregation group at one time.
#[derive(Debug, Clone)]
pub struct GroupView {
    pub labels: LabelSet,
    pub receiver: Arc<str>,
    pub route_id: Arc<str>,
    pub options: Arc<RouteOptions>,
    /// Unexpanded templates.
    pub route_labels: Arc<BTreeMap<SmolStr, String>>,
    /// In order of arrival, including resolved alerts.
    pub alerts: Vec<AlertView>,
}

impl AlertView {
    /// What mutes the alert at `now`. `delivery` must not be older than this view.
    #[must_use]
    pub fn status(&self, delivery: Option<&DeliveryView>, now: Timestamp) -> AlertStatus {
        let Some(delivery) = delivery else { return AlertStatus::default() };
        AlertStatus {
            silenced_by: delivery.silences.muting(&self.alert.labels, &self.matching, now),
            inhibited_by: delivery.inhibitors(&self.alert.labels, now),
        }
    }
}

impl DeliveryView {
    #[must_use]
    pub fn silences(&self) -> &SilenceTable {
        &self.silences
    }

    /// The alerts that inhibit one with `labels` at `now`.
    #[must_use]
    pub fn inhibitors(&self, labels: &LabelSet, now: Timestamp) -> Vec<Fingerprint> {
        self.inhibitor.inhibitors(&self.plan, labels, now)
    }

    /// The inhibition rules of which `labels` is a target. `before` is an earlier view with its
    /// result for the same labels, which is reused if the plan has not changed.
    #[must_use]
    pub fn targets(
        &self,
        labels: &LabelSet,
        before: Option<(&Self, &Arc<[Target]>)>,
    ) -> Arc<[Target]> {
        match before {
            Some((view, targets)) if Arc::ptr_eq(&view.plan, &self.plan) => Arc::clone(targets),
            _ => self.inhibitor.targets(&self.plan, labels, &mut Vec::new()).collect(),
        }
    }

    /// The index of a root's first rule among `targets` that inhibits `labels`, and a firing source.
    #[must_use]
    pub fn inhibitor(
        &self,
        root: Root,
        targets: &[Target],
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<(usize, Arc<Alert>)> {
        let mut found = targets
            .iter()
            .filter_map(|target| self.inhibitor.muted_as(&self.plan, root, *target, labels, now));
        found.next().map(|(rule, source)| (rule, Arc::clone(source)))
    }

    /// The time intervals that mute a route at `now`, and when that ends, if it does within
    /// `LOOKAHEAD_DAYS`.
    #[must_use]
    pub fn muted(
        &self,
        options: &RouteOptions,
        now: Timestamp,
    ) -> Option<(Vec<Arc<str>>, Option<Timestamp>)> {
        let names = self.muted_by(options, now)?;
        let minute = Duration::from_secs(60);
        let first = Timestamp::from_unix(now.unix_seconds().div_euclid(60) * 60, 0);
        let mut minutes = (1..=LOOKAHEAD_DAYS * 24 * 60).map(|count| first + minute * count);
        Some((names, minutes.find(|at| self.muted_by(options, *at).is_none())))
    }

    /// The time intervals that mute a route at `at`.
    #[must_use]
    pub fn muted_by(&self, options: &RouteOptions, at: Timestamp) -> Option<Vec<Arc<str>>> {
        let RouteOptions { mute_time_intervals: mute, active_time_intervals: active, .. } = options;
        let intervals = self.plan.time_intervals_of(self.plan.root_of(&options.role));
        // In the order of the pipeline's stages.
        if !active.is_empty() && intervals.containing(active, at).is_empty() {
            return Some(active.clone());
        }
        Some(intervals.containing(mute, at)).filter(|muting| !muting.is_empty())
    }

    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The receivers that `labels` are routed to, in route order.
    #[must_use]
    pub fn receivers(&self, labels: &LabelSet) -> Vec<Arc<str>> {
        self.plan.receivers_of(labels)
    }
}

impl Engine {
    /// The firing alerts, in no particular order.
    #[must_use]
    pub fn firing(&self, now: Timestamp) -> Vec<AlertView> {
        let firing = self
            .alerts
            .iter()
            .filter(|stored| self.delivery.grace.is_firing(&(*stored, Audience::Anyone), now));
        firing
            .map(|stored| self.delivery.alert_view(stored.id, &stored.state(Audience::Anyone)))
            .collect()
    }

    /// Like [`Self::firing`], with the one-off alerts that have timed out in tocsin, but still wait
    /// for an Alertmanager or fire there.
    #[must_use]
    pub fn firing_or_forwarded(&self, now: Timestamp) -> Vec<AlertView> {
        let listed = self.alerts.iter().filter(|stored| self.is_firing_or_forwarded(stored, now));
        listed
            .map(|stored| self.delivery.alert_view(stored.id, &stored.state(Audience::Anyone)))
            .collect()
    }

    pub(in crate::engine) fn is_firing_or_forwarded(
        &self,
        stored: &StoredAlert,
        now: Timestamp,
    ) -> bool {
        self.delivery.grace.is_firing(&(stored, Audience::Anyone), now)
            || self
                .alerts
                .slot_of_id(stored.id)
                .is_some_and(|slot| self.is_still_forwarded(slot, now))
    }
}

impl LocalDelivery {
    fn alert_view(&self, id: AlertId, alert: &Arc<Alert>) -> AlertView {
        AlertView {
            alert: self.grace.shown(alert, self.extensions.of(id)),
            matching: self.silences.matches.matching(id),
        }
    }

    /// `None` without a plan.
    #[must_use]
    pub fn view(&self) -> Option<DeliveryView> {
        Some(DeliveryView {
            plan: Arc::clone(self.plan()?),
            silences: Arc::clone(self.silences().table()),
            inhibitor: self.inhibitor.clone(),
            has_settled: self.cluster.settled,
        })
    }

    /// The non-empty groups within the group limit, oldest first. Those of escalation rules are
    /// hidden.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupView> {
        let groups = self.dispatcher().groups().filter(|group| {
            group.admitted && !group.members.is_empty() && group.kind().is_routed()
        });
        groups
            .map(|group| GroupView {
                labels: group.labels().clone(),
                receiver: Arc::clone(&group.options().receiver),
                route_id: Arc::clone(group.route_id()),
                options: Arc::clone(group.options()),
                route_labels: Arc::clone(&group.options().labels),
                alerts: (group.members.iter().filter(|member| !member.orphaned))
                    .map(|member| self.alert_view(member.id, &member.alert))
                    .collect(),
            })
            .collect()
    }
}
