//! The configuration, the events and the observations that the scenes share.

use serde_json::json;

use crate::engine::tests::forwarding::search::senders::posted;
use crate::engine::tests::sim::{Sent, matcher, plan, root, secs};
use crate::engine::tests::world::{MINUTE, World, alert};
use crate::engine::{InhibitRuleDefinition, PlanDefinition};
use crate::model::{Alert, Timestamp};

pub(super) const DAY: u64 = 24 * 60 * MINUTE;

/// `Maintenance` inhibits the alerts of its job.
pub(super) fn definition() -> PlanDefinition {
    let rule = InhibitRuleDefinition {
        source_matchers: vec![matcher("alertname=Maintenance")],
        target_matchers: vec![matcher("alertname!=Maintenance")],
        equal: vec!["job".into()],
        ..InhibitRuleDefinition::default()
    };
    PlanDefinition { inhibit_rules: vec![rule], ..plan(vec![root(&["alertname"])]) }
}

pub(super) fn world(has_backup: bool, replicas: u32) -> World {
    World::with(&definition(), replicas, |world| {
        world.has_backup = has_backup;
        world.flags.backup.confirm = has_backup;
        world.flags.backup.pagers = Some("webhook".parse().unwrap());
        world.backup = plan(vec![root(&["alertname"])]);
        world.backup.routes[0].group_interval = Some(secs(MINUTE));
        for alertmanager in &mut world.alertmanagers {
            alertmanager.has_metrics = true;
            alertmanager.flushes_at_once = true;
        }
    })
}

/// An event with neither a start nor an end.
pub(super) fn event(world: &World, name: &str) -> Alert {
    posted(&json!({ "labels": { "alertname": name, "name": name } }), world.now())
}

/// An event with only an end.
pub(super) fn ending(world: &World, name: &str, at: Timestamp) -> Alert {
    let labels = json!({ "alertname": name, "name": name });
    posted(&json!({ "labels": labels, "endsAt": at.to_string() }), world.now())
}

pub(super) fn resolve(world: &World, name: &str) -> Alert {
    ending(world, name, world.now())
}

/// An event with a start, an end and a link.
pub(super) fn with_link(world: &World, name: &str, validity: u64) -> Alert {
    let now = world.now();
    alert(name, "https://ci.example.org/jobs/1", (now, now + secs(validity)), now)
}

/// The notifications of all Alertmanagers, oldest first, such as `a -b`.
pub(super) fn notified(world: &World) -> Vec<String> {
    let mut all: Vec<&Sent> = world.alertmanagers.iter().flat_map(|it| &it.sim.sent).collect();
    all.sort_by_key(|sent| sent.at);
    all.iter().map(|sent| sent.names().join(" ")).collect()
}

/// How often an Alertmanager has accepted an alert from tocsin.
pub(super) fn copies(world: &World, index: usize, name: &str) -> usize {
    let alerts = world.alertmanagers[index].accepted.iter().flat_map(|(.., alerts)| alerts);
    alerts.filter(|alert| alert.name() == name).count()
}

/// Restarts the Alertmanagers, and lets tocsin find that.
pub(super) fn restart(world: &mut World) {
    world.restart_alertmanagers();
    world.reconnect();
}
