//! The snapshot section that holds the aggregation groups and their running flushes.
//!
//! A restart must keep each group's timers and what its integrations have been told, or it would
//! repeat pages and lose resolves. A group refers to its alerts by ID and to its route by index,
//! because the snapshot has both in other sections. Fields are stored by position, so new ones go
//! at the end of a tuple.

use std::collections::HashSet;
use std::sync::Arc;

use super::codec::{DecodeError, Reader, Writer};
use super::legacy::{v2, v3, v12};
use crate::engine::dispatch::batch::{FlushAlert, FlushBatch};
use crate::engine::dispatch::escalation::clocks::Clocks;
use crate::engine::dispatch::flush::{Flush, IntegrationRun, RunState};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::dispatch::local_delivery::LocalDelivery;
use crate::engine::dispatch::member::GroupMember;
use crate::engine::dispatch::scheduler::Ticket;
use crate::engine::routing::integration_set::{IntegrationSet, MAX_INTEGRATIONS};
use crate::engine::routing::plan::Plan;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::role::Role;
use crate::engine::routing::route::{RouteOptions, group_key};
use crate::engine::store::alerts::Alerts;
use crate::engine::store::ends::Audience;
use crate::model::{Alert, AlertId, DeliveryId, IntegrationId, LabelSet, Suppression, Timestamp};

pub(super) fn read_groups(
    version: u8,
    delivery: &mut LocalDelivery,
    reader: &mut Reader<'_>,
    alerts: &Alerts,
) -> Result<(), DecodeError> {
    let Some(plan) = delivery.plan.clone() else { return Ok(()) };
    while !reader.is_empty() {
        let group = read_group(version, reader, &plan, alerts)?;
        if group.serial >= delivery.dispatcher.next_serial {
            return Err(DecodeError::Invalid("serial"));
        }
        let unrouted = group.unrouted_ids();
        let requests: Vec<_> = group.flush.iter().flat_map(|flush| in_flight(flush)).collect();
        let slot = delivery.dispatcher.insert(Box::new(group));
        for id in unrouted {
            delivery.dispatcher.add_unrouted(id, slot);
        }
        for (index, id, integration) in requests {
            delivery.outbox.wait_for(id, slot, index, &integration);
        }
    }
    Ok(())
}

fn in_flight(flush: &Flush) -> Vec<(u8, DeliveryId, IntegrationId)> {
    (0_u8..)
        .zip(&flush.runs)
        .filter(|(_, run)| run.state == RunState::InFlight)
        .map(|(index, run)| (index, run.delivery, run.integration.clone()))
        .collect()
}

pub(super) fn write_group(writer: &mut Writer, group: &AggregationGroup) {
    let removed_route = (&group.route_key, &group.route_id, &group.options);
    let has_local_key = !group.role().is_backup()
        && group.key != unnamed_key(&group.route_key, &group.options, &group.labels);
    writer.labels(&group.labels);
    writer.value(&(
        group.serial,
        group.route.ok_or(removed_route),
        group.admitted,
        (group.has_flushed, group.awaits_change),
        group.next_flush,
        FlushResidue(
            group.failing,
            group.unconfirmed_at,
            None,
            group.clocks.clone(),
            group.tickets.clone(),
            group.flushed_at,
            has_local_key.then(|| Arc::clone(&group.key)),
        ),
        &group.marker,
    ));

    writer.number(group.members.len() as u64);
    for member in &group.members {
        let sets = (member.pending, member.notified, member.unconfirmed);
        writer.value(&(member.id, sets, member.orphaned, member.state));
        writer.value(&member.firing);
    }

    writer.byte(u8::from(group.flush.is_some()));
    if let Some(flush) = &group.flush {
        write_flush(writer, flush, &group.options);
    }
}

/// A group's key without tocsin's name, which a local route adds to keep its incidents apart from
/// Alertmanager's.
fn unnamed_key(route_key: &str, options: &RouteOptions, labels: &LabelSet) -> Arc<str> {
    group_key(route_key, &options.notified_labels(labels)).into()
}

/// The key, id and options of a route that a reload has removed.
type RemovedRoute = (Arc<str>, Arc<str>, Arc<RouteOptions>);

/// A group's `failing` and `unconfirmed_at`, a time that is unused since version 5, its `clocks`,
/// `tickets` and `flushed_at`, and its key if that has the name of local routes.
#[derive(serde::Serialize, serde::Deserialize)]
struct FlushResidue(
    IntegrationSet,
    Timestamp,
    #[serde(default)] Option<Timestamp>,
    #[serde(default)] Option<Box<Clocks>>,
    #[serde(default)] Box<[(IntegrationId, Ticket)]>,
    #[serde(default)] Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<Arc<str>>,
);

fn read_group(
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
        FlushResidue(failing, unconfirmed_at, _, clocks, tickets, flushed_at, local_key),
        marker,
    ) = reader.value::<(u64, Result<usize, RemovedRoute>, bool, (bool, bool), _, _, _)>("group")?;
    let (has_flushed, awaits_change) = flags;

    let (route, (route_key, route_id, options)) = match route {
        Err((route_key, route_id, mut options)) => {
            // Before version 13, only the key shows that the route was local.
            if version <= v12::VERSION
                && local_key.is_some()
                && let Some(name) = &plan.options().local_name
            {
                Arc::make_mut(&mut options).role = Role::Local(Arc::clone(name));
            }
            (None, (route_key, route_id, options))
        }
        Ok(index) => {
            let route = plan.routes.get(index).ok_or(DecodeError::Invalid("route"))?;
            (
                Some(index),
                (Arc::clone(&route.key), Arc::clone(&route.id), Arc::clone(&route.options)),
            )
        }
    };

    let (to, _) = plan.root_of(&options.role).audiences();
    let mut members = Vec::new();
    for _ in 0..reader.number("number of alerts")? {
        members.extend(read_member(version, reader, plan, alerts, to)?);
    }
    // The lookup of a member relies on this order.
    members.sort_unstable_by_key(|member| member.id);
    members.dedup_by_key(|member| member.id);

    let has_flush = reader.byte("flag")? != 0;
    let flush = has_flush.then(|| read_flush(reader, &options, alerts, to)).transpose()?;

    let removed = || PlannedReceiver::without_integrations(Arc::clone(&options.receiver));
    Ok(AggregationGroup {
        serial,
        route,
        key: local_key.unwrap_or_else(|| unnamed_key(&route_key, &options, &labels)),
        route_key,
        route_id,
        receiver: plan.receiver(&options.receiver).cloned().unwrap_or_else(removed),
        options,
        labels,
        members,
        failing,
        tickets,
        unconfirmed_at,
        marker,
        admitted,
        has_flushed,
        flushed_at,
        awaits_change,
        next_flush,
        flush: flush.map(Box::new),
        clocks,
    })
}

/// Returns `None` for an alert that is not in the store.
fn read_member(
    version: u8,
    reader: &mut Reader<'_>,
    plan: &Plan,
    alerts: &Alerts,
    to: Audience,
) -> Result<Option<GroupMember>, DecodeError> {
    let (id, (pending, notified, unconfirmed), orphaned, state) = if version == v2::VERSION {
        let (id, masks, orphaned, state): (_, v2::Masks, _, _) =
            reader.value("alert of a group")?;
        (id, masks.upgrade(plan), orphaned, state)
    } else {
        reader.value("alert of a group")?
    };
    let firing = (version > v3::VERSION).then(|| reader.value("firing")).transpose()?;
    Ok(alerts.get_by_id(id).map(|stored| GroupMember {
        pending,
        notified,
        unconfirmed,
        firing: firing.unwrap_or_else(|| v3::firing(&stored.state(to), notified)),
        orphaned,
        state,
        ..GroupMember::new(id, &stored.state(to))
    }))
}

fn write_flush(writer: &mut Writer, flush: &Flush, options: &Arc<RouteOptions>) {
    let FlushBatch { at, deadline, options: taken, alerts } = &flush.batch;
    let changed = (taken != options).then_some(taken);
    writer.value(&(at, deadline, changed, flush.phase, flush.is_stale, &flush.runs));
    writer.number(alerts.len() as u64);
    for alert in alerts {
        let flags = (alert.resolved, alert.restored, alert.unmutable);
        let sets = (alert.firing_for, alert.resolved_for, alert.pending);
        let Alert { updated_at, ends_at, .. } = *alert.alert;
        writer.value(&StoredFlushAlert(
            alert.id,
            alert.hash,
            updated_at,
            flags,
            sets,
            alert.muted,
            Some(ends_at),
        ));
    }
}

/// A `FlushAlert`: id, hash, `updated_at`, flags, integration sets, suppression and `ends_at`.
#[derive(serde::Serialize, serde::Deserialize)]
struct StoredFlushAlert(
    AlertId,
    u64,
    Timestamp,
    (bool, bool, bool),
    (IntegrationSet, IntegrationSet, IntegrationSet),
    Option<Suppression>,
    #[serde(default)] Option<Timestamp>,
);

fn read_flush(
    reader: &mut Reader<'_>,
    options: &Arc<RouteOptions>,
    alerts: &Alerts,
    to: Audience,
) -> Result<Flush, DecodeError> {
    let (at, deadline, changed, phase, is_stale, runs): (
        _,
        _,
        Option<_>,
        _,
        _,
        Vec<IntegrationRun>,
    ) = reader.value("flush")?;
    if runs.iter().any(|run| usize::from(run.bit) >= MAX_INTEGRATIONS) {
        return Err(DecodeError::Invalid("bit"));
    }

    let options = changed.unwrap_or_else(|| Arc::clone(options));
    let mut known = HashSet::new();
    let mut taken = Vec::new();
    for _ in 0..reader.number("number of alerts")? {
        let StoredFlushAlert(id, hash, updated_at, flags, sets, muted, ends_at) =
            reader.value("alert of a flush")?;
        let Some(stored) = alerts.get_by_id(id).filter(|_| known.insert(id)) else { continue };

        // Startup decides again what to send, so only the times of the flushed state matter.
        let latest = stored.state(to);
        let ends_at = ends_at.unwrap_or(latest.ends_at);
        let alert = if (latest.updated_at, latest.ends_at) == (updated_at, ends_at) {
            latest
        } else {
            Arc::new(Alert { updated_at, ends_at, ..Alert::clone(&stored.alert) })
        };

        let ((resolved, restored, unmutable), (firing_for, resolved_for, pending)) = (flags, sets);
        taken.push(FlushAlert {
            id,
            alert,
            hash,
            resolved,
            restored,
            unmutable,
            firing_for,
            resolved_for,
            pending,
            muted,
            muted_by: None,
        });
    }

    Ok(Flush { batch: FlushBatch { at, deadline, options, alerts: taken }, phase, runs, is_stale })
}
