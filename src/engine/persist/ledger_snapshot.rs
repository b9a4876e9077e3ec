//! The snapshot's section with what the ledger knows besides each alert's progress.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::backup_snapshot;
use super::codec::{DecodeError, Reader};
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::ended::EndedFiring;
use crate::engine::forwarding::ledger::removed::Removed;
use crate::model::AlertId;

pub(super) const FORWARDING: u8 = 34;

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Stored {
    ended: BTreeMap<AlertId, EndedFiring>,
    removed: Vec<Removed>,
}

pub(super) fn section(ledger: &Ledger) -> Option<(u8, Vec<u8>)> {
    let stored = Stored { ended: ledger.ended.clone(), removed: ledger.removed.clone() };
    backup_snapshot::section(FORWARDING, &stored)
}

pub(super) fn restore(ledger: &mut Ledger, sections: &[(u8, Vec<u8>)]) -> Result<(), DecodeError> {
    let Some((_, content)) = sections.iter().find(|(it, _)| *it == FORWARDING) else {
        return Ok(());
    };
    let stored: Stored = Reader::new(content).value("forwarding state")?;
    (ledger.ended, ledger.removed) = (stored.ended, stored.removed);
    Ok(())
}
