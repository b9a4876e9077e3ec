//! Maps routes, inhibition rules and relabelling rules to their file and line. Routes and
//! inhibition rules are identified by their index in the engine's plan.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use rusqlite::Row;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use xxhash_rust::xxh64::xxh64;

use super::records::Escalation;
use crate::config::alertmanager::{Located, RouteConfig};
use crate::config::{AlertmanagerFile, Config, FileKind, Position, RelabelConfigs, TENANT_RULE};
use crate::engine::{Plan, PlanDefinition};
use crate::model::{LabelSet, Matchers, Relabelled, relabel};

/// A configuration rule and its location.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct Rule {
    /// A short description, such as a route's matchers.
    pub text: String,
    pub file: String,
    /// 0 if unknown.
    pub line: u32,
}

static UNKNOWN: Rule = Rule { text: String::new(), file: String::new(), line: 0 };

impl Rule {
    /// Returns true if it has kept an alert from another tenant's entry.
    pub(crate) fn selects_tenant(&self) -> bool {
        self.text == TENANT_RULE
    }

    /// The text of the root route.
    pub const ROOT_ROUTE: &str = "default";

    /// Reads the columns `rule`, `file` and `line`.
    pub(super) fn from_row(row: &Row<'_>) -> rusqlite::Result<Self> {
        let line = row.get::<_, Option<u32>>("line")?.unwrap_or_default();
        Ok(Self { text: row.get("rule")?, file: row.get("file")?, line })
    }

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
    /// The hash and the `alert_relabel_configs` of each `alertmanagers` entry.
    alertmanagers: Vec<([u8; 16], RelabelConfigs)>,
    /// The configuration files with their MD5 sums.
    files: Vec<(FileKind, PathBuf, String)>,
    plan: Option<Arc<Plan>>,
    /// True if Alertmanagers are configured.
    forwards: bool,
    digest: OnceLock<i64>,
}

/// A configuration as the `plans` table stores it, in JSON. It has no secrets.
#[derive(Serialize, Deserialize)]
struct StoredRules {
    forwards: bool,
    plan: Option<PlanDefinition>,
    routes: Vec<Rule>,
    inhibit_rules: Vec<Rule>,
}

impl Rules {
    /// Collects the rules of all configuration files.
    #[must_use]
    pub fn of(config: &Config, plan: Option<Arc<Plan>>) -> Self {
        let mut tables = RuleTables::new(config.roots());
        let alertmanagers = config.prometheus.iter().flat_map(|file| &file.alerting.alertmanagers);
        tables.alertmanagers = alertmanagers
            .map(|entry| (*entry.hash().as_bytes(), entry.alert_relabel_configs.clone()))
            .collect();
        Self(Arc::new(RuleTables {
            files: config.files.clone(),
            plan,
            forwards: config.forwards(),
            ..tables
        }))
    }

    #[cfg(test)]
    pub(crate) fn for_test(
        file: Option<&AlertmanagerFile>,
        plan: Option<Arc<Plan>>,
        forwards: bool,
    ) -> Self {
        Self(Arc::new(RuleTables { plan, forwards, ..RuleTables::new(file) }))
    }

    /// For a forwarder with these entries, each a hash with its tenant.
    #[cfg(test)]
    pub(crate) fn for_tenants<'a>(
        plan: Option<Arc<Plan>>,
        entries: impl Iterator<Item = ([u8; 16], &'a str)>,
    ) -> Self {
        let entries = entries.map(|(hash, tenant)| (hash, RelabelConfigs::for_tenant(tenant)));
        let alertmanagers = entries.collect();
        Self(Arc::new(RuleTables { plan, forwards: true, alertmanagers, ..RuleTables::default() }))
    }

    /// Returns these rules if they belong to `plan`. Otherwise returns the rules of `plan` without
    /// their positions.
    #[must_use]
    pub fn for_plan(&self, plan: Option<&Arc<Plan>>) -> Self {
        if self.0.plan.as_ref() == plan {
            return self.clone();
        }
        let routes = plan.iter().flat_map(|plan| plan.routes.iter().zip(&plan.definition().routes));
        let routes = routes.enumerate().map(|(index, (route, definition))| Rule {
            text: route_text(index == definition.parent, &route.matchers),
            ..Rule::default()
        });
        Self::assemble(plan.cloned(), routes.collect(), Vec::new(), self.0.forwards)
    }

    fn assemble(
        plan: Option<Arc<Plan>>,
        routes: Vec<Rule>,
        inhibit_rules: Vec<Rule>,
        forwards: bool,
    ) -> Self {
        let definitions = plan.iter().flat_map(|plan| &plan.definition().routes);
        let routes =
            definitions.zip(routes).map(|(route, rule)| (route.parent, rule, Vec::new())).collect();
        Self(Arc::new(RuleTables {
            routes,
            inhibit_rules,
            plan,
            forwards,
            ..RuleTables::default()
        }))
    }

    pub(super) fn encode(&self) -> String {
        let stored = StoredRules {
            forwards: self.0.forwards,
            plan: self.plan().map(|plan| plan.definition().clone()),
            routes: self.0.routes.iter().map(|(_, rule, _)| rule.clone()).collect(),
            inhibit_rules: self.0.inhibit_rules.clone(),
        };
        // All map keys are strings, so encoding cannot fail.
        serde_json::to_string(&stored).unwrap_or_default()
    }

    /// Returns `None` if the plan cannot be compiled, for example without its time zones.
    pub(super) fn decode(json: &str) -> Option<Self> {
        let StoredRules { forwards, plan, routes, inhibit_rules } =
            serde_json::from_str(json).ok()?;
        let plan = plan.map(Plan::new).transpose().ok()?.map(Arc::new);
        Some(Self::assemble(plan, routes, inhibit_rules, forwards))
    }

    /// Returns the hash of the encoded rules.
    pub(super) fn digest(&self) -> i64 {
        *self.0.digest.get_or_init(|| xxh64(self.encode().as_bytes(), 0).cast_signed())
    }

    /// `None` without an `alertmanager.yml`.
    #[must_use]
    pub fn plan(&self) -> Option<&Arc<Plan>> {
        self.0.plan.as_ref()
    }

    /// Returns true if Alertmanagers are configured.
    #[must_use]
    pub fn forwards(&self) -> bool {
        self.0.forwards
    }

    /// Returns the `equal` labels of an inhibition rule.
    #[must_use]
    pub fn equal_labels(&self, rule: &Rule) -> Option<&[SmolStr]> {
        let index = self.0.inhibit_rules.iter().position(|known| known == rule)?;
        Some(&self.plan()?.inhibit_rules.get(index)?.equal)
    }

    pub(super) fn files(&self) -> &[(FileKind, PathBuf, String)] {
        &self.0.files
    }

    #[must_use]
    pub fn new(file: &AlertmanagerFile) -> Self {
        Self(Arc::new(RuleTables::new([file])))
    }

    /// Returns the escalation rule behind the route at `index`, if that route is derived.
    pub(super) fn escalation(&self, index: Option<usize>) -> Option<Escalation> {
        let rule = self.plan()?.routes.get(index?)?.options.escalation.as_ref()?;
        Some(Escalation {
            from: rule.from.to_string(),
            when: rule.when.as_str().to_owned(),
            file: rule.file.to_string(),
            line: rule.line,
        })
    }

    /// Returns true if the route at `index` is the backup's.
    pub(super) fn is_backup(&self, index: Option<usize>) -> bool {
        let route = self.plan().zip(index).and_then(|(plan, index)| plan.routes.get(index));
        route.is_some_and(|route| route.options.role.is_backup())
    }

    /// Returns the index of a derived route's source, and any other index unchanged.
    fn defined(&self, index: usize) -> usize {
        self.plan().and_then(|plan| plan.routes.get(index)?.source).unwrap_or(index)
    }

    /// Returns the route at `index`, or an empty rule if it is unknown.
    #[must_use]
    pub fn route(&self, index: Option<usize>) -> &Rule {
        index
            .and_then(|index| self.0.routes.get(self.defined(index)))
            .map_or(&UNKNOWN, |(_, rule, _)| rule)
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
            self.0.routes.get(*index).map(|(parent, ..)| *parent).filter(|parent| parent < index)
        })
    }

    /// Returns where the route at `index` refers to one of these time intervals.
    #[must_use]
    pub fn time_interval(&self, index: Option<usize>, names: &[Arc<str>]) -> Rule {
        let text = names.join(", ");
        let route = index.and_then(|index| self.0.routes.get(self.defined(index)));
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
        let (_, configs) = self.0.alertmanagers.iter().find(|(hash, _)| *hash == set)?;
        let Relabelled::Dropped { rule } = relabel(configs.rules(), labels) else { return None };
        Some(Rule::new(configs.alert_rule_name(rule), configs.positions().get(rule)?))
    }

    #[must_use]
    pub fn inhibit_rule(&self, index: usize) -> Rule {
        self.0.inhibit_rules.get(index).cloned().unwrap_or_default()
    }
}

impl RuleTables {
    fn new<'a>(roots: impl IntoIterator<Item = &'a AlertmanagerFile>) -> Self {
        let mut tables = Self::default();
        for file in roots {
            let root = tables.routes.len();
            push_route(&mut tables, root, &file.route);
            tables.inhibit_rules.extend(file.inhibit_rules.iter().map(|rule| {
                let source = &rule.source_matchers;
                let target = &rule.target_matchers;
                let text = if rule.name.is_empty() {
                    format!("{source} inhibits {target}")
                } else {
                    rule.name.clone()
                };
                Rule::new(text, &rule.position)
            }));
        }
        tables
    }
}

/// Adds routes in the plan's order: parents before children, siblings in file order.
fn push_route(tables: &mut RuleTables, parent: usize, config: &RouteConfig) {
    let index = tables.routes.len();
    let intervals = config.mute_time_intervals.iter().chain(&config.active_time_intervals);
    let text = route_text(index == parent, &config.matchers);
    tables.routes.push((parent, Rule::new(text, &config.position), intervals.cloned().collect()));
    for child in &config.routes {
        push_route(tables, index, child);
    }
}

/// Describes a route by its matchers, without braces: `a="b",c="d"`.
fn route_text(is_root: bool, matchers: &Matchers) -> String {
    if is_root {
        return Rule::ROOT_ROUTE.to_owned();
    }
    let text = matchers.to_string();
    text.strip_prefix('{').and_then(|text| text.strip_suffix('}')).unwrap_or(&text).to_owned()
}
