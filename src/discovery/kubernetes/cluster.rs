use std::cell::RefCell;
use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{Hash as _, Hasher as _};

use super::collection::Kind;
use super::labels::Labels;
use super::object::{Body, Object, Pod, Service, key};
use super::{endpoints, ingress, node, pod, service};
use crate::config::AttachMetadata;
use crate::discovery::target_group::TargetGroup;

/// What is known of a cluster, or of one of its namespaces, and the targets that come of it. No I/O and no time.
#[derive(Debug)]
pub(super) struct Cluster {
    /// The objects that become targets.
    kind: Kind,
    pub(super) attach: AttachMetadata,
    /// By kind, once they are listed.
    objects: BTreeMap<Kind, Option<BTreeMap<String, Object>>>,
    /// Those of them that came, went or changed since the last look at the targets.
    changed: BTreeSet<String>,
    /// The same of the other kinds.
    others: HashSet<Mark>,
    groups: BTreeMap<String, Made>,
    /// What the group that is being made has looked at.
    read: RefCell<Vec<Mark>>,
}

/// Stands for an object. Two that share one only cause a group to be made again in vain.
type Mark = u64;

/// A group with what it was made of.
#[derive(Debug)]
struct Made {
    group: TargetGroup,
    read: Vec<Mark>,
}

/// What the API server says.
#[derive(Debug)]
pub(super) enum Change {
    /// These are all objects of the kind.
    Listed(Vec<Object>),
    /// The object came or changed.
    Set(Box<Object>),
    /// The object is no more.
    Gone(String),
}

/// What a change did to an object, as Prometheus counts it.
pub(super) type Event = &'static str;

impl Cluster {
    /// One of which nothing is known; the first of `kinds` becomes targets.
    pub(super) fn new(kinds: &[Kind], attach: AttachMetadata) -> Self {
        Self {
            kind: kinds.first().copied().unwrap_or(Kind::Pod),
            attach,
            objects: kinds.iter().map(|kind| (*kind, None)).collect(),
            changed: BTreeSet::new(),
            others: HashSet::new(),
            groups: BTreeMap::new(),
            read: RefCell::default(),
        }
    }

    /// Takes a change over and calls `count` for each object that it changed.
    pub(super) fn apply(&mut self, kind: Kind, change: Change, mut count: impl FnMut(Event)) {
        let known = self.objects.entry(kind).or_default().get_or_insert_default();
        let mut changed = |key: String, event| {
            count(event);
            if kind == self.kind {
                self.changed.insert(key);
            } else {
                self.others.insert(mark(kind, &key));
            }
        };
        match change {
            Change::Listed(objects) => {
                let mut before = std::mem::take(known);
                for object in objects {
                    let key = object.key();
                    match before.remove(&key) {
                        Some(old) if is_same(&old, &object) => {}
                        old => changed(key.clone(), if old.is_some() { "update" } else { "add" }),
                    }
                    known.insert(key, object);
                }
                before.into_keys().for_each(|key| changed(key, "delete"));
            }
            Change::Set(object) => {
                let key = object.key();
                let old = known.insert(key.clone(), *object);
                changed(key, if old.is_some() { "update" } else { "add" });
            }
            Change::Gone(key) => {
                if known.remove(&key).is_some() {
                    changed(key, "delete");
                }
            }
        }
    }

    /// The groups that are others than at the last call; none before everything is listed, since targets without their
    /// labels would be taken for others.
    pub(super) fn update(&mut self) -> Vec<TargetGroup> {
        if self.objects.values().any(Option::is_none) {
            return Vec::new();
        }
        let mut keys = std::mem::take(&mut self.changed);
        let others = std::mem::take(&mut self.others);
        if !others.is_empty() {
            let touched = self
                .groups
                .iter()
                .filter(|(_, made)| made.read.iter().any(|mark| others.contains(mark)));
            keys.extend(touched.map(|(key, _)| key.clone()));
        }
        let mut updates = Vec::new();
        for key in keys {
            let object = self.objects.get(&self.kind).and_then(|known| known.as_ref()?.get(&key));
            let Some(object) = object else {
                updates.extend(
                    self.groups.remove(&key).map(|made| TargetGroup::gone(made.group.source)),
                );
                continue;
            };
            let group = self.group(&key, object);
            let made = Made { group: group.clone(), read: self.read.take() };
            let old = self.groups.insert(key, made);
            if old.is_none_or(|old| old.group != group) {
                updates.push(group);
            }
        }
        updates
    }

    fn group(&self, key: &str, object: &Object) -> TargetGroup {
        let mut labels = Labels::default();
        let metadata = &object.metadata;
        if !metadata.namespace.is_empty() {
            labels.meta("namespace", metadata.namespace.as_str());
        }
        let (prefix, targets) = match &object.body {
            Body::Pod(pod) => ("pod", pod::targets(self, metadata, pod, &mut labels)),
            Body::Endpoints(found) => {
                ("endpoints", endpoints::targets(self, metadata, found, &mut labels))
            }
            Body::EndpointSlice(slice) => {
                ("endpointslice", endpoints::slice_targets(self, metadata, slice, &mut labels))
            }
            Body::Service(service) => ("svc", service::targets(metadata, service, &mut labels)),
            Body::Node(node) => ("node", node::targets(metadata, node, &mut labels)),
            Body::Ingress(ingress) => ("ingress", ingress::targets(metadata, ingress, &mut labels)),
            Body::Plain => ("", Vec::new()),
        };
        if self.attach.namespace
            && let Some(namespace) = self.find(Kind::Namespace, &metadata.namespace)
        {
            labels.marks("namespace", &namespace.metadata);
        }
        let targets = targets.into_iter().map(Labels::build).collect();
        TargetGroup { source: format!("{prefix}/{key}"), targets, labels: labels.build() }
    }

    /// Looks an object up for the group that is being made, which is made again when the object changes.
    pub(super) fn find(&self, kind: Kind, key: &str) -> Option<&Object> {
        self.read.borrow_mut().push(mark(kind, key));
        self.objects.get(&kind)?.as_ref()?.get(key)
    }

    pub(super) fn find_pod(&self, namespace: &str, name: &str) -> Option<(&Object, &Pod)> {
        let object = self.find(Kind::Pod, &key(namespace, name))?;
        let Body::Pod(pod) = &object.body else { return None };
        Some((object, pod))
    }

    pub(super) fn find_service(&self, namespace: &str, name: &str) -> Option<(&Object, &Service)> {
        let object = self.find(Kind::Service, &key(namespace, name))?;
        let Body::Service(service) = &object.body else { return None };
        Some((object, service))
    }

    /// Adds the labels of a node, if they are wanted; `false` if there is no such node.
    pub(super) fn add_node(&self, name: &str, labels: &mut Labels) -> bool {
        let node = self.find(Kind::Node, name);
        if let Some(node) = node {
            labels.object("node", &node.metadata);
        }
        node.is_some()
    }
}

fn is_same(old: &Object, new: &Object) -> bool {
    let (old, new) = (&old.metadata, &new.metadata);
    !new.resource_version.is_empty()
        && old.uid == new.uid
        && old.resource_version == new.resource_version
}

fn mark(kind: Kind, key: &str) -> Mark {
    let mut hasher = DefaultHasher::new();
    (kind, key).hash(&mut hasher);
    hasher.finish()
}
