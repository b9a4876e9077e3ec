//! Writes and reads the snapshot section with the rest of the forwarding ledger.
//!
//! The *ledger* records what is pending for each Alertmanager, or *destination*. Most of that is
//! stored with each alert. This section has what few alerts need: the firings that an Alertmanager
//! may not have flushed yet, and the timeouts of *events*, which no rule engine resends. Without
//! it, a restart of tocsin during an outage would lose the page of an alert that has already ended.
//!
//! In memory they are keyed by *slot*, the alert's index in the store, and here by alert ID,
//! because slots change in a restart.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::backup_snapshot;
use super::codec::{DecodeError, Reader};
use super::legacy::v12;
use crate::engine::forwarding::late::ended::EndedFiring;
use crate::engine::forwarding::late::only_paths::OnlyPaths;
use crate::engine::forwarding::late::state::Unflushed;
use crate::engine::forwarding::ledger::Ledger;
use crate::engine::forwarding::ledger::removed::Removed;
use crate::engine::forwarding::ledger::state::EventTimeout;
use crate::engine::store::alerts::{AlertSlot, Alerts};
use crate::model::{AlertId, Timestamp};

/// Versions 9 to 11 have only this: for each destination, when each event times out there.
pub(super) const EVENT_TIMEOUTS: u8 = 30;
pub(super) const FORWARDING: u8 = 34;

#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Stored<D> {
    tracks_since: Option<Timestamp>,
    /// In the order of the destinations. Those at the end are left out if they have nothing.
    destinations: Vec<D>,
    ended: BTreeMap<AlertId, EndedFiring>,
    removed: Vec<Removed>,
    /// Since version 14.
    #[serde(default, skip_serializing_if = "OnlyPaths::is_empty")]
    only_paths: OnlyPaths,
}

#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(in crate::engine) struct StoredDestination {
    pub(super) late_at: Timestamp,
    pub(super) unflushed: BTreeMap<AlertId, Unflushed>,
    pub(super) timeouts: BTreeMap<AlertId, EventTimeout>,
}

fn by_id<T: Copy>(all: &BTreeMap<AlertSlot, T>, alerts: &Alerts) -> BTreeMap<AlertId, T> {
    all.iter().filter_map(|(slot, it)| Some((alerts.at(*slot)?.id, *it))).collect()
}

fn by_slot<T>(all: BTreeMap<AlertId, T>, alerts: &Alerts) -> BTreeMap<AlertSlot, T> {
    all.into_iter().filter_map(|(id, it)| Some((alerts.slot_of_id(id)?, it))).collect()
}

pub(super) fn section(ledger: &Ledger, alerts: &Alerts) -> Option<(u8, Vec<u8>)> {
    let mut destinations = Vec::from_iter(ledger.destinations().iter().map(|state| {
        let (unflushed, timeouts) =
            (by_id(&state.unflushed, alerts), by_id(&state.timeouts, alerts));
        StoredDestination { late_at: state.late_at, unflushed, timeouts }
    }));
    while destinations
        .pop_if(|it| it.unflushed.is_empty() && it.timeouts.is_empty() && it.late_at.is_zero())
        .is_some()
    {}

    let (ended, removed) = (ledger.ended.all().clone(), ledger.removed.clone());
    let (tracks_since, only_paths) = (ledger.tracks_since, ledger.only_paths.clone());
    let stored = Stored { tracks_since, destinations, ended, removed, only_paths };
    backup_snapshot::section(FORWARDING, &stored)
}

pub(super) fn restore(
    version: u8,
    ledger: &mut Ledger,
    alerts: &Alerts,
    sections: &[(u8, Vec<u8>)],
) -> Result<(), DecodeError> {
    let mut stored = Stored::default();
    for (section, content) in sections {
        match *section {
            FORWARDING if version <= v12::VERSION => {
                stored = read::<v12::StoredDestination>(content)?
            }
            FORWARDING => stored = read::<StoredDestination>(content)?,
            EVENT_TIMEOUTS => stored.destinations = read_event_timeouts(content)?,
            _ => {}
        }
    }

    for (state, own) in ledger.destinations_mut().iter_mut().zip(stored.destinations) {
        (state.unflushed, state.timeouts) =
            (by_slot(own.unflushed, alerts), by_slot(own.timeouts, alerts));
        state.late_at = own.late_at;
    }
    stored.ended.into_iter().for_each(|(id, ended)| ledger.ended.insert(id, ended));
    (ledger.tracks_since, ledger.removed) = (stored.tracks_since, stored.removed);
    ledger.only_paths = stored.only_paths;
    Ok(())
}

fn read<D: DeserializeOwned + Into<StoredDestination>>(
    content: &[u8],
) -> Result<Stored<StoredDestination>, DecodeError> {
    let Stored::<D> { tracks_since, destinations, ended, removed, only_paths } =
        Reader::new(content).value("forwarding state")?;
    Ok(Stored {
        tracks_since,
        destinations: destinations.into_iter().map(D::into).collect(),
        ended,
        removed,
        only_paths,
    })
}

fn read_event_timeouts(content: &[u8]) -> Result<Vec<StoredDestination>, DecodeError> {
    let all: Vec<BTreeMap<AlertId, Option<Timestamp>>> =
        Reader::new(content).value("event timeouts")?;
    let upgrade = |timeouts: BTreeMap<_, Option<_>>| StoredDestination {
        timeouts: timeouts
            .into_iter()
            .map(|(id, at)| (id, at.map_or(EventTimeout::Unsent, EventTimeout::Until)))
            .collect(),
        ..StoredDestination::default()
    };
    Ok(all.into_iter().map(upgrade).collect())
}
