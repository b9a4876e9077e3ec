//! memberlist's wire format, as used by Alertmanager 0.25 to 0.34. No I/O.
//!
//! Every decoder limits its input: datagrams to 64 KiB (also after decompression), streams to 40
//! MiB, and names, counts and nesting depth to their constants.

mod error;
mod frame;
pub mod lzw;
mod message;
pub mod msgpack;
mod packet;
mod stream;
#[cfg(test)]
mod tests;

pub use error::WireError;
pub use frame::{Frame, FrameDecoder};
#[cfg(test)]
pub use message::kind;
pub use message::{
    Accusation, Ack, Alive, IndirectPing, MAX_NAME, Message, Ping, VERSIONS, addr_bytes,
    socket_addr,
};
pub use packet::{
    COMPOUND_OVERHEAD, MAX_PACKET, PACKET_SIZE, PART_OVERHEAD, decode_packet, encode_packets,
    label_header, label_overhead,
};
pub use stream::{MAX_STREAM, NodeState, PushPull, SMALL_STREAM, StreamDecoder, StreamMessage};
