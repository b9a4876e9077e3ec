//! Gathers what a verdict is computed from. All of the check's reading happens here.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use super::alertmanagers::{self, Forwarding};
use super::pushes::tenants::Tenants;
use super::pushes::{RejectedPushes, lost_event_findings};
use super::receivers::{RoutedIntegration, routed};
use super::senders::{SeenSenders, Senders, jobs};
use super::settings::SettingsHasher;
use super::verdict::Finding;
use super::{reloads, rule_engine, setup, storage};
use crate::daemon::Handle;
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::daemon::backup::prometheus::{Observation, silent_labels};
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::engine::Audience;
use crate::engine::{IntegrationCounts, Paging, Plan, UntoldMiss};
use crate::flags::Options;
use crate::model::{Alert, FiringFacts, IntegrationId, LabelSet, Silence, Timestamp};
use crate::remote::prometheus::Rule;

/// How many firing alerts Coverage examines.
const MAX_ALERTS: usize = 10_000;

/// What is known without `--delivery.confirm`. Coverage compares it by address.
static NOTHING_READ: LazyLock<Arc<Paging>> = LazyLock::new(Arc::default);

/// The server's state at one time.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) now: Timestamp,
    pub(super) prepared: Arc<PreparedDelivery>,
    /// Those of the backup or the only root, and those of the local routes beside a backup.
    pub(super) integrations: Vec<RoutedIntegration>,
    pub(super) local_integrations: Vec<RoutedIntegration>,
    pub(super) counts: BTreeMap<IntegrationId, IntegrationCounts>,
    /// The push URLs of the Alertmanagers that accept alerts.
    pub(super) up: Vec<String>,
    /// `None` without `--delivery.confirm`.
    pub(super) confirmation: Option<Arc<Summary>>,
    pub(super) paging: Arc<Paging>,
    pub(super) rules: Rules,
    /// The labels of the firing alerts, if tocsin is a backup.
    pub(super) firing: Vec<LabelSet>,
    /// The copies of the Alertmanagers' silences.
    pub(super) silences: Vec<Arc<Silence>>,
    /// The labels that `RuleEngineSilent` would have.
    pub(super) silent: LabelSet,
    pub(super) paging_failures: Vec<(Arc<Alert>, Arc<FiringFacts>)>,
    /// The Missed firings that nothing has taken over.
    pub(super) misses: Vec<UntoldMiss>,
    pub(super) observed: Observed,
    pub(super) traffic: Traffic,
}

/// Prometheus's alerting rules.
#[derive(Debug, Default)]
pub(super) enum Rules {
    /// `--prometheus.url` is not set.
    #[default]
    NotPolled,
    Unreadable(String),
    Known {
        /// Changes with their names, labels and health.
        version: u64,
        rules: Arc<[Rule]>,
    },
}

impl Rules {
    fn of(polled: Option<&Observation>) -> Self {
        let Some(observed) = polled else { return Self::NotPolled };
        match &observed.rules {
            Ok(rules) => Self::Known { version: observed.rules_version, rules: Arc::clone(rules) },
            Err(error) => Self::Unreadable(error.clone()),
        }
    }

    pub(super) fn known(&self) -> Option<(u64, &[Rule])> {
        match self {
            Self::Known { version, rules } => Some((*version, rules)),
            Self::NotPolled | Self::Unreadable(_) => None,
        }
    }
}

/// The findings of the links that only report the present state of a component.
#[derive(Debug, Default)]
pub(super) struct Observed {
    pub(super) configuration: Vec<Finding>,
    pub(super) rule_engine: Vec<Finding>,
    pub(super) pushes: Vec<Finding>,
    pub(super) jobs: Vec<Finding>,
    pub(super) alertmanagers: Vec<Finding>,
    pub(super) peers: Vec<Finding>,
    pub(super) storage: Vec<Finding>,
    pub(super) heartbeat: Vec<Finding>,
}

/// The figures of the path. The verdict does not depend on them.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    pub(super) last_push_at: Option<Timestamp>,
    pub(super) has_direct_path: bool,
    pub(super) alertmanagers: usize,
    pub(super) accepting: usize,
    /// The discovered targets that get no alerts.
    pub(super) dropped: usize,
    /// The longest backlog of an Alertmanager that accepts nothing. A sum would count an alert once
    /// for each replica.
    pub(super) pending: u64,
    /// The firing alerts that every Alertmanager rejects.
    pub(super) rejected: usize,
}

impl Traffic {
    async fn collect(daemon: &Handle, forwarding: &Forwarding, senders: &Senders) -> Option<Self> {
        let view = daemon.engine.forwarding().await?;
        let accepting = forwarding.queues.iter().filter(|queue| forwarding.is_accepting(queue));
        let accepting = Vec::from_iter(accepting);
        let blocked =
            view.balances.iter().filter(|(to, _)| !accepting.iter().any(|it| it.leads_to(to)));
        Some(Self {
            last_push_at: senders.last_push_at,
            has_direct_path: daemon
                .prometheus
                .as_ref()
                .is_some_and(|it| it.observed.borrow().has_direct_path()),
            alertmanagers: forwarding.queues.len(),
            accepting: accepting.len(),
            dropped: daemon.manager.alertmanagers().dropped.len(),
            pending: blocked.map(|(_, balance)| balance.pending).max().unwrap_or(0),
            rejected: usize::try_from(view.missed.refused).unwrap_or(usize::MAX),
        })
    }
}

impl Facts {
    /// Asks the other tasks. `address` is where tocsin listens. Returns `None` if the engine has
    /// stopped.
    pub(super) async fn collect(
        daemon: &Handle,
        rejected: &RejectedPushes,
        options: &Options,
        address: Option<SocketAddr>,
        seen: SeenSenders,
    ) -> Option<Self> {
        let prepared = Arc::clone(&daemon.prepared.borrow());
        let backup = backup_of(&prepared).map(Arc::as_ref);
        let limit = if backup.is_some() { MAX_ALERTS } else { 0 };
        let read = daemon.engine.read(move |state| {
            let alerts = state.engine.alerts().iter();
            let firing = alerts.filter(|it| it.fires(Audience::Routes, state.now)).take(limit);
            let firing = firing.map(|it| it.alert.labels.clone()).collect();
            (state.now, state.engine.delivery().counts().integrations.clone(), firing)
        });
        let (now, counts, firing) = read.await?;
        let lost = daemon.engine.read(|state| state.engine.ledger().lost_events().clone()).await?;

        let queues = daemon.manager.queues().await;
        let up = queues.iter().filter(|queue| !queue.failing);
        let up = up.map(|queue| queue.alertmanager.clone()).collect();
        let active = daemon.engine.active().borrow().clone();
        let forwarding =
            Forwarding { active, queues, stuck_before: now - options.backup.fallback_after };
        let senders = Senders::new(daemon, &prepared, seen);
        let traffic = Traffic::collect(daemon, &forwarding, &senders).await?;
        let prometheus = daemon.prometheus.as_ref().map(|handle| handle.observed.borrow().clone());
        let polled = prometheus.as_ref();
        let mut alertmanagers =
            alertmanagers::alertmanager_findings(polled, &forwarding, &prepared.config, backup);
        alertmanagers.extend(setup::alertmanager_warnings(daemon, &forwarding.queues));

        let rule_engine =
            sender_findings(daemon, options, &senders, polled, address, backup).await?;
        let observed = Observed {
            configuration: setup::configuration(daemon, options),
            rule_engine,
            pushes: [rejected.findings(now), lost_event_findings(&lost, now)].concat(),
            jobs: jobs::findings(&daemon.jobs().await),
            alertmanagers,
            peers: setup::peers(daemon, options),
            ..Observed::default()
        };

        let confirmation = daemon.confirmation();
        let paging_failures =
            daemon.engine.read(|state| state.engine.paging_failures(state.now)).await?;
        let misses = daemon.engine.read(|state| state.engine.untold_misses(state.now)).await?;
        let view = daemon.engine.delivery().await.filter(|_| backup.is_some());
        let silences = view.iter().flat_map(|view| view.silences().iter());
        let silences = silences.map(|(silence, _)| Arc::clone(silence)).collect();
        let name = polled.map_or("…", Observation::name);
        let silent = silent_labels(name, daemon);
        Some(Self {
            now,
            prepared,
            integrations: Vec::new(),
            local_integrations: Vec::new(),
            counts,
            up,
            paging: Arc::clone(confirmation.as_ref().map_or(&*NOTHING_READ, |it| &it.paging)),
            confirmation,
            rules: Rules::of(polled),
            firing,
            silences,
            silent,
            paging_failures,
            misses,
            observed,
            traffic,
        })
    }

    /// Adds what has to be read from a disk. This blocks.
    pub(super) fn read_files(&mut self, daemon: &Handle, tenants: &Tenants, options: &Options) {
        self.observed.storage = storage::findings(daemon, &options.storage.path);
        match tenants.finding(&self.prepared.config, self.now) {
            Some(warning) if warning.status.passes() => self.observed.pushes.push(warning),
            // Only this link fails `--forwarding` too, and stops a forwarder's heartbeat.
            failure => self.observed.alertmanagers.extend(failure),
        }

        self.observed.alertmanagers.extend(setup::missing_discovery_files(&self.prepared.config));

        self.observed.configuration.extend(setup::unloaded_file(options));

        if !self.notifies() {
            return;
        }
        let hasher = SettingsHasher::new(&self.prepared.config);
        let built = routed(&self.prepared).map(|integration| RoutedIntegration {
            id: integration.id().clone(),
            settings: hasher.hash(integration),
        });
        for integration in built.chain(reloads::held_integrations(&self.prepared)) {
            let is_local = self.prepared.config.root_of(&integration.id.receiver) != 0;
            let list = if is_local { &mut self.local_integrations } else { &mut self.integrations };
            list.push(integration);
        }
    }

    pub(super) fn backup(&self) -> Option<&Arc<Plan>> {
        backup_of(&self.prepared)
    }

    /// The integrations of the local routes.
    pub(super) fn local_routes(&self) -> impl Iterator<Item = &IntegrationId> {
        let own =
            if self.backup().is_some() { &self.local_integrations } else { &self.integrations };
        own.iter().map(|integration| &integration.id)
    }

    /// tocsin's own receivers are the backup, unless they get every alert.
    pub(super) fn receivers_name(&self) -> &'static str {
        if self.notifies() && self.backup().is_none() { "Receivers" } else { "Backup" }
    }

    /// Returns true if tocsin has receivers, and is not a shadow.
    pub(super) fn notifies(&self) -> bool {
        self.prepared.plan.is_some() && !self.prepared.is_shadow()
    }
}

async fn sender_findings(
    daemon: &Handle,
    options: &Options,
    senders: &Senders,
    polled: Option<&Observation>,
    address: Option<SocketAddr>,
    backup: Option<&Plan>,
) -> Option<Vec<Finding>> {
    let read = daemon.engine.read(|state| {
        let now = state.now;
        (now, state.engine.has_reported_deaths(now), state.watchdogs.is_over_limit(now))
    });
    let (now, is_reported, is_over_limit) = read.await?;

    let mut findings = rule_engine::silent(daemon, is_reported, now);
    findings.extend(is_over_limit.then(rule_engine::too_many_watchdogs));
    match polled {
        Some(polled) => {
            let own = rule_engine::findings(daemon, options, polled, address, now).into_iter();
            let needs_no_page =
                polled.silent.is_some() && is_reported == Some(true) && backup.is_none();
            findings.extend(own.map(|it| if needs_no_page { it.keeping_heartbeat() } else { it }));
            findings.extend(senders.besides(polled.name(), now));
        }
        None => findings.extend(senders.findings(address, now)),
    }
    Some(findings)
}

pub(super) fn backup_of(prepared: &PreparedDelivery) -> Option<&Arc<Plan>> {
    prepared.plan.as_ref().filter(|plan| plan.has_backup())
}
