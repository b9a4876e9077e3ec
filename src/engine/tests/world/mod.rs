//! A deployment in virtual time: Prometheus, its sidecar with the real forwarder, the
//! Alertmanagers and their pagers.
//!
//! | Question | Module |
//! |---|---|
//! | What does Prometheus push, and what do tocsin's polls show? | `prometheus` |
//! | How is tocsin configured, started and stopped? | `sidecar` |
//! | What must survive a crash? | `recovery` |
//! | What can go wrong? | `disturbance` |
//! | How does that begin and end? | `episodes` |
//! | What does a link do to a request? | `link` |
//! | What does the forwarder's client see? | `network` |
//! | What does an Alertmanager send, count and list? | `alertmanager` |
//! | What does it save, and what does it collect? | `maintenance` |
//! | How does a replica leave and rejoin its cluster? | `cluster` |
//! | When and how are the Alertmanagers read? | `rounds` |
//! | What do the views answer? | `views` |
//!
//! The timers are the defaults: groups wait 30s and flush every 5m, alerts are resent every minute
//! and valid for 4m, and `--delivery.fallback-after` is 2m.

mod alertmanager;
mod cluster;
mod disturbance;
mod episodes;
mod link;
mod maintenance;
mod network;
mod prometheus;
mod recovery;
mod rounds;
mod sidecar;
mod views;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub(super) use self::alertmanager::{Alertmanager, CUT, ENTRY, Lagging, Link, Skew};
pub(super) use self::disturbance::{Age, Disturbance, Episode, Order, Part};
pub(super) use self::episodes::CLOCK_STEP;
pub(super) use self::link::{
    BAD_ALERT, Condition, LateRequests, Request, RequestOutcome, Response, read_late,
};
pub(super) use self::maintenance::SAVE_INTERVAL;
pub(super) use self::network::{STATUS_TIMEOUT, post_result, status_result};
use self::prometheus::Prometheus;
pub(super) use self::prometheus::{PROMETHEUS, Rules, TWIN, alert, labels_of};
pub(super) use self::sidecar::{Listener, Pusher, relabel_rule, selectors};
use self::sidecar::{Sidecar, default_flags};
pub(super) use self::views::Views;
use super::sim::{Answer, START, Sim, plan, root, secs};
use super::simulation::notifier::Downtime;
use super::simulation::process::Time;
use super::stages::silence;
use crate::confirm::{Confirmer, Question};
use crate::engine::{DeliveryInput, Input, PlanDefinition, Report, SilenceNote};
use crate::flags;
use crate::model::{Destination, RelabelConfig, Timestamp};

pub(super) const STEP: u64 = 5;
pub(super) const MINUTE: u64 = 60;
pub(super) const FALLBACK_AFTER: u64 = 2 * MINUTE;
pub(super) const DEADLINE: u64 = 7 * MINUTE + 30;
pub(super) const MISROUTED_DEADLINE: u64 = 2 * MINUTE + 30;
pub(super) const FAILING_DEADLINE: u64 = MINUTE + 15;
pub(super) const NOTHING: [&str; 0] = [];

pub(super) struct World {
    pub(super) sidecar: Sidecar,
    /// A second tocsin, which does not confirm.
    pub(super) peer: Option<Sidecar>,
    /// Whether the two exchange their notification logs and silences.
    is_clustered: bool,
    pub(super) confirmer: Confirmer,
    pub(super) alertmanagers: Vec<Alertmanager>,
    pub(super) prometheus: Prometheus,
    /// What Prometheus resends, and since when it fires.
    pub(super) firing: BTreeMap<&'static str, Timestamp>,
    /// The same for another replica, which sends only to the Alertmanagers.
    pub(super) elsewhere: BTreeMap<&'static str, Timestamp>,

    /// tocsin's flags. They and the next six fields take effect at [`Self::start`].
    pub(super) flags: flags::Options,
    /// Without a backup, tocsin only forwards.
    pub(super) has_backup: bool,
    /// `fallback.yml`
    pub(super) backup: PlanDefinition,
    pub(super) local_routes: Option<PlanDefinition>,
    /// The `alert_relabel_configs` of the entries that have none in `entry_rules`.
    pub(super) relabel: Vec<RelabelConfig>,
    pub(super) entry_rules: BTreeMap<[u8; 16], Vec<RelabelConfig>>,
    /// The entries' `timeout`.
    pub(super) timeout: Duration,

    /// The second of each minute at which the logs are read, or `u64::MAX` for never.
    pub(super) read_phase: u64,
    pub(super) read_at: Timestamp,
    pub(super) reports: Vec<Report>,
    /// If set, all reports are moved here, for a history.
    recorded: Option<Vec<(Timestamp, Report)>>,
    /// What the Alertmanagers were asked.
    pub(super) questions: Vec<Question>,

    /// The disturbances that have begun and not ended.
    ongoing: Vec<Episode>,
    /// How many seconds after a partition a replica rejoins its cluster.
    pub(super) rejoins_after: u64,
    /// See [`Self::remove_sidecar`].
    has_sidecar: bool,
    /// The hash of tocsin's first entry.
    entry: [u8; 16],
    /// What discovery has last found.
    discovered: Vec<Destination>,

    /// See [`Self::now`].
    advanced_to: Timestamp,
    time: Arc<Time>,
    /// Has the Alertmanagers while the forwarders run.
    network: Arc<Mutex<Vec<Alertmanager>>>,
}

/// The Alertmanagers' configuration: one group for all alerts.
pub(super) fn upstream() -> PlanDefinition {
    plan(vec![root(&[])])
}

impl World {
    /// With `--delivery.confirm`, and this configuration at each Alertmanager. Their version has no start
    /// delay, so an alert is on time from the first second on.
    pub(super) fn new(definition: &PlanDefinition, replicas: u32) -> Self {
        Self::with(definition, replicas, |world| {
            world.flags.backup.confirm = true;
            world.alertmanagers.iter_mut().for_each(|it| it.version = (0, 29));
        })
    }

    /// With the default flags, unless `configure` changes them before the first startup.
    pub(super) fn with(
        definition: &PlanDefinition,
        replicas: u32,
        configure: impl FnOnce(&mut Self),
    ) -> Self {
        let alertmanagers =
            (0..replicas).map(|position| Alertmanager::new(definition.clone(), position, START));
        let (time, flags) = (Arc::new(Time::new()), default_flags());
        let mut world = Self {
            sidecar: Sidecar::new(&time, "eu", START),
            peer: None,
            is_clustered: false,
            confirmer: rounds::confirmer(&flags, START),
            alertmanagers: alertmanagers.collect(),
            prometheus: Prometheus::default(),
            firing: BTreeMap::new(),
            elsewhere: BTreeMap::new(),
            flags,
            has_backup: true,
            // Each alert has its own group, so that no page waits for `group_interval`.
            backup: plan(vec![root(&["name"])]),
            local_routes: None,
            relabel: Vec::new(),
            entry_rules: BTreeMap::new(),
            timeout: secs(10),
            read_phase: 0,
            read_at: START,
            reports: Vec::new(),
            recorded: None,
            questions: Vec::new(),
            ongoing: Vec::new(),
            rejoins_after: 0,
            has_sidecar: true,
            entry: ENTRY,
            discovered: Vec::new(),
            advanced_to: START,
            time,
            network: Arc::default(),
        };
        configure(&mut world);
        world.start();
        world
    }

    /// A scenario may advance the sidecar's engine alone. The rest catches up at the next step.
    pub(super) fn now(&self) -> Timestamp {
        self.advanced_to.max(self.sidecar.now + self.sidecar.clock_offset)
    }

    /// The time on tocsin's clock.
    fn sidecar_time(&self) -> Timestamp {
        self.now() - self.sidecar.clock_offset
    }

    /// Corrects the clock of tocsin and its senders, which was ahead. The world's own time runs on,
    /// and is converted wherever tocsin exchanges a time with another program.
    pub(super) fn set_clock_back(&mut self, by: Duration) {
        let now = self.now();
        self.sidecars().for_each(|it| it.correct_clock(by));
        for alertmanager in &mut self.alertmanagers {
            alertmanager.clock_offset += by;
            alertmanager.clock_steps.push((now, by));
        }
        self.read_at = self.read_at - by;
    }

    /// For a run without tocsin. No disturbance starts it again.
    pub(super) fn remove_sidecar(&mut self) {
        self.sidecar.go_down(Downtime::Kill);
        self.has_sidecar = false;
    }

    pub(super) fn elapsed(&self) -> u64 {
        self.now().since(START).as_secs()
    }

    /// Replaces an Alertmanager with one that has its data and another address.
    pub(super) fn move_alertmanager(&mut self, index: usize) {
        let (now, alertmanager) = (self.now(), &mut self.alertmanagers[index]);
        alertmanager.restart(now);
        alertmanager.broken.clear();
        self.change_address(index);
        self.poll();
        self.discover(&self.destinations());
    }

    fn change_address(&mut self, index: usize) {
        let (url, replica) = (self.next_address(index), &mut self.alertmanagers[index]);
        replica.destination.url = replica.successor.take().unwrap_or(url);
    }

    fn next_address(&self, index: usize) -> Arc<str> {
        let host = if self.alertmanagers[index].tenant.is_some() { 0 } else { index };
        format!("http://am{host}-{}/api/v2/alerts", self.elapsed()).into()
    }

    /// Replaces the Alertmanagers with one for each tenant, at one address. Each has its own entry.
    pub(super) fn set_tenants(&mut self, tenants: &[&'static str]) {
        let definition = self.alertmanagers[0].definition();
        self.alertmanagers.clear();
        for (number, &tenant) in (1..).zip(tenants) {
            let mut one = Alertmanager::new(definition.clone(), 0, START);
            (one.tenant, one.destination.set, one.is_clustered) =
                (Some(tenant), [number; 16], false);
            one.broken.insert(Link::Gossip);
            self.alertmanagers.push(one);
        }
    }

    /// Adds a second entry with one Alertmanager.
    pub(super) fn add_entry(&mut self, definition: &PlanDefinition) {
        let mut other = Alertmanager::new(definition.clone(), 0, self.now());
        other.destination = Destination { set: [2; 16], url: "http://other/api/v2/alerts".into() };
        other.broken.insert(Link::Gossip);
        self.alertmanagers.push(other);
        self.start();
    }

    pub(super) fn destinations(&self) -> Vec<Destination> {
        let discovered = self.alertmanagers.iter().filter(|it| it.is_discovered);
        let listed = |it: &Alertmanager| {
            let successor = it.successor.clone().filter(|url| *url != it.destination.url);
            let successor = successor.map(|url| Destination { set: it.destination.set, url });
            std::iter::once(it.destination.clone()).chain(successor)
        };
        discovered.flat_map(listed).collect()
    }

    pub(super) fn kill_alertmanagers(&mut self) {
        self.alertmanagers.iter_mut().for_each(|it| it.started_at = None);
    }

    pub(super) fn restart_alertmanagers(&mut self) {
        let now = self.now();
        self.alertmanagers.iter_mut().for_each(|it| it.restart(now));
    }

    /// Locks tocsin out of every Alertmanager.
    pub(super) fn cut_off(&mut self) {
        self.alertmanagers.iter_mut().for_each(|it| it.broken.extend(CUT));
    }

    pub(super) fn repair_links(&mut self) {
        self.alertmanagers.iter_mut().for_each(|it| it.broken.clear());
    }

    /// Silences an alert at every Alertmanager, from now until `second`.
    pub(super) fn silence(&mut self, name: &str, second: u64) -> DeliveryInput {
        let mut silence = Box::new(silence(&[&format!("name={name}")], second));
        silence.id = format!("{name}-{second}").into();
        silence.starts_at = self.now();
        silence.updated_at = self.now();
        let event = DeliveryInput::PeerSilence { silence, expires_at: Timestamp::MAX };
        for alertmanager in &mut self.alertmanagers {
            alertmanager.sim.handle(Input::Delivery(event.clone()));
        }
        event
    }

    /// Likewise, and the sidecars that run copy the silence at once.
    pub(super) fn copy_silence(&mut self, name: &str, second: u64) -> DeliveryInput {
        let event = self.silence(name, second);
        for sidecar in self.running() {
            let entries = sidecar.engine.delivery().silences().table().owners().entries();
            let listed =
                entries.into_iter().map(|entry| (format!("{name}-{second}").into(), entry));
            let note = SilenceNote { listed: listed.collect(), ..SilenceNote::default() };
            sidecar.handle(Input::Delivery(DeliveryInput::SilenceNote(note)));
            sidecar.handle(Input::Delivery(event.clone()));
        }
        event
    }

    /// Sets how a receiver or an integration responds to every Alertmanager.
    pub(super) fn answer(&mut self, target: &str, answer: Answer) {
        for alertmanager in &mut self.alertmanagers {
            alertmanager.sim.answers.insert(target.to_owned(), answer);
        }
    }

    /// Sets how long a receiver takes to respond to every Alertmanager.
    pub(super) fn set_latency(&mut self, receiver: &'static str, seconds: u64) {
        for alertmanager in &mut self.alertmanagers {
            alertmanager.sim.latencies.insert(receiver, secs(seconds));
        }
    }

    pub(super) fn reload(&mut self, definition: &PlanDefinition) {
        self.alertmanagers.iter_mut().for_each(|it| it.reload(definition));
    }

    fn gossip(&mut self) {
        let is_push_pull = self.elapsed().is_multiple_of(MINUTE);
        for from in 0..self.alertmanagers.len() {
            let sender = &mut self.alertmanagers[from];
            let mut events = sender.broadcasts();
            if !sender.has(Link::Gossip) {
                continue;
            }
            if is_push_pull {
                events.extend(sender.state());
            }
            for (to, peer) in self.alertmanagers.iter_mut().enumerate() {
                if to != from && peer.has(Link::Gossip) {
                    events
                        .iter()
                        .for_each(|event| drop(peer.sim.handle(Input::Delivery(event.clone()))));
                }
            }
        }
    }

    /// Runs the programs' own timers. Prometheus pushes nothing, and nothing is polled or read.
    pub(super) fn advance(&mut self, by: Duration) {
        let now = self.now() + by;
        self.advanced_to = now;
        self.run_forwarders(|_| ());
        self.running().for_each(|it| it.advance_to(now));
        let running = self.alertmanagers.iter_mut().filter(|it| it.started_at.is_some());
        running.for_each(|it| it.advance_to(now));
        self.gossip();
        self.gossip_between_sidecars();
    }

    pub(super) fn step(&mut self) {
        self.advance(secs(STEP));
        self.finish_step();
    }

    pub(super) fn finish_step(&mut self) {
        self.resend();
        self.poll_if_due();
        if self.sidecar.down.is_none() {
            self.confirm_if_due();
        }
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        let until = self.elapsed() + seconds;
        while self.elapsed() < until {
            self.step();
        }
    }

    /// Runs until `minute`, and checks that the journal and a snapshot restore the same state.
    pub(super) fn run(&mut self, minute: u64) {
        self.run_to_second(minute * MINUTE);
    }

    pub(super) fn run_to_second(&mut self, second: u64) {
        self.wait(second.saturating_sub(self.elapsed()));
        self.running().for_each(|it| recovery::assert_recoverable(it));
    }

    /// The backup's notifications since the last call, such as `8:00 a` and `15:30 -a`.
    pub(super) fn pages(&mut self) -> Vec<String> {
        transcript(&mut self.sidecar)
    }

    /// The annotation `fallback_reason` of each alert in the backup's notifications.
    pub(super) fn reasons(&self) -> Vec<&str> {
        let alerts = self.sidecar.sent.iter().flat_map(|sent| sent.notification.alerts.iter());
        alerts.map(|alert| alert.annotations.get("fallback_reason").unwrap_or_default()).collect()
    }
}

/// A program's notifications since the last call.
pub(super) fn transcript(sim: &mut Sim) -> Vec<String> {
    let line = |(at, names): (u64, Vec<String>)| {
        format!("{} {}", clock(START + secs(at)), names.join(" "))
    };
    sim.take_sent().into_iter().map(line).collect()
}

fn clock(at: Timestamp) -> String {
    let seconds = at.since(START).as_secs();
    format!("{}:{:02}", seconds / MINUTE, seconds % MINUTE)
}
