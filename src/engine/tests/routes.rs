//! The routing tree.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::sim::{labels, matcher, plan, root, secs};
use crate::engine::{Plan, PlanError, RouteDefinition, RouteTree, group_key};
use crate::model::GroupBy;

fn child(parent: usize, matchers: &[&str], receiver: Option<&str>) -> RouteDefinition {
    RouteDefinition {
        parent,
        matchers: matchers.iter().map(|text| matcher(text)).collect(),
        receiver: receiver.map(Arc::from),
        ..RouteDefinition::default()
    }
}

fn by(names: &[&str]) -> Option<GroupBy> {
    Some(GroupBy::Labels(names.iter().map(|name| (*name).into()).collect()))
}

fn tree() -> RouteTree {
    let mut routes = vec![
        child(0, &[], Some("inbox")),
        child(0, &["audit!="], Some("archive")),
        child(0, &["tier=storage"], Some("storage")),
        child(2, &["site!~lab.*", "impact=~high|total"], Some("storage-pager")),
        child(3, &["volume="], None),
        child(2, &["impact=total"], Some("director")),
        child(2, &["impact=~.+"], None),
        child(0, &["tier=~storage|edge"], Some("network")),
        child(0, &["site=oslo"], None),
        child(8, &[], Some("oslo")),
    ];
    routes[0].group_by = by(&["alertname"]);
    routes[0].group_wait = Some(secs(1));
    routes[1].continues = true;
    routes[1].group_by = by(&[]);
    routes[2].group_by = by(&["volume", "site"]);
    routes[2].group_wait = Some(secs(3));
    routes[3].continues = true;
    routes[4].group_by = Some(GroupBy::All);
    routes[4].group_wait = Some(secs(5));
    routes[6].group_wait = Some(secs(7));
    routes[8].group_wait = Some(secs(9));
    RouteTree::new(&routes).unwrap()
}

/// The receiver, `group_wait` and group key of each route of [`tree`] that matches the alert `Slow`
/// with these other labels.
///
/// The expected receivers and their order come from `amtool config routes test` 0.33.1. The delays
/// and keys are those of the webhooks that Alertmanager 0.33.1 sent for the same tree.
fn routed(others: &str) -> Vec<String> {
    let tree = tree();
    let mut pairs = vec![("alertname", "Slow")];
    pairs.extend(others.split_whitespace().map(|pair| pair.split_once('=').unwrap()));
    let alert = labels(&pairs);
    let mut lines = Vec::new();
    for index in tree.matching(&alert) {
        let route = tree.get(index).unwrap();
        let key = group_key(&route.key, &route.options.group_labels(&alert));
        lines.push(format!("{} {:?} {key}", route.options.receiver, route.options.group_wait));
    }
    lines
}

#[test]
fn a_route_keeps_the_alerts_that_no_child_matches() {
    assert_eq!(routed(""), [r#"inbox 1s {}:{alertname="Slow"}"#]);
    assert_eq!(
        routed("tier=storage volume=v1"),
        [r#"storage 3s {}/{tier="storage"}:{volume="v1"}"#]
    );
}

#[test]
fn the_first_matching_sibling_ends_the_search() {
    assert_eq!(
        routed("tier=edge site=oslo"),
        [r#"network 1s {}/{tier=~"storage|edge"}:{alertname="Slow"}"#]
    );
    assert_eq!(
        routed("tier=storage volume=v1 site=lab2 impact=total"),
        [r#"director 3s {}/{tier="storage"}/{impact="total"}:{site="lab2", volume="v1"}"#]
    );
}

#[test]
fn continue_adds_later_siblings_but_not_the_parent() {
    let archive = r#"archive 1s {}/{audit!=""}:{}"#;
    assert_eq!(routed("audit=pci"), [archive]);
    assert_eq!(
        routed("audit=pci tier=edge"),
        [archive, r#"network 1s {}/{tier=~"storage|edge"}:{alertname="Slow"}"#]
    );
    assert_eq!(
        routed("tier=storage volume=v1 site=rome impact=high"),
        [
            r#"storage-pager 3s {}/{tier="storage"}/{impact=~"high|total",site!~"lab.*"}:{site="rome", volume="v1"}"#,
            r#"storage 7s {}/{tier="storage"}/{impact=~".+"}:{site="rome", volume="v1"}"#,
        ]
    );
}

#[test]
fn continue_applies_when_a_child_took_the_alert() {
    assert_eq!(
        routed("tier=storage site=oslo impact=total audit=pci"),
        [
            r#"archive 1s {}/{audit!=""}:{}"#,
            r#"storage-pager 5s {}/{tier="storage"}/{impact=~"high|total",site!~"lab.*"}/{volume=""}:{alertname="Slow", audit="pci", impact="total", site="oslo", tier="storage"}"#,
            r#"director 3s {}/{tier="storage"}/{impact="total"}:{site="oslo"}"#,
        ]
    );
}

#[test]
fn a_regex_must_match_the_whole_value() {
    assert_eq!(
        routed("tier=storage volume=v1 impact=highest"),
        [r#"storage 7s {}/{tier="storage"}/{impact=~".+"}:{volume="v1"}"#]
    );
    assert_eq!(
        routed("tier=edge2 site=oslo"),
        [r#"oslo 9s {}/{site="oslo"}/{}:{alertname="Slow"}"#]
    );
}

#[test]
fn each_option_comes_from_the_nearest_route_that_sets_it() {
    let mut routes = vec![
        child(0, &[], Some("inbox")),
        child(0, &["tier=edge"], None),
        child(1, &["site=oslo"], None),
        child(2, &["impact=low"], None),
    ];
    routes[1].group_by = Some(GroupBy::All);
    routes[1].group_interval = Some(secs(40));
    routes[2].repeat_interval = Some(secs(900));
    routes[3].group_by = by(&["site"]);
    routes[3].group_interval = Some(secs(50));
    let tree = RouteTree::new(&routes).unwrap();
    let options = |index| {
        let options = &tree.get(index).unwrap().options;
        let timers = [options.group_wait, options.group_interval, options.repeat_interval];
        (Some(options.group_by.clone()), timers.map(|timer| timer.as_secs()))
    };
    assert_eq!(options(0), (by(&[]), [30, 300, 14_400]));
    assert_eq!(options(2), (Some(GroupBy::All), [30, 40, 900]));
    assert_eq!(options(3), (by(&["site"]), [30, 50, 900]));
}

#[test]
fn time_intervals_are_not_inherited_and_labels_are_merged() {
    let pairs = |pairs: &[(&str, &str)]| -> BTreeMap<_, String> {
        pairs.iter().map(|(name, value)| ((*name).into(), (*value).to_owned())).collect()
    };
    let definitions = [
        RouteDefinition {
            labels: pairs(&[("team", "a"), ("tier", "1")]),
            active_time_intervals: Vec::new(),
            ..root(&[])
        },
        RouteDefinition {
            labels: pairs(&[("tier", "2")]),
            mute_time_intervals: vec![Arc::from("night")],
            ..child(0, &["a=1"], None)
        },
        child(1, &["b=1"], None),
    ];
    let tree = RouteTree::new(&definitions).unwrap();
    let last = &tree.get(2).unwrap().options;
    assert!(last.mute_time_intervals.is_empty());
    assert_eq!(*last.labels, pairs(&[("team", "a"), ("tier", "2")]));
}

#[test]
fn routes_with_the_same_key_have_different_ids() {
    let definitions = [
        root(&[]),
        child(0, &[], None),
        child(0, &["tier=edge"], None),
        child(2, &[], None),
        child(2, &[], None),
    ];
    let tree = RouteTree::new(&definitions).unwrap();
    let first = tree.get(3).unwrap();
    let second = tree.get(4).unwrap();
    assert_eq!(first.key, second.key);
    assert_eq!(&*first.id, r#"{}/{tier="edge"}/1/{}/0"#);
    assert_eq!(&*second.id, r#"{}/{tier="edge"}/1/{}/1"#);
}

#[test]
fn group_keys_match_alertmanagers_byte_for_byte() {
    let set = labels(&[("job", "y\t\"\u{1F642}\""), ("alertname", "X")]);
    assert_eq!(
        group_key("{}/{severity=\"critical\"}", &set),
        "{}/{severity=\"critical\"}:{alertname=\"X\", job=\"y\\t\\\"\u{1F642}\\\"\"}"
    );
    assert_eq!(group_key("{}", &labels(&[])), "{}:{}");
}

#[test]
#[ignore = "slow"]
fn the_index_matches_the_same_routes_as_a_linear_scan() {
    let mut definitions = vec![root(&[])];
    for number in 0..2000 {
        let text = match number % 5 {
            0 => format!("service=s{number}"),
            1 => format!("service=~s{number}|t{number}"),
            2 => format!("host=~h{number}-.*"),
            3 => format!("team!=t{}", number % 3),
            _ => format!("zone=~.*-{number}"),
        };
        let second = format!("rank=~[0-9]*{}", number % 7);
        definitions.push(RouteDefinition {
            continues: number % 3 == 0,
            ..child(0, &[&text, &second], None)
        });
    }
    let tree = RouteTree::new(&definitions).unwrap();
    for number in 0..300 {
        let set = labels(&[
            ("service", &format!("{}{number}", if number % 2 == 0 { "s" } else { "t" })),
            ("host", &format!("h{number}-x")),
            ("zone", &format!("z-{number}")),
            ("team", &format!("t{}", number % 3)),
            ("rank", &(number % 9).to_string()),
        ]);
        let mut expected = Vec::new();
        for (index, route) in tree.iter().enumerate().skip(1) {
            if route.matchers.matches(&set) {
                expected.push(index);
                if !route.continues {
                    break;
                }
            }
        }
        if expected.is_empty() {
            expected.push(0);
        }
        assert_eq!(tree.matching(&set), expected, "{set:?}");
    }
}

#[test]
fn rejects_invalid_trees() {
    let fail = |routes: Vec<RouteDefinition>| Plan::new(plan(routes)).unwrap_err();
    assert_eq!(fail(vec![]).to_string(), "no routes provided");
    let no_receiver = RouteDefinition { receiver: None, ..root(&[]) };
    assert_eq!(fail(vec![no_receiver]).to_string(), "root route must specify a default receiver");
    let matching = RouteDefinition { matchers: vec![matcher("a=b")], ..root(&[]) };
    assert_eq!(
        fail(vec![matching]).to_string(),
        "the root route receives every alert: move its matchers to a child route"
    );
    let continuing = RouteDefinition { continues: true, ..root(&[]) };
    assert_eq!(fail(vec![continuing]).to_string(), "cannot have continue in root route");
    assert_eq!(
        fail(vec![root(&[]), child(0, &[], Some("lost"))]).to_string(),
        "undefined receiver \"lost\" used in route"
    );
    let muted =
        RouteDefinition { mute_time_intervals: vec![Arc::from("lost")], ..child(0, &[], None) };
    assert_eq!(
        fail(vec![root(&[]), muted]).to_string(),
        "undefined time interval \"lost\" used in route"
    );
    assert_eq!(fail(vec![root(&[]), child(5, &[], None)]), PlanError::Order(1));
    let zero = RouteDefinition { group_interval: Some(Duration::ZERO), ..root(&[]) };
    assert_eq!(fail(vec![zero]).to_string(), "group_interval cannot be zero");
    let zero = RouteDefinition { repeat_interval: Some(Duration::ZERO), ..root(&[]) };
    assert_eq!(fail(vec![zero]).to_string(), "repeat_interval cannot be zero");
    let broken = child(0, &["a=~("], None);
    assert!(fail(vec![root(&[]), broken]).to_string().contains("missing closing )"));
}

#[test]
fn a_plan_survives_the_journal() {
    let mut definition = plan(vec![root(&["a", "b"]), child(0, &["x=~a|b", "y!=z"], None)]);
    definition.options.resolve_when_muted = true;
    let compiled = Plan::new(definition.clone()).unwrap();
    assert_eq!(Plan::decode(&compiled.encode()).unwrap(), definition);
}
