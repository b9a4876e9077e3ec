//! memberlist's messages, with their fields in wire order.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;

use super::WireError;
use super::msgpack::{Reader, Writer};

/// The type byte that starts every message and envelope.
pub mod kind {
    pub const PING: u8 = 0;
    pub const INDIRECT_PING: u8 = 1;
    pub const ACK: u8 = 2;
    pub const SUSPECT: u8 = 3;
    pub const ALIVE: u8 = 4;
    pub const DEAD: u8 = 5;
    pub const PUSH_PULL: u8 = 6;
    pub const COMPOUND: u8 = 7;
    pub const USER: u8 = 8;
    pub const COMPRESS: u8 = 9;
    pub const ENCRYPT: u8 = 10;
    pub const NACK: u8 = 11;
    pub const HAS_CRC: u8 = 12;
    pub const ERR: u8 = 13;
    pub const HAS_LABEL: u8 = 244;
}

/// Limit on a node's name, in bytes.
pub const MAX_NAME: usize = 512;
/// Limit on a node's metadata, in bytes (memberlist's `MetaMaxSize`).
pub const MAX_META: usize = 512;
const MAX_VERSIONS: usize = 32;
const MAX_ADDRESS: usize = 16;
const MAX_PAYLOAD: usize = 4096;
const MAX_U32: u64 = u32::MAX as u64;
const MAX_U16: u64 = u16::MAX as u64;

/// A node's protocol versions: `[PMin, PMax, PCur, DMin, DMax, DCur]`. Extra bytes are ignored.
pub type Versions = Vec<u8>;

/// The versions that Alertmanager announces. Sending fewer than six bytes crashes Go peers.
pub const VERSIONS: [u8; 6] = [1, 5, 2, 0, 0, 0];

/// A liveness probe.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ping {
    /// The intended recipient. Any other node ignores the ping.
    pub node: String,
    /// Echoed in the ack.
    pub seq: u32,
    /// The IP to send the ack to. Empty means the packet's source.
    pub source_addr: Vec<u8>,
    /// The port to send the ack to. 0 means the packet's source.
    pub source_port: u16,
    pub source_node: String,
}

/// Asks a node to ping a third one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IndirectPing {
    /// Requests a nack if the target does not respond.
    pub nack: bool,
    /// The name of the target.
    pub node: String,
    pub port: u16,
    /// Echoed in the ack or nack.
    pub seq: u32,
    /// As in [`Ping`].
    pub source_addr: Vec<u8>,
    /// As in [`Ping`].
    pub source_port: u16,
    pub source_node: String,
    /// The target's IP.
    pub target: Vec<u8>,
}

/// The response to a [`Ping`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ack {
    /// Empty over UDP, nil over TCP.
    pub payload: Option<Vec<u8>>,
    /// The ping's sequence number.
    pub seq: u32,
}

/// The body of a suspect or dead message about `node`. A dead message with `from` equal to `node`
/// is a graceful leave.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Accusation {
    pub from: String,
    /// The incarnation of `node` that the claim refers to.
    pub incarnation: u32,
    pub node: String,
}

/// Announces that a node is alive, and its address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Alive {
    /// 4 bytes for IPv4, 16 for IPv6.
    pub addr: Vec<u8>,
    /// Starts at 1, and increases each time the node refutes a claim about itself.
    pub incarnation: u32,
    /// Empty in Alertmanager. Nil and empty are equivalent.
    pub meta: Option<Vec<u8>>,
    pub node: String,
    /// 0 means the same port as the receiver's.
    pub port: u16,
    pub versions: Versions,
}

/// One message of a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    Ping(Ping),
    IndirectPing(IndirectPing),
    Ack(Ack),
    /// The sequence number of an indirect ping whose target did not respond.
    Nack(u32),
    Suspect(Accusation),
    Alive(Alive),
    Dead(Accusation),
    /// Alertmanager's payload: one `Part`.
    User(Bytes),
}

/// Converts IP bytes and a port, or returns `None` for an invalid length. An IPv4-mapped address
/// becomes IPv4.
#[must_use]
pub fn socket_addr(addr: &[u8], port: u16) -> Option<SocketAddr> {
    let ip = match addr.len() {
        4 => IpAddr::from(<[u8; 4]>::try_from(addr).ok()?),
        16 => IpAddr::from(<[u8; 16]>::try_from(addr).ok()?).to_canonical(),
        _ => return None,
    };
    Some(SocketAddr::new(ip, port))
}

/// Encodes an IP. An IPv4-mapped address becomes four bytes.
#[must_use]
pub fn addr_bytes(ip: IpAddr) -> Vec<u8> {
    match ip.to_canonical() {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    }
}

fn name(reader: &mut Reader<'_>) -> Result<String, WireError> {
    let name = reader.string()?;
    WireError::check_size("name", name.len(), MAX_NAME)?;
    Ok(name)
}

fn addr(reader: &mut Reader<'_>, what: &'static str) -> Result<Vec<u8>, WireError> {
    Ok(reader.bytes(what, MAX_ADDRESS)?.unwrap_or_default())
}

fn port(reader: &mut Reader<'_>) -> Result<u16, WireError> {
    Ok(reader.uint("port", MAX_U16)? as u16)
}

fn number(reader: &mut Reader<'_>, what: &'static str) -> Result<u32, WireError> {
    Ok(reader.uint(what, MAX_U32)? as u32)
}

/// The optional reply-to fields of a ping. Unset ones are omitted.
struct Source<'a> {
    addr: &'a [u8],
    node: &'a str,
    port: u16,
}

impl Source<'_> {
    fn fields(&self) -> u8 {
        u8::from(!self.addr.is_empty()) + u8::from(!self.node.is_empty()) + u8::from(self.port != 0)
    }

    fn write(&self, writer: &mut Writer<'_>) {
        if !self.addr.is_empty() {
            writer.key(b"SourceAddr").raw(self.addr);
        }
        if !self.node.is_empty() {
            writer.key(b"SourceNode").raw(self.node.as_bytes());
        }
        if self.port != 0 {
            writer.key(b"SourcePort").uint(self.port.into());
        }
    }
}

impl Ping {
    pub(super) fn write(&self, writer: &mut Writer<'_>) {
        let source =
            Source { addr: &self.source_addr, node: &self.source_node, port: self.source_port };
        writer.map(2 + source.fields());
        writer.key(b"Node").raw(self.node.as_bytes());
        writer.key(b"SeqNo").uint(self.seq);
        source.write(writer);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut ping = Self::default();
        reader.map(|key, value| {
            match key {
                b"Node" => ping.node = name(value)?,
                b"SeqNo" => ping.seq = number(value, "SeqNo")?,
                b"SourceAddr" => ping.source_addr = addr(value, "SourceAddr")?,
                b"SourceNode" => ping.source_node = name(value)?,
                b"SourcePort" => ping.source_port = port(value)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(ping)
    }
}

impl IndirectPing {
    fn write(&self, writer: &mut Writer<'_>) {
        let source =
            Source { addr: &self.source_addr, node: &self.source_node, port: self.source_port };
        writer.map(5 + source.fields());
        writer.key(b"Nack").bool(self.nack);
        writer.key(b"Node").raw(self.node.as_bytes());
        writer.key(b"Port").uint(self.port.into());
        writer.key(b"SeqNo").uint(self.seq);
        source.write(writer);
        writer.key(b"Target").raw(&self.target);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut ping = Self::default();
        reader.map(|key, value| {
            match key {
                b"Nack" => ping.nack = value.bool()?,
                b"Node" => ping.node = name(value)?,
                b"Port" => ping.port = port(value)?,
                b"SeqNo" => ping.seq = number(value, "SeqNo")?,
                b"SourceAddr" => ping.source_addr = addr(value, "SourceAddr")?,
                b"SourceNode" => ping.source_node = name(value)?,
                b"SourcePort" => ping.source_port = port(value)?,
                b"Target" => ping.target = addr(value, "Target")?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(ping)
    }
}

impl Ack {
    pub(super) fn write(&self, writer: &mut Writer<'_>) {
        writer.map(2);
        writer.key(b"Payload").optional(self.payload.as_deref());
        writer.key(b"SeqNo").uint(self.seq);
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut ack = Self::default();
        reader.map(|key, value| {
            match key {
                b"Payload" => ack.payload = value.bytes("Payload", MAX_PAYLOAD)?,
                b"SeqNo" => ack.seq = number(value, "SeqNo")?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(ack)
    }
}

impl Accusation {
    fn write(&self, writer: &mut Writer<'_>) {
        writer.map(3);
        writer.key(b"From").raw(self.from.as_bytes());
        writer.key(b"Incarnation").uint(self.incarnation);
        writer.key(b"Node").raw(self.node.as_bytes());
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        let mut accusation = Self::default();
        reader.map(|key, value| {
            match key {
                b"From" => accusation.from = name(value)?,
                b"Incarnation" => accusation.incarnation = number(value, "Incarnation")?,
                b"Node" => accusation.node = name(value)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok(accusation)
    }
}

impl Alive {
    /// With `state`, writes a push/pull node, which has the key `Name` instead of `Node`.
    pub(super) fn write(&self, writer: &mut Writer<'_>, state: Option<u8>) {
        writer.map(6 + u8::from(state.is_some()));
        writer.key(b"Addr").raw(&self.addr);
        writer.key(b"Incarnation").uint(self.incarnation);
        writer.key(b"Meta").optional(self.meta.as_deref());
        writer.key(if state.is_some() { b"Name" } else { b"Node" }).raw(self.node.as_bytes());
        writer.key(b"Port").uint(self.port.into());
        if let Some(state) = state {
            writer.key(b"State").uint(state.into());
        }
        writer.key(b"Vsn").raw(&self.versions);
    }

    /// Also returns the state, which is 0 for an alive message.
    pub(super) fn read(reader: &mut Reader<'_>, node_key: &[u8]) -> Result<(Self, u64), WireError> {
        let mut alive = Self::default();
        let mut state = 0;
        reader.map(|key, value| {
            match key {
                b"Addr" => alive.addr = addr(value, "Addr")?,
                b"Incarnation" => alive.incarnation = number(value, "Incarnation")?,
                b"Meta" => alive.meta = value.bytes("Meta", MAX_META)?,
                b"Port" => alive.port = port(value)?,
                b"State" => state = value.uint("State", u64::MAX)?,
                b"Vsn" => alive.versions = value.bytes("Vsn", MAX_VERSIONS)?.unwrap_or_default(),
                key if key == node_key => alive.node = name(value)?,
                _ => return Ok(false),
            }
            Ok(true)
        })?;
        Ok((alive, state))
    }
}

impl Message {
    /// Encodes the message with its type byte.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128);
        bytes.push(match self {
            Self::Ping(_) => kind::PING,
            Self::IndirectPing(_) => kind::INDIRECT_PING,
            Self::Ack(_) => kind::ACK,
            Self::Nack(_) => kind::NACK,
            Self::Suspect(_) => kind::SUSPECT,
            Self::Alive(_) => kind::ALIVE,
            Self::Dead(_) => kind::DEAD,
            Self::User(_) => kind::USER,
        });

        let mut writer = Writer::new(&mut bytes);
        match self {
            Self::Ping(ping) => ping.write(&mut writer),
            Self::IndirectPing(ping) => ping.write(&mut writer),
            Self::Ack(ack) => ack.write(&mut writer),
            Self::Nack(seq) => {
                writer.map(1);
                writer.key(b"SeqNo").uint(*seq);
            }
            Self::Suspect(accusation) | Self::Dead(accusation) => accusation.write(&mut writer),
            Self::Alive(alive) => alive.write(&mut writer, None),
            Self::User(payload) => bytes.extend_from_slice(payload),
        }
        bytes
    }

    /// Decodes a single message without any envelope.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let kind = *bytes.first().ok_or(WireError::Empty)?;
        let mut reader = Reader::new(bytes, 1);
        Ok(match kind {
            kind::PING => Self::Ping(Ping::read(&mut reader)?),
            kind::INDIRECT_PING => Self::IndirectPing(IndirectPing::read(&mut reader)?),
            kind::ACK => Self::Ack(Ack::read(&mut reader)?),
            kind::NACK => Self::Nack(Ack::read(&mut reader)?.seq),
            kind::SUSPECT => Self::Suspect(Accusation::read(&mut reader)?),
            kind::ALIVE => Self::Alive(Alive::read(&mut reader, b"Node")?.0),
            kind::DEAD => Self::Dead(Accusation::read(&mut reader)?),
            kind::USER => Self::User(Bytes::copy_from_slice(&bytes[1..])),
            kind => return Err(WireError::Type(kind)),
        })
    }
}
