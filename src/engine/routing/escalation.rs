//! Turns escalation rules into *derived* routes.
//!
//! An escalation rule notifies a second receiver of an alert that stays undelivered or
//! unacknowledged, as with `from: [team]`, `to: lead` and `after: 15m`. As a route, it gets the
//! usual groups, retries and resolves.
//!
//! A rule yields one derived route for each route whose receiver is in its `from`. That route is
//! the *source*. The derived route has the source's grouping, timers and time intervals, and the
//! rule's receiver and matchers. It is not part of the tree, so routing never leads to it.
//!
//! A rule's own time intervals do not mute the derived route. They decide which alerts are due, so
//! that outside them a resolve still lists the alerts that keep firing.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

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
            active_time_intervals: rule.active_time_intervals.clone(),
        });

        let sources =
            routes.iter().enumerate().filter(|(_, route)| route.options.receiver == *from);
        let derived: Vec<Route> = sources
            .map(|(index, source)| {
                let suffix = key_suffix(routes, source, &escalation, &matchers);
                let options = options(&source.options, &escalation, rule.repeat_interval);
                source.derive(index, &suffix, matchers.clone(), options)
            })
            .collect();
        for route in derived {
            routes.add_derived(route)?;
        }
    }
    Ok(())
}

/// What sets a derived route's key apart from its source's. It contains `after` and the time
/// intervals only where two rules differ in nothing else, so that editing them does not open a second
/// incident.
fn key_suffix(
    routes: &RouteTree,
    source: &Route,
    escalation: &Escalation,
    matchers: &Matchers,
) -> String {
    let Escalation { from, to, when, after, .. } = escalation;
    let mut suffix = format!("/{}({}->{}){matchers}", when.as_str(), quote(&**from), quote(&**to));
    let intervals = &escalation.active_time_intervals;
    let intervals = (!intervals.is_empty()).then(|| quote(intervals.join(",")));
    for part in std::iter::once(format_duration(*after)).chain(intervals) {
        if routes.derived_from(source).any(|(_, other)| other.key[source.key.len()..] == suffix) {
            suffix = format!("{suffix}/{part}");
        }
    }
    suffix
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

fn options(
    source: &RouteOptions,
    escalation: &Arc<Escalation>,
    repeat_interval: Option<Duration>,
) -> RouteOptions {
    // Anything below `group_interval` repeats at every flush. A log entry lasts two repeats, and must
    // outlast a flush for the repeats to stop.
    let repeat_interval = repeat_interval.map(|own| own.max(source.group_interval / 4 * 3));
    let mut labels = BTreeMap::clone(&source.labels);
    labels.insert("escalated_from".into(), template_literal(&escalation.from));
    labels.insert("escalated_when".into(), escalation.when.as_str().to_owned());
    RouteOptions {
        receiver: Arc::clone(&escalation.to),
        labels: Arc::new(labels),
        repeat_interval: repeat_interval.unwrap_or(source.repeat_interval),
        escalation: Some(Arc::clone(escalation)),
        ..source.clone()
    }
}

/// Route labels are templates. Returns one that expands to `text`.
pub(in crate::engine) fn template_literal(text: &str) -> String {
    if text.contains("{{") { format!("{{{{ {} }}}}", quote(text)) } else { text.to_owned() }
}
