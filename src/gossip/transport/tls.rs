//! The TLS transport (`--cluster.tls-config`): packets and streams over mutual TLS, without UDP.
//!
//! Packets to a peer share one connection and task. Each frame is flushed into a TLS record of its
//! own, because Alertmanager discards whatever follows a frame in the same record.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::client::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use super::handshake_log::HandshakeLog;
use super::{Shared, stream};
use crate::gossip::wire::{Frame, FrameDecoder};
use crate::net::PeerTls;

/// Packets queued per peer. Further ones are dropped, as with UDP.
const MAX_QUEUED_PACKETS: usize = 256;
/// Size of the pool of packet connections. The least recently used one is closed first.
const MAX_PACKET_CONNECTIONS: usize = 1024;
/// Live peers send probes, so a connection this idle is dead. Alertmanager reconnects if needed.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);
const READ_BUFFER: usize = 16 << 10;

/// Counters of the TLS transport, named after Alertmanager's metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsCounters {
    pub packet_bytes_sent: u64,
    pub packet_bytes_received: u64,
    pub stream_connections_sent: u64,
    pub stream_connections_received: u64,
    pub read_errors: u64,
    pub packet_write_errors: u64,
    pub stream_write_errors: u64,
}

#[derive(Debug, Default)]
struct Counts {
    packet_bytes_sent: AtomicU64,
    packet_bytes_received: AtomicU64,
    stream_connections_sent: AtomicU64,
    stream_connections_received: AtomicU64,
    read_errors: AtomicU64,
    packet_write_errors: AtomicU64,
    stream_write_errors: AtomicU64,
}

fn add(counter: &AtomicU64, value: usize) {
    counter.fetch_add(value as u64, Ordering::Relaxed);
}

#[derive(Debug)]
pub(super) struct Tls {
    tls: PeerTls,
    advertised: String,
    counts: Arc<Counts>,
    handshake_log: Arc<HandshakeLog>,
    connections: HashMap<SocketAddr, PacketConnection>,
    uses: u64,
}

#[derive(Debug)]
struct PacketConnection {
    packets: mpsc::Sender<Vec<u8>>,
    last_use: u64,
    _task: AbortOnDropHandle<()>,
}

impl Tls {
    pub(super) fn new(tls: PeerTls) -> Self {
        Self {
            tls,
            advertised: String::new(),
            counts: Arc::default(),
            handshake_log: Arc::default(),
            connections: HashMap::new(),
            uses: 0,
        }
    }

    pub(super) fn set_advertised(&mut self, addr: SocketAddr) {
        self.advertised = addr.to_string();
    }

    pub(super) fn acceptor(&self) -> Acceptor {
        Acceptor {
            tls: self.tls.clone(),
            counts: self.counts.clone(),
            handshake_log: self.handshake_log.clone(),
        }
    }

    pub(super) fn connector(&self) -> Connector {
        Connector {
            tls: self.tls.clone(),
            counts: self.counts.clone(),
            handshake_log: self.handshake_log.clone(),
        }
    }

    pub(super) fn counters(&self) -> TlsCounters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        TlsCounters {
            packet_bytes_sent: read(&self.counts.packet_bytes_sent),
            packet_bytes_received: read(&self.counts.packet_bytes_received),
            stream_connections_sent: read(&self.counts.stream_connections_sent),
            stream_connections_received: read(&self.counts.stream_connections_received),
            read_errors: read(&self.counts.read_errors),
            packet_write_errors: read(&self.counts.packet_write_errors),
            stream_write_errors: read(&self.counts.stream_write_errors),
        }
    }

    /// Queues a packet on the connection to `to`, and opens one if needed.
    pub(super) fn send_packet(&mut self, to: SocketAddr, packet: Vec<u8>, timeout: Duration) {
        self.uses += 1;
        if self.connections.get(&to).is_some_and(|connection| connection.packets.is_closed()) {
            self.connections.remove(&to);
        }
        if !self.connections.contains_key(&to) {
            self.evict_if_full();
            let (packets, waiting) = mpsc::channel(MAX_QUEUED_PACKETS);
            let task = tokio::spawn(send_packets(self.connector(), to, timeout, waiting));
            let task = AbortOnDropHandle::new(task);
            self.connections.insert(to, PacketConnection { packets, last_use: 0, _task: task });
        }
        let frame = Frame::Packet { from: self.advertised.clone(), packet }.encode();
        if let Some(connection) = self.connections.get_mut(&to) {
            connection.last_use = self.uses;
            if connection.packets.try_send(frame).is_err() {
                add(&self.counts.packet_write_errors, 1);
            }
        }
    }

    fn evict_if_full(&mut self) {
        if self.connections.len() >= MAX_PACKET_CONNECTIONS
            && let Some(oldest) = self
                .connections
                .iter()
                .min_by_key(|(_, connection)| connection.last_use)
                .map(|(to, _)| *to)
        {
            self.connections.remove(&oldest);
        }
    }
}

/// Writes frames to one peer until the connection fails. The next packet opens a new one.
async fn send_packets(
    connector: Connector,
    to: SocketAddr,
    timeout: Duration,
    mut frames: mpsc::Receiver<Vec<u8>>,
) {
    let connect = async { connector.tls.connect(to.ip(), TcpStream::connect(to).await?).await };
    let outcome = match tokio::time::timeout(timeout, connect).await {
        Ok(Ok(connection)) => {
            write_frames(connection, &mut frames, &connector.counts, timeout).await
        }
        Ok(Err(err)) => Err(err),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    };
    if let Err(err) = outcome {
        add(&connector.counts.packet_write_errors, 1);
        connector.handshake_log.outbound_failed(to, &err);
        tracing::debug!(component = "cluster", peer = %to, %err, "packet connection failed");
    }
}

async fn write_frames(
    mut connection: TlsStream<TcpStream>,
    frames: &mut mpsc::Receiver<Vec<u8>>,
    counts: &Counts,
    timeout: Duration,
) -> io::Result<()> {
    let mut nothing = [0];
    loop {
        // Peers never write to these connections. Reading detects a close sooner than writing.
        let frame = tokio::select! {
            frame = frames.recv() => frame,
            read = connection.read(&mut nothing) => match read? {
                0 => return Ok(()),
                _ => return Err(io::ErrorKind::InvalidData.into()),
            },
        };
        let Some(frame) = frame else { return connection.shutdown().await };
        let write = async {
            connection.write_all(&frame).await?;
            connection.flush().await
        };
        match tokio::time::timeout(timeout, write).await {
            Ok(outcome) => outcome?,
            Err(_) => return Err(io::ErrorKind::TimedOut.into()),
        }
        add(&counts.packet_bytes_sent, frame.len());
    }
}

#[derive(Clone)]
pub(super) struct Connector {
    tls: PeerTls,
    counts: Arc<Counts>,
    handshake_log: Arc<HandshakeLog>,
}

impl Connector {
    /// Like [`open_tls_stream`], and counts the result.
    pub(super) async fn open_stream(
        &self,
        to: SocketAddr,
        connection: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let opened = open_tls_stream(&self.tls, to, connection).await;
        let counter = match &opened {
            Ok(_) => &self.counts.stream_connections_sent,
            Err(err) => {
                self.handshake_log.outbound_failed(to, err);
                &self.counts.stream_write_errors
            }
        };
        add(counter, 1);
        opened
    }
}

/// Performs the TLS handshake and marks the connection as a stream.
pub(in crate::gossip) async fn open_tls_stream(
    tls: &PeerTls,
    to: SocketAddr,
    connection: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let mut connection = tls.connect(to.ip(), connection).await?;
    connection.write_all(&Frame::Stream.encode()).await?;
    connection.flush().await?;
    Ok(connection)
}

/// Serves inbound connections.
#[derive(Clone)]
pub(super) struct Acceptor {
    tls: PeerTls,
    counts: Arc<Counts>,
    handshake_log: Arc<HandshakeLog>,
}

impl Acceptor {
    pub(super) async fn serve(
        &self,
        shared: &Shared,
        from: SocketAddr,
        connection: TcpStream,
    ) -> Result<(), String> {
        let outcome = self.read_frames(shared, from, connection).await;
        if outcome.is_err() {
            add(&self.counts.read_errors, 1);
        }
        outcome
    }

    async fn read_frames(
        &self,
        shared: &Shared,
        from: SocketAddr,
        connection: TcpStream,
    ) -> Result<(), String> {
        let timed_out = |_| format!("timed out after {:?}", shared.timeout);
        let handshake = tokio::time::timeout(shared.timeout, self.tls.accept(connection));
        let mut connection = handshake.await.map_err(timed_out)?.map_err(|err| {
            self.handshake_log.inbound_failed(from, &err);
            err.to_string()
        })?;
        let mut decoder = FrameDecoder::default();
        let mut buffer = vec![0; READ_BUFFER];
        loop {
            let Ok(read) = tokio::time::timeout(IDLE_TIMEOUT, connection.read(&mut buffer)).await
            else {
                return Ok(());
            };
            let len = read.map_err(|err| err.to_string())?;
            if len == 0 {
                return Ok(());
            }
            decoder.push(&buffer[..len]);
            while let Some(frame) = decoder.next_frame().map_err(|err| err.to_string())? {
                match frame {
                    Frame::Packet { from: sender, packet } => {
                        add(&self.counts.packet_bytes_received, packet.len());
                        shared.packet(sender.parse().unwrap_or(from), packet);
                    }
                    Frame::Stream => {
                        add(&self.counts.stream_connections_received, 1);
                        let rest = decoder.into_rest();
                        let response = stream::serve_request(connection, shared, from, &rest);
                        return tokio::time::timeout(shared.timeout, response)
                            .await
                            .map_err(timed_out)?;
                    }
                }
            }
        }
    }
}
