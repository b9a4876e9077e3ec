//! The alerts that an Alertmanager lists as firing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::post::Listed;
use super::set::Entry;
use crate::model::LabelSet;

/// Proxies limit the length of a URL.
const MAX_FILTER_BYTES: usize = 2000;

/// The values that each label of the wanted alerts can have. A large site has too many alerts to list
/// them all once a minute. The default matches every alert.
#[derive(Debug, Clone, Default)]
pub struct Filter(BTreeMap<String, BTreeSet<String>>);

impl Filter {
    /// Uses as many of the labels as fit into a URL, and `alertname` first.
    pub(super) fn of(wanted: &[&LabelSet]) -> Self {
        let others = wanted.first().into_iter().flat_map(|it| it.iter()).map(|(name, _)| name);
        let names = others.filter(|name| *name != "alertname" && is_plain_name(name));

        let (mut filter, mut room) = (BTreeMap::new(), MAX_FILTER_BYTES);
        for name in std::iter::once("alertname").chain(names) {
            let values =
                BTreeSet::from_iter(wanted.iter().map(|it| it.get(name).unwrap_or_default()));
            // Percent-encoding adds to the quotes and the separators.
            let bytes = name.len() + 20 + values.iter().map(|it| it.len() + 3).sum::<usize>();
            if bytes <= room && !values.iter().any(|it| it.contains('\n')) {
                room -= bytes;
                filter.insert(name.to_owned(), values.into_iter().map(str::to_owned).collect());
            }
        }
        Self(filter)
    }

    #[must_use]
    pub fn matches(&self, labels: &LabelSet) -> bool {
        self.0.iter().all(|(name, values)| values.contains(labels.get(name).unwrap_or_default()))
    }

    /// The API's `filter` parameters. A wildcard stands for each character that would need escaping, in
    /// which Alertmanager's two parsers of matchers differ.
    pub(super) fn matchers(&self) -> impl Iterator<Item = String> {
        let pattern = |value: &String| {
            value.replace(|it: char| !(it.is_ascii_alphanumeric() || "_-:".contains(it)), ".")
        };
        self.0.iter().map(move |(name, values)| {
            format!("{name}=~\"{}\"", Vec::from_iter(values.iter().map(pattern)).join("|"))
        })
    }
}

fn is_plain_name(name: &str) -> bool {
    name.starts_with(|it: char| !it.is_ascii_digit())
        && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_')
}

#[derive(Debug)]
pub(super) struct Listing {
    filter: Filter,
    /// `None` if the request has failed.
    pub(super) firing: Option<HashMap<LabelSet, Listed>>,
}

impl Listing {
    pub(super) async fn read(entry: &Entry, url: &Arc<str>, filter: Filter) -> Self {
        let firing =
            entry.client.firing(Arc::clone(url), filter.clone(), entry.config.timeout).await;
        Self { filter, firing }
    }

    /// A failure covers all alerts, or each batch would wait for its own timeout.
    pub(super) fn covers(&self, wanted: &[&LabelSet]) -> bool {
        self.firing.is_none() || wanted.iter().all(|labels| self.filter.matches(labels))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_has_each_label_that_fits_and_needs_no_escaping() {
        let long = "x".repeat(MAX_FILTER_BYTES);
        let first =
            [("alertname", "Disk \"ü\""), ("host", "a.b"), ("k8s.pod", "p"), ("text", &long)];
        let wanted = [LabelSet::from_iter(first), LabelSet::from_iter([("alertname", "Up")])];
        let filter = Filter::of(&Vec::from_iter(&wanted));

        assert_eq!(
            Vec::from_iter(filter.matchers()),
            [r#"alertname=~"Disk....|Up""#, r#"host=~"|a.b""#]
        );
        assert!(wanted.iter().all(|it| filter.matches(it)));
        assert!(!filter.matches(&LabelSet::from_iter([("alertname", "Up"), ("host", "c")])));
    }
}
