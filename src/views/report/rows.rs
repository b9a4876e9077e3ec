//! What the report's lists share: counting by key, limiting the rows, and shortening names.
//!
//! A storm must not make the response huge. So each list has its first rows, and the number of the
//! others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::coverage::Counts;
use crate::history::Activity;
use crate::model::{LabelMap, truncate_for_display};

/// How many rows a list has.
pub(super) const MAX_ROWS: usize = 50;
/// How many rows a ranking of alerts has.
pub(super) const MAX_ALERTS: usize = 10;

/// The first rows of a list.
pub(super) struct Shortened<T> {
    pub(super) rows: Vec<T>,
    /// How many rows were left out.
    pub(super) more: usize,
}

/// Renders the first `limit` rows.
pub(super) fn first<T, R>(limit: usize, rows: Vec<T>, render: impl Fn(T) -> R) -> Shortened<R> {
    let more = rows.len().saturating_sub(limit);
    Shortened { rows: rows.into_iter().take(limit).map(render).collect(), more }
}

/// Counts by key.
pub(super) struct Tally<K>(BTreeMap<K, Counts>);

impl<K> Default for Tally<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Tally<K> {
    pub(super) fn add(&mut self, key: K, period: usize) {
        self.0.entry(key).or_default()[period] += 1;
    }

    pub(super) fn total(&self) -> Counts {
        [0, 1].map(|period| self.0.values().map(|counts| counts[period]).sum())
    }

    /// Largest first.
    pub(super) fn ranked(self) -> Vec<(K, Counts)> {
        let mut rows: Vec<_> = self.0.into_iter().collect();
        rows.sort_by_key(|(_, counts)| Reverse(*counts));
        rows
    }
}

pub(super) fn shown(text: &str) -> String {
    truncate_for_display(text).into_owned()
}

pub(super) fn labels(activity: &Activity, alert: u64) -> LabelMap {
    activity.labels.get(&alert).map(|labels| (&labels.shortened()).into()).unwrap_or_default()
}

pub(super) fn alertname(activity: &Activity, alert: u64) -> &str {
    activity.labels.get(&alert).and_then(|labels| labels.get("alertname")).unwrap_or_default()
}

pub(super) fn first_name<'a>(activity: &'a Activity, alerts: &[u64]) -> &'a str {
    alerts.iter().map(|alert| alertname(activity, *alert)).min().unwrap_or_default()
}
