//! An Alertmanager, played by a standalone engine, and the links to it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::link::{Condition, LateRequests, Request, RequestOutcome, Response, read_late};
use super::maintenance::Maintenance;
use super::network::with_times;
use crate::confirm::{
    ClusterState, Counters, ListedAlert, NoLog, Question, Reading, Series, SeriesCounts,
    UnknownReason,
};
use crate::engine::dispatch::firing::Firings;
use crate::engine::store::restart_grace::RestartGrace;
use crate::engine::tests::sim::Sim;
use crate::engine::{Action, Cluster, DeliveryInput, Input, Plan, PlanDefinition, alert_hash};
use crate::model::{
    Alert, Destination, GroupBy, LogEntry, LogKey, NotifiedBy, Silence, Timestamp, UpstreamMute,
};

pub(crate) const ENTRY: [u8; 16] = [1; 16];
/// All that tocsin uses.
pub(crate) const CUT: [Link; 4] = [Link::Push, Link::Status, Link::ClusterPort, Link::Groups];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Link {
    /// Prometheus's own pushes.
    Direct,
    Push,
    Status,
    ClusterPort,
    Groups,
    Gossip,
}

/// The counter that Alertmanager collects just before a request fails. It collects the other just after.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Lagging {
    Requests,
    FailedRequests,
}

/// How an Alertmanager's clock differs from everyone else's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Skew {
    None,
    Behind(Duration),
    Ahead(Duration),
}

impl Skew {
    /// What its clock shows at this time.
    fn reading(self, at: Timestamp) -> Timestamp {
        match self {
            Self::None => at,
            Self::Behind(by) => at - by,
            Self::Ahead(by) => at + by,
        }
    }

    /// When its clock shows this time.
    fn time_of(self, reading: Timestamp) -> Timestamp {
        match self {
            Self::None => reading,
            Self::Behind(by) => reading + by,
            Self::Ahead(by) => reading - by,
        }
    }
}

pub(crate) struct Alertmanager {
    pub(crate) sim: Sim,
    pub(crate) destination: Destination,
    /// The tenants of one address are separate Alertmanagers.
    pub(crate) tenant: Option<&'static str>,
    /// The push URL of its successor, while that is listed and does not respond yet.
    pub(super) successor: Option<Arc<str>>,
    /// Whether it has stopped without saving its state.
    pub(super) has_crashed: bool,
    pub(super) maintenance: Maintenance,
    /// Set if its status shows another plan than it runs.
    shown_plan: Option<Arc<Plan>>,
    /// It has a start delay from 0.30, and its metrics show that from 0.33.
    pub(crate) version: (u32, u32),
    pub(crate) skew: Skew,
    /// `None` while it is down.
    pub(crate) started_at: Option<Timestamp>,
    /// Whether its timers stand still, until [`Self::thaw`].
    pub(crate) is_frozen: bool,
    /// Set while a freeze stops its API too: the requests that wait in its sockets, even if their
    /// senders time out.
    pub(crate) unread: Option<Vec<Vec<Alert>>>,
    late: LateRequests,
    /// Whether a proxy is in front of it, whose connections outlive a restart.
    pub(crate) has_proxy: bool,
    pub(super) is_discovered: bool,
    /// The second in which it rejoins its cluster.
    pub(super) rejoins_at: Option<u64>,
    /// How far tocsin's clock is behind the world's time.
    pub(super) clock_offset: Duration,
    /// When that clock was set back, and by how much.
    pub(super) clock_steps: Vec<(Timestamp, Duration)>,
    /// That offset at its startup. The start time that it reports never changes.
    startup_offset: Duration,
    /// Whether an old alert's group is flushed before the next alert of the request arrives. In a
    /// real Alertmanager, that is a race.
    pub(crate) flushes_at_once: bool,
    /// Whether it sends the states of its flush after the wait for peers, as a real one does.
    /// Otherwise it sends those of its turn.
    pub(crate) keeps_batch: bool,
    pub(crate) broken: BTreeSet<Link>,
    /// For each sidecar, what else is wrong with its forwarder's link.
    pub(crate) conditions: [Option<Condition>; 2],
    /// For each sidecar, whether its forwarder has ever received the status.
    pub(super) has_served_api: [bool; 2],
    /// By an alert's name: the status that a forwarded request with it gets.
    pub(crate) rejects: BTreeMap<&'static str, u16>,
    /// When a sidecar got a 200 that it has no reason to distrust, which sidecar, and for what.
    pub(crate) accepted: Vec<(Timestamp, usize, Vec<Alert>)>,
    pub(crate) reports_time_mutes: bool,
    /// Whether `/metrics` can be read.
    pub(crate) has_metrics: bool,
    /// `--enable-feature=receiver-name-in-metrics`
    pub(crate) names_receivers: bool,
    pub(crate) is_clustered: bool,
    /// Makes the first response of each read inconsistent while requests fail.
    pub(crate) lagging: Option<Lagging>,
    /// The last read in which that hid a success, which only the next read can show.
    pub(crate) hid_success_at: Cell<Timestamp>,
    last_read: RefCell<Counters>,
    /// What `/metrics` returns while a load balancer picks another replica.
    pub(crate) other_process: Option<Counters>,
    /// By an alert's hash: when it last started with an old log entry that lists it as firing again.
    pub(crate) revived_at: BTreeMap<u64, Timestamp>,
    reloads: u64,
    /// The webhook requests that reloads have failed since its startup.
    interrupted: u64,
    /// A request that would list more alerts fails.
    pub(crate) max_listed: usize,
}

impl Alertmanager {
    pub(crate) fn new(definition: PlanDefinition, position: u32, now: Timestamp) -> Self {
        let cluster = Cluster { position, ..Cluster::default() };
        let url = format!("http://am{position}/api/v2/alerts").into();
        Self {
            sim: Sim::starting(definition, cluster, now),
            destination: Destination { set: ENTRY, url },
            tenant: None,
            successor: None,
            has_crashed: false,
            maintenance: Maintenance::from_startup(now, Vec::new()),
            shown_plan: None,
            version: (0, 33),
            skew: Skew::None,
            started_at: Some(now),
            is_frozen: false,
            unread: None,
            late: LateRequests::default(),
            has_proxy: false,
            is_discovered: true,
            rejoins_at: None,
            clock_offset: Duration::ZERO,
            clock_steps: Vec::new(),
            startup_offset: Duration::ZERO,
            flushes_at_once: false,
            keeps_batch: false,
            broken: BTreeSet::new(),
            conditions: [None; 2],
            has_served_api: [false; 2],
            rejects: BTreeMap::new(),
            accepted: Vec::new(),
            reports_time_mutes: true,
            has_metrics: false,
            names_receivers: false,
            is_clustered: true,
            lagging: None,
            other_process: None,
            revived_at: BTreeMap::new(),
            hid_success_at: Cell::default(),
            last_read: RefCell::default(),
            reloads: u64::from(position + 1) << 32,
            interrupted: 0,
            max_listed: usize::MAX,
        }
    }

    /// Alertmanager knows only its log, and does not tell one firing from the next.
    fn forget_firings(&mut self) {
        let firings = &mut self.sim.engine.delivery.firings;
        *firings = Firings::default();
        (firings.plays_alertmanager, firings.keeps_batch) = (true, self.keeps_batch);
    }

    pub(crate) fn advance_to(&mut self, now: Timestamp) {
        if self.is_frozen {
            return;
        }

        for (at, alerts) in self.late.take_due(now) {
            let at = at.max(self.sim.now);
            self.receive(read_late(alerts, at), at);
        }

        // Otherwise an alert that arrives 15m after startup counts as new.
        if self.is_dispatching() {
            self.sim.engine.delivery.grace = RestartGrace::default();
        }
        self.forget_firings();
        if self.sim.next_due().is_some_and(|at| at <= now) {
            self.sim.advance(now.since(self.sim.now));
            self.forget_firings();
        }
        self.sim.now = self.sim.now.max(now);
        if self.started_at.is_some() {
            self.maintain(now);
        }
    }

    /// From here on, its status omits `group_by: []`, so that such a route seems to inherit its parent's.
    pub(crate) fn hide_empty_group_by(&mut self) {
        let mut shown = self.definition();
        for route in &mut shown.routes {
            route.group_by.take_if(|it| matches!(it, GroupBy::Labels(names) if names.is_empty()));
        }
        self.shown_plan = Some(Arc::new(Plan::new(shown).unwrap()));
    }

    /// The plan in its status.
    pub(super) fn shown_plan(&self) -> Arc<Plan> {
        let running = self.sim.engine.delivery().plan();
        Arc::clone(self.shown_plan.as_ref().or(running).unwrap())
    }

    /// Returns true once its `--dispatch.start-delay` has passed.
    pub(super) fn is_dispatching(&self) -> bool {
        let delivery = self.sim.engine.delivery();
        delivery.grace.started_at + delivery.plan().unwrap().options().start_delay <= self.sim.now
    }

    /// A time as its API reports it.
    pub(super) fn reported(&self, at: Timestamp) -> Timestamp {
        self.skew.reading(at) - self.clock_offset
    }

    /// The `endsAt` that its API reports. One that a sender has chosen stays as it was sent.
    pub(super) fn reported_end(&self, alert: &Alert) -> Timestamp {
        let later = self.clock_steps.iter().filter(|it| !alert.timeout && alert.updated_at < it.0);
        self.reported(alert.ends_at) + later.map(|it| it.1).sum::<Duration>()
    }

    pub(crate) fn receive(&mut self, alerts: Vec<Alert>, now: Timestamp) {
        self.advance_to(now);
        let by_own_clock = |alert: Alert| match alert {
            // It has chosen the end itself.
            Alert { timeout: true, .. } => alert,
            _ => with_times(alert, |at| self.skew.time_of(at)),
        };
        let alerts = Vec::from_iter(alerts.into_iter().map(by_own_clock));
        if !self.flushes_at_once {
            self.sim.handle(Input::Alerts { alerts, path: None });
            return;
        }

        self.sim.engine.delivery.filled_at = Timestamp::ZERO;
        for alert in alerts {
            self.sim.handle(Input::Alerts { alerts: vec![alert], path: None });
            self.advance_to(now);
        }
    }

    /// Resumes after `length`. The flushes that came due meanwhile happen now.
    pub(crate) fn thaw(&mut self, length: Duration) {
        self.is_frozen = false;
        let started_at = self.sim.engine.delivery.grace.started_at;
        self.sim.freeze(length);

        // The engine takes this for a startup. Alertmanager does not wait for its start delay again.
        let (now, delivery) = (self.sim.now, &mut self.sim.engine.delivery);
        let delay = delivery.plan.as_ref().map(|it| it.options().start_delay);
        let held_until = delay.filter(|it| !it.is_zero()).map(|it| now + it);
        if held_until.is_some() {
            delivery.grace.started_at = started_at;
        }

        let dispatcher = &mut delivery.dispatcher;
        for slot in dispatcher.slots() {
            let Some(group) = dispatcher.group_mut(slot) else { continue };
            let is_held = held_until.is_some() && group.next_flush == held_until;
            if std::mem::take(&mut group.awaits_change) || is_held {
                dispatcher.schedule(slot, Some(now));
            }
        }
        self.advance_to(now);

        for alerts in self.unread.take().unwrap_or_default() {
            self.receive(read_late(alerts, now), now);
        }
    }

    /// What happens to a request over a sidecar's link.
    pub(super) fn outcome_of(
        &self,
        sidecar: usize,
        request: Request<'_>,
        now: Timestamp,
    ) -> RequestOutcome {
        let outcome = RequestOutcome::of(self.conditions[sidecar], request, now);
        if outcome.arrives_after.is_none() || self.has(Link::Push) {
            outcome
        } else if self.has_proxy && self.started_at.is_none() {
            RequestOutcome::blocked(Response::Status(502))
        } else {
            RequestOutcome::blocked(Response::Refused)
        }
    }

    /// Takes a request that arrives after `delay`. Returns its status, unless it has to wait.
    pub(crate) fn post(
        &mut self,
        alerts: &[Alert],
        now: Timestamp,
        delay: Duration,
    ) -> Option<u16> {
        let rejection = alerts.iter().find_map(|it| self.rejects.get(it.labels.get("name")?));
        if let Some(status) = rejection {
            return Some(*status);
        }

        if !delay.is_zero() {
            self.late.add(now + delay, alerts.to_vec());
            return None;
        }
        if let Some(unread) = &mut self.unread {
            unread.push(alerts.to_vec());
            return None;
        }
        if !alerts.is_empty() {
            self.receive(alerts.to_vec(), now);
        }
        Some(200)
    }

    /// A sender pushes once, over the link that tocsin would use.
    pub(crate) fn push_over_link(&mut self, alerts: &[Alert], now: Timestamp) {
        let outcome = self.outcome_of(0, Request::Post(alerts), now);
        if let Some(delay) = outcome.arrives_after.filter(|_| self.is_discovered) {
            self.post(alerts, now, delay);
        }
    }

    pub(crate) fn has(&self, link: Link) -> bool {
        self.started_at.is_some() && !self.broken.contains(&link)
    }

    pub(crate) fn definition(&self) -> PlanDefinition {
        self.sim.engine.delivery().plan().unwrap().definition().clone()
    }

    pub(crate) fn reload(&mut self, definition: &PlanDefinition) {
        self.reloads += 1;
        self.interrupted += self.sim.in_flight() as u64;
        self.sim.apply(definition.clone());
    }

    /// Reloads the same configuration. Alertmanager builds its groups again, and flushes one with an
    /// old alert at once.
    pub(crate) fn reload_and_flush(&mut self, now: Timestamp) {
        self.advance_to(now);
        self.drop_collected(now);
        self.reload(&self.definition());

        let dispatcher = &mut self.sim.engine.delivery.dispatcher;
        for slot in dispatcher.slots() {
            let Some(group) = dispatcher.group(slot).filter(|it| it.flush.is_none()) else {
                continue;
            };
            let wait = group.options.group_wait;
            let is_old = group.members.iter().any(|it| it.alert.starts_at + wait < now);
            dispatcher.schedule(slot, Some(if is_old { now } else { now + wait }));
        }
        self.advance_to(now);
    }

    /// The requests that it has yet to read are lost.
    pub(super) fn stop(&mut self) {
        (self.started_at, self.is_frozen, self.unread) = (None, false, None);
        self.late = LateRequests::default();
    }

    /// A process with the same log, and this start time, serves the next request.
    pub(super) fn replace_behind_proxy(&mut self, started_at: Timestamp, now: Timestamp) {
        self.stop();
        self.restart(now);
        (self.started_at, self.has_proxy) = (Some(started_at), true);
        self.sim.engine.delivery.grace.started_at = started_at;
    }

    /// Its start time, by tocsin's clock.
    pub(super) fn reported_start(&self) -> Option<Timestamp> {
        self.started_at.map(|at| self.skew.reading(at) - self.startup_offset)
    }

    /// Starts with its log and silences. Alertmanager does not store alerts.
    pub(crate) fn restart(&mut self, now: Timestamp) {
        let has_crashed = std::mem::take(&mut self.has_crashed);
        let state = if has_crashed { self.maintenance.saved.clone() } else { self.state() };
        self.restart_with(state, now);
    }

    /// Starts with the log and silences of an earlier [`Self::state`].
    pub(crate) fn restart_with(&mut self, state: Vec<DeliveryInput>, now: Timestamp) {
        let mut sim = Sim::starting(self.definition(), self.sim.cluster, now);
        sim.answers = std::mem::take(&mut self.sim.answers);
        sim.latencies = std::mem::take(&mut self.sim.latencies);
        sim.failed = std::mem::take(&mut self.sim.failed);
        sim.sent = std::mem::take(&mut self.sim.sent);
        self.maintenance = Maintenance::from_startup(now, state.clone());
        state.into_iter().for_each(|event| drop(sim.handle(Input::Delivery(event))));
        let before = self.log();
        self.sim = sim;
        for (key, entry) in self.log() {
            let Some((_, lost)) = before.iter().find(|(it, _)| *it == key) else { continue };
            let revived = entry.firing.iter().filter(|hash| !lost.firing.contains(hash));
            self.revived_at.extend(revived.map(|hash| (*hash, now)));
        }
        self.interrupted = 0;
        self.reloads += 1;
        (self.started_at, self.startup_offset) = (Some(now), self.clock_offset);
    }

    fn log(&self) -> Vec<(LogKey, LogEntry)> {
        let entries = self.sim.engine.delivery().nflog().sorted().into_iter();
        entries.map(|(key, entry)| (key, entry.clone())).collect()
    }

    pub(super) fn silences(&self) -> Vec<Arc<Silence>> {
        self.sim
            .engine
            .delivery()
            .silences()
            .iter()
            .map(|(silence, _)| Arc::clone(silence))
            .collect()
    }

    /// All that a push/pull gives a peer.
    pub(crate) fn state(&self) -> Vec<DeliveryInput> {
        let silences = self.silences().into_iter().map(|silence| DeliveryInput::PeerSilence {
            silence: Box::new(Arc::unwrap_or_clone(silence)),
            expires_at: Timestamp::MAX,
        });
        self.log().into_iter().map(|(key, entry)| from_peer(key, entry)).chain(silences).collect()
    }

    /// The log entries that it has broadcast since the last call.
    pub(crate) fn broadcasts(&mut self) -> Vec<DeliveryInput> {
        self.sim.records.clear();
        let entries = self.sim.gossip.drain(..).filter_map(|action| match action {
            Action::GossipEntry(key, entry) => Some(from_peer(key, entry)),
            _ => None,
        });
        entries.collect()
    }

    pub(crate) fn read(&self) -> Result<Reading, UnknownReason> {
        let unreachable = UnknownReason::from("the cluster port is unreachable");
        if !self.has(Link::ClusterPort) && !self.has(Link::Status) {
            return Err(unreachable);
        }
        let state = if !self.is_clustered {
            Err(NoLog::ClusteringOff("clustering is off".into()))
        } else if self.has(Link::ClusterPort) {
            let mut log = self.log();
            log.iter_mut().for_each(|(_, it)| it.timestamp = self.reported(it.timestamp));
            Ok(ClusterState { log, silences: self.silences() })
        } else {
            Err(NoLog::Unreadable(unreachable))
        };
        Ok(Reading {
            started_at: self.reported_start().unwrap(),
            plan: self.shown_plan(),
            reports_time_mutes: self.reports_time_mutes,
            state,
            counters: if self.has_metrics { Some(self.first_response()) } else { None },
            recount: if self.has_metrics { Some(self.counters()) } else { None },
        })
    }

    fn first_response(&self) -> Counters {
        let mut counters = self.counters();
        let last = self.last_read.replace(counters.clone());
        for (series, counts) in &mut counters.series {
            if let Some(last) = last.series.get(series)
                && last.failed_requests < counts.failed_requests
            {
                match self.lagging {
                    Some(Lagging::Requests) => {
                        if last.requests - last.failed_requests
                            < counts.requests - counts.failed_requests
                        {
                            self.hid_success_at.set(self.sim.now);
                        }
                        counts.requests -= 1;
                    }
                    Some(Lagging::FailedRequests) => counts.failed_requests -= 1,
                    None => {}
                }
            }
        }
        counters
    }

    /// Like Alertmanager's, they exist before the first request.
    pub(crate) fn counters(&self) -> Counters {
        if let Some(counters) = &self.other_process {
            return counters.clone();
        }
        let delivery = self.sim.engine.delivery();
        let plan = delivery.plan().unwrap();
        let receivers = plan.definition().receivers.iter().filter_map(|it| plan.receiver(&it.name));
        let mut series: BTreeMap<Series, SeriesCounts> = BTreeMap::new();
        for (id, _) in receivers.flat_map(|receiver| &receiver.integrations) {
            let receiver = self.names_receivers.then(|| Arc::clone(&id.receiver));
            let sum = series.entry(Series { kind: (*id.kind).into(), receiver }).or_default();
            let Some(counts) = delivery.counts().integrations.get(id) else { continue };
            sum.notifications += counts.notifications;
            sum.requests += counts.requests;
            sum.failed_requests += counts.requests_failed;
            for (reason, count) in &counts.failed {
                *sum.given_up.entry(reason.as_str().into()).or_default() += count;
            }
        }
        if let Some(sum) = series.get_mut(&Series { kind: "webhook".into(), receiver: None }) {
            sum.notifications += self.interrupted;
            sum.requests += self.interrupted;
            sum.failed_requests += self.interrupted;
            *sum.given_up.entry("other".into()).or_default() += self.interrupted;
        }
        Counters { reloaded_at: self.reloads, series, ..Counters::default() }
    }

    pub(crate) fn list(&self, question: &Question) -> Result<Vec<ListedAlert>, UnknownReason> {
        if !self.has(Link::Groups) {
            return Err("the request timed out".into());
        }
        let is_selected = |alert: &Alert| question.names.contains(alert.name());
        let (delivery, now) = (self.sim.engine.delivery(), self.sim.now);
        let (view, mut listed) = (delivery.view().unwrap(), Vec::new());
        for group in delivery.dispatcher().groups() {
            // Alertmanager marks a group as muted when it flushes it.
            let by_time = group.marker.muted_by().first().filter(|_| self.reports_time_mutes);
            let alerts = group.members.iter().filter(|it| !it.orphaned).map(|member| &member.alert);
            let alerts = alerts.filter(|alert| !alert.is_resolved_at(now) && is_selected(alert));
            let alerts: Vec<_> = alerts.collect();
            let group_starts_at = alerts.iter().map(|it| it.starts_at).min().unwrap_or_default();
            for alert in alerts {
                let status = delivery.status(&alert.labels, now);
                let silence = status.silenced_by.first().cloned().map(UpstreamMute::Silence);
                let source = status.inhibited_by.first().map(|source| source.to_string().into());
                let time = by_time.map(|name| UpstreamMute::Time((**name).into()));
                listed.push(ListedAlert {
                    hash: alert_hash(&alert.labels),
                    starts_at: self.reported(alert.starts_at),
                    group_starts_at: self.reported(group_starts_at),
                    group_receiver: Arc::clone(&group.options.receiver),
                    receivers: view.receivers(&alert.labels),
                    mute: silence.or_else(|| source.map(UpstreamMute::Inhibition)).or(time),
                });
            }
        }
        if listed.len() > self.max_listed {
            return Err("the response is too large".into());
        }
        Ok(listed)
    }
}

pub(super) fn from_peer(key: LogKey, entry: LogEntry) -> DeliveryInput {
    DeliveryInput::PeerEntry { key, entry: LogEntry { by: NotifiedBy::Peer, ..entry } }
}
