//! By which labels alerts can be narrowed down, and how often each value occurs.

use std::collections::HashMap;
use std::sync::Arc;

use serde::Serialize;

use crate::engine::LiveAlert;

/// What most people narrow by, in the order in which it is shown.
const USUAL: [&str; 8] =
    ["severity", "team", "environment", "cluster", "namespace", "service", "alertname", "job"];
/// How many labels are offered.
const LABELS: usize = 7;
/// How many values of a label are shown, and how many if somebody wants all.
const VALUES: usize = 6;
const ALL_VALUES: usize = 200;
/// A longer value is not offered, in bytes.
const LONGEST: usize = 1 << 10;
/// So many alerts say which labels there are.
const SAMPLE: usize = 200;
const NONE: u32 = u32::MAX;

/// For some labels, the value that each alert has.
#[derive(Debug, Default)]
pub(super) struct Facets(Vec<Column>);

#[derive(Debug)]
struct Column {
    name: Box<str>,
    /// By alert: the number of its value, or [`NONE`].
    of: Vec<u32>,
    values: Arc<Values>,
}

/// The values of a label, each with its number.
#[derive(Debug, Clone, Default)]
struct Values {
    names: Vec<Box<str>>,
    numbers: HashMap<Box<str>, u32>,
}

#[derive(Debug, Serialize)]
pub(super) struct ShownFacet<'a> {
    name: &'a str,
    values: Vec<ShownValue<'a>>,
    more: usize,
}

#[derive(Debug, Serialize)]
struct ShownValue<'a> {
    value: &'a str,
    count: u32,
}

impl Facets {
    /// Of `before` is taken what it knows: `places` has the place there of each alert, whose labels never change.
    pub(super) fn of(
        alerts: &[LiveAlert],
        before: Option<&Self>,
        places: &[Option<usize>],
    ) -> Self {
        let names = names(alerts);
        // It keeps the values of alerts that are gone, until there are more of them than alerts.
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
            if let (Some(known), Some(place)) = (&known, places[next]) {
                // Most alerts stand side by side as they did.
                let stays = |(place, now): &(usize, &Option<usize>)| **now == Some(*place);
                let length = (place..).zip(&places[next..]).take_while(stays).count();
                let known = known.iter().map(|column| &column.of[place..place + length]);
                columns
                    .iter_mut()
                    .zip(known)
                    .for_each(|(column, known)| column.of.extend_from_slice(known));
                next += length;
                continue;
            }
            let mut numbers = [NONE; LABELS];
            let mut rest = by_name.iter().peekable();
            for (name, value) in &alert.alert.labels {
                // Labels are in the order of their names, too.
                while rest.next_if(|(known, _)| **known < *name).is_some() {}
                if let Some((_, column)) = rest.next_if(|(known, _)| **known == *name) {
                    numbers[*column] = columns[*column].number(value);
                }
            }
            columns.iter_mut().zip(numbers).for_each(|(column, number)| column.of.push(number));
            next += 1;
        }
        Self(columns)
    }

    /// The most frequent values among `listed`, the places of some alerts; of the label `expanded` nearly all.
    pub(super) fn count(&self, listed: &[usize], expanded: Option<&str>) -> Vec<ShownFacet<'_>> {
        let facets = self.0.iter().map(|column| {
            column.count(listed, if expanded == Some(&column.name) { ALL_VALUES } else { VALUES })
        });
        facets.filter(|facet| !facet.values.is_empty()).collect()
    }
}

/// The labels to offer: the usual ones that there are, then those that the most alerts have, unless nearly every alert has
/// a value of its own.
fn names(alerts: &[LiveAlert]) -> Vec<&str> {
    let mut found: HashMap<&str, HashMap<&str, usize>> = HashMap::new();
    let sample = || alerts.iter().step_by(alerts.len() / SAMPLE + 1);
    for (name, value) in sample().flat_map(|alert| &alert.alert.labels) {
        *found.entry(name).or_default().entry(value).or_default() += 1;
    }
    let usual = |name: &str| USUAL.iter().position(|usual| *usual == name).unwrap_or(USUAL.len());
    let mut names: Vec<(usize, std::cmp::Reverse<usize>, &str)> = found
        .into_iter()
        .map(|(name, values)| (usual(name), values.values().sum::<usize>(), values.len(), name))
        .filter(|(usual, count, distinct, _)| *usual < USUAL.len() || distinct * 2 < *count)
        .map(|(usual, count, _, name)| (usual, std::cmp::Reverse(count), name))
        .collect();
    names.sort_unstable();
    names.into_iter().take(LABELS).map(|(.., name)| name).collect()
}

impl Column {
    fn new(name: &str, alerts: usize) -> Self {
        Self { name: name.into(), of: Vec::with_capacity(alerts), values: Arc::default() }
    }

    /// The number of a value of the next alert. Alerts that came together have much in common.
    fn number(&mut self, value: &str) -> u32 {
        if value.len() > LONGEST {
            return NONE;
        }
        let Values { names, numbers } = &*self.values;
        let last = self.of.last().copied().unwrap_or(NONE);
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

    fn count(&self, listed: &[usize], most: usize) -> ShownFacet<'_> {
        let mut counts = vec![0; self.values.names.len()];
        for place in listed {
            if let Some(count) = counts.get_mut(self.of[*place] as usize) {
                *count += 1;
            }
        }
        let values = self.values.names.iter().zip(counts).filter(|(_, count)| *count > 0);
        let mut values: Vec<_> = values.map(|(value, count)| ShownValue { value, count }).collect();
        values.sort_unstable_by(|left, right| {
            right.count.cmp(&left.count).then_with(|| left.value.cmp(right.value))
        });
        let more = values.len().saturating_sub(most);
        values.truncate(most);
        ShownFacet { name: &self.name, values, more }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_keeps_its_number() {
        let mut column = Column::new("team", 4);
        for value in ["a", "a", "b", "a"] {
            let number = column.number(value);
            column.of.push(number);
        }
        let mut next = Column { values: Arc::clone(&column.values), ..Column::new("team", 2) };
        next.of = vec![column.of[2], NONE];
        let number = next.number("c");
        next.of.push(number);
        let counted = |column: &Column, listed: &[usize]| {
            let shown = column.count(listed, 6).values.into_iter();
            shown.map(|shown| format!("{} {}", shown.value, shown.count)).collect::<Vec<_>>()
        };
        assert_eq!(counted(&column, &[0, 1, 2, 3]), ["a 3", "b 1"]);
        assert_eq!(counted(&next, &[0, 1, 2]), ["b 1", "c 1"]);
        assert_eq!(column.values.names.len(), 2, "who reads the old one sees nothing of it");
    }
}
