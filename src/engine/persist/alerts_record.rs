//! Encodes one push of alerts as a journal record, which a restart replays.
//!
//! Prometheus resends every firing alert each minute. Writing each in full would fill the journal
//! with the same labels, so the record has one *entry* per alert, with only what has changed.
//!
//! An entry is a tag byte, the signed difference between its id and the previous entry's, and the
//! fields that the tag's bits select, in this order:
//!
//! - 1: a new alert, with its labels, annotations, generator URL and startsAt.
//! - 2 or 4: endsAt is a signed offset from the record's time, in milliseconds (2) or nanoseconds
//!   (4). Without either bit it is a time.
//! - 8: a changed startsAt.
//! - 16: changed annotations: a count and the removed names, then a count and the new or changed
//!   names and values.
//! - 32: a changed generator URL.
//! - 64: the sender gave no endsAt.
//! - 128: the alert left the store, and nothing follows. With bit 1 its retention ended; without,
//!   it was evicted.
//!
//! The tag 192 is not an entry. A number follows it: the milliseconds that `--alerts.timeout-grace`
//! has added to the endsAt of the entries after it. That is 0 at the start of a record. Likewise,
//! the byte after the tag 193 says who gets that grace:
//! - 0: everyone.
//! - 1: only tocsin's own routes.
//! - 2: everyone, and tocsin is the alerts' only path to the Alertmanagers.
//! - 3: only the local routes beside a backup.
//!
//! A resend that only moves `endsAt` thus costs a tag, an id and three bytes. An entry depends on
//! earlier records only for the fields that it omits. A damaged record therefore loses only itself
//! and the alerts that it introduced, until they are pushed again.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use super::codec::{DecodeError, Reader, VERSION, Writer, read_id, write_id};
use super::record_kind::{ALERTS, COMPRESSED, begin_record};
use crate::engine::store::ends::{Grace, GraceScope};
use crate::model::lz4::Compressor;
use crate::model::{Alert, AlertId, ChangeOutcome, Expiry, Timestamp};

/// The record sizes worth compressing: larger than a disk block, and small enough to compress
/// within milliseconds.
const COMPRESSED_SIZES: Range<usize> = 4 << 10..4 << 20;

const NEW: u8 = 1;
const ENDS_MILLIS: u8 = 2;
const ENDS_NANOS: u8 = 4;
const STARTS: u8 = 8;
const ANNOTATIONS: u8 = 16;
const GENERATOR: u8 = 32;
const TIMEOUT: u8 = 64;
const REMOVED: u8 = 128;
const GRACE: u8 = 192;
const PATHS: u8 = 193;

/// The outcome of pending changes when their alert is evicted from a full store.
pub(crate) const EVICTED: ChangeOutcome = ChangeOutcome::Expired(Expiry::StoreFull);

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum AlertEntry {
    New {
        id: AlertId,
        alert: Alert,
        grace: Grace,
        is_only_path: bool,
    },
    Update {
        id: AlertId,
        ends_at: Timestamp,
        timeout: bool,
        changes: AlertDiff,
        grace: Grace,
        is_only_path: bool,
    },
    /// The alert left the store, and its pending changes ended with this outcome.
    Removed(AlertId, ChangeOutcome),
}

/// What a resend changed besides `endsAt`.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct AlertDiff {
    pub(crate) starts_at: Option<Timestamp>,
    pub(crate) removed: BTreeSet<Arc<str>>,
    pub(crate) annotations: Vec<(Arc<str>, Arc<str>)>,
    pub(crate) generator_url: Option<Arc<str>>,
}

impl AlertDiff {
    /// Applies the differences to the stored state.
    pub(crate) fn apply(
        &self,
        stored: &Alert,
        ends_at: Timestamp,
        timeout: bool,
        now: Timestamp,
    ) -> Alert {
        let annotations = if self.removed.is_empty() && self.annotations.is_empty() {
            stored.annotations.clone()
        } else {
            let remaining =
                stored.annotations.iter().filter(|(name, _)| !self.removed.contains(*name));
            let changed = self.annotations.iter().map(|(name, value)| (&**name, &**value));
            remaining.chain(changed).collect()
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

/// Builds the record of one push, entry by entry.
#[derive(Debug)]
pub(crate) struct AlertsRecord {
    writer: Writer,
    now: Timestamp,
    last_id: u64,
    entries: usize,
    grace: Grace,
    paths: u8,
}

impl AlertsRecord {
    pub(crate) fn new(now: Timestamp, path: Option<&str>) -> Self {
        let mut writer = begin_record(ALERTS, now);
        writer.text(path.unwrap_or_default());
        Self { writer, now, last_id: 0, entries: 0, grace: Grace::NONE, paths: 0 }
    }

    /// Sets the grace, and whether tocsin is the only path, for the states that follow.
    #[inline]
    pub(crate) fn set_grace(&mut self, grace: Grace, is_only_path: bool) {
        if grace.millis != std::mem::replace(&mut self.grace, grace).millis {
            self.writer.byte(GRACE);
            self.writer.number(grace.millis.into());
        }

        let paths = paths_byte(grace, is_only_path);
        if paths != std::mem::replace(&mut self.paths, paths) {
            self.writer.byte(PATHS);
            self.writer.byte(paths);
        }
    }

    /// Adds a state. `stored` is the alert's previous state.
    pub(crate) fn push(&mut self, id: AlertId, received: &Alert, stored: Option<&Alert>) {
        let extended = received.ends_at + self.grace.length();
        let (ends_tag, ends) = ends_relative(extended, self.now);
        let mut tag = ends_tag | if received.timeout { TIMEOUT } else { 0 };
        let index = self.writer.bytes.len();
        self.writer.byte(0);
        write_id(&mut self.writer, id, &mut self.last_id);
        self.entries += 1;
        let ends_at = |writer: &mut Writer| match ends_tag {
            0 => writer.time(extended),
            _ => writer.signed(ends),
        };
        if let Some(stored) = stored {
            ends_at(&mut self.writer);
            tag |= write_changes(&mut self.writer, received, stored);
        } else {
            tag |= NEW;
            self.writer.labels(&received.labels);
            self.writer.labels(&received.annotations);
            self.writer.text(&received.generator_url);
            self.writer.time(received.starts_at);
            ends_at(&mut self.writer);
        }
        self.writer.bytes[index] = tag;
    }

    /// Adds an alert that was evicted or has expired.
    pub(crate) fn push_removed(&mut self, id: AlertId, outcome: ChangeOutcome) {
        self.writer.byte(if outcome == EVICTED { REMOVED } else { REMOVED | NEW });
        write_id(&mut self.writer, id, &mut self.last_id);
        self.entries += 1;
    }

    /// Returns `None` if no entry was added.
    pub(crate) fn finish(self, compressor: &mut Compressor) -> Option<Vec<u8>> {
        let bytes = self.writer.bytes;
        if COMPRESSED_SIZES.contains(&bytes.len()) {
            return Some([&[VERSION, COMPRESSED], compressor.compress(&bytes)].concat());
        }
        (self.entries > 0).then_some(bytes)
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
    let ends = nanos(ends_at);
    let now = nanos(now);
    let floor = now - now.rem_euclid(1_000_000);
    if (ends - floor) % 1_000_000 == 0
        && let Ok(millis) = i64::try_from((ends - floor) / 1_000_000)
    {
        return (ENDS_MILLIS, millis);
    }
    i64::try_from(ends - now).map_or((0, 0), |nanos| (ENDS_NANOS, nanos))
}

fn read_ends(reader: &mut Reader<'_>, tag: u8, now: Timestamp) -> Result<Timestamp, DecodeError> {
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

fn write_changes(writer: &mut Writer, received: &Alert, stored: &Alert) -> u8 {
    let mut tag = 0;
    if received.starts_at != stored.starts_at {
        tag |= STARTS;
        writer.time(received.starts_at);
    }

    if received.annotations != stored.annotations {
        tag |= ANNOTATIONS;
        let new = &received.annotations;
        let old = &stored.annotations;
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

fn read_changes(reader: &mut Reader<'_>, tag: u8) -> Result<AlertDiff, DecodeError> {
    let mut changes = AlertDiff::default();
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

pub(super) fn read_grace_millis(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    u32::try_from(reader.number("grace")?).ok().ok_or(DecodeError::Invalid("grace"))
}

pub(super) fn paths_byte(grace: Grace, is_only_path: bool) -> u8 {
    match grace.scope {
        _ if is_only_path => 2,
        GraceScope::Everyone => 0,
        GraceScope::Routes => 1,
        GraceScope::LocalRoutes => 3,
    }
}

/// Returns who gets the grace, and whether tocsin is the only path.
pub(super) fn read_paths(reader: &mut Reader<'_>) -> Result<(GraceScope, bool), DecodeError> {
    match reader.byte("paths")? {
        0 => Ok((GraceScope::Everyone, false)),
        1 => Ok((GraceScope::Routes, false)),
        2 => Ok((GraceScope::Everyone, true)),
        3 => Ok((GraceScope::LocalRoutes, false)),
        _ => Err(DecodeError::Invalid("paths")),
    }
}

pub(super) fn read_entries(
    reader: &mut Reader<'_>,
    now: Timestamp,
) -> Result<Vec<AlertEntry>, DecodeError> {
    let mut entries = Vec::new();
    let mut last_url = Arc::default();
    let mut last_id = 0;
    let (mut grace, mut is_only_path) = (Grace::NONE, false);

    while !reader.is_empty() {
        let tag = reader.byte("tag")?;
        if tag == GRACE {
            grace.millis = read_grace_millis(reader)?;
            continue;
        }
        if tag == PATHS {
            (grace.scope, is_only_path) = read_paths(reader)?;
            continue;
        }

        let id = read_id(reader, &mut last_id)?;
        if tag & REMOVED != 0 {
            let outcome = if tag == REMOVED { EVICTED } else { ChangeOutcome::Unnoticed };
            entries.push(AlertEntry::Removed(id, outcome));
            continue;
        }

        let timeout = tag & TIMEOUT != 0;
        if tag & NEW == 0 {
            let ends_at = read_ends(reader, tag, now)? - grace.length();
            let changes = read_changes(reader, tag)?;
            entries.push(AlertEntry::Update { id, ends_at, timeout, changes, grace, is_only_path });
            continue;
        }

        let labels = reader.labels("label set")?;
        let annotations = reader.labels("annotations")?;
        let generator_url = reader.repeated_text(&mut last_url, "generator URL")?;
        let starts_at = reader.time("startsAt")?;
        let ends_at = read_ends(reader, tag, now)? - grace.length();
        let alert = Alert {
            labels,
            annotations,
            starts_at,
            ends_at,
            updated_at: now,
            generator_url,
            timeout,
        };
        entries.push(AlertEntry::New { id, alert, grace, is_only_path });
    }
    Ok(entries)
}
