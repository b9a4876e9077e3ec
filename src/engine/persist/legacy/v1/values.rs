//! Silences and notification log entries, as version 1 stores them in records and snapshots.

use std::sync::Arc;

use bytes::Bytes;

use crate::engine::persist::codec::{DecodeError, Reader};
use crate::model::{
    IntegrationId, LogEntry, LogKey, MatchType, NotifiedBy, ReceiverData, ReceiverValue, Silence,
    SilenceMatcher, Timestamp,
};

/// A count, then that many items.
pub(super) fn list<'a, T>(
    reader: &mut Reader<'a>,
    mut item: impl FnMut(&mut Reader<'a>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let mut items = Vec::new();
    for _ in 0..reader.number("count")? {
        items.push(item(reader)?);
    }
    Ok(items)
}

/// Items up to the end of the input.
pub(super) fn rest<'a, T>(
    reader: &mut Reader<'a>,
    mut item: impl FnMut(&mut Reader<'a>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let mut items = Vec::new();
    while !reader.is_empty() {
        items.push(item(reader)?);
    }
    Ok(items)
}

pub(super) fn flag(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
    match reader.byte("flag")? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(DecodeError::Invalid("flag")),
    }
}

/// A silence, and the end of its retention.
pub(super) fn silence(reader: &mut Reader<'_>) -> Result<(Silence, Timestamp), DecodeError> {
    let annotation = |reader: &mut Reader<'_>| {
        Ok((reader.text("annotation")?.into(), reader.text("annotation")?.into()))
    };
    let silence = Silence {
        id: reader.text("silence")?.into(),
        matcher_sets: list(reader, |reader| list(reader, matcher))?.into(),
        starts_at: reader.time("startsAt")?,
        ends_at: reader.time("endsAt")?,
        updated_at: reader.time("updatedAt")?,
        created_by: reader.text("creator")?.into(),
        comment: reader.text("comment")?.into(),
        annotations: list(reader, annotation)?.into_iter().collect(),
        wire: Some(Bytes::copy_from_slice(reader.bytes("wire form")?))
            .filter(|wire| !wire.is_empty()),
    };
    Ok((silence, reader.time("expiry")?))
}

fn matcher(reader: &mut Reader<'_>) -> Result<SilenceMatcher, DecodeError> {
    let kinds = [MatchType::Equal, MatchType::NotEqual, MatchType::Regex, MatchType::NotRegex];
    let kind =
        *kinds.get(usize::from(reader.byte("matcher")?)).ok_or(DecodeError::Invalid("matcher"))?;
    Ok(SilenceMatcher {
        kind,
        name: reader.text("matcher")?.into(),
        value: reader.text("matcher")?.into(),
    })
}

pub(super) fn integration(reader: &mut Reader<'_>) -> Result<IntegrationId, DecodeError> {
    Ok(IntegrationId {
        receiver: reader.shared_text("receiver")?,
        kind: reader.shared_text("integration")?,
        index: reader
            .number("index")?
            .try_into()
            .map_err(|_too_large| DecodeError::Invalid("index"))?,
    })
}

/// Version 1 logged only real notifications, its own and its peers'. It never estimated an
/// Alertmanager's.
pub(super) fn log_entry(reader: &mut Reader<'_>) -> Result<(LogKey, LogEntry), DecodeError> {
    let key =
        LogKey { group_key: reader.shared_text("group key")?, integration: integration(reader)? };
    let hash = |reader: &mut Reader<'_>| eight_bytes(reader).map(u64::from_le_bytes);
    let entry = LogEntry {
        timestamp: reader.time("timestamp")?,
        expires_at: reader.time("expiry")?,
        firing: list(reader, hash)?.into(),
        resolved: list(reader, hash)?.into(),
        by: if flag(reader)? { NotifiedBy::Peer } else { NotifiedBy::Us },
        receiver_data: receiver_data(reader)?.map(Arc::new),
        peer: None,
    };
    Ok((key, entry))
}

/// The number of values plus one, or 0 for no data; then each value's key, type and content.
pub(super) fn receiver_data(reader: &mut Reader<'_>) -> Result<Option<ReceiverData>, DecodeError> {
    let Some(count) = reader.number("count")?.checked_sub(1) else { return Ok(None) };
    let mut data = ReceiverData::new();
    for _ in 0..count {
        let key = reader.text("receiver data")?.to_owned();
        let value = match reader.byte("receiver data")? {
            0 => ReceiverValue::Text(reader.text("receiver data")?.to_owned()),
            1 => ReceiverValue::Integer(reader.signed("receiver data")?),
            2 => ReceiverValue::Float(f64::from_le_bytes(eight_bytes(reader)?)),
            _ => return Err(DecodeError::Invalid("receiver data")),
        };
        data.insert(key, value);
    }
    Ok(Some(data))
}

fn eight_bytes(reader: &mut Reader<'_>) -> Result<[u8; 8], DecodeError> {
    reader.fixed(8, "number")?.try_into().map_err(|_short| DecodeError::Truncated("number"))
}
