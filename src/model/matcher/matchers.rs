//! Compiled matchers: evaluation, ordering and formatting.

use std::cmp::Ordering;
use std::fmt;

use smol_str::SmolStr;

use super::syntax::{MatchType, is_reserved};
use crate::model::{LabelSet, Regex, RegexBudget, RegexError, quote};

/// A condition on the value of one label. Sorts by name, value, then type.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Matcher {
    kind: MatchType,
    name: SmolStr,
    value: SmolStr,
    regex: Option<Regex>,
}

impl Matcher {
    /// Creates a matcher. Fails if a regex operator has an invalid pattern.
    pub fn new(kind: MatchType, name: &str, value: &str) -> Result<Self, RegexError> {
        let regex = kind.is_regex().then(|| Regex::matcher(value)).transpose()?;
        Ok(Self { kind, name: SmolStr::new(name), value: SmolStr::new(value), regex })
    }

    /// Like [`Self::new`], for untrusted input. Compiling the regex is charged to `budget`.
    pub fn new_untrusted(
        kind: MatchType,
        name: &str,
        value: &str,
        budget: &mut RegexBudget,
    ) -> Result<Self, RegexError> {
        let regex = kind.is_regex().then(|| Regex::untrusted_matcher(value, budget)).transpose()?;
        Ok(Self { kind, name: SmolStr::new(name), value: SmolStr::new(value), regex })
    }

    #[must_use]
    pub fn kind(&self) -> MatchType {
        self.kind
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The value or the regular expression, without anchors.
    #[must_use]
    pub fn value(&self) -> &str {
        &self.value
    }

    /// The regular expression of `=~` and `!~`.
    #[must_use]
    pub fn regex(&self) -> Option<&Regex> {
        self.regex.as_ref()
    }

    /// Returns true if `value` matches. If the regex is too expensive to evaluate
    /// ([`Regex::try_match`]), the result is false for both `=~` and `!~`.
    #[must_use]
    pub fn matches_value(&self, value: &str) -> bool {
        self.try_match(value) == Some(true)
    }

    /// Like [`Self::matches_value`], but returns `None` if the regex is too expensive to evaluate.
    #[must_use]
    pub(crate) fn try_match(&self, value: &str) -> Option<bool> {
        let found = match &self.regex {
            Some(regex) => regex.try_match(value)?,
            None => self.value == value,
        };
        Some(found == self.kind.is_positive())
    }

    /// Returns true if the label set matches. A missing label counts as empty.
    #[must_use]
    pub fn matches(&self, labels: &LabelSet) -> bool {
        self.matches_value(labels.get(&self.name).unwrap_or_default())
    }

    /// Estimates the worst-case cost of [`Self::matches`], in the units of [`Regex::work`].
    #[must_use]
    pub fn work(&self, labels: &LabelSet) -> u64 {
        let automaton = self.regex.as_ref().filter(|regex| regex.steps() > 0);
        // Finding the label scans the whole set.
        labels.as_packed().len() as u64 / 32
            + automaton.map_or(0, |regex| regex.work(labels.get(&self.name).unwrap_or_default()))
    }

    /// Applies the matcher as an API filter, where an empty value tests whether the label exists.
    #[must_use]
    pub fn passes_filter(&self, labels: &LabelSet) -> bool {
        let value = labels.get(&self.name);
        if self.value.is_empty() && value.is_some() != self.kind.is_positive() {
            return true;
        }
        self.matches_value(value.unwrap_or_default())
    }
}

impl PartialOrd for Matcher {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Matcher {
    fn cmp(&self, other: &Self) -> Ordering {
        (&self.name, &self.value, self.kind).cmp(&(&other.name, &other.value, other.kind))
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_matcher(f, &self.name, self.kind, &self.value)
    }
}

/// Writes `name="value"`. If the name needs quotes, both parts use Go quoting. Otherwise only
/// backslashes, newlines and quotes in the value are escaped.
pub(in crate::model) fn write_matcher(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    kind: MatchType,
    value: &str,
) -> fmt::Result {
    if name.chars().any(is_reserved) {
        return write!(f, "{}{kind}{}", quote(name), quote(value));
    }
    write!(f, "{name}{kind}\"")?;
    let mut rest = value;
    while let Some(index) = rest.find(['\\', '\n', '"']) {
        let (plain, special) = rest.split_at(index);
        f.write_str(plain)?;
        f.write_str(match special.as_bytes()[0] {
            b'\n' => "\\n",
            b'"' => "\\\"",
            _ => "\\\\",
        })?;
        rest = &special[1..];
    }
    write!(f, "{rest}\"")
}

/// Matchers that must all match. Prints as `{a="x",b!="y"}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Matchers(Vec<Matcher>);

impl Matchers {
    pub fn iter(&self) -> std::slice::Iter<'_, Matcher> {
        self.0.iter()
    }

    #[must_use]
    pub fn as_slice(&self) -> &[Matcher] {
        &self.0
    }

    /// An empty list matches every label set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Sorts by name, value and type, bytewise.
    pub fn sort(&mut self) {
        self.0.sort();
    }

    /// Returns true if every matcher matches.
    #[must_use]
    pub fn matches(&self, labels: &LabelSet) -> bool {
        self.0.iter().all(|matcher| matcher.matches(labels))
    }

    /// Returns true if the label set passes [`Matcher::passes_filter`] for every matcher.
    #[must_use]
    pub fn passes_filter(&self, labels: &LabelSet) -> bool {
        self.0.iter().all(|matcher| matcher.passes_filter(labels))
    }
}

impl From<Vec<Matcher>> for Matchers {
    fn from(matchers: Vec<Matcher>) -> Self {
        Self(matchers)
    }
}

impl FromIterator<Matcher> for Matchers {
    fn from_iter<I: IntoIterator<Item = Matcher>>(matchers: I) -> Self {
        Self(matchers.into_iter().collect())
    }
}

impl Extend<Matcher> for Matchers {
    fn extend<I: IntoIterator<Item = Matcher>>(&mut self, matchers: I) {
        self.0.extend(matchers);
    }
}

impl IntoIterator for Matchers {
    type Item = Matcher;
    type IntoIter = std::vec::IntoIter<Matcher>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Matchers {
    type Item = &'a Matcher;
    type IntoIter = std::slice::Iter<'a, Matcher>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

impl fmt::Display for Matchers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (index, matcher) in self.0.iter().enumerate() {
            if index > 0 {
                f.write_str(",")?;
            }
            matcher.fmt(f)?;
        }
        f.write_str("}")
    }
}
