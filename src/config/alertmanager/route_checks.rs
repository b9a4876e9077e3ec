//! Warnings about the routing tree.

use std::collections::HashMap;

use super::route::{Intervals, RouteConfig};
use crate::config::warning::WarningCode;
use crate::config::yaml::Value;
use crate::model::{MatchType, Matcher, Matchers, format_duration};

/// Checks the tree that was decoded from `value` without errors.
pub(super) fn check(value: &Value<'_>, root: &RouteConfig) {
    check_route(value, root, Intervals::DEFAULT, &mut HashMap::new());
}

/// `required` has the `=` matchers of the route's ancestors, by label.
fn check_route<'r>(
    value: &Value<'_>,
    route: &'r RouteConfig,
    inherited: Intervals,
    required: &mut HashMap<&'r str, &'r Matcher>,
) {
    let intervals = inherited.for_route(route);
    check_repeat(value, route, intervals);

    let equalities = route.matchers.iter().filter(|matcher| matcher.kind() == MatchType::Equal);
    let (repeated, added): (Vec<_>, Vec<_>) =
        equalities.partition(|matcher| required.contains_key(matcher.name()));
    for matcher in repeated {
        if let Some(above) = required.get(matcher.name()).filter(|above| **above != matcher) {
            let message = format!(
                "no alert reaches this route, because it needs {matcher} and a parent route needs \
                 {above}; move it out of that parent"
            );
            value.warn(WarningCode::UnreachableRoute, message);
        }
    }

    required.extend(added.iter().map(|matcher| (matcher.name(), *matcher)));
    let children = value.get("routes").map(|routes| routes.items()).unwrap_or_default();
    check_siblings(&children, &route.routes);
    for (child_value, child) in children.iter().zip(&route.routes) {
        check_time_intervals(child_value, route);
        check_route(child_value, child, intervals, required);
    }

    // The caller reuses `required` for this route's siblings.
    for matcher in added {
        required.remove(matcher.name());
    }
}

fn check_repeat(value: &Value<'_>, route: &RouteConfig, intervals: Intervals) {
    if !route.sets_intervals() || intervals.repeat >= intervals.group {
        return;
    }
    let (repeat, group) = (format_duration(intervals.repeat), format_duration(intervals.group));
    let key = value.get("repeat_interval").or_else(|| value.get("group_interval"));
    let message = format!(
        "repeat_interval ({repeat}) is less than group_interval ({group}), so notifications repeat \
         every {group}; lower group_interval or raise repeat_interval"
    );
    key.as_ref().unwrap_or(value).warn(WarningCode::ShortRepeat, message);
}

/// Warns about each route that follows a sibling with the same matchers, or with none.
fn check_siblings(values: &[Value<'_>], routes: &[RouteConfig]) {
    let none = Matchers::default();
    #[expect(clippy::mutable_key_type, reason = "a regex's cache is not part of the hash")]
    let mut lines: HashMap<&Matchers, u32> = HashMap::new();
    for (value, route) in values.iter().zip(routes) {
        let earlier = [(&route.matchers, "the same matchers"), (&none, "no matchers")];
        let earlier = earlier.iter().find_map(|(matchers, has)| Some((*lines.get(matchers)?, has)));
        if let Some((line, has)) = earlier {
            let message = format!(
                "no alert reaches this route, because the route on line {line} has {has} and takes \
                 them first; set continue: true there, or change the order or the matchers"
            );
            value.warn(WarningCode::UnreachableRoute, message);
        } else if !route.continues {
            lines.insert(&route.matchers, route.position.line());
        }
    }
}

/// A child that has the key, even with an empty list, is taken to be deliberate.
fn check_time_intervals(child: &Value<'_>, parent: &RouteConfig) {
    for (key, names) in [
        ("mute_time_intervals", &parent.mute_time_intervals),
        ("active_time_intervals", &parent.active_time_intervals),
    ] {
        if let Some(first) = names.first().filter(|_| child.get(key).is_none()) {
            let message = format!(
                "this route notifies while its parent is muted, because {key} on line {} is not \
                 inherited; repeat it here, or write {key}: [] if that is intended",
                first.position.line()
            );
            child.warn(WarningCode::IntervalNotInherited, message);
        }
    }
}
