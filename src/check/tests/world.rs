//! A sidecar's engine, confirmation and check in virtual time, beside a modeled Alertmanager.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args as _, FromArgMatches as _};

use super::model::{Labels, Route, Setup};
use crate::check::checker::{CheckMemory, Checker};
use crate::check::facts::{Facts, Rules};
use crate::check::receivers::RoutedIntegration;
use crate::check::settings::Hashes;
use crate::check::verdict::Verdict;
use crate::config::AlertmanagerFile;
use crate::config::alertmanager::Outline;
use crate::confirm::{
    ClusterState, ConfirmSettings, Confirmer, Counters, ListedAlert, NoLog, Question, ReadConfig,
    Reading, Series, SeriesCounts, UnknownReason,
};
use crate::daemon::backup::alertmanagers::logs::Summary;
use crate::daemon::reload::delivery::PreparedDelivery;
use crate::engine::{
    Cluster, DeliveryInput, Engine, EntryDefinition, Input, Plan, PlanDefinition, Scheduled,
    StoreLimits, VirtualRun, alert_hash,
};
use crate::flags::Options;
use crate::model::{
    Alert, ChangeOutcome, Contact, DeliveryOutcome, Destination, FailureReason, Fetch,
    ForwardOutcome, IntegrationId, LabelSet, MatcherMode, NameValidation, Notification, Refill,
    Timestamp, UpstreamMute,
};
use crate::remote::prometheus::Rule;

const START: Timestamp = Timestamp::from_unix(1_767_700_800, 0);
pub(super) const MINUTE: Duration = Duration::from_mins(1);
const ENTRY: [u8; 16] = [1; 16];
const URL: &str = "http://am/api/v2/alerts";

/// Its log stays empty: a delivery shows only in the counters.
pub(super) struct Alertmanager {
    routes: Route,
    plan: Arc<Plan>,
    started_at: Timestamp,
    counters: BTreeMap<Series, SeriesCounts>,
    flush_at: Timestamp,
    pub(super) is_up: bool,
    pub(super) silences_all: bool,
}

pub(super) struct World {
    setup: Setup,
    options: Options,
    pub(super) now: Timestamp,
    engine: Engine,
    scheduled: Scheduled,
    prepared: Arc<PreparedDelivery>,
    confirmer: Confirmer,
    summary: Arc<Summary>,
    checker: Checker,
    pub(super) alertmanager: Alertmanager,
    integrations: Vec<IntegrationId>,
    /// The key in the backup's configuration.
    pub(super) key: &'static str,
    /// How the backup fails. `None` while it works.
    pub(super) backup_failure: Option<DeliveryOutcome>,
    firing_since: Option<Timestamp>,
    /// The names of the firing alerts that the backup has accepted.
    pub(super) paged: BTreeSet<String>,
}

pub(super) fn rejected() -> DeliveryOutcome {
    let (error, reason) = ("401 Unauthorized".to_owned(), FailureReason::AuthError);
    DeliveryOutcome::Failed { error, reason, unconfirmed: false }
}

fn backup() -> IntegrationId {
    IntegrationId { receiver: "backup".into(), kind: "webhook".into(), index: 0 }
}

fn destination() -> Destination {
    Destination { set: ENTRY, url: URL.into() }
}

fn entries() -> Vec<EntryDefinition> {
    vec![EntryDefinition::new(ENTRY, &[], NameValidation::Utf8)]
}

fn label_set(labels: Labels) -> LabelSet {
    let all = [("alertname", labels.name), ("severity", labels.severity), ("team", labels.team)];
    all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

fn outline(text: &str) -> Arc<Plan> {
    let outline = Outline::parse(text).unwrap();
    Arc::new(Plan::new(PlanDefinition::from_outline(&outline)).unwrap())
}

fn series(kind: &str) -> Series {
    Series { kind: kind.into(), receiver: None }
}

fn zero_counters() -> BTreeMap<Series, SeriesCounts> {
    ["slack", "webhook"].map(|kind| (series(kind), SeriesCounts::default())).into()
}

fn confirmer(options: &Options, now: Timestamp) -> Confirmer {
    let (fallback_after, flags) = (options.backup.fallback_after, options.paging_flags());
    Confirmer::new(ConfirmSettings { fallback_after, flags }, now)
}

impl World {
    /// Starts with the setup's earlier routes.
    pub(super) fn new(setup: &Setup) -> Self {
        let arguments = ["tocsin", "--prometheus.url=http://prometheus"].map(str::to_owned);
        let command = Options::augment_args(clap::Command::new("tocsin"));
        let matches = command.get_matches_from(arguments.into_iter().chain(setup.flags()));
        let options = Options::from_arg_matches(&matches).unwrap().normalized().unwrap();
        let [routes, backup_routes] = &setup.earlier;
        let mut world = Self {
            setup: setup.clone(),
            now: START,
            engine: Engine::new(StoreLimits::default()),
            scheduled: Scheduled::default(),
            prepared: Arc::default(),
            confirmer: confirmer(&options, START),
            summary: Arc::default(),
            checker: Checker::new(options.clone(), CheckMemory::default()),
            options,
            alertmanager: Alertmanager {
                routes: routes.clone(),
                plan: outline(&routes.yaml("", "")),
                started_at: START,
                counters: zero_counters(),
                flush_at: START,
                is_up: true,
                silences_all: false,
            },
            integrations: vec![backup()],
            key: "first",
            backup_failure: None,
            firing_since: None,
            paged: BTreeSet::new(),
        };
        world.reload_backup(backup_routes);
        world.start();
        world
    }

    fn start(&mut self) {
        let (cluster, stopped_at) = (Cluster::default(), self.engine.ran_until());
        self.submit(Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
        self.engine.track_acceptances(&entries());
        if let Some(event) = self.engine.switch_outcomes(true) {
            self.submit(Input::Delivery(event));
        }
        self.submit(Input::Destinations([destination()].into_iter().collect()));
    }

    pub(super) fn reload_backup(&mut self, routes: &Route) {
        let text = routes.yaml("http://backup", "");
        let file =
            AlertmanagerFile::parse(Path::new("f.yml"), text.as_str(), MatcherMode::default());
        let definition =
            PlanDefinition::from_config(&file.unwrap(), self.options.backup("eu".into()));
        let plan =
            Arc::new(Plan::new(PlanDefinition { entries: entries(), ..definition }).unwrap());
        self.submit(Input::PlanApplied(Arc::clone(&plan)));
        self.prepared =
            Arc::new(PreparedDelivery { plan: Some(plan), ..PreparedDelivery::default() });
    }

    /// Only the check sees it, so it never delivers.
    pub(super) fn add_backup_integration(&mut self) {
        self.integrations.push(IntegrationId { index: 1, ..backup() });
    }

    pub(super) fn reload_alertmanager(&mut self, routes: &Route) {
        self.alertmanager.routes = routes.clone();
        self.alertmanager.plan = outline(&routes.yaml("", ""));
    }

    /// Only for a time when nothing fires, because its listing keeps the old name.
    pub(super) fn rename_alertmanager_receiver(&mut self, old: &str, new: &str) {
        self.alertmanager.plan = outline(&self.alertmanager.routes.yaml("", "").replace(old, new));
    }

    /// Keeps only what tocsin stores, and starts again after `downtime`.
    pub(super) fn restart(&mut self, downtime: Duration) {
        let results = self.engine.delivery().counts().integrations.clone();
        let snapshot = self.engine.snapshot().into_bytes();
        self.engine = Engine::restore(StoreLimits::default(), &snapshot[..]).unwrap();
        for (id, counts) in results {
            self.engine.restore_results(id.clone(), counts.succeeded_at, None);
            if let Some(failure) = counts.last_failure {
                self.engine.restore_failure(id, failure);
            }
        }
        let evidence = serde_json::to_string(&self.checker.evidence).unwrap();
        self.checker = Checker::new(self.options.clone(), serde_json::from_str(&evidence).unwrap());
        self.now = self.now + downtime;
        self.confirmer = confirmer(&self.options, self.now);
        self.summary = Arc::default();
        self.scheduled = Scheduled::default();
        self.start();
    }

    pub(super) fn restart_alertmanager(&mut self) {
        self.alertmanager.started_at = self.now;
        self.alertmanager.counters = zero_counters();
        self.alertmanager.flush_at = self.now;
    }

    pub(super) fn drill(&mut self) {
        self.verdict();
        let outcome = self.backup_failure.clone().unwrap_or(DeliveryOutcome::Delivered(None));
        self.engine.count_test(self.now, backup(), &outcome, false);
    }

    pub(super) fn count_delivery(&mut self, at: Timestamp) {
        self.engine.count_test(at, backup(), &DeliveryOutcome::Delivered(None), false);
    }

    pub(super) fn fire_every_rule(&mut self) {
        self.firing_since = Some(self.now);
    }

    pub(super) fn raise(&mut self, name: &'static str) {
        self.setup.rules[0].labels.name = name;
        self.fire_every_rule();
    }

    pub(super) fn resolve_every_rule(&mut self) {
        self.push(self.now);
        self.firing_since = None;
    }

    /// In each minute Prometheus pushes, tocsin forwards, and it reads the Alertmanager.
    pub(super) fn run(&mut self, minutes: u32) {
        for _ in 0..minutes {
            self.push(self.now + MINUTE * 4);
            self.forward();
            self.run_until(self.now + MINUTE);
            self.flush();
            self.confirm();
            self.engine.expire_failures(self.now, |_| false);
        }
    }

    fn push(&mut self, ends_at: Timestamp) {
        let Some(starts_at) = self.firing_since else { return };
        let alerts = self.setup.rules.iter().map(|rule| Alert {
            labels: label_set(rule.labels),
            annotations: LabelSet::default(),
            starts_at,
            ends_at,
            updated_at: self.now,
            generator_url: "".into(),
            timeout: false,
        });
        self.submit(Input::Alerts { alerts: alerts.collect(), path: None });
    }

    fn forward(&mut self) {
        let (destination, accepted) = (destination(), self.alertmanager.is_up);
        let ids = self
            .engine
            .backlog(
                self.now,
                &Contact::steady(&destination, Timestamp::ZERO),
                Fetch::new(Refill::Nothing, usize::MAX),
            )
            .ids();
        if accepted && !ids.is_empty() {
            let states = self
                .engine
                .batch(self.now, &Contact::steady(&destination, Timestamp::ZERO), &ids)
                .states;
            let outcomes = states.iter().map(|state| ForwardOutcome {
                id: state.id,
                sequence: state.sequence,
                change: state.change,
                outcome: ChangeOutcome::Delivered,
            });
            let (destination, outcomes) = (destination.clone(), outcomes.collect());
            self.submit(Input::Outcomes { destination, outcomes, notifies: true });
        }
        self.submit(Input::Attempted { destination, accepted });
    }

    /// Counts a request for each unmuted group, once per `group_interval`.
    fn flush(&mut self) {
        let Alertmanager { routes, counters, flush_at, silences_all, .. } = &mut self.alertmanager;
        if self.firing_since.is_none() || *silences_all || self.now < *flush_at {
            return;
        }
        *flush_at = self.now + MINUTE * 5;
        for route in self.setup.rules.iter().flat_map(|rule| routes.matching(rule.labels)) {
            if route.is_muted() || route.receiver == "none" {
                continue;
            }
            let kind = if route.receiver == "chat" { "slack" } else { "webhook" };
            let counts = counters.entry(series(kind)).or_default();
            counts.requests += 1;
            if self.setup.is_broken(route.receiver) {
                counts.failed_requests += 1;
                *counts.given_up.entry("clientError".into()).or_default() += 1;
            }
        }
    }

    fn confirm(&mut self) {
        let from = destination();
        self.confirmer.begin(self.now, self.engine.forwarded(self.now));
        let Alertmanager { plan, started_at, is_up, .. } = &self.alertmanager;
        if *is_up {
            self.confirmer.configured(&from, ReadConfig::Understood(Arc::clone(plan)));
            let reading = Reading {
                recount: None,
                started_at: *started_at,
                plan: Arc::clone(plan),
                reports_time_mutes: !self.setup.is_old,
                state: if self.setup.is_clustered {
                    Ok(ClusterState { log: Vec::new(), silences: Vec::new() })
                } else {
                    Err(NoLog::ClusteringOff("clustering is off".into()))
                },
                counters: Some(Counters {
                    has_failed_reload: false,
                    reloaded_at: (started_at.unix_seconds() as f64).to_bits(),
                    series: self.alertmanager.counters.clone(),
                }),
            };
            self.confirmer.read(&from, Ok(reading));
        } else {
            self.confirmer.read(&from, Err(UnknownReason::new("connection refused", "")));
        }
        for (from, questions) in self.confirmer.apply_logs_and_ask() {
            for question in questions {
                let listing = self.listing(&question);
                self.confirmer.listed(&from, &question, Ok(listing));
            }
        }
        let decision = self.confirmer.decide();
        self.summary = Arc::new(Summary::new(self.now, &self.confirmer, &decision));
        for event in decision.inputs {
            self.submit(Input::Delivery(event));
        }
    }

    fn listing(&self, question: &Question) -> Vec<ListedAlert> {
        let Some(starts_at) = self.firing_since else { return Vec::new() };
        let mut listing = Vec::new();
        let asked =
            self.setup.rules.iter().filter(|rule| question.names.contains(rule.labels.name));
        for rule in asked {
            let routes = self.alertmanager.routes.matching(rule.labels);
            for route in &routes {
                let mute = if self.alertmanager.silences_all {
                    Some(UpstreamMute::Silence("all".into()))
                } else if route.is_muted() && !self.setup.is_old {
                    Some(UpstreamMute::Time("always".into()))
                } else {
                    None
                };
                listing.push(ListedAlert {
                    hash: alert_hash(&label_set(rule.labels)),
                    starts_at,
                    group_starts_at: starts_at,
                    group_receiver: route.receiver.into(),
                    receivers: routes.iter().map(|route| route.receiver.into()).collect(),
                    mute,
                });
            }
        }
        listing
    }

    pub(super) fn verdict(&mut self) -> Verdict {
        let rules = self.setup.rules.iter().map(|rule| {
            let written = rule.written();
            let labels =
                Vec::from_iter(written.iter().map(|(name, value)| (*name, value.as_str())));
            Rule::for_test(rule.labels.name, &labels)
        });
        let integrations = self.integrations.iter().map(|id| RoutedIntegration {
            id: id.clone(),
            settings: Ok(Hashes { settings: self.key.to_owned(), tokens: String::new() }),
        });
        let live = self.engine.live(self.now);
        let facts = Facts {
            now: self.now,
            prepared: Arc::clone(&self.prepared),
            integrations: integrations.collect(),
            counts: self.engine.delivery().counts().integrations.clone(),
            up: if self.alertmanager.is_up { vec![URL.to_owned()] } else { Vec::new() },
            confirmation: Some(Arc::clone(&self.summary)),
            paging: Arc::clone(&self.summary.paging),
            rules: Rules::Known { version: 1, rules: rules.collect() },
            firing: live.alerts.iter().map(|alert| alert.alert.labels.clone()).collect(),
            silent: LabelSet::from_iter([
                ("alertname", "RuleEngineSilent"),
                ("severity", "critical"),
            ]),
            paging_failures: self.engine.paging_failures(self.now),
            misses: self.engine.untold_misses(self.now),
            ..Facts::default()
        };
        let verdict = self.checker.verdict(&facts);
        self.checker.evidence.loss.was_protected |= verdict.protected;
        verdict
    }
}

impl VirtualRun for World {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.scheduled)
    }

    fn deliver(&mut self, notification: Notification) {
        let outcome = self.backup_failure.clone().unwrap_or(DeliveryOutcome::Delivered(None));
        if self.backup_failure.is_none() {
            let firing =
                notification.alerts.iter().filter(|alert| !notification.is_resolved(alert));
            self.paged.extend(firing.map(|alert| alert.name().to_owned()));
        }
        self.scheduled.respond(self.now, notification.delivery, outcome);
    }
}
