//! The protobuf formats of Alertmanager's gossip messages and snapshot files.
//!
//! Gossiped `data`, the parts of a full state and the files `silences` and `nflog` share one
//! format: a sequence of entries, each prefixed with its length as a varint. [`entries`] splits
//! such a sequence. Entries are relayed as raw bytes, so that fields from later versions survive.

pub mod clusterpb;
mod convert;
pub mod nflogpb;
pub mod silencepb;
mod wire;

pub use convert::{
    StateError, decode_log_entry, decode_silence, encode_log_entry, encode_silence,
    silence_entry_len, silence_len,
};
pub use wire::*;
