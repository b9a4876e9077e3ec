//! Applies a reloaded configuration to the existing groups.
//!
//! Alertmanager rebuilds all its groups at a reload. An alert that is then routed elsewhere never
//! resolves at its old receiver. tocsin keeps its groups instead.
//!
//! A group survives a reload if its route key, receiver, backup name and group labels stay the
//! same. Routes that share all of these are paired up by their order. A surviving group keeps its
//! alerts, timers and requests in flight. Changed intervals apply from its next flush.
//!
//! If the matchers have changed, all alerts are routed again. They leave the groups that their
//! routes no longer lead to. If an integration that still exists was sent an alert as firing, or is
//! being sent it, the alert stays as an *orphan* until its resolve is sent. That way no incident is
//! left open.
//!
//! The *plan* is the compiled configuration. A *root* is the route tree of one file: the
//! `alertmanager.yml`, or the local routes. An alert is *restored* if it was read from disk at
//! startup, and has not been pushed since. A group is *held* while its receiver's file is invalid.
//! The *backup name* is in the keys of the groups that page when Alertmanager does not.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::balance::{record_outcome, record_outcomes};
use super::flush::{Flush, RunState};
use super::group::{AggregationGroup, GroupSlot};
use super::local_delivery::LocalDelivery;
use super::outbox::Outbox;
use super::pipeline::driver::FlushInput;
use crate::engine::mute::inhibit::Inhibitor;
use crate::engine::routing::integration_set::IntegrationSet;
use crate::engine::routing::plan::Plan;
use crate::engine::routing::receiver::PlannedReceiver;
use crate::engine::routing::role::Role;
use crate::engine::routing::root::Root;
use crate::engine::routing::route::RouteOptions;
use crate::engine::store::alerts::Alerts;
use crate::model::{AlertId, Balance, ChangeOutcome, Expiry, Timestamp};

/// Route key, receiver, backup name, and the route's index among those that share them.
type RouteIdentity = (Arc<str>, Arc<str>, Option<Arc<str>>, usize);

impl LocalDelivery {
    /// Switches to `plan`.
    pub(in crate::engine) fn apply_plan(
        &mut self,
        now: Timestamp,
        plan: Arc<Plan>,
        alerts: &Alerts,
    ) {
        self.end_suspension(now);
        if !plan.options().shadow {
            // Leaving shadow mode: no receiver has seen what it recorded as sent.
            if self.plan.as_ref().is_some_and(|old| old.options().shadow) {
                self.remove_plan();
            }
            self.nflog.forget_withheld();
        }

        let old = self.plan.replace(Arc::clone(&plan));
        let is_new = old.as_ref().is_none_or(|old| old.definition() != plan.definition());
        if self.maintenance_at.is_none() {
            self.maintenance_at = Some(now + plan.options().maintenance_interval);
        }

        self.silences.set_entries(&plan);
        if !plan.copies_silences() {
            self.forget_copies(now);
        }
        self.inhibitor = Inhibitor::with_sources(&plan, self.grace, alerts);

        let mut matched = HashMap::new();
        if let Some(old) = old {
            matched = self.unchanged_matches(&old, &plan);
            self.carry_over(&old, &plan, now);
            self.release_held(&old, now);
        }

        for (id, counts) in &mut self.counts.integrations {
            // A removed integration is never retried, so its failures would stay forever.
            if !plan.has_integration(id) {
                counts.failure_streak = None;
                counts.last_failure = None;
            }
        }

        // The slots are listed before rerouting, so the loop below skips the groups that rerouting
        // creates.
        let slots = self.dispatcher.slots();
        self.dispatcher
            .groups
            .iter_mut()
            .flatten()
            .for_each(|group| group.mark_logged(&self.nflog));
        let mut groups_by_alert = HashMap::with_capacity(alerts.len());
        for &root in plan.roots() {
            for (id, slot) in self.reroute(&plan, root, alerts, &matched, now) {
                groups_by_alert.entry(id).or_insert_with(Vec::new).push(slot);
            }
        }

        for slot in slots {
            self.update_key(slot);
            let was_rerouted = self.remove_rerouted(slot, &groups_by_alert, now);
            let has_unnotified_alerts =
                |group: &AggregationGroup| is_new && group.has_unnotified_alerts(self.grace, now);
            let has_unnotified_alerts =
                self.dispatcher.group(slot).is_some_and(has_unnotified_alerts);
            if was_rerouted || has_unnotified_alerts {
                self.on_flush(slot, FlushInput::Outdated, now);
            }

            // A fixed receiver or a newly routed alert should not have to wait for the next tick.
            let is_due = |group: &AggregationGroup| {
                group.has_failed()
                    || (has_unnotified_alerts && group.admitted && group.flush.is_none())
            };
            if self.dispatcher.group(slot).is_some_and(is_due) {
                self.dispatcher.schedule(slot, Some(now));
            }

            // The rules may have changed.
            self.dispatcher.schedule_escalation(slot, Some(now));
            self.sweep_group(slot, now);
        }

        self.admit(now);
        self.run_scheduler(now);
    }

    fn end_suspension(&mut self, now: Timestamp) {
        if !std::mem::take(&mut self.is_suspended) {
            return;
        }
        for slot in self.dispatcher.slots() {
            if self.dispatcher.group(slot).is_some_and(|group| group.admitted) {
                self.dispatcher.schedule(slot, Some(now));
            }
        }
    }

    /// Gives the groups that `old` has held their ticks back. One that is still held loses it again.
    fn release_held(&mut self, old: &Plan, now: Timestamp) {
        let is_held = |group: &AggregationGroup| {
            group.admitted && group.next_flush.is_none() && old.holds(&group.options.receiver)
        };
        for slot in self.dispatcher.slots() {
            if self.dispatcher.group(slot).is_some_and(is_held) {
                self.dispatcher.schedule(slot, Some(now));
            }
        }
    }

    /// Flushes again the groups whose notifications are being retried: a reloaded receiver may
    /// work, and must not be sent what was muted since the flush began. Returns true if there were
    /// any.
    pub(super) fn restart_retries(&mut self, now: Timestamp) -> bool {
        let is_retrying = |slot: &GroupSlot| {
            self.dispatcher
                .group(*slot)
                .and_then(|group| group.flush.as_deref())
                .is_some_and(Flush::is_retrying)
        };
        let slots: Vec<GroupSlot> =
            self.dispatcher.slots().into_iter().filter(is_retrying).collect();
        slots.iter().for_each(|slot| self.on_flush(*slot, FlushInput::Outdated, now));
        !slots.is_empty()
    }

    /// Returns true if any group is waiting for its next flush after a failed notification.
    pub fn has_failed(&self) -> bool {
        self.dispatcher.groups().any(AggregationGroup::has_failed)
    }

    /// Ends local delivery. Returns true if there was a plan.
    pub fn remove_plan(&mut self) -> bool {
        if self.plan.take().is_none() {
            return false;
        }
        for slot in self.dispatcher.slots() {
            let Some(group) = self.dispatcher.remove(slot) else { continue };
            for (_, pending) in group.pending() {
                record_outcome(
                    &mut self.balance,
                    ChangeOutcome::Expired(Expiry::DestinationGone),
                    pending,
                );
            }
        }
        for delivery in self.outbox.forget_all() {
            self.outbox.cancel(delivery);
        }
        self.dispatcher.clear_lookup();
        self.inhibitor = Inhibitor::default();
        self.maintenance_at = None;
        true
    }

    /// The routes that each grouped alert matches, if the plans match alike. Evaluating the matchers
    /// of many alerts can take seconds.
    fn unchanged_matches(&self, old: &Plan, plan: &Plan) -> HashMap<AlertId, Vec<usize>> {
        let mut matched: HashMap<AlertId, Vec<usize>> = HashMap::new();
        let [before, after] =
            [old, plan].map(|plan| plan.routes.iter().map(|route| (&route.id, route.continues)));
        if before.eq(after) {
            for group in self.dispatcher.groups() {
                // Derived routes come after those of the tree.
                let route = group.route.filter(|index| *index < plan.routes.iter().len());
                let Some(route_index) = route else { continue };
                for member in group.members.iter().filter(|member| !member.orphaned) {
                    matched.entry(member.id).or_default().push(route_index);
                }
            }
        }
        matched.values_mut().for_each(|routes| routes.sort_unstable());
        matched
    }

    /// Attaches the groups to their new routes and receivers.
    fn carry_over(&mut self, old: &Plan, plan: &Plan, now: Timestamp) {
        let old_identities: BTreeMap<usize, RouteIdentity> = route_identities(old)
            .into_iter()
            .map(|(identity, route_index)| (route_index, identity))
            .collect();
        let new_indices: HashMap<RouteIdentity, usize> =
            route_identities(plan).into_iter().collect();
        let removed = PlannedReceiver::without_integrations(Arc::from(""));

        self.dispatcher.clear_lookup();
        for slot in self.dispatcher.slots() {
            let flush = self.dispatcher.take_flush(slot);
            let Some(group) = self.dispatcher.group_mut(slot) else { continue };
            group.flush = flush;

            let route_index = match group.route {
                Some(route_index) => old_identities
                    .get(&route_index)
                    .and_then(|identity| new_indices.get(identity))
                    .copied(),
                // An earlier reload removed the group's route, but this one may have restored it.
                None => new_indices.get(&identity(&group.route_key, &group.options, 0)).copied(),
            };
            group.route = None;

            let receiver = plan.receiver(&group.options.receiver).unwrap_or(&removed);
            if group.receiver != *receiver {
                if let Some(clocks) = &mut group.clocks
                    && receiver
                        .integrations
                        .iter()
                        .any(|(id, _)| group.receiver.bit_of(id).is_none())
                {
                    clocks.integration_added_at = now;
                }
                group.change_receiver(receiver, &mut self.balance, &mut self.outbox);
            }

            let flush = group.flush.take();
            if let Some((route_index, route)) = route_index
                .and_then(|route_index| Some((route_index, plan.routes.get(route_index)?)))
            {
                group.options = Arc::clone(&route.options);
                group.route_id = Arc::clone(&route.id);
                let labels = group.labels.clone();
                if self.dispatcher.find(route_index, &labels).is_none() {
                    self.dispatcher.set_route(slot, route_index);
                }
            }

            // This sets timers only for the runs that remain.
            if let Some(flush) = flush {
                self.dispatcher.put_flush(slot, flush);
            }
        }
    }

    /// Adds each firing alert to its groups under a root of the new plan. Returns the groups that every
    /// alert belongs to there.
    fn reroute(
        &mut self,
        plan: &Plan,
        root: Root,
        alerts: &Alerts,
        matched: &HashMap<AlertId, Vec<usize>>,
        now: Timestamp,
    ) -> Vec<(AlertId, GroupSlot)> {
        let (to, _) = root.audiences();
        let mut alerts = Vec::from_iter(alerts.iter().map(|stored| (stored.id, stored.state(to))));
        alerts.sort_unstable_by_key(|(id, _)| *id);
        let mut memberships = Vec::with_capacity(alerts.len());

        // A restored alert stays with the integrations that were sent it. It is no reason to notify
        // new ones of the same root.
        let groups = self.dispatcher.groups().filter(|group| plan.root_of(group.role()) == root);
        let members = groups.flat_map(|group| &group.members);
        let restored = members.filter(|member| self.grace.is_restored(&member.alert, now));
        let known: HashSet<AlertId> =
            restored.filter(|member| member.is_known()).map(|member| member.id).collect();

        // An acknowledgement follows its alert into the new group.
        let members = self.dispatcher.groups().flat_map(|group| &group.members);
        let mut began: HashMap<AlertId, Timestamp> = HashMap::new();
        for member in members.filter(|member| !member.orphaned) {
            let began_at = began.entry(member.id).or_default();
            *began_at = member.firing.began_at.max(*began_at);
        }

        for (id, alert) in &alerts {
            let unchanged = matched.get(id).filter(|_| self.is_firing(*id, alert, now));
            let mut routes = unchanged.cloned().unwrap_or_default();
            routes.retain(|route| plan.routes.of(root).contains(route));
            if routes.is_empty() {
                routes = plan.routes.matching_in(root, &alert.labels);
            }
            for route_index in routes {
                let Some(route) = plan.routes.get(route_index) else { continue };
                let labels = route.options.group_labels(&alert.labels);
                let found = self.dispatcher.find(route_index, &labels);
                let is_member = found
                    .and_then(|slot| self.dispatcher.group(slot))
                    .is_some_and(|group| group.member(*id).is_some());
                if !is_member && !known.contains(id) && self.is_firing(*id, alert, now) {
                    let slot = self.group_alert(plan, route_index, now, *id, alert, None);
                    let member =
                        slot.and_then(|slot| self.dispatcher.group_mut(slot)?.member_mut(*id));
                    if let Some((member, began_at)) = member.zip(began.get(id)) {
                        member.firing.began_at = *began_at;
                    }
                }

                let derived = plan.routes.derived_from(route);
                let derived = derived.filter(|(_, route)| route.matchers.matches(&alert.labels));
                let routes = std::iter::once(route_index).chain(derived.map(|(index, _)| index));
                let slots = routes.filter_map(|index| self.dispatcher.find(index, &labels));
                memberships.extend(slots.map(|slot| (*id, slot)));
            }
        }
        memberships
    }

    /// Removes the alerts that no longer belong in a group, or orphans them if an integration may
    /// know them as firing. Returns true if that makes a running flush outdated.
    fn remove_rerouted(
        &mut self,
        slot: GroupSlot,
        groups_by_alert: &HashMap<AlertId, Vec<GroupSlot>>,
        now: Timestamp,
    ) -> bool {
        let Some(group) = self.dispatcher.group_mut(slot) else { return false };
        let mut changed = group.flush.as_ref().is_some_and(|flush| flush.is_done());
        for member in &mut group.members {
            let belongs =
                groups_by_alert.get(&member.id).is_some_and(|slots| slots.contains(&slot));
            changed |= belongs == member.orphaned;
            member.orphaned = !belongs;
        }

        let sent = group.flush.as_ref().map(|flush| flush.unconfirmed_alerts()).unwrap_or_default();
        group.remove_unnotified_orphans(&sent, &mut self.balance);
        for member in group.members.iter_mut().filter(|member| member.orphaned) {
            // A pending firing is sent by the alert's new group.
            let obsolete = if member.alert.is_resolved_at(now) {
                member.pending - member.known_to()
            } else {
                member.pending
            };
            record_outcome(&mut self.balance, ChangeOutcome::Superseded, obsolete);
            member.pending -= obsolete;
        }

        let ids = group.unrouted_ids();
        for id in ids {
            self.dispatcher.add_unrouted(id, slot);
        }
        changed
    }
}

fn identity(route_key: &Arc<str>, options: &RouteOptions, number: usize) -> RouteIdentity {
    // A local route's groups outlast a change of its name, and keep their keys.
    let backup = if let Role::Backup(name) = &options.role { Some(Arc::clone(name)) } else { None };
    (Arc::clone(route_key), Arc::clone(&options.receiver), backup, number)
}

/// Each route's identity and index.
fn route_identities(plan: &Plan) -> Vec<(RouteIdentity, usize)> {
    let mut seen: HashMap<RouteIdentity, usize> = HashMap::new();
    plan.routes
        .with_derived()
        .enumerate()
        .map(|(route_index, route)| {
            let count = seen.entry(identity(&route.key, &route.options, 0)).or_default();
            *count += 1;
            (identity(&route.key, &route.options, *count - 1), route_index)
        })
        .collect()
}

impl AggregationGroup {
    /// Renumbers the group's integration sets for a changed receiver. Changes that were pending for
    /// removed integrations expire.
    pub(crate) fn change_receiver(
        &mut self,
        receiver: &Arc<PlannedReceiver>,
        balance: &mut Balance,
        outbox: &mut Outbox,
    ) {
        let old = std::mem::replace(&mut self.receiver, Arc::clone(receiver));
        let remap = |set: &mut IntegrationSet| old.remap(set, receiver);

        let mut expired = 0;
        for member in &mut self.members {
            expired += remap(&mut member.pending);
            remap(&mut member.notified);
            remap(&mut member.unconfirmed);
            remap(&mut member.firing.delivered);
        }
        remap(&mut self.failing);

        if let Some(flush) = &mut self.flush {
            for alert in &mut flush.batch.alerts {
                expired += remap(&mut alert.pending);
                remap(&mut alert.firing_for);
                remap(&mut alert.resolved_for);
            }
            for run in &mut flush.runs {
                match receiver.bit_of(&run.integration) {
                    Some(bit) => run.bit = bit,
                    // Ignore the outcome of its request.
                    None => {
                        outbox.forget(run.delivery);
                        run.state = RunState::Done(true);
                    }
                }
            }
        }

        record_outcomes(balance, ChangeOutcome::Expired(Expiry::DestinationGone), expired);
    }
}
