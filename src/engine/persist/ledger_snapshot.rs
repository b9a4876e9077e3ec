//! The snapshot's section with what the ledger knows besides each alert's progress.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::backup_snapshot;
use super::codec::{DecodeError, Reader};
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::ended::EndedFiring;
use crate::engine::forwarding::ledger::exposure::{Exposure, Unseen};
use crate::engine::forwarding::ledger::removed::Removed;
use crate::engine::store::alerts::Alerts;
use crate::model::{AlertId, Timestamp};

/// Versions 9 to 11 have only this: for each destination, its kept events with their timeouts there.
pub(super) const KEPT_EVENTS: u8 = 30;
pub(super) const FORWARDING: u8 = 34;

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Stored {
    tracks_since: Option<Timestamp>,
    /// In the order of the destinations. Those at the end are left out if they have nothing.
    destinations: Vec<StoredDestination>,
    ended: BTreeMap<AlertId, EndedFiring>,
    removed: Vec<Removed>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct StoredDestination {
    late_at: Timestamp,
    unseen: BTreeMap<AlertId, Unseen>,
}

pub(super) fn section(ledger: &Ledger, alerts: &Alerts) -> Option<(u8, Vec<u8>)> {
    let mut destinations = Vec::from_iter(ledger.destinations().iter().map(|state| {
        let unseen = state.unseen.iter().filter_map(|(slot, it)| Some((alerts.at(*slot)?.id, *it)));
        StoredDestination { late_at: state.late_at, unseen: unseen.collect() }
    }));
    while destinations.pop_if(|it| it.unseen.is_empty() && it.late_at.is_zero()).is_some() {}

    let (ended, removed) = (ledger.ended.clone(), ledger.removed.clone());
    let stored = Stored { tracks_since: ledger.tracks_since, destinations, ended, removed };
    backup_snapshot::section(FORWARDING, &stored)
}

pub(super) fn restore(
    ledger: &mut Ledger,
    alerts: &Alerts,
    sections: &[(u8, Vec<u8>)],
) -> Result<(), DecodeError> {
    let mut stored = Stored::default();
    for (section, content) in sections {
        match *section {
            FORWARDING => stored = Reader::new(content).value("forwarding state")?,
            KEPT_EVENTS => stored.destinations = read_kept_events(content)?,
            _ => {}
        }
    }

    for (state, own) in ledger.destinations_mut().iter_mut().zip(stored.destinations) {
        let unseen = own.unseen.into_iter();
        state.unseen = unseen.filter_map(|(id, it)| Some((alerts.slot_of_id(id)?, it))).collect();
        state.late_at = own.late_at;
    }
    ledger.tracks_since = stored.tracks_since;
    (ledger.ended, ledger.removed) = (stored.ended, stored.removed);
    Ok(())
}

fn read_kept_events(content: &[u8]) -> Result<Vec<StoredDestination>, DecodeError> {
    let all: Vec<BTreeMap<AlertId, Option<Timestamp>>> =
        Reader::new(content).value("kept events")?;
    let upgrade = |kept: BTreeMap<_, _>| StoredDestination {
        late_at: Timestamp::ZERO,
        unseen: kept
            .into_iter()
            .map(|(id, at)| (id, Unseen::kept(Exposure::of_kept(at))))
            .collect(),
    };
    Ok(all.into_iter().map(upgrade).collect())
}
