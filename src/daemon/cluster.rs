//! Connects the engine to the cluster. Local silences and notification log entries go to the peers.
//! The peers' updates, this peer's position and the settled flag go to the engine.
//!
//! The file `cluster-contact` in the data directory records the last state exchange. A peer that
//! was down for longer than the retention pulls state before it pushes its own.

mod name;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use prometheus::{IntGauge, Registry};
use tokio::sync::{Notify, watch};
use tokio_util::task::AbortOnDropHandle;

use self::name::OldestName;
use super::actor::mailbox::EngineHandle;
use super::clock;
use super::reload::delivery::DeliverySwitch;
use super::storage::json_file::{DISK_TIMEOUT, JsonFile};
use super::storage::state_files::SharedState;
use crate::config::ClusterTls;
use crate::engine::{self, DeliveryInput, Input};
use crate::flags::Options;
use crate::gossip::{
    Channel, ClusterCollector, ClusterView, Entry, Metrics, Peer, PeerContext, PeerOptions,
    StateKey, Status,
};
use crate::model::{LogEntry, LogKey, NotifiedBy, Silence, Timestamp, statepb};
use crate::net::{PeerTls, host_name};

const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How often `cluster-contact` is updated.
const CONTACT_INTERVAL: Duration = Duration::from_mins(1);
const CONTACT_FILE: &str = "cluster-contact";

/// Broadcasts the engine's changes to the peers. Never blocks.
#[derive(Debug, Clone)]
pub(crate) struct Broadcaster {
    silences: Channel,
    log: Channel,
    /// The name under which peers show this instance as the sender of a notification.
    name: Arc<str>,
    rejoin: Arc<Notify>,
    /// A shadow only listens. Its own silences would mute the peers.
    is_shadow: bool,
}

impl Broadcaster {
    /// Requests a full state exchange after a clock gap, as at startup.
    pub(crate) fn rejoin(&self) {
        self.rejoin.notify_one();
    }

    /// Sends a new version of a silence to the peers.
    pub(crate) fn silence(&self, silence: &Silence, expires_at: Timestamp) {
        if !self.is_shadow {
            broadcast(&self.silences, statepb::encode_silence(silence, expires_at));
        }
    }

    /// Sends a new notification log entry to the peers.
    pub(crate) fn log_entry(&self, key: &LogKey, mut entry: LogEntry) {
        if entry.by == NotifiedBy::Us {
            entry.peer = Some(Arc::clone(&self.name));
        }
        broadcast(&self.log, statepb::encode_log_entry(key, &entry));
    }
}

fn broadcast(channel: &Channel, bytes: Bytes) {
    if let Err(err) = channel.broadcast(bytes) {
        tracing::error!(component = "cluster", %err, "Cannot broadcast a change to the peers");
    }
}

/// This instance as a cluster peer.
#[derive(Debug, Clone)]
pub(crate) struct ClusterPeer {
    peer: Peer,
    broadcaster: Broadcaster,
    contact: JsonFile,
    oldest_name: OldestName,
}

impl ClusterPeer {
    /// Opens the cluster sockets without joining yet. Returns `None` if clustering is disabled.
    /// With `comes_last`, the other peers do not wait for this one to notify.
    pub(crate) async fn start(
        options: &Options,
        comes_last: bool,
        registry: &Registry,
    ) -> anyhow::Result<Option<Self>> {
        if !options.cluster.is_enabled() {
            if !options.cluster.peers.is_empty() {
                tracing::warn!(
                    component = "cluster",
                    "--cluster.peer has no effect, because the empty --cluster.listen-address \
                     disables clustering"
                );
            }
            registry.register(Box::new(disabled_gauge()?))?;
            return Ok(None);
        }

        let contact = contact_file(&options.storage.path);
        let mut peer_options = peer_options(options, comes_last, read_contact(&contact).await)?;
        peer_options.metrics = Some(Metrics::new(registry)?);
        let peer = Peer::start(peer_options).await?;

        tracing::info!(
            component = "cluster",
            peer = peer.view().name,
            address = %peer.listening(),
            "Listening for cluster peers"
        );
        if options.cluster.tls_config.is_none() && !peer.listening().ip().is_loopback() {
            tracing::info!(
                component = "cluster",
                "The cluster port is unauthenticated, so anyone who can reach it can silence \
                 alerts. Secure it with --cluster.tls-config, or disable it with \
                 --cluster.listen-address="
            );
        }

        registry.register(Box::new(ClusterCollector::new(peer.clone())?))?;
        let view = peer.view();
        let address = view.members.iter().find(|(name, _)| *name == view.name);
        let address = address.map_or_else(|| peer.listening(), |(_, address)| *address);
        let name = format!("{} at {address}", host_name().unwrap_or(view.name)).into();
        let broadcaster = Broadcaster {
            name,
            rejoin: Arc::default(),
            is_shadow: options.is_shadow(),
            silences: peer.add_state(StateKey::Silences),
            log: peer.add_state(StateKey::Log),
        };
        Ok(Some(Self { peer, broadcaster, contact, oldest_name: OldestName::default() }))
    }

    pub(crate) fn broadcaster(&self) -> Broadcaster {
        self.broadcaster.clone()
    }

    /// Watches this peer's position and whether the cluster has settled. The returned task keeps
    /// the channel up to date.
    pub(crate) fn watch_position(
        &self,
    ) -> (watch::Receiver<engine::Cluster>, AbortOnDropHandle<()>) {
        let mut view = self.peer.watch();
        let (publish, position) = watch::channel(position_of(&view.borrow()));
        let task = tokio::spawn(async move {
            while view.changed().await.is_ok() {
                let now = position_of(&view.borrow_and_update());
                publish.send_if_modified(|current| std::mem::replace(current, now) != now);
            }
        });
        (position, AbortOnDropHandle::new(task))
    }

    /// Joins the cluster with the engine's state. The returned task forwards the peers' updates to
    /// the engine.
    pub(crate) async fn join(
        &self,
        engine: EngineHandle,
        settle_timeout: Duration,
    ) -> anyhow::Result<AbortOnDropHandle<()>> {
        if !self.broadcaster.is_shadow {
            let state = engine.shared_state().await.context("the engine has stopped")?;
            self.peer.restore(entries(&state)).await?;
        }

        let this = self.clone();
        Ok(AbortOnDropHandle::new(tokio::spawn(async move {
            let settling = async {
                // Both fail only during shutdown.
                drop(this.peer.join().await);
                drop(this.peer.settle(settle_timeout).await);
                loop {
                    this.broadcaster.rejoin.notified().await;
                    drop(this.peer.join().await);
                }
            };
            tokio::join!(
                settling,
                this.forward_updates(&this.broadcaster.silences, &engine, silence_input),
                this.forward_updates(&this.broadcaster.log, &engine, log_input),
                persist_contact(&this.peer, &this.contact),
            );
        })))
    }

    /// The task that agrees with the peers on the name in the group keys, unless a flag sets it.
    pub(super) fn agree_on_name(
        &self,
        options: &Options,
        delivery: &Arc<DeliverySwitch>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let log = self.broadcaster.log.clone();
        let announce = move |key: &LogKey, entry: LogEntry| {
            broadcast(&log, statepb::encode_log_entry(key, &entry))
        };
        let storage = options.storage.path.clone();
        let agree = || self.oldest_name.clone().agree(Arc::clone(delivery), storage, announce);
        options.backup.fallback_name.is_none().then(agree)
    }

    async fn forward_updates(
        &self,
        channel: &Channel,
        engine: &EngineHandle,
        input: fn(&Bytes) -> Result<DeliveryInput, statepb::StateError>,
    ) {
        loop {
            for entry in channel.changes().await {
                let bytes = entry.bytes.clone();
                // Compiling a silence's regexes can be slow.
                match tokio::task::spawn_blocking(move || input(&bytes)).await {
                    Ok(Ok(DeliveryInput::PeerEntry { key, .. }))
                        if self.oldest_name.receive(&key) => {}
                    Ok(Ok(input)) => engine.send_input(Input::Delivery(input)).await,
                    Err(_stopping) => return,
                    Ok(Err(err)) => {
                        tracing::warn!(
                            component = "cluster",
                            key = %entry.key,
                            %err,
                            "Ignoring an invalid entry from a peer"
                        );
                    }
                }
            }
        }
    }

    pub(crate) fn has_failed_peers(&self) -> bool {
        self.peer.snapshot().failed_peers > 0
    }

    /// The peers, this peer's position and the cluster status.
    pub(crate) fn view(&self) -> ClusterView {
        self.peer.view()
    }

    /// Leaves the cluster gracefully.
    pub(crate) async fn leave(&self) {
        let contact = self.peer.snapshot().last_contact;
        self.peer.leave(LEAVE_TIMEOUT).await;
        if let Some(at) = contact {
            // On a hung disk, an earlier contact stays in the file.
            drop(tokio::time::timeout(DISK_TIMEOUT, write_contact(&self.contact, at)).await);
        }
    }
}

/// Like Alertmanager, export `alertmanager_cluster_enabled 0` when clustering is disabled.
fn disabled_gauge() -> Result<IntGauge, prometheus::Error> {
    IntGauge::new(
        "alertmanager_cluster_enabled",
        "1 if this instance is a cluster peer, otherwise 0.",
    )
}

/// Validates the `--cluster.*` flags, and opens no socket.
pub(super) fn peer_options(
    options: &Options,
    comes_last: bool,
    last_contact: Option<Timestamp>,
) -> anyhow::Result<PeerOptions> {
    let context = PeerContext {
        clock: Arc::new(clock::now),
        seed: fastrand::u64(..),
        tls: options.cluster.tls_config.as_deref().map(tls).transpose()?,
        retention: options.storage.retention,
        last_contact,
        sorts_last: comes_last,
    };
    let peer_options = options.cluster.peer_options(&context)?;
    peer_options.validate()?;
    Ok(peer_options)
}

pub(super) fn tls(path: &Path) -> anyhow::Result<PeerTls> {
    let config = ClusterTls::load(path).context("--cluster.tls-config")?;
    PeerTls::new(&config).context("--cluster.tls-config")
}

fn position_of(view: &ClusterView) -> engine::Cluster {
    engine::Cluster {
        position: u32::try_from(view.position).unwrap_or(u32::MAX),
        settled: view.status == Status::Ready,
    }
}

/// Converts the engine's state to gossip entries.
fn entries(state: &SharedState) -> Vec<Entry> {
    let silences = state.encoded_silences().map(|bytes| (StateKey::Silences, bytes));
    let log = state.encoded_log().map(|bytes| (StateKey::Log, bytes));
    let entries = silences.chain(log).map(|(key, bytes)| Entry::decode(key, bytes));
    let decoded: Result<Vec<Entry>, statepb::StateError> = entries.collect();
    decoded.unwrap_or_else(|err| {
        tracing::error!(
            component = "cluster",
            %err,
            "Cannot encode silences and the notification log; they are not shared with peers"
        );
        Vec::new()
    })
}

fn silence_input(bytes: &Bytes) -> Result<DeliveryInput, statepb::StateError> {
    let (silence, expires_at) = statepb::decode_silence(bytes)?;
    silence.matcher_sets.compiled();
    Ok(DeliveryInput::PeerSilence { silence: Box::new(silence), expires_at })
}

fn log_input(bytes: &Bytes) -> Result<DeliveryInput, statepb::StateError> {
    let (key, entry) = statepb::decode_log_entry(bytes, NotifiedBy::Peer)?;
    Ok(DeliveryInput::PeerEntry { key, entry })
}

async fn persist_contact(peer: &Peer, file: &JsonFile) {
    let mut written = None;
    loop {
        tokio::time::sleep(CONTACT_INTERVAL).await;
        let contact = peer.snapshot().last_contact;
        if let Some(at) = contact
            && contact != written
        {
            write_contact(file, at).await;
            written = contact;
        }
    }
}

/// The file holds a Unix timestamp.
fn contact_file(storage: &Path) -> JsonFile {
    JsonFile::new(storage.join(CONTACT_FILE), "cluster", "the time of the last peer contact")
}

async fn read_contact(file: &JsonFile) -> Option<Timestamp> {
    let seconds = file.load("assuming that this peer was not down for long").await?;
    Some(Timestamp::from_unix(seconds, 0))
}

async fn write_contact(file: &JsonFile, contact: Timestamp) {
    if let Err(err) = file.save(&contact.unix_seconds()).await {
        file.log_unsaved(&err);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn the_last_contact_survives_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let (file, path) = (contact_file(directory.path()), directory.path().join(CONTACT_FILE));
        assert_eq!(read_contact(&file).await, None);
        write_contact(&file, Timestamp::from_unix(1_795_251_708, 205_581_626)).await;
        assert_eq!(read_contact(&file).await, Some(Timestamp::from_unix(1_795_251_708, 0)));
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        // As 0.3.0 writes it.
        std::fs::write(&path, "1795251709\n").unwrap();
        assert_eq!(read_contact(&file).await, Some(Timestamp::from_unix(1_795_251_709, 0)));
        std::fs::write(&path, "soon\n").unwrap();
        assert_eq!(read_contact(&file).await, None);
    }
}
