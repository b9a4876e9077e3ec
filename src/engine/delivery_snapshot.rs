//! Local delivery in a snapshot: the sections after those of `snapshot`.
//!
//! | section | content |
//! |---|---|
//! | 4 delivery | a value: cluster, next delivery, next serial of a group, memory, maintenance time; then the balance |
//! | 5 plan | its definition as JSON |
//! | 6 silences | a value for each, in the order of their table: silence, until when it is kept |
//! | 7 log | a value for each, by key: key, entry |
//! | 8 groups | one after the other, by serial: `push_group` |
//! | 9 | only in version 2, and ignored |
//! | 10 coverage | a value; absent unless tocsin is a fallback |

use std::collections::HashSet;
use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::action::Cluster;
use super::alerts::Alerts;
use super::codec::{DecodeError, Reader, Writer};
use super::flush::{Content, Flush, FlushAlert};
use super::group::{AggregationGroup, Member};
use super::inhibit::Inhibitor;
use super::legacy::v2;
use super::local_delivery::LocalDelivery;
use super::nflog::alert_hash;
use super::plan::{Plan, PlannedReceiver};
use super::route::{RouteOptions, group_key};
use super::run::{Run, RunState};
use super::snapshot::{push_balance, take_balance};
use crate::model::{
    Alert, AlertId, DeliveryId, IntegrationId, LogEntry, LogKey, Silence, Suppression, Timestamp,
};

pub(super) const DELIVERY: u8 = 4;
pub(super) const PLAN: u8 = 5;
pub(super) const SILENCES: u8 = 6;
pub(super) const LOG: u8 = 7;
pub(super) const GROUPS: u8 = 8;
pub(super) const COVERAGE: u8 = 10;

/// The sections of local delivery, each with its number. They are written at once: a group in bytes is smaller than
/// a copy of it.
pub(super) fn sections(delivery: &LocalDelivery) -> Vec<(u8, Vec<u8>)> {
    let mut state = Writer::default();
    state.value(&(
        delivery.cluster,
        delivery.outbox.next_delivery,
        delivery.dispatcher.next_serial,
        delivery.memory,
        delivery.maintenance_at,
    ));
    push_balance(&mut state, &delivery.balance);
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
        push_group(&mut groups, group);
    }
    sections.push((GROUPS, groups.bytes));
    if let Some(coverage) = &delivery.coverage {
        let mut writer = Writer::default();
        writer.value(coverage);
        sections.push((COVERAGE, writer.bytes));
    }
    sections
}

/// Puts local delivery together again from its sections and the store.
pub(super) fn restore(
    version: u8,
    sections: &[(u8, Vec<u8>)],
    alerts: &Alerts,
) -> Result<LocalDelivery, DecodeError> {
    let mut delivery = LocalDelivery::default();
    for (number, content) in sections {
        let mut reader = Reader::new(content);
        match *number {
            DELIVERY if version == v2::VERSION => {
                take_state::<v2::Cluster>(&mut delivery, &mut reader)?
            }
            DELIVERY => take_state::<Cluster>(&mut delivery, &mut reader)?,
            PLAN => take_plan(&mut delivery, content, alerts),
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
            GROUPS => take_groups(version, &mut delivery, &mut reader, alerts)?,
            COVERAGE => delivery.coverage = Some(reader.value("coverage")?),
            _ => {}
        }
    }
    // Groups are left out if their plan cannot be read.
    let pending = delivery.count_pending();
    delivery.balance.accepted = delivery.balance.accepted - delivery.balance.pending + pending;
    delivery.balance.pending = pending;
    if version == v2::VERSION {
        v2::end_gate_flushes(&mut delivery);
    }
    Ok(delivery)
}

fn take_state<C: DeserializeOwned + Into<Cluster>>(
    delivery: &mut LocalDelivery,
    reader: &mut Reader<'_>,
) -> Result<(), DecodeError> {
    let (cluster, next_delivery, next_serial, memory, maintenance_at): (C, u64, u64, _, _) =
        reader.value("state")?;
    if next_delivery.max(next_serial) >= u64::MAX / 2 {
        return Err(DecodeError::Invalid("counter"));
    }
    (delivery.cluster, delivery.memory, delivery.maintenance_at) =
        (cluster.into(), memory, maintenance_at);
    (delivery.outbox.next_delivery, delivery.dispatcher.next_serial) = (next_delivery, next_serial);
    delivery.balance = take_balance(reader)?;
    Ok(())
}

/// A plan that this version does not understand is left out: the groups are made anew by the plan of the next
/// start, and the log keeps them from notifying twice.
fn take_plan(delivery: &mut LocalDelivery, definition: &[u8], alerts: &Alerts) {
    let Ok(definition) = Plan::decode(definition) else { return };
    let Ok(plan) = Plan::new(definition) else { return };
    delivery.inhibitor = Inhibitor::new(&plan, delivery.memory);
    for stored in alerts.iter() {
        delivery.inhibitor.update(&plan, stored.id, &stored.alert);
    }
    delivery.plan = Some(Arc::new(plan));
}

fn take_groups(
    version: u8,
    delivery: &mut LocalDelivery,
    reader: &mut Reader<'_>,
    alerts: &Alerts,
) -> Result<(), DecodeError> {
    let Some(plan) = delivery.plan.clone() else { return Ok(()) };
    while !reader.is_empty() {
        let group = take_group(version, reader, &plan, alerts)?;
        if group.serial >= delivery.dispatcher.next_serial {
            return Err(DecodeError::Invalid("serial"));
        }
        let orphans = group.members.iter().filter(|member| member.orphaned);
        let orphans: Vec<AlertId> = orphans.map(|member| member.id).collect();
        let flying: Vec<_> = group.flush.iter().flat_map(|flush| in_flight(flush)).collect();
        let slot = delivery.dispatcher.place(Box::new(group));
        for id in orphans {
            delivery.dispatcher.add_orphan(id, slot);
        }
        for (place, id, integration) in flying {
            delivery.outbox.wait_for(id, slot, place, &integration);
        }
    }
    Ok(())
}

fn in_flight(flush: &Flush) -> Vec<(u8, DeliveryId, IntegrationId)> {
    (0_u8..)
        .zip(&flush.runs)
        .filter(|(_, run)| run.state == RunState::InFlight)
        .map(|(place, run)| (place, run.delivery, run.integration.clone()))
        .collect()
}

fn push_group(writer: &mut Writer, group: &AggregationGroup) {
    let retired = (&group.route_key, &group.route_id, &group.options);
    writer.labels(&group.labels);
    writer.value(&(
        group.serial,
        group.route.ok_or(retired),
        group.admitted,
        (group.has_flushed, group.awaits_change),
        group.next_flush,
        LeftOpen(group.failing, group.unconfirmed_at, group.queued_since),
        &group.marker,
    ));
    writer.number(group.members.len() as u64);
    for member in &group.members {
        let bits = (member.pending, member.notified, member.unconfirmed);
        writer.value(&(member.id, bits, member.orphaned, member.state));
    }
    writer.byte(u8::from(group.flush.is_some()));
    if let Some(flush) = &group.flush {
        push_flush(writer, flush, &group.options);
    }
}

/// The key, the id and the options of a route that is gone.
type Retired = (Arc<str>, Arc<str>, Arc<RouteOptions>);

/// What the last flush of a group has left: who is failing, when a request had no answer, and since when it is queued.
#[derive(serde::Serialize, serde::Deserialize)]
struct LeftOpen(u64, Timestamp, #[serde(default)] Option<Timestamp>);

fn take_group(
    version: u8,
    reader: &mut Reader<'_>,
    plan: &Plan,
    alerts: &Alerts,
) -> Result<AggregationGroup, DecodeError> {
    let labels = reader.labels("group labels")?;
    let (
        serial,
        route,
        admitted,
        flags,
        next_flush,
        LeftOpen(failing, unconfirmed_at, queued_since),
        marker,
    ) = reader.value::<(u64, Result<usize, Retired>, bool, (bool, bool), _, _, _)>("group")?;
    let (has_flushed, awaits_change) = flags;
    let (route, (route_key, route_id, options)) = match route {
        Err(retired) => (None, retired),
        Ok(place) => {
            let route = plan.routes.get(place).ok_or(DecodeError::Invalid("route"))?;
            (
                Some(place),
                (Arc::clone(&route.key), Arc::clone(&route.id), Arc::clone(&route.options)),
            )
        }
    };
    let mut members = Vec::new();
    for _ in 0..reader.number("number of alerts")? {
        let (id, (pending, notified, unconfirmed), orphaned, state) = if version == v2::VERSION {
            let (id, masks, orphaned, state): (_, v2::Masks, _, _) =
                reader.value("alert of a group")?;
            (id, masks.upgrade(plan), orphaned, state)
        } else {
            reader.value("alert of a group")?
        };
        members.extend(alerts.get_by_id(id).map(|stored| {
            let (alert, hash) = (Arc::clone(&stored.alert), alert_hash(&stored.alert.labels));
            Member { id, alert, hash, pending, notified, unconfirmed, orphaned, state, muted_by: 0 }
        }));
    }
    members.sort_unstable_by_key(|member| member.id);
    members.dedup_by_key(|member| member.id);
    let has_flush = reader.byte("flag")? != 0;
    let flush = has_flush.then(|| take_flush(reader, &options, alerts)).transpose()?;
    let nobody = || {
        Arc::new(PlannedReceiver { name: Arc::clone(&options.receiver), integrations: Vec::new() })
    };
    Ok(AggregationGroup {
        serial,
        route,
        key: group_key(&route_key, &options.notified_labels(&labels)).into(),
        route_key,
        route_id,
        receiver: plan.receiver(&options.receiver).cloned().unwrap_or_else(nobody),
        options,
        labels,
        members,
        failing,
        queued_since,
        unconfirmed_at,
        marker,
        admitted,
        has_flushed,
        awaits_change,
        next_flush,
        flush: flush.map(Box::new),
    })
}

fn push_flush(writer: &mut Writer, flush: &Flush, options: &Arc<RouteOptions>) {
    let Content { at, deadline, options: taken, alerts } = &flush.content;
    let changed = (taken != options).then_some(taken);
    writer.value(&(at, deadline, changed, flush.phase, flush.is_stale, &flush.runs));
    writer.number(alerts.len() as u64);
    for alert in alerts {
        let flags = (alert.resolved, alert.remembered, alert.unmutable);
        let bits = (alert.firing, alert.over, alert.pending);
        let Alert { updated_at, ends_at, .. } = *alert.alert;
        writer.value(&Taken(
            alert.id,
            alert.hash,
            updated_at,
            flags,
            bits,
            alert.muted,
            Some(ends_at),
        ));
    }
}

/// An alert of a flush: id, hash, when its state was heard, flags, bits, what muted it, and its end.
#[derive(serde::Serialize, serde::Deserialize)]
struct Taken(
    AlertId,
    u64,
    Timestamp,
    (bool, bool, bool),
    (u64, u64, u64),
    Option<Suppression>,
    #[serde(default)] Option<Timestamp>,
);

fn take_flush(
    reader: &mut Reader<'_>,
    options: &Arc<RouteOptions>,
    alerts: &Alerts,
) -> Result<Flush, DecodeError> {
    let (at, deadline, changed, phase, is_stale, runs): (_, _, Option<_>, _, _, Vec<Run>) =
        reader.value("flush")?;
    if runs.iter().any(|run| run.bit >= 64) {
        return Err(DecodeError::Invalid("bit"));
    }
    let options = changed.unwrap_or_else(|| Arc::clone(options));
    let mut known = HashSet::new();
    let mut taken = Vec::new();
    for _ in 0..reader.number("number of alerts")? {
        let Taken(id, hash, updated_at, flags, bits, muted, ends_at) =
            reader.value("alert of a flush")?;
        let Some(stored) = alerts.get_by_id(id).filter(|_| known.insert(id)) else { continue };
        // What was sent is decided anew; of the state only its times matter.
        let ends_at = ends_at.unwrap_or(stored.alert.ends_at);
        let alert = if (stored.alert.updated_at, stored.alert.ends_at) == (updated_at, ends_at) {
            Arc::clone(&stored.alert)
        } else {
            Arc::new(Alert { updated_at, ends_at, ..Alert::clone(&stored.alert) })
        };
        let ((resolved, remembered, unmutable), (firing, over, pending)) = (flags, bits);
        taken.push(FlushAlert {
            id,
            alert,
            hash,
            resolved,
            remembered,
            unmutable,
            firing,
            over,
            pending,
            muted,
            muted_by: None,
        });
    }
    Ok(Flush { content: Content { at, deadline, options, alerts: taken }, phase, runs, is_stale })
}
