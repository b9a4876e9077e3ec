//! Maps routes, inhibition rules and relabelling rules to their file and line. Routes and
//! inhibition rules are identified by their index in the engine's plan.

use std::path::PathBuf;
use std::sync::Arc;

use crate::config::alertmanager::{Located, RouteConfig};
use crate::config::{AlertmanagerConfig, AlertmanagerFile, Config, ConfigHash, FileKind, Position};
use crate::engine::Plan;
use crate::model::{LabelSet, Matchers, Relabelled, relabel};

/// A configuration rule and its location.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
pub struct Rule {
    /// A short description, such as a route's matchers.
    pub text: String,
    pub file: String,
    /// 0 if unknown.
    pub line: u32,
}

static UNKNOWN: Rule = Rule { text: String::new(), file: String::new(), line: 0 };

impl Rule {
    fn new(text: String, position: &Position) -> Self {
        Self { text, file: position.file().display().to_string(), line: position.line() }
    }
}

/// The rules of one configuration. Cloning is cheap.
#[derive(Debug, Clone, Default)]
pub struct Rules(Arc<RuleTables>);

#[derive(Debug, Default)]
struct RuleTables {
    /// Each route with its parent's index and the time intervals that it refers to.
    routes: Vec<(usize, Rule, Vec<Located<String>>)>,
    inhibit_rules: Vec<Rule>,
    /// The `alertmanagers` entries with their hashes.
    alertmanagers: Vec<(ConfigHash, AlertmanagerConfig)>,
    /// The configuration files with their MD5 sums.
    files: Vec<(FileKind, PathBuf, String)>,
    plan: Option<Arc<Plan>>,
}

impl Rules {
    /// Collects the rules of all configuration files.
    #[must_use]
    pub fn of(config: &Config, plan: Option<Arc<Plan>>) -> Self {
        let mut tables = config.alertmanager.as_deref().map(RuleTables::new).unwrap_or_default();
        let alertmanagers = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        tables.alertmanagers = alertmanagers.map(|entry| (entry.hash(), entry.clone())).collect();
        Self(Arc::new(RuleTables { files: config.files.clone(), plan, ..tables }))
    }

    /// Returns these rules if they belong to `plan`. Otherwise returns empty rules, because the
    /// indexes would not match.
    #[must_use]
    pub fn for_plan(&self, plan: Option<&Arc<Plan>>) -> Self {
        if self.0.plan.as_ref() == plan { self.clone() } else { Self::default() }
    }

    pub(super) fn files(&self) -> &[(FileKind, PathBuf, String)] {
        &self.0.files
    }

    #[must_use]
    pub fn new(file: &AlertmanagerFile) -> Self {
        Self(Arc::new(RuleTables::new(file)))
    }

    /// Returns the route at `index`, or an empty rule if it is unknown.
    #[must_use]
    pub fn route(&self, index: Option<usize>) -> &Rule {
        index.and_then(|index| self.0.routes.get(index)).map_or(&UNKNOWN, |(_, rule, _)| rule)
    }

    /// Returns the description of each route from the root to the one at `index`.
    #[must_use]
    pub fn path(&self, index: usize) -> Vec<String> {
        let mut path: Vec<_> = self
            .ancestors(index)
            .filter_map(|index| Some(self.0.routes.get(index)?.1.text.clone()))
            .collect();
        path.reverse();
        path
    }

    /// Iterates over the route indexes from `index` up to the root.
    pub fn ancestors(&self, index: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(index), |index| {
            self.0.routes.get(*index).filter(|_| *index > 0).map(|(parent, ..)| *parent)
        })
    }

    /// Returns where the route at `index` refers to one of these time intervals.
    #[must_use]
    pub fn time_interval(&self, index: Option<usize>, names: &[Arc<str>]) -> Rule {
        let text = names.join(", ");
        let route = index.and_then(|index| self.0.routes.get(index));
        let named = route.and_then(|(_, _, intervals)| {
            intervals.iter().find(|interval| names.iter().any(|name| **name == *interval.value))
        });
        match named {
            Some(interval) => Rule::new(text, &interval.position),
            None => Rule { text, ..Rule::default() },
        }
    }

    /// Returns the relabelling rule that drops an alert for the Alertmanager set with this hash.
    #[must_use]
    pub fn relabelling(&self, set: [u8; 16], labels: &LabelSet) -> Option<Rule> {
        let (_, entry) = self.0.alertmanagers.iter().find(|(hash, _)| *hash.as_bytes() == set)?;
        let configs = &entry.alert_relabel_configs;
        let Relabelled::Dropped { rule } = relabel(configs.rules(), labels) else { return None };
        Some(Rule::new(format!("alert_relabel_configs[{rule}]"), configs.positions().get(rule)?))
    }

    #[must_use]
    pub fn inhibit_rule(&self, index: usize) -> Rule {
        self.0.inhibit_rules.get(index).cloned().unwrap_or_default()
    }
}

impl RuleTables {
    fn new(file: &AlertmanagerFile) -> Self {
        let mut tables = Self::default();
        push_route(&mut tables, 0, &file.route);
        tables.inhibit_rules = file
            .inhibit_rules
            .iter()
            .map(|rule| {
                let source = &rule.source_matchers;
                let target = &rule.target_matchers;
                let text = if rule.name.is_empty() {
                    format!("{source} inhibits {target}")
                } else {
                    rule.name.clone()
                };
                Rule::new(text, &rule.position)
            })
            .collect();
        tables
    }
}

/// Adds routes in the plan's order: parents before children, siblings in file order.
fn push_route(tables: &mut RuleTables, parent: usize, config: &RouteConfig) {
    let index = tables.routes.len();
    let intervals = config.mute_time_intervals.iter().chain(&config.active_time_intervals);
    let text = if index == 0 { "default".to_owned() } else { short(&config.matchers) };
    tables.routes.push((parent, Rule::new(text, &config.position), intervals.cloned().collect()));
    for child in &config.routes {
        push_route(tables, index, child);
    }
}

/// Formats matchers without braces: `a="b",c="d"`.
fn short(matchers: &Matchers) -> String {
    let text = matchers.to_string();
    text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap_or(&text).to_owned()
}
