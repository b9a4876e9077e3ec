//! The fallback in virtual time, with default timers: groups wait 30s and flush every 5m, the rule
//! engine resends every minute with a validity of 4m, and `--delivery.fallback-after` is 2m.

mod coverage;
mod direct;
mod escalation;
mod incidents;
mod scenarios;
mod storms;
mod timeouts;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::sim::{START, Sim, plan, root, secs};
use super::stages::silence;
use crate::engine::{Action, DeliveryEvent, EntryDefinition, Event, Options, PlanDefinition};
use crate::model::{
    Alert, Destination, ForwardOutcome, NameValidation, NotifiedBy, Outcome, Refill, Regex,
    RelabelAction, RelabelConfig, Suppression, Timestamp,
};

const MINUTE: u64 = 60;

/// A plan with one group for all alerts, for the fallback called `name`.
fn fallback_plan(name: &str) -> PlanDefinition {
    let options = Options {
        fallback_after: Some(secs(120)),
        fallback_name: Some(name.into()),
        ..Options::default()
    };
    PlanDefinition { options, ..plan(vec![root(&[])]) }
}

/// An entry of `alertmanagers` whose relabelling drops the alert called `name`.
fn entry_dropping(set: u8, name: &str) -> EntryDefinition {
    let rule = RelabelConfig {
        source_labels: Some(vec!["name".into()]),
        regex: Some(Regex::relabel(name).unwrap()),
        action: Some(RelabelAction::Drop),
        ..RelabelConfig::default()
    };
    EntryDefinition::new([set; 16], &[rule], NameValidation::Utf8)
}

/// The way from a sidecar to one Alertmanager.
struct Link {
    destination: Destination,
    is_up: bool,
    /// The alerts that the Alertmanager rejects, by name.
    rejects: Vec<&'static str>,
    /// The alerts that the entry's relabelling drops, by name.
    drops: Vec<&'static str>,
}

impl Link {
    fn new(set: u8, host: &str) -> Self {
        let destination =
            Destination { set: [set; 16], url: format!("http://{host}/api/v2/alerts").into() };
        Self { destination, is_up: true, rejects: Vec::new(), drops: Vec::new() }
    }
}

/// A rule engine and its sidecar.
struct Site {
    sim: Sim,
    links: Vec<Link>,
    /// What the rule engine resends, and since when it fires.
    firing: BTreeMap<&'static str, Timestamp>,
    /// What the Alertmanagers have accepted since the last call of [`World::run`].
    forwarded: Vec<Arc<Alert>>,
}

impl Site {
    fn new(definition: PlanDefinition, links: Vec<Link>) -> Self {
        let mut site = Self {
            sim: Sim::new(definition),
            links,
            firing: BTreeMap::new(),
            forwarded: Vec::new(),
        };
        site.discover();
        site.forward();
        site
    }

    fn discover(&mut self) {
        self.sim.handle(Event::Destinations(
            self.links.iter().map(|link| link.destination.clone()).collect(),
        ));
    }

    fn elapsed(&self) -> u64 {
        self.sim.now.since(START).as_secs()
    }

    fn fire(&mut self, name: &'static str) {
        let starts_at = *self.firing.entry(name).or_insert(self.sim.now);
        self.sim.push(&[("name", name)], starts_at, self.sim.now + secs(240));
        self.forward();
    }

    fn resolve(&mut self, name: &'static str) {
        let starts_at = self.firing.remove(name).unwrap();
        self.sim.push(&[("name", name)], starts_at, self.sim.now);
        self.forward();
    }

    /// Makes one request to each Alertmanager, as the forwarder does: what is pending, or a probe.
    fn forward(&mut self) {
        for link in self.links.iter().filter(|link| !link.destination.url.is_empty()) {
            let (destination, now) = (&link.destination, self.sim.now);
            let ids = self
                .sim
                .engine
                .backlog(now, destination, Timestamp::ZERO, Refill::Nothing, usize::MAX)
                .ids;
            let mut outcomes = Vec::new();
            for state in self.sim.engine.batch(now, destination, &ids, Timestamp::ZERO) {
                let name = state.alert.labels.get("name").unwrap_or_default();
                let outcome = if link.drops.contains(&name) {
                    Outcome::Suppressed(Suppression::Relabel)
                } else if !link.is_up {
                    continue;
                } else if link.rejects.contains(&name) {
                    let (destination, reason) = (destination.clone(), "400".to_owned());
                    self.sim.handle(Event::Rejected { destination, id: state.id, reason });
                    Outcome::Rejected
                } else {
                    self.forwarded.push(Arc::clone(&state.alert));
                    Outcome::Delivered
                };
                outcomes.push(ForwardOutcome {
                    id: state.id,
                    sequence: state.sequence,
                    change: state.change,
                    outcome,
                });
            }
            self.sim.handle(Event::Outcomes {
                destination: destination.clone(),
                outcomes,
                notifies: true,
            });
            self.sim.handle(Event::Attempted {
                destination: destination.clone(),
                accepted: link.is_up,
            });
        }
    }

    /// Lets five seconds pass.
    fn step(&mut self) {
        self.sim.advance(secs(5));
        if self.elapsed().is_multiple_of(MINUTE) {
            self.firing.clone().into_keys().for_each(|name| self.fire(name));
        } else if self.elapsed().is_multiple_of(10) {
            self.forward();
        }
    }

    /// Runs until `second`, and checks that the journal restores the same state.
    fn run(&mut self, second: u64) {
        while self.elapsed() < second {
            self.step();
        }
        let mut recovered = self.sim.recovered();
        recovered.poll(self.sim.now);
        assert!(
            recovered.snapshot().into_bytes() == self.sim.engine.snapshot().into_bytes(),
            "at {second}s"
        );
    }

    /// The process is killed, and starts again `downtime` seconds later.
    fn restart(&mut self, downtime: u64) {
        self.sim.checkpoint();
        self.sim.now = self.sim.now + secs(downtime);
        self.sim.kill();
        self.forward();
    }

    /// Delivers a silence for the alert called `name`, as the copy of an Alertmanager's.
    fn copy_silence(&mut self, name: &str, until: u64) {
        copy_silence(&mut self.sim, name, until);
    }

    /// The notifications since the last call, such as `2:00 +a -b`.
    fn sent(&mut self) -> Vec<String> {
        transcript(&mut self.sim)
    }

    /// The group keys of the notifications that [`Self::sent`] would return.
    fn keys(&self) -> Vec<&str> {
        self.sim.sent.iter().map(|sent| &*sent.notification.group_key).collect()
    }
}

fn copy_silence(sim: &mut Sim, name: &str, until: u64) {
    let mut silence = Box::new(silence(&[&format!("name={name}")], until));
    (silence.id, silence.starts_at, silence.updated_at) = (name.into(), sim.now, sim.now);
    sim.handle(Event::Delivery(DeliveryEvent::PeerSilence { silence, expires_at: Timestamp::MAX }));
}

fn transcript(sim: &mut Sim) -> Vec<String> {
    let line = |(at, names): (u64, Vec<String>)| {
        let signed = names
            .iter()
            .map(|name| if name.starts_with('-') { name.clone() } else { format!("+{name}") });
        format!("{}:{:02} {}", at / MINUTE, at % MINUTE, signed.collect::<Vec<_>>().join(" "))
    };
    sim.take_sent().into_iter().map(line).collect()
}

/// One sidecar with one Alertmanager.
fn site() -> Site {
    Site::new(fallback_plan("eu"), vec![Link::new(1, "am")])
}

/// Sidecars and the Alertmanager that they forward to, which is played by a standalone engine.
struct World {
    sites: Vec<Site>,
    alertmanager: Sim,
    /// A dead Alertmanager notifies nothing.
    is_alive: bool,
    /// Whether the sidecars exchange their notification logs and silences.
    is_clustered: bool,
}

impl World {
    fn new(names: &[&str]) -> Self {
        let sites =
            names.iter().map(|name| Site::new(fallback_plan(name), vec![Link::new(1, "am")]));
        Self {
            sites: sites.collect(),
            alertmanager: Sim::new(plan(vec![root(&[])])),
            is_alive: true,
            is_clustered: false,
        }
    }

    fn set_links(&mut self, is_up: bool) {
        self.sites.iter_mut().flat_map(|site| &mut site.links).for_each(|link| link.is_up = is_up);
    }

    fn kill_alertmanager(&mut self) {
        self.run(self.sites[0].elapsed());
        self.is_alive = false;
        self.set_links(false);
    }

    /// The Alertmanager returns with its notification log.
    fn revive_alertmanager(&mut self) {
        let downtime = self.sites[0].sim.now.since(self.alertmanager.now);
        self.alertmanager.freeze(downtime);
        self.is_alive = true;
        self.set_links(true);
    }

    fn run(&mut self, second: u64) {
        loop {
            for site in &mut self.sites {
                let alerts: Vec<Alert> =
                    site.forwarded.drain(..).map(Arc::unwrap_or_clone).collect();
                if self.is_alive && !alerts.is_empty() {
                    self.alertmanager.handle(Event::Alerts { alerts, path: None });
                }
            }
            if self.sites[0].elapsed() >= second {
                return self.sites.iter_mut().for_each(|site| site.run(second));
            }
            self.sites.iter_mut().for_each(Site::step);
            if self.is_alive {
                self.alertmanager.advance(secs(5));
            }
            if self.is_clustered {
                self.gossip();
            }
        }
    }

    fn gossip(&mut self) {
        for from in 0..self.sites.len() {
            for action in std::mem::take(&mut self.sites[from].sim.gossip) {
                let event = match action {
                    Action::GossipEntry(key, mut entry) => {
                        entry.by = NotifiedBy::Peer;
                        DeliveryEvent::PeerEntry { key, entry }
                    }
                    Action::GossipSilence(silence, expires_at) => DeliveryEvent::PeerSilence {
                        silence: Box::new(Arc::unwrap_or_clone(silence)),
                        expires_at,
                    },
                    _ => continue,
                };
                let peers = self.sites.iter_mut().enumerate().filter(|(to, _)| *to != from);
                peers.for_each(|(_, site)| drop(site.sim.handle(Event::Delivery(event.clone()))));
            }
        }
    }

    /// Makes the sidecars peers, in their order.
    fn cluster(&mut self) {
        self.is_clustered = true;
        for (position, site) in (0..).zip(&mut self.sites) {
            site.sim.cluster.position = position;
            site.sim.handle(Event::Delivery(DeliveryEvent::ClusterChanged(site.sim.cluster)));
        }
    }

    /// The incidents that a pager shows as open, by group key.
    fn open_incidents(&self) -> BTreeSet<&str> {
        let senders = self.sites.iter().map(|site| &site.sim).chain([&self.alertmanager]);
        let mut sent: Vec<_> = senders.flat_map(|sim| &sim.sent).collect();
        sent.sort_by_key(|sent| sent.at);
        let is_open: BTreeMap<&str, bool> = sent
            .into_iter()
            .map(|sent| {
                (
                    &*sent.notification.group_key,
                    sent.names().iter().any(|name| !name.starts_with('-')),
                )
            })
            .collect();
        is_open.into_iter().filter_map(|(key, is_open)| is_open.then_some(key)).collect()
    }

    fn alertmanager_sent(&mut self) -> Vec<String> {
        transcript(&mut self.alertmanager)
    }
}

const NOTHING: [&str; 0] = [];
const ALERTMANAGER_KEY: &str = "{}:{}";
const EU_KEY: &str = r#"{}:{tocsin="fallback:eu"}"#;
const US_KEY: &str = r#"{}:{tocsin="fallback:us"}"#;
