//! The backup without `--delivery.confirm`. It has one group for all alerts, as the Alertmanagers do.

mod coverage;
mod direct;
mod escalation;
mod incidents;
mod scenarios;
mod storms;
mod timeouts;

use std::collections::{BTreeMap, BTreeSet};

use super::sim::{START, plan, root, secs};
use super::world::{
    Alertmanager, Condition, MINUTE, NOTHING, Response, World, relabel_rule, selectors, transcript,
    upstream,
};
use crate::engine::{Input, PlanDefinition};
use crate::model::{ChangeOutcome, RelabelAction, RelabelConfig};

const ALERTMANAGER_KEY: &str = "{}:{}";
const EU_KEY: &str = r#"{}:{tocsin="fallback:eu"}"#;
const US_KEY: &str = r#"{}:{tocsin="fallback:us"}"#;

/// The sidecar `eu` with this many Alertmanagers.
fn site(replicas: u32) -> World {
    World::with(&upstream(), replicas, |world| world.backup = upstream())
}

/// Two sidecars with these backup names, and one Alertmanager.
fn pair([first, second]: [&str; 2]) -> World {
    World::with(&upstream(), 1, |world| {
        world.backup = upstream();
        world.sidecar.name = first.into();
        world.add_peer(second);
    })
}

fn dropping(name: &str) -> Vec<RelabelConfig> {
    vec![relabel_rule(RelabelAction::Drop, name)]
}

/// The group keys of the notifications that [`World::pages`] would return.
fn keys(world: &World) -> Vec<&str> {
    world.sidecar.sent.iter().map(|sent| &*sent.notification.group_key).collect()
}

/// The incidents that a pager shows as open, by group key.
fn open_incidents(world: &World) -> BTreeSet<&str> {
    let senders = [&world.sidecar].into_iter().chain(&world.peer).flat_map(|it| &it.sent);
    let mut sent = Vec::from_iter(senders.chain(&world.alertmanagers[0].sim.sent));
    sent.sort_by_key(|sent| sent.at);
    let is_open = BTreeMap::from_iter(sent.into_iter().map(|sent| {
        (&*sent.notification.group_key, sent.names().iter().any(|name| !name.starts_with('-')))
    }));
    is_open.into_iter().filter_map(|(key, is_open)| is_open.then_some(key)).collect()
}
