//! A new plan: groups that are the same keep everything, the rest is made anew.
//!
//! A group is the same across a reload if its route's key, receiver, fallback name and group labels are; where several routes share
//! key and receiver, their order decides. It keeps its alerts, timers and what is in flight, and
//! changed intervals apply from its next flush. Alerts are routed again: they leave groups that their routes no
//! longer lead to, except where a receiver that is still there was notified that they fire, or is just being notified.
//! There they stay as orphans (`group`) until it is notified that they are resolved, so that no incident is left open.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use super::dispatch::{Dispatcher, GroupSlot};
use super::flush::{Flush, FlushEvent};
use super::group::{AggregationGroup, record_outcome};
use super::inhibit::Inhibitor;
use super::local_delivery::LocalDelivery;
use super::plan::{Plan, PlannedReceiver};
use super::route::RouteOptions;
use crate::model::{Alert, AlertId, Expiry, Outcome, Timestamp};

/// Route key, receiver, fallback label, and the number of the route among those that share them.
type RouteName = (Arc<str>, Arc<str>, Option<Arc<str>>, usize);

impl LocalDelivery {
    /// Works by `plan` from now on. `alerts` are those of the store, by id.
    pub fn apply_plan(
        &mut self,
        now: Timestamp,
        plan: Arc<Plan>,
        alerts: &[(AlertId, Arc<Alert>)],
    ) {
        if !plan.options().shadow {
            // What a shadow would have sent is known to nobody.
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
        self.inhibitor = Inhibitor::new(&plan, self.memory);
        for (id, alert) in alerts {
            self.inhibitor.update(&plan, *id, alert);
        }
        if let Some(old) = old {
            self.carry_over(&old, &plan);
        }
        for (id, counts) in &mut self.counts.integrations {
            // Nobody tries them any longer.
            if !plan.has(id) {
                counts.trouble = None;
            }
        }
        let slots = self.dispatcher.slots();
        self.dispatcher
            .groups
            .iter_mut()
            .flatten()
            .for_each(|group| group.note_logged(&self.nflog));
        let places = self.route_again(&plan, alerts, now);
        for slot in slots {
            let is_led_elsewhere = self.leave(slot, &places, now);
            let has_unknown =
                |group: &AggregationGroup| is_new && group.has_unknown(self.memory, now);
            let has_unknown = self.dispatcher.group(slot).is_some_and(has_unknown);
            if is_led_elsewhere || has_unknown {
                self.on_flush(slot, FlushEvent::Outdated, now);
            }
            // Who corrects a receiver, or leads an alert to it, does not wait for the next flush.
            let is_due = |group: &AggregationGroup| {
                group.has_failed() || (has_unknown && group.admitted && group.flush.is_none())
            };
            if self.dispatcher.group(slot).is_some_and(is_due) {
                self.dispatcher.schedule(slot, Some(now));
            }
            self.sweep_group(slot, now);
        }
        self.admit(now);
        self.take_turns(now);
    }

    /// Flushes again the groups whose notifications are being retried: a reloaded receiver may work, and
    /// must not be sent what was muted since the flush began. Returns true if there were any.
    pub(super) fn restart_retries(&mut self, now: Timestamp) -> bool {
        let is_retrying = |slot: &GroupSlot| {
            self.dispatcher
                .group(*slot)
                .and_then(|group| group.flush.as_deref())
                .is_some_and(Flush::is_retrying)
        };
        let slots: Vec<GroupSlot> =
            self.dispatcher.slots().into_iter().filter(is_retrying).collect();
        slots.iter().for_each(|slot| self.on_flush(*slot, FlushEvent::Outdated, now));
        !slots.is_empty()
    }

    /// Whether a group waits for its next flush because a notification failed.
    pub fn has_failed(&self) -> bool {
        self.dispatcher.groups().any(AggregationGroup::has_failed)
    }

    /// Notifies nobody from now on. Whether there was a plan.
    pub fn remove_plan(&mut self) -> bool {
        if self.plan.take().is_none() {
            return false;
        }
        for slot in self.dispatcher.slots() {
            let Some(group) = self.dispatcher.remove(slot) else { continue };
            for (_, pending) in group.pending() {
                record_outcome(
                    &mut self.balance,
                    Outcome::Expired(Expiry::DestinationGone),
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

    /// Gives the groups their new routes and receivers.
    fn carry_over(&mut self, old: &Plan, plan: &Plan) {
        let old_names: BTreeMap<usize, RouteName> =
            names(old).into_iter().map(|(name, place)| (place, name)).collect();
        let new_places: HashMap<RouteName, usize> = names(plan).into_iter().collect();
        let nobody = Arc::new(PlannedReceiver { name: Arc::from(""), integrations: Vec::new() });
        self.dispatcher.clear_lookup();
        for slot in self.dispatcher.slots() {
            let flush = self.dispatcher.take_flush(slot);
            let Some(group) = self.dispatcher.group_mut(slot) else { continue };
            group.flush = flush;
            let place = match group.route {
                Some(place) => old_names.get(&place).and_then(|name| new_places.get(name)).copied(),
                // It had lost its route; perhaps it is back.
                None => new_places.get(&name(&group.route_key, &group.options, 0)).copied(),
            };
            group.route = None;
            let receiver = plan.receiver(&group.options.receiver).unwrap_or(&nobody);
            if group.receiver != *receiver {
                group.change_receiver(receiver, &mut self.balance, &mut self.outbox);
            }
            let flush = group.flush.take();
            if let Some((place, route)) =
                place.and_then(|place| Some((place, plan.routes.get(place)?)))
            {
                group.options = Arc::clone(&route.options);
                group.route_id = Arc::clone(&route.id);
                let labels = group.labels.clone();
                if self.dispatcher.find(place, &labels).is_none() {
                    self.dispatcher.set_route(slot, place);
                }
            }
            // With the timers of those that are left.
            if let Some(flush) = flush {
                self.dispatcher.put_flush(slot, flush);
            }
        }
    }

    /// Puts every firing alert into the groups that it belongs to now; where every alert belongs.
    fn route_again(
        &mut self,
        plan: &Plan,
        alerts: &[(AlertId, Arc<Alert>)],
        now: Timestamp,
    ) -> HashMap<AlertId, Vec<GroupSlot>> {
        let mut places: HashMap<AlertId, Vec<GroupSlot>> = HashMap::with_capacity(alerts.len());
        // Whoever was notified of what is only remembered hears how it ends. It is no reason to notify anybody else.
        let members = self.dispatcher.groups().flat_map(|group| &group.members);
        let remembered = members.filter(|member| self.memory.remembers(&member.alert, now));
        let known: HashSet<AlertId> =
            remembered.filter(|member| member.known_to() != 0).map(|member| member.id).collect();
        for (id, alert) in alerts {
            for place in plan.routes.matching(&alert.labels) {
                let Some(route) = plan.routes.get(place) else { continue };
                let labels = route.options.group_labels(&alert.labels);
                let found = self.dispatcher.find(place, &labels);
                let there = found
                    .and_then(|slot| self.dispatcher.group(slot))
                    .is_some_and(|group| group.member(*id).is_some());
                if !there && !known.contains(id) && self.memory.is_firing(alert, now) {
                    self.group_alert(plan, place, now, *id, alert, None);
                }
                places.entry(*id).or_default().extend(self.dispatcher.find(place, &labels));
            }
        }
        places
    }

    /// Looks which alerts of a group do not belong there any more. They leave, unless somebody was notified that they
    /// fire, or is just being notified: those are orphaned. Whether there were any.
    fn leave(
        &mut self,
        slot: GroupSlot,
        places: &HashMap<AlertId, Vec<GroupSlot>>,
        now: Timestamp,
    ) -> bool {
        let Some(group) = self.dispatcher.group_mut(slot) else { return false };
        let mut changed = group.flush.as_ref().is_some_and(|flush| flush.is_done());
        for member in &mut group.members {
            let belongs = places.get(&member.id).is_some_and(|slots| slots.contains(&slot));
            changed |= belongs == member.orphaned;
            member.orphaned = !belongs;
        }
        let sent = group.flush.as_ref().map(|flush| flush.sent()).unwrap_or_default();
        group.remove_unnotified_orphans(&sent, &mut self.balance);
        let mut ids = Vec::new();
        for member in group.members.iter_mut().filter(|member| member.orphaned) {
            // That it fires is said where it belongs now.
            let obsolete =
                if member.alert.is_resolved_at(now) { !member.known_to() } else { u64::MAX };
            record_outcome(&mut self.balance, Outcome::Superseded, member.pending & obsolete);
            member.pending &= !obsolete;
            ids.push(member.id);
        }
        for id in ids {
            self.dispatcher.add_orphan(id, slot);
        }
        changed
    }
}

impl Dispatcher {
    /// Forgets which group is whose, for a reload: the groups stay in their slots with their timers.
    pub(crate) fn clear_lookup(&mut self) {
        self.lookup.clear();
        self.only_groups.clear();
        self.orphans.clear();
    }

    /// Says that the group of `route` and its labels is the one in `slot`.
    pub(crate) fn set_route(&mut self, slot: GroupSlot, route: usize) {
        let Some(group) = self.groups.get_mut(slot as usize).and_then(Option::as_deref_mut) else {
            return;
        };
        group.route = Some(route);
        self.lookup.insert((route, group.labels.clone()), slot);
    }

    /// Says that an alert is in a group that its route does not lead to.
    pub(crate) fn add_orphan(&mut self, id: AlertId, slot: GroupSlot) {
        let slots = self.orphans.entry(id).or_default();
        if !slots.contains(&slot) {
            slots.push(slot);
        }
    }

    /// Forgets that these alerts were orphaned in a group, if they are no longer in it.
    pub(crate) fn drop_orphans(&mut self, slot: GroupSlot, ids: impl IntoIterator<Item = AlertId>) {
        if self.orphans.is_empty() {
            return;
        }
        let group = self.groups.get(slot as usize).and_then(Option::as_deref);
        for id in ids.into_iter().filter(|id| group.is_none_or(|group| group.member(*id).is_none()))
        {
            if let Some(slots) = self.orphans.get_mut(&id) {
                slots.retain(|other| *other != slot);
                if slots.is_empty() {
                    self.orphans.remove(&id);
                }
            }
        }
    }
}

fn name(route_key: &Arc<str>, options: &RouteOptions, number: usize) -> RouteName {
    (Arc::clone(route_key), Arc::clone(&options.receiver), options.fallback.clone(), number)
}

/// The routes of a plan with their names.
fn names(plan: &Plan) -> Vec<(RouteName, usize)> {
    let mut seen: HashMap<RouteName, usize> = HashMap::new();
    plan.routes
        .iter()
        .enumerate()
        .map(|(place, route)| {
            let count = seen.entry(name(&route.key, &route.options, 0)).or_default();
            *count += 1;
            (name(&route.key, &route.options, *count - 1), place)
        })
        .collect()
}
