//! Decodes the snapshots of journal version 1, so that an upgrade keeps its alerts and open
//! incidents.
//!
//! A *snapshot* is the engine's whole state on disk. Each section is its number, its length and its
//! content. A *destination* is an Alertmanager, a *balance* counts pending and finished changes,
//! and the *plan* is the compiled configuration.
//!
//! | section | content |
//! |---|---|
//! | 1 clock | time of the last sweep, next alert id, last sequence |
//! | 2 destinations | balance of removed ones; a list of destination, drained flag, balance |
//! | 3 alerts | as in version 2, but uncompressed and with other flags |
//! | 4 delivery | cluster, next delivery id, next group serial, two optional times, balance |
//! | 5 plan | its JSON |
//! | 6 silences, 7 log | one after the other |
//! | 8 groups | see `group` |
//! | 9 fallback, 10 contacts | the backup's timers, which restart |

use std::collections::BTreeMap;
use std::io::BufRead;
use std::sync::Arc;

use super::values::{flag, integration, list, log_entry, receiver_data, rest, silence};
use crate::engine::persist::codec::{DecodeError, Reader, read_balance, read_destination};
use crate::engine::persist::snapshot::{MAGIC, next_section, read_alert};
use crate::engine::store::alerts::StoredAlert;
use crate::model::{AlertId, Balance, Destination, LabelSet, LogEntry, LogKey, Silence, Timestamp};

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) swept_at: Timestamp,
    pub(super) next_id: u64,
    pub(super) sequence: u64,
    pub(super) gone: Balance,
    /// With true for one that is being drained.
    pub(super) destinations: Vec<(Destination, bool, Balance)>,
    /// With one byte of flags per destination.
    pub(super) alerts: Vec<(StoredAlert, Vec<u8>)>,
    pub(super) delivery_balance: Balance,
    pub(super) plan: Vec<u8>,
    pub(super) silences: Vec<(Silence, Timestamp)>,
    pub(super) log: Vec<(LogKey, LogEntry)>,
    pub(super) groups: Vec<Group>,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) route: Route,
    pub(super) labels: LabelSet,
    /// `None` during a flush.
    pub(super) next_flush: Option<Timestamp>,
    pub(super) members: BTreeMap<AlertId, Member>,
}

#[derive(Debug)]
pub(super) enum Route {
    /// An index into the plan's routes.
    Planned(u64),
    /// A reload removed it. The options are JSON.
    Removed { key: Arc<str>, id: Arc<str>, options: Vec<u8> },
}

/// One bit per integration.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) pending: u64,
    pub(super) notified: u64,
    pub(super) unconfirmed: u64,
}

pub(super) fn decode(mut input: impl BufRead) -> Result<State, DecodeError> {
    input.consume(MAGIC.len() + 1);
    let mut state = State::default();

    while let Some((section, content)) = next_section(&mut input)? {
        let reader = &mut Reader::new(&content);
        match section {
            1 => {
                state.swept_at = reader.time("time of the last sweep")?;
                state.next_id = reader.number("next id")?;
                state.sequence = reader.number("sequence")?;
            }
            2 => {
                state.gone = read_balance(reader)?;
                state.destinations = list(reader, |reader| {
                    Ok((read_destination(reader)?, flag(reader)?, read_balance(reader)?))
                })?;
            }
            3 => {
                let count = state.destinations.len();
                let mut url = Arc::default();
                state.alerts.extend(rest(reader, |reader| {
                    Ok((read_alert(reader, &mut url)?, reader.fixed(count, "flags")?.to_vec()))
                })?);
            }
            4 => state.delivery_balance = delivery_balance(reader)?,
            5 => state.plan = content,
            6 => state.silences = rest(reader, silence)?,
            7 => state.log = rest(reader, log_entry)?,
            8 => state.groups = rest(reader, group)?,
            _ => {}
        }
    }
    Ok(state)
}

fn delivery_balance(reader: &mut Reader<'_>) -> Result<Balance, DecodeError> {
    for what in ["position", "settled", "delivery", "serial"] {
        reader.number(what)?;
    }
    for what in ["start time", "maintenance time"] {
        flag(reader)?.then(|| reader.time(what)).transpose()?;
    }
    read_balance(reader)
}

fn group(reader: &mut Reader<'_>) -> Result<Group, DecodeError> {
    const ROUTED: u8 = 1;
    const NEXT_FLUSH: u8 = 4;
    const FLUSHING: u8 = 8;
    reader.number("serial")?;
    let tag = reader.byte("tag")?;
    let route = if tag & ROUTED == 0 {
        let key = reader.shared_text("route key")?;
        let id = reader.shared_text("route id")?;
        Route::Removed { key, id, options: reader.bytes("route options")?.to_vec() }
    } else {
        Route::Planned(reader.number("route")?)
    };
    let labels = reader.labels("group labels")?;
    let next_flush = (tag & NEXT_FLUSH != 0).then(|| reader.time("next flush")).transpose()?;
    list(reader, |reader| reader.text("time interval"))?;
    let mut members = list(reader, member)?.into_iter().collect();
    if tag & FLUSHING != 0 {
        undo_flush(reader, &mut members)?;
    }
    Ok(Group { route, labels, next_flush, members })
}

fn member(reader: &mut Reader<'_>) -> Result<(AlertId, Member), DecodeError> {
    let id = AlertId(reader.number("id")?);
    let member = Member {
        pending: reader.number("pending")?,
        notified: reader.number("notified")?,
        unconfirmed: reader.number("unconfirmed")?,
    };
    reader.byte("state")?;
    Ok((id, member))
}

/// Returns the pending changes of a running flush to the members, and marks the requests that had
/// no response.
fn undo_flush(
    reader: &mut Reader<'_>,
    members: &mut BTreeMap<AlertId, Member>,
) -> Result<(), DecodeError> {
    reader.time("tick")?;
    reader.time("deadline")?;
    reader.byte("phase")?;
    reader.bytes("route options")?;
    let alerts = list(reader, |reader| {
        let id = AlertId(reader.number("id")?);
        reader.number("hash")?;
        reader.byte("tag")?;
        reader.time("updatedAt")?;
        Ok((id, reader.number("pending")?, reader.byte("suppression")? != 0))
    })?;
    let unconfirmed = list(reader, unconfirmed_run)?.into_iter().fold(0, |all, bit| all | bit);
    for (id, pending, is_muted) in alerts {
        let Some(member) = members.get_mut(&id) else { continue };
        member.pending |= pending;
        member.unconfirmed |= if is_muted { 0 } else { unconfirmed & pending };
    }
    Ok(())
}

/// Returns the integration's bit if a request may have arrived without a response, and 0 otherwise.
fn unconfirmed_run(reader: &mut Reader<'_>) -> Result<u64, DecodeError> {
    const UNCONFIRMED: u8 = 2;
    const IN_FLIGHT: u8 = 1;
    const DELIVERED: u8 = 4;
    integration(reader)?;
    let tag = reader.byte("tag")?;
    let bit = reader.byte("bit")?;
    let state = reader.byte("state")?;
    reader.time("backoff")?;
    for what in ["reason", "delivery", "attempts"] {
        reader.number(what)?;
    }
    reader.time("start")?;
    receiver_data(reader)?;
    if flag(reader)? {
        reader.text("error")?;
        reader.byte("reason")?;
    }
    let is_unconfirmed = state == IN_FLIGHT || (tag & UNCONFIRMED != 0 && state != DELIVERED);
    // The bit is stored plus one; 0 means that a reload removed the integration.
    let mask = bit.checked_sub(1).and_then(|bit| 1_u64.checked_shl(bit.into()));
    Ok(mask.filter(|_| is_unconfirmed).unwrap_or(0))
}
