//! Tracks which routes and inhibition rules the tests cover.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use super::cases::{Case, TestAlert};
use super::simulation::Simulation;
use crate::cli::virtual_run::load;
use crate::engine::Plan;
use crate::history::{Rule, Rules};

pub(super) struct Coverage {
    pub(super) plan: Arc<Plan>,
    rules: Rules,
    routes: BTreeSet<usize>,
    inhibit_rules: BTreeSet<usize>,
}

impl Coverage {
    pub(super) fn load(config: &Path) -> anyhow::Result<Self> {
        let (file, plan) = load(config)?;
        Ok(Self::new(plan, Rules::new(&file)))
    }

    pub(super) fn new(plan: Arc<Plan>, rules: Rules) -> Self {
        Self { plan, rules, routes: BTreeSet::new(), inhibit_rules: BTreeSet::new() }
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
                    &view.targets(&alert.labels, None),
                    &alert.labels,
                    simulation.run.now,
                )
                .map(|(rule, _)| rule),
            );
        }
    }

    /// The routes and inhibition rules that no test covers.
    pub(super) fn missing(&self) -> Vec<Rule> {
        let routes =
            (0..self.plan.routes.iter().len()).filter(|index| !self.routes.contains(index));
        let rules =
            (0..self.plan.inhibit_rules.len()).filter(|index| !self.inhibit_rules.contains(index));
        let routes = routes.map(|index| self.rules.route(Some(index)).clone());
        routes.chain(rules.map(|index| self.rules.inhibit_rule(index))).collect()
    }

    /// The total number of routes and inhibition rules.
    pub(super) fn all(&self) -> usize {
        self.plan.routes.iter().len() + self.plan.inhibit_rules.len()
    }
}
