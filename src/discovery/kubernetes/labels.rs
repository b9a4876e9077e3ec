use super::object::Metadata;
use crate::discovery::target_group::{ADDRESS, join_host_port};
use crate::model::{LabelSet, to_legacy_label_name};

/// A builder for the labels of a target or group. For duplicate names, the last value wins.
#[derive(Debug, Clone, Default)]
pub(super) struct Labels(Vec<(String, String)>);

impl Labels {
    /// Starts a target's labels with its `__address__`.
    pub(super) fn of_target(host: &str, port: Option<u16>) -> Self {
        let address = port.map_or_else(|| host.to_owned(), |port| join_host_port(host, port));
        Self(vec![(ADDRESS.to_owned(), address)])
    }

    /// Adds `__meta_kubernetes_NAME`.
    pub(super) fn meta(&mut self, name: &str, value: impl Into<String>) {
        self.0.push((format!("__meta_kubernetes_{name}"), value.into()));
    }

    /// Like [`Self::meta`], if there is a value.
    pub(super) fn meta_if<V: Into<String>>(&mut self, name: &str, value: Option<V>) {
        if let Some(value) = value {
            self.meta(name, value);
        }
    }

    /// Adds a label without the `__meta_kubernetes_` prefix.
    pub(super) fn plain(&mut self, name: &str, value: &str) {
        self.0.push((name.to_owned(), value.to_owned()));
    }

    /// Adds an object's name, labels and annotations.
    pub(super) fn object(&mut self, kind: &str, metadata: &Metadata) {
        self.meta(&format!("{kind}_name"), metadata.name.as_str());
        self.labels_and_annotations(kind, metadata);
    }

    /// Adds an object's labels and annotations.
    pub(super) fn labels_and_annotations(&mut self, kind: &str, metadata: &Metadata) {
        for (category, values) in
            [("label", &metadata.labels), ("annotation", &metadata.annotations)]
        {
            for (name, value) in values {
                let name = to_legacy_label_name(name);
                self.meta(&format!("{kind}_{category}_{name}"), value.as_str());
                self.meta(&format!("{kind}_{category}present_{name}"), "true");
            }
        }
    }

    pub(super) fn extend(&mut self, others: &Self) {
        self.0.extend_from_slice(&others.0);
    }

    pub(super) fn build(mut self) -> LabelSet {
        LabelSet::from_pairs(&mut self.0)
    }
}
