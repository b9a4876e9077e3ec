//! The whole state as bytes.
//!
//! A snapshot is the text `tocsin`, a version, and sections: each a number, the length of its content, the content.
//! A section that this version does not know is skipped, so that going back one version keeps what that version
//! knows.
//!
//! | section | content |
//! |---|---|
//! | 1 clock | time of the last sweep, of the last poll, next alert id, last sequence |
//! | 2 destinations | the balance of those gone; number of destinations; each: destination, balance |
//! | 3 alerts | compressed (`lz4`): one after the other, by id: id, changed, newest, tag (1: ended, 2: no endsAt given), path, labels, annotations, generator URL, startsAt, endsAt, updatedAt, and one byte of durable flags for each destination of section 2 |
//!
//! | 20 rejected | one after the other, the oldest first: destination, labels, reason, time, how often |
//!
//! Local delivery has sections of its own (`delivery_snapshot`).
//!
//! A balance is accepted, pending, the number of outcomes, and the count of each.

use std::collections::VecDeque;
use std::io::{self, Read as _};
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use super::alerts::{Alerts, Slot, Stored};
use super::codec::{DecodeError, Reader, Writer};
use super::delivery_snapshot::{self, COVERAGE, DELIVERY};
use super::engine::Engine;
use super::ledger::{DURABLE, DestinationState, Ledger};
use super::local_delivery::LocalDelivery;
use super::record::{READABLE, VERSION, push_destination, take_destination};
use crate::lz4::{Compressor, expand};
use crate::model::{
    Alert, AlertId, Balance, Change, Destination, RejectedAlert, Sequence, Timestamp,
};

pub(super) const MAGIC: &[u8] = b"tocsin";
const CLOCK: u8 = 1;
const DESTINATIONS: u8 = 2;
const ALERTS: u8 = 3;
/// A section of alerts ends when it has so many bytes.
const SECTION: usize = 256 << 10;
const REJECTED: u8 = 20;
/// The longest head of a section: its number and its length.
const MAX_HEAD: usize = 11;
/// How many sections of alerts may have been read that are not in the store yet.
const PARTS: usize = 8;

/// Counts beyond this are damage; the sum of any that pass stays far from overflow.
const LARGEST_COUNT: u64 = 1 << 48;

const ENDED: u8 = 1;
const TIMEOUT: u8 = 2;

/// Some alerts, and the durable flags of each destination.
type SomeAlerts = Vec<(Stored, Vec<u8>)>;

/// What an engine is made of again.
pub(super) struct Restored {
    pub(super) swept: Timestamp,
    pub(super) polled: Timestamp,
    pub(super) sequence: Sequence,
    pub(super) alerts: Alerts,
    pub(super) ledger: Ledger,
    pub(super) delivery: LocalDelivery,
}

/// The state at one moment, to be encoded elsewhere: making one clones no text.
#[derive(Debug)]
pub struct Snapshot {
    /// The version in which `delivery` is encoded.
    pub(super) version: u8,
    pub(super) swept: Timestamp,
    pub(super) polled: Timestamp,
    pub(super) next_id: u64,
    pub(super) sequence: Sequence,
    pub(super) gone: Balance,
    pub(super) destinations: Vec<(Destination, Balance)>,
    pub(super) rejected: VecDeque<RejectedAlert>,
    pub(super) alerts: SomeAlerts,
    pub(super) delivery: Vec<(u8, Vec<u8>)>,
}

impl Snapshot {
    pub(super) fn of(engine: &Engine) -> Self {
        let Engine { alerts, ledger, delivery, .. } = engine;
        let stored = alerts.slots().map(|(slot, stored)| {
            let flags =
                ledger.destinations().iter().map(|state| state.durable_flags(slot)).collect();
            (stored.clone(), flags)
        });
        Self {
            version: VERSION,
            swept: engine.swept,
            polled: engine.polled,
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
            delivery: delivery_snapshot::sections(delivery),
        }
    }

    /// Writes the snapshot.
    pub fn encode(mut self, out: &mut dyn io::Write) -> io::Result<()> {
        self.alerts.sort_unstable_by_key(|(stored, _)| stored.id);
        out.write_all(MAGIC)?;
        out.write_all(&[VERSION])?;
        let mut clock = Writer::default();
        clock.time(self.swept);
        clock.time(self.polled);
        clock.number(self.next_id);
        clock.number(self.sequence.0);
        write_section(out, CLOCK, &clock.bytes)?;
        let mut destinations = Writer::default();
        push_balance(&mut destinations, &self.gone);
        destinations.number(self.destinations.len() as u64);
        for (destination, balance) in &self.destinations {
            push_destination(&mut destinations, destination);
            push_balance(&mut destinations, balance);
        }
        write_section(out, DESTINATIONS, &destinations.bytes)?;
        let mut rejected = Writer::default();
        for alert in &self.rejected {
            push_destination(&mut rejected, &alert.destination);
            rejected.labels(&alert.labels);
            rejected.text(&alert.reason);
            rejected.time(alert.at);
            rejected.number(alert.times);
        }
        write_section(out, REJECTED, &rejected.bytes)?;
        // In sections, so that the state is never in memory twice.
        let mut alerts = self.alerts.iter().peekable();
        let (mut section, mut compressor) = (Writer::default(), Compressor::default());
        while let Some((stored, flags)) = alerts.next() {
            push_alert(&mut section, stored, flags);
            if section.bytes.len() >= SECTION || alerts.peek().is_none() {
                write_section(out, ALERTS, compressor.compress(&section.bytes))?;
                section.bytes.clear();
            }
        }
        for (section, content) in &self.delivery {
            write_section(out, *section, content)?;
        }
        Ok(())
    }

    /// The snapshot as bytes.
    #[cfg(feature = "internals")]
    #[must_use]
    pub fn into_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        // Writing to memory cannot fail.
        let written = self.encode(&mut bytes);
        debug_assert!(written.is_ok());
        bytes
    }

    /// Reads a snapshot, and gives away its alerts, some at a time.
    fn read(
        mut input: impl io::BufRead,
        alerts: &SyncSender<SomeAlerts>,
    ) -> Result<Self, DecodeError> {
        let (mut beginning, mut version) = ([0; MAGIC.len()], [0]);
        input
            .read_exact(&mut beginning)
            .and_then(|()| input.read_exact(&mut version))
            .map_err(unreadable)?;
        if beginning != MAGIC {
            return Err(DecodeError::Invalid("beginning"));
        }
        if !READABLE.contains(&version[0]) {
            return Err(DecodeError::Version(version[0]));
        }
        let mut snapshot = Self {
            version: version[0],
            swept: Timestamp::ZERO,
            polled: Timestamp::ZERO,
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
                CLOCK => snapshot.take_clock(&mut content)?,
                DESTINATIONS => snapshot.take_destinations(&mut content)?,
                // Whoever takes them has found a fault, and says so.
                ALERTS => drop(alerts.send(take_alerts(&bytes, snapshot.destinations.len())?)),
                REJECTED => snapshot.take_rejected(&mut content)?,
                DELIVERY..=COVERAGE => snapshot.delivery.push((section, bytes)),
                _ => {}
            }
        }
        Ok(snapshot)
    }

    /// Reads a snapshot, and puts its alerts into a store: a second thread reads meanwhile, and the bytes are never all in
    /// memory.
    pub(super) fn restore(input: impl io::BufRead + Send) -> Result<Restored, DecodeError> {
        let (sender, parts) = sync_channel(PARTS);
        thread::scope(|scope| {
            let read = move || Self::read(input, &sender);
            let reading =
                thread::Builder::new().name("snapshot".to_owned()).spawn_scoped(scope, read);
            let reading = reading.map_err(unreadable)?;
            let (mut alerts, mut flags) = (Alerts::default(), Vec::new());
            for (stored, own) in parts.into_iter().flatten() {
                flags.push((alerts.insert(stored), own));
            }
            if alerts.len() != flags.len() {
                return Err(DecodeError::Invalid("alert: it is there twice"));
            }
            let snapshot = reading.join().map_err(|_panic| DecodeError::Invalid("snapshot"))??;
            snapshot.into_parts(alerts, flags)
        })
    }

    fn take_clock(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.swept = reader.time("time of the last sweep")?;
        self.polled = reader.time("time of the last poll")?;
        self.next_id = reader.number("next id")?;
        self.sequence = Sequence(reader.number("sequence")?);
        if self.next_id >= u64::MAX / 2 || self.sequence.0 >= u64::MAX / 2 {
            return Err(DecodeError::Invalid("counter"));
        }
        Ok(())
    }

    fn take_destinations(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        self.gone = take_balance(reader)?;
        for _ in 0..reader.number("number of destinations")? {
            let destination = take_destination(reader)?;
            self.destinations.push((destination, take_balance(reader)?));
        }
        Ok(())
    }

    fn take_rejected(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        while !reader.is_empty() {
            self.rejected.push_back(RejectedAlert {
                destination: take_destination(reader)?,
                labels: reader.labels("label set")?,
                reason: reader.shared_text("reason")?,
                at: reader.time("time")?,
                times: reader.number("how often")?,
            });
        }
        Ok(())
    }

    fn into_parts(
        self,
        mut alerts: Alerts,
        flags: Vec<(Slot, Vec<u8>)>,
    ) -> Result<Restored, DecodeError> {
        alerts.reserve_ids(self.next_id);
        let states = self.destinations.into_iter();
        let mut destinations: Vec<DestinationState> = states
            .map(|(destination, balance)| DestinationState::new(destination, balance))
            .collect();
        for (slot, flags) in flags {
            destinations
                .iter_mut()
                .zip(flags)
                .for_each(|(state, flags)| state.set_flags(slot, flags));
        }
        destinations.iter_mut().for_each(DestinationState::recount);
        Ok(Restored {
            swept: self.swept,
            polled: self.polled,
            sequence: self.sequence,
            ledger: Ledger::restore(destinations, self.gone, self.rejected),
            delivery: delivery_snapshot::restore(self.version, &self.delivery, &alerts)?,
            alerts,
        })
    }
}

fn unreadable(error: io::Error) -> DecodeError {
    DecodeError::Unreadable(error.to_string())
}

/// The number of the next section and its content; `None` at the end.
pub(super) fn next_section(
    input: &mut impl io::BufRead,
) -> Result<Option<(u8, Vec<u8>)>, DecodeError> {
    let mut head = Vec::new();
    for byte in input.by_ref().bytes() {
        head.push(byte.map_err(unreadable)?);
        // The length ends with its first byte below 128.
        if head.len() > MAX_HEAD || (head.len() > 1 && head.last().is_some_and(|last| *last < 0x80))
        {
            break;
        }
    }
    if head.is_empty() {
        return Ok(None);
    }
    let mut head = Reader::new(&head);
    let (section, length) = (head.byte("section")?, head.number("section")?);
    let mut content = Vec::new();
    input.by_ref().take(length).read_to_end(&mut content).map_err(unreadable)?;
    if content.len() as u64 == length {
        Ok(Some((section, content)))
    } else {
        Err(DecodeError::Truncated("section"))
    }
}

fn take_alerts(section: &[u8], destinations: usize) -> Result<SomeAlerts, DecodeError> {
    let section = expand(section).ok_or(DecodeError::Invalid("compression"))?;
    let reader = &mut Reader::new(&section);
    let (mut alerts, mut url) = (Vec::new(), Arc::default());
    while !reader.is_empty() {
        let stored = take_alert(reader, &mut url)?;
        let flags = reader.fixed(destinations, "flags")?;
        if flags.iter().any(|flags| flags & !DURABLE != 0) {
            return Err(DecodeError::Invalid("flag"));
        }
        alerts.push((stored, flags.to_vec()));
    }
    Ok(alerts)
}

fn write_section(out: &mut dyn io::Write, section: u8, content: &[u8]) -> io::Result<()> {
    let mut head = Writer::default();
    head.byte(section);
    head.number(content.len() as u64);
    out.write_all(&head.bytes)?;
    out.write_all(content)
}

pub(super) fn push_balance(writer: &mut Writer, balance: &Balance) {
    writer.number(balance.accepted);
    writer.number(balance.pending);
    writer.number(balance.outcomes.len() as u64);
    balance.outcomes.iter().for_each(|count| writer.number(*count));
}

pub(super) fn take_balance(reader: &mut Reader<'_>) -> Result<Balance, DecodeError> {
    let accepted = reader.number("balance")?;
    let pending = reader.number("balance")?;
    let mut balance = Balance { accepted, pending, ..Balance::default() };
    let count = reader.number("balance")?;
    for place in 0..count {
        let value = reader.number("balance")?;
        let place = usize::try_from(place).unwrap_or(usize::MAX);
        *balance.outcomes.get_mut(place).ok_or(DecodeError::Invalid("outcome"))? = value;
    }
    let sum =
        balance.outcomes.iter().try_fold(balance.pending, |sum, count| sum.checked_add(*count));
    if sum != Some(balance.accepted) || balance.accepted >= LARGEST_COUNT {
        return Err(DecodeError::Invalid("balance"));
    }
    Ok(balance)
}

fn push_alert(writer: &mut Writer, stored: &Stored, flags: &[u8]) {
    let alert = &stored.alert;
    writer.number(stored.id.0);
    writer.number(stored.changed.0);
    writer.number(stored.newest.0);
    let ended = if stored.phase == Change::Resolved { ENDED } else { 0 };
    writer.byte(ended | if alert.timeout { TIMEOUT } else { 0 });
    writer.text(stored.path.as_deref().unwrap_or_default());
    writer.labels(&alert.labels);
    writer.labels(&alert.annotations);
    writer.text(&alert.generator_url);
    writer.time(alert.starts_at);
    writer.time(alert.ends_at);
    writer.time(alert.updated_at);
    writer.bytes.extend_from_slice(flags);
}

pub(super) fn take_alert(
    reader: &mut Reader<'_>,
    last_url: &mut Arc<str>,
) -> Result<Stored, DecodeError> {
    let id = AlertId(reader.number("id")?);
    let changed = Sequence(reader.number("sequence")?);
    let newest = Sequence(reader.number("sequence")?);
    if id.0 >= u64::MAX / 2 || newest.0 >= u64::MAX / 2 || changed > newest {
        return Err(DecodeError::Invalid("counter"));
    }
    let tag = reader.byte("tag")?;
    let path = reader.text("path")?;
    let alert = Alert {
        labels: reader.labels("label set")?,
        annotations: reader.labels("annotations")?,
        generator_url: reader.repeated_text(last_url, "generator URL")?,
        starts_at: reader.time("startsAt")?,
        ends_at: reader.time("endsAt")?,
        updated_at: reader.time("updatedAt")?,
        timeout: tag & TIMEOUT != 0,
    };
    let phase = if tag & ENDED != 0 { Change::Resolved } else { Change::Firing };
    let path = (!path.is_empty()).then(|| path.into());
    Ok(Stored { id, alert: Arc::new(alert), phase, changed, newest, path })
}
