//! One run: a storm and some pages, sent by one or more peers to shared services.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use super::service::{Load, Service};
use crate::engine::tests::sim::{RULE_LINK, START, labels, matcher, plan, receiver, root, secs};
use crate::engine::tests::stages::silence;
use crate::engine::{
    Action, Cluster, DeliveryInput, Engine, Input, Plan, RouteDefinition, Scheduled, StoreLimits,
    VirtualRun,
};
use crate::model::{
    Alert, DeliveryId, DeliveryOutcome, FailureReason, LogEntry, LogKey, Notification, NotifiedBy,
    Timestamp,
};

pub(super) const GROUP_WAIT: u64 = 1;
const GOSSIP_DELAY: Duration = Duration::from_millis(200);

/// Times are in seconds since the run began. Each alert is a group: `s0`, `s1`, … in the storm,
/// and `p0`, `p1`, … for the pages.
#[derive(Debug, Clone)]
pub(super) struct Scenario {
    pub(super) service: Service,
    /// The pages' own destination, whichever receiver they have. `None` if they share the storm's.
    pub(super) page_service: Option<Service>,
    pub(super) peers: u32,
    pub(super) groups: usize,
    pub(super) storm_starts: u64,
    pub(super) storm_ends: u64,
    pub(super) pages: Vec<Page>,
    /// When another alert fires in the group `p0`.
    pub(super) fires_again_at: Option<u64>,
    pub(super) silenced_at: Option<u64>,
    pub(super) reloads: Vec<u64>,
    pub(super) group_interval: u64,
    pub(super) max_requests: usize,
    pub(super) end: u64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Page {
    pub(super) at: u64,
    pub(super) lasts: u64,
    /// `team`, like the storm, or `other`.
    pub(super) receiver: &'static str,
}

#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) is_firing: bool,
    pub(super) is_retry: bool,
    pub(super) started: Duration,
    pub(super) delivered: Option<Duration>,
    pub(super) is_cancelled: bool,
}

/// The requests of each group.
pub(super) type Requests = BTreeMap<String, Vec<Request>>;

#[derive(Default)]
struct Shared {
    load: Load,
    page_load: Load,
    requests: Requests,
}

struct Peer {
    engine: Engine,
    now: Timestamp,
    scheduled: Scheduled,
    service: Service,
    page_service: Option<Service>,
    shared: Rc<RefCell<Shared>>,
    /// The group of each request.
    groups: BTreeMap<DeliveryId, String>,
    gossip: Vec<(LogKey, LogEntry)>,
    snapshot: Vec<u8>,
    records: Vec<Vec<u8>>,
}

impl VirtualRun for Peer {
    fn parts(&mut self) -> (&mut Engine, &mut Timestamp, &mut Scheduled) {
        (&mut self.engine, &mut self.now, &mut self.scheduled)
    }

    fn deliver(&mut self, notification: Notification) {
        let shared = &mut *self.shared.borrow_mut();
        let group = notification.group_labels.get("name").unwrap();
        let response = match self.page_service {
            Some(service) if group.starts_with('p') => {
                service.serve(group, &mut shared.page_load, self.now)
            }
            _ => self.service.serve(group, &mut shared.load, self.now),
        };
        let delivered = response.as_ref().filter(|response| response.is_delivered);
        shared.requests.entry(group.to_owned()).or_default().push(Request {
            is_firing: notification.alerts.iter().any(|alert| !notification.is_resolved(alert)),
            is_retry: notification.attempt > 1,
            started: self.now.since(START),
            delivered: delivered.map(|response| response.at.since(START)),
            is_cancelled: false,
        });
        self.groups.insert(notification.delivery, group.to_owned());
        if let Some(response) = response {
            self.scheduled.respond(response.at, notification.delivery, response.outcome);
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Cancel(cancelled) => {
                let requests = &mut self.shared.borrow_mut().requests;
                let group = requests.get_mut(&self.groups[&cancelled]).unwrap();
                group.last_mut().unwrap().is_cancelled = true;
                self.scheduled.0.retain(|(_, event)| {
                    !matches!(event, DeliveryInput::Finished { delivery, .. } if *delivery == cancelled)
                });
                let (error, reason) = (String::new(), FailureReason::ContextDeadlineExceeded);
                let outcome =
                    DeliveryOutcome::Retry { error, reason, unconfirmed: true, after: None };
                self.scheduled.respond(self.now, cancelled, outcome);
            }
            Action::GossipEntry(key, entry) if entry.by == NotifiedBy::Us => {
                self.gossip.push((key, entry));
            }
            _ => {}
        }
    }

    fn append_record(&mut self, record: Vec<u8>) {
        self.records.push(record);
    }
}

impl Peer {
    /// Asserts that the last snapshot and the records after it give the engine's state.
    fn assert_recovers(&self) {
        let mut engine = Engine::restore(StoreLimits::default(), &self.snapshot[..]).unwrap();
        self.records
            .iter()
            .for_each(|record| assert_eq!(engine.replay(record).unwrap().skipped, 0));
        engine.poll(self.now);
        assert!(engine.snapshot().into_bytes() == self.engine.snapshot().into_bytes());
    }
}

impl Scenario {
    /// A storm that outlasts the run, with default timers.
    pub(super) fn storm(groups: usize, service: Service) -> Self {
        Self {
            service,
            page_service: None,
            peers: 1,
            groups,
            storm_starts: 0,
            storm_ends: 100_000,
            pages: Vec::new(),
            fires_again_at: None,
            silenced_at: None,
            reloads: Vec::new(),
            group_interval: 300,
            max_requests: usize::MAX,
            end: 290,
        }
    }

    pub(super) fn run(&self) -> Requests {
        let shared = Rc::<RefCell<Shared>>::default();
        let mut peers: Vec<Peer> = (0..self.peers).map(|at| self.peer(at, &shared)).collect();
        let mut events = self.events();
        events.sort_by_key(|(at, _)| *at);
        let mut events = events.into_iter().filter(|(at, _)| *at < self.end).peekable();
        for until in [self.end / 6, self.end] {
            for peer in &mut peers {
                (peer.snapshot, peer.records) = (peer.engine.snapshot().into_bytes(), Vec::new());
            }
            while let Some((at, event)) = events.next_if(|(at, _)| *at < until) {
                advance(&mut peers, START + secs(at));
                peers.iter_mut().for_each(|peer| drop(peer.submit(event())));
            }
            advance(&mut peers, START + secs(until));
        }
        peers[0].assert_recovers();
        shared.take().requests
    }

    fn peer(&self, position: u32, shared: &Rc<RefCell<Shared>>) -> Peer {
        let mut peer = Peer {
            engine: Engine::new(StoreLimits::default()),
            now: START - secs(120),
            scheduled: Scheduled::default(),
            service: self.service,
            page_service: self.page_service,
            shared: Rc::clone(shared),
            groups: BTreeMap::new(),
            gossip: Vec::new(),
            snapshot: Vec::new(),
            records: Vec::new(),
        };
        peer.submit(Input::PlanApplied(self.plan()));
        let (cluster, stopped_at) = (Cluster { position, settled: true }, Timestamp::ZERO);
        peer.submit(Input::Delivery(DeliveryInput::Started { cluster, stopped_at }));
        peer
    }

    fn plan(&self) -> Arc<Plan> {
        let root = RouteDefinition {
            group_wait: Some(secs(GROUP_WAIT)),
            group_interval: Some(secs(self.group_interval)),
            ..root(&["name"])
        };
        let other = RouteDefinition {
            matchers: vec![matcher("to=other")],
            receiver: Some("other".into()),
            ..RouteDefinition::default()
        };
        let mut definition = plan(vec![root, other]);
        definition.receivers.push(receiver("other", &[true]));
        definition.options.max_requests = self.max_requests;
        Arc::new(Plan::new(definition).unwrap())
    }

    fn events(&self) -> Vec<(u64, Box<dyn Fn() -> Input>)> {
        let mut events: Vec<(u64, Box<dyn Fn() -> Input>)> = Vec::new();
        let mut fire = |names: Vec<String>, to: &'static str, from: u64, until: u64| {
            for (at, ends) in [(from, 100_000), (until, until)] {
                let alert = |name: &String| Alert {
                    labels: labels(&[("name", name), ("to", to), ("from", &from.to_string())]),
                    annotations: labels(&[]),
                    starts_at: START + secs(from),
                    ends_at: START + secs(ends),
                    updated_at: START + secs(at),
                    generator_url: Arc::from(RULE_LINK),
                    timeout: false,
                };
                let alerts: Vec<Alert> = names.iter().map(alert).collect();
                events.push((
                    at,
                    Box::new(move || Input::Alerts { alerts: alerts.clone(), path: None }),
                ));
            }
        };
        fire(
            (0..self.groups).map(|n| format!("s{n}")).collect(),
            "team",
            self.storm_starts,
            self.storm_ends,
        );
        if let Some(at) = self.fires_again_at {
            fire(vec!["p0".to_owned()], "team", at, at + 240);
        }
        for (number, page) in self.pages.iter().enumerate() {
            fire(vec![format!("p{number}")], page.receiver, page.at, page.at + page.lasts);
        }
        for at in &self.reloads {
            let plan = self.plan();
            events.push((*at, Box::new(move || Input::PlanApplied(Arc::clone(&plan)))));
            events.push((*at, Box::new(|| Input::Delivery(DeliveryInput::ReceiversReloaded))));
        }
        if let Some(at) = self.silenced_at {
            let silence = || Box::new(silence(&["name=~s.*"], 100_000));
            events.push((
                at,
                Box::new(move || Input::SilenceSet { silence: silence(), new_id: "id".into() }),
            ));
        }
        events
    }
}

/// Runs the peers in step, and passes on their log entries.
fn advance(peers: &mut [Peer], end: Timestamp) {
    loop {
        let next = peers.iter_mut().filter_map(Peer::next_event_at).fold(end, Timestamp::min);
        peers.iter_mut().for_each(|peer| peer.run_until(next));
        for from in 0..peers.len() {
            for (key, entry) in std::mem::take(&mut peers[from].gossip) {
                for to in (0..peers.len()).filter(|to| *to != from) {
                    let entry = LogEntry { by: NotifiedBy::Peer, ..entry.clone() };
                    let event = DeliveryInput::PeerEntry { key: key.clone(), entry };
                    peers[to].scheduled.add(next + GOSSIP_DELAY, event);
                }
            }
        }
        if next == end {
            return;
        }
    }
}
