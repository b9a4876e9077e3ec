//! The journal's form of an event: facts that stand alone.
//!
//! A record is a version, a kind, the time of the event, and what the kind says. Numbers, texts and times are as
//! in `codec`.
//!
//! | kind | then |
//! |---|---|
//! | 1 alerts | the path (empty text: none), then entries up to the end |
//! | 2 destinations | up to the end: sixteen bytes of the set's hash, URL (empty text: none is discovered) |
//! | 3 outcomes | the destination; for the fallback, the number of alerts whose latest push it accepted, and their ids (each as its difference to the one before, signed); then up to the end: such an id, the number of the outcome × 2, plus 1 for a resolve |
//! | 5 attempted | the destination; 1 if it accepted the request |
//! | 11 rejected | the destination, id of the alert, reason |
//! | 4 delivery | what happened to local delivery (`delivery_replay`), as a value |
//!
//! Facts that must not be parted are one record: a version, the kind 12, and up to the end the length of each and itself.
//! A long record of alerts is a version, the kind 13, and itself compressed (`lz4`).
//!
//! An entry of kind 1 is a tag, the difference of its id to that of the entry before (signed), and what the tag
//! says, in this order:
//!
//! | bit | when set | when not |
//! |---|---|---|
//! | 1 | an unknown alert: labels, annotations, generator URL, startsAt | a known one, by its id |
//! | 2, 4 | endsAt: 2 = milliseconds after the record's time (signed), 4 = nanoseconds after it (signed) | a time |
//! | 8 | startsAt changed: a time | as stored |
//! | 16 | annotations changed: number of removed ones, their names; number of new or changed ones, their names and values | as stored |
//! | 32 | generator URL changed: a text | as stored |
//! | 64 | endsAt was not given by the sender | it was |
//! | 128 | the alert left, and nothing follows: with 1 since it was over for long enough, else to make room | it did not |
//!
//! So a repeat that moves `endsAt` costs a tag, an id and three bytes. Nothing in a record is relative to an earlier
//! record but the texts that a repeat leaves out: a damaged record costs itself and the alerts first named in it,
//! until they are pushed again.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::codec::{DecodeError, Reader, Writer};
use super::delivery_replay::DeliveryFact;
use super::ledger::RecordedOutcome;
use super::legacy::v2;
use crate::lz4::{Compressor, expand};
use crate::model::{Alert, AlertId, Change, Destination, Expiry, Outcome, Timestamp};

/// The version of records and snapshots that is written. See `docs/dev/storage.md` before changing the format.
pub(super) const VERSION: u8 = 3;
/// The versions that share this layout. Version 1 has a reader of its own.
pub(super) const READABLE: [u8; 2] = [v2::VERSION, VERSION];

const ALERTS: u8 = 1;
const DESTINATIONS: u8 = 2;
const OUTCOMES: u8 = 3;
const DELIVERY: u8 = 4;
const ATTEMPTED: u8 = 5;
const REJECTED: u8 = 11;
const JOINED: u8 = 12;
const COMPRESSED: u8 = 13;

/// How long a record is that is compressed: more than a block of the disk, and done within milliseconds.
const LONG: Range<usize> = 4 << 10..4 << 20;

const UNKNOWN: u8 = 1;
const ENDS_MILLIS: u8 = 2;
const ENDS_NANOS: u8 = 4;
const STARTS: u8 = 8;
const ANNOTATIONS: u8 = 16;
const GENERATOR: u8 = 32;
const TIMEOUT: u8 = 64;
const LEFT: u8 = 128;

/// How what is owed ends of an alert that leaves to make room.
pub(super) const TO_MAKE_ROOM: Outcome = Outcome::Expired(Expiry::StoreFull);

/// What a record says.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Fact {
    Alerts { path: Option<Arc<str>>, entries: Vec<Entry> },
    Destinations(Vec<Destination>),
    Rejected { destination: Destination, id: AlertId, reason: Arc<str> },
    Outcomes { destination: Destination, recorded: Vec<RecordedOutcome>, accepted: Vec<AlertId> },
    Attempted { destination: Destination, accepted: bool },
    Delivery(DeliveryFact),
}

/// One state of an alerts record.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Entry {
    Unknown {
        id: AlertId,
        alert: Alert,
    },
    Known {
        id: AlertId,
        ends_at: Timestamp,
        timeout: bool,
        changes: Changes,
    },
    /// It left: what was still owed of it ended so.
    Left(AlertId, Outcome),
}

/// What a repeat says beside its `endsAt`.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Changes {
    pub(super) starts_at: Option<Timestamp>,
    pub(super) removed: BTreeSet<Arc<str>>,
    pub(super) annotations: Vec<(Arc<str>, Arc<str>)>,
    pub(super) generator_url: Option<Arc<str>>,
}

impl Changes {
    /// The state that these changes make of the stored one.
    pub(super) fn apply(
        &self,
        stored: &Alert,
        ends_at: Timestamp,
        timeout: bool,
        now: Timestamp,
    ) -> Alert {
        let annotations = if self.removed.is_empty() && self.annotations.is_empty() {
            stored.annotations.clone()
        } else {
            let kept = stored.annotations.iter().filter(|(name, _)| !self.removed.contains(*name));
            let changed = self.annotations.iter().map(|(name, value)| (&**name, &**value));
            kept.chain(changed).collect()
        };
        Alert {
            labels: stored.labels.clone(),
            annotations,
            starts_at: self.starts_at.unwrap_or(stored.starts_at),
            ends_at,
            updated_at: now,
            generator_url: self
                .generator_url
                .clone()
                .unwrap_or_else(|| Arc::clone(&stored.generator_url)),
            timeout,
        }
    }
}

/// Writes the record of one alerts event, entry by entry.
#[derive(Debug)]
pub(super) struct AlertsRecord {
    writer: Writer,
    now: Timestamp,
    last_id: u64,
    entries: usize,
}

impl AlertsRecord {
    pub(super) fn new(now: Timestamp, path: Option<&str>) -> Self {
        let mut writer = start(ALERTS, now);
        writer.text(path.unwrap_or_default());
        Self { writer, now, last_id: 0, entries: 0 }
    }

    /// Adds a state; `stored` is the alert's state before it.
    pub(super) fn push(&mut self, id: AlertId, received: &Alert, stored: Option<&Alert>) {
        let (ends_tag, ends) = ends_relative(received.ends_at, self.now);
        let mut tag = ends_tag | if received.timeout { TIMEOUT } else { 0 };
        let place = self.writer.bytes.len();
        self.writer.byte(0);
        push_id(&mut self.writer, id, &mut self.last_id);
        self.entries += 1;
        let ends_at = |writer: &mut Writer| match ends_tag {
            0 => writer.time(received.ends_at),
            _ => writer.signed(ends),
        };
        if let Some(stored) = stored {
            ends_at(&mut self.writer);
            tag |= push_changes(&mut self.writer, received, stored);
        } else {
            tag |= UNKNOWN;
            self.writer.labels(&received.labels);
            self.writer.labels(&received.annotations);
            self.writer.text(&received.generator_url);
            self.writer.time(received.starts_at);
            ends_at(&mut self.writer);
        }
        self.writer.bytes[place] = tag;
    }

    /// Adds that an alert left, to make room or since it was over.
    pub(super) fn left(&mut self, id: AlertId, outcome: Outcome) {
        self.writer.byte(if outcome == TO_MAKE_ROOM { LEFT } else { LEFT | UNKNOWN });
        push_id(&mut self.writer, id, &mut self.last_id);
        self.entries += 1;
    }

    /// The record, unless nothing was added.
    pub(super) fn finish(self) -> Option<Vec<u8>> {
        let bytes = self.writer.bytes;
        if LONG.contains(&bytes.len()) {
            return Some([&[VERSION, COMPRESSED], Compressor::default().compress(&bytes)].concat());
        }
        (self.entries > 0).then_some(bytes)
    }
}

pub(super) fn destinations(now: Timestamp, active: &[Destination]) -> Vec<u8> {
    let mut writer = start(DESTINATIONS, now);
    active.iter().for_each(|destination| push_destination(&mut writer, destination));
    writer.bytes
}

pub(super) fn rejected(
    now: Timestamp,
    destination: &Destination,
    id: AlertId,
    reason: &str,
) -> Vec<u8> {
    let mut writer = start(REJECTED, now);
    push_destination(&mut writer, destination);
    writer.number(id.0);
    writer.text(reason);
    writer.bytes
}

pub(super) fn outcomes(
    now: Timestamp,
    destination: &Destination,
    recorded: &[RecordedOutcome],
    accepted: &[AlertId],
) -> Option<Vec<u8>> {
    if recorded.is_empty() && accepted.is_empty() {
        return None;
    }
    let mut writer = start(OUTCOMES, now);
    push_destination(&mut writer, destination);
    writer.number(accepted.len() as u64);
    let mut last_id = 0;
    accepted.iter().for_each(|id| push_id(&mut writer, *id, &mut last_id));
    push_recorded(&mut writer, recorded);
    Some(writer.bytes)
}

pub(super) fn attempted(now: Timestamp, destination: &Destination, accepted: bool) -> Vec<u8> {
    let mut writer = start(ATTEMPTED, now);
    push_destination(&mut writer, destination);
    writer.byte(u8::from(accepted));
    writer.bytes
}

pub(super) fn delivery(now: Timestamp, fact: &DeliveryFact) -> Vec<u8> {
    let mut writer = start(DELIVERY, now);
    writer.value(fact);
    writer.bytes
}

/// One record of several, in their order; `None` without any.
pub(super) fn joined(mut records: Vec<Vec<u8>>) -> Option<Vec<u8>> {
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

/// The records that [`joined`] made one.
pub(super) fn parts(record: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    let Some(joined) = content_of(record, JOINED) else { return Ok(vec![record]) };
    let mut reader = Reader::new(joined);
    let mut parts = Vec::new();
    while !reader.is_empty() {
        parts.push(reader.bytes("record")?);
    }
    Ok(parts)
}

/// What follows the version and the kind, if the record is of this kind.
fn content_of(record: &[u8], kind: u8) -> Option<&[u8]> {
    READABLE.into_iter().find_map(|version| record.strip_prefix(&[version, kind]))
}

/// Reads a record: when it happened and what it says.
pub(super) fn decode(record: &[u8]) -> Result<(Timestamp, Fact), DecodeError> {
    let compressed = content_of(record, COMPRESSED);
    let expanded = compressed
        .map(|bytes| expand(bytes).ok_or(DecodeError::Invalid("compression")))
        .transpose()?;
    let mut reader = Reader::new(expanded.as_deref().unwrap_or(record));
    let version = reader.byte("version")?;
    if !READABLE.contains(&version) {
        return Err(DecodeError::Version(version));
    }
    let kind = reader.byte("kind")?;
    let now = reader.time("time")?;
    let fact = match kind {
        ALERTS => {
            let path = reader.shared_text("path")?;
            Fact::Alerts {
                path: (!path.is_empty()).then_some(path),
                entries: take_entries(&mut reader, now)?,
            }
        }
        DESTINATIONS => {
            let mut active = Vec::new();
            while !reader.is_empty() {
                active.push(take_destination(&mut reader)?);
            }
            Fact::Destinations(active)
        }
        OUTCOMES => {
            let destination = take_destination(&mut reader)?;
            if version == v2::VERSION {
                reader.byte("the gate's flag")?;
            }
            let (mut accepted, mut last_id) = (Vec::new(), 0);
            for _ in 0..reader.number("number of alerts")? {
                accepted.push(take_id(&mut reader, &mut last_id)?);
            }
            Fact::Outcomes { destination, recorded: take_recorded(&mut reader)?, accepted }
        }
        ATTEMPTED => {
            let destination = take_destination(&mut reader)?;
            Fact::Attempted { destination, accepted: reader.byte("flag")? == 1 }
        }
        REJECTED => {
            let destination = take_destination(&mut reader)?;
            let id = AlertId(reader.number("id")?);
            Fact::Rejected { destination, id, reason: reader.shared_text("reason")? }
        }
        DELIVERY if version == v2::VERSION => {
            Fact::Delivery(reader.value::<v2::Fact>("event")?.into())
        }
        DELIVERY => Fact::Delivery(reader.value("event")?),
        kind => return Err(DecodeError::Kind(kind)),
    };
    if !reader.is_empty() {
        return Err(DecodeError::Invalid("length"));
    }
    Ok((now, fact))
}

fn start(kind: u8, now: Timestamp) -> Writer {
    let mut writer = Writer { bytes: Vec::with_capacity(64) };
    writer.byte(VERSION);
    writer.byte(kind);
    writer.time(now);
    writer
}

pub(super) fn push_destination(writer: &mut Writer, destination: &Destination) {
    writer.bytes.extend_from_slice(&destination.set);
    writer.text(&destination.url);
}

pub(super) fn take_destination(reader: &mut Reader<'_>) -> Result<Destination, DecodeError> {
    let set = reader.fixed(16, "hash of a set")?;
    let set = set.try_into().map_err(|_short| DecodeError::Truncated("hash of a set"))?;
    Ok(Destination { set, url: reader.shared_text("URL")? })
}

fn push_id(writer: &mut Writer, id: AlertId, last_id: &mut u64) {
    writer.signed(id.0.wrapping_sub(*last_id) as i64);
    *last_id = id.0;
}

fn push_recorded(writer: &mut Writer, recorded: &[RecordedOutcome]) {
    let mut last_id = 0;
    for recorded in recorded {
        push_id(writer, recorded.id, &mut last_id);
        writer.byte(recorded.outcome.index() << 1 | u8::from(recorded.change == Change::Resolved));
    }
}

fn nanos(time: Timestamp) -> i128 {
    i128::from(time.unix_seconds()) * 1_000_000_000 + i128::from(time.subsec_nanos())
}

fn from_nanos(nanos: i128) -> Option<Timestamp> {
    let seconds = i64::try_from(nanos.div_euclid(1_000_000_000)).ok()?;
    Some(Timestamp::from_unix(seconds, nanos.rem_euclid(1_000_000_000) as u32))
}

fn ends_relative(ends_at: Timestamp, now: Timestamp) -> (u8, i64) {
    let (ends, now) = (nanos(ends_at), nanos(now));
    let floor = now - now.rem_euclid(1_000_000);
    if (ends - floor) % 1_000_000 == 0
        && let Ok(millis) = i64::try_from((ends - floor) / 1_000_000)
    {
        return (ENDS_MILLIS, millis);
    }
    i64::try_from(ends - now).map_or((0, 0), |nanos| (ENDS_NANOS, nanos))
}

fn take_ends(reader: &mut Reader<'_>, tag: u8, now: Timestamp) -> Result<Timestamp, DecodeError> {
    let now = nanos(now);
    let ends = match tag & (ENDS_MILLIS | ENDS_NANOS) {
        0 => return reader.time("endsAt"),
        ENDS_MILLIS => {
            now - now.rem_euclid(1_000_000) + i128::from(reader.signed("endsAt")?) * 1_000_000
        }
        ENDS_NANOS => now + i128::from(reader.signed("endsAt")?),
        _ => return Err(DecodeError::Invalid("tag")),
    };
    from_nanos(ends).ok_or(DecodeError::Invalid("endsAt"))
}

fn push_changes(writer: &mut Writer, received: &Alert, stored: &Alert) -> u8 {
    let mut tag = 0;
    if received.starts_at != stored.starts_at {
        tag |= STARTS;
        writer.time(received.starts_at);
    }
    if received.annotations != stored.annotations {
        tag |= ANNOTATIONS;
        let (new, old) = (&received.annotations, &stored.annotations);
        let removed = || old.beside(new).filter(|(.., new)| new.is_none());
        writer.number(removed().count() as u64);
        removed().for_each(|(name, ..)| writer.text(name));
        let changed = || new.beside(old).filter(|(_, value, old)| *old != Some(value));
        writer.number(changed().count() as u64);
        for (name, value, _) in changed() {
            writer.text(name);
            writer.text(value);
        }
    }
    if received.generator_url != stored.generator_url {
        tag |= GENERATOR;
        writer.text(&received.generator_url);
    }
    tag
}

fn take_changes(reader: &mut Reader<'_>, tag: u8) -> Result<Changes, DecodeError> {
    let mut changes = Changes::default();
    if tag & STARTS != 0 {
        changes.starts_at = Some(reader.time("startsAt")?);
    }
    if tag & ANNOTATIONS != 0 {
        for _ in 0..reader.number("number of annotations")? {
            changes.removed.insert(reader.shared_text("annotation")?);
        }
        for _ in 0..reader.number("number of annotations")? {
            changes
                .annotations
                .push((reader.shared_text("annotation")?, reader.shared_text("annotation")?));
        }
    }
    if tag & GENERATOR != 0 {
        changes.generator_url = Some(reader.shared_text("generator URL")?);
    }
    Ok(changes)
}

fn take_id(reader: &mut Reader<'_>, last_id: &mut u64) -> Result<AlertId, DecodeError> {
    *last_id = last_id.wrapping_add(reader.signed("id")? as u64);
    if *last_id >= u64::MAX / 2 {
        return Err(DecodeError::Invalid("id"));
    }
    Ok(AlertId(*last_id))
}

pub(super) fn take_entries(
    reader: &mut Reader<'_>,
    now: Timestamp,
) -> Result<Vec<Entry>, DecodeError> {
    let (mut entries, mut last_url) = (Vec::new(), Arc::default());
    let mut last_id = 0;
    while !reader.is_empty() {
        let tag = reader.byte("tag")?;
        let id = take_id(reader, &mut last_id)?;
        if tag & LEFT != 0 {
            let outcome = if tag == LEFT { TO_MAKE_ROOM } else { Outcome::Unnoticed };
            entries.push(Entry::Left(id, outcome));
            continue;
        }
        let timeout = tag & TIMEOUT != 0;
        if tag & UNKNOWN == 0 {
            let ends_at = take_ends(reader, tag, now)?;
            let changes = take_changes(reader, tag)?;
            entries.push(Entry::Known { id, ends_at, timeout, changes });
            continue;
        }
        let labels = reader.labels("label set")?;
        let annotations = reader.labels("annotations")?;
        let generator_url = reader.repeated_text(&mut last_url, "generator URL")?;
        let starts_at = reader.time("startsAt")?;
        let ends_at = take_ends(reader, tag, now)?;
        let alert = Alert {
            labels,
            annotations,
            starts_at,
            ends_at,
            updated_at: now,
            generator_url,
            timeout,
        };
        entries.push(Entry::Unknown { id, alert });
    }
    Ok(entries)
}

pub(super) fn take_recorded(reader: &mut Reader<'_>) -> Result<Vec<RecordedOutcome>, DecodeError> {
    let mut recorded = Vec::new();
    let mut last_id = 0;
    while !reader.is_empty() {
        let id = take_id(reader, &mut last_id)?;
        let byte = reader.byte("outcome")?;
        let outcome = Outcome::from_index(byte >> 1).ok_or(DecodeError::Invalid("outcome"))?;
        let change = if byte & 1 == 1 { Change::Resolved } else { Change::Firing };
        recorded.push(RecordedOutcome { id, change, outcome });
    }
    Ok(recorded)
}
