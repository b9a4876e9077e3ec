//! The kinds of records, and the header that starts each record.
//!
//! A record is one input of the engine in the journal. `record` describes each kind's content. The
//! numbers are stored, so none is ever changed or reused.

use super::codec::{VERSION, Writer};
use crate::model::Timestamp;

pub(crate) const ALERTS: u8 = 1;
pub(super) const DESTINATIONS: u8 = 2;
pub(super) const OUTCOMES: u8 = 3;
pub(super) const DELIVERY: u8 = 4;
pub(super) const ATTEMPTED: u8 = 5;
pub(super) const REJECTED: u8 = 11;
pub(super) const JOINED: u8 = 12;
pub(super) const COMPRESSED: u8 = 13;
pub(super) const RESTARTED: u8 = 14;
pub(super) const UNREACHABLE: u8 = 15;
pub(super) const REMOVED: u8 = 16;
pub(super) const LATE: u8 = 17;
pub(super) const CLAIMED: u8 = 18;

pub(super) fn begin_record(kind: u8, now: Timestamp) -> Writer {
    let mut writer = Writer { bytes: Vec::with_capacity(64) };
    writer.byte(VERSION);
    writer.byte(kind);
    writer.time(now);
    writer
}
