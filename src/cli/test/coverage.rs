//! Tracks which routes, inhibition rules and escalation rules the tests cover.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::cases::{Case, TestAlert};
use super::simulation::Simulation;
use crate::cli::dry_run::load;
use crate::config::ExpectedAlertConfig;
use crate::engine::{EscalationDefinition, Plan, Root};
use crate::history::{Rule, Rules};

pub(super) struct RouteCoverage {
    pub(super) plan: Arc<Plan>,
    pub(super) expected_alerts: Vec<ExpectedAlertConfig>,
    rules: Rules,
    routes: BTreeSet<usize>,
    inhibit_rules: BTreeSet<usize>,
    /// The routes that have notified, including derived ones.
    notified_routes: BTreeSet<usize>,
}

impl RouteCoverage {
    pub(super) fn load(
        config: &Path,
        tocsin: &[PathBuf],
        expand_env: bool,
    ) -> anyhow::Result<Self> {
        let (file, plan, expected_alerts) = load(config, tocsin, expand_env)?;
        Ok(Self { expected_alerts, ..Self::new(plan, Rules::new(&file)) })
    }

    pub(super) fn new(plan: Arc<Plan>, rules: Rules) -> Self {
        Self {
            plan,
            expected_alerts: Vec::new(),
            rules,
            routes: BTreeSet::new(),
            inhibit_rules: BTreeSet::new(),
            notified_routes: BTreeSet::new(),
        }
    }

    /// Records the routes and inhibition rules that match the currently firing alerts.
    pub(super) fn record(&mut self, case: &Case, simulation: &Simulation) {
        let Some(view) = simulation.run.engine.delivery().view() else { return };
        let now = simulation.run.now.since(case.start);
        let fires =
            |alert: &&TestAlert| alert.from <= now && alert.until.is_none_or(|until| until > now);
        for alert in case.alerts.iter().filter(fires) {
            self.routes.extend(self.plan.routes.matching(&alert.labels));
            self.inhibit_rules.extend(
                view.inhibitor(
                    Root::Main,
                    &view.targets(&alert.labels, None),
                    &alert.labels,
                    simulation.run.now,
                )
                .map(|(rule, _)| rule),
            );
        }
    }

    /// Records the escalations of a finished simulation.
    pub(super) fn record_escalations(&mut self, simulation: &Simulation) {
        self.notified_routes.extend(&simulation.notified_routes);
    }

    fn has_escalated(&self, rule: &EscalationDefinition) -> bool {
        let routes = self.notified_routes.iter().filter_map(|index| self.plan.routes.get(*index));
        routes.filter_map(|route| route.options.escalation.as_deref()).any(|used| {
            (used.line, &used.to, used.when, used.after)
                == (rule.line, &rule.to, rule.when, rule.after)
        })
    }

    /// What [`Self::all`] counts.
    pub(super) fn subject(&self) -> &'static str {
        if self.plan.definition().escalations.is_empty() {
            "routes and inhibition rules"
        } else {
            "routes, inhibition rules and escalation rules"
        }
    }

    /// The routes and rules that no test covers.
    pub(super) fn missing(&self) -> Vec<Rule> {
        let routes =
            (0..self.plan.routes.iter().len()).filter(|index| !self.routes.contains(index));
        let rules =
            (0..self.plan.inhibit_rules.len()).filter(|index| !self.inhibit_rules.contains(index));
        let routes = routes.map(|index| self.rules.route(Some(index)).clone());
        let escalations =
            self.plan.definition().escalations.iter().filter(|rule| !self.has_escalated(rule));
        let escalations = escalations.map(|rule| Rule {
            text: format!("the escalation to {} when {}", rule.to, rule.when.as_str()),
            file: rule.file.to_string(),
            line: rule.line,
        });
        routes.chain(rules.map(|index| self.rules.inhibit_rule(index))).chain(escalations).collect()
    }

    /// The total number of routes and rules.
    pub(super) fn all(&self) -> usize {
        self.plan.routes.iter().len()
            + self.plan.inhibit_rules.len()
            + self.plan.definition().escalations.len()
    }
}
