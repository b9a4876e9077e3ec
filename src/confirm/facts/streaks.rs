//! Finds the *streaks*: short alerts of one rule that follow each other in the same groups.
//!
//! Suppose that a rule has `$value` in a label, and is evaluated every 15s. Each evaluation resolves
//! one alert and fires another. None outlasts `group_wait`, so no page would seem to be due, and a
//! broken pager would go unreported. But together they keep their group firing, and a working
//! Alertmanager pages for it. So their `group_wait` counts from the start of the streak.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::Duration;

use crate::confirm::listing::answers::alertname;
use crate::engine::Paging;
use crate::engine::backup::forwarded::LabeledFiring;
use crate::engine::backup::outcome::open::FiringKey;
use crate::engine::routing::route::group_key;
use crate::model::{LabelSet, Timestamp};

/// When its streak began, for each firing that continues one.
pub(super) fn starts(open: &[LabeledFiring], paging: &Paging) -> BTreeMap<FiringKey, Timestamp> {
    let mut starts = BTreeMap::new();
    // By name, groups and end: each streak's start, and its last alert.
    let mut streaks = HashMap::new();

    for LabeledFiring { key, firing, labels, .. } in adjacent(open) {
        let (groups, group_wait) = pager_groups(labels, paging);
        let (name, began_at) = (alertname(labels), firing.span.began_at);

        let start = match streaks.get(&(name, groups.clone(), began_at)) {
            Some(&(start, last)) if last != key.alert() => *starts.entry(*key).or_insert(start),
            _ => began_at,
        };
        // A longer firing has a page of its own.
        if let Some(end) = firing.span.ended_at.filter(|end| end.since(began_at) < group_wait) {
            streaks.entry((name, groups, end)).or_insert_with(|| (start, key.alert()));
        }
    }
    starts
}

/// The firings that begin when one of their name ends, or the reverse, oldest first. A rule engine
/// gives both the time of its evaluation. Routing the other firings would slow down a storm.
fn adjacent(open: &[LabeledFiring]) -> Vec<&LabeledFiring> {
    fn start(it: &LabeledFiring) -> (&str, Timestamp) {
        (alertname(&it.labels), it.firing.span.began_at)
    }
    fn end(it: &LabeledFiring) -> Option<(&str, Timestamp)> {
        it.firing.span.ended_at.map(|at| (alertname(&it.labels), at))
    }

    let ends: HashSet<_> = open.iter().filter_map(end).collect();
    let joints: HashSet<_> = open.iter().map(start).filter(|it| ends.contains(it)).collect();

    let mut adjacent = Vec::from_iter(open.iter().filter(|it| {
        joints.contains(&start(it)) || end(it).is_some_and(|end| joints.contains(&end))
    }));
    adjacent.sort_by_key(|it| it.firing.span.began_at);
    adjacent
}

/// The keys of the alert's groups on the routes to pagers, and their longest `group_wait`.
fn pager_groups(labels: &LabelSet, paging: &Paging) -> (BTreeSet<String>, Duration) {
    let (mut keys, mut group_wait) = (BTreeSet::new(), Duration::ZERO);
    for (entry, received) in paging.responsible(labels) {
        for plan in entry.plans() {
            let to_pagers = plan.routes.matching(&received).into_iter();
            let to_pagers = to_pagers.filter(|route| paging.has_pager(plan, *route));
            for route in to_pagers.filter_map(|route| plan.routes.get(route)) {
                keys.insert(group_key(&route.key, &route.options.group_labels(&received)));
                group_wait = group_wait.max(route.options.group_wait);
            }
        }
    }
    (keys, group_wait)
}
