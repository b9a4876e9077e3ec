//! Turns escalation rules into derived routes.
//!
//! A rule yields one derived route for each route whose receiver is in its `from`. That route is
//! the *source*. The derived route has the source's grouping, timers and time intervals, and the
//! rule's receiver and matchers. It is not part of the tree, so routing never leads to it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::definition::{EscalationDefinition, PlanError, compile};
use super::route::{Route, RouteOptions, RouteTree};
use crate::model::{Escalation, Matchers, format_duration, quote};

/// Adds a rule's derived routes to `routes`.
pub(super) fn derive_routes(
    routes: &mut RouteTree,
    rule: &EscalationDefinition,
) -> Result<(), PlanError> {
    let mut matchers = Matchers::from(compile(&rule.matchers)?);
    matchers.sort();
    for from in &rule.from {
        let escalation = Arc::new(Escalation {
            from: Arc::clone(from),
            to: Arc::clone(&rule.to),
            when: rule.when,
            after: rule.after,
            file: Arc::clone(&rule.file),
            line: rule.line,
        });
        let sources =
            routes.iter().enumerate().filter(|(_, route)| route.options.receiver == *from);
        let derived: Vec<Route> = sources
            .map(|(index, source)| {
                let suffix = key_suffix(routes, source, &escalation, &matchers);
                let options = options(&source.options, &escalation);
                source.derive(index, &suffix, matchers.clone(), options)
            })
            .collect();
        for route in derived {
            routes.add_derived(route)?;
        }
    }
    Ok(())
}

/// What sets a derived route's key apart from its source's. It contains `after` only where two
/// rules differ in nothing else, so that editing `after` does not open a second incident.
fn key_suffix(
    routes: &RouteTree,
    source: &Route,
    escalation: &Escalation,
    matchers: &Matchers,
) -> String {
    let Escalation { from, to, when, after, .. } = escalation;
    let suffix = format!("/{}({}->{}){matchers}", when.as_str(), quote(&**from), quote(&**to));
    let is_taken =
        routes.derived_from(source).any(|(_, other)| other.key[source.key.len()..] == suffix);
    if is_taken { format!("{suffix}/{}", format_duration(*after)) } else { suffix }
}

/// Returns true for the key of every derived group, and of few others.
pub(in crate::engine) fn may_be_derived(group_key: &str) -> bool {
    // The arrow of `key_suffix`. One character is the fastest to search for.
    group_key.contains('>')
}

/// Returns true for the key of a derived group. In a label value, these quotes would be escaped.
pub(in crate::engine) fn is_derived(group_key: &str) -> bool {
    may_be_derived(group_key) && group_key.contains("\"->\"")
}

fn options(source: &RouteOptions, escalation: &Arc<Escalation>) -> RouteOptions {
    let mut labels = BTreeMap::clone(&source.labels);
    labels.insert("escalated_from".into(), template_literal(&escalation.from));
    labels.insert("escalated_when".into(), escalation.when.as_str().to_owned());
    RouteOptions {
        receiver: Arc::clone(&escalation.to),
        labels: Arc::new(labels),
        escalation: Some(Arc::clone(escalation)),
        ..source.clone()
    }
}

/// Route labels are templates. Returns one that expands to `text`.
fn template_literal(text: &str) -> String {
    if text.contains("{{") { format!("{{{{ {} }}}}", quote(text)) } else { text.to_owned() }
}
