//! What readers outside see of local delivery: cheap copies that share their contents with the engine, so that a slow
//! reader holds up nothing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use smol_str::SmolStr;

use crate::engine::dispatch::local_delivery::{AlertStatus, LocalDelivery};
use crate::engine::engine::Engine;
use crate::engine::mute::inhibit::{Inhibitor, Target};
use crate::engine::mute::silence_table::{MatchedSilences, SilenceTable};
use crate::engine::routing::plan::Plan;
use crate::engine::routing::route::RouteOptions;
use crate::model::{Alert, AlertId, Fingerprint, LabelSet, Timestamp};

/// How far ahead the end of a muted time is looked for.
const LOOKAHEAD_DAYS: u32 = 8;

/// Plan, silences and inhibition at one moment: says of any alert where it goes and what holds it.
#[derive(Debug, Clone)]
pub struct DeliveryView {
    plan: Arc<Plan>,
    silences: Arc<SilenceTable>,
    inhibitor: Inhibitor,
    /// If not, a peer may know that one of the silences has been ended.
    pub has_settled: bool,
}

/// An alert at one moment, with what is known of its silences.
#[derive(Debug, Clone)]
pub struct AlertView {
    pub alert: Arc<Alert>,
    matching: MatchedSilences,
}

/// An aggregation group at one moment.
#[derive(Debug, Clone)]
pub struct GroupView {
    /// The labels that its alerts share.
    pub labels: LabelSet,
    /// Who is notified.
    pub receiver: Arc<str>,
    /// The id of its route.
    pub route_id: Arc<str>,
    /// The labels of its route as configured: templates.
    pub route_labels: Arc<BTreeMap<SmolStr, String>>,
    /// Its alerts in the order of their arrival, resolved ones included.
    pub alerts: Vec<AlertView>,
    /// The names of the time intervals that muted it at its last flush.
    pub muted_by: Vec<Arc<str>>,
}

impl AlertView {
    /// Which silences hold it at `now`, and which alerts inhibit it. `delivery` must not be older than this.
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
    /// The silences.
    #[must_use]
    pub fn silences(&self) -> &SilenceTable {
        &self.silences
    }

    /// The alerts that inhibit one with `labels` at `now`.
    #[must_use]
    pub fn inhibitors(&self, labels: &LabelSet, now: Timestamp) -> Vec<Fingerprint> {
        self.inhibitor.inhibitors(&self.plan, labels, now)
    }

    /// The inhibition rules that an alert with `labels` is a target of: those in `before`, if that was said of the same
    /// alert by the view `of`, and the rules are the same.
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

    /// Of these rules the first that inhibits an alert with `labels`, which is their target: its place in the plan, and an
    /// alert that fires and does it.
    #[must_use]
    pub fn inhibitor(
        &self,
        targets: &[Target],
        labels: &LabelSet,
        now: Timestamp,
    ) -> Option<(usize, Arc<Alert>)> {
        let mut found = targets
            .iter()
            .filter_map(|target| self.inhibitor.muted_as(&self.plan, *target, labels, now));
        found.next().map(|(rule, source)| (rule, Arc::clone(source)))
    }

    /// The time intervals by which a route with these options is silent at `now`, and until when, if that is within the
    /// next [`DAYS_AHEAD`] days.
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

    fn muted_by(&self, options: &RouteOptions, at: Timestamp) -> Option<Vec<Arc<str>>> {
        let RouteOptions { mute_time_intervals: mute, active_time_intervals: active, .. } = options;
        let intervals = &self.plan.time_intervals;
        let muting = intervals.containing(mute, at);
        if !muting.is_empty() {
            return Some(muting);
        }
        (!active.is_empty() && intervals.containing(active, at).is_empty()).then(|| active.clone())
    }

    /// The routes and receivers.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.plan
    }

    /// The names of the receivers that an alert with `labels` goes to, in the order of the routes.
    #[must_use]
    pub fn receivers(&self, labels: &LabelSet) -> Vec<Arc<str>> {
        self.plan.receivers_of(labels)
    }
}

impl Engine {
    /// The alerts that fire, in no particular order.
    #[must_use]
    pub fn firing(&self, now: Timestamp) -> Vec<AlertView> {
        let firing =
            self.alerts.iter().filter(|stored| self.delivery.grace.is_firing(&stored.alert, now));
        firing.map(|stored| self.delivery.alert_view(stored.id, &stored.alert)).collect()
    }
}

impl LocalDelivery {
    fn alert_view(&self, id: AlertId, alert: &Arc<Alert>) -> AlertView {
        AlertView { alert: self.grace.shown(alert), matching: self.silences.matches.matching(id) }
    }

    /// Plan, silences and inhibition as they are now; `None` without a plan.
    #[must_use]
    pub fn view(&self) -> Option<DeliveryView> {
        Some(DeliveryView {
            plan: Arc::clone(self.plan()?),
            silences: Arc::clone(self.silences().table()),
            inhibitor: self.inhibitor.clone(),
            has_settled: self.cluster.settled,
        })
    }

    /// The groups as they are now, oldest first, without those that wait for room.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupView> {
        let groups =
            self.dispatcher().groups().filter(|group| group.admitted && !group.members.is_empty());
        groups
            .map(|group| GroupView {
                labels: group.labels().clone(),
                receiver: Arc::clone(&group.options().receiver),
                route_id: Arc::clone(group.route_id()),
                route_labels: Arc::clone(&group.options().labels),
                alerts: (group.members.iter().filter(|member| !member.orphaned))
                    .map(|member| self.alert_view(member.id, &member.alert))
                    .collect(),
                muted_by: group.marker().muted_by().to_vec(),
            })
            .collect()
    }
}
