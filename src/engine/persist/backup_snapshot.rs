//! Writes and reads the snapshot sections of the code that pages the *backup*, the receiver that
//! tocsin notifies when Alertmanager does not.
//!
//! A snapshot is the engine's whole state on disk, in numbered sections. Each of these is one
//! MessagePack value, and is absent while that is empty. Without them, a tocsin that restarts
//! during an outage would forget which alerts Alertmanager had already paged.

use serde::Serialize;

use super::codec::{DecodeError, Reader, Writer};
use crate::engine::backup::outcome::open::OpenFirings;
use crate::engine::backup::state::Backup;
use crate::engine::dispatch::local_delivery::LocalDelivery;

pub(super) const TIMEOUTS: u8 = 21;
pub(super) const OVERDUE: u8 = 23;
pub(super) const EVIDENCE: u8 = 24;
pub(super) const WITHHELD: u8 = 25;
/// Follows `EVIDENCE`, of which it is a part.
pub(super) const FAILING_PAGERS: u8 = 26;
pub(super) const DIRECT_PATH: u8 = 27;
/// Follows `EVIDENCE` too.
pub(super) const AT_PAGERS: u8 = 28;
pub(super) const OPEN_FIRINGS: u8 = 29;
pub(super) const AWAITED_EVENTS: u8 = 31;
pub(super) const MISSED_PAGES: u8 = 32;
pub(super) const LOST_EVENTS: u8 = 33;

pub(super) fn sections(
    delivery: &LocalDelivery,
    backup: &Backup,
) -> impl Iterator<Item = (u8, Vec<u8>)> {
    let sections = delivery.needs.iter().flat_map(|needs| {
        [
            section(OVERDUE, &needs.overdue),
            section(EVIDENCE, &needs.evidence),
            section(WITHHELD, &needs.withheld),
            section(FAILING_PAGERS, &needs.evidence.failing),
            section(AT_PAGERS, &needs.evidence.at_pagers),
        ]
    });
    let firings = backup.outcomes.as_ref().map(OpenFirings::stored);
    (section(TIMEOUTS, &delivery.timeouts).into_iter())
        .chain(sections.flatten())
        .chain(section(DIRECT_PATH, &delivery.direct))
        .chain(section(OPEN_FIRINGS, &firings))
        .chain(section(AWAITED_EVENTS, &backup.awaited))
        .chain(section(MISSED_PAGES, &backup.missed))
}

pub(super) fn section<T: Serialize + Default + PartialEq>(
    number: u8,
    value: &T,
) -> Option<(u8, Vec<u8>)> {
    (*value != T::default()).then(|| {
        let mut writer = Writer::default();
        writer.value(value);
        (number, writer.bytes)
    })
}

pub(super) fn restore(
    mut delivery: LocalDelivery,
    sections: &[(u8, Vec<u8>)],
) -> Result<LocalDelivery, DecodeError> {
    if let Some((_, content)) = sections.iter().find(|(number, _)| *number == DIRECT_PATH) {
        delivery.direct = Reader::new(content).value("direct path")?;
    }
    if let Some((_, content)) = sections.iter().find(|(number, _)| *number == TIMEOUTS) {
        delivery.timeouts = Reader::new(content).value("timeouts")?;
    }

    let Some(needs) = &mut delivery.needs else { return Ok(delivery) };
    for (number, content) in sections {
        match *number {
            OVERDUE => needs.overdue = Reader::new(content).value("overdue alerts")?,
            EVIDENCE => needs.evidence = Reader::new(content).value("evidence")?,
            WITHHELD => needs.withheld = Reader::new(content).value("withheld alerts")?,
            FAILING_PAGERS => {
                needs.evidence.failing = Reader::new(content).value("failing pagers")?;
            }
            AT_PAGERS => {
                needs.evidence.at_pagers = Reader::new(content).value("alerts at pagers")?;
            }
            _ => {}
        }
    }
    Ok(delivery)
}

pub(super) fn restore_backup(sections: &[(u8, Vec<u8>)]) -> Result<Backup, DecodeError> {
    let mut backup = Backup::default();
    for (number, content) in sections {
        let mut reader = Reader::new(content);
        match *number {
            OPEN_FIRINGS => {
                backup.outcomes = Some(OpenFirings::restored(reader.value("open firings")?));
            }
            AWAITED_EVENTS => backup.awaited = reader.value("awaited events")?,
            MISSED_PAGES => backup.missed = reader.value("missed pages")?,
            _ => {}
        }
    }
    Ok(backup)
}
