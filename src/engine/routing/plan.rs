//! The *plan*: the routes, receivers, inhibition rules and time intervals, validated and with their
//! matchers compiled. [`PlanDefinition`] is the same as plain data.
//!
//! tocsin has a plan of its own, and one for each Alertmanager whose configuration it has read. A
//! *root* is the route tree of one file: the `alertmanager.yml`, or the local routes. The *backup*
//! is the receiver that tocsin pages when Alertmanager does not.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::alertmanager_entry::{AlertmanagerEntry, EntryDefinition};
use super::definition::{EscalationDefinition, Options, PlanDefinition, PlanError};
use super::escalation::derive_routes;
use super::inhibit_rule::InhibitRule;
use super::integration_set::MAX_INTEGRATIONS;
use super::receiver::PlannedReceiver;
use super::role::Role;
use super::root::Root;
use super::route::{RouteOptions, RouteTree};
use super::time_interval::TimeIntervals;
use crate::engine::backup::need::policy::BackupPolicy;
use crate::engine::backup::pagers::flags::Pagers;
use crate::model::{Escalation, IntegrationId, LabelSet, Matcher, Regex, Timestamp};

#[derive(Debug)]
pub struct Plan {
    definition: PlanDefinition,
    pub routes: RouteTree,
    receivers: HashMap<Arc<str>, Arc<PlannedReceiver>>,
    pub inhibit_rules: Vec<InhibitRule>,
    /// The time intervals of the main root.
    pub time_intervals: TimeIntervals,
    local_time_intervals: TimeIntervals,
    /// The receivers to which the backup's routes and their escalations lead.
    backup_receivers: HashSet<Arc<str>>,
    /// See [`PlanDefinition::entries`].
    pub(crate) entries: Arc<[AlertmanagerEntry]>,
    /// `None` unless tocsin is a backup.
    pub(crate) backup: Option<BackupPolicy>,
    /// Which integrations of the local routes wake a person.
    pub(in crate::engine) pagers: Pagers,
}

/// Every other field is derived from the definition.
impl PartialEq for Plan {
    fn eq(&self, other: &Self) -> bool {
        self.definition == other.definition
    }
}

impl Plan {
    /// Validates and compiles a definition. The config loader has already reported mistakes in the
    /// file with their position, so the errors here are a second check.
    pub fn new(definition: PlanDefinition) -> Result<Self, PlanError> {
        let mut receivers = HashMap::with_capacity(definition.receivers.len());
        for receiver in &definition.receivers {
            if receiver.integrations.len() > MAX_INTEGRATIONS {
                return Err(PlanError::TooManyIntegrations(Arc::clone(&receiver.name)));
            }
            if receivers
                .insert(Arc::clone(&receiver.name), Arc::new(PlannedReceiver::new(receiver)))
                .is_some()
            {
                return Err(PlanError::DuplicateReceiver(Arc::clone(&receiver.name)));
            }
        }

        let local = definition.local_start();
        let all = definition.time_intervals.as_slice();
        let split = local.and_then(|it| all.split_at_checked(it.time_interval));
        let [time_intervals, local_time_intervals] = <[_; 2]>::from(split.unwrap_or((all, &[])))
            .map(|all| {
                TimeIntervals::new(all.iter().map(|it| (&it.name, it.intervals.as_slice())))
            });

        let first_local = local.map(|it| it.route);
        let mut routes =
            RouteTree::with_roots(&definition.routes, first_local, &definition.options)?;
        for rule in definition.escalations.iter().filter(|rule| receivers.contains_key(&rule.to)) {
            derive_routes(&mut routes, rule)?;
        }
        let of_backup = routes.with_derived().filter(|route| route.options.role.is_backup());
        let backup_receivers = of_backup.map(|route| Arc::clone(&route.options.receiver)).collect();

        let entries: Arc<[_]> = EntryDefinition::compile_all(&definition.entries)?.into();
        let pagers = definition.options.pagers.as_deref().map(Regex::matcher).transpose();
        let plan = Self {
            pagers: pagers.map_err(PlanError::Pagers)?.map_or(Pagers::All, Pagers::Followed),
            inhibit_rules: (definition.inhibit_rules.iter().map(InhibitRule::new))
                .collect::<Result<_, _>>()?,
            time_intervals: time_intervals?,
            local_time_intervals: local_time_intervals?,
            backup: BackupPolicy::new(&definition.options, &entries)?,
            definition,
            routes,
            receivers,
            backup_receivers,
            entries,
        };
        plan.routes.with_derived().try_for_each(|route| plan.check_names(&route.options))?;
        Ok(plan)
    }

    fn check_names(&self, route: &RouteOptions) -> Result<(), PlanError> {
        if self.receiver(&route.receiver).is_none() {
            return Err(PlanError::UndefinedReceiver(Arc::clone(&route.receiver)));
        }

        let of_rule = route.escalation.iter().flat_map(|rule| &rule.active_time_intervals);
        let mut names =
            route.mute_time_intervals.iter().chain(&route.active_time_intervals).chain(of_rule);
        let intervals = self.time_intervals_of(self.root_of(&route.role));
        match names.find(|name| !intervals.defines(name)) {
            Some(name) => Err(PlanError::UndefinedTimeInterval(Arc::clone(name))),
            None => Ok(()),
        }
    }

    #[must_use]
    pub fn roots(&self) -> &'static [Root] {
        self.routes.roots()
    }

    #[must_use]
    pub fn has(&self, root: Root) -> bool {
        self.roots().contains(&root)
    }

    /// The root that is told of missed pages: the backup if there is one, and else the only root.
    #[must_use]
    pub fn root_for_misses(&self) -> Root {
        self.roots()[0]
    }

    /// The root of the routes with this role. A group whose role a reload has removed belongs to
    /// the root that remains.
    #[must_use]
    pub(crate) fn root_of(&self, role: &Role) -> Root {
        match self.roots() {
            [only] => *only,
            _ if role.is_backup() => Root::Main,
            _ => Root::Local,
        }
    }

    /// A receiver to which both roots lead, as an escalation's may, counts as the backup's.
    #[must_use]
    pub(crate) fn root_of_receiver(&self, name: &str) -> Root {
        match self.roots() {
            [only] => *only,
            _ if self.backup_receivers.contains(name) => Root::Main,
            _ => Root::Local,
        }
    }

    #[must_use]
    pub fn time_intervals_of(&self, root: Root) -> &TimeIntervals {
        match root {
            Root::Main => &self.time_intervals,
            Root::Local => &self.local_time_intervals,
        }
    }

    /// The root of the inhibition rule with this index.
    #[must_use]
    pub(crate) fn root_of_inhibit_rule(&self, index: usize) -> Root {
        let is_local = self.definition.local_start().is_some_and(|it| index >= it.inhibit_rule);
        if is_local { Root::Local } else { Root::Main }
    }

    #[must_use]
    pub fn definition(&self) -> &PlanDefinition {
        &self.definition
    }

    #[must_use]
    pub fn options(&self) -> &Options {
        &self.definition.options
    }

    #[must_use]
    pub fn has_backup(&self) -> bool {
        self.options().fallback_after.is_some()
    }

    /// Returns true if tocsin forwards to Alertmanagers that are meant to page, unlike a replacement
    /// or a shadow.
    pub(in crate::engine) fn is_beside_alertmanagers(&self) -> bool {
        self.has_backup() || self.has(Root::Local)
    }

    /// Returns true if [`Self::root_for_misses`] is told of missed pages, with the alert
    /// `PagesMissed`.
    pub(in crate::engine) fn reports_missed_pages(&self) -> bool {
        self.backup.is_some() || self.options().pagers.is_some()
    }

    /// Returns false for local routes with `--silences.copy=false`.
    pub(crate) fn copies_silences(&self) -> bool {
        self.has(Root::Main) || !self.entries.is_empty()
    }

    #[must_use]
    pub fn receiver(&self, name: &str) -> Option<&Arc<PlannedReceiver>> {
        self.receivers.get(name)
    }

    /// Returns true if the receiver's file was invalid at startup, so that its groups do not flush.
    #[must_use]
    pub(crate) fn holds(&self, receiver: &str) -> bool {
        self.options().held_receivers.contains(receiver)
    }

    /// The escalations that routes lead to. One may appear several times.
    pub fn escalations(&self) -> impl Iterator<Item = &Arc<Escalation>> {
        self.routes.with_derived().filter_map(|route| route.options.escalation.as_ref())
    }

    /// Returns true if a rule escalates from one of the backup's receivers.
    pub(crate) fn escalates_from_backup(&self) -> bool {
        self.escalations().any(|rule| self.backup_receivers.contains(&rule.from))
    }

    /// Returns true unless `at` is outside the rule's `active_time_intervals`.
    #[must_use]
    pub fn is_active(&self, rule: &Escalation, at: Timestamp) -> bool {
        let names = &rule.active_time_intervals;
        let intervals = self.time_intervals_of(self.root_of_receiver(&rule.from));
        names.is_empty() || !intervals.containing(names, at).is_empty()
    }

    /// The escalation rules that name a receiver that does not exist, each with that name.
    pub fn broken_escalations(&self) -> impl Iterator<Item = (&EscalationDefinition, &Arc<str>)> {
        self.definition.escalations.iter().filter_map(|rule| {
            let mut names = std::iter::once(&rule.to).chain(&rule.from);
            Some((rule, names.find(|name| self.receiver(name).is_none())?))
        })
    }

    pub(crate) fn has_integration(&self, integration: &IntegrationId) -> bool {
        self.receiver(&integration.receiver)
            .is_some_and(|receiver| receiver.bit_of(integration).is_some())
    }

    /// The receivers that `labels` are routed to, in route order.
    #[must_use]
    pub fn receivers_of(&self, labels: &LabelSet) -> Vec<Arc<str>> {
        self.roots()
            .iter()
            .flat_map(|root| self.routes.matching_in(*root, labels))
            .filter_map(|route_index| self.routes.get(route_index))
            .map(|route| Arc::clone(&route.options.receiver))
            .collect()
    }

    /// The integrations of a route's receiver.
    pub fn integrations_of(&self, route: usize) -> impl Iterator<Item = &IntegrationId> {
        let receiver = self.routes.get(route).and_then(|it| self.receiver(&it.options.receiver));
        receiver.into_iter().flat_map(|receiver| &receiver.integrations).map(|(id, _)| id)
    }

    /// The matchers of a route and of its ancestors.
    pub fn matchers_to(&self, route: usize) -> impl Iterator<Item = &Matcher> {
        let parent = |route: &usize| {
            Some(self.definition.routes.get(*route)?.parent).filter(|parent| parent < route)
        };
        let path = std::iter::successors(Some(route), parent);
        path.filter_map(|route| self.routes.get(route)).flat_map(|route| route.matchers.iter())
    }

    /// Returns true if the route exists to discard alerts: it has matchers and no child routes, and
    /// itself names a receiver without integrations.
    #[must_use]
    pub fn discards(&self, route: usize) -> bool {
        let Some(definition) = self.definition.routes.get(route) else { return false };
        let receiver = definition.receiver.as_ref().and_then(|name| self.receiver(name));
        !definition.matchers.is_empty()
            && self.routes.get(route).is_some_and(|route| route.children.is_empty())
            && receiver.is_some_and(|receiver| receiver.integrations.is_empty())
    }

    /// For a route without integrations: returns true if that may be deliberate. Unlike
    /// [`Self::discards`], it may have children, and then means "discard all but these". Without
    /// any integration, the configuration is merely unfinished.
    pub(crate) fn may_discard(&self, route: usize) -> bool {
        let mut all = 0..self.routes.iter().len();
        self.definition
            .routes
            .get(route)
            .is_some_and(|it| !it.matchers.is_empty() && it.receiver.is_some())
            && all.any(|other| self.integrations_of(other).next().is_some())
    }

    /// The definition as JSON, for the journal.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        // All map keys are strings, so encoding cannot fail.
        serde_json::to_vec(&self.definition).unwrap_or_default()
    }

    /// Reads what [`Self::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<PlanDefinition, serde_json::Error> {
        serde_json::from_slice(bytes)
    }
}
