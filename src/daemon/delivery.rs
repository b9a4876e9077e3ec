//! How an `alertmanager.yml` reaches local delivery: plan, templates and integrations are made ready first, and then
//! take effect together.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::sync::watch;

use super::options::LocalDelivery;
use super::template_files::load_templates;
use super::{Options, clock, fallback_name};
use crate::config::{AlertmanagerFile, Config, Coordinator, Refusal};
use crate::engine::{self, EntryDefinition, Plan, PlanDefinition};
use crate::history::Rules;
use crate::notify::{Context, Integration, build_receiver_integrations};
use crate::template::Zone;

/// What a configuration says to the engine's task.
#[derive(Debug, Default)]
pub(super) struct PreparedDelivery {
    /// The plan; `None` without an `alertmanager.yml`.
    pub(super) plan: Option<Arc<Plan>>,
    /// The integrations of the receivers that routes lead to.
    pub(super) integrations: Vec<Arc<Integration>>,
    /// Those of the other receivers: an old route may have led to them.
    pub(super) unrouted: Vec<Arc<Integration>>,
    pub(super) file: Option<Arc<AlertmanagerFile>>,
    /// Templates and what they see of the outside.
    pub(super) context: Option<Arc<Context>>,
    /// Where the rules stand in the files.
    pub(super) rules: Rules,
}

/// Local delivery takes the `alertmanager.yml`. Everything that can fail has been built before anything changes.
pub(super) fn subscribe(
    coordinator: &mut Coordinator,
    options: Options,
    external_url: Arc<str>,
) -> watch::Receiver<Arc<PreparedDelivery>> {
    let name = OnceLock::new();
    let (publish, prepared) = watch::channel(Arc::default());
    coordinator.subscribe(move |config: &Arc<Config>| {
        let prepared = match &config.alertmanager {
            None => PreparedDelivery { rules: Rules::of(config, None), ..PreparedDelivery::default() },
            Some(file) => {
                // Without Alertmanagers there is nothing to fall back from.
                let definition = if options.local == LocalDelivery::Fallback && config.forwards() {
                    let name = name.get_or_init(|| fallback_name::resolve(&options));
                    let entries = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
                    PlanDefinition {
                        entries: entries.map(EntryDefinition::from).collect(),
                        ..PlanDefinition::from_config(file, options.fallback(Arc::clone(name)))
                    }
                } else {
                    PlanDefinition::from_config(file, options.delivery())
                };
                let prepared = prepare(file, definition, &external_url, options.allow_exec)?;
                PreparedDelivery { rules: Rules::of(config, prepared.plan.clone()), ..prepared }
            }
        };
        let (prepared, publish) = (Arc::new(prepared), publish.clone());
        let forwards = config.forwards();
        let is_fallback = prepared.plan.as_ref().is_some_and(|plan| plan.options().fallback_after.is_some());
        let is_trigger_ignored = !is_fallback && !options.fallback_on.is_empty();
        Ok(Box::new(move || {
            if is_trigger_ignored {
                tracing::warn!(
                    component = "delivery",
                    "--delivery.fallback-on has no effect: it needs --delivery.local=fallback, a prometheus.yml with \
                     Alertmanagers and an alertmanager.yml"
                );
            }
            if let Some(plan) = &prepared.plan {
                say_who_notifies(plan.options(), forwards);
            }
            prepared.file.iter().for_each(|file| log_unused(file));
            for warning in prepared.warnings() {
                tracing::warn!(component = "configuration", "{warning}");
            }
            publish.send_replace(prepared);
        }))
    });
    prepared
}

fn prepare(
    file: &Arc<AlertmanagerFile>,
    mut definition: PlanDefinition,
    external_url: &Arc<str>,
    may_execute: bool,
) -> Result<PreparedDelivery, Refusal> {
    let context = Arc::new(Context {
        templates: load_templates(&file.templates)
            .map_err(|error| format!("failed to parse templates: {error}"))?,
        external_url: Arc::clone(external_url),
        zone: Zone::local("Local", jiff::tz::TimeZone::system),
        clock: clock::now,
        may_execute,
    });
    let (mut integrations, mut unrouted) = (Vec::new(), Vec::new());
    for receiver in &file.receivers {
        let built = build_receiver_integrations(receiver, &context);
        if file.is_routed(&receiver.name) {
            integrations.extend(built?);
        } else if let Ok(built) = built {
            unrouted.extend(built);
        } else {
            // Who is still to be notified by it that an alert is resolved cannot be: as if it were not in the file.
            definition.receivers.retain(|known| *known.name != *receiver.name);
        }
    }
    Ok(PreparedDelivery {
        plan: Some(Arc::new(Plan::new(definition)?)),
        integrations,
        unrouted,
        file: Some(Arc::clone(file)),
        context: Some(context),
        rules: Rules::default(),
    })
}

/// An Alertmanager that fails is tried this often.
const SHORTEST_FALLBACK: Duration = Duration::from_secs(5);

/// People may be notified twice, or not at all: the operator should know.
fn say_who_notifies(options: &engine::Options, forwards: bool) {
    match options.fallback_after {
        _ if options.shadow => tracing::warn!(
            component = "delivery",
            "Nobody is notified from here (--delivery.local=shadow): `tocsin history` says who would have been"
        ),
        None if !forwards => {}
        None => tracing::warn!(
            component = "delivery",
            "Alerts are forwarded and notified from here as well (--delivery.local=always): whoever both the \
             Alertmanagers and this alertmanager.yml notify gets every message twice"
        ),
        Some(after) if after < SHORTEST_FALLBACK => tracing::warn!(
            component = "delivery",
            ?after,
            "--delivery.fallback-after is shorter than the back-off between requests to an Alertmanager, so a \
             restart of one may cause duplicate notifications. Use {SHORTEST_FALLBACK:?} or more"
        ),
        Some(after) => tracing::info!(
            component = "delivery",
            ?after,
            name = options.fallback_name.as_deref(),
            "tocsin notifies only the alerts that no Alertmanager takes (--delivery.local=fallback)"
        ),
    }
}

/// Those whom no route leads to notify nobody, unless they still owe a resolve.
fn log_unused(file: &AlertmanagerFile) {
    for receiver in file.receivers.iter().filter(|receiver| !file.is_routed(&receiver.name)) {
        tracing::info!(
            component = "configuration",
            receiver = receiver.name,
            "skipping creation of receiver not referenced by any route"
        );
    }
}

impl PreparedDelivery {
    /// Whether others notify, and we only if they do not, or never: in a cluster nobody waits for us.
    pub(super) fn comes_last(&self) -> bool {
        let options = self.plan.as_ref().map(|plan| plan.options());
        options.is_some_and(|options| options.shadow || options.fallback_after.is_some())
    }

    /// Whether it is decided who is to be notified, and nobody is.
    pub(super) fn is_shadow(&self) -> bool {
        self.plan.as_ref().is_some_and(|plan| plan.options().shadow)
    }

    /// What does not prevent a start and is yet worth a warning, each with its place: what may mean something else than
    /// was meant, receivers that cannot work, texts that are no templates.
    pub(super) fn warnings(&self) -> Vec<String> {
        let (Some(file), Some(context)) = (&self.file, &self.context) else { return Vec::new() };
        let mut warnings: Vec<String> = file.notices.iter().map(ToString::to_string).collect();
        for route in file.route.walk() {
            for (name, source) in &route.labels {
                let template = context.templates.text(source);
                if let Err(error) = template.and_then(|template| template.check()) {
                    warnings.push(format!("{}: labels.{name}: {error}", route.position));
                }
            }
        }
        for integration in &self.integrations {
            let place = format!("{}: receiver {}", integration.position(), integration.id());
            if let Some(reason) = integration.broken() {
                warnings.push(format!("{place}: every notification will fail: {reason}"));
            }
            let broken = integration.broken_templates().into_iter();
            warnings
                .extend(broken.map(|fault| format!("{place}: {}: {}", fault.field, fault.error)));
        }
        warnings
    }
}
