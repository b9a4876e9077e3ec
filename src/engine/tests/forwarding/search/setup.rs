//! A deployment from the manual, with its flags and Alertmanager's configuration.

use std::time::Duration;

use fastrand::Rng;

use crate::engine::tests::sim::{START, matcher, plan, receiver, root, secs};
use crate::engine::tests::world::{MINUTE, Rules, Skew, World};
use crate::engine::{InhibitRuleDefinition, PlanDefinition, RouteDefinition};
use crate::model::GroupBy;

pub(crate) const TENANTS: [&str; 2] = ["a", "b"];
/// The receiver that stands for a dead man's switch. The pager is `team`.
pub(super) const SWITCH: &str = "switch";

/// How a rule engine's alerts reach the Alertmanagers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recipe {
    Socket,
    /// Prometheus lists only tocsin, which polls it.
    PolledOnlyPath,
    /// Over the port, without `--prometheus.url`.
    Port,
    /// Prometheus also sends to the Alertmanagers, and tocsin polls it.
    Beside,
    /// Two of [`Self::PolledOnlyPath`], which share the Alertmanagers.
    Pair,
    /// Like [`Self::Port`], with two entries for one URL.
    Tenants,
}

/// Whom tocsin notifies itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Own {
    NoOne,
    LocalRoutes,
    Backup,
    Both,
}

pub(super) const RECIPES: [(Recipe, Own); 10] = [
    (Recipe::Socket, Own::NoOne),
    (Recipe::PolledOnlyPath, Own::NoOne),
    (Recipe::Port, Own::NoOne),
    (Recipe::Beside, Own::NoOne),
    (Recipe::Pair, Own::NoOne),
    (Recipe::Tenants, Own::NoOne),
    (Recipe::PolledOnlyPath, Own::LocalRoutes),
    (Recipe::Port, Own::LocalRoutes),
    (Recipe::Beside, Own::Backup),
    (Recipe::Socket, Own::Backup),
];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Setup {
    pub(crate) recipe: Recipe,
    pub(crate) own: Own,
    /// `--prometheus.url`
    pub(crate) is_polled: bool,
    /// `--delivery.pagers`, which a backup always has.
    pub(crate) names_pagers: bool,
    pub(crate) replicas: u32,
    pub(crate) is_clustered: bool,
    pub(crate) group_wait: u64,
    pub(crate) group_interval: u64,
    pub(crate) start_delay: u64,
    /// Whether the Alertmanagers are older than 0.33.
    pub(crate) hides_start_delay: bool,
    /// When they first collect their resolved alerts. They also save their state then.
    pub(crate) maintenance_at: u64,
    pub(crate) skew: Skew,
    /// How long after a partition a replica rejoins its cluster.
    pub(crate) rejoins_after: u64,
}

impl Setup {
    /// With Alertmanager's defaults.
    pub(crate) fn new(recipe: Recipe, own: Own, replicas: u32) -> Self {
        Self {
            recipe,
            own,
            is_polled: matches!(recipe, Recipe::PolledOnlyPath | Recipe::Beside | Recipe::Pair),
            names_pagers: false,
            replicas,
            is_clustered: true,
            group_wait: 30,
            group_interval: 5 * MINUTE,
            start_delay: 0,
            hides_start_delay: false,
            maintenance_at: 30 * MINUTE,
            skew: Skew::None,
            rejoins_after: 10,
        }
    }

    pub(super) fn random((recipe, own): (Recipe, Own), random: &mut Rng) -> Self {
        let replicas = if recipe == Recipe::Tenants || random.bool() { 1 } else { 3 };
        let (group_wait, group_interval) =
            if random.bool() { (30, 5 * MINUTE) } else { (10, MINUTE) };
        let by = Duration::from_millis(500);
        Self {
            is_clustered: replicas > 1 || (recipe != Recipe::Tenants && random.bool()),
            group_wait,
            group_interval,
            start_delay: random.choice([0, 0, 0, 0, 0, 90, 90, 200]).unwrap(),
            hides_start_delay: random.u8(..4) == 0,
            maintenance_at: random.u64(1..=30 * MINUTE),
            skew: [Skew::None, Skew::None, Skew::Behind(by), Skew::Ahead(by)][random.usize(..4)],
            rejoins_after: random.u64(0..=10),
            ..Self::new(recipe, own, replicas)
        }
    }

    /// Returns true if tocsin knows that it is the rule engine's only path.
    pub(super) fn has_grace(&self) -> bool {
        self.recipe == Recipe::Socket || (self.is_polled && self.recipe != Recipe::Beside)
    }

    /// How long the last replica waits for its turn.
    pub(super) fn peer_wait(&self) -> u64 {
        15 * u64::from(self.replicas - 1)
    }

    /// The routes of the Alertmanagers, which `feeds` a switch. Local routes discard those alerts.
    fn routes(&self, feeds: bool) -> PlanDefinition {
        let pages = RouteDefinition {
            group_wait: Some(secs(self.group_wait)),
            group_interval: Some(secs(self.group_interval)),
            ..root(&["group"])
        };
        let switch = RouteDefinition {
            matchers: vec![matcher("role=switch")],
            receiver: Some(SWITCH.into()),
            group_interval: Some(secs(MINUTE)),
            repeat_interval: Some(secs(MINUTE / 2)),
            ..RouteDefinition::default()
        };
        let grouped = |route: &str, group_by| RouteDefinition {
            matchers: vec![matcher(&format!("route={route}"))],
            group_by: Some(group_by),
            ..RouteDefinition::default()
        };
        let (pooled, alone) =
            (grouped("pooled", GroupBy::Labels(Vec::new())), grouped("alone", GroupBy::All));
        let inhibition = InhibitRuleDefinition {
            source_matchers: vec![matcher("role=inhibitor")],
            target_matchers: vec![matcher("role=target")],
            ..InhibitRuleDefinition::default()
        };

        let mut routes = PlanDefinition {
            inhibit_rules: vec![inhibition],
            ..plan(vec![pages, switch, pooled, alone])
        };
        routes.receivers.push(receiver(SWITCH, if feeds { &[false] } else { &[] }));
        routes
    }

    /// The world at the start of a run. Without `has_tocsin`, the senders push directly.
    pub(super) fn world(&self, has_tocsin: bool) -> World {
        let mut routes = self.routes(true);
        routes.options.start_delay = secs(self.start_delay);

        let mut world = World::with(&routes, self.replicas, |world| {
            self.configure_alertmanagers(world);
            world.has_backup = false;
            if has_tocsin {
                self.configure_tocsin(world);
            }
        });
        if !has_tocsin {
            world.remove_sidecar();
        } else if self.is_polled {
            world.poll_prometheus();
            if self.recipe == Recipe::Pair {
                world.poll_twin();
            }
        }
        world
    }

    fn configure_alertmanagers(&self, world: &mut World) {
        if self.recipe == Recipe::Tenants {
            world.set_tenants(&TENANTS);
        }
        world.rejoins_after = self.rejoins_after;
        for index in 0..world.alertmanagers.len() {
            let replica = &mut world.alertmanagers[index];
            (replica.flushes_at_once, replica.keeps_batch) = (true, true);
            replica.has_metrics = true;
            replica.version = (0, if self.hides_start_delay { 32 } else { 33 });
            replica.hide_empty_group_by();
            replica.collect_first_at(START + secs(self.maintenance_at));
            (replica.is_clustered, replica.skew) = (self.is_clustered, self.skew);
            if !self.is_clustered {
                world.leave_cluster(index);
            }
        }
    }

    fn configure_tocsin(&self, world: &mut World) {
        if matches!(self.own, Own::LocalRoutes | Own::Both) {
            world.local_routes = Some(self.routes(false));
        }
        world.has_backup = matches!(self.own, Own::Backup | Own::Both);
        if world.has_backup || self.names_pagers {
            world.flags.backup.confirm = true;
            world.flags.backup.pagers = Some("team/webhook".parse().unwrap());
        }
        if world.has_backup {
            world.backup = plan(vec![root(&["name"])]);
            world.backup.routes[0].group_interval = Some(secs(MINUTE));
            world.backup.routes[0].receiver = Some("sms".into());
            world.backup.receivers[0].name = "sms".into();
        }

        if self.recipe == Recipe::Pair {
            world.add_peer("us");
        }
        let limits = world.flags.store();
        world.sidecars().for_each(|it| it.engine.limits = limits.clone());
        world.prometheus.lists_only_tocsin = self.recipe != Recipe::Beside;
        world.prometheus.rules = [(); 2].map(|()| Some(Rules::default()));
    }
}
