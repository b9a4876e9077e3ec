//! The route tree: which routes an alert matches, and their options.
//!
//! The search is depth-first from the root, which matches everything. Children are tried in order,
//! and the first match without `continue` ends the search among its siblings. A route is a result
//! itself only if none of its children matches. A route with many children indexes them by their
//! matchers.
//!
//! A plan can have two trees, or *roots*: the backup's and the local routes'. An escalation rule
//! adds *derived* routes, which no search finds. `PagesMissed` is tocsin's own alert about lost
//! pages, and goes to the route that the missed alerts took.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::definition::{Options, PlanError, RouteDefinition, compile};
use super::matcher_index::MatcherIndex;
use super::role::Role;
use super::root::Root;
use crate::config::alertmanager::Intervals;
use crate::model::{
    Escalation, GroupBy, LabelSet, LabelSetBuilder, Matcher, Matchers, PagesMissed,
    format_label_set,
};

/// A route's options, including the inherited ones.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RouteOptions {
    pub receiver: Arc<str>,
    pub group_by: GroupBy,
    pub group_wait: Duration,
    pub group_interval: Duration,
    pub repeat_interval: Duration,
    pub mute_time_intervals: Vec<Arc<str>>,
    pub active_time_intervals: Vec<Arc<str>>,
    /// The values are templates.
    pub labels: Arc<BTreeMap<SmolStr, String>>,
    #[serde(default, rename = "fallback")]
    pub(crate) role: Role,
    /// The rule behind a derived route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub escalation: Option<Arc<Escalation>>,
}

impl RouteOptions {
    /// The group labels that receivers see.
    #[must_use]
    pub fn notified_labels(&self, group_labels: &LabelSet) -> LabelSet {
        // Only the backup shows the label `tocsin`. A default title can lose a value through it,
        // because it lists the other common labels only if they outnumber the group labels.
        if self.role.is_backup() { self.marked(group_labels) } else { group_labels.clone() }
    }

    /// The key of a new group under this route. A local route's name is in it, but not in the labels.
    pub(crate) fn key(&self, route_key: &str, group_labels: &LabelSet) -> Arc<str> {
        group_key(route_key, &self.marked(group_labels)).into()
    }

    /// Adds the label `tocsin`. An alert's own is renamed as Prometheus renames a conflicting label, so
    /// that two groups never share a key.
    fn marked(&self, group_labels: &LabelSet) -> LabelSet {
        let Some(mark) = self.role.mark() else { return group_labels.clone() };
        let mut labels = LabelSetBuilder::new(group_labels);
        if let Some(own) = group_labels.get("tocsin") {
            labels.set("exported_tocsin", own);
        }
        labels.set("tocsin", &mark);
        labels.build()
    }

    /// Returns true if the alert has a group that no other can join. An update of an open incident
    /// might wake no one.
    pub(in crate::engine) fn is_sent_alone(&self, labels: &LabelSet) -> bool {
        self.role.owns_incidents() && PagesMissed::of(labels).is_some()
    }

    /// The labels of the group that an alert with `labels` belongs to.
    #[must_use]
    pub fn group_labels(&self, labels: &LabelSet) -> LabelSet {
        match &self.group_by {
            GroupBy::All => labels.clone(),
            _ if self.is_sent_alone(labels) => labels.clone(),
            GroupBy::Labels(names) if names.is_empty() => LabelSet::default(),
            GroupBy::Labels(names) => labels.only(|name| names.iter().any(|by| by == name)),
        }
    }
}

/// A node of the tree, or a route that an escalation rule derives from one.
#[derive(Debug)]
pub struct Route {
    /// Sorted as Alertmanager prints them.
    pub matchers: Matchers,
    /// Whether later siblings are tried after this route has matched.
    pub continues: bool,
    /// The matchers along the path from the root, such as `{}/{service="a"}`. Not unique.
    pub key: Arc<str>,
    /// Like the key, with each route's index among its siblings: `{}/{service="a"}/0`.
    pub id: Arc<str>,
    pub options: Arc<RouteOptions>,
    /// The children's indices in the tree, in file order.
    pub children: Vec<usize>,
    /// Yields indices into `children`. Only built for many children.
    index: Option<MatcherIndex>,
    /// The indices of the routes that are derived from this one.
    pub(in crate::engine) derived: Vec<usize>,
    /// The index of the route that this one is derived from.
    pub source: Option<usize>,
}

impl Route {
    /// Derives a route from this one, whose index is `source`.
    pub(super) fn derive(
        &self,
        source: usize,
        suffix: &str,
        matchers: Matchers,
        options: RouteOptions,
    ) -> Self {
        Self {
            matchers,
            continues: false,
            key: Arc::from(format!("{}{suffix}", self.key)),
            id: Arc::from(format!("{}{suffix}", self.id)),
            options: Arc::new(options),
            children: Vec::new(),
            index: None,
            derived: Vec::new(),
            source: Some(source),
        }
    }

    /// The approximate size of the data that each child copies.
    fn inherited_bytes(&self) -> usize {
        let group_by = match &self.options.group_by {
            GroupBy::All => 0,
            GroupBy::Labels(names) => size_of_val(&names[..]),
        };
        let labels =
            self.options.labels.iter().map(|(name, value)| size_of_val(name) * 2 + value.len());
        self.key.len() + self.id.len() + group_by + labels.sum::<usize>()
    }
}

/// The memory limit for the tree, enough for 100,000 typical routes.
const MAX_TREE_BYTES: usize = 64 << 20;
const MIN_INDEXED_CHILDREN: usize = 9;

/// The routes of a plan. A route has the same index as its definition. Derived routes follow.
#[derive(Debug)]
pub struct RouteTree {
    routes: Vec<Route>,
    /// The index at which the local routes begin, if there are any.
    first_local: Option<usize>,
    /// How many routes are not derived.
    defined: usize,
    /// The memory that counts against `MAX_TREE_BYTES`.
    bytes: usize,
}

impl RouteTree {
    pub fn new(definitions: &[RouteDefinition]) -> Result<Self, PlanError> {
        Self::with_roots(definitions, None, &Options::default())
    }

    pub(super) fn with_roots(
        definitions: &[RouteDefinition],
        first_local: Option<usize>,
        options: &Options,
    ) -> Result<Self, PlanError> {
        let mut routes: Vec<Route> = Vec::with_capacity(definitions.len());
        let mut bytes = 0;
        for (route_index, definition) in definitions.iter().enumerate() {
            let route = if Some(route_index) == first_local {
                root(definition, options.role_of(Root::Local))?
            } else if route_index == 0 {
                root(definition, options.role_of(Root::Main))?
            } else {
                let parent =
                    routes.get_mut(definition.parent).ok_or(PlanError::Order(route_index))?;
                parent.children.push(route_index);
                child(definition, parent)?
            };

            if route.options.group_interval.is_zero() {
                return Err(PlanError::ZeroGroupInterval);
            }
            if route.options.repeat_interval.is_zero() {
                return Err(PlanError::ZeroRepeatInterval);
            }
            bytes += route.inherited_bytes();
            if bytes > MAX_TREE_BYTES {
                return Err(PlanError::TooLarge);
            }

            routes.push(route);
        }
        if routes.len() <= first_local.unwrap_or(0) {
            return Err(PlanError::NoRoutes);
        }

        for route_index in 0..routes.len() {
            if routes[route_index].children.len() >= MIN_INDEXED_CHILDREN {
                let mut index = MatcherIndex::default();
                for (number, child) in (0_u32..).zip(&routes[route_index].children) {
                    index.insert(number, routes[*child].matchers.as_slice());
                }
                routes[route_index].index = Some(index);
            }
        }

        Ok(Self { defined: routes.len(), routes, first_local, bytes })
    }

    pub(super) fn add_derived(&mut self, route: Route) -> Result<(), PlanError> {
        self.bytes += size_of::<Route>() + route.inherited_bytes();
        if self.bytes > MAX_TREE_BYTES {
            return Err(PlanError::TooManyEscalations);
        }
        let index = self.routes.len();
        if let Some(source) = route.source.and_then(|source| self.routes.get_mut(source)) {
            source.derived.push(index);
        }
        self.routes.push(route);
        Ok(())
    }

    /// The routes that are derived from `source`, with their indices.
    pub fn derived_from<'a>(
        &'a self,
        source: &'a Route,
    ) -> impl Iterator<Item = (usize, &'a Route)> {
        source.derived.iter().filter_map(|index| Some((*index, self.get(*index)?)))
    }

    /// Like [`Self::iter`], followed by the derived routes.
    pub(in crate::engine) fn with_derived(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter()
    }

    pub(super) fn roots(&self) -> &'static [Root] {
        match self.first_local {
            None => &[Root::Main],
            Some(0) => &[Root::Local],
            Some(_) => &[Root::Main, Root::Local],
        }
    }

    /// The indices of a root's routes, without the derived ones. The first is the root itself.
    #[must_use]
    pub fn of(&self, root: Root) -> Range<usize> {
        let first_local = self.first_local.unwrap_or(self.defined);
        match root {
            Root::Main => 0..first_local,
            Root::Local => first_local..self.defined,
        }
    }

    #[must_use]
    pub fn get(&self, route_index: usize) -> Option<&Route> {
        self.routes.get(route_index)
    }

    /// The routes of the tree, parents before their children.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Route> {
        self.routes[..self.defined].iter()
    }

    /// The indices of a root's routes that `labels` match, in search order.
    #[must_use]
    pub fn matching_in(&self, root: Root, labels: &LabelSet) -> Vec<usize> {
        let mut found = Vec::new();
        match self.of(root).next() {
            Some(0) => return self.matching(labels),
            // Where there is a backup, only that is told of missed pages.
            Some(top) if PagesMissed::of(labels).is_none() => {
                _ = self.search(top, labels, &mut found)
            }
            _ => {}
        }
        found
    }

    /// Like [`Self::matching_in`], for the only root, or for the backup's if there are two.
    #[must_use]
    pub fn matching(&self, labels: &LabelSet) -> Vec<usize> {
        let mut found = Vec::new();
        if self.routes.first().is_some_and(|root| root.options.role.owns_incidents())
            && let Some(to) = PagesMissed::of(labels)
        {
            let is_diverted = self.search_by_name(0, labels, &mut found);
            if !is_diverted {
                let addressed = self.addressed_route(to).filter(|route| !found.contains(route));
                found.extend(addressed);
            }
        }

        if found.is_empty() {
            self.search(0, labels, &mut found);
        }
        found
    }

    /// Searches only the routes that name `PagesMissed`. Returns true if one does not continue.
    fn search_by_name(&self, index: usize, labels: &LabelSet, found: &mut Vec<usize>) -> bool {
        let Some(route) = self.get(index).filter(|it| it.matchers.matches(labels)) else {
            return false;
        };
        if route
            .matchers
            .iter()
            .any(|it| PagesMissed::is_named_by(it.name(), it.kind(), it.value()))
        {
            self.search(index, labels, found);
            return !route.continues;
        }
        route.children.iter().any(|child| self.search_by_name(*child, labels, found))
    }

    /// The route that the missed firings of a `PagesMissed` took. After a reload, any to their
    /// receiver will do.
    fn addressed_route(&self, to: PagesMissed<'_>) -> Option<usize> {
        let has_receiver = |route: &Route| *route.options.receiver == *to.receiver;
        let routes = &self.routes[self.of(self.roots()[0])];
        if routes.get(to.route).is_some_and(has_receiver) {
            return Some(to.route);
        }
        routes.iter().position(has_receiver)
    }

    fn search(&self, route_index: usize, labels: &LabelSet, found: &mut Vec<usize>) -> bool {
        let Some(route) = self.routes.get(route_index) else { return false };
        if !route.matchers.matches(labels) {
            return false;
        }

        let before = found.len();
        if let Some(index) = &route.index {
            let mut candidates = Vec::new();
            index.candidates(labels, &mut candidates);
            for candidate in candidates {
                if let Some(child) = route.children.get(candidate as usize)
                    && self.search(*child, labels, found)
                    && !self.routes[*child].continues
                {
                    break;
                }
            }
        } else {
            for child in &route.children {
                if self.search(*child, labels, found) && !self.routes[*child].continues {
                    break;
                }
            }
        }

        // A route handles the alert itself only if none of its children matches.
        if found.len() == before {
            found.push(route_index);
        }
        true
    }
}

/// Returns true if all matchers match. A missing label counts as empty.
#[must_use]
pub(crate) fn matches_all(matchers: &[Matcher], labels: &LabelSet) -> bool {
    matchers.iter().all(|matcher| matcher.matches(labels))
}

/// The key that identifies a group in the notification log, to peers and to receivers.
#[must_use]
pub fn group_key(route_key: &str, labels: &LabelSet) -> String {
    [route_key, &format_label_set(labels)].join(":")
}

fn root(definition: &RouteDefinition, role: Role) -> Result<Route, PlanError> {
    if !definition.matchers.is_empty() {
        return Err(PlanError::RootMatchers);
    }
    if definition.continues {
        return Err(PlanError::RootContinues);
    }

    let defaults = RouteOptions {
        receiver: definition.receiver.clone().ok_or(PlanError::NoDefaultReceiver)?,
        group_by: GroupBy::Labels(Vec::new()),
        group_wait: Duration::from_secs(30),
        group_interval: Intervals::DEFAULT.group,
        repeat_interval: Intervals::DEFAULT.repeat,
        mute_time_intervals: Vec::new(),
        active_time_intervals: Vec::new(),
        labels: Arc::default(),
        role,
        escalation: None,
    };

    let text: Arc<str> = Arc::from("{}");
    Ok(Route {
        matchers: Matchers::default(),
        continues: false,
        key: Arc::clone(&text),
        id: text,
        options: Arc::new(inherit(&defaults, definition)),
        children: Vec::new(),
        index: None,
        derived: Vec::new(),
        source: None,
    })
}

fn child(definition: &RouteDefinition, parent: &Route) -> Result<Route, PlanError> {
    let mut matchers = Matchers::from(compile(&definition.matchers)?);
    matchers.sort();
    let own = matchers.to_string();
    let sibling = parent.children.len() - 1;
    Ok(Route {
        matchers,
        continues: definition.continues,
        key: Arc::from(format!("{}/{own}", parent.key)),
        id: Arc::from(format!("{}/{own}/{sibling}", parent.id)),
        options: Arc::new(inherit(&parent.options, definition)),
        children: Vec::new(),
        index: None,
        derived: Vec::new(),
        source: None,
    })
}

fn inherit(parent: &RouteOptions, own: &RouteDefinition) -> RouteOptions {
    let labels = if own.labels.is_empty() {
        Arc::clone(&parent.labels)
    } else {
        let mut labels = BTreeMap::clone(&parent.labels);
        labels.extend(own.labels.iter().map(|(name, value)| (name.clone(), value.clone())));
        Arc::new(labels)
    };
    RouteOptions {
        receiver: own.receiver.clone().unwrap_or_else(|| Arc::clone(&parent.receiver)),
        group_by: own.group_by.clone().unwrap_or_else(|| parent.group_by.clone()),
        group_wait: own.group_wait.unwrap_or(parent.group_wait),
        group_interval: own.group_interval.unwrap_or(parent.group_interval),
        repeat_interval: own.repeat_interval.unwrap_or(parent.repeat_interval),
        mute_time_intervals: own.mute_time_intervals.clone(),
        active_time_intervals: own.active_time_intervals.clone(),
        labels,
        role: parent.role.clone(),
        escalation: None,
    }
}
