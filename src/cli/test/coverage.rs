//! Which routes and inhibition rules of a configuration the tests have met.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use super::cases::{Case, TestAlert};
use super::life::Life;
use crate::cli::day::load;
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

    /// Takes note of where the alerts go that fire now, and what inhibits them.
    pub(super) fn meet(&mut self, case: &Case, life: &Life) {
        let Some(view) = life.day.engine.delivery().view() else { return };
        let now = life.day.now.since(case.start);
        let fires =
            |alert: &&TestAlert| alert.from <= now && alert.until.is_none_or(|until| until > now);
        for alert in case.alerts.iter().filter(fires) {
            self.routes.extend(self.plan.routes.matching(&alert.labels));
            self.inhibit_rules.extend(
                view.inhibitor(&view.targets(&alert.labels, None), &alert.labels, life.day.now)
                    .map(|(rule, _)| rule),
            );
        }
    }

    /// Those that no test has met.
    pub(super) fn missing(&self) -> Vec<Rule> {
        let routes =
            (0..self.plan.routes.iter().len()).filter(|place| !self.routes.contains(place));
        let rules =
            (0..self.plan.inhibit_rules.len()).filter(|place| !self.inhibit_rules.contains(place));
        let routes = routes.map(|place| self.rules.route(Some(place)).clone());
        routes.chain(rules.map(|place| self.rules.inhibit_rule(place))).collect()
    }

    /// How many there are.
    pub(super) fn all(&self) -> usize {
        self.plan.routes.iter().len() + self.plan.inhibit_rules.len()
    }
}
