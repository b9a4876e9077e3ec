//! Rebuilds the aggregation groups from a journal of version 1.
//!
//! The notification log alone does not show every open incident, because it forgets an alert that
//! is muted. Without the groups, such an incident would never get its resolve after an upgrade.
//!
//! A *member* is an alert in a group, and the *plan* is the compiled configuration. The *balance*
//! counts each firing and resolve as pending until it has an outcome, such as delivered.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::snapshot::{Group, Route};
use crate::engine::dispatch::balance::{record_outcome, record_pending};
use crate::engine::dispatch::group::AggregationGroup;
use crate::engine::engine::Engine;
use crate::engine::persist::codec::DecodeError;
use crate::engine::persist::legacy::v3;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::root::Root;
use crate::engine::routing::route::{RouteOptions, group_key};
use crate::engine::store::ends::Audience;
use crate::model::{
    AlertId, Balance, Change, ChangeOutcome, LogEntry, LogKey, NotifiedBy, Suppression, Timestamp,
};

/// What each integration was last sent about each alert hash.
///
/// The notification log is not enough: it forgets an alert that is muted when its group is next
/// notified.
#[derive(Debug, Default)]
pub(super) struct Notified(HashMap<LogKey, HashMap<u64, (Change, NotifiedBy)>>);

impl Notified {
    pub(super) fn add(&mut self, key: &LogKey, entry: &LogEntry) {
        let alerts = self.0.entry(key.clone()).or_default();
        alerts.extend(entry.firing.iter().map(|hash| (*hash, (Change::Firing, entry.by))));
        alerts.extend(entry.resolved.iter().map(|hash| (*hash, (Change::Resolved, entry.by))));
    }

    /// Updates the groups as the recorded notifications did, and removes resolved alerts that need
    /// no notification.
    pub(super) fn apply(&self, engine: &mut Engine) {
        let now = engine.polled_at;
        let delivery = &mut engine.delivery;
        for slot in delivery.dispatcher.slots() {
            let Some(group) = delivery.dispatcher.group_mut(slot) else { continue };
            self.apply_to(group, &mut delivery.balance, now);
            let removed = remove_resolved(group, &mut delivery.balance, now);
            delivery.dispatcher.drop_unrouted(slot, removed);
            delivery.sweep_group(slot, now);
        }
    }

    fn apply_to(&self, group: &mut AggregationGroup, balance: &mut Balance, now: Timestamp) {
        for (bit, (integration, _)) in (0..).zip(&group.receiver.integrations) {
            let key =
                LogKey { group_key: Arc::clone(&group.key), integration: integration.clone() };
            let Some(alerts) = self.0.get(&key) else { continue };

            group.has_flushed = true;
            for member in &mut group.members {
                let Some(&(change, by)) = alerts.get(&member.hash) else { continue };
                member.notified.set(bit, change == Change::Firing);
                member.firing.delivered = member.notified;
                if member.alert.is_resolved_at(now) == (change == Change::Resolved) {
                    let by_peer = ChangeOutcome::Suppressed(Suppression::Peer);
                    let outcome =
                        if by == NotifiedBy::Us { ChangeOutcome::Delivered } else { by_peer };
                    record_outcome(balance, outcome, member.pending & IntegrationSet::single(bit));
                    member.pending.remove(bit);
                    member.unconfirmed.remove(bit);
                }
            }
        }
    }
}

/// A resolved alert stays while an integration waits for its resolve. Without `send_resolved` that
/// is only the last one of a group, whose flush clears the log entry.
fn remove_resolved(
    group: &mut AggregationGroup,
    balance: &mut Balance,
    now: Timestamp,
) -> HashSet<AlertId> {
    let all_resolved = group.members.iter().all(|member| member.alert.is_resolved_at(now));
    let integrations = (0..).zip(&group.receiver.integrations);
    let waiting = integrations.filter(|(_, (_, send_resolved))| *send_resolved || all_resolved);
    let waiting =
        waiting.fold(IntegrationSet::EMPTY, |set, (bit, _)| set | IntegrationSet::single(bit));
    let done = group.members.extract_if(.., |member| {
        member.alert.is_resolved_at(now) && (member.known_to() & waiting).is_empty()
    });
    done.map(|member| {
        record_outcome(balance, ChangeOutcome::Suppressed(Suppression::NothingNew), member.pending);
        member.id
    })
    .collect()
}

/// Rebuilds the groups of a snapshot under its plan.
pub(super) fn restore(
    engine: &mut Engine,
    plan: &Arc<Plan>,
    mut groups: Vec<Group>,
) -> Result<(), DecodeError> {
    // Groups of removed routes come first: each is created under the root route, where it would
    // displace another.
    groups.sort_by_key(|group| matches!(group.route, Route::Planned(_)));
    engine.delivery.plan = Some(Arc::clone(plan));
    let mut grouped = HashSet::new();
    for group in groups {
        grouped.extend(group.members.keys().copied());
        restore_group(engine, plan, group)?;
    }

    // With a backup version 1 grouped an alert only once it was about to notify it.
    let now = engine.polled_at;
    let mut alerts: Vec<_> =
        engine.alerts.slots().filter(|(_, stored)| stored.fires(Audience::Routes, now)).collect();
    alerts.sort_unstable_by_key(|(_, stored)| stored.id);
    for (slot, stored) in alerts {
        let change = (!grouped.contains(&stored.id)).then_some(Change::Firing);
        engine.delivery.put(now, Root::Main, slot, stored.id, &stored.alert, change);
    }

    // Finds the orphaned members and fills the inhibitor.
    engine.apply_stored_plan(now, Arc::clone(plan));
    Ok(())
}

fn restore_group(engine: &mut Engine, plan: &Plan, old: Group) -> Result<(), DecodeError> {
    let Engine { alerts, delivery, polled_at, .. } = engine;
    let index = match old.route {
        Route::Planned(index) => usize::try_from(index).unwrap_or(usize::MAX),
        Route::Removed { .. } => 0,
    };
    let slot =
        delivery.dispatcher.create(plan, index, old.labels).ok_or(DecodeError::Invalid("route"))?;
    let Some(mut group) = delivery.dispatcher.remove(slot) else { return Ok(()) };

    if let Route::Removed { key, id, options } = old.route {
        let options: RouteOptions = serde_json::from_slice(&options)
            .map_err(|_malformed| DecodeError::Invalid("route options"))?;
        let removed = || PlannedReceiver::without_integrations(Arc::clone(&options.receiver));
        group.receiver = plan.receiver(&options.receiver).cloned().unwrap_or_else(removed);
        group.key = group_key(&key, &group.labels).into();
        group.route = None;
        group.route_key = key;
        group.route_id = id;
        group.options = Arc::new(options);
    }

    for (id, old) in old.members {
        let Some(stored) = alerts.get_by_id(id) else { continue };
        group.insert(id, &stored.alert, None, &mut delivery.balance);
        let Some(member) = group.member_mut(id) else { continue };
        member.pending = IntegrationSet::from_bits(old.pending);
        member.notified = IntegrationSet::from_bits(old.notified);
        member.unconfirmed = IntegrationSet::from_bits(old.unconfirmed);
        member.firing = v3::firing(&stored.alert, member.notified);
        record_pending(&mut delivery.balance, member.pending);
    }

    group.unconfirmed_at = *polled_at;
    group.next_flush = group.admitted.then(|| old.next_flush.unwrap_or(*polled_at));
    delivery.dispatcher.insert(group);
    Ok(())
}
