//! The notification data that templates receive, following Alertmanager's data model.

use std::sync::{Arc, OnceLock};

use serde::Serialize;

use super::{text::Text, time::Time, value::Items};
use crate::model::LabelSet;

/// A set of name/value pairs (`template.KV`): label sets and annotations. Cheap to clone.
///
/// The pairs are stored in display order, with `alertname` first and the others sorted by name, so
/// `.SortedPairs` is free.
#[derive(Debug, Clone, Default)]
pub struct Kv(Option<Arc<Pairs>>);

/// A label set is unpacked only when a template reads it. Webhooks write the packed form directly,
/// in [`Data::push_json_fields`].
#[derive(Debug)]
struct Pairs {
    labels: Option<LabelSet>,
    ordered: OnceLock<Items<Pair>>,
}

/// Up to this many pairs, a linear search is faster than a binary one.
const MAX_LINEAR_SEARCH: usize = 16;

/// The label that sorts before all others.
const ALERTNAME: &[u8] = b"alertname";

impl Kv {
    /// The number of pairs.
    #[must_use]
    pub fn len(&self) -> usize {
        self.ordered().len()
    }

    /// Whether there are no pairs.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The value for a name.
    #[must_use]
    pub fn get(&self, name: &[u8]) -> Option<&Text> {
        let (first, others) = self.split_alertname();
        if name == ALERTNAME {
            return first.first().map(|pair| &pair.value);
        }
        if others.len() <= MAX_LINEAR_SEARCH {
            return others.iter().find(|pair| pair.name.as_ref() == name).map(|pair| &pair.value);
        }
        let index = others.binary_search_by(|pair| pair.name.as_ref().cmp(name)).ok()?;
        others.get(index).map(|pair| &pair.value)
    }

    /// The pairs, sorted strictly by name.
    pub fn pairs(&self) -> impl Iterator<Item = (&Text, &Text)> {
        let (first, others) = self.split_alertname();
        let (before, after) =
            others.split_at(others.partition_point(|pair| pair.name.as_ref() < ALERTNAME));
        before.iter().chain(first).chain(after).map(|pair| (&pair.name, &pair.value))
    }

    /// The set without the given names.
    #[must_use]
    pub fn remove(&self, names: &[Text]) -> Self {
        self.filter(|pair| !names.contains(&pair.name))
    }

    /// The pairs in display order, with `alertname` first.
    pub(super) fn sorted_pairs(&self) -> Items<Pair> {
        self.0.as_ref().map_or_else(|| Vec::new().into(), |pairs| pairs.ordered().clone())
    }

    /// The label set that this was created from, if any.
    pub(super) fn labels(&self) -> Option<&LabelSet> {
        self.0.as_ref()?.labels.as_ref()
    }

    fn from_ordered(pairs: Vec<Pair>) -> Self {
        Self(
            (!pairs.is_empty())
                .then(|| Arc::new(Pairs { labels: None, ordered: Items::from(pairs).into() })),
        )
    }

    fn ordered(&self) -> &[Pair] {
        self.0.as_ref().map_or(&[], |pairs| pairs.ordered())
    }

    /// Splits the pairs into `alertname`, if present, and the others.
    fn split_alertname(&self) -> (&[Pair], &[Pair]) {
        let ordered = self.ordered();
        ordered.split_at(usize::from(
            ordered.first().is_some_and(|pair| pair.name.as_ref() == ALERTNAME),
        ))
    }

    /// The pairs that both sets have. As in a Go map, a missing name equals an empty value.
    fn common(&self, other: &Self) -> Self {
        let (Some(labels), Some(others)) = (self.labels(), other.labels()) else {
            let is_same = |pair: &Pair| {
                other.get(&pair.name).map_or(pair.value.is_empty(), |value| *value == pair.value)
            };
            return self.filter(is_same);
        };
        let is_same =
            |(_, value, other): &(&str, &str, Option<&str>)| other.unwrap_or_default() == *value;
        if labels.beside(others).all(|label| is_same(&label)) {
            return self.clone();
        }
        Self::from(
            &labels.beside(others).filter(is_same).map(|(name, value, _)| (name, value)).collect(),
        )
    }

    fn filter(&self, keep: impl Fn(&Pair) -> bool) -> Self {
        if self.ordered().iter().all(&keep) {
            return self.clone();
        }
        let mut kept = Vec::with_capacity(self.len());
        kept.extend(self.ordered().iter().filter(|pair| keep(pair)).cloned());
        Self::from_ordered(kept)
    }
}

impl<N: Into<Text>, V: Into<Text>> FromIterator<(N, V)> for Kv {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        let pair = |(name, value): (N, V)| Pair { name: name.into(), value: value.into() };
        let mut pairs: Vec<Pair> = pairs.into_iter().map(pair).collect();
        let is_other = |pair: &Pair| pair.name.as_ref() != ALERTNAME;
        pairs.sort_by(|a, b| (is_other(a), &a.name).cmp(&(is_other(b), &b.name)));
        // For duplicate names the last value wins, as in a map.
        pairs.reverse();
        pairs.dedup_by(|later, earlier| later.name == earlier.name);
        pairs.reverse();
        Self::from_ordered(pairs)
    }
}

impl From<&LabelSet> for Kv {
    fn from(labels: &LabelSet) -> Self {
        let pairs = || Arc::new(Pairs { labels: Some(labels.clone()), ordered: OnceLock::new() });
        Self((!labels.is_empty()).then(pairs))
    }
}

impl PartialEq for Kv {
    fn eq(&self, other: &Self) -> bool {
        self.ordered() == other.ordered()
    }
}

impl Pairs {
    fn ordered(&self) -> &Items<Pair> {
        self.ordered.get_or_init(|| {
            let labels = self.labels.clone().unwrap_or_default();
            let shared = Text::from_owner(PackedLabels(labels.clone()));
            let pair = |(name, value)| Pair { name: shared.part(name), value: shared.part(value) };
            let mut pairs: Vec<Pair> = labels.iter().map(pair).collect();
            if let Some(first) = pairs.iter().position(|pair| pair.name.as_ref() == ALERTNAME) {
                pairs[..=first].rotate_right(1);
            }
            pairs.into()
        })
    }
}

/// Exposes the buffer that holds a label set's names and values.
struct PackedLabels(LabelSet);

impl AsRef<[u8]> for PackedLabels {
    fn as_ref(&self) -> &[u8] {
        self.0.as_packed().as_bytes()
    }
}

/// One label or annotation (`template.Pair`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Pair {
    /// The label's or annotation's name.
    pub name: Text,
    pub value: Text,
}

/// One alert of a notification (`template.Alert`).
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Alert {
    /// `firing` or `resolved`.
    pub status: Text,
    pub labels: Kv,
    pub annotations: Kv,
    pub starts_at: Time,
    /// When the alert resolved. [`Time::ZERO`] while it is firing.
    pub ends_at: Time,
    /// A link to the rule that created the alert.
    #[serde(rename = "generatorURL")]
    pub generator_url: Text,
    /// The hash of the label set, 16 hexadecimal digits.
    pub fingerprint: Text,
}

/// The value of `.` at the top of a template (`*template.Data`).
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Data {
    /// The receiver's name, with regex metacharacters escaped.
    pub receiver: Text,
    /// `firing` if any alert fires, else `resolved`.
    pub status: Text,
    /// The alerts, in display order.
    pub alerts: Items<Arc<Alert>>,
    /// Why the notification is sent, such as `first notification`.
    #[serde(rename = "notification_reason")]
    pub notification_reason: Text,
    /// The labels by which the alerts are grouped.
    pub group_labels: Kv,
    /// The labels that are the same in all alerts.
    pub common_labels: Kv,
    /// The annotations that are the same in all alerts.
    pub common_annotations: Kv,
    pub route_labels: Kv,
    /// The external URL of this tocsin.
    #[serde(rename = "externalURL")]
    pub external_url: Text,
    /// Whether `route_labels` are already rendered, so that `routeLabels` returns them unchanged.
    #[serde(skip)]
    pub route_labels_rendered: bool,
    /// `None` outside a backup.
    #[serde(skip)]
    pub backup: Option<BackupData>,
}

/// What only a backup's default messages use.
#[derive(Debug, Clone)]
pub struct BackupData {
    /// The fingerprint of the alert that comes first.
    pub leading: Text,
    /// The message's one link to tocsin, if a phone can open it.
    pub link: Option<Text>,
}

impl Data {
    /// Derives the status and the common labels from the alerts, and escapes the receiver's name as
    /// Alertmanager does. The route labels are taken as already rendered; see
    /// [`with_templated_route_labels`](Self::with_templated_route_labels).
    #[must_use]
    pub fn new(
        receiver: &str,
        notification_reason: &str,
        external_url: &str,
        group_labels: Kv,
        route_labels: Kv,
        alerts: Vec<Alert>,
    ) -> Self {
        let firing = alerts.iter().any(|alert| alert.status.as_ref() == b"firing");
        let (common_labels, common_annotations) = common(&alerts);
        Self {
            receiver: quote_meta(receiver).into(),
            status: Text::from_static(if firing { "firing" } else { "resolved" }),
            alerts: alerts.into_iter().map(Arc::new).collect(),
            notification_reason: notification_reason.into(),
            group_labels,
            common_labels,
            common_annotations,
            route_labels,
            external_url: external_url.into(),
            route_labels_rendered: true,
            backup: None,
        }
    }

    #[must_use]
    pub fn leads_with(&self, alert: &Alert) -> bool {
        self.backup.as_ref().is_some_and(|backup| backup.leading == alert.fingerprint)
    }

    /// The data as `fallback.tmpl` gets it.
    pub(super) fn for_backup(&self) -> Self {
        let mut alerts: Vec<Arc<Alert>> = self.alerts.iter().cloned().collect();
        alerts.sort_by_key(|alert| !self.leads_with(alert));
        let link = self.backup.as_ref().and_then(|backup| backup.link.clone());
        Self { alerts: alerts.into(), external_url: link.unwrap_or_default(), ..self.clone() }
    }

    /// Replaces the route labels with templates that are rendered on demand.
    #[must_use]
    pub fn with_templated_route_labels(mut self, route_labels: Kv) -> Self {
        self.route_labels = route_labels;
        self.route_labels_rendered = false;
        self
    }
}

fn common(alerts: &[Alert]) -> (Kv, Kv) {
    let Some((first, others)) = alerts.split_first() else { return Default::default() };
    let mut common = (first.labels.clone(), first.annotations.clone());
    for alert in others {
        if common.0.is_empty() && common.1.is_empty() {
            break;
        }
        common = (common.0.common(&alert.labels), common.1.common(&alert.annotations));
    }
    common
}

/// Escapes regex metacharacters.
fn quote_meta(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if r"\.+*?()|[]{}^$".contains(c) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

impl Items<Arc<Alert>> {
    fn with_status(&self, status: &[u8]) -> Self {
        let has = |alert: &&Arc<Alert>| alert.status.as_ref() == status;
        match self.iter().filter(has).count() {
            all if all == self.len() => self.clone(),
            some => {
                let mut alerts = Vec::with_capacity(some);
                alerts.extend(self.iter().filter(has).cloned());
                alerts.into()
            }
        }
    }
}

/// A list of alerts, split into firing and resolved.
#[derive(Debug)]
pub(super) struct ByStatus {
    source: Items<Arc<Alert>>,
    pub(super) firing: Items<Arc<Alert>>,
    pub(super) resolved: Items<Arc<Alert>>,
}

impl ByStatus {
    pub(super) fn new(source: &Items<Arc<Alert>>) -> Self {
        Self {
            source: source.clone(),
            firing: source.with_status(b"firing"),
            resolved: source.with_status(b"resolved"),
        }
    }

    /// Whether this was computed from that exact list.
    pub(super) fn is_for(&self, alerts: &Items<Arc<Alert>>) -> bool {
        self.source.is_same(alerts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_packed_label_set_behaves_like_its_pairs() {
        let sets: [&[(&str, &str)]; 4] = [
            &[],
            &[("Zone", "1"), ("a", ""), ("alertname", "x"), ("b", "é")],
            &[("a", ""), ("alertname", "x"), ("b", "2"), ("c", "3")],
            &[("c", "3")],
        ];
        let both = sets.map(|pairs| {
            (Kv::from(&pairs.iter().copied().collect()), Kv::from_iter(pairs.to_vec()))
        });
        for (packed, pairs) in &both {
            assert_eq!((packed, packed.is_empty()), (pairs, pairs.is_empty()));
            for (other_packed, other_pairs) in &both {
                assert_eq!(packed.common(other_packed), pairs.common(other_pairs));
            }
        }
        assert_eq!(both[2].0.common(&both[3].0), Kv::from_iter([("a", ""), ("c", "3")]));
    }
}
