//! Lists the routes and inhibition rules that do not apply to an alert, for `--verbose`.

use super::types::AlertEvidence;
use crate::engine::InhibitRule;
use crate::history::Rule;
use crate::model::{LabelSet, Matcher, quote, truncate_for_display};
use crate::views::explain::response::{Position, UnmatchedRule};

/// The routes next to the alert's, and the inhibition rules. `firing` are the alerts that could inhibit
/// it.
pub(super) fn rules(evidence: &AlertEvidence, firing: &[LabelSet]) -> Vec<UnmatchedRule> {
    let (rules, labels, matched) = (evidence.rules(), evidence.labels(), evidence.routes());
    let Some(plan) = rules.plan().filter(|_| !matched.is_empty()) else { return Vec::new() };
    let unmatched = |kind: &str, rule: &Rule, why| UnmatchedRule {
        kind: kind.to_owned(),
        why,
        position: Position::of(rule),
    };

    let taken = Vec::from_iter(matched.iter().flat_map(|(index, _)| rules.ancestors(*index)));
    let is_next_to_path = |index: usize| {
        let parent = rules.ancestors(index).nth(1);
        !taken.contains(&index) && parent.is_some_and(|parent| taken.contains(&parent))
    };
    let routes = plan.routes.iter().enumerate().filter(|(index, _)| is_next_to_path(*index));
    let routes = routes.map(|(index, route)| {
        let why = first_mismatch(route.matchers.as_slice(), labels)
            .unwrap_or_else(|| "it matches, but so does an earlier route without continue".into());
        unmatched("route", rules.route(Some(index)), why)
    });

    let inhibitions = plan.inhibit_rules.iter().enumerate().filter_map(|(index, rule)| {
        let why = first_mismatch(&rule.target_matchers, labels)
            .or_else(|| why_not_inhibited(rule, labels, firing))?;
        Some(unmatched("inhibition", &rules.inhibit_rule(index), why))
    });
    routes.chain(inhibitions).collect()
}

fn first_mismatch(matchers: &[Matcher], labels: &LabelSet) -> Option<String> {
    let matcher = matchers.iter().find(|matcher| !matcher.matches(labels))?;
    Some(match labels.get(matcher.name()) {
        Some(value) => format!("{matcher} does not match {}", quote(format!("{value:.100}"))),
        None => format!("{matcher} does not match: the alert has no such label"),
    })
}

/// For an alert that matches a rule's target side, returns why no source inhibits it, or `None` if
/// one does.
fn why_not_inhibited(rule: &InhibitRule, labels: &LabelSet, firing: &[LabelSet]) -> Option<String> {
    let matches = |side: &[Matcher], labels: &LabelSet| side.iter().all(|one| one.matches(labels));
    let sources = firing.iter().filter(|it| *it != labels && matches(&rule.source_matchers, it));

    let mut why = "no firing alert matches source_matchers".to_owned();
    for source in sources {
        let is_mutual =
            matches(&rule.source_matchers, labels) && matches(&rule.target_matchers, source);
        why = match rule.equal.iter().find(|name| source.get(name) != labels.get(name)) {
            Some(name) => {
                let [source, target] = [source, labels]
                    .map(|it| truncate_for_display(it.get(name).unwrap_or("missing")));
                format!("equal: {name} differs ({source}, {target})")
            }
            None if is_mutual => "both alerts match both sides of the rule".to_owned(),
            None => return None,
        };
    }
    Some(why)
}
