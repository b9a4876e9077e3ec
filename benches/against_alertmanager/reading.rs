//! Workloads that list 50,000 alerts in 200 groups.

use super::mix::Mix;
use super::support::Server;
use super::{Figure, Program, Size};

/// Lists through API v2.
pub(super) fn list(program: &Program, size: Size) -> Vec<Figure> {
    let server = filled(program, size, "");
    // One request takes Alertmanager several seconds.
    let times = if program.is_tocsin() { 5 } else { 1 };
    let cost =
        |path| server.cost(|| (0..times).for_each(|_| server.get(path))) * 1e3 / f64::from(times);
    vec![
        Figure::new("alerts, CPU ms", cost("/api/v2/alerts")).at_most(0.5),
        Figure::new("groups, CPU ms", cost("/api/v2/alerts/groups")).at_most(0.5),
    ]
}

/// Lists with gzip, as Grafana, karma and amtool do: after a new alert, and without a change.
pub(super) fn gzip(program: &Program, size: Size) -> Vec<Figure> {
    if !program.is_tocsin() {
        return Vec::new();
    }
    let server = filled(program, size, "");
    let cost = |path| {
        cost_changed_and_unchanged(&server, 5, || {
            server.get_with(path, "Accept-Encoding: gzip\r\n")
        })
    };
    let ([alerts, alerts_again], [groups, groups_again]) =
        (cost("/api/v2/alerts"), cost("/api/v2/alerts/groups"));
    vec![
        Figure::new("alerts, CPU ms", alerts),
        Figure::new("alerts, unchanged, CPU ms", alerts_again),
        Figure::new("groups, CPU ms", groups),
        Figure::new("groups, unchanged, CPU ms", groups_again),
    ]
}

/// The web UI's list: after a new alert, and without a change.
pub(super) fn refresh(program: &Program, size: Size) -> Vec<Figure> {
    if !program.is_tocsin() {
        return Vec::new();
    }
    let rule = "inhibit_rules: [{source_matchers: [zone=all], target_matchers: [prometheus=monitoring/k8s]}]\n";
    let server = filled(program, size, rule);
    let request = || server.get("/api/v1/groups");
    let first = server.cost(request);
    let [changed, unchanged] = cost_changed_and_unchanged(&server, 20, request);
    vec![
        Figure::new("first list, CPU ms", first * 1e3),
        Figure::new("after a change, CPU ms", changed),
        Figure::new("unchanged, CPU ms", unchanged),
    ]
}

/// The CPU time of a request in ms: after a new alert, and without a change.
fn cost_changed_and_unchanged(server: &Server, times: usize, request: impl Fn()) -> [f64; 2] {
    let mix = Mix::firing();
    let changed = server.cost(|| {
        for number in 0..times {
            server.connect().post_alerts(1, |_| in_group(&mix, 900_000 + number));
            request();
        }
    });
    let unchanged = server.cost(|| (0..times).for_each(|_| request()));
    [changed, unchanged].map(|seconds| seconds * 1e3 / times as f64)
}

fn filled(program: &Program, size: Size, more: &str) -> Server {
    let server = program.start_quiet("group_by: [zone]", more);
    let mix = Mix::firing();
    server.connect().post_alerts(size.of(50_000), |number| in_group(&mix, number));
    server.settle();
    server
}

fn in_group(mix: &Mix, number: usize) -> String {
    mix.labelled(number, &[("zone", &format!("zone-{}", number % 200))])
}
