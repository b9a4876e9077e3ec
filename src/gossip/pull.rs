//! Reads a peer's state without joining its cluster.
//!
//! The request is a push/pull with no nodes and no state. The peer responds with all that it has,
//! and has nothing to merge.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tokio::net::TcpStream;
use tokio::sync::Semaphore;

use super::cluster::MAX_FULL_STATE_BYTES;
use super::transport::{ReadError, exchange, open_tls_stream};
use super::wire::{MAX_STREAM, PushPull, StreamMessage, WireError};
use super::{GossipError, StateKey};
use crate::model::clusterpb::FullState;
use crate::model::statepb::MAX_ENTRY_BYTES;
use crate::net::PeerTls;

/// Limit on large responses being decoded at once.
const MAX_LARGE_RESPONSES: usize = 4;

/// Opens read-only connections to cluster ports.
#[derive(Debug)]
pub struct StateReader {
    label: String,
    tls: Option<PeerTls>,
    timeout: Duration,
    large: Semaphore,
}

/// A peer's response.
#[derive(Debug)]
pub struct PulledState {
    /// The names of the nodes that it knows, including itself.
    pub nodes: Vec<String>,
    /// An encoded `FullState`.
    state: Bytes,
}

/// Why a cluster port cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum PullError {
    #[error("{0}")]
    Unreachable(String),
    #[error("the TLS handshake failed ({0})")]
    Handshake(String),
    #[error("no state in the response ({0})")]
    NoState(String),
    #[error("the state is larger than {} MiB", .0 >> 20)]
    TooLarge(usize),
}

impl PullError {
    /// What to change.
    #[must_use]
    pub const fn fix(&self) -> &'static str {
        match self {
            Self::Unreachable(_) => {
                "allow TCP connections from tocsin to the cluster port, or correct the \
                 Alertmanager's --cluster.advertise-address"
            }
            Self::Handshake(_) => "check --cluster.tls-config",
            Self::NoState(_) => {
                "tocsin needs the Alertmanager's --cluster.label and --cluster.tls-config, and \
                 must not have either if the Alertmanager does not"
            }
            Self::TooLarge(_) => "expire silences, or lower the Alertmanager's --data.retention",
        }
    }
}

impl StateReader {
    /// `timeout` limits the connection attempt, and then the exchange.
    ///
    /// # Errors
    ///
    /// The label is too long.
    pub fn new(label: &str, tls: Option<PeerTls>, timeout: Duration) -> Result<Self, GossipError> {
        if u8::try_from(label.len()).is_err() {
            return Err(GossipError::LabelTooLong(label.len()));
        }
        let large = Semaphore::new(MAX_LARGE_RESPONSES);
        Ok(Self { label: label.to_owned(), tls, timeout, large })
    }

    /// Reads the state of the peer at `from`.
    ///
    /// # Errors
    ///
    /// The peer does not respond with its state in time, or the state is too large.
    pub async fn pull(&self, from: SocketAddr) -> Result<PulledState, PullError> {
        let timed_out = || format!("timed out after {:?}", self.timeout);
        let connection = tokio::time::timeout(self.timeout, TcpStream::connect(from))
            .await
            .map_err(|_elapsed| PullError::Unreachable(timed_out()))?
            .map_err(|error| PullError::Unreachable(error.to_string()))?;
        tokio::time::timeout(self.timeout, self.request(from, connection))
            .await
            .map_err(|_elapsed| PullError::NoState(timed_out()))?
    }

    async fn request(
        &self,
        from: SocketAddr,
        connection: TcpStream,
    ) -> Result<PulledState, PullError> {
        let request = StreamMessage::PushPull(PushPull::default());
        let response = match &self.tls {
            None => exchange(connection, &self.label, &self.large, request).await,
            Some(tls) => {
                let connection = open_tls_stream(tls, from, connection)
                    .await
                    .map_err(|error| PullError::Handshake(error.to_string()))?;
                exchange(connection, &self.label, &self.large, request).await
            }
        };

        match response {
            Ok(StreamMessage::PushPull(response)) => Ok(PulledState {
                nodes: response.nodes.into_iter().map(|node| node.alive.node).collect(),
                state: response.user_state,
            }),
            Ok(StreamMessage::Error(text)) => Err(PullError::NoState(text)),
            Ok(_) => Err(PullError::NoState("another message".to_owned())),
            Err(ReadError::Wire(WireError::Limit { limit, .. })) if limit == MAX_STREAM as u64 => {
                Err(PullError::TooLarge(MAX_STREAM))
            }
            // Timing decides how a rejection looks, and the reason must not change with each read.
            Err(ReadError::Io(error))
                if matches!(
                    error.kind(),
                    ErrorKind::ConnectionReset | ErrorKind::UnexpectedEof
                ) =>
            {
                Err(PullError::NoState(ReadError::Closed.to_string()))
            }
            Err(error) => Err(PullError::NoState(error.to_string())),
        }
    }
}

impl PulledState {
    /// Checks that a tocsin has sent its whole state. It leaves out what does not fit one message,
    /// and only a peer that joins gets the rest.
    ///
    /// # Errors
    ///
    /// The state is so large that entries may be missing.
    pub fn check_complete(&self) -> Result<(), PullError> {
        const LIMIT: usize = MAX_FULL_STATE_BYTES - MAX_ENTRY_BYTES;
        if self.state.len() < LIMIT { Ok(()) } else { Err(PullError::TooLarge(LIMIT)) }
    }

    /// The length-prefixed entries of one state; `None` if the peer did not send it.
    #[must_use]
    pub fn part(&self, key: StateKey) -> Option<Bytes> {
        let parts = FullState::decode(self.state.clone()).ok()?.parts;
        parts.into_iter().find(|part| part.key == key.as_str()).map(|part| part.data)
    }
}
