//! Frames of the TLS transport: a little-endian u32 length and a protobuf `MemberlistMessage`.
//!
//! A connection carries either one STREAM frame followed by an ordinary stream, or PACKET frames
//! that each hold one datagram. Alertmanager discards whatever follows a frame in the same TLS
//! record, so writers give each frame its own record. This reader does not depend on that.

use prost::Message as _;

use super::WireError;
use super::packet::MAX_PACKET;
use crate::model::clusterpb::{MemberlistMessage, MessageKind};

const VERSION: &str = "v0.1.0";
const LENGTH_BYTES: usize = 4;
/// Leaves space for the sender's address and the protobuf overhead.
const MAX_FRAME: usize = MAX_PACKET + 1024;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// The rest of the connection is a stream.
    Stream,
    Packet {
        /// The sender's listener, as `ip:port`; may be empty.
        from: String,
        /// The datagram.
        packet: Vec<u8>,
    },
}

impl Frame {
    /// Encodes the frame with its length prefix.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let message = match self {
            Self::Stream => MemberlistMessage {
                version: VERSION.into(),
                kind: MessageKind::Stream.into(),
                ..Default::default()
            },
            Self::Packet { from, packet } => MemberlistMessage {
                version: VERSION.into(),
                kind: MessageKind::Packet.into(),
                from_addr: from.clone(),
                msg: packet.clone().into(),
            },
        };
        let body = message.encode_to_vec();
        let mut bytes = u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes().to_vec();
        bytes.extend_from_slice(&body);
        bytes
    }
}

/// An incremental frame decoder.
#[derive(Debug, Default)]
pub struct FrameDecoder {
    buffer: Vec<u8>,
}

impl FrameDecoder {
    /// Appends bytes read from the connection.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// Returns the next complete frame. After an error, the connection must be closed.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, WireError> {
        let Some((length, body)) = self.buffer.split_first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_le_bytes(*length) as usize;
        WireError::check_size("TLS transport frame", length, MAX_FRAME)?;
        let Some(body) = body.get(..length) else { return Ok(None) };
        let message = MemberlistMessage::decode(body).or(Err(WireError::Frame))?;
        self.buffer.drain(..LENGTH_BYTES + length);
        if message.version != VERSION {
            return Err(WireError::FrameVersion(message.version.chars().take(32).collect()));
        }
        match MessageKind::try_from(message.kind) {
            Ok(MessageKind::Stream) => Ok(Some(Frame::Stream)),
            Ok(MessageKind::Packet) => {
                Ok(Some(Frame::Packet { from: message.from_addr, packet: message.msg.to_vec() }))
            }
            Err(_) => Err(WireError::Frame),
        }
    }

    /// Returns the unread bytes. After a STREAM frame, they are the start of the stream.
    #[must_use]
    pub fn into_rest(self) -> Vec<u8> {
        self.buffer
    }
}
