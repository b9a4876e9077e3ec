//! Enumerates the strings that a pattern of literals, anchors, groups and alternations matches.

use std::collections::HashSet;
use std::iter::repeat_n;

const MAX_STRINGS: usize = 256;
const MAX_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, Default)]
struct Literal {
    text: String,
    at_start: bool,
    at_end: bool,
}

/// Everything that a part of a pattern matches. An operation returns `None` if its result is too
/// large, or has an anchor in the middle of a string.
#[derive(Debug, Clone, Default)]
pub(super) struct Literals(Vec<Literal>);

impl Literals {
    pub(super) fn text(text: String) -> Self {
        Self(vec![Literal { text, ..Literal::default() }])
    }

    pub(super) fn text_start() -> Self {
        Self(vec![Literal { at_start: true, ..Literal::default() }])
    }

    pub(super) fn text_end() -> Self {
        Self(vec![Literal { at_end: true, ..Literal::default() }])
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|literal| literal.text.len()).sum()
    }

    pub(super) fn or(mut self, other: Self) -> Option<Self> {
        self.0.extend(other.0);
        (self.0.len() <= MAX_STRINGS && self.bytes() <= MAX_BYTES).then_some(self)
    }

    pub(super) fn followed_by(mut self, other: &Self) -> Option<Self> {
        let bytes = self.bytes() * other.0.len() + other.bytes() * self.0.len();
        if self.0.len() * other.0.len() > MAX_STRINGS || bytes > MAX_BYTES {
            return None;
        }
        if other.0.len() > 1 {
            self.0 = self.0.into_iter().flat_map(|left| repeat_n(left, other.0.len())).collect();
        }
        for (left, right) in self.0.iter_mut().zip(other.0.iter().cycle()) {
            if (left.at_end && !right.text.is_empty()) || (right.at_start && !left.text.is_empty())
            {
                return None;
            }
            left.text.push_str(&right.text);
            left.at_start |= right.at_start;
            left.at_end |= right.at_end;
        }
        Some(self)
    }

    /// The distinct strings, if each is anchored at both ends.
    pub(super) fn into_exact(self) -> Option<Vec<String>> {
        let mut seen = HashSet::new();
        let distinct = self.0.iter().map(|literal| &literal.text).filter(|text| seen.insert(*text));
        let is_anchored = self.0.iter().all(|literal| literal.at_start && literal.at_end);
        is_anchored.then(|| distinct.cloned().collect())
    }
}
