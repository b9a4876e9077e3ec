//! A tocsin: its flags, its engine and its forwarder.

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use super::alertmanager::from_peer;
use super::link::read_late;
use super::network::{Client, with_times};
use super::{ENTRY, World, rounds, upstream};
use crate::config::tenant_rules;
use crate::daemon::unproven_entry;
use crate::engine::tests::sim::{Sim, matcher, secs};
use crate::engine::tests::simulation::notifier::{Downtime, Notifier};
use crate::engine::tests::simulation::process::{Daemon, Entry, Process, Time, set_config};
use crate::engine::{
    Action, Cluster, DeliveryInput, EntryDefinition, Handled, Input, Options, PlanDefinition,
    ReportLevel, StoreLimits,
};
use crate::flags;
use crate::forward::{Post, QueueView, SetConfig};
use crate::model::{
    Accepted, Alert, Destination, Matchers, NameValidation, NotifiedBy, Regex, RelabelAction,
    RelabelConfig, Timestamp,
};

/// The server's defaults, apart from the one that depends on the machine's memory.
pub(super) fn default_flags() -> flags::Options {
    static FLAGS: LazyLock<flags::Options> = LazyLock::new(flags::Options::default);
    let mut flags = FLAGS.clone();
    flags.alerts.max_bytes = Some(StoreLimits::default().max_bytes);
    flags
}

pub(crate) fn selectors(text: &str) -> Vec<Matchers> {
    vec![Matchers::from(vec![matcher(text).compile().unwrap()])]
}

/// Keeps or drops the alerts whose `name` matches.
pub(crate) fn relabel_rule(action: RelabelAction, names: &str) -> RelabelConfig {
    RelabelConfig {
        source_labels: Some(vec!["name".into()]),
        regex: Some(Regex::relabel(names).unwrap()),
        action: Some(action),
        ..RelabelConfig::default()
    }
}

/// Who pushes. That decides whether a push counts after it has waited in the socket.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pusher {
    /// It gives up after [`PUSH_TIMEOUT`], and tocsin's API then ignores the push.
    RuleEngine,
    Script,
}

/// Where a push arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listener {
    Port,
    Socket,
}

const PUSH_TIMEOUT: Duration = Duration::from_secs(10);

type WaitingPush = (Timestamp, Pusher, Listener, Vec<Alert>);

/// Scenarios use the engine directly, so the forwarder has it only while it runs.
pub(in crate::engine::tests) struct Sidecar {
    sim: Sim,
    daemon: Daemon,
    /// `--delivery.fallback-name`
    pub(crate) name: Arc<str>,
    pub(crate) down: Option<Downtime>,
    /// Set while systemd keeps its socket open: the pushes that wait there.
    pub(super) waiting: Option<Vec<WaitingPush>>,
}

impl Deref for Sidecar {
    type Target = Sim;

    fn deref(&self) -> &Sim {
        &self.sim
    }
}

impl DerefMut for Sidecar {
    fn deref_mut(&mut self) -> &mut Sim {
        &mut self.sim
    }
}

impl Sidecar {
    /// It has no configuration until it is started.
    pub(super) fn new(time: &Arc<Time>, name: &str, now: Timestamp) -> Self {
        let [mut sim, spare] = [(); 2].map(|()| Sim::starting(upstream(), Cluster::default(), now));
        sim.handle(Input::PlanRemoved);
        Self { sim, daemon: Daemon::new(time, spare), name: name.into(), down: None, waiting: None }
    }

    fn swap_engine(&mut self) {
        std::mem::swap(&mut self.sim, &mut *self.daemon.sim());
    }

    /// Pushed alerts are queued for the forwarder.
    pub(crate) fn handle(&mut self, event: Input) -> Handled {
        let handled = self.sim.handle(event);
        if let Some(manager) = self.daemon.manager() {
            manager.send(&handled.accepted);
        }
        handled
    }

    /// Takes a push, whose times are the world's.
    pub(crate) fn receive(
        &mut self,
        alerts: Vec<Alert>,
        (pusher, listener): (Pusher, Listener),
        now: Timestamp,
    ) {
        if self.down.is_none() {
            let offset = self.sim.clock_offset;
            let alerts = alerts.into_iter().map(|it| with_times(it, |at| at - offset)).collect();
            self.handle(match listener {
                Listener::Port => Input::Alerts { alerts, path: None },
                Listener::Socket => Input::SocketAlerts(alerts),
            });
        } else if let Some(waiting) = &mut self.waiting {
            waiting.push((now, pusher, listener, alerts));
        }
    }

    fn read_waiting_pushes(&mut self, now: Timestamp) {
        for (pushed_at, pusher, listener, alerts) in self.waiting.take().unwrap_or_default() {
            if pusher == Pusher::Script || now < pushed_at + PUSH_TIMEOUT {
                self.receive(read_late(alerts, now), (pusher, listener), now);
            }
        }
    }

    pub(super) fn end_grace(&self, dropped: Vec<Accepted>) {
        self.daemon.manager().unwrap().end_grace(dropped);
    }

    /// How many Alertmanagers count as failing.
    pub(crate) fn failing(&self) -> usize {
        self.daemon.manager().unwrap().alertmanagers().failing()
    }

    pub(super) fn correct_clock(&mut self, by: Duration) {
        self.sim.set_clock_back(by);
        self.daemon.set_clock_offset(self.sim.clock_offset);
    }

    pub(super) fn advance_to(&mut self, now: Timestamp) {
        self.sim.advance(now.since(self.sim.now + self.sim.clock_offset));
    }

    pub(crate) fn go_down(&mut self, how: Downtime) {
        self.swap_engine();
        self.daemon.go_down(how);
        self.swap_engine();
        self.down = Some(how);
    }

    /// Recovers or resumes the engine. [`World::start_sidecar`] follows.
    pub(crate) fn come_up(&mut self, now: Timestamp) {
        self.swap_engine();
        self.daemon.come_up(self.down.take().unwrap(), now);
        self.swap_engine();
    }

    fn stop_forwarder(&mut self) {
        self.daemon.go_down(Downtime::Kill);
    }
}

impl World {
    pub(crate) fn sidecars(&mut self) -> impl Iterator<Item = &mut Sidecar> {
        std::iter::once(&mut self.sidecar).chain(&mut self.peer)
    }

    pub(crate) fn sidecar_at(&mut self, index: usize) -> &mut Sidecar {
        self.sidecars().nth(index).unwrap()
    }

    pub(crate) fn running(&mut self) -> impl Iterator<Item = &mut Sidecar> {
        self.sidecars().filter(|it| it.down.is_none())
    }

    /// Adds a second tocsin with this backup name. It runs from the next [`Self::start`] on.
    pub(crate) fn add_peer(&mut self, name: &str) {
        self.peer = Some(Sidecar::new(&self.time, name, self.now()));
    }

    /// Sets `--alertmanager.late-max-age=0s`, so that a page that a fault has cost stays lost.
    pub(crate) fn without_late_delivery(&mut self) {
        self.flags.forwarding.late_max_age = Duration::ZERO;
        let now = self.sidecar.now;
        self.sidecar.engine.limits.late_max_age = Duration::ZERO;
        self.sidecar.engine.switch_late_delivery(now);
    }

    /// Sets `--delivery.pagers`.
    pub(crate) fn set_pagers(&mut self, list: &str) {
        self.flags.backup.pagers = Some(list.parse().unwrap());
        self.start();
    }

    /// Applies the flags and the configuration, with new forwarders and a new confirmer.
    pub(crate) fn start(&mut self) {
        self.report_changes();
        self.confirmer = rounds::confirmer(&self.flags, self.sidecar_time());
        self.reconnect();
        (0..self.sidecars().count()).for_each(|index| self.restart_polls(index));
    }

    fn report_changes(&mut self) {
        if self.recorded.is_some() {
            self.sidecar.engine.set_report_level(ReportLevel::Changes);
        }
    }

    /// Replaces the forwarders, so that they retry at once. A scenario's times then do not depend
    /// on the jitter of a backoff.
    pub(crate) fn reconnect(&mut self) {
        self.discovered = self.destinations();
        self.running().for_each(Sidecar::stop_forwarder);
        self.run_forwarders(|_| ());
        for index in 0..self.sidecars().count() {
            if self.sidecar_at(index).down.is_none() {
                self.start_sidecar(index);
            }
        }
        self.forward();
    }

    pub(super) fn set_queue_capacity(&mut self, capacity: usize) {
        if self.sidecar.daemon.queue_capacity != capacity {
            self.sidecars().for_each(|it| it.daemon.queue_capacity = capacity);
            self.reconnect();
        }
    }

    pub(crate) fn kill_sidecar(&mut self) {
        self.take_reports();
        self.sidecar.kill();
        self.start();
    }

    /// Starts or resumes the sidecar. Its peer is not touched.
    pub(super) fn bring_sidecar_up(&mut self) {
        let (now, has_exited) = (self.now(), self.sidecar.down != Some(Downtime::Frozen));
        self.sidecar.come_up(now);
        if has_exited {
            self.report_changes();
            self.confirmer = rounds::confirmer(&self.flags, self.sidecar_time());
            self.start_sidecar(0);
            self.restart_polls(0);
        }

        self.forward();
        if !has_exited {
            self.discover(&self.destinations());
        }
        self.sidecar.read_waiting_pushes(now);
        self.forward();
    }

    /// Reloads the sidecars with another hash for their first entry, which discovers the same targets.
    pub(super) fn change_entry(&mut self) {
        let first = self.entry;
        self.change_hashes(|set| if set == first { [set[0].wrapping_add(10); 16] } else { set });
    }

    /// Likewise for every entry. The new hashes sort in the opposite order. A tocsin that is down reads
    /// them at its startup, and a suspended one finds that the password has been changed back.
    pub(super) fn change_passwords(&mut self) {
        if self.sidecar.down != Some(Downtime::Frozen) {
            self.change_hashes(|set| [100_u8.wrapping_sub(set[0]); 16]);
        }
    }

    fn change_hashes(&mut self, changed: impl Fn([u8; 16]) -> [u8; 16]) {
        self.entry = changed(self.entry);
        self.alertmanagers
            .iter_mut()
            .for_each(|it| it.destination.set = changed(it.destination.set));

        for index in 0..self.sidecars().count() {
            if self.sidecar_at(index).down.is_some() {
                continue;
            }
            if self.has_backup || self.local_routes.is_some() {
                self.configure_sidecar(index);
            }
            let entries = self.forwarder_entries(index);
            self.sidecar_at(index).daemon.reload(entries);
        }
        self.discover(&self.destinations());
    }

    /// Stops the sidecar, and starts it `downtime` seconds later.
    pub(crate) fn restart_sidecar(&mut self, downtime: u64) {
        self.sidecar.checkpoint();
        self.sidecar.now = self.now() + secs(downtime);
        self.kill_sidecar();
    }

    pub(crate) fn start_without_data(&mut self) {
        self.sidecar.stop_forwarder();
        self.sidecar = Sidecar::new(&self.time, &self.sidecar.name, self.now());
        self.start();
    }

    pub(super) fn take_reports(&mut self) {
        if let Some(recorded) = &mut self.recorded {
            recorded.extend(self.sidecar.engine.take_reports());
            recorded.extend(self.reports.drain(..).map(|report| (self.sidecar.now, report)));
        }
    }

    /// Each entry of `alertmanagers`, with its `alert_relabel_configs`.
    fn entries(&self) -> Vec<([u8; 16], Vec<RelabelConfig>)> {
        let sets = self.alertmanagers.iter().map(|it| it.destination.set).chain([self.entry]);
        let rules = |set| match self.tenant_of(set) {
            Some(tenant) => (set, tenant_rules(Some(tenant), None).unwrap()),
            None => (set, self.entry_rules.get(&set).unwrap_or(&self.relabel).clone()),
        };
        BTreeSet::from_iter(sets).into_iter().map(rules).collect()
    }

    fn tenant_of(&self, set: [u8; 16]) -> Option<&'static str> {
        self.alertmanagers.iter().find(|it| it.destination.set == set)?.tenant
    }

    /// Gives the engine its configuration, as the server does.
    pub(crate) fn configure_sidecar(&mut self, index: usize) {
        let (mut entries, mut planned) = (Vec::new(), Vec::new());
        for (set, rules) in self.entries() {
            let entry = EntryDefinition::new(set, &rules, NameValidation::Utf8);
            let is_proven = self.prometheus.is_proven();
            planned.push(if is_proven { entry.clone() } else { unproven_entry(set) });
            entries.push(entry);
        }
        let name = Arc::clone(&self.sidecar_at(index).name);
        // The server's limit depends on the machine.
        let with = |options, routes: &PlanDefinition| {
            let options = Options { max_requests: usize::MAX, ..options };
            PlanDefinition { options, entries: planned, ..routes.clone() }
        };
        let definition = match &self.local_routes {
            Some(routes) if self.has_backup => {
                let flags = Options { local_name: Some(name.clone()), ..self.flags.backup(name) };
                let mut both = with(flags, &self.backup);
                both.add_local_routes(routes.clone());
                Some(both)
            }
            None if self.has_backup => Some(with(self.flags.backup(name), &self.backup)),
            routes => routes.as_ref().map(|routes| with(self.flags.local_routes(name), routes)),
        };
        let (limits, confirms) = (self.flags.store(), self.flags.backup.confirm);
        let sim = &mut self.sidecar_at(index).sim;
        sim.engine.limits = limits;
        if let Some(definition) = definition {
            Notifier::apply(sim, definition);
        }
        if confirms {
            sim.engine.track_acceptances(&entries);
        }
        if let Some(event) = sim.engine.switch_outcomes(confirms) {
            sim.handle(Input::Delivery(event));
        }
    }

    /// Configures a sidecar, and starts its forwarder unless that was only suspended.
    pub(crate) fn start_sidecar(&mut self, index: usize) {
        if self.has_backup || self.flags.backup.confirm || self.local_routes.is_some() {
            self.configure_sidecar(index);
        }
        let entries = self.forwarder_entries(index);
        let after = self.has_backup.then_some(self.flags.backup.fallback_after);
        self.sidecar_at(index).daemon.start(after, entries);
    }

    fn forwarder_entries(&self, index: usize) -> impl FnOnce(&Process) -> Vec<Entry> + use<> {
        let (entries, destinations, first) = (self.entries(), self.destinations(), self.entry);
        let (network, timeout) = (Arc::clone(&self.network), self.timeout);
        let tenants = Vec::from_iter(entries.iter().map(|(set, _)| self.tenant_of(*set)));
        move |process: &Process| {
            let entry = |((set, rules), tenant): (([u8; 16], Vec<RelabelConfig>), Option<_>)| {
                let rules = rules.into_iter().map(|it| it.compile(NameValidation::Utf8).unwrap());
                let lists_first = set == first || tenant.is_some();
                let config = SetConfig {
                    timeout,
                    alert_relabel_configs: rules.collect(),
                    discovery: set_config(if lists_first { ENTRY[0] } else { set[0] }).discovery,
                    ..set_config(set[0])
                };
                let entry = (tenant, config.alert_relabel_configs.clone());
                let client = Client::new(index, entry, process.clone(), Arc::clone(&network));
                (config, Arc::new(client) as Arc<dyn Post>, addresses(&destinations, set))
            };
            entries.into_iter().zip(tenants).map(entry).collect()
        }
    }

    pub(super) fn discover_changes(&mut self) {
        if self.discovered != self.destinations() {
            self.discover(&self.destinations());
        }
    }

    /// Discovery finds these Alertmanagers.
    pub(crate) fn discover(&mut self, found: &[Destination]) {
        self.discovered = found.to_vec();
        let sets = self.entries().into_iter();
        let sets = Vec::from_iter(sets.map(|(set, _)| (set[0], addresses(found, set))));
        self.running().for_each(|it| it.daemon.discover(&sets));
        self.forward();
    }

    /// Lets the forwarders do all that is due.
    pub(crate) fn forward(&mut self) {
        self.run_forwarders(|_| ());
    }

    pub(super) fn queues(&mut self, index: usize) -> Vec<QueueView> {
        self.run_forwarders(|world| {
            std::iter::once(&world.sidecar).chain(&world.peer).nth(index).unwrap().daemon.queues()
        })
    }

    /// Runs the forwarders up to the present, and calls `then` while they have the engines.
    pub(super) fn run_forwarders<T>(&mut self, then: impl FnOnce(&Self) -> T) -> T {
        let now = self.now();
        self.swap_with_forwarders();
        self.time.pass_through(now);
        let result = then(self);
        self.swap_with_forwarders();
        result
    }

    fn swap_with_forwarders(&mut self) {
        self.sidecars().for_each(Sidecar::swap_engine);
        std::mem::swap(&mut self.alertmanagers, &mut *self.network.lock().unwrap());
    }

    /// Makes the sidecars that run a cluster, in their order.
    pub(crate) fn cluster(&mut self) {
        self.is_clustered = true;
        let logs = Vec::from_iter(self.running().map(|it| it.log()));
        for (position, sidecar) in (0..).zip(self.running()) {
            let others = (0..).zip(&logs).filter(|(other, _)| *other != position);
            for (key, entry) in others.flat_map(|(_, log)| log.clone()) {
                sidecar.handle(Input::Delivery(from_peer(key, entry)));
            }
            // After a restart, it waits until it has the other's log.
            sidecar.cluster = Cluster { position, settled: false };
            sidecar.settle();
        }
    }

    pub(crate) fn gossip_between_sidecars(&mut self) {
        let Some(peer) = self.peer.as_mut().filter(|_| self.is_clustered) else { return };
        broadcast(&mut self.sidecar, peer);
        broadcast(peer, &mut self.sidecar);
    }
}

fn broadcast(from: &mut Sidecar, to: &mut Sidecar) {
    for action in from.gossip.drain(..).filter(|_| to.down.is_none()).collect::<Vec<_>>() {
        to.handle(Input::Delivery(match action {
            Action::GossipEntry(key, entry) if entry.by != NotifiedBy::Peer => {
                from_peer(key, entry)
            }
            Action::GossipSilence(silence, expires_at) => {
                let silence = Box::new(Arc::unwrap_or_clone(silence));
                DeliveryInput::PeerSilence { silence, expires_at }
            }
            _ => continue,
        }));
    }
}

/// The hosts of an entry's push URLs.
fn addresses(all: &[Destination], set: [u8; 16]) -> Vec<String> {
    let own = all.iter().filter(|it| it.set == set);
    own.map(|it| it.url.split('/').nth(2).unwrap().to_owned()).collect()
}
