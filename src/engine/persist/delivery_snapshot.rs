//! The snapshot sections of *local delivery*, the built-in Alertmanager.
//!
//! A *snapshot* is the engine's whole state on disk, in numbered sections. Without these, a restart
//! would lose the silences and repeat every notification. A *value* is MessagePack, and the *plan*
//! is the compiled configuration.
//!
//! | section | content |
//! |---|---|
//! | 4 delivery | a value (cluster, next delivery id, next serial, grace, maintenance); balance |
//! | 5 plan | its definition as JSON |
//! | 6 silences | a value for each, in table order: silence, end of its retention |
//! | 7 log | a value for each, sorted by key: key, entry |
//! | 8 groups | sorted by serial; see `group_snapshot` |
//! | 9 | only in version 2, and ignored |
//! | 10 coverage | a value: which alerts need the backup; absent unless tocsin is a backup |
//! | 11 firings | a value: their ends, and until when inhibitors may be missing |
//! | 12 scheduler | a value: when it wakes, and what each lane has learned |
//! | 13 silence notes | a value: each silence's earlier ID, and each entry's replicas and routes |
//! | 16 silence owners | a value: the entries of each copy and handover |

use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::codec::{DecodeError, Reader, Writer, read_balance, write_balance};
use super::group_snapshot::{read_groups, write_group};
use super::legacy::{v2, v5, v12};
use crate::engine::cluster::Cluster;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::routing::plan::Plan;
use crate::engine::store::alerts::Alerts;
use crate::model::{LogEntry, LogKey, Silence, Timestamp};

pub(super) const DELIVERY: u8 = 4;
pub(super) const PLAN: u8 = 5;
pub(super) const SILENCES: u8 = 6;
pub(super) const LOG: u8 = 7;
pub(super) const GROUPS: u8 = 8;
const COVERAGE: u8 = 10;
pub(super) const FIRINGS: u8 = 11;
const SCHEDULER: u8 = 12;
const SILENCE_NOTES: u8 = 13;
pub(super) const SILENCE_OWNERS: u8 = 16;

/// Returns each section's number and content. They are encoded at once, because an encoded group is
/// smaller than a clone of it.
pub(crate) fn sections(delivery: &LocalDelivery) -> Vec<(u8, Vec<u8>)> {
    let mut state = Writer::default();
    state.value(&(
        delivery.cluster,
        delivery.outbox.next_delivery,
        delivery.dispatcher.next_serial,
        delivery.grace,
        delivery.maintenance_at,
    ));
    write_balance(&mut state, &delivery.balance);
    let mut sections = vec![(DELIVERY, state.bytes)];

    if let Some(plan) = &delivery.plan {
        sections.push((PLAN, plan.encode()));
    }

    let mut silences = Writer::default();
    for (silence, expires_at) in delivery.silences.iter() {
        silences.value(&(silence, expires_at));
    }
    sections.push((SILENCES, silences.bytes));

    let mut log = Writer::default();
    for (key, entry) in delivery.nflog.sorted() {
        log.value(&(key, entry));
    }
    sections.push((LOG, log.bytes));

    let mut groups = Writer::default();
    for group in delivery.dispatcher.groups() {
        write_group(&mut groups, group);
    }
    sections.push((GROUPS, groups.bytes));

    if let Some(needs) = &delivery.needs {
        let mut writer = Writer::default();
        writer.value(needs);
        sections.push((COVERAGE, writer.bytes));
    }

    let mut firings = Writer::default();
    firings.value(&(&delivery.firings, delivery.filled_at));
    sections.push((FIRINGS, firings.bytes));

    let (scheduler, mut lanes) = (&delivery.dispatcher.scheduler, Writer::default());
    lanes.value(&scheduler.stored());
    sections.push((SCHEDULER, lanes.bytes));

    let owners = delivery.silences.table().owners();
    let mut notes = Writer::default();
    notes.value(&(Vec::from_iter(owners.lineage.links()), &owners.clusters.statuses));
    sections.push((SILENCE_NOTES, notes.bytes));
    if !owners.by_id.is_empty() {
        let mut writer = Writer::default();
        writer.value(&owners.by_id);
        sections.push((SILENCE_OWNERS, writer.bytes));
    }

    sections
}

/// Rebuilds local delivery from its sections and the store.
pub(crate) fn restore(
    version: u8,
    sections: &[(u8, Vec<u8>)],
    alerts: &Alerts,
) -> Result<LocalDelivery, DecodeError> {
    let mut delivery = LocalDelivery::default();
    for (number, content) in sections {
        let mut reader = Reader::new(content);
        match *number {
            DELIVERY if version == v2::VERSION => {
                read_state::<v2::Cluster>(&mut delivery, &mut reader)?
            }
            DELIVERY => read_state::<Cluster>(&mut delivery, &mut reader)?,
            PLAN => read_plan(&mut delivery, content, alerts),
            SILENCES => {
                while !reader.is_empty() {
                    let (silence, expires_at): (Silence, Timestamp) = reader.value("silence")?;
                    delivery.silences.merge(silence, expires_at, Timestamp::ZERO);
                }
            }
            LOG => {
                while !reader.is_empty() {
                    let (key, entry): (LogKey, LogEntry) = reader.value("log entry")?;
                    delivery.nflog.merge(key, entry, Timestamp::ZERO);
                }
            }
            GROUPS => read_groups(version, &mut delivery, &mut reader, alerts)?,
            COVERAGE => delivery.needs = Some(reader.value("coverage")?),
            FIRINGS => (delivery.firings, delivery.filled_at) = reader.value("firings")?,
            // Version 5 paced by other rules, and a startup clears what the lanes have learned.
            SCHEDULER if version == v5::VERSION => {}
            SCHEDULER => delivery.dispatcher.scheduler.restore(reader.value("scheduler")?),
            SILENCE_NOTES => delivery.silences.restore_notes(reader.value("silence notes")?),
            SILENCE_OWNERS => delivery.silences.restore_owners(reader.value("silence owners")?),
            _ => {}
        }
    }

    // Recount, because groups are skipped if their plan cannot be read.
    let pending = delivery.count_pending();
    delivery.balance.accepted = delivery.balance.accepted - delivery.balance.pending + pending;
    delivery.balance.pending = pending;

    // Those versions recorded no origin for a copy that only a peer had sent.
    if version <= v12::VERSION {
        for (silence, _) in Arc::clone(delivery.silences.table()).iter() {
            delivery.silences.adopt_if_copy(silence);
        }
    }
    if version == v2::VERSION {
        v2::end_gate_flushes(&mut delivery);
    }
    Ok(delivery)
}

fn read_state<C: DeserializeOwned + Into<Cluster>>(
    delivery: &mut LocalDelivery,
    reader: &mut Reader<'_>,
) -> Result<(), DecodeError> {
    let (cluster, next_delivery, next_serial, grace, maintenance_at): (C, u64, u64, _, _) =
        reader.value("state")?;
    if next_delivery.max(next_serial) >= u64::MAX / 2 {
        return Err(DecodeError::Invalid("counter"));
    }
    delivery.cluster = cluster.into();
    delivery.grace = grace;
    delivery.maintenance_at = maintenance_at;
    delivery.outbox.next_delivery = next_delivery;
    delivery.dispatcher.next_serial = next_serial;
    delivery.balance = read_balance(reader)?;
    Ok(())
}

/// Skips a plan that this version cannot read. The plan applied at startup then rebuilds the
/// groups, and the notification log prevents duplicates.
fn read_plan(delivery: &mut LocalDelivery, definition: &[u8], alerts: &Alerts) {
    let Ok(definition) = Plan::decode(definition) else { return };
    let Ok(plan) = Plan::new(definition) else { return };
    delivery.silences.set_entries(&plan);
    delivery.inhibitor = Inhibitor::with_sources(&plan, delivery.grace, alerts);
    delivery.plan = Some(Arc::new(plan));
    v2::suspend_gate(delivery);
}
