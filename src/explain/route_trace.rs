//! The way of an alert: how it came, which routes it takes, and which rules it passes by.

use serde_json::{Value, json};

use super::text::add_rule;
use crate::engine::StatusView;
use crate::history::{AlertContent, Origin, Rule, Rules};
use crate::model::{LabelSet, Matcher, quote};

/// `Saved on disk; from Prometheus/3.5.3 at 127.0.0.1; cluster="eu1" added`
pub(super) fn arrival(texts: &AlertContent) -> String {
    let Origin { sender, labels } = &texts.origin;
    let mut parts = vec!["Saved on disk".to_owned()];
    parts.extend((!sender.is_empty()).then(|| format!("from {sender}")));
    if let Some(before) = labels {
        parts.extend(texts.labels.beside(before).filter_map(|(name, value, was)| match was {
            None => Some(format!("{name}={} added", quote(value))),
            Some(was) => {
                (was != value).then(|| format!("{name}={} was {}", quote(value), quote(was)))
            }
        }));
        let removed = before.beside(&texts.labels).filter(|(.., is)| is.is_none());
        parts.extend(removed.map(|(name, value, _)| format!("{name}={} removed", quote(value))));
    }
    parts.join("; ")
}

/// The steps from the root to the routes that such an alert reaches, each once.
pub(super) fn path(live: &StatusView, rules: &Rules, labels: &LabelSet) -> Vec<String> {
    let places = live.delivery.as_ref().map(|delivery| delivery.plan().routes.matching(labels));
    let mut path: Vec<String> = Vec::new();
    for step in places.unwrap_or_default().into_iter().flat_map(|place| rules.path(place)) {
        if !path.contains(&step) {
            path.push(step);
        }
    }
    path
}

/// The routes beside its path that such an alert does not take, and the inhibition rules of which
/// it is no target, with why.
pub(super) fn unmatched(live: &StatusView, rules: &Rules, labels: &LabelSet) -> Vec<Value> {
    let Some(plan) = live.delivery.as_ref().map(|delivery| delivery.plan()) else {
        return Vec::new();
    };
    let shown = |kind: &str, rule: &Rule, why: String| {
        let mut shown = json!({ "kind": kind, "why": why });
        add_rule(&mut shown, rule);
        shown
    };
    let taken: Vec<usize> =
        plan.routes.matching(labels).into_iter().flat_map(|place| rules.ancestors(place)).collect();
    let is_beside = |place: usize| {
        !taken.contains(&place)
            && rules.ancestors(place).nth(1).is_some_and(|parent| taken.contains(&parent))
    };
    let routes = plan.routes.iter().enumerate().filter(|(place, _)| is_beside(*place)).map(
        |(place, route)| {
            let why = mismatch(route.matchers.as_slice(), labels);
            let why = why.unwrap_or_else(|| {
                "it matches, but so does a route before it without continue".to_owned()
            });
            shown("route", rules.route(Some(place)), why)
        },
    );
    let inhibitions = plan.inhibit_rules.iter().enumerate().filter_map(|(place, rule)| {
        Some(shown(
            "inhibition",
            &rules.inhibit_rule(place),
            mismatch(&rule.target_matchers, labels)?,
        ))
    });
    routes.chain(inhibitions).collect()
}

/// The first matcher that fails, with what the alert has.
fn mismatch(matchers: &[Matcher], labels: &LabelSet) -> Option<String> {
    let matcher = matchers.iter().find(|matcher| !matcher.matches(labels))?;
    Some(match labels.get(matcher.name()) {
        Some(value) => format!("{matcher} does not match {}", quote(format!("{value:.100}"))),
        None => format!("{matcher} does not match: there is no such label"),
    })
}
