//! The snapshot section of the fallback's [`Timeouts`]: one value. It is absent unless tocsin is a
//! fallback to which a rule engine has pushed.

use super::codec::{DecodeError, Reader, Writer};
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::fallback::timeouts::Timeouts;

pub(super) const TIMEOUTS: u8 = 21;

pub(super) fn section(delivery: &LocalDelivery) -> Option<(u8, Vec<u8>)> {
    let timeouts = &delivery.coverage.as_ref()?.timeouts;
    (*timeouts != Timeouts::default()).then(|| {
        let mut writer = Writer::default();
        writer.value(timeouts);
        (TIMEOUTS, writer.bytes)
    })
}

pub(super) fn restore(
    mut delivery: LocalDelivery,
    sections: &[(u8, Vec<u8>)],
) -> Result<LocalDelivery, DecodeError> {
    let section = sections.iter().find(|(number, _)| *number == TIMEOUTS);
    if let Some((coverage, (_, content))) = delivery.coverage.as_mut().zip(section) {
        coverage.timeouts = Reader::new(content).value("timeouts")?;
    }
    Ok(delivery)
}
