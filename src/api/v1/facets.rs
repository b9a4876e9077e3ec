//! Facets: the labels that the web UI offers as filters, with a count for each value.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Serialize;

use crate::engine::LiveAlert;
use crate::views::explain::is_internal_label;

/// The labels that are most often filtered on, in display order.
const COMMON_LABELS: [&str; 8] =
    ["severity", "team", "environment", "cluster", "namespace", "service", "alertname", "job"];
const MAX_FACETS: usize = 7;
/// How many values a facet shows when collapsed, and when expanded.
const MAX_VALUES: usize = 6;
const MAX_EXPANDED_VALUES: usize = 200;
/// Longer values are not offered.
const MAX_VALUE_BYTES: usize = 1 << 10;
/// How many alerts are sampled to choose the labels.
const SAMPLE_SIZE: usize = 200;
const NONE: u32 = u32::MAX;

/// Each alert's value for each facet label, stored by column.
#[derive(Debug, Default)]
pub(super) struct Facets(Vec<Column>);

#[derive(Debug)]
struct Column {
    name: Box<str>,
    /// For each alert, the ID of its value or [`NONE`].
    value_ids: Vec<u32>,
    values: Arc<Values>,
}

/// The interned values of one label.
#[derive(Debug, Clone, Default)]
struct Values {
    names: Vec<Box<str>>,
    numbers: HashMap<Box<str>, u32>,
}

#[derive(Debug, Serialize)]
pub(super) struct Facet<'a> {
    name: &'a str,
    values: Vec<FacetValue<'a>>,
    more: usize,
}

#[derive(Debug, Serialize)]
struct FacetValue<'a> {
    value: &'a str,
    count: u32,
}

impl Facets {
    /// Builds the facets, reusing the values in `before`. `indexes` holds each alert's index in
    /// `before`. The labels of an alert never change.
    pub(super) fn of(
        alerts: &[LiveAlert],
        before: Option<&Self>,
        indexes: &[Option<usize>],
    ) -> Self {
        let names = names(alerts);
        // A column keeps the values of removed alerts. Rebuild it once it has more values than
        // there are alerts.
        let is_same = |column: &Column, name: &str| {
            *column.name == *name && column.values.names.len() <= alerts.len()
        };
        let find = |name: &&str| before?.0.iter().find(|column| is_same(column, name));
        let known: Option<Vec<&Column>> = names.iter().map(find).collect();
        let mut columns: Vec<Column> =
            names.iter().map(|name| Column::new(name, alerts.len())).collect();
        for (column, known) in columns.iter_mut().zip(known.iter().flatten()) {
            column.values = Arc::clone(&known.values);
        }

        let mut by_name: Vec<(Box<str>, usize)> =
            columns.iter().zip(0..).map(|(column, number)| (column.name.clone(), number)).collect();
        by_name.sort_unstable();

        let mut next = 0;
        while let Some(alert) = alerts.get(next) {
            if let (Some(known), Some(index)) = (&known, indexes[next]) {
                // Most alerts keep their neighbours, so copy whole runs.
                let stays = |(index, now): &(usize, &Option<usize>)| **now == Some(*index);
                let length = (index..).zip(&indexes[next..]).take_while(stays).count();
                let known = known.iter().map(|column| &column.value_ids[index..index + length]);
                columns
                    .iter_mut()
                    .zip(known)
                    .for_each(|(column, known)| column.value_ids.extend_from_slice(known));
                next += length;
                continue;
            }

            let mut numbers = [NONE; MAX_FACETS];
            let mut rest = by_name.iter().peekable();
            for (name, value) in &alert.alert.labels {
                // Both sequences are sorted by label name.
                while rest.next_if(|(known, _)| **known < *name).is_some() {}
                if let Some((_, column)) = rest.next_if(|(known, _)| **known == *name) {
                    numbers[*column] = columns[*column].intern(value);
                }
            }
            columns
                .iter_mut()
                .zip(numbers)
                .for_each(|(column, number)| column.value_ids.push(number));
            next += 1;
        }
        Self(columns)
    }

    /// Counts the most frequent values among the alerts with the indexes in `listed`. The label
    /// `expanded` gets a higher limit.
    pub(super) fn count(&self, listed: &[usize], expanded: Option<&str>) -> Vec<Facet<'_>> {
        let facets = self.0.iter().map(|column| {
            column.count(
                listed,
                if expanded == Some(&column.name) { MAX_EXPANDED_VALUES } else { MAX_VALUES },
            )
        });
        facets.filter(|facet| !facet.values.is_empty()).collect()
    }
}

/// Chooses the facet labels: the common ones first, then those that most alerts have. A label whose
/// values are mostly unique is skipped.
fn names(alerts: &[LiveAlert]) -> Vec<&str> {
    let mut found: HashMap<&str, HashMap<&str, usize>> = HashMap::new();
    let sample = || alerts.iter().step_by(alerts.len() / SAMPLE_SIZE + 1);
    for (name, value) in sample().flat_map(|alert| &alert.alert.labels) {
        *found.entry(name).or_default().entry(value).or_default() += 1;
    }
    found.retain(|name, _| !is_internal_label(name));
    let common = |name: &str| {
        COMMON_LABELS.iter().position(|common| *common == name).unwrap_or(COMMON_LABELS.len())
    };
    let mut names: Vec<(usize, std::cmp::Reverse<usize>, &str)> = found
        .into_iter()
        .map(|(name, values)| (common(name), values.values().sum::<usize>(), values.len(), name))
        .filter(|(common, count, distinct, _)| {
            *common < COMMON_LABELS.len() || distinct * 2 < *count
        })
        .map(|(common, count, _, name)| (common, std::cmp::Reverse(count), name))
        .collect();
    names.sort_unstable();
    names.into_iter().take(MAX_FACETS).map(|(.., name)| name).collect()
}

impl Column {
    fn new(name: &str, alerts: usize) -> Self {
        Self { name: name.into(), value_ids: Vec::with_capacity(alerts), values: Arc::default() }
    }

    /// Interns the next alert's value. It tries the previous alert's value first, because alerts
    /// that arrived together share most labels.
    fn intern(&mut self, value: &str) -> u32 {
        if value.len() > MAX_VALUE_BYTES {
            return NONE;
        }
        let Values { names, numbers } = &*self.values;
        let last = self.value_ids.last().copied().unwrap_or(NONE);
        if names.get(last as usize).is_some_and(|last| **last == *value) {
            return last;
        }
        if let Some(number) = numbers.get(value) {
            return *number;
        }
        let Values { names, numbers } = Arc::make_mut(&mut self.values);
        let number = u32::try_from(names.len()).unwrap_or(NONE);
        names.push(value.into());
        numbers.insert(value.into(), number);
        number
    }

    fn count(&self, listed: &[usize], limit: usize) -> Facet<'_> {
        let mut counts = vec![0; self.values.names.len()];
        for index in listed {
            if let Some(count) = counts.get_mut(self.value_ids[*index] as usize) {
                *count += 1;
            }
        }
        let values = self.values.names.iter().zip(counts).filter(|(_, count)| *count > 0);
        let mut values: Vec<_> = values.map(|(value, count)| FacetValue { value, count }).collect();
        values.sort_unstable_by(|left, right| {
            right.count.cmp(&left.count).then_with(|| left.value.cmp(right.value))
        });
        let more = values.len().saturating_sub(limit);
        values.truncate(limit);
        Facet { name: &self.name, values, more }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interned_ids_survive_a_rebuild() {
        let mut column = Column::new("team", 4);
        for value in ["a", "a", "b", "a"] {
            let number = column.intern(value);
            column.value_ids.push(number);
        }
        let mut next = Column { values: Arc::clone(&column.values), ..Column::new("team", 2) };
        next.value_ids = vec![column.value_ids[2], NONE];
        let number = next.intern("c");
        next.value_ids.push(number);
        let counted = |column: &Column, listed: &[usize]| {
            let shown = column.count(listed, 6).values.into_iter();
            shown.map(|shown| format!("{} {}", shown.value, shown.count)).collect::<Vec<_>>()
        };
        assert_eq!(counted(&column, &[0, 1, 2, 3]), ["a 3", "b 1"]);
        assert_eq!(counted(&next, &[0, 1, 2]), ["b 1", "c 1"]);
        assert_eq!(column.values.names.len(), 2, "the old column is unchanged");
    }
}
