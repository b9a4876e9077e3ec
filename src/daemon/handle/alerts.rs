//! Pushing alerts, and reading alerts and groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;

use super::Handle;
use crate::config::IntakeRules;
use crate::daemon::clock;
use crate::engine::{AlertView, DeliveryView, GroupView, Report, StateVersion, StatusView};
use crate::history::{HistoryEvent, PushKind, PushOrigin, Rules};
use crate::model::{Alert, LabelSet, Timestamp, truncate_for_display};
use crate::notify::{GroupRoute, rendered_route_labels};

/// A push is split into chunks of this size, so that a huge request cannot block the engine.
/// Prometheus sends at most 256 alerts at a time.
const MAX_CHUNK_ALERTS: usize = 1_000;

/// The result of a push, once it is on disk or the journal has reported that it cannot write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PushOutcome {
    Accepted,
    /// The client may not end or shorten the alerts with these labels. The others were accepted.
    Refused(Vec<LabelSet>),
    /// The store is full, so this many new alerts were rejected.
    Full(usize),
    /// Nothing was accepted, because the daemon is shutting down.
    Stopping,
    /// The alerts that a rule engine resends soon were dropped, because it has given up on the
    /// request, or that may have waited in the socket during a clock gap.
    Stale,
}

fn chunks(alerts: Vec<Alert>) -> impl Iterator<Item = Vec<Alert>> {
    let mut rest = alerts.into_iter();
    std::iter::from_fn(move || {
        let chunk: Vec<Alert> = rest.by_ref().take(MAX_CHUNK_ALERTS).collect();
        (!chunk.is_empty()).then_some(chunk)
    })
}

impl Handle {
    /// The current intake rules. A reload replaces them.
    #[must_use]
    pub fn intake_rules(&self) -> &watch::Receiver<Arc<IntakeRules>> {
        &self.rules
    }

    /// The rules that label the alerts that tocsin raises itself.
    pub(crate) fn own_rules(&self) -> &watch::Receiver<Arc<IntakeRules>> {
        self.prometheus.as_ref().map_or(&self.rules, |prometheus| &prometheus.own_rules)
    }

    /// When a sender or a command last pushed an alert. `None` if none has since startup.
    pub(crate) fn last_push_at(&self) -> Option<Timestamp> {
        let pushes = [&self.pushes, &self.command_pushes];
        pushes.into_iter().filter_map(|all| all.latest("")).map(|push| push.at).max()
    }

    /// Passes alerts to the engine and waits until they are durable. `path` is the comma-separated
    /// list of tocsins that they came through, and is empty for a rule engine.
    pub async fn push(&self, alerts: Vec<Alert>, path: Arc<str>, push: PushOrigin) -> PushOutcome {
        let path = (!path.is_empty()).then_some(path);
        if let Some(alert) = alerts.first().filter(|_| !push.is_abandoned) {
            // A cron job is a real sender, but does not show that the polled Prometheus pushes.
            let pushes = match push.kind {
                PushKind::Command | PushKind::Expire => &self.command_pushes,
                PushKind::Job if self.prometheus.is_some() => &self.command_pushes,
                PushKind::Job | PushKind::Sender => &self.pushes,
            };
            pushes.record(alert);
        }

        let push = Arc::new(push);
        let mut last = None;
        let mut rejected = 0;
        let mut refused = Vec::new();
        let mut is_stale = false;
        for chunk in chunks(alerts) {
            let Some(result) = self.engine.push(chunk, path.clone(), Arc::clone(&push)).await
            else {
                return PushOutcome::Stopping;
            };
            is_stale |= result.is_stale;
            last = result.position.or(last);
            rejected += result.rejected;
            refused.extend(result.refused);
        }

        if let Some(position) = last {
            // The alerts are accepted even if the disk has failed and they are only in memory.
            self.journal.durable(position).await;
        }
        match rejected {
            0 if is_stale => PushOutcome::Stale,
            0 if refused.is_empty() => PushOutcome::Accepted,
            0 => PushOutcome::Refused(refused),
            _ => PushOutcome::Full(rejected),
        }
    }

    /// Records in the history the alerts that relabelling dropped, each with its rule's index.
    pub fn record_dropped(
        &self,
        dropped: Vec<(LabelSet, usize)>,
        rules: &IntakeRules,
        at: Timestamp,
    ) {
        let Some(history) = self.history.as_ref().filter(|_| !dropped.is_empty()) else { return };
        let unknown = Rules::default();
        history.record(dropped.into_iter().map(|(labels, rule)| {
            let report = Report::Dropped { labels, by: rules.name(rule) };
            HistoryEvent::new(at, report, &unknown)
        }));
    }

    /// Records in the history the alerts of a push that was rejected, each with its error.
    pub fn record_rejected(
        &self,
        alerts: impl Iterator<Item = (LabelSet, String)>,
        status: u16,
        at: Timestamp,
    ) {
        let Some(history) = &self.history else { return };
        let unknown = Rules::default();
        history.record(alerts.map(|(labels, reason)| {
            let reason = truncate_for_display(&reason).into_owned();
            HistoryEvent::new(at, Report::PushRejected { labels, status, reason }, &unknown)
        }));
    }

    /// All firing alerts, in no particular order.
    pub async fn alerts(&self) -> Vec<AlertView> {
        self.engine.read(|state| state.engine.firing(state.now)).await.unwrap_or_default()
    }

    /// Like [`Self::alerts`], with the events that tocsin keeps past their timeout.
    pub(crate) async fn alerts_with_still_forwarded(&self) -> Vec<AlertView> {
        self.engine
            .read(|state| state.engine.firing_or_forwarded(state.now))
            .await
            .unwrap_or_default()
    }

    /// A copy of the routes, silences and inhibitions that can be queried without blocking the
    /// engine. `None` without an `alertmanager.yml`.
    pub async fn delivery(&self) -> Option<DeliveryView> {
        self.engine.delivery().await
    }

    /// The aggregation groups with their alerts, oldest first.
    pub async fn groups(&self) -> Vec<GroupView> {
        self.engine.read(|state| state.engine.delivery().groups()).await.unwrap_or_default()
    }

    /// The version of the state, for validating cached lists of alerts and groups. `None` during
    /// shutdown.
    pub async fn state_version(&self) -> Option<StateVersion> {
        // Readers use the wall clock, which may be slightly behind the engine's.
        self.engine
            .read(|state| state.engine.state_version(clock::now(), state.counters.configurations))
            .await
    }

    /// The firing alerts with their past and upcoming notifications. All readers share one copy
    /// until the state changes. `None` during shutdown.
    pub async fn live(&self) -> Option<Arc<StatusView>> {
        self.live.get(&self.engine).await
    }

    /// Renders the labels of the group's route, leaving out those that fail.
    #[must_use]
    pub fn route_labels(&self, group: &GroupView) -> BTreeMap<String, String> {
        let prepared = Arc::clone(&self.prepared.borrow());
        let Some(context) = prepared.context_of(group) else {
            return BTreeMap::new();
        };
        let route = GroupRoute {
            id: &group.route_id,
            labels: &group.route_labels,
            receiver: &group.receiver,
            group_labels: &group.labels,
        };
        rendered_route_labels(&route, group.alerts.iter().map(|view| &*view.alert), context)
    }
}
