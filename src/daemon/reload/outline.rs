//! `outlines.json` in the data directory: what each optional file defined when it was last valid.
//!
//! Suppose that `fallback.yml` has a typo at startup. If tocsin simply ran without it, the engine
//! would drop the backup's groups, and their incidents would never close. So the file's routes stay in
//! the plan, and its receivers are held.
//!
//! An outline is no copy of its file. Like the plan in the journal, it has no integration's
//! settings, so it has no secret and can notify no one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::delivery::PreparedDelivery;
use crate::config::{AlertmanagerFile, Config, ExpectedAlertConfig, FileKind, StandIn, TocsinFile};
use crate::daemon::storage::json_file::JsonFile;
use crate::engine::{self, PlanDefinition};
use crate::flags::Options;
use crate::model::format_duration;

/// By absolute path. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Outlines(BTreeMap<PathBuf, Outline>);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Outline {
    /// An `alertmanager.yml`.
    Routes { plan: PlanDefinition, resolve_timeout: Option<Duration> },
    /// A `tocsin.yml`. Its `plan` has only the extra receivers and the escalation rules.
    Extension { plan: PlanDefinition, jobs: Vec<Job>, has_flags: bool },
}

/// An entry of `expected_alerts`, under the same keys. Runs are recorded while its file is
/// disabled, or the repair would page for a job that has run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Job {
    name: String,
    matchers: Vec<String>,
    within: String,
    count_resolved: bool,
    labels: BTreeMap<String, String>,
}

impl From<&ExpectedAlertConfig> for Job {
    fn from(entry: &ExpectedAlertConfig) -> Self {
        Self {
            name: entry.name.clone(),
            matchers: entry.matchers.iter().map(ToString::to_string).collect(),
            within: format_duration(entry.within),
            count_resolved: entry.count_resolved,
            labels: entry.labels.iter().map(|(name, value)| (name.into(), value.into())).collect(),
        }
    }
}

impl Outline {
    fn of_routes(file: &AlertmanagerFile) -> Self {
        Self::Routes {
            plan: PlanDefinition::from_config(file, engine::Options::default()),
            resolve_timeout: file.sets_resolve_timeout.then_some(file.global.resolve_timeout),
        }
    }

    /// `joined` has the settings of every `tocsin.yml`.
    fn of_extension(path: &Path, joined: &TocsinFile, has_flags: bool) -> Self {
        let mut own = joined.clone();
        own.extra_receivers.retain(|it| it.position.file() == path);
        own.escalations.retain(|it| it.position.file() == path);
        own.expected_alerts.retain(|it| it.position.file() == path);

        let mut plan = PlanDefinition::default();
        plan.extend(&own);
        Self::Extension {
            plan,
            jobs: own.expected_alerts.iter().map(Job::from).collect(),
            has_flags,
        }
    }

    fn plan(&self) -> &PlanDefinition {
        let (Self::Routes { plan, .. } | Self::Extension { plan, .. }) = self;
        plan
    }

    /// A valid file of the same kind, with the names that other files can refer to.
    fn stand_in(&self) -> Value {
        match self {
            Self::Extension { jobs, .. } => json!({ "expected_alerts": jobs }),
            Self::Routes { plan, resolve_timeout } => {
                let named = |name: &Arc<str>| json!({ "name": name });
                let receivers = plan.receivers.iter().map(|it| named(&it.name));
                let intervals = plan.time_intervals.iter().map(|it| named(&it.name));
                let routes = plan.routes.iter().map(|it| it.receiver.as_ref());
                let mut routes =
                    routes.flatten().map(|name| json!({ "receiver": name, "continue": true }));
                let root = routes.next().unwrap_or_default();
                let mut file = json!({
                    "route": { "receiver": root["receiver"], "routes": Vec::from_iter(routes) },
                    "receivers": Vec::from_iter(receivers),
                    "time_intervals": Vec::from_iter(intervals),
                });
                if let Some(timeout) = resolve_timeout {
                    file["global"] = json!({ "resolve_timeout": format_duration(*timeout) });
                }
                file
            }
        }
    }
}

fn key(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

fn file(storage: &Path) -> JsonFile {
    JsonFile::new(storage.join("outlines.json"), "configuration", "the optional files' outlines")
}

impl Outlines {
    pub(super) async fn load(storage: &Path) -> Self {
        file(storage).load("an invalid file stops the startup").await.unwrap_or_default()
    }

    /// The outlines of a configuration's optional files. A disabled file keeps the one in `self`.
    pub(super) fn updated(&self, config: &Config, options: &Options) -> Self {
        let mut roots = config.roots();
        let files = config.files.iter().filter(|_| config.forwards());
        let outlines = files.filter_map(|(kind, path, _)| {
            let outline = match kind {
                FileKind::Prometheus => return None,
                FileKind::Alertmanager => Outline::of_routes(roots.next()?),
                FileKind::Tocsin => {
                    let has_flags = options.sources.file.as_ref() == Some(path);
                    Outline::of_extension(path, config.tocsin.as_ref()?, has_flags)
                }
            };
            let kept = self.0.get(&key(path)).filter(|_| config.is_disabled(path));
            Some((key(path), kept.cloned().unwrap_or(outline)))
        });
        Self(outlines.collect())
    }

    /// A stand-in for each of `paths` that tocsin can run without. The files with routes come first.
    pub(super) fn stand_ins(&self, paths: &[PathBuf], options: &Options) -> Vec<StandIn> {
        let known = paths.iter().filter_map(|path| Some((path, self.0.get(&key(path))?)));
        // A file that is not even YAML has yielded no flags, and tocsin must not run without them.
        let mut known = Vec::from_iter(known.filter(|(path, outline)| {
            !matches!(outline, Outline::Extension { has_flags: true, .. })
                || options.sources.file.as_ref() == Some(*path)
        }));
        known.sort_by_key(|(_, outline)| matches!(outline, Outline::Extension { .. }));

        let stand_in = |(path, outline): (&PathBuf, &Outline)| StandIn {
            path: path.clone(),
            text: outline.stand_in().to_string(),
        };
        known.into_iter().map(stand_in).collect()
    }

    /// The routes of a root. Those of a disabled file come from its outline.
    pub(super) fn routes(
        &self,
        config: &Config,
        file: &AlertmanagerFile,
        options: engine::Options,
    ) -> PlanDefinition {
        let path = file.route.position.file();
        match self.0.get(&key(path)).filter(|_| config.is_disabled(path)) {
            Some(outline) => PlanDefinition { options, ..outline.plan().clone() },
            None => PlanDefinition::from_config(file, options),
        }
    }

    /// Holds the receivers of the disabled files. Also adds the extra receivers and escalation rules
    /// that the stand-ins lack.
    pub(super) fn hold(&self, config: &Config, definition: &mut PlanDefinition) {
        let mut held = BTreeSet::new();
        for outline in config.disabled.iter().filter_map(|path| self.0.get(&key(path))) {
            let mut plan = outline.plan().clone();
            if matches!(outline, Outline::Extension { .. }) {
                // A valid file may have taken a name over.
                plan.receivers
                    .retain(|it| !config.receivers().any(|valid| *valid.name == *it.name));
                definition.receivers.extend_from_slice(&plan.receivers);
                definition.escalations.append(&mut plan.escalations);
            }
            let notifying = plan.receivers.into_iter().filter(|it| !it.integrations.is_empty());
            held.extend(notifying.map(|it| it.name));
        }

        // These need the `global` and the templates of their root.
        if let Some(tocsin) = &config.tocsin
            && let Some(root) = config.roots().nth(tocsin.extends)
            && config.is_disabled(root.route.position.file())
        {
            held.extend(tocsin.extra_receivers.iter().map(|it| Arc::from(it.name.as_str())));
        }
        definition.options.held_receivers = held;
    }
}

/// Keeps the file up to date. A tocsin without optional files writes none.
pub(crate) async fn save_changes(
    storage: PathBuf,
    mut prepared: watch::Receiver<Arc<PreparedDelivery>>,
) {
    let (stored, changes) = watch::channel(Arc::<Outlines>::default());
    let follow = async move {
        loop {
            let outlines = Arc::clone(&prepared.borrow_and_update().outlines);
            if *stored.borrow() != outlines {
                stored.send_replace(outlines);
            }
            if prepared.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::join!(follow, file(&storage).save_changes(changes));
}
