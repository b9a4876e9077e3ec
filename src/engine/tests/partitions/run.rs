//! Plays a script in the shared world.

use super::script::{Firing, INHIBITED, INHIBITOR, Script};
use crate::engine::tests::sim::{RULE_LINK, START, Sent, labels, matcher, plan, root, secs};
use crate::engine::tests::world::{MINUTE, World, alert};
use crate::engine::{InhibitRuleDefinition, PlanDefinition};
use crate::model::Alert;

/// Prometheus resends at the first evaluation after a minute.
const RESEND_INTERVAL: u64 = 75;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    Tocsin,
    /// Through a tocsin with `--alertmanager.late-max-age=0`.
    NeverLate,
    /// The rule engine pushes to each Alertmanager once.
    Direct,
    /// Likewise, to one Alertmanager that never fails.
    Reference,
}

/// Returns the world at the end of the script.
pub(super) fn play(script: &Script, path: Path) -> World {
    let mut world = world(script, path);
    for second in (0..script.end).step_by(script.step as usize) {
        if path != Path::Reference {
            world.disturb(&script.episodes);
        }

        let due = script.firings.iter().filter_map(|firing| pushed(script, firing, second));
        let alerts = Vec::from_iter(due);
        if !alerts.is_empty() {
            push(&mut world, alerts, path);
        }
        world.advance(secs(script.step));
    }

    world.run_to_second(script.end);
    world
}

/// What the pager has received, oldest first.
pub(super) fn notifications(world: &World) -> Vec<&Sent> {
    let mut all = Vec::from_iter(world.alertmanagers.iter().flat_map(|it| &it.sim.sent));
    all.sort_by_key(|sent| sent.at);
    all
}

fn world(script: &Script, path: Path) -> World {
    let rule = InhibitRuleDefinition {
        source_matchers: vec![matcher(&format!("alertname={INHIBITOR}"))],
        target_matchers: vec![matcher(&format!("alertname={INHIBITED}"))],
        ..InhibitRuleDefinition::default()
    };
    let definition =
        PlanDefinition { inhibit_rules: vec![rule], ..plan(vec![root(&["alertname"])]) };

    let replicas = if path == Path::Reference { 1 } else { script.replicas };
    let mut world = World::with(&definition, replicas, |world| {
        world.has_backup = false;
        world.rejoins_after = script.rejoins_after;
        for index in 0..world.alertmanagers.len() {
            world.alertmanagers[index].flushes_at_once = true;
            world.alertmanagers[index].is_clustered = script.is_clustered;
            if !script.is_clustered {
                world.leave_cluster(index);
            }
        }
    });

    match path {
        Path::Tocsin => {}
        Path::NeverLate => {
            world.sidecar.engine.limits.late_max_age = secs(0);
            world.kill_sidecar();
        }
        Path::Direct | Path::Reference => world.remove_sidecar(),
    }
    world
}

/// The state that the rule engine pushes in this second, if any. It resends a resolve for 15m.
fn pushed(script: &Script, firing: &Firing, second: u64) -> Option<Alert> {
    let (start, end, now) = (firing.period.start, firing.period.end, START + secs(second));
    let (since, ends_at) = if second < end {
        (second.checked_sub(start)?, now + secs(4 * MINUTE))
    } else if second < script.next_start(firing).min(end + 15 * MINUTE) {
        (second - end, START + secs(end))
    } else {
        return None;
    };

    since.is_multiple_of(RESEND_INTERVAL).then(|| Alert {
        labels: labels(&[("alertname", &firing.group), ("name", &firing.name)]),
        ..alert("", RULE_LINK, (START + secs(start), ends_at), now)
    })
}

fn push(world: &mut World, alerts: Vec<Alert>, path: Path) {
    if matches!(path, Path::Tocsin | Path::NeverLate) {
        return world.push(alerts);
    }

    let now = world.now();
    world.alertmanagers.iter_mut().for_each(|it| it.push_over_link(&alerts, now));
}
