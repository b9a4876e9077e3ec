//! Applies an `alertmanager.yml` to local delivery. The plan, templates and integrations are built
//! first and then take effect together.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;

use super::external_url::ExternalUrl;
use super::outline::Outlines;
use super::template_files::load_templates;
use super::warnings;
use crate::config::{AlertmanagerFile, Config, Coordinator, SubscriberError, TocsinFile, Warning};
use crate::daemon::backup::prometheus::{is_implied, unproven_entry};
use crate::daemon::clock;
use crate::daemon::storage::fallback_name;
use crate::engine::{self, EntryDefinition, GroupView, Plan, PlanDefinition};
use crate::flags::Options;
use crate::history::Rules;
use crate::model::IntegrationId;
use crate::notify::{Integration, NotifyContext, build_with_misses};
use crate::template::Zone;

/// Everything that the engine task needs from one configuration.
#[derive(Debug, Clone, Default)]
pub(crate) struct PreparedDelivery {
    pub(crate) config: Arc<Config>,
    /// `None` without an `alertmanager.yml`.
    pub(crate) plan: Option<Arc<Plan>>,
    /// The integrations of receivers that a route, an escalation rule or a test uses.
    pub(crate) integrations: Vec<Arc<Integration>>,
    /// The integrations of the other receivers. They may still have to send resolves for a route
    /// that was removed.
    pub(crate) unrouted: Vec<Arc<Integration>>,
    /// [`Config::leading_root`], with the receivers of both roots.
    pub(crate) file: Option<Arc<AlertmanagerFile>>,
    pub(crate) tocsin: Option<Arc<TocsinFile>>,
    /// Each root's templates, and the environment that they are rendered in.
    pub(crate) contexts: Vec<Arc<NotifyContext>>,
    /// The file and line of each route and inhibition rule.
    pub(crate) rules: Rules,
    /// The entries of `alertmanagers`; `None` without `--delivery.confirm`.
    pub(crate) confirmed_entries: Option<Vec<EntryDefinition>>,
    /// Problems in any config file that do not prevent startup.
    pub(crate) warnings: Vec<Warning>,
    /// What the next startup needs if one of the optional files is invalid by then.
    pub(crate) outlines: Arc<Outlines>,
}

/// Publishes the configuration. A backup for the Alertmanagers that Prometheus lists has a second
/// version, which applies until forwarding to them has worked.
#[derive(Debug, Default)]
pub(crate) struct DeliverySwitch {
    publish: watch::Sender<Arc<PreparedDelivery>>,
    versions: Mutex<Versions>,
}

#[derive(Debug, Default)]
struct Versions {
    normal: Arc<PreparedDelivery>,
    unproven: Option<Arc<PreparedDelivery>>,
    is_proven: bool,
    /// The name in the group keys, once a configuration has needed one.
    name: Option<Arc<str>>,
    /// Those of the last run. They are read only if a file is invalid at startup.
    outlines: Arc<Outlines>,
}

impl DeliverySwitch {
    pub(crate) fn set_proven(&self, is_proven: bool) {
        self.update(|versions| versions.is_proven = is_proven);
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<PreparedDelivery>> {
        self.publish.subscribe()
    }

    pub(crate) fn name(&self) -> Option<Arc<str>> {
        self.versions().name.clone()
    }

    pub(super) fn outlines(&self) -> Arc<Outlines> {
        Arc::clone(&self.versions().outlines)
    }

    pub(super) fn set_outlines(&self, outlines: Outlines) {
        self.versions().outlines = Arc::new(outlines);
    }

    /// Changes the name in the group keys, without reading the files again.
    pub(crate) fn rename(&self, name: &Arc<str>) {
        self.update(|versions| versions.name = Some(Arc::clone(name)));
    }

    /// Blocks on the disk the first time.
    fn resolve_name(&self, options: &Options) -> Arc<str> {
        let name = self.name().unwrap_or_else(|| fallback_name::resolve(options));
        Arc::clone(self.versions().name.get_or_insert(name))
    }

    fn versions(&self) -> MutexGuard<'_, Versions> {
        self.versions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, change: impl FnOnce(&mut Versions)) {
        let mut versions = self.versions();
        change(&mut versions);

        // This also covers a reload that was prepared before the name changed.
        let Versions { normal, unproven, name, .. } = &mut *versions;
        for version in std::iter::once(normal).chain(unproven) {
            if let Some(renamed) = name.as_ref().and_then(|name| version.renamed(name)) {
                *version = Arc::new(renamed);
            }
        }

        let unproven = versions.unproven.as_ref().filter(|_| !versions.is_proven);
        let active = unproven.unwrap_or(&versions.normal);
        self.publish.send_if_modified(|old| {
            !Arc::ptr_eq(&std::mem::replace(old, Arc::clone(active)), active)
        });
    }
}

/// Rebuilds local delivery at each reload. Everything that can fail happens before the commit.
pub(crate) fn subscribe(
    coordinator: &mut Coordinator,
    options: Options,
    external_url: ExternalUrl,
) -> (watch::Receiver<Arc<PreparedDelivery>>, Arc<DeliverySwitch>) {
    let switch = Arc::<DeliverySwitch>::default();
    let subscribed = (switch.subscribe(), Arc::clone(&switch));

    coordinator.subscribe(move |config: &Arc<Config>| {
        if config.prometheus.is_none() && config.roots().count() > 1 {
            return Err(LOCAL_ROUTES_ALONE.into());
        }
        let outlines = switch.outlines();
        let entries = || {
            let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
            entries.map(EntryDefinition::from).collect()
        };
        let prepared = match config.leading_root() {
            None => {
                PreparedDelivery { rules: Rules::of(config, None), ..PreparedDelivery::default() }
            }
            Some(file) => {
                let mut definition =
                    define(config, file, &options, &outlines, || switch.resolve_name(&options));
                outlines.hold(config, &mut definition);
                let has_local_routes = definition.options.local_name.is_some();
                if definition.options.fallback_name.is_some()
                    || (has_local_routes && options.notifications.copy_silences)
                {
                    definition.entries = entries();
                }
                let prepared = prepare(
                    config,
                    file,
                    definition,
                    &external_url,
                    options.notifications.allow_exec,
                )?;
                PreparedDelivery { rules: rules_of(config, prepared.plan.as_ref()), ..prepared }
            }
        };

        let warnings =
            warnings::collect(&options, config, &prepared.contexts, &prepared.integrations);
        let prepared = Arc::new(PreparedDelivery {
            config: Arc::clone(config),
            tocsin: config.tocsin.clone(),
            confirmed_entries: options.backup.confirm.then(entries),
            warnings,
            outlines: Arc::new(outlines.updated(config, &options)),
            ..prepared
        });
        let unproven = prepared.unproven()?.map(Arc::new);

        let switch = Arc::clone(&switch);
        let config = Arc::clone(config);
        let forwards = config.forwards();
        Ok(Box::new(move || {
            if let Some(plan) = &prepared.plan {
                log_delivery_mode(plan.options(), forwards);
                if plan.escalates_from_backup() {
                    tracing::warn!(component = "delivery", "{ESCALATION_IN_BACKUP}");
                }
            }
            log_unused(&config);
            for warning in &prepared.warnings {
                tracing::warn!(component = "configuration", "{warning}");
            }
            switch.update(|versions| (versions.normal, versions.unproven) = (prepared, unproven));
        }))
    });
    subscribed
}

const LOCAL_ROUTES_ALONE: &str = "--delivery.local-routes needs Alertmanagers to forward to, but \
    tocsin is in standalone mode. Pass a prometheus.yml with --config.file, or move the local routes \
    into the alertmanager.yml";

/// A stand-in lacks the positions of its file's rules.
fn rules_of(config: &Config, plan: Option<&Arc<Plan>>) -> Rules {
    if config.roots().any(|file| config.is_disabled(file.route.position.file())) {
        Rules::of(config, None).for_plan(plan)
    } else {
        Rules::of(config, plan.cloned())
    }
}

/// `file` is [`Config::leading_root`], and `name` gives the name in the group keys.
fn define(
    config: &Config,
    file: &AlertmanagerFile,
    options: &Options,
    outlines: &Outlines,
    name: impl Fn() -> Arc<str>,
) -> PlanDefinition {
    let flags = match (&config.alertmanager, &config.local_routes) {
        (Some(_), Some(local)) => {
            let flags = engine::Options {
                local_name: Some(name()),
                hides_copies: !options.notifications.copy_silences,
                ..options.backup(name())
            };
            let mut both = outlines.routes(config, file, flags);
            both.add_local_routes(outlines.routes(config, local, engine::Options::default()));
            return both;
        }
        // Without Alertmanagers, tocsin is their replacement.
        _ if options.is_shadow() || !config.forwards() => options.delivery(),
        (Some(_), None) => options.backup(name()),
        (None, _) => options.local_routes(name()),
    };
    outlines.routes(config, file, flags)
}

fn prepare(
    config: &Config,
    file: &Arc<AlertmanagerFile>,
    mut definition: PlanDefinition,
    external_url: &ExternalUrl,
    allow_exec: bool,
) -> Result<PreparedDelivery, SubscriberError> {
    let mut contexts = Vec::new();
    for root in config.roots() {
        let mut templates = load_templates(&root.templates)
            .map_err(|error| format!("failed to parse templates: {error}"))?;
        if contexts.is_empty() && definition.options.fallback_name.is_some() {
            templates = templates.with_backup_defaults(&external_url.access)?;
        }
        contexts.push(Arc::new(NotifyContext {
            templates,
            external_url: Arc::clone(&external_url.url),
            zone: Zone::local("Local", jiff::tz::TimeZone::system),
            clock: clock::now,
            allow_exec,
        }));
    }

    // Alertmanager's default messages show only labels, and `PagesMissed` has its alerts in annotations.
    let options = &definition.options;
    let for_misses = match contexts.first() {
        Some(local) if options.pagers.is_some() && options.fallback_name.is_none() => {
            let templates = local.templates.clone().with_backup_defaults(&external_url.access)?;
            Some(Arc::new(NotifyContext { templates, ..NotifyContext::clone(local) }))
        }
        _ => None,
    };

    let mut file = Arc::clone(file);
    for receiver in config.local_routes.iter().flat_map(|local| &local.receivers) {
        if config.root_of(&receiver.name) != 0 {
            Arc::make_mut(&mut file).receivers.push(receiver.clone());
        }
    }

    let mut integrations = Vec::new();
    let mut unrouted = Vec::new();
    config.tocsin.iter().for_each(|file| definition.extend(file));
    let held = definition.options.held_receivers.clone();
    for receiver in config.receivers().filter(|it| !held.contains(it.name.as_str())) {
        let context = &contexts[config.root_of(&receiver.name)];
        let built = build_with_misses(receiver, context, for_misses.as_ref());
        if is_needed(config, &receiver.name) {
            integrations.extend(built?);
        } else if let Ok(built) = built {
            unrouted.extend(built);
        } else {
            // A receiver that cannot be built cannot send pending resolves either, so treat it as
            // removed.
            definition.receivers.retain(|known| *known.name != *receiver.name);
        }
    }

    Ok(PreparedDelivery {
        plan: Some(Arc::new(Plan::new(definition)?)),
        integrations,
        unrouted,
        file: Some(file),
        contexts,
        ..PreparedDelivery::default()
    })
}

/// Returns true if a route, an escalation rule or a test leads to this receiver.
fn is_needed(config: &Config, receiver: &str) -> bool {
    config.uses(receiver) || config.tocsin.iter().any(|file| file.test_of(receiver).is_some())
}

/// Startup and `check-config` say this if there are both Alertmanagers and escalation rules.
pub(crate) const ESCALATION_IN_BACKUP: &str = "With --delivery.local=fallback, escalation rules apply only to alerts that need \
     the backup. They do nothing while an Alertmanager is healthy";

/// The longest backoff between retries to a failing Alertmanager.
const MIN_FALLBACK_AFTER: Duration = Duration::from_secs(5);

/// Logs the delivery mode. A shadow, and a backup that may page needlessly, get a warning.
fn log_delivery_mode(options: &engine::Options, forwards: bool) {
    match options.fallback_after {
        _ if options.shadow => tracing::warn!(
            component = "delivery",
            "Shadow mode (--delivery.local=shadow): tocsin sends no notifications. `tocsin \
             history` shows what it would have sent"
        ),
        None if !forwards => {}
        None => tracing::info!(
            component = "delivery",
            "tocsin forwards alerts and also notifies its local routes. Receivers that are \
             configured both there and in the Alertmanagers get duplicates"
        ),
        Some(after) if after < MIN_FALLBACK_AFTER => tracing::warn!(
            component = "delivery",
            ?after,
            "--delivery.fallback-after is shorter than the backoff between requests to an \
             Alertmanager, so a restart of one may cause duplicate notifications. Use \
             {MIN_FALLBACK_AFTER:?} or more"
        ),
        Some(after) if options.local_name.is_some() => tracing::info!(
            component = "delivery",
            ?after,
            name = options.fallback_name.as_deref(),
            "tocsin notifies its local routes of every alert, and the backup of those that no \
             Alertmanager accepts, or that are overdue"
        ),
        Some(after) => tracing::info!(
            component = "delivery",
            ?after,
            name = options.fallback_name.as_deref(),
            "tocsin notifies only the alerts that no Alertmanager accepts, or that are overdue \
             (--delivery.local=fallback)"
        ),
    }
}

/// Logs the receivers that nothing leads to.
fn log_unused(config: &Config) {
    for receiver in config.receivers().filter(|receiver| !is_needed(config, &receiver.name)) {
        tracing::info!(
            component = "configuration",
            receiver = receiver.name,
            "skipping creation of receiver not referenced by any route"
        );
    }
}

impl PreparedDelivery {
    /// See [`DeliverySwitch`].
    fn unproven(&self) -> Result<Option<Self>, SubscriberError> {
        let plan = self.plan.as_ref().filter(|plan| plan.has_backup() && is_implied(&self.config));
        let Some(plan) = plan else { return Ok(None) };
        let entries = self.config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        let entries = entries.map(|entry| unproven_entry(*entry.hash().as_bytes())).collect();
        self.with_plan(PlanDefinition { entries, ..plan.definition().clone() }).map(Some)
    }

    /// `None` if its group keys have this name, or no name.
    fn renamed(&self, name: &Arc<str>) -> Option<Self> {
        let mut definition = self.plan.as_ref()?.definition().clone();
        let engine::Options { fallback_name, local_name, .. } = &mut definition.options;
        let mut names = Vec::from_iter(fallback_name.iter_mut().chain(local_name));
        names.first().filter(|old| ***old != *name)?;
        names.iter_mut().for_each(|old| **old = Arc::clone(name));
        // A name cannot make a valid plan invalid.
        self.with_plan(definition).ok()
    }

    fn with_plan(&self, definition: PlanDefinition) -> Result<Self, SubscriberError> {
        let plan = Some(Arc::new(Plan::new(definition)?));
        Ok(Self { rules: rules_of(&self.config, plan.as_ref()), plan, ..self.clone() })
    }

    /// The integrations of the disabled files. They are not built, but their state must be kept.
    pub(crate) fn held_integrations(&self) -> impl Iterator<Item = &IntegrationId> {
        let receivers = self.plan.iter().flat_map(|plan| {
            plan.options().held_receivers.iter().filter_map(|name| plan.receiver(name))
        });
        receivers.flat_map(|receiver| receiver.integrations.iter().map(|(id, _)| id))
    }

    /// The templates of the group's root.
    pub(crate) fn context_of(&self, group: &GroupView) -> Option<&Arc<NotifyContext>> {
        let plan = self.plan.as_ref()?;
        let root = plan.root_of(&group.options.role);
        self.contexts.get(plan.roots().iter().position(|it| *it == root)?)
    }

    /// Returns true for a backup or a shadow. Cluster peers must not wait for either.
    pub(crate) fn comes_last(&self) -> bool {
        self.is_shadow() || self.plan.as_ref().is_some_and(|plan| plan.has_backup())
    }

    /// Returns true if notifications are only recorded, not sent.
    pub(crate) fn is_shadow(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.options().shadow)
    }
}
