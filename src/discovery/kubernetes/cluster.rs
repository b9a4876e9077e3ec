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

/// A cache of the objects in a cluster or namespace, and the target groups built from them. Pure:
/// no I/O and no clock.
#[derive(Debug)]
pub(super) struct Cluster {
    /// The kind of object that becomes targets.
    kind: Kind,
    pub(super) attach: AttachMetadata,
    /// Objects by kind and key. `None` until that kind has been listed.
    objects: BTreeMap<Kind, Option<BTreeMap<String, Object>>>,
    /// Keys of the objects of `kind` that changed since the last update.
    changed: BTreeSet<String>,
    /// Objects of other kinds that changed since the last update.
    changed_dependencies: HashSet<ObjectHash>,
    groups: BTreeMap<String, BuiltGroup>,
    /// The objects looked up so far for the group being built.
    dependencies: RefCell<Vec<ObjectHash>>,
}

/// A hash of an object's kind and key. A collision only causes a needless rebuild.
type ObjectHash = u64;

/// A group and the objects that it depends on.
#[derive(Debug)]
struct BuiltGroup {
    group: TargetGroup,
    dependencies: Vec<ObjectHash>,
}

/// A change reported by the API server.
#[derive(Debug)]
pub(super) enum Change {
    /// The complete list of objects of a kind.
    Listed(Vec<Object>),
    /// An object was added or modified.
    Set(Box<Object>),
    /// The object with this key was deleted.
    Gone(String),
}

/// The `event` label of `prometheus_sd_kubernetes_events_total`.
pub(super) type Event = &'static str;

impl Cluster {
    /// Creates an empty cache. Objects of the first of `kinds` become targets.
    pub(super) fn new(kinds: &[Kind], attach: AttachMetadata) -> Self {
        Self {
            kind: kinds.first().copied().unwrap_or(Kind::Pod),
            attach,
            objects: kinds.iter().map(|kind| (*kind, None)).collect(),
            changed: BTreeSet::new(),
            changed_dependencies: HashSet::new(),
            groups: BTreeMap::new(),
            dependencies: RefCell::default(),
        }
    }

    /// Applies a change, and calls `count` for each affected object.
    pub(super) fn apply(&mut self, kind: Kind, change: Change, mut count: impl FnMut(Event)) {
        let known = self.objects.entry(kind).or_default().get_or_insert_default();
        let mut changed = |key: String, event| {
            count(event);
            if kind == self.kind {
                self.changed.insert(key);
            } else {
                self.changed_dependencies.insert(object_hash(kind, &key));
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

    /// Returns the groups that changed since the last call. Returns nothing until every kind has
    /// been listed, because relabeling would misjudge targets with incomplete labels.
    pub(super) fn update(&mut self) -> Vec<TargetGroup> {
        if self.objects.values().any(Option::is_none) {
            return Vec::new();
        }

        let mut keys = std::mem::take(&mut self.changed);
        let changed_dependencies = std::mem::take(&mut self.changed_dependencies);
        if !changed_dependencies.is_empty() {
            let touched = self.groups.iter().filter(|(_, built)| {
                built
                    .dependencies
                    .iter()
                    .any(|object_hash| changed_dependencies.contains(object_hash))
            });
            keys.extend(touched.map(|(key, _)| key.clone()));
        }

        let mut updates = Vec::new();
        for key in keys {
            let object = self.objects.get(&self.kind).and_then(|known| known.as_ref()?.get(&key));
            let Some(object) = object else {
                updates.extend(
                    self.groups.remove(&key).map(|built| TargetGroup::gone(built.group.source)),
                );
                continue;
            };

            let group = self.group(&key, object);
            let built = BuiltGroup { group: group.clone(), dependencies: self.dependencies.take() };
            let old = self.groups.insert(key, built);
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
            Body::MetadataOnly => ("", Vec::new()),
        };

        if self.attach.namespace
            && let Some(namespace) = self.find(Kind::Namespace, &metadata.namespace)
        {
            labels.labels_and_annotations("namespace", &namespace.metadata);
        }

        let targets = targets.into_iter().map(Labels::build).collect();
        TargetGroup { source: format!("{prefix}/{key}"), targets, labels: labels.build() }
    }

    /// Looks up an object and records it as a dependency of the group being built.
    pub(super) fn find(&self, kind: Kind, key: &str) -> Option<&Object> {
        self.dependencies.borrow_mut().push(object_hash(kind, key));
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

    /// Adds the labels of a node. Returns false if the node is unknown.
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

fn object_hash(kind: Kind, key: &str) -> ObjectHash {
    let mut hasher = DefaultHasher::new();
    (kind, key).hash(&mut hasher);
    hasher.finish()
}
