//! Cluster sockets: UDP and TCP on one port, or TLS in place of both.
//!
//! Memory is bounded by [`MAX_CONNECTIONS`], [`MAX_LARGE_MESSAGES`] and [`INBOUND_CAPACITY`]. One
//! deadline covers the whole exchange on a connection.

mod handshake_log;
mod stream;
mod tls;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;

use super::GossipError;
use super::wire::{MAX_PACKET, StreamMessage};
use crate::net::PeerTls;
pub(super) use stream::{ReadError, exchange};
pub use tls::TlsCounters;
pub(super) use tls::open_tls_stream;

/// Limit on concurrent inbound connections. Others wait in the listen backlog.
const MAX_CONNECTIONS: usize = 128;
/// Limit on messages over 64 KiB being processed at once. Others wait until their deadline.
const MAX_LARGE_MESSAGES: usize = 4;
/// Packets and messages buffered for the node. Further packets are dropped and counted.
const INBOUND_CAPACITY: usize = 1024;
const BIND_ATTEMPTS: usize = 16;
/// Delay after a failed accept, so that running out of file descriptors causes no busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) enum Inbound {
    Packet {
        from: SocketAddr,
        packet: Vec<u8>,
    },
    Stream {
        from: SocketAddr,
        message: StreamMessage,
        response: oneshot::Sender<Option<StreamMessage>>,
    },
}

/// State shared by inbound and outbound connections.
#[derive(Debug)]
struct Shared {
    label: String,
    timeout: Duration,
    large: Semaphore,
    inbound: mpsc::Sender<Inbound>,
    dropped: AtomicU64,
}

#[derive(Debug)]
enum Kind {
    Plain(Arc<UdpSocket>),
    Tls(tls::Tls),
}

impl Kind {
    fn tls(&self) -> Option<Arc<tls::Endpoint>> {
        match self {
            Self::Plain(_) => None,
            Self::Tls(tls) => Some(Arc::clone(&tls.endpoint)),
        }
    }
}

/// The open sockets. Dropping it closes them.
#[derive(Debug)]
pub(super) struct Transport {
    shared: Arc<Shared>,
    kind: Kind,
    listening: SocketAddr,
    _tasks: Vec<AbortOnDropHandle<()>>,
}

impl Transport {
    /// Listens on `addr`. Port 0 picks a free port.
    pub(super) async fn bind(
        addr: SocketAddr,
        label: &str,
        timeout: Duration,
        tls: Option<PeerTls>,
    ) -> Result<(Self, mpsc::Receiver<Inbound>), GossipError> {
        let listen = |source| GossipError::Listen { addr, source };
        let (inbound, arrivals) = mpsc::channel(INBOUND_CAPACITY);
        let shared = Arc::new(Shared {
            label: label.to_owned(),
            timeout,
            large: Semaphore::new(MAX_LARGE_MESSAGES),
            inbound,
            dropped: AtomicU64::new(0),
        });

        let mut tasks = Vec::new();
        let (listener, kind) = match tls {
            None => {
                let (listener, udp) = bind_both(addr).await.map_err(listen)?;
                let udp = Arc::new(udp);
                tasks.push(receive_packets(udp.clone(), shared.clone()));
                (listener, Kind::Plain(udp))
            }
            Some(tls) => {
                let listener = TcpListener::bind(addr).await.map_err(listen)?;
                (listener, Kind::Tls(tls::Tls::new(tls)))
            }
        };

        let listening = listener.local_addr().map_err(listen)?;
        tasks.push(accept(listener, shared.clone(), kind.tls()));
        Ok((Self { shared, kind, listening, _tasks: tasks }, arrivals))
    }

    pub(super) fn listening(&self) -> SocketAddr {
        self.listening
    }

    /// Sets the sender address that packets carry over TLS.
    pub(super) fn set_advertised(&mut self, addr: SocketAddr) {
        if let Kind::Tls(tls) = &mut self.kind {
            tls.set_advertised(addr);
        }
    }

    /// Sends a packet, or drops it if sending would block.
    pub(super) fn send_packet(&mut self, to: SocketAddr, packet: Vec<u8>) {
        match &mut self.kind {
            Kind::Plain(udp) => {
                if let Err(err) = udp.try_send_to(&packet, to) {
                    tracing::debug!(component = "cluster", peer = %to, %err, "packet not sent");
                }
            }
            Kind::Tls(tls) => tls.send_packet(to, packet, self.shared.timeout),
        }
    }

    /// Sends `request` to the node at `to`, and reads the response if `reply` is set.
    pub(super) fn dial(
        &self,
        to: SocketAddr,
        request: StreamMessage,
        reply: bool,
        timeout: Duration,
    ) -> impl Future<Output = Result<Option<StreamMessage>, String>> + Send + use<> {
        let shared = self.shared.clone();
        let tls = self.kind.tls();
        async move {
            let exchange = async {
                let connection = TcpStream::connect(to).await.map_err(|err| err.to_string())?;
                match tls {
                    None => stream::send_request(connection, &shared, request, reply).await,
                    Some(tls) => {
                        let connection =
                            tls.open_stream(to, connection).await.map_err(|err| err.to_string())?;
                        stream::send_request(connection, &shared, request, reply).await
                    }
                }
            };

            match tokio::time::timeout(timeout, exchange).await {
                Ok(outcome) => outcome,
                Err(_) => Err(format!("no response within {timeout:?}")),
            }
        }
    }

    /// The number of packets dropped because the inbound queue was full.
    pub(super) fn dropped(&self) -> u64 {
        self.shared.dropped.load(Ordering::Relaxed)
    }

    /// `None` without TLS.
    pub(super) fn tls_counters(&self) -> Option<TlsCounters> {
        self.kind.tls().map(|tls| tls.counters().clone())
    }
}

impl Shared {
    fn packet(&self, from: SocketAddr, packet: Vec<u8>) {
        if self.inbound.try_send(Inbound::Packet { from, packet }).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Binds TCP and UDP to one port. With port 0, retries if the chosen TCP port is taken for UDP.
async fn bind_both(addr: SocketAddr) -> io::Result<(TcpListener, UdpSocket)> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        let listener = TcpListener::bind(addr).await?;
        match UdpSocket::bind(listener.local_addr()?).await {
            Ok(udp) => return Ok((listener, udp)),
            Err(err) if addr.port() != 0 || attempt == BIND_ATTEMPTS => return Err(err),
            Err(_) => {}
        }
    }
}

fn receive_packets(udp: Arc<UdpSocket>, shared: Arc<Shared>) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let mut buffer = vec![0; MAX_PACKET];
        loop {
            match udp.recv_from(&mut buffer).await {
                Ok((len, from)) => shared.packet(canonical(from), buffer[..len].to_vec()),
                // Linux reports an earlier packet's ICMP "port unreachable" here.
                Err(err) => {
                    tracing::debug!(component = "cluster", %err, "receiving a packet failed");
                    tokio::task::yield_now().await;
                }
            }
        }
    }))
}

fn accept(
    listener: TcpListener,
    shared: Arc<Shared>,
    tls: Option<Arc<tls::Endpoint>>,
) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        let slots = Arc::new(Semaphore::new(MAX_CONNECTIONS));
        let mut connections = tokio::task::JoinSet::new();
        loop {
            while connections.try_join_next().is_some() {}
            // The slot is taken first, so that excess connections wait in the listen backlog.
            let Ok(slot) = slots.clone().acquire_owned().await else { return };

            let (connection, from) = match listener.accept().await {
                Ok((connection, from)) => (connection, canonical(from)),
                Err(err) => {
                    tracing::warn!(
                        component = "cluster",
                        %err,
                        "accepting a peer's connection failed"
                    );
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                    continue;
                }
            };

            let (shared, tls) = (shared.clone(), tls.clone());
            connections.spawn(async move {
                let outcome = match tls {
                    None => serve(&shared, from, connection).await,
                    Some(tls) => tls.serve(&shared, from, connection).await,
                };
                if let Err(err) = outcome {
                    tracing::debug!(
                        component = "cluster",
                        peer = %from,
                        err,
                        "inbound connection failed"
                    );
                }
                drop(slot);
            });
        }
    }))
}

async fn serve(shared: &Shared, from: SocketAddr, connection: TcpStream) -> Result<(), String> {
    match tokio::time::timeout(shared.timeout, stream::serve_request(connection, shared, from, &[]))
        .await
    {
        Ok(outcome) => outcome,
        Err(_) => Err(format!("timed out after {:?}", shared.timeout)),
    }
}

fn canonical(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(addr.ip().to_canonical(), addr.port())
}
