//! Keeps an inhibitor's grace for as long as its targets need it.
//!
//! Suppose that `NodeDown` inhibits `ServiceDown`, and both time out. If only the grace of `NodeDown`
//! ended, `ServiceDown` would page, which it does not without tocsin. So an inhibitor outlasts its
//! timed-out targets, and a constant rule gets the grace while it has any target.
//!
//! The *grace* keeps an alert firing for 15m after its `endsAt`, in case its rule engine is
//! restarting. It ends early once a poll shows that the rule engine no longer has the alert. A
//! *constant* rule, such as `vector(1)`, usually gets none, because it feeds a dead man's switch.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};

use super::alerts::{Origin, StoredAlert};
use super::ends::Audience;
use crate::engine::engine::Engine;
use crate::engine::forwarding::routing::{InhibitKey, Routing, Side};
use crate::model::{Accepted, Alert, AlertId, LabelSet, Timestamp};

/// The number of a configuration, and a key in it.
type Key = (usize, InhibitKey);

/// The keys of the firing targets. They are found on first use, because that takes a scan of the store.
#[derive(Default)]
pub(in crate::engine) struct FiringTargets(OnceCell<HashSet<Key>>);

impl Engine {
    /// Returns true if the alert's rule is constant, and it inhibits no stored alert.
    pub(in crate::engine) fn may_only_feed_switch(
        &self,
        alert: &Alert,
        targets: &FiringTargets,
        now: Timestamp,
    ) -> bool {
        let find_targets = || -> HashSet<Key> {
            let grace = self.delivery.grace;
            let firing =
                self.alerts.iter().filter(|it| grace.is_firing(&(*it, Audience::Anyone), now));
            firing.flat_map(|it| self.inhibit_keys(&it.alert.labels, Side::Target)).collect()
        };
        let has_target = |key: &Key| targets.0.get_or_init(find_targets).contains(key);

        self.ledger.constant_rules.produce(alert)
            && !self.inhibit_keys(&alert.labels, Side::Source).iter().any(has_target)
    }

    /// The alerts whose grace can end, with targets before their inhibitors. The polled rule engine has
    /// `dropped` some. The others are constant, and have lost their targets or were recognized late.
    #[must_use]
    pub fn graces_to_end(&self, dropped: Vec<Accepted>, now: Timestamp) -> Vec<Accepted> {
        let targets = FiringTargets::default();
        let constant = self.alerts.iter().filter_map(|stored| {
            let state = self.state_in_grace(stored, now)?;
            // Just after a startup, the Alertmanagers' inhibition rules are unknown.
            let is_settled = self.delivery.grace.started_at + stored.validity() <= now;
            (is_settled && self.may_only_feed_switch(&stored.alert, &targets, now)).then_some(state)
        });

        let mut ending = constant.chain(dropped).map(|it| (it.id, it)).collect();
        self.keep_needed_inhibitors(&mut ending, now);

        let mut ending = Vec::from_iter(ending.into_values());
        ending
            .sort_by_cached_key(|it| !self.inhibit_keys(&it.alert.labels, Side::Source).is_empty());
        ending
    }

    /// Removes the inhibitors of the timed-out alerts that keep their grace.
    fn keep_needed_inhibitors(&self, ending: &mut BTreeMap<AlertId, Accepted>, now: Timestamp) {
        let mut sources: HashMap<Key, Vec<AlertId>> = HashMap::new();
        for state in ending.values() {
            for key in self.inhibit_keys(&state.alert.labels, Side::Source) {
                sources.entry(key).or_default().push(state.id);
            }
        }
        if sources.is_empty() {
            return;
        }

        let in_grace = self
            .alerts
            .iter()
            .filter(|it| self.is_timing_out(it, now) && !ending.contains_key(&it.id));
        let mut in_grace = Vec::from_iter(in_grace.map(|it| it.alert.labels.clone()));
        // An inhibitor that stays may be the target of another.
        while let Some(target) = in_grace.pop() {
            for key in self.inhibit_keys(&target, Side::Target) {
                let needed = sources.remove(&key).into_iter().flatten();
                in_grace
                    .extend(needed.filter_map(|id| Some(ending.remove(&id)?.alert.labels.clone())));
            }
        }
    }

    /// Returns true if the alert fires only by the grace, or soon will. A target's last push can be a
    /// resend later than its inhibitor's. Prometheus resends within half of an alert's validity.
    fn is_timing_out(&self, stored: &StoredAlert, now: Timestamp) -> bool {
        self.is_in_grace(stored, now)
            || (stored.origin == Origin::RuleEngine
                && self.is_in_grace(stored, now + stored.validity() / 2))
    }

    /// In tocsin's own inhibition rules, and in those of each entry of `alertmanagers`.
    fn inhibit_keys(&self, labels: &LabelSet, side: Side) -> Vec<Key> {
        let own = Routing { plan: self.delivery.plan.clone(), rules: Vec::new() };
        let mut keys = Vec::new();
        for (number, routing) in [&own].into_iter().chain(self.ledger.routings()).enumerate() {
            keys.extend(routing.inhibit_keys(labels, side).into_iter().map(|key| (number, key)));
        }
        keys
    }
}
