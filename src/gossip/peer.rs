//! The task that drives [`super::cluster`] with sockets, a clock and DNS.
//!
//! [`Peer`] is its handle. The task owns the state, and ends when the node has left or the last
//! handle is dropped.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::cluster::{self, Cluster, DialId, Now, Output, Status};
use super::histograms::Metrics;
use super::membership::{self, Event};
use super::pending::Pending;
use super::resolve::{resolve, resolve_all};
use super::state::{Entry, StateKey};
use super::transport::{Inbound, TlsCounters, Transport};
use super::wire::{MAX_NAME, StreamMessage};
use super::{GossipError, advertise};
use crate::model::Timestamp;
use crate::model::statepb::StateError;
use crate::net::PeerTls;

/// The wall clock, supplied by the daemon.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// Settings for [`Peer::start`].
pub struct PeerOptions {
    /// Its advertised address is overwritten from [`Self::listen`] and [`Self::advertise`].
    pub cluster: cluster::Options,
    /// `--cluster.listen-address`. Port 0 picks a free port.
    pub listen: SocketAddr,
    /// `--cluster.advertise-address`.
    pub advertise: Option<SocketAddr>,
    /// `--cluster.allow-insecure-public-advertise-address-discovery`.
    pub allow_public_advertise: bool,
    /// `--cluster.peers-resolve-timeout`.
    pub resolve_timeout: Duration,
    /// From `--cluster.tls-config`.
    pub tls: Option<PeerTls>,
    pub clock: Clock,
    /// Seeds the choice of peers to probe and gossip to.
    pub seed: u64,
    /// Latency histograms.
    pub metrics: Option<Metrics>,
}

impl fmt::Debug for PeerOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PeerOptions")
            .field("cluster", &self.cluster)
            .field("listen", &self.listen)
            .field("advertise", &self.advertise)
            .finish_non_exhaustive()
    }
}

impl PeerOptions {
    /// Rejects a label or a name that the protocol cannot carry.
    pub(crate) fn validate(&self) -> Result<(), GossipError> {
        let label_len = self.cluster.membership.label.len();
        if label_len > usize::from(u8::MAX) {
            return Err(GossipError::LabelTooLong(label_len));
        }
        let name_len = self.cluster.name.len();
        if name_len == 0 || name_len > MAX_NAME {
            return Err(GossipError::BadName(name_len));
        }
        Ok(())
    }

    /// A node that listens on `listen`, with Alertmanager's defaults.
    #[must_use]
    pub fn new(name: &str, listen: SocketAddr, clock: Clock, seed: u64) -> Self {
        Self {
            cluster: cluster::Options::new(name, listen),
            listen,
            advertise: None,
            allow_public_advertise: false,
            resolve_timeout: Duration::from_secs(15),
            tls: None,
            clock,
            seed,
            metrics: None,
        }
    }
}

/// This node's view of the cluster, for the API and the notification pipeline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterView {
    pub name: String,
    /// Whether notifications may be sent.
    pub status: Status,
    /// The number of peers ahead of this one.
    pub position: usize,
    /// The name and address of each peer, including this one, sorted by name.
    pub members: Vec<(String, SocketAddr)>,
}

/// Counters and gauges, refreshed every second.
#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    pub cluster: cluster::Counters,
    pub membership: membership::Counters,
    pub members: usize,
    pub failed_peers: usize,
    pub health_score: u32,
    pub messages_queued: usize,
    pub messages_pruned: u64,
    pub position: usize,
    pub packets_dropped: u64,
    pub tls: Option<TlsCounters>,
    pub last_contact: Option<Timestamp>,
}

enum Command {
    Restore {
        entries: Vec<Entry>,
        done: oneshot::Sender<()>,
    },
    Join {
        addrs: Vec<SocketAddr>,
    },
    Settle {
        timeout: Duration,
    },
    Leave {
        timeout: Duration,
        done: oneshot::Sender<()>,
    },
    #[cfg(feature = "internals")]
    Entries {
        key: StateKey,
        response: oneshot::Sender<Vec<Entry>>,
    },
}

/// Senders wait when the queue is full.
const COMMAND_CAPACITY: usize = 64;
/// Finished dials wait when the queue is full.
const REPORT_CAPACITY: usize = 256;
/// Packets handled before timers get a turn.
const MAX_BURST: usize = 64;
/// A timer this late means that the process was suspended.
const SUSPEND_THRESHOLD: Duration = Duration::from_millis(100);
const SNAPSHOT_INTERVAL: Duration = Duration::from_secs(1);

/// A handle to the cluster task. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Peer {
    commands: mpsc::Sender<Command>,
    view: watch::Receiver<ClusterView>,
    shared: Arc<Shared>,
    peers: Arc<[String]>,
    resolve_timeout: Duration,
    listening: SocketAddr,
}

#[derive(Debug, Default)]
struct Shared {
    outgoing: Pending,
    changes: BTreeMap<StateKey, Pending>,
    snapshot: Mutex<Snapshot>,
}

impl Peer {
    /// Opens the sockets and starts the node without peers. Next, call [`Self::add_state`] and
    /// [`Self::restore`], then [`Self::join`] and [`Self::settle`].
    pub async fn start(mut options: PeerOptions) -> Result<Self, GossipError> {
        options.validate()?;
        let label = options.cluster.membership.label.clone();
        let timeout = options.cluster.membership.tcp_timeout;
        let (mut transport, inbound) =
            Transport::bind(options.listen, &label, timeout, options.tls.take()).await?;
        let listening = transport.listening();
        let advertised = advertise::advertise_addr(
            options.advertise,
            listening,
            options.allow_public_advertise,
        )?;
        transport.set_advertised(advertised);
        options.cluster.advertise = advertised;

        let peers: Arc<[String]> = options.cluster.peers.clone().into();
        let shared = Arc::new(Shared {
            changes: StateKey::ALL.map(|key| (key, Pending::default())).into(),
            ..Default::default()
        });
        let started = Instant::now();
        let now = Now { elapsed: Duration::ZERO, wall: (options.clock)() };
        let cluster = Cluster::new(options.cluster, fastrand::Rng::with_seed(options.seed), now);

        let (commands, command_queue) = mpsc::channel(COMMAND_CAPACITY);
        let (reporter, reports) = mpsc::channel(REPORT_CAPACITY);
        let (viewer, view) = watch::channel(view_of(&cluster));

        let node = Node {
            cluster,
            transport,
            clock: options.clock,
            started,
            shared: shared.clone(),
            viewer,
            metrics: options.metrics,
            dials: JoinSet::new(),
            reporter,
            peers: peers.clone(),
            leaving: None,
            snapshot_due: Duration::ZERO,
            only_tcp: HashSet::new(),
        };
        tokio::spawn(node.run(command_queue, inbound, reports));

        Ok(Self {
            commands,
            view,
            shared,
            peers,
            resolve_timeout: options.resolve_timeout,
            listening,
        })
    }

    /// Returns the channel that sends and receives changes of the state `key`.
    #[must_use]
    pub fn add_state(&self, key: StateKey) -> Channel {
        Channel { key, shared: self.shared.clone() }
    }

    /// Loads entries from before startup. Nothing is sent until [`Self::join`].
    pub async fn restore(&self, entries: Vec<Entry>) -> Result<(), GossipError> {
        let (done, restored) = oneshot::channel();
        self.command(Command::Restore { entries, done }).await?;
        restored.await.or(Err(GossipError::Stopped))
    }

    /// Resolves and joins the configured peers. Unreachable peers are retried in the background and
    /// are not an error. Returns within `--cluster.peers-resolve-timeout`; a name that resolves
    /// later is still joined.
    pub async fn join(&self) -> Result<(), GossipError> {
        let (this, deadline) = (self.clone(), Instant::now() + self.resolve_timeout);
        let joining = tokio::spawn(async move {
            // The command fails only once the node has left.
            let join = |addrs| async { drop(this.command(Command::Join { addrs }).await) };
            resolve_all(&this.peers, deadline, join).await;
        });
        let is_late = tokio::time::timeout_at(deadline, joining).await.is_err();
        if is_late && !self.resolve_timeout.is_zero() {
            tracing::warn!(
                component = "cluster",
                "DNS did not respond within --cluster.peers-resolve-timeout; continuing with the \
                 peers found so far"
            );
        }
        if self.commands.is_closed() { Err(GossipError::Stopped) } else { Ok(()) }
    }

    /// Waits until the number of peers is stable, for at most `timeout`
    /// (`--cluster.settle-timeout`).
    pub async fn settle(&self, timeout: Duration) -> Result<(), GossipError> {
        self.command(Command::Settle { timeout }).await?;
        let mut view = self.view.clone();
        let settled = view.wait_for(|view| view.status == Status::Ready).await;
        settled.map(|_| ()).or(Err(GossipError::Stopped))
    }

    /// Announces that this node is leaving, waits at most `timeout`, and stops the task.
    pub async fn leave(&self, timeout: Duration) {
        let (done, left) = oneshot::channel();
        if self.command(Command::Leave { timeout, done }).await.is_ok() {
            // An error means that the task has ended already.
            left.await.ok();
        }
    }

    /// The number of peers whose names sort before ours.
    #[cfg(feature = "internals")]
    #[must_use]
    pub fn position(&self) -> usize {
        self.view.borrow().position
    }

    /// The current peers, position and status.
    #[must_use]
    pub fn view(&self) -> ClusterView {
        self.view.borrow().clone()
    }

    /// Subscribes to changes of [`Self::view`].
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<ClusterView> {
        self.view.clone()
    }

    #[must_use]
    pub fn listening(&self) -> SocketAddr {
        self.listening
    }

    /// The latest counters and gauges.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        self.shared.snapshot.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// All entries of the state `key`.
    #[cfg(feature = "internals")]
    pub async fn entries(&self, key: StateKey) -> Result<Vec<Entry>, GossipError> {
        let (response, entries) = oneshot::channel();
        self.command(Command::Entries { key, response }).await?;
        entries.await.or(Err(GossipError::Stopped))
    }

    async fn command(&self, command: Command) -> Result<(), GossipError> {
        self.commands.send(command).await.or(Err(GossipError::Stopped))
    }
}

/// Carries changes of one state to and from the cluster.
#[derive(Debug, Clone)]
pub struct Channel {
    key: StateKey,
    shared: Arc<Shared>,
}

impl Channel {
    /// Broadcasts a local change: an encoded `MeshSilence` or `MeshEntry`. Never blocks. If the
    /// task is behind, only the newest version of each entry is kept.
    pub fn broadcast(&self, entry: Bytes) -> Result<(), StateError> {
        self.shared.outgoing.put(Entry::decode(self.key, entry)?);
        Ok(())
    }

    /// Waits for changes from peers. Returns the newest version of each changed entry.
    pub async fn changes(&self) -> Vec<Entry> {
        match self.shared.changes.get(&self.key) {
            Some(changes) => changes.take().await,
            None => std::future::pending().await,
        }
    }
}

enum Report {
    Dialled(DialId, Result<Option<StreamMessage>, String>),
    Resolved(Vec<SocketAddr>),
}

/// The state of the cluster task.
struct Node {
    cluster: Cluster,
    transport: Transport,
    clock: Clock,
    started: Instant,
    shared: Arc<Shared>,
    viewer: watch::Sender<ClusterView>,
    metrics: Option<Metrics>,
    dials: JoinSet<()>,
    reporter: mpsc::Sender<Report>,
    peers: Arc<[String]>,
    leaving: Option<(Instant, oneshot::Sender<()>)>,
    snapshot_due: Duration,
    /// Peers already logged as reachable by TCP only.
    only_tcp: HashSet<Arc<str>>,
}

impl Node {
    async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        mut inbound: mpsc::Receiver<Inbound>,
        mut reports: mpsc::Receiver<Report>,
    ) {
        let shared = self.shared.clone();
        loop {
            self.work(&mut inbound).await;
            if self.has_left() {
                break;
            }

            let mut due = self.started + self.cluster.next_timeout();
            if let Some((deadline, _)) = &self.leaving {
                due = due.min(*deadline);
            }

            tokio::select! {
                biased;
                command = commands.recv() => match command {
                    Some(command) => self.handle_command(command),
                    None => break,
                },
                Some(report) = reports.recv() => self.handle_report(report),
                Some(arrival) = inbound.recv() => self.handle_arrival(arrival),
                entries = shared.outgoing.take() => for entry in entries {
                    let now = self.now();
                    self.cluster.set(now, entry);
                },
                Some(_) = self.dials.join_next() => {}
                () = tokio::time::sleep_until(due) => {}
            }
        }

        if let Some((_, done)) = self.leaving.take() {
            // The caller may have stopped waiting.
            done.send(()).ok();
        }
    }

    fn now(&self) -> Now {
        Now { elapsed: self.started.elapsed(), wall: (self.clock)() }
    }

    /// Handles a burst of inbound messages, runs due timers and performs the outputs.
    async fn work(&mut self, inbound: &mut mpsc::Receiver<Inbound>) {
        self.drain(inbound);
        let late = self.started.elapsed().saturating_sub(self.cluster.next_timeout());
        if late > SUSPEND_THRESHOLD {
            // The process was suspended. Read the acks that wait in the sockets before suspecting
            // any peer.
            for _ in 0..MAX_BURST {
                tokio::task::yield_now().await;
                self.drain(inbound);
            }
        }
        let now = self.now();
        if self.cluster.next_timeout() <= now.elapsed {
            self.cluster.handle_timeout(now);
        }
        let mut members_changed = false;
        while let Some(output) = self.cluster.poll() {
            members_changed |= matches!(output, Output::Event(_));
            self.perform(output);
        }
        self.publish(now, members_changed);
    }

    fn drain(&mut self, inbound: &mut mpsc::Receiver<Inbound>) {
        for _ in 0..MAX_BURST {
            let Ok(arrival) = inbound.try_recv() else { break };
            self.handle_arrival(arrival);
        }
    }

    fn handle_command(&mut self, command: Command) {
        let now = self.now();
        match command {
            Command::Restore { entries, done } => {
                for entry in entries {
                    self.cluster.restore(now.wall, entry);
                }
                done.send(()).ok();
            }
            Command::Join { addrs } => self.cluster.join(now, &addrs),
            Command::Settle { timeout } => self.cluster.settle(now, timeout),
            Command::Leave { timeout, done } => {
                self.cluster.leave(now);
                self.leaving = Some((Instant::now() + timeout, done));
            }
            #[cfg(feature = "internals")]
            Command::Entries { key, response } => {
                let entries =
                    self.cluster.state(key).into_iter().flat_map(super::state::Replica::entries);
                response.send(entries.cloned().collect()).ok();
            }
        }
    }

    fn handle_arrival(&mut self, arrival: Inbound) {
        let now = self.now();
        match arrival {
            Inbound::Packet { from, packet } => self.cluster.handle_packet(now, from, &packet),
            Inbound::Stream { from, message, response } => {
                // The connection may have closed meanwhile.
                response.send(self.cluster.handle_stream(now, from, message)).ok();
            }
        }
    }

    fn handle_report(&mut self, report: Report) {
        let now = self.now();
        match report {
            Report::Dialled(id, outcome) => self.cluster.handle_dialled(now, id, outcome),
            Report::Resolved(addrs) => self.cluster.handle_resolved(&addrs),
        }
    }

    fn perform(&mut self, output: Output) {
        match output {
            Output::Packet { to, packet } => self.transport.send_packet(to, packet),
            Output::Dial { id, to, request, reply, timeout } => {
                let (dial, reporter) =
                    (self.transport.dial(to, request, reply, timeout), self.reporter.clone());
                self.dials.spawn(async move {
                    // The node may have left meanwhile.
                    reporter.send(Report::Dialled(id, dial.await)).await.ok();
                });
            }
            Output::Resolve => {
                for peer in self.peers.iter().cloned() {
                    let reporter = self.reporter.clone();
                    self.dials.spawn(async move {
                        reporter.send(Report::Resolved(resolve(peer).await)).await.ok();
                    });
                }
            }
            Output::Changed(entry) => {
                if let Some(changes) = self.shared.changes.get(&entry.key) {
                    changes.put(entry);
                }
            }
            Output::Event(event) => self.log(&event),
            Output::OversizeSent { key, after } => {
                if let Some(metrics) = &self.metrics {
                    metrics.observe_oversize(key, after);
                }
            }
        }
    }

    fn log(&mut self, event: &Event) {
        match event {
            Event::Joined { name, addr, .. } => {
                tracing::info!(component = "cluster", peer = %name, address = %addr, "peer joined");
            }
            Event::Left { name, addr, gracefully } => {
                self.only_tcp.remove(name);
                tracing::info!(
                    component = "cluster",
                    peer = %name,
                    address = %addr,
                    gracefully,
                    "peer left"
                );
            }
            Event::Updated { name } => {
                tracing::debug!(component = "cluster", peer = %name, "peer updated")
            }
            Event::Suspected { name, from } => {
                tracing::debug!(component = "cluster", peer = %name, from, "peer suspected");
            }
            Event::Conflict { name, known, other } => tracing::warn!(
                component = "cluster", peer = %name, address = %known, other = %other,
                "two peers have the same name; ignoring the second until the first leaves"
            ),
            Event::OnlyTcp { name } if self.only_tcp.insert(Arc::clone(name)) => tracing::warn!(
                component = "cluster", peer = %name,
                "peer responds over TCP but not over UDP; check firewalls and --cluster.listen-address"
            ),
            Event::OnlyTcp { .. } => {}
            Event::Refuted { incarnation, .. } => {
                tracing::debug!(
                    component = "cluster",
                    incarnation,
                    "refuted a claim that this peer is down"
                );
            }
            Event::Acked { name, after } => {
                if let Some(metrics) = &self.metrics {
                    metrics.observe_ping(name, *after);
                }
            }
        }
    }

    fn publish(&mut self, now: Now, members_changed: bool) {
        if members_changed || now.elapsed >= self.snapshot_due {
            self.snapshot_due = now.elapsed + SNAPSHOT_INTERVAL;
            let snapshot = self.snapshot();
            *self.shared.snapshot.lock().unwrap_or_else(PoisonError::into_inner) = snapshot;
        }
        if members_changed || self.viewer.borrow().status != self.cluster.status() {
            let view = view_of(&self.cluster);
            self.viewer.send_if_modified(|current| std::mem::replace(current, view) != *current);
        }
    }

    fn snapshot(&self) -> Snapshot {
        let members = self.cluster.members();
        let (messages_queued, messages_pruned) = members.user_queue();
        Snapshot {
            cluster: self.cluster.counters().clone(),
            membership: members.counters().clone(),
            members: members.member_count(),
            failed_peers: self.cluster.failed_peers(),
            health_score: members.health_score(),
            messages_queued,
            messages_pruned,
            position: self.cluster.position(),
            packets_dropped: self.transport.dropped(),
            tls: self.transport.tls_counters(),
            last_contact: self.cluster.last_contact(),
        }
    }

    fn has_left(&self) -> bool {
        self.leaving
            .as_ref()
            .is_some_and(|(deadline, _)| self.cluster.has_left() || *deadline <= Instant::now())
    }
}

fn view_of(cluster: &Cluster) -> ClusterView {
    let members = cluster.members();
    ClusterView {
        name: members.name().to_string(),
        status: cluster.status(),
        position: cluster.position(),
        members: members.members().map(|node| (node.name.to_string(), node.addr)).collect(),
    }
}
