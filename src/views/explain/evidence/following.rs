//! What `--delivery.pagers` means for an alert.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::engine::{Pagers, Paging};
use crate::history::Rules;
use crate::model::LabelSet;

/// As of the Alertmanagers' present configuration. Empty without `--delivery.pagers`.
#[derive(Debug, Default)]
pub(crate) struct Following {
    pub(crate) is_enabled: bool,
    pub(crate) pagers: Pagers,
    /// Its routes at the Alertmanagers: the matchers from the root on, and the receiver.
    pub(crate) routes: BTreeSet<(Vec<String>, Arc<str>)>,
}

impl Following {
    pub(super) fn of(paging: Option<&Paging>, labels: &LabelSet) -> Self {
        let Some(paging) = paging.filter(|paging| paging.flags().pagers.are_followed()) else {
            return Self::default();
        };
        Self {
            is_enabled: true,
            pagers: paging.flags().pagers.clone(),
            routes: routes(paging, labels),
        }
    }
}

fn routes(paging: &Paging, labels: &LabelSet) -> BTreeSet<(Vec<String>, Arc<str>)> {
    let mut routes = BTreeSet::new();
    for entry in paging.entries() {
        let Some(received) = entry.receives(labels) else { continue };
        for plan in entry.plans() {
            let rules = Rules::default().for_plan(Some(plan));
            for index in plan.routes.matching(&received) {
                let Some(route) = plan.routes.get(index) else { continue };
                routes.insert((rules.path(index), Arc::clone(&route.options.receiver)));
            }
        }
    }
    routes
}
