//! Expands environment variables in a parsed file, where a value cannot add YAML.

use std::sync::Arc;

use super::node::{Node, NodeKind};
use super::scalar::Scalar;
use crate::config::variables::{Lookup, Variables, has_unsupported_form};

/// The text of a file, and how to expand it. A plain string converts to one that is not expanded.
#[derive(Clone, Copy)]
pub struct Input<'a> {
    pub(in crate::config) text: &'a str,
    pub(in crate::config) lookup: Option<Lookup<'a>>,
    /// The only top-level key to expand, if there is one.
    pub(in crate::config) section: Option<&'static str>,
}

impl<'a> Input<'a> {
    pub(in crate::config) fn new(text: &'a str, lookup: Option<Lookup<'a>>) -> Self {
        Self { text, lookup, section: None }
    }
}

impl<'a, T: AsRef<str> + ?Sized> From<&'a T> for Input<'a> {
    fn from(text: &'a T) -> Self {
        Self::new(text.as_ref(), None)
    }
}

pub(super) struct Expander<'a> {
    pub(super) lookup: Lookup<'a>,
    pub(super) variables: Variables,
    /// Reports a variable that is not set.
    pub(super) report_unset: &'a dyn Fn(&Node, &str),
    /// Reports a form such as `${NAME:?}`, which stays as it is.
    pub(super) report_unsupported: &'a dyn Fn(&Node),
}

impl Expander<'_> {
    /// Expands the values below `node`, or only those at its key `only`. Keys are never expanded.
    pub(super) fn expand(&mut self, node: &Arc<Node>, only: Option<&str>) -> Arc<Node> {
        let kind = match &node.kind {
            NodeKind::Scalar(scalar) => self.scalar(node, scalar).map(NodeKind::Scalar),
            NodeKind::Sequence(items) => {
                let items: Vec<_> = items.iter().map(|item| self.expand(item, None)).collect();
                items.iter().any(|item| item.is_expanded).then_some(NodeKind::Sequence(items))
            }
            NodeKind::Mapping(pairs) => {
                let mut pairs = pairs.clone();
                for (key, value) in &mut pairs {
                    let is_key =
                        |name| matches!(&key.kind, NodeKind::Scalar(key) if key.text == name);
                    if only.is_none_or(is_key) {
                        *value = self.expand(value, None);
                    }
                }
                pairs.iter().any(|(_, value)| value.is_expanded).then_some(NodeKind::Mapping(pairs))
            }
        };
        kind.map_or_else(|| Arc::clone(node), |kind| Arc::new(node.expanded_to(kind)))
    }

    /// Returns `None` if nothing is replaced.
    fn scalar(&mut self, node: &Node, scalar: &Scalar) -> Option<Scalar> {
        if has_unsupported_form(&scalar.text) {
            (self.report_unsupported)(node);
        }
        let text = self.variables.expand(&scalar.text, self.lookup);
        let report =
            |names: Vec<&str>| names.iter().for_each(|name| (self.report_unset)(node, name));
        let text = text.map_err(report).ok().filter(|text| *text != scalar.text)?;
        let mut expanded = Scalar { text, plain: scalar.plain };
        // A password may be the word `null`.
        expanded.plain &= !expanded.is_null();
        Some(expanded)
    }
}
