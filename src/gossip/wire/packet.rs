//! The layers of a datagram, from the outside in: label, CRC, compression, compound, message.

use super::message::{Message, kind};
use super::msgpack::{Reader, Writer};
use super::{WireError, lzw};

/// Size limit of a sent packet before compression, without label and CRC (Alertmanager's
/// `UDPBufferSize`).
pub const PACKET_SIZE: usize = 1400;
/// Size limit of a received packet, before and after decompression.
pub const MAX_PACKET: usize = 65_536;
/// Further messages in a packet are ignored.
const MAX_MESSAGES: usize = 2048;
/// Limit on nested compound and compressed messages. memberlist writes two levels.
const MAX_NESTING: usize = 4;
/// Debian's Alertmanager 0.25 miscounts compounds of 128 or more parts.
const MAX_PARTS: usize = 127;
/// Bytes that a compound adds per message.
pub const PART_OVERHEAD: usize = 2;
/// Bytes of a compound's header.
pub const COMPOUND_OVERHEAD: usize = 2;

/// A decoded packet.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DecodedPacket {
    /// The valid messages, in order.
    pub messages: Vec<Message>,
    /// An error for each invalid message.
    pub errors: Vec<WireError>,
}

/// The bytes a label adds to a packet or stream.
#[must_use]
pub fn label_overhead(label: &str) -> usize {
    if label.is_empty() { 0 } else { 2 + label.len() }
}

/// The prefix of a packet or of a stream request. Empty if the label is empty.
#[must_use]
pub fn label_header(label: &str) -> Vec<u8> {
    if label.is_empty() {
        return Vec::new();
    }
    let mut header = vec![kind::HAS_LABEL, u8::try_from(label.len()).unwrap_or(u8::MAX)];
    header.extend_from_slice(label.as_bytes());
    header
}

/// Checks that `bytes` has the label `label`, and returns the rest.
pub(super) fn strip_label<'a>(bytes: &'a [u8], label: &str) -> Result<&'a [u8], WireError> {
    let (found, rest) = match bytes {
        [kind::HAS_LABEL, len, rest @ ..] => {
            let len = usize::from(*len);
            let (found, after) =
                rest.split_at_checked(len).ok_or(WireError::Truncated { needed: 2 + len })?;
            if found.is_empty() {
                return Err(WireError::Empty);
            }
            (found, after)
        }
        [kind::HAS_LABEL] => return Err(WireError::Truncated { needed: 2 }),
        _ => (&bytes[..0], bytes),
    };
    if found != label.as_bytes() {
        return Err(WireError::Label { found: String::from_utf8_lossy(found).into_owned() });
    }
    Ok(rest)
}

/// Decodes a datagram of the cluster `label`. A wrong label or CRC fails the whole packet. An
/// invalid message affects only itself.
pub fn decode_packet(bytes: &[u8], label: &str) -> Result<DecodedPacket, WireError> {
    let mut bytes = strip_label(bytes, label)?;
    if let [kind::HAS_CRC, a, b, c, d, rest @ ..] = bytes {
        let (expected, found) = (u32::from_be_bytes([*a, *b, *c, *d]), crc(rest));
        if expected != found {
            return Err(WireError::Crc { expected, found });
        }
        bytes = rest;
    }
    let mut opened = DecodedPacket::default();
    let mut budget = 4 * MAX_PACKET;
    unwrap(bytes, MAX_NESTING, &mut budget, &mut opened);
    Ok(opened)
}

fn unwrap(bytes: &[u8], nesting: usize, budget: &mut usize, opened: &mut DecodedPacket) {
    if opened.messages.len() + opened.errors.len() >= MAX_MESSAGES {
        return;
    }
    let inner = match (bytes.first(), nesting.checked_sub(1)) {
        (Some(&(kind::COMPOUND | kind::COMPRESS)), None) => Err(WireError::Depth),
        (Some(&kind::COMPOUND), Some(nesting)) => parts(bytes, opened).map(|parts| {
            for part in parts {
                unwrap(part, nesting, budget, opened);
            }
        }),
        (Some(&kind::COMPRESS), Some(nesting)) => {
            decompress(bytes, MAX_PACKET.min(*budget)).map(|plain| {
                *budget -= plain.len();
                unwrap(&plain, nesting, budget, opened);
            })
        }
        _ => Message::decode(bytes).map(|message| opened.messages.push(message)),
    };
    if let Err(err) = inner {
        opened.errors.push(err);
    }
}

/// Splits a compound into its messages. If it is truncated, returns the complete ones and records
/// the error in `opened`.
fn parts<'a>(bytes: &'a [u8], opened: &mut DecodedPacket) -> Result<Vec<&'a [u8]>, WireError> {
    let count = usize::from(*bytes.get(1).ok_or(WireError::Truncated { needed: 2 })?);
    let start = COMPOUND_OVERHEAD + PART_OVERHEAD * count;
    let lengths =
        bytes.get(COMPOUND_OVERHEAD..start).ok_or(WireError::Truncated { needed: start })?;
    let mut parts = Vec::with_capacity(count);
    let mut position = start;
    for length in lengths.as_chunks::<PART_OVERHEAD>().0 {
        let end = position + usize::from(u16::from_be_bytes(*length));
        let Some(part) = bytes.get(position..end) else {
            opened.errors.push(WireError::Truncated { needed: end });
            break;
        };
        parts.push(part);
        position = end;
    }
    Ok(parts)
}

/// Decompresses a message. `bytes` starts with the type byte.
pub(super) fn decompress(bytes: &[u8], limit: usize) -> Result<Vec<u8>, WireError> {
    let mut algorithm = 0;
    let mut compressed = None;
    Reader::new(bytes, 1).map(|key, value| {
        match key {
            b"Algo" => algorithm = value.uint("Algo", u8::MAX.into())? as u8,
            b"Buf" => compressed = value.bytes("Buf", limit)?,
            _ => return Ok(false),
        }
        Ok(true)
    })?;
    if algorithm != 0 {
        return Err(WireError::Algorithm(algorithm));
    }
    lzw::decompress(&compressed.unwrap_or_default(), limit)
}

/// Wraps `plain` in a compressed message.
#[must_use]
pub(super) fn compressed(plain: &[u8]) -> Vec<u8> {
    let data = lzw::compress(plain);
    let mut bytes = Vec::with_capacity(data.len() + 20);
    bytes.push(kind::COMPRESS);
    let mut writer = Writer::new(&mut bytes);
    writer.map(2);
    writer.key(b"Algo").uint(0);
    writer.key(b"Buf").raw(&data);
    bytes
}

fn crc(bytes: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(bytes);
    crc.sum()
}

/// Packs encoded messages into packets, one per [`MAX_PARTS`] messages. Each packet is compressed
/// if that makes it shorter.
#[must_use]
pub fn encode_packets(messages: &[Vec<u8>], with_crc: bool, label: &str) -> Vec<Vec<u8>> {
    messages.chunks(MAX_PARTS).map(|messages| seal_one(messages, with_crc, label)).collect()
}

fn seal_one(messages: &[Vec<u8>], with_crc: bool, label: &str) -> Vec<u8> {
    let mut packet = match messages {
        [message] => message.clone(),
        messages => compound(messages),
    };
    let shorter = compressed(&packet);
    if shorter.len() < packet.len() {
        packet = shorter;
    }
    let mut sealed = label_header(label);
    if with_crc {
        sealed.push(kind::HAS_CRC);
        sealed.extend_from_slice(&crc(&packet).to_be_bytes());
    }
    sealed.extend_from_slice(&packet);
    sealed
}

fn compound(messages: &[Vec<u8>]) -> Vec<u8> {
    let mut packet = vec![kind::COMPOUND, messages.len() as u8];
    for message in messages {
        packet.extend_from_slice(&u16::try_from(message.len()).unwrap_or(u16::MAX).to_be_bytes());
    }
    for message in messages {
        packet.extend_from_slice(message);
    }
    packet
}
