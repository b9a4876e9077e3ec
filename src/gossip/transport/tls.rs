//! The TLS transport (`--cluster.tls-config`): packets and streams over mutual TLS, without UDP.
//!
//! Packets to a peer share one connection and task. Each frame is flushed into a TLS record of its
//! own, because Alertmanager discards whatever follows a frame in the same record.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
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

#[derive(Debug)]
pub(super) struct Tls {
    pub(super) endpoint: Arc<Endpoint>,
    advertised: String,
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
        let endpoint = Arc::new(Endpoint {
            tls,
            counters: Mutex::default(),
            handshake_log: HandshakeLog::default(),
        });
        Self { endpoint, advertised: String::new(), connections: HashMap::new(), uses: 0 }
    }

    pub(super) fn set_advertised(&mut self, addr: SocketAddr) {
        self.advertised = addr.to_string();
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
            let task = tokio::spawn(send_packets(Arc::clone(&self.endpoint), to, timeout, waiting));
            let task = AbortOnDropHandle::new(task);
            self.connections.insert(to, PacketConnection { packets, last_use: 0, _task: task });
        }
        let frame = Frame::Packet { from: self.advertised.clone(), packet }.encode();
        if let Some(connection) = self.connections.get_mut(&to) {
            connection.last_use = self.uses;
            if connection.packets.try_send(frame).is_err() {
                self.endpoint.counters().packet_write_errors += 1;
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
    endpoint: Arc<Endpoint>,
    to: SocketAddr,
    timeout: Duration,
    mut frames: mpsc::Receiver<Vec<u8>>,
) {
    let connect = async { endpoint.tls.connect(to.ip(), TcpStream::connect(to).await?).await };
    let outcome = match tokio::time::timeout(timeout, connect).await {
        Ok(Ok(connection)) => write_frames(connection, &mut frames, &endpoint, timeout).await,
        Ok(Err(err)) => Err(err),
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    };
    if let Err(err) = outcome {
        endpoint.counters().packet_write_errors += 1;
        endpoint.handshake_log.outbound_failed(to, &err);
        tracing::debug!(component = "cluster", peer = %to, %err, "packet connection failed");
    }
}

async fn write_frames(
    mut connection: TlsStream<TcpStream>,
    frames: &mut mpsc::Receiver<Vec<u8>>,
    endpoint: &Endpoint,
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
        tokio::time::timeout(timeout, write).await??;
        endpoint.counters().packet_bytes_sent += frame.len() as u64;
    }
}

/// Opens and serves connections. The tasks of all connections share it.
#[derive(Debug)]
pub(super) struct Endpoint {
    tls: PeerTls,
    counters: Mutex<TlsCounters>,
    handshake_log: HandshakeLog,
}

impl Endpoint {
    pub(super) fn counters(&self) -> MutexGuard<'_, TlsCounters> {
        self.counters.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Like [`open_tls_stream`], and counts the result.
    pub(super) async fn open_stream(
        &self,
        to: SocketAddr,
        connection: TcpStream,
    ) -> io::Result<TlsStream<TcpStream>> {
        let opened = open_tls_stream(&self.tls, to, connection).await;
        match &opened {
            Ok(_) => self.counters().stream_connections_sent += 1,
            Err(err) => {
                self.handshake_log.outbound_failed(to, err);
                self.counters().stream_write_errors += 1;
            }
        }
        opened
    }

    /// Serves an inbound connection.
    pub(super) async fn serve(
        &self,
        shared: &Shared,
        from: SocketAddr,
        connection: TcpStream,
    ) -> Result<(), String> {
        let outcome = self.read_frames(shared, from, connection).await;
        if outcome.is_err() {
            self.counters().read_errors += 1;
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
                        self.counters().packet_bytes_received += packet.len() as u64;
                        shared.packet(sender.parse().unwrap_or(from), packet);
                    }
                    Frame::Stream => {
                        self.counters().stream_connections_received += 1;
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
