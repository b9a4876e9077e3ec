//! Encodes and decodes a *snapshot*, which is the engine's whole state on disk.
//!
//! A startup restores the last snapshot, and replays the journal's records since. Without
//! snapshots, it would replay every push that tocsin has ever received. A *destination* is an
//! Alertmanager, and its *balance* counts its pending and finished changes. An *event* is an alert
//! that no rule engine resends.
//!
//! A snapshot is the string `tocsin`, the version, and sections. Each section is its number, its
//! length and its content. Unknown sections are skipped, so that a downgrade keeps what the older
//! version understands.
//!
//! - 1 clock: the times of the last sweep and the last poll, the next alert id, the last sequence.
//! - 2 destinations: the balance of removed destinations, a count, then each destination with its
//!   balance.
//! - 3 alerts: compressed with LZ4, sorted by id, and repeated as needed. Each alert is its id,
//!   changed, newest, tag (1: resolved, 2: pushed without endsAt, 4: followed by the milliseconds that
//!   tocsin has added to endsAt, 8: an event, followed by the time of its first push, 16: an event
//!   with a startsAt, 32: an event that feeds a switch, 64: `PagesMissed`, 128: ends with its paths, as in a record),
//!   path, labels, annotations, generator URL, startsAt, endsAt, updatedAt, and one byte of [`Progress`] per destination.
//! - 4 to 16: local delivery, including silences, the notification log and groups. See
//!   `delivery_snapshot`.
//! - 20 rejected: oldest first, each with its destination, labels, reason, time and count.
//! - 21 timeouts, 23 overdue alerts, 24 evidence and 25 withheld alerts: see `backup_snapshot`.
//! - 27 the direct path, 31 the awaited events, 32 the missed pages and 33 the lost events: likewise.
//! - 34 forwarding, which has replaced 30 event timeouts: see `ledger_snapshot`.
//! - 40 claims: pairs of an id and its `Claim`, as a value.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read as _};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use super::alerts_record::{paths_byte, read_grace_millis, read_paths};
use super::codec::{
    DecodeError, Reader, VERSION, Writer, read_balance, read_destination, write_balance,
    write_destination,
};
use super::delivery_snapshot;
use super::delivery_snapshot::SILENCE_OWNERS;
use super::ledger_snapshot::{self, EVENT_TIMEOUTS, FORWARDING};
use super::legacy::{self, v9, v12, v13};
use super::record::READABLE;
use super::record_kind::DELIVERY;
use crate::engine::engine::Engine;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::progress::Progress;
use crate::engine::forwarding::ledger::state::DestinationState;
use crate::engine::persist::backup_snapshot::{
    self, AT_PAGERS, AWAITED_EVENTS, DIRECT_PATH, EVIDENCE, FAILING_PAGERS, LOST_EVENTS,
    MISSED_PAGES, OPEN_FIRINGS, OVERDUE, TIMEOUTS, WITHHELD,
};
use crate::engine::store::alerts::{AlertSlot, Alerts, Origin, StoredAlert};
use crate::engine::store::claim::Claim;
use crate::engine::store::ends::Audience;
use crate::engine::store::ends::{Grace, GraceScope};
use crate::engine::store::limits::{StoreLimits, count_alertnames};
use crate::model::lz4::{Compressor, decompress_block};
use crate::model::{
    Alert, AlertId, Balance, Change, Destination, RejectedAlert, Sequence, Timestamp,
};

/// This many alert states replay in about two seconds.
const MAX_REPLAYED_STATES: u64 = 1_000_000;

pub(super) const MAGIC: &[u8] = b"tocsin";
const CLOCK: u8 = 1;
const DESTINATIONS: u8 = 2;
const ALERTS: u8 = 3;
/// An alerts section ends once it reaches this size.
const ALERTS_SECTION_BYTES: usize = 256 << 10;
const REJECTED: u8 = 20;
const CLAIMS: u8 = 40;
/// The maximum size of a section's number and length.
const MAX_HEADER_BYTES: usize = 11;
/// How many decoded alerts sections may wait to be inserted into the store.
const QUEUED_SECTIONS: usize = 8;

const RESOLVED: u8 = 1;
const TIMEOUT: u8 = 2;
const EXTENDED: u8 = 4;
const EVENT: u8 = 8;
const HAS_START: u8 = 16;
const SWITCH: u8 = 32;
const BACKUP: u8 = 64;
const PATHS: u8 = 128;

/// Alerts, each with its progress at every destination.
type FlaggedAlerts = Vec<(StoredAlert, Vec<Progress>)>;

/// A copy of the engine's state, for encoding on another thread. The alerts' strings are shared,
/// not cloned.
#[derive(Debug)]
pub struct Snapshot {
    /// The version in which `delivery` is encoded.
    pub(in crate::engine) version: u8,
    pub(in crate::engine) swept_at: Timestamp,
    pub(in crate::engine) polled_at: Timestamp,
    pub(in crate::engine) next_id: u64,
    pub(in crate::engine) sequence: Sequence,
    pub(in crate::engine) gone: Balance,
    pub(in crate::engine) destinations: Vec<(Destination, Balance)>,
    pub(in crate::engine) rejected: VecDeque<RejectedAlert>,
    pub(in crate::engine) alerts: FlaggedAlerts,
    pub(in crate::engine) delivery: Vec<(u8, Vec<u8>)>,
}

impl Snapshot {
    pub(in crate::engine) fn of(engine: &Engine) -> Self {
        let Engine { alerts, ledger, backup, delivery, .. } = engine;
        let stored = alerts.slots().map(|(slot, stored)| {
            let flags =
                ledger.destinations().iter().map(|state| state.progress(slot).durable()).collect();
            (stored.clone(), flags)
        });

        let mut sections = delivery_snapshot::sections(delivery);
        sections.extend(backup_snapshot::sections(delivery, backup));
        sections.extend(backup_snapshot::section(LOST_EVENTS, &ledger.lost_events));
        sections.extend(ledger_snapshot::section(ledger, alerts));
        sections.extend(backup_snapshot::section(CLAIMS, &alerts.claims()));

        Self {
            version: VERSION,
            swept_at: engine.swept_at,
            polled_at: engine.polled_at,
            next_id: alerts.next_id(),
            sequence: engine.sequence,
            gone: *ledger.gone(),
            destinations: ledger
                .destinations()
                .iter()
                .map(|state| (state.destination.clone(), state.balance))
                .collect(),
            rejected: ledger.rejected().cloned().collect(),
            alerts: stored.collect(),
            delivery: sections,
        }
    }

    pub fn encode(mut self, out: &mut dyn io::Write) -> io::Result<()> {
        self.alerts.sort_unstable_by_key(|(stored, _)| stored.id);
        out.write_all(MAGIC)?;
        out.write_all(&[VERSION])?;

        let mut clock = Writer::default();
        clock.time(self.swept_at);
        clock.time(self.polled_at);
        clock.number(self.next_id);
        clock.number(self.sequence.0);
        write_section(out, CLOCK, &clock.bytes)?;

        let mut destinations = Writer::default();
        write_balance(&mut destinations, &self.gone);
        destinations.number(self.destinations.len() as u64);
        for (destination, balance) in &self.destinations {
            write_destination(&mut destinations, destination);
            write_balance(&mut destinations, balance);
        }
        write_section(out, DESTINATIONS, &destinations.bytes)?;

        let mut rejected = Writer::default();
        for alert in &self.rejected {
            write_destination(&mut rejected, &alert.destination);
            rejected.labels(&alert.labels);
            rejected.text(&alert.reason);
            rejected.time(alert.at);
            rejected.number(alert.times);
        }
        write_section(out, REJECTED, &rejected.bytes)?;

        // Write in sections, so that the state is never in memory twice.
        let mut alerts = self.alerts.iter().peekable();
        let mut section = Writer::default();
        let mut compressor = Compressor::default();
        while let Some((stored, flags)) = alerts.next() {
            write_alert(&mut section, stored, flags);
            if section.bytes.len() >= ALERTS_SECTION_BYTES || alerts.peek().is_none() {
                write_section(out, ALERTS, compressor.compress(&section.bytes))?;
                section.bytes.clear();
            }
        }

        for (section, content) in &self.delivery {
            write_section(out, *section, content)?;
        }
        Ok(())
    }

    #[cfg(feature = "internals")]
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        // Writing to memory cannot fail.
        let written = self.encode(&mut bytes);
        debug_assert!(written.is_ok());
        bytes
    }

    /// Decodes a snapshot, and sends its alerts to `alerts` one section at a time.
    fn read(
        mut input: impl BufRead,
        alerts: &SyncSender<FlaggedAlerts>,
    ) -> Result<Self, DecodeError> {
        let (mut magic, mut version) = ([0; MAGIC.len()], [0]);
        input
            .read_exact(&mut magic)
            .and_then(|()| input.read_exact(&mut version))
            .map_err(unreadable)?;
        if magic != MAGIC {
            return Err(DecodeError::Invalid("header"));
        }
        if !READABLE.contains(&version[0]) {
            return Err(DecodeError::Version(version[0]));
        }

        let mut snapshot = Self {
            version: version[0],
            swept_at: Timestamp::ZERO,
            polled_at: Timestamp::ZERO,
            next_id: 1,
            sequence: Sequence(0),
            gone: Balance::default(),
            destinations: Vec::new(),
            rejected: VecDeque::new(),
            alerts: Vec::new(),
            delivery: Vec::new(),
        };

        while let Some((section, bytes)) = next_section(&mut input)? {
            let mut content = Reader::new(&bytes);
            match section {
                TIMEOUTS | OVERDUE | EVIDENCE | WITHHELD | FAILING_PAGERS | AT_PAGERS => {
                    snapshot.delivery.push((section, bytes))
                }
                CLOCK => snapshot.read_clock(&mut content)?,
                DESTINATIONS => snapshot.read_destinations(&mut content)?,
                // Sending fails only if the receiver has stopped, and then that side reports the
                // error.
                ALERTS => drop(alerts.send(read_alerts(&bytes, snapshot.destinations.len())?)),
                REJECTED => snapshot.read_rejected(&mut content)?,
                DELIVERY..=SILENCE_OWNERS
                | DIRECT_PATH
                | OPEN_FIRINGS
                | AWAITED_EVENTS
                | MISSED_PAGES
                | EVENT_TIMEOUTS
                | FORWARDING
                | CLAIMS
                | LOST_EVENTS => snapshot.delivery.push((section, bytes)),
                _ => {}
            }
        }
        Ok(snapshot)
    }

    /// Restores an engine. A second thread decodes while this one fills the store, so the whole
    /// snapshot is never in memory.
    pub(in crate::engine) fn restore(
        limits: StoreLimits,
        input: impl BufRead + Send,
    ) -> Result<Engine, DecodeError> {
        let (sender, parts) = sync_channel(QUEUED_SECTIONS);
        thread::scope(|scope| {
            let read = move || Self::read(input, &sender);
            let reading =
                thread::Builder::new().name("snapshot".to_owned()).spawn_scoped(scope, read);
            let reading = reading.map_err(unreadable)?;
            let mut alerts = Alerts::default();
            let mut flags = Vec::new();
            for (stored, own) in parts.into_iter().flatten() {
                flags.push((alerts.insert(stored), own));
            }
            if alerts.len() != flags.len() {
                return Err(DecodeError::Invalid("alert list with a duplicate"));
            }
            let snapshot = reading.join().map_err(|_panic| DecodeError::Invalid("snapshot"))??;
            snapshot.into_engine(limits, alerts, flags)
        })
    }

    fn read_clock(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.swept_at = reader.time("time of the last sweep")?;
        self.polled_at = reader.time("time of the last poll")?;
        self.next_id = reader.number("next id")?;
        self.sequence = Sequence(reader.number("sequence")?);
        if self.next_id >= u64::MAX / 2 || self.sequence.0 >= u64::MAX / 2 {
            return Err(DecodeError::Invalid("counter"));
        }
        Ok(())
    }

    fn read_destinations(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.gone = read_balance(reader)?;
        for _ in 0..reader.number("number of destinations")? {
            let destination = read_destination(reader)?;
            self.destinations.push((destination, read_balance(reader)?));
        }
        Ok(())
    }

    fn read_rejected(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        while !reader.is_empty() {
            self.rejected.push_back(RejectedAlert {
                destination: read_destination(reader)?,
                labels: reader.labels("label set")?,
                reason: reader.shared_text("reason")?,
                at: reader.time("time")?,
                times: reader.number("rejection count")?,
            });
        }
        Ok(())
    }

    fn into_engine(
        self,
        limits: StoreLimits,
        mut alerts: Alerts,
        flags: Vec<(AlertSlot, Vec<Progress>)>,
    ) -> Result<Engine, DecodeError> {
        alerts.reserve_ids(self.next_id);
        let states = self.destinations.into_iter();
        let mut destinations: Vec<DestinationState> = states
            .map(|(destination, balance)| DestinationState::new(destination, balance))
            .collect();
        for (slot, flags) in flags {
            for (state, progress) in destinations.iter_mut().zip(flags) {
                *state.progress_mut(slot) = progress;
            }
        }
        destinations.iter_mut().for_each(DestinationState::recount);
        let newest = alerts.iter().map(|stored| stored.newest).max().unwrap_or_default();
        let delivery = delivery_snapshot::restore(self.version, &self.delivery, &alerts)?;
        let mut engine = Engine {
            swept_at: self.swept_at,
            cleaned_at: self.swept_at,
            polled_at: self.polled_at,
            sequence: self.sequence.max(newest),
            snapshot_sequence: self.sequence,
            alertname_limit: count_alertnames(&limits, &alerts),
            ledger: Ledger::restore(destinations, self.gone, self.rejected),
            delivery: backup_snapshot::restore(delivery, &self.delivery)?,
            backup: backup_snapshot::restore_backup(&self.delivery)?,
            alerts,
            ..Engine::new(limits)
        };

        ledger_snapshot::restore(self.version, &mut engine.ledger, &engine.alerts, &self.delivery)?;
        if let Some((_, content)) = self.delivery.iter().find(|(it, _)| *it == LOST_EVENTS) {
            engine.ledger.lost_events = Reader::new(content).value("lost events")?;
        }
        if let Some((_, content)) = self.delivery.iter().find(|(it, _)| *it == CLAIMS) {
            let mut reader = Reader::new(content);
            engine.alerts.set_claims(if self.version <= v13::VERSION {
                v13::upgrade(reader.value("claims")?)
            } else {
                reader.value("claims")?
            });
        }
        engine.backup_on_restore();
        if self.version <= v9::VERSION {
            v9::upgrade(&mut engine);
        }
        if self.version <= v12::VERSION {
            v12::upgrade(&mut engine);
        }
        legacy::correct(&mut engine, self.version);
        Ok(engine)
    }
}

fn unreadable(error: io::Error) -> DecodeError {
    DecodeError::Unreadable(error.to_string())
}

/// The next section's number and content. `None` at the end of the input.
pub(super) fn next_section(input: &mut impl BufRead) -> Result<Option<(u8, Vec<u8>)>, DecodeError> {
    let mut header = Vec::new();
    for byte in input.by_ref().bytes() {
        header.push(byte.map_err(unreadable)?);
        // The length ends with its first byte below 128.
        if header.len() > MAX_HEADER_BYTES
            || (header.len() > 1 && header.last().is_some_and(|last| *last < 0x80))
        {
            break;
        }
    }
    if header.is_empty() {
        return Ok(None);
    }
    let mut header = Reader::new(&header);
    let (section, length) = (header.byte("section")?, header.number("section")?);
    let mut content = Vec::new();
    input.by_ref().take(length).read_to_end(&mut content).map_err(unreadable)?;
    if content.len() as u64 == length {
        Ok(Some((section, content)))
    } else {
        Err(DecodeError::Truncated("section"))
    }
}

fn read_alerts(section: &[u8], destinations: usize) -> Result<FlaggedAlerts, DecodeError> {
    let section = decompress_block(section).ok_or(DecodeError::Invalid("compression"))?;
    let reader = &mut Reader::new(&section);
    let mut alerts = Vec::new();
    let mut url = Arc::default();
    while !reader.is_empty() {
        let stored = read_alert(reader, &mut url)?;
        let flags = reader.fixed(destinations, "flags")?;
        alerts.push((stored, flags.iter().copied().map(Progress::from_stored).collect()));
    }
    Ok(alerts)
}

fn write_section(out: &mut dyn io::Write, section: u8, content: &[u8]) -> io::Result<()> {
    let mut header = Writer::default();
    header.byte(section);
    header.number(content.len() as u64);
    out.write_all(&header.bytes)?;
    out.write_all(content)
}

fn write_alert(writer: &mut Writer, stored: &StoredAlert, progress: &[Progress]) {
    let alert = &stored.alert;
    writer.number(stored.id.0);
    writer.number(stored.changed.0);
    writer.number(stored.newest.0);

    let resolved = if stored.phase == Change::Resolved { RESOLVED } else { 0 };
    let origin = match stored.origin {
        Origin::RuleEngine => 0,
        Origin::Event { has_start: false, .. } => EVENT,
        Origin::Event { has_start: true, .. } => EVENT | HAS_START,
        Origin::Switch => SWITCH,
        Origin::Backup => BACKUP,
    };
    let paths = paths_byte(stored.grace, stored.is_only_path);
    let has_paths = if paths == 0 { 0 } else { PATHS };
    let tag = resolved | origin | has_paths | if alert.timeout { TIMEOUT } else { 0 };
    if stored.grace.millis == 0 {
        writer.byte(tag);
    } else {
        writer.byte(tag | EXTENDED);
        writer.number(stored.grace.millis.into());
    }
    if let Origin::Event { fired_at, .. } = stored.origin {
        writer.time(fired_at);
    }
    if paths != 0 {
        writer.byte(paths);
    }

    writer.text(stored.path.as_deref().unwrap_or_default());
    writer.labels(&alert.labels);
    writer.labels(&alert.annotations);
    writer.text(&alert.generator_url);
    writer.time(alert.starts_at);
    writer.time(stored.end(Audience::Anyone));
    writer.time(alert.updated_at);
    writer.bytes.extend(progress.iter().map(|it| it.to_stored()));
}

pub(super) fn read_alert(
    reader: &mut Reader<'_>,
    last_url: &mut Arc<str>,
) -> Result<StoredAlert, DecodeError> {
    let id = AlertId(reader.number("id")?);
    let changed = Sequence(reader.number("sequence")?);
    let newest = Sequence(reader.number("sequence")?);
    if id.0 >= u64::MAX / 2 || newest.0 >= u64::MAX / 2 || changed > newest {
        return Err(DecodeError::Invalid("counter"));
    }

    let tag = reader.byte("tag")?;
    let millis = if tag & EXTENDED == 0 { 0 } else { read_grace_millis(reader)? };
    let origin = if tag & EVENT != 0 {
        Origin::Event { fired_at: reader.time("first push")?, has_start: tag & HAS_START != 0 }
    } else if tag & SWITCH != 0 {
        Origin::Switch
    } else if tag & BACKUP != 0 {
        Origin::Backup
    } else {
        Origin::RuleEngine
    };
    let (scope, is_only_path) =
        if tag & PATHS == 0 { (GraceScope::Everyone, false) } else { read_paths(reader)? };
    let grace = Grace { millis, scope };

    let path = reader.text("path")?;
    let alert = Alert {
        labels: reader.labels("label set")?,
        annotations: reader.labels("annotations")?,
        generator_url: reader.repeated_text(last_url, "generator URL")?,
        starts_at: reader.time("startsAt")?,
        ends_at: reader.time("endsAt")? - grace.length(),
        updated_at: reader.time("updatedAt")?,
        timeout: tag & TIMEOUT != 0,
    };

    let phase = if tag & RESOLVED != 0 { Change::Resolved } else { Change::Firing };
    let path = (!path.is_empty()).then(|| path.into());
    Ok(StoredAlert {
        id,
        alert: Arc::new(alert),
        phase,
        changed,
        newest,
        path,
        grace,
        origin,
        is_only_path,
        claim: Claim::default(),
    })
}

impl Engine {
    /// Restores a snapshot. Apply the later records with [`Self::replay`].
    pub fn restore(
        limits: StoreLimits,
        snapshot: impl BufRead + Send,
    ) -> Result<Self, DecodeError> {
        Snapshot::restore(limits, snapshot)
    }

    /// Copies the state, so that another thread can encode it.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        Snapshot::of(self)
    }

    /// Like [`Self::snapshot`], and resets the count of states that a startup would replay.
    pub fn begin_snapshot(&mut self) -> Snapshot {
        self.snapshot_sequence = self.sequence;
        self.snapshot()
    }

    /// Returns true, once, when a startup would have too much to replay. The journal cannot tell
    /// from its size, because a resend takes only five bytes.
    pub fn take_snapshot_request(&mut self) -> bool {
        let is_due = self.sequence.0 - self.snapshot_sequence.0
            >= MAX_REPLAYED_STATES.max(self.alerts.len() as u64);
        if is_due {
            self.snapshot_sequence = self.sequence;
        }
        is_due || self.delivery.silences.take_snapshot_request()
    }
}
