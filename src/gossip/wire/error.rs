//! Decoding errors.

/// Invalid data from a peer. The message is dropped and counted, and the rest of its packet is
/// still read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    /// The message is incomplete.
    #[error("truncated: at least {needed} bytes are needed")]
    Truncated {
        /// A lower bound on the length, counted from the start of the buffer.
        needed: usize,
    },
    /// A msgpack marker of the wrong type.
    #[error("byte {byte:#04x} does not begin {expected}")]
    Marker { byte: u8, expected: &'static str },
    /// A length, count or number exceeds its limit.
    #[error("{what} of {found} is over the limit of {limit}")]
    Limit { what: &'static str, found: u64, limit: u64 },
    /// A negative number in an unsigned field.
    #[error("negative number in field {0}")]
    Negative(&'static str),
    /// Values are nested deeper than in any memberlist message.
    #[error("values nested too deeply")]
    Depth,
    /// A name that is not UTF-8.
    #[error("a name is not UTF-8")]
    NotUtf8,
    /// A message type that is unknown, or invalid on this transport.
    #[error("message type {0} is not valid here")]
    Type(u8),
    /// A message without any bytes.
    #[error("empty message")]
    Empty,
    /// The packet's CRC-32 does not match.
    #[error("CRC {found:08x} does not match {expected:08x}")]
    Crc {
        /// From the packet header.
        expected: u32,
        /// Computed from the payload.
        found: u32,
    },
    /// A compression algorithm other than LZW.
    #[error("cannot decompress unknown algorithm {0}")]
    Algorithm(u8),
    /// Corrupt or unterminated LZW data.
    #[error("damaged LZW data: {0}")]
    Lzw(&'static str),
    /// Uses memberlist's own encryption, which Alertmanager never enables.
    #[error("remote state is encrypted and encryption is not configured")]
    Encrypted,
    /// The packet or stream has another cluster's label.
    #[error("label {found:?} is not the label of this cluster")]
    Label {
        /// Empty if it had no label.
        found: String,
    },
    /// A TLS transport frame of an unknown version.
    #[error("TLS transport frame of version {0:?}")]
    FrameVersion(String),
    /// A TLS transport frame with invalid protobuf or an unknown kind.
    #[error("damaged TLS transport frame")]
    Frame,
}

impl WireError {
    pub(super) fn check_size(what: &'static str, found: usize, limit: usize) -> Result<(), Self> {
        if found > limit {
            return Err(Self::Limit { what, found: found as u64, limit: limit as u64 });
        }
        Ok(())
    }
}
