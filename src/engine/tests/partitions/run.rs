//! Plays a script in the shared world.

use super::script::{Fault, Firing, INHIBITED, INHIBITOR, Script};
use crate::engine::tests::sim::{
    Answer, RULE_LINK, START, Sent, labels, matcher, plan, root, secs,
};
use crate::engine::tests::simulation::notifier::Downtime;
use crate::engine::tests::world::{Condition, Link, MINUTE, World, alert};
use crate::engine::{InhibitRuleDefinition, PlanDefinition};
use crate::model::Alert;

/// Prometheus resends at the first evaluation after a minute.
const RESEND_INTERVAL: u64 = 75;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Path {
    Tocsin,
    /// The rule engine pushes to each Alertmanager once.
    Direct,
    /// Likewise, to one Alertmanager that never fails.
    Reference,
}

/// Returns the world at the end of the script.
pub(super) fn play(script: &Script, path: Path) -> World {
    let mut world = world(script, path);
    for second in 0..script.end() {
        if path != Path::Reference {
            apply_faults(&mut world, script, second);
        }

        let due = script.firings.iter().filter_map(|firing| pushed(script, firing, second));
        let alerts = Vec::from_iter(due);
        if !alerts.is_empty() {
            push(&mut world, alerts, path);
        }
        world.advance(secs(1));
    }

    world.run_to_second(script.end());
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
        for index in 0..world.alertmanagers.len() {
            world.alertmanagers[index].flushes_at_once = true;
            world.alertmanagers[index].is_clustered = script.is_clustered;
            if !script.is_clustered {
                world.leave_cluster(index);
            }
        }
    });

    if path != Path::Tocsin {
        world.sidecar.go_down(Downtime::Kill);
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
    if path == Path::Tocsin {
        return world.push(alerts);
    }

    let now = world.now();
    for one in &mut world.alertmanagers {
        if let Some(unread) = &mut one.unread {
            unread.push(alerts.clone());
        } else if one.has(Link::Push) && one.conditions[0].is_none() {
            one.receive(alerts.clone(), now);
        }
    }
}

fn apply_faults(world: &mut World, script: &Script, second: u64) {
    for outage in &script.outages {
        if second == outage.start {
            begin(world, script);
        } else if second == outage.end {
            repair(world, script, outage.end - outage.start);
        }
    }

    let is_apart = |second: u64| {
        let mut outages = script.outages.iter();
        outages.any(|it| (it.start..it.end + script.rejoins_after).contains(&second))
    };
    if script.is_clustered && script.fault != Fault::ApiUnreachable {
        match (is_apart(second.saturating_sub(1)), is_apart(second)) {
            (false, true) => world.leave_cluster(script.replica),
            (true, false) => world.rejoin_cluster(script.replica),
            _ => {}
        }
    }

    if script.peer_stops_at == Some(second) {
        let peer = (script.replica + 1) % world.alertmanagers.len();
        world.alertmanagers[peer].started_at = None;
        world.leave_cluster(peer);
    }
}

fn begin(world: &mut World, script: &Script) {
    let replica = &mut world.alertmanagers[script.replica];
    match script.fault {
        Fault::Unreachable | Fault::ApiUnreachable => {
            replica.broken.insert(Link::Push);
        }
        Fault::PacketLoss => replica.conditions[0] = Some(Condition::Cut),
        Fault::Frozen => {
            replica.is_frozen = true;
            replica.unread = Some(Vec::new());
        }
    }

    if !script.reaches_pager {
        replica.sim.answers.insert("team".to_owned(), Answer::Retry);
    }
}

fn repair(world: &mut World, script: &Script, length: u64) {
    let replica = &mut world.alertmanagers[script.replica];
    replica.broken.remove(&Link::Push);
    replica.conditions[0] = None;
    replica.sim.answers.clear();

    if replica.is_frozen {
        replica.thaw(secs(length));
    }
}
