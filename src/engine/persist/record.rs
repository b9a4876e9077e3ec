//! Encodes and decodes the journal's records.
//!
//! A *record* is one input of the engine, such as a push or an Alertmanager's response. A startup
//! replays the records since the last snapshot, so that a crash loses no accepted alert. A
//! *destination* is an Alertmanager, and a *value* is MessagePack. An *event* is an alert that no
//! rule engine resends.
//!
//! A record is the version, the kind, the input's time and a body, in the encodings of `codec`:
//!
//! - 1 alerts: the IDs of the tocsins that relayed them (empty if none), then entries; see
//!   `alerts_record`.
//! - 2 destinations: a sequence of destinations. An empty URL means that none is discovered.
//! - 3 outcomes: the destination; a count and the ids of the alerts whose latest push it accepted,
//!   which only a backup lists; then pairs of an id and a byte. The byte is the outcome's index
//!   times 2, plus 1 for a resolve. Each id is stored as the signed difference to the previous one.
//! - 4 delivery: a `DeliveryRecord`, as a value.
//! - 5 attempted: the destination, then 1 if it accepted the request.
//! - 11 rejected: the destination, the alert's id and the reason.
//! - 14 restarted: the destination, if it has lost an alert that it must be sent again.
//! - 15 unreachable: the destination, if an event timed out there meanwhile.
//! - 16 removed: the destination, then its `RemovedOutcome`, as a value.
//! - 17 late: a `LateStep`, as a value.
//! - 18 claimed: pairs of an id and its `Claim`, as a value.
//!
//! Two kinds wrap other records, and have no time:
//!
//! - 12 joined: length-prefixed records that must be written atomically.
//! - 13 compressed: a large alerts record, compressed with LZ4.

use std::ops::RangeInclusive;
use std::sync::Arc;

use super::alerts_record::{AlertEntry, read_entries};
use super::codec::{
    DecodeError, Reader, VERSION, Writer, read_destination, read_id, write_destination, write_id,
};
use super::delivery_record::DeliveryRecord;
use super::legacy::{v2, v5, v12, v13};
use super::record_kind::{
    ALERTS, ATTEMPTED, CLAIMED, COMPRESSED, DELIVERY, DESTINATIONS, JOINED, LATE, OUTCOMES,
    REJECTED, REMOVED, RESTARTED, UNREACHABLE, begin_record,
};
use crate::engine::forwarding::late::state::LateStep;
use crate::engine::forwarding::ledger::RecordedOutcome;
use crate::engine::store::claim::Claim;
use crate::model::lz4::decompress_block;
use crate::model::{AlertId, Change, ChangeOutcome, Destination, RemovedOutcome, Timestamp};

/// The versions that share this layout. Version 1 has a reader of its own.
pub(super) const READABLE: RangeInclusive<u8> = v2::VERSION..=VERSION;

/// A decoded record.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Record {
    Alerts { path: Option<Arc<str>>, entries: Vec<AlertEntry> },
    Destinations(Vec<Destination>),
    Rejected { destination: Destination, id: AlertId, reason: Arc<str> },
    Outcomes { destination: Destination, recorded: Vec<RecordedOutcome>, accepted: Vec<AlertId> },
    Attempted { destination: Destination, accepted: bool },
    Restarted(Destination),
    Unreachable(Destination),
    Removed(Destination, RemovedOutcome),
    Late(LateStep),
    Claimed(Vec<(AlertId, Claim)>),
    Delivery(DeliveryRecord),
}

pub(crate) fn destinations(now: Timestamp, active: &[Destination]) -> Vec<u8> {
    let mut writer = begin_record(DESTINATIONS, now);
    active.iter().for_each(|destination| write_destination(&mut writer, destination));
    writer.bytes
}

pub(crate) fn rejected(
    now: Timestamp,
    destination: &Destination,
    id: AlertId,
    reason: &str,
) -> Vec<u8> {
    let mut writer = begin_record(REJECTED, now);
    write_destination(&mut writer, destination);
    writer.number(id.0);
    writer.text(reason);
    writer.bytes
}

pub(crate) fn outcomes(
    now: Timestamp,
    destination: &Destination,
    recorded: &[RecordedOutcome],
    accepted: &[AlertId],
) -> Option<Vec<u8>> {
    if recorded.is_empty() && accepted.is_empty() {
        return None;
    }
    let mut writer = begin_record(OUTCOMES, now);
    write_destination(&mut writer, destination);
    writer.number(accepted.len() as u64);
    let mut last_id = 0;
    accepted.iter().for_each(|id| write_id(&mut writer, *id, &mut last_id));
    write_recorded(&mut writer, recorded);
    Some(writer.bytes)
}

pub(crate) fn attempted(now: Timestamp, destination: &Destination, accepted: bool) -> Vec<u8> {
    let mut writer = begin_record(ATTEMPTED, now);
    write_destination(&mut writer, destination);
    writer.byte(u8::from(accepted));
    writer.bytes
}

pub(crate) fn restarted(now: Timestamp, destination: &Destination) -> Vec<u8> {
    let mut writer = begin_record(RESTARTED, now);
    write_destination(&mut writer, destination);
    writer.bytes
}

pub(crate) fn unreachable(now: Timestamp, destination: &Destination) -> Vec<u8> {
    let mut writer = begin_record(UNREACHABLE, now);
    write_destination(&mut writer, destination);
    writer.bytes
}

pub(crate) fn removed(now: Timestamp, at: &Destination, outcome: &RemovedOutcome) -> Vec<u8> {
    let mut writer = begin_record(REMOVED, now);
    write_destination(&mut writer, at);
    writer.value(outcome);
    writer.bytes
}

pub(crate) fn late(now: Timestamp, step: &LateStep) -> Vec<u8> {
    let mut writer = begin_record(LATE, now);
    writer.value(step);
    writer.bytes
}

pub(crate) fn claimed(now: Timestamp, claims: &[(AlertId, Claim)]) -> Vec<u8> {
    let mut writer = begin_record(CLAIMED, now);
    writer.value(&claims);
    writer.bytes
}

pub(crate) fn delivery(now: Timestamp, content: &DeliveryRecord) -> Vec<u8> {
    let mut writer = begin_record(DELIVERY, now);
    writer.value(content);
    writer.bytes
}

/// Combines records into one, in order. Returns `None` if there are none.
pub(crate) fn joined(mut records: Vec<Vec<u8>>) -> Option<Vec<u8>> {
    if records.len() < 2 {
        return records.pop();
    }
    let mut writer = Writer::default();
    writer.byte(VERSION);
    writer.byte(JOINED);
    for record in &records {
        writer.number(record.len() as u64);
        writer.bytes.extend_from_slice(record);
    }
    Some(writer.bytes)
}

/// Splits a joined record. Any other record is its own only part.
pub(crate) fn parts(record: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    let Some(joined) = content_of(record, JOINED) else { return Ok(vec![record]) };
    let mut reader = Reader::new(joined);
    let mut parts = Vec::new();
    while !reader.is_empty() {
        parts.push(reader.bytes("record")?);
    }
    Ok(parts)
}

/// Returns true if the record has the current version. A replay of an older one may decide otherwise
/// than the release that wrote it.
pub(crate) fn is_current_record(record: &[u8]) -> bool {
    record.first() == Some(&VERSION)
}

/// The bytes after the version and the kind, if the record is of this kind.
fn content_of(record: &[u8], kind: u8) -> Option<&[u8]> {
    let (version, rest) = record.split_first()?;
    if READABLE.contains(version) { rest.strip_prefix(&[kind]) } else { None }
}

/// Returns the record's time and content.
pub(crate) fn decode(record: &[u8]) -> Result<(Timestamp, Record), DecodeError> {
    let compressed = content_of(record, COMPRESSED);
    let expanded = compressed
        .map(|bytes| decompress_block(bytes).ok_or(DecodeError::Invalid("compression")))
        .transpose()?;

    let mut reader = Reader::new(expanded.as_deref().unwrap_or(record));
    let version = reader.byte("version")?;
    if !READABLE.contains(&version) {
        return Err(DecodeError::Version(version));
    }
    let kind = reader.byte("kind")?;
    let now = reader.time("time")?;

    let content = match kind {
        ALERTS => {
            let path = reader.shared_text("path")?;
            Record::Alerts {
                path: (!path.is_empty()).then_some(path),
                entries: read_entries(&mut reader, now)?,
            }
        }
        DESTINATIONS => {
            let mut active = Vec::new();
            while !reader.is_empty() {
                active.push(read_destination(&mut reader)?);
            }
            Record::Destinations(active)
        }
        OUTCOMES => {
            let destination = read_destination(&mut reader)?;
            if version == v2::VERSION {
                reader.byte("the gate's flag")?;
            }
            let mut accepted = Vec::new();
            let mut last_id = 0;
            for _ in 0..reader.number("number of alerts")? {
                accepted.push(read_id(&mut reader, &mut last_id)?);
            }
            Record::Outcomes { destination, recorded: read_recorded(&mut reader)?, accepted }
        }
        ATTEMPTED => {
            let destination = read_destination(&mut reader)?;
            Record::Attempted { destination, accepted: reader.byte("flag")? == 1 }
        }
        RESTARTED => Record::Restarted(read_destination(&mut reader)?),
        UNREACHABLE => Record::Unreachable(read_destination(&mut reader)?),
        REMOVED => Record::Removed(read_destination(&mut reader)?, reader.value("outcome")?),
        LATE if version <= v12::VERSION => {
            Record::Late(reader.value::<v12::LateStep>("step of late delivery")?.into())
        }
        LATE => Record::Late(reader.value("step of late delivery")?),
        CLAIMED if version <= v13::VERSION => {
            Record::Claimed(v13::upgrade(reader.value("claims")?))
        }
        CLAIMED => Record::Claimed(reader.value("claims")?),
        REJECTED => {
            let destination = read_destination(&mut reader)?;
            let id = AlertId(reader.number("id")?);
            Record::Rejected { destination, id, reason: reader.shared_text("reason")? }
        }
        DELIVERY if version == v2::VERSION => {
            Record::Delivery(v5::upgrade(reader.value::<v2::StoredRecord>("event")?.into()))
        }
        DELIVERY if version <= v5::VERSION => Record::Delivery(v5::upgrade(reader.value("event")?)),
        DELIVERY => Record::Delivery(reader.value("event")?),
        kind => return Err(DecodeError::Kind(kind)),
    };

    if !reader.is_empty() {
        return Err(DecodeError::Invalid("length"));
    }
    Ok((now, content))
}

fn write_recorded(writer: &mut Writer, recorded: &[RecordedOutcome]) {
    let mut last_id = 0;
    for recorded in recorded {
        write_id(writer, recorded.id, &mut last_id);
        writer.byte(recorded.outcome.index() << 1 | u8::from(recorded.change == Change::Resolved));
    }
}

pub(super) fn read_recorded(reader: &mut Reader<'_>) -> Result<Vec<RecordedOutcome>, DecodeError> {
    let mut recorded = Vec::new();
    let mut last_id = 0;
    while !reader.is_empty() {
        let id = read_id(reader, &mut last_id)?;
        let byte = reader.byte("outcome")?;
        let outcome =
            ChangeOutcome::from_index(byte >> 1).ok_or(DecodeError::Invalid("outcome"))?;
        let change = if byte & 1 == 1 { Change::Resolved } else { Change::Firing };
        recorded.push(RecordedOutcome { id, change, outcome });
    }
    Ok(recorded)
}
