//! Finds the matchers that acknowledge some firing alerts and no others.

use std::collections::{BTreeSet, HashSet};

use serde::Serialize;

use crate::model::LabelSet;

/// Up to this many alerts get an acknowledgement each, so that each can be removed on its own.
const MAX_SEPARATE: usize = 20;
/// Each matcher set becomes a silence. A client that has used them all asks again for the rest.
const MAX_SETS: usize = 200;
/// How many matchers may keep other alerts out of a shared acknowledgement.
const MAX_EXCLUSIONS: usize = 100;

/// A matcher of an API v2 silence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExactMatcher<'a> {
    name: &'a str,
    value: &'a str,
    is_equal: bool,
    is_regex: bool,
}

impl<'a> ExactMatcher<'a> {
    fn new((name, value): (&'a str, &'a str), is_equal: bool) -> Self {
        Self { name, value, is_equal, is_regex: false }
    }

    fn matches(&self, labels: &LabelSet) -> bool {
        (labels.get(self.name).unwrap_or_default() == self.value) == self.is_equal
    }
}

/// Returns the matchers of each acknowledgement, and how many of the first `chosen` alerts they
/// cover. None of them matches one of `others`. All these alerts have the labels in `common`.
pub(super) fn matcher_sets<'a>(
    chosen: &[&'a LabelSet],
    common: &'a LabelSet,
    others: &[&'a LabelSet],
) -> (Vec<Vec<ExactMatcher<'a>>>, usize) {
    if chosen.len() > MAX_SEPARATE
        && let Some(shared) = shared(chosen, common, others)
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
