//! Finds the matchers that acknowledge or silence some firing alerts and no others.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashSet};

use serde::Serialize;

use crate::model::LabelSet;

/// Up to this many alerts get an acknowledgement each, so that each can be removed on its own.
const MAX_SEPARATE: usize = 20;
/// Each matcher set becomes a silence. A client that has used them all asks again for the rest.
const MAX_SETS: usize = 200;
/// How many matchers may keep other alerts out of a shared acknowledgement.
const MAX_EXCLUSIONS: usize = 100;
/// The longest list of label values in an acknowledgement. Its regex is well within a silence's limit.
const MAX_ACKNOWLEDGEMENT_BYTES: usize = 16 << 10;
/// The same for a silence, whose form has its matchers in URLs.
const MAX_SILENCE_BYTES: usize = 2 << 10;
/// Alerts can have any number of label names between them.
const MAX_NAMES: usize = 32;

/// A matcher of an API v2 silence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExactMatcher<'a> {
    name: &'a str,
    value: Cow<'a, str>,
    is_equal: bool,
    is_regex: bool,
}

impl<'a> ExactMatcher<'a> {
    fn new((name, value): (&'a str, &'a str), is_equal: bool) -> Self {
        Self { name, value: value.into(), is_equal, is_regex: false }
    }

    fn one_of(name: &'a str, values: &BTreeSet<&'a str>) -> Self {
        if let (1, Some(value)) = (values.len(), values.first()) {
            return Self::new((name, value), true);
        }
        Self::regex(name, Vec::from_iter(values.iter().map(|value| escape(value))).join("|"))
    }

    fn regex(name: &'a str, regex: String) -> Self {
        Self { name, value: regex.into(), is_equal: true, is_regex: true }
    }

    /// Only for a matcher that is no regex.
    fn matches(&self, labels: &LabelSet) -> bool {
        (labels.get(self.name).unwrap_or_default() == self.value) == self.is_equal
    }
}

fn escape(text: &str) -> String {
    regex_syntax::escape(text).replace(r"\-", "-")
}

fn value<'a>(labels: &'a LabelSet, name: &str) -> &'a str {
    labels.get(name).unwrap_or_default()
}

fn values<'a>(alerts: &[&'a LabelSet], name: &str) -> BTreeSet<&'a str> {
    alerts.iter().map(|labels| value(labels, name)).collect()
}

fn fits(values: &BTreeSet<&str>, max_bytes: usize) -> bool {
    values.iter().map(|it| it.len() + 1).sum::<usize>() <= max_bytes
}

fn names<'a>(chosen: &[&'a LabelSet], others: &[&'a LabelSet]) -> BTreeSet<&'a str> {
    let mut names = BTreeSet::new();
    for (name, _) in chosen.iter().chain(others).flat_map(|labels| labels.iter()) {
        if names.len() < MAX_NAMES {
            names.insert(name);
        }
    }
    names
}

/// Matchers that match all `chosen` alerts, which a search for `words` has found, and as few others
/// as they can. The search has also found the `hidden` ones, which are in another state.
pub(super) fn silence_matchers<'a>(
    chosen: &[&'a LabelSet],
    mut others: Vec<&'a LabelSet>,
    mut hidden: Vec<&'a LabelSet>,
    words: &[&str],
) -> Vec<ExactMatcher<'a>> {
    let mut matchers = Vec::new();
    // The values of a long row do not fit in a URL, but the search that has found them does.
    if !narrowing(chosen, others.clone(), MAX_SILENCE_BYTES).1 {
        for name in names(chosen, &[]) {
            for word in words {
                let has_word =
                    |labels: &&LabelSet| value(labels, name).to_lowercase().contains(word);
                if chosen.iter().all(has_word) && !others.iter().all(has_word) {
                    others.retain(has_word);
                    matchers.push(ExactMatcher::regex(name, format!("(?is).*{}.*", escape(word))));
                }
            }
        }
    }

    // Naming the few that are hidden still covers an instance that fires later.
    let exclusions = names(chosen, &hidden).into_iter().map(|name| (name, values(&hidden, name)));
    let exclusions = exclusions.filter(|(name, excluded)| {
        let kept = values(chosen, name);
        (1..kept.len()).contains(&excluded.len())
            && excluded.is_disjoint(&kept)
            && fits(excluded, MAX_SILENCE_BYTES)
    });
    match exclusions.min_by_key(|(_, excluded)| excluded.len()) {
        Some((name, excluded)) => {
            others.retain(|labels| !excluded.contains(value(labels, name)));
            matchers
                .push(ExactMatcher { is_equal: false, ..ExactMatcher::one_of(name, &excluded) });
        }
        None => others.append(&mut hidden),
    }
    matchers.extend(narrowing(chosen, others, MAX_SILENCE_BYTES).0);
    matchers
}

/// Returns the matchers of each acknowledgement, and how many of the first `chosen` alerts they
/// cover. None of them matches one of `others`. All these alerts have the labels in `common`.
pub(super) fn matcher_sets<'a>(
    chosen: &[&'a LabelSet],
    common: &'a LabelSet,
    others: &[&'a LabelSet],
) -> (Vec<Vec<ExactMatcher<'a>>>, usize) {
    if chosen.len() > MAX_SEPARATE
        && let Some(shared) =
            shared(chosen, common, others).or_else(|| listed(chosen, common, others))
    {
        return (vec![shared], chosen.len());
    }
    let sets: Vec<_> = chosen.iter().take(MAX_SETS).map(|labels| own(labels, others)).collect();
    let covered = sets.len();
    (sets, covered)
}

/// An alert's labels also match the alerts that have more. `name=""` keeps those out.
fn own<'a>(labels: &'a LabelSet, others: &[&'a LabelSet]) -> Vec<ExactMatcher<'a>> {
    let mut matchers: Vec<_> = labels.iter().map(|label| ExactMatcher::new(label, true)).collect();
    let extra: BTreeSet<&str> = others
        .iter()
        .filter(|other| matchers.iter().all(|matcher| matcher.matches(other)))
        .filter_map(|other| other.iter().find(|(name, _)| labels.get(name).is_none()))
        .map(|(name, _)| name)
        .collect();
    matchers.extend(extra.into_iter().map(|name| ExactMatcher::new((name, ""), true)));
    matchers
}

/// The common labels, narrowed until they match none of `others`. `None` if one of those has no
/// label that sets it apart, or if it takes too many matchers.
fn shared<'a>(
    chosen: &[&'a LabelSet],
    common: &'a LabelSet,
    others: &[&'a LabelSet],
) -> Option<Vec<ExactMatcher<'a>>> {
    let labels: HashSet<(&str, &str)> = chosen.iter().flat_map(|labels| labels.iter()).collect();
    let names: HashSet<&str> = labels.iter().map(|(name, _)| *name).collect();
    let mut exclusions: Vec<ExactMatcher<'a>> = Vec::new();
    for other in others {
        if !exclusions.iter().all(|matcher| matcher.matches(other)) {
            continue;
        }
        exclusions.push(match other.iter().find(|(name, _)| !names.contains(name)) {
            Some((name, _)) => ExactMatcher::new((name, ""), true),
            None => ExactMatcher::new(other.iter().find(|label| !labels.contains(label))?, false),
        });
        if exclusions.len() > MAX_EXCLUSIONS {
            return None;
        }
    }
    let equal = common.iter().map(|label| ExactMatcher::new(label, true));
    (!common.is_empty()).then(|| equal.chain(exclusions).collect())
}

/// The common labels, and lists of the other labels' values. `None` if they match one of `others`.
fn listed<'a>(
    chosen: &[&'a LabelSet],
    common: &'a LabelSet,
    others: &[&'a LabelSet],
) -> Option<Vec<ExactMatcher<'a>>> {
    let (lists, is_exact) = narrowing(chosen, others.to_vec(), MAX_ACKNOWLEDGEMENT_BYTES);
    let equal = common.iter().map(|label| ExactMatcher::new(label, true));
    (is_exact && !common.is_empty()).then(|| equal.chain(lists).collect())
}

/// Matchers that match all `chosen` alerts and few `others`, and whether they match none of those.
/// Each lists the values that the chosen have for one label, in at most `max_bytes`.
fn narrowing<'a>(
    chosen: &[&'a LabelSet],
    mut others: Vec<&'a LabelSet>,
    max_bytes: usize,
) -> (Vec<ExactMatcher<'a>>, bool) {
    let lists = names(chosen, &others).into_iter().map(|name| (name, values(chosen, name)));
    let lists =
        Vec::from_iter(lists.filter(|(_, values)| !values.is_empty() && fits(values, max_bytes)));

    // The list that excludes the most comes first, and of two such lists the shorter.
    let mut matchers = Vec::new();
    loop {
        let left = |(name, values): &(&'a str, BTreeSet<&str>)| {
            others.iter().filter(|labels| values.contains(value(labels, name))).count()
        };
        let best = lists.iter().min_by_key(|list| (left(list), list.1.len()));
        let Some((name, values)) = best.filter(|list| left(list) < others.len()) else {
            return (matchers, others.is_empty());
        };
        others.retain(|labels| values.contains(value(labels, name)));
        matchers.push(ExactMatcher::one_of(name, values));
    }
}
