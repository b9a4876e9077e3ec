//! Streams: one message per connection and direction, without a length prefix.
//!
//! Only the request has a label header. Alertmanager compresses every stream message, and also
//! accepts uncompressed ones.

use bytes::Bytes;

use super::message::{Ack, Alive, Ping, kind};
use super::msgpack::{Reader, Writer};
use super::{WireError, packet};

/// Size limit of a stream message, before and after decompression.
pub const MAX_STREAM: usize = 40 << 20;
/// Size limit until [`StreamDecoder::raise_limit`] is called.
pub const SMALL_STREAM: usize = 64 << 10;
/// Limit on nodes in a push/pull.
const MAX_NODES: u64 = 65_536;
/// Size limit of an error message.
const MAX_ERROR: usize = 4096;

/// A node in a push/pull.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeState {
    pub alive: Alive,
    /// 0 alive, 1 suspect, 2 dead, 3 left. Receivers ignore other values.
    pub state: u8,
}

/// A full state sync.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PushPull {
    /// True for a join, false for the periodic sync.
    pub join: bool,
    /// Every node the sender knows.
    pub nodes: Vec<NodeState>,
    /// Alertmanager's `FullState`. Empty if the sender shares nothing.
    pub user_state: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StreamMessage {
    /// The TCP fallback for a failed UDP probe.
    Ping(Ping),
    Ack(Ack),
    PushPull(PushPull),
    /// Alertmanager's payload: one `Part`.
    User(Bytes),
    /// The peer could not decode our request.
    Error(String),
}

impl StreamMessage {
    /// Encodes the message without compression or label.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self {
            Self::Ping(ping) => {
                bytes.push(kind::PING);
                ping.write(&mut Writer::new(&mut bytes));
            }
            Self::Ack(ack) => {
                bytes.push(kind::ACK);
                ack.write(&mut Writer::new(&mut bytes));
            }
            Self::PushPull(exchange) => exchange.write(&mut bytes),
            Self::User(payload) => {
                bytes.push(kind::USER);
                let mut writer = Writer::new(&mut bytes);
                writer.map(1);
                writer.key(b"UserMsgLen").uint(u32::try_from(payload.len()).unwrap_or(u32::MAX));
                bytes.extend_from_slice(payload);
            }
            Self::Error(text) => {
                bytes.push(kind::ERR);
                let mut writer = Writer::new(&mut bytes);
                writer.map(1);
                writer.key(b"Error").raw(text.as_bytes());
            }
        }
        bytes
    }

    /// Encodes and compresses the message. Like Alertmanager, it compresses even if that is longer.
    #[must_use]
    pub fn encode_compressed(&self) -> Vec<u8> {
        packet::compressed(&self.encode())
    }
}

impl PushPull {
    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.reserve(64 + self.nodes.len() * 128 + self.user_state.len());
        bytes.push(kind::PUSH_PULL);
        let mut writer = Writer::new(bytes);
        writer.map(3);
        writer.key(b"Join").bool(self.join);
        writer.key(b"Nodes").uint(u32::try_from(self.nodes.len()).unwrap_or(u32::MAX));
        writer.key(b"UserStateLen").uint(u32::try_from(self.user_state.len()).unwrap_or(u32::MAX));
        for node in &self.nodes {
            node.alive.write(&mut writer, Some(node.state));
        }
        bytes.extend_from_slice(&self.user_state);
    }
}

/// Decodes one message incrementally, without waiting for the connection to close.
#[derive(Debug)]
pub struct StreamDecoder {
    /// The expected label. `None` once it has been read, and for a response.
    label: Option<String>,
    buffer: Vec<u8>,
    /// Decoding is not retried until the buffer has this many bytes.
    wanted: usize,
    limit: usize,
    body: Body,
}

impl StreamDecoder {
    /// A decoder for an inbound request, which must start with `label`.
    #[must_use]
    pub fn request(label: &str) -> Self {
        Self::new(Some(label.to_owned()))
    }

    /// A decoder for the response on an outbound connection.
    #[must_use]
    pub fn reply() -> Self {
        Self::new(None)
    }

    fn new(label: Option<String>) -> Self {
        Self { label, buffer: Vec::new(), wanted: 1, limit: SMALL_STREAM, body: Body::default() }
    }

    /// Raises the size limit from [`SMALL_STREAM`] to [`MAX_STREAM`]. After a [`WireError::Limit`],
    /// the caller can reserve memory, call this, and resume with an empty [`Self::push`].
    pub fn raise_limit(&mut self) {
        self.limit = MAX_STREAM;
    }

    /// Whether the limit can still be raised.
    #[must_use]
    pub fn is_small(&self) -> bool {
        self.limit < MAX_STREAM
    }

    /// Whether pushing `more` bytes triggers a decoding attempt, which is expensive for a large
    /// message.
    #[must_use]
    pub fn is_due(&self, more: usize) -> bool {
        self.buffer.len() + more >= self.wanted
    }

    /// Appends bytes read from the connection. Returns the message once it is complete.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Option<StreamMessage>, WireError> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() < self.wanted {
            return Ok(None);
        }
        match self.read() {
            Ok(message) => Ok(Some(message)),
            Err(WireError::Truncated { needed }) => {
                WireError::check_size("message on a stream", needed, self.limit)?;
                self.wanted = needed.max(self.buffer.len() + 1);
                Ok(None)
            }
            Err(err) => Err(err),
        }
    }

    fn read(&mut self) -> Result<StreamMessage, WireError> {
        if let Some(label) = &self.label {
            if self.buffer.is_empty() {
                return Err(WireError::Truncated { needed: 1 });
            }
            let rest = packet::strip_label(&self.buffer, label)?.len();
            self.buffer.drain(..self.buffer.len() - rest);
            self.label = None;
        }
        match self.buffer.first() {
            None => Err(WireError::Truncated { needed: 1 }),
            Some(&kind::ENCRYPT) => Err(WireError::Encrypted),
            Some(&kind::COMPRESS) => {
                let plain = packet::decompress(&self.buffer, self.limit)?;
                if plain.is_empty() {
                    return Err(WireError::Empty);
                }
                Body::default().read(&plain, self.limit)
            }
            Some(_) => self.body.read(&self.buffer, self.limit),
        }
    }
}

/// Decoding progress, kept so that each node of a push/pull is decoded only once.
#[derive(Debug, Default)]
struct Body {
    header: Option<Header>,
    nodes: Vec<NodeState>,
    position: usize,
}

#[derive(Debug, Clone, Copy)]
struct Header {
    join: bool,
    nodes: u64,
    user_state: usize,
}

impl Body {
    fn read(&mut self, bytes: &[u8], limit: usize) -> Result<StreamMessage, WireError> {
        let mut reader = Reader::new(bytes, 1);
        match *bytes.first().ok_or(WireError::Empty)? {
            kind::PING => Ping::read(&mut reader).map(StreamMessage::Ping),
            kind::ACK => Ack::read(&mut reader).map(StreamMessage::Ack),
            kind::PUSH_PULL => self.read_push_pull(bytes, limit),
            kind::USER => {
                let len = length(&mut reader, b"UserMsgLen", limit)?;
                reader.take(len).map(|payload| StreamMessage::User(Bytes::copy_from_slice(payload)))
            }
            kind::ERR => {
                let mut text = Vec::new();
                reader.map(|key, value| {
                    if key != b"Error" {
                        return Ok(false);
                    }
                    text = value.bytes("Error", MAX_ERROR)?.unwrap_or_default();
                    Ok(true)
                })?;
                Ok(StreamMessage::Error(String::from_utf8_lossy(&text).into_owned()))
            }
            kind => Err(WireError::Type(kind)),
        }
    }

    fn read_push_pull(&mut self, bytes: &[u8], limit: usize) -> Result<StreamMessage, WireError> {
        let header = match self.header {
            Some(header) => header,
            None => {
                let mut reader = Reader::new(bytes, 1);
                let header = Header::read(&mut reader, limit)?;
                self.position = reader.position();
                *self.header.insert(header)
            }
        };
        while (self.nodes.len() as u64) < header.nodes {
            let mut reader = Reader::new(bytes, self.position);
            let (alive, state) = Alive::read(&mut reader, b"Name")?;
            self.nodes.push(NodeState { alive, state: u8::try_from(state).unwrap_or(u8::MAX) });
            self.position = reader.position();
        }
        let user_state = Reader::new(bytes, self.position).take(header.user_state)?;
        Ok(StreamMessage::PushPull(PushPull {
            join: header.join,
            nodes: std::mem::take(&mut self.nodes),
            user_state: Bytes::copy_from_slice(user_state),
        }))
    }
}

impl Header {
    fn read(reader: &mut Reader<'_>, limit: usize) -> Result<Self, WireError> {
        let mut header = Self { join: false, nodes: 0, user_state: 0 };
        reader.map(|key, value| {
            match key {
                b"Join" => header.join = value.bool()?,
                b"Nodes" => header.nodes = value.uint("Nodes", MAX_NODES)?,
                b"UserStateLen" => {
                    header.user_state = value.uint("UserStateLen", limit as u64)? as usize
                }
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(header)
    }
}

fn length(reader: &mut Reader<'_>, field: &[u8], limit: usize) -> Result<usize, WireError> {
    let mut len = 0;
    reader.map(|key, value| {
        if key != field {
            return Ok(false);
        }
        len = value.uint("UserMsgLen", limit as u64)? as usize;
        Ok(true)
    })?;
    Ok(len)
}
