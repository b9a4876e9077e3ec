//! Routes a class of alerts, of which only some labels are known.

use std::collections::BTreeSet;

use crate::engine::Plan;
use crate::model::{LabelSet, LabelSetBuilder, MatchType, Matcher, Matchers, PagesMissed};

const MAX_CASES: usize = 64;

/// The alerts that have the `known` labels and satisfy the `assumed` matchers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Class<'a> {
    pub(super) known: &'a LabelSet,
    pub(super) assumed: &'a [Matcher],
}

/// Where the alerts of a class may end.
#[derive(Debug, Default)]
pub(super) struct PossibleRoutes {
    /// Every route that one of them may match.
    pub(super) routes: BTreeSet<usize>,
    /// If one of them may match no wanted route: a route that it matches instead.
    pub(super) miss: Option<usize>,
}

impl<'a> Class<'a> {
    pub(super) const fn of(known: &'a LabelSet) -> Self {
        Self { known, assumed: &[] }
    }

    /// `None` if it depends on an unknown label.
    pub(super) fn matches(self, matchers: &Matchers) -> Option<bool> {
        let mut result = Some(true);
        for matcher in matchers {
            match self.known.get(matcher.name()) {
                Some(value) if !matcher.matches_value(value) => return Some(false),
                None if selects_only_pages_missed(matcher) => return Some(false),
                None if !self.assumed.contains(matcher) => result = None,
                _ => {}
            }
        }
        result
    }

    pub(super) fn possible_routes(
        self,
        plan: &Plan,
        is_wanted: &dyn Fn(usize) -> bool,
    ) -> PossibleRoutes {
        let mut routes = BTreeSet::new();
        let miss = self.search(plan, 0, is_wanted, &mut routes);
        PossibleRoutes { routes, miss }
    }

    /// Follows every branch that an alert at this route may take. Returns [`PossibleRoutes::miss`].
    fn search(
        self,
        plan: &Plan,
        index: usize,
        is_wanted: &dyn Fn(usize) -> bool,
        routes: &mut BTreeSet<usize>,
    ) -> Option<usize> {
        // Among the alerts that an earlier child has taken and no wanted route has served: a miss of
        // those that stopped there, and of those that continue to the next child.
        let mut stopped = None;
        let mut continuing = None;
        let mut may_match_none = true;
        for &child_index in &plan.routes.get(index)?.children {
            let Some(child) = plan.routes.get(child_index) else { continue };
            let is_certain = match self.matches(&child.matchers) {
                Some(false) => continue,
                Some(true) => true,
                None => false,
            };

            let mut miss = self.search(plan, child_index, is_wanted, routes);
            if !may_match_none && continuing.is_none() {
                // Every alert that gets here has been served already.
                miss = None;
            }

            may_match_none &= !is_certain;
            match (child.continues, is_certain) {
                (true, true) => continuing = miss,
                (true, false) => continuing = continuing.or(miss),
                (false, true) => return stopped.or(miss),
                (false, false) => stopped = stopped.or(miss),
            }
        }

        if may_match_none {
            routes.insert(index);
            if !is_wanted(index) {
                return Some(index);
            }
        }
        stopped.or(continuing)
    }
}

/// Such a route diverts no alert that must page.
fn selects_only_pages_missed(matcher: &Matcher) -> bool {
    matcher.kind().is_positive()
        && (matcher.name(), matcher.value()) == ("alertname", PagesMissed::NAME)
}

/// Returns true if a sibling that `is_wanted` gets every alert of this route too.
pub(super) fn always_shares_alerts(
    plan: &Plan,
    index: usize,
    is_wanted: &dyn Fn(usize) -> bool,
) -> bool {
    let parent = plan.routes.iter().position(|it| it.children.contains(&index));
    let (Some(parent), Some(route)) = (parent, plan.routes.get(index)) else { return false };
    let assumed = Vec::from_iter(route.matchers.iter().cloned());
    let class = Class { known: &LabelSet::default(), assumed: &assumed };
    class.search(plan, parent, is_wanted, &mut BTreeSet::new()).is_none()
}

/// Such as `root route` or `route {team="db"}`.
pub(super) fn describe(plan: &Plan, index: usize) -> String {
    match plan.routes.get(index) {
        Some(route) if index > 0 => format!("route {}", route.matchers),
        _ => "root route".to_owned(),
    }
}

/// The values that a selector fixes, once for each alternative of a regex such as `a|b`.
pub(super) fn cases(selector: &Matchers) -> Vec<LabelSet> {
    let mut cases = vec![LabelSet::default()];
    for matcher in selector.iter().filter(|matcher| matcher.kind().is_positive()) {
        let text = matcher.value();
        let inner = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).unwrap_or(text);
        let is_literal = inner.chars().all(|it| it.is_alphanumeric() || "|_-".contains(it));
        let values: Vec<&str> = match matcher.kind() {
            MatchType::Equal => vec![text],
            _ if is_literal => inner.split('|').collect(),
            _ => continue,
        };
        if cases.len() * values.len() > MAX_CASES {
            continue;
        }
        let with = |case: &LabelSet, value: &str| {
            let mut labels = LabelSetBuilder::new(case);
            labels.set(matcher.name(), value);
            labels.build()
        };
        cases =
            values.iter().flat_map(|value| cases.iter().map(|case| with(case, value))).collect();
    }
    cases
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::alertmanager::Outline;
    use crate::engine::PlanDefinition;
    use crate::model::MatcherMode;

    fn plan(routes: &str) -> Plan {
        let text = format!(
            "route: {{receiver: none, routes: [{routes}]}}\n\
             receivers: [{{name: none}}, {{name: pager, webhook_configs: [{{url: x}}]}}]"
        );
        Plan::new(PlanDefinition::from_outline(&Outline::parse(&text).unwrap())).unwrap()
    }

    /// Returns true if every alert of `selector` reaches the receiver `pager`.
    fn is_covered(selector: &str, routes: &str) -> bool {
        let plan = plan(routes);
        let selector = MatcherMode::default().parse_list(selector).unwrap().value;
        cases(&selector).iter().all(|known| {
            let class = Class { known, assumed: selector.as_slice() };
            class
                .possible_routes(&plan, &|route| plan.integrations_of(route).next().is_some())
                .miss
                .is_none()
        })
    }

    #[test]
    fn a_sibling_shares_the_alerts_only_if_it_matches_all_of_them() {
        for (sibling, expected) in [("s=a", true), ("s=b", false), ("s=a, t=x", false)] {
            let routes = format!("{{matchers: [{sibling}], continue: true}}, {{matchers: [s=a]}}");
            assert_eq!(always_shares_alerts(&plan(&routes), 2, &|route| route == 1), expected);
        }
    }

    #[test]
    fn an_alert_is_covered_only_if_no_other_label_can_divert_it() {
        let page = "{matchers: [s=a], receiver: pager}";
        for (selector, routes, expected) in [
            ("s=a", page.to_owned(), true),
            ("s=a", format!("{{matchers: [alertname=PagesMissed]}}, {page}"), true),
            ("s=a", format!("{{matchers: [alertname!=PagesMissed]}}, {page}"), false),
            ("s=b", page.to_owned(), false),
            ("s=a", "{matchers: [s=a, t=x], receiver: pager}".to_owned(), false),
            ("s=a", format!("{{matchers: [t=x]}}, {page}"), false),
            ("s=a", format!("{page}, {{matchers: [t=x]}}"), true),
            ("s=a", format!("{{matchers: [t=x], continue: true}}, {page}"), true),
            ("s=a", "{receiver: pager, continue: true}, {matchers: [t=x]}".to_owned(), true),
            ("s=a", "{receiver: pager, routes: [{matchers: [t=x], receiver: none}]}".into(), false),
            ("s=~\"a|b\"", page.to_owned(), false),
            ("s=~\"a|b\"", format!("{page}, {{matchers: [s=b], receiver: pager}}"), true),
            ("s!=info", "{matchers: [s!=info], receiver: pager}".to_owned(), true),
            ("s!=info", page.to_owned(), false),
        ] {
            assert_eq!(is_covered(selector, &routes), expected, "{selector} in {routes}");
        }
    }
}
