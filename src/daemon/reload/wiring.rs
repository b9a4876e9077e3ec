//! Subscribes each component to the configuration coordinator. A subscriber first prepares whatever
//! can fail, and commits only if all others succeeded too.
//!
//! Startup, reload and `check-config` share this path, so they agree on whether a file is valid.

use std::net::SocketAddr;
use std::sync::Arc;

use prometheus::Registry;
use tokio::sync::{mpsc, watch};

use super::delivery::{self, DeliverySwitch, PreparedDelivery};
use super::external_url::ExternalUrl;
use crate::config::{
    AlertmanagerConfig, Config, ConfigError, Coordinator, IntakeRules, SdConfig, intake_rules,
};
use crate::daemon::actor::forward_store::ForwardStore;
use crate::daemon::actor::mailbox::EngineHandle;
use crate::daemon::backup::alertmanagers::Upstream;
use crate::daemon::backup::alertmanagers::logs;
use crate::daemon::backup::prometheus::implied_config;
use crate::daemon::clock;
use crate::discovery::{self, DiscoverySet, TargetGroup, TargetSets};
use crate::flags::{DeliveryMode, Options};
use crate::forward::{
    self, AddressError, HttpPost, Post, SetConfig, alertmanagers_from_group, is_own,
};
use crate::net::{NetError, WebSettings};

/// The components that depend on the configuration, subscribed but not running yet.
pub(crate) struct Wiring {
    /// This instance's ID in `Tocsin-Path`. It is random at each startup, so that instances with a
    /// copied data directory still differ.
    pub(crate) id: Arc<str>,
    pub(crate) coordinator: Coordinator,
    pub(crate) rules: watch::Receiver<Arc<IntakeRules>>,
    /// The configuration text for the status API.
    pub(crate) status_text: watch::Receiver<Arc<str>>,
    pub(crate) delivery: watch::Receiver<Arc<PreparedDelivery>>,
    pub(crate) delivery_switch: Arc<DeliverySwitch>,
    pub(crate) upstream: Arc<Upstream>,
    pub(crate) manager: forward::Manager,
    pub(crate) discovery: discovery::ManagerTask,
    pub(crate) discovery_failures: discovery::Failures,
    pub(crate) targets: mpsc::Receiver<TargetSets>,
}

impl Wiring {
    /// `listeners` are the server's own addresses, and `external_url` is the base of links in
    /// notifications.
    pub(crate) fn new(
        options: &Options,
        engine: &EngineHandle,
        listeners: Vec<SocketAddr>,
        external_url: &str,
        registry: &Registry,
    ) -> anyhow::Result<Self> {
        let implied =
            options.config.prometheus_url.as_ref().map(|_| implied_config()).transpose()?;
        let mut coordinator = Coordinator::new(
            options.config.files.clone(),
            Box::new(|name| std::env::var(name).ok()),
        )
        .with_local_routes(
            options.config.local_routes.clone(),
            options.config.local == DeliveryMode::Always,
        )
        .with_flags_in(options.sources.command_line.config_files())
        .with_matcher_mode(options.config.features.matcher_mode)
        .with_default_prometheus(implied)
        .with_expand_env(options.config.expand_env);

        if let Some(file) = options.web.config_file.clone() {
            // The server reads this file itself. Reading it here makes a reload report its errors.
            coordinator.subscribe(move |_config| {
                WebSettings::read(Some(&file))?;
                Ok(Box::new(|| {}))
            });
        }
        logs::subscribe(&mut coordinator, options);

        let id: Arc<str> = Arc::from(uuid::Uuid::new_v4().to_string());
        let rules = intake_rules::subscribe(
            &mut coordinator,
            options.alerts.relabel,
            options.config.features.matcher_mode,
        );
        let status_text = subscribe_status(&mut coordinator);
        let upstream =
            Arc::new(Upstream::new(options, engine.clone(), Arc::clone(&id), &mut coordinator));
        let external_url = ExternalUrl::new(external_url, options, &listeners);
        let (delivery, delivery_switch) =
            delivery::subscribe(&mut coordinator, options.clone(), external_url);

        let manager = forward::Manager::new(
            forward_options(options, Arc::clone(&id), listeners.clone()),
            Arc::new(ForwardStore {
                engine: engine.clone(),
                upstream: Arc::clone(&upstream),
                storage: options.storage.path.clone(),
            }),
            forward::Metrics::new(registry)?,
        );
        let (discovery_manager, discovery, targets) =
            discovery::Manager::new(discovery::Metrics::new(registry)?);
        subscribe_forwarding(&mut coordinator, &manager, &discovery_manager, listeners, options);

        Ok(Self {
            id,
            coordinator,
            rules,
            status_text,
            delivery,
            delivery_switch,
            upstream,
            manager,
            discovery,
            discovery_failures: discovery_manager.failures(),
            targets,
        })
    }
}

fn forward_options(
    options: &Options,
    id: Arc<str>,
    listeners: Vec<SocketAddr>,
) -> forward::Options {
    forward::Options {
        queue_capacity: options.forwarding.queue_capacity.max(1),
        max_batch_size: options.forwarding.batch_size,
        drain_on_shutdown: options.forwarding.drain,
        drain_timeout: options.forwarding.drain_deadline,
        id,
        listeners,
        clock: Arc::new(clock::now),
        seed: fastrand::u64(..),
    }
}

/// Subscribes forwarding and discovery to the `alerting` section. Clients and providers are built
/// before the commit. `listeners` are the server's own addresses.
fn subscribe_forwarding(
    coordinator: &mut Coordinator,
    manager: &forward::Manager,
    discovery: &discovery::Manager,
    listeners: Vec<SocketAddr>,
    &Options { skips_service_account, .. }: &Options,
) {
    let notifier = manager.clone();
    coordinator.subscribe(move |config: &Arc<Config>| {
        check_static_targets(alertmanagers(config), &listeners)?;
        let sets = alertmanagers(config)
            .iter()
            .map(forwarding_set)
            .collect::<Result<Vec<_>, NetError>>()?;
        let notifier = notifier.clone();
        Ok(Box::new(move || notifier.apply_config(forward::Prepared { sets })))
    });

    let discovery = discovery.clone();
    coordinator.subscribe(move |config: &Arc<Config>| {
        let sets =
            alertmanagers(config).iter().enumerate().map(|(index, alertmanager)| DiscoverySet {
                id: alertmanager.hash().to_string(),
                config: format!("config-{index}"),
                service_discovery: (alertmanager.service_discovery.iter())
                    .filter(|source| !(skips_service_account && source.needs_service_account()))
                    .cloned()
                    .collect(),
            });
        let prepared = discovery.prepare(sets.collect())?;
        let discovery = discovery.clone();
        Ok(Box::new(move || discovery.commit(prepared)))
    });
}

fn alertmanagers(config: &Config) -> &[AlertmanagerConfig] {
    config.prometheus.as_ref().map_or(&[], |prometheus| &prometheus.alerting.alertmanagers)
}

/// Rejects a static target that is a URL, as Prometheus does, and a `prometheus.yml` whose only
/// Alertmanager is tocsin itself. That happens when tocsin is given Prometheus's own file.
fn check_static_targets(
    alertmanagers: &[AlertmanagerConfig],
    listeners: &[SocketAddr],
) -> Result<(), ConfigError> {
    let mut own = None;
    let mut has_others = false;
    for alertmanager in alertmanagers {
        let set = SetConfig::from(alertmanager);
        for source in &alertmanager.service_discovery {
            let SdConfig::Static(groups) = source else {
                has_others = true;
                continue;
            };
            for group in groups {
                let targets = TargetGroup::new(String::new(), &group.targets, group.labels.clone());
                let found = alertmanagers_from_group(&targets, &set);
                if let Some(error) =
                    found.errors.iter().find(|it| matches!(it, AddressError::Url(_)))
                {
                    return Err(ConfigError::at(&group.position, error.to_string()));
                }

                let urls = found.active;
                has_others |= urls.iter().any(|url| !is_own(url, listeners));
                own = own.or_else(|| urls.first().map(|url| (url.clone(), &group.position)));
            }
        }
    }

    own.filter(|_| !has_others).map_or(Ok(()), |(url, position)| {
        Err(ConfigError::at(
            position,
            format!(
                "the only Alertmanager is this tocsin itself ({url}): give tocsin its own \
                 prometheus.yml that lists the real Alertmanagers, and list tocsin only in \
                 Prometheus's file"
            ),
        ))
    })
}

fn forwarding_set(config: &AlertmanagerConfig) -> Result<(SetConfig, Arc<dyn Post>), NetError> {
    Ok((SetConfig::from(config), Arc::new(HttpPost::new(config, clock::now)?)))
}

/// The configuration text for `GET /api/v2/status`, with secrets redacted.
fn subscribe_status(coordinator: &mut Coordinator) -> watch::Receiver<Arc<str>> {
    let (publish, text) = watch::channel(Arc::from(""));
    coordinator.subscribe(move |config: &Arc<Config>| {
        let status_text: Arc<str> = match (config.leading_root(), &config.prometheus) {
            (Some(alertmanager), _) => Arc::from(alertmanager.to_yaml()),
            (None, None) => Arc::from(""),
            (None, Some(prometheus)) => {
                let alerting = &prometheus.alerting;
                Arc::from(format!(
                    "# prometheus.yml: {} external labels, {} alert relabelling rules, {} \
                     Alertmanager entries\n",
                    prometheus.external_labels.len(),
                    alerting.alert_relabel_configs.rules().len(),
                    alerting.alertmanagers.len()
                ))
            }
        };
        let publish = publish.clone();
        Ok(Box::new(move || {
            publish.send_replace(status_text);
        }))
    });
    text
}
