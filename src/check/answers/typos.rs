//! Compares a rule's labels with those that the routes ask for.

use std::collections::{BTreeMap, BTreeSet};

use crate::check::routes::cases;
use crate::config::nearest;
use crate::engine::Plan;
use crate::model::{LabelSet, LabelSetBuilder, Matcher, Matchers, quote};

/// What the routes ask for, by label name. It omits `alertname`, whose values are often alike.
pub(super) struct Vocabulary<'a>(BTreeMap<&'a str, Wanted<'a>>);

#[derive(Default)]
struct Wanted<'a> {
    matchers: BTreeSet<&'a Matcher>,
    /// The values that the matchers spell out.
    values: BTreeSet<String>,
}

/// A label that is nearly what a route asks for.
pub(super) struct Typo {
    pub(super) sentence: String,
    /// The label's name, as the routes spell it.
    pub(super) label: String,
    pub(super) corrected: LabelSet,
}

impl<'a> Vocabulary<'a> {
    pub(super) fn new(plan: &'a Plan) -> Self {
        let mut labels: BTreeMap<&str, Wanted<'_>> = BTreeMap::new();
        let matchers = plan.routes.iter().flat_map(|route| &route.matchers);
        for matcher in matchers.filter(|it| it.kind().is_positive() && it.name() != "alertname") {
            let wanted = labels.entry(matcher.name()).or_default();
            wanted.matchers.insert(matcher);
            for case in cases(&Matchers::from(vec![matcher.clone()])) {
                wanted.values.extend(case.get(matcher.name()).map(str::to_owned));
            }
        }
        Self(labels)
    }

    /// Returns true if routes ask for this label, and none for this value.
    pub(super) fn lacks(&self, name: &str, value: &str) -> bool {
        let Some(wanted) = self.0.get(name) else { return false };
        !wanted.values.contains(value) && !wanted.matchers.iter().any(|it| it.matches_value(value))
    }

    pub(super) fn typos(&self, labels: &LabelSet) -> impl Iterator<Item = Typo> {
        labels.iter().filter_map(move |(name, value)| match self.0.get(name) {
            Some(wanted) if self.lacks(name, value) => wanted.value_typo(labels, name, value),
            Some(_) => None,
            None => self.name_typo(labels, name, value),
        })
    }

    fn name_typo(&self, labels: &LabelSet, name: &str, value: &str) -> Option<Typo> {
        let absent = self.0.keys().copied().filter(|wanted| labels.get(wanted).is_none());
        let meant = nearest(name, absent)?;
        let sentence = format!("No route reads the label {name}; did you mean {meant}?");
        Some(Typo::new(sentence, labels, meant, value))
    }
}

impl Wanted<'_> {
    fn value_typo(&self, labels: &LabelSet, name: &str, value: &str) -> Option<Typo> {
        // `p2` is no misspelling of `p1`.
        let has_same_digits =
            |other: &&str| other.matches(char::is_numeric).eq(value.matches(char::is_numeric));
        let meant = nearest(value, self.values.iter().map(String::as_str).filter(has_same_digits))?;
        let sentence =
            format!("{name}={} matches no route; did you mean {}?", quote(value), quote(meant));
        Some(Typo::new(sentence, labels, name, meant))
    }
}

impl Typo {
    fn new(sentence: String, labels: &LabelSet, name: &str, value: &str) -> Self {
        let mut corrected = LabelSetBuilder::new(labels);
        corrected.set(name, value);
        Self { sentence, label: name.to_owned(), corrected: corrected.build() }
    }
}
