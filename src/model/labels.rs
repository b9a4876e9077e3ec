//! Label sets, packed into one allocation.
//!
//! A set is one string. For each label, sorted by name, it holds the name's length, the value's
//! length, the name and the value. A length is encoded in ASCII characters of six bits each, lowest
//! bits first, where bit 6 marks a continuation. Comparing, cloning and scanning do not allocate,
//! and equal sets are equal strings.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use smol_str::SmolStr;

use super::truncate_for_display;

/// An immutable set of labels with unique names, sorted bytewise. Cheap to clone.
///
/// It is used for alert labels, annotations and target labels. Empty values are kept because
/// annotations may have them. Intake removes empty labels, which Prometheus treats as absent.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct LabelSet(Arc<str>);

/// Labels as a field of a response.
pub type LabelMap = BTreeMap<String, String>;

impl From<&LabelSet> for LabelMap {
    fn from(labels: &LabelSet) -> Self {
        labels.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

impl LabelSet {
    /// The value of `name`, or `None` when the set has no such label.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        // The names are sorted, so their first bytes rule out most of them, and end the search early.
        let initial = name.as_bytes().first();
        for (candidate, value) in self {
            match candidate.as_bytes().first().cmp(&initial) {
                Ordering::Equal if candidate == name => return Some(value),
                Ordering::Greater => break,
                _ => {}
            }
        }
        None
    }

    /// The labels, sorted by name.
    #[must_use]
    pub fn iter(&self) -> Iter<'_> {
        Iter { rest: &self.0 }
    }

    /// The number of labels.
    #[must_use]
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns true if the set has no labels.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The packed form, for storing; [`Self::from_packed`] reads it.
    #[must_use]
    pub fn as_packed(&self) -> &str {
        &self.0
    }

    /// Appends what Prometheus and Alertmanager hash: names and values, each followed by the byte
    /// 0xff.
    pub fn push_separated(&self, text: &mut Vec<u8>) {
        text.reserve(self.0.len());
        for (name, value) in self {
            text.extend_from_slice(name.as_bytes());
            text.push(0xff);
            text.extend_from_slice(value.as_bytes());
            text.push(0xff);
        }
    }

    /// Restores a set from its packed form. Returns `None` if that is malformed, unsorted or has
    /// duplicate names.
    #[must_use]
    pub fn from_packed(packed: &str) -> Option<Self> {
        let mut rest = packed;
        let mut last_name: Option<&str> = None;
        while !rest.is_empty() {
            let (name, _, after) = split_label(rest)?;
            if last_name.is_some_and(|last| last >= name) {
                return None;
            }
            last_name = Some(name);
            rest = after;
        }
        Some(Self(Arc::from(packed)))
    }

    /// Builds a set from labels in any order. If a name repeats, the last value wins.
    #[must_use]
    pub fn from_pairs<N: AsRef<str>, V: AsRef<str>>(pairs: &mut [(N, V)]) -> Self {
        let size =
            pairs.iter().map(|(name, value)| name.as_ref().len() + value.as_ref().len() + 12).sum();
        pairs.sort_by(|left, right| left.0.as_ref().cmp(right.0.as_ref()));
        let mut packed = String::with_capacity(size);
        for (index, (name, value)) in pairs.iter().enumerate() {
            let replaced =
                pairs.get(index + 1).is_some_and(|next| next.0.as_ref() == name.as_ref());
            if !replaced {
                push_label(&mut packed, name.as_ref(), value.as_ref());
            }
        }
        Self(Arc::from(packed))
    }

    /// Returns the labels whose names satisfy `is_wanted`.
    #[must_use]
    pub fn only(&self, is_wanted: impl Fn(&str) -> bool) -> Self {
        let mut packed = String::new();
        let mut rest = &*self.0;
        while let Some((name, _, after)) = split_label(rest) {
            if is_wanted(name) {
                packed.push_str(&rest[..rest.len() - after.len()]);
            }
            rest = after;
        }
        Self(Arc::from(packed))
    }

    /// Returns about 2 KiB of the set for display: the first labels, with long names and values
    /// truncated.
    #[must_use]
    pub fn shortened(&self) -> Self {
        let mut budget = 2 << 10;
        if self.0.len() <= budget {
            return self.clone();
        }
        let labels = self
            .iter()
            .map(|(name, value)| (truncate_for_display(name), truncate_for_display(value)));
        labels
            .take_while(|(name, value)| {
                budget = budget.saturating_sub(2 + name.len() + value.len());
                budget > 0
            })
            .collect()
    }

    /// Yields each label with the value that `other` has for the same name. This takes one pass
    /// over both sets, which may have thousands of labels.
    pub fn beside<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a str, &'a str, Option<&'a str>)> {
        let mut others = other.iter().peekable();
        self.iter().map(move |(name, value)| {
            while others.next_if(|(other, _)| *other < name).is_some() {}
            (name, value, others.next_if(|(other, _)| *other == name).map(|(_, value)| value))
        })
    }

    /// Compares in the order of Alertmanager's `LabelSet.Before`. Smaller sets come first. Then,
    /// for each name in sorted order, a set that lacks the name comes first, and values compare
    /// bytewise.
    #[must_use]
    pub fn compare(&self, other: &Self) -> Ordering {
        self.len().cmp(&other.len()).then_with(|| {
            // The set with the smaller name has a label that the other lacks, so it comes last.
            let key = |(name, value)| (Reverse(name), value);
            self.iter().map(key).cmp(other.iter().map(key))
        })
    }
}

impl Serialize for LabelSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}

impl<'de> Deserialize<'de> for LabelSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BTreeMap::<String, String>::deserialize(deserializer).map(Self::from_iter)
    }
}

impl<N: AsRef<str>, V: AsRef<str>> FromIterator<(N, V)> for LabelSet {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        Self::from_pairs(&mut pairs.into_iter().collect::<Vec<_>>())
    }
}

impl<'a> IntoIterator for &'a LabelSet {
    type Item = (&'a str, &'a str);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

impl fmt::Debug for LabelSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

/// The labels of a set, sorted by name.
#[derive(Debug, Clone)]
pub struct Iter<'a> {
    rest: &'a str,
}

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a str, &'a str);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let (name, value, rest) = split_label(self.rest)?;
        self.rest = rest;
        Some((name, value))
    }
}

/// Builds a series of label sets from labels that are already sorted by name.
pub(super) struct SortedLabels<'a> {
    packed: String,
    last: &'a str,
    previous: LabelSet,
}

impl<'a> SortedLabels<'a> {
    pub(super) fn new() -> Self {
        Self { packed: String::with_capacity(512), last: "", previous: LabelSet::default() }
    }

    /// Appends a label and returns its byte range, or `None` if it is out of order.
    #[inline]
    pub(super) fn push(&mut self, name: &'a str, value: &str) -> Option<Range<usize>> {
        let start = self.start_of(name)?;
        push_label(&mut self.packed, name, value);
        Some(start..self.packed.len())
    }

    /// Like [`Self::push`], but copies the label from `range` in the previous set.
    #[inline]
    pub(super) fn push_unchanged(
        &mut self,
        name: &'a str,
        range: Range<usize>,
    ) -> Option<Range<usize>> {
        let start = self.start_of(name)?;
        self.packed.push_str(self.previous.0.get(range)?);
        Some(start..self.packed.len())
    }

    #[inline]
    fn start_of(&mut self, name: &'a str) -> Option<usize> {
        std::mem::replace(&mut self.last, name)
            .bytes()
            .lt(name.bytes())
            .then_some(self.packed.len())
    }

    /// Completes the set. It shares the previous set's allocation if both are equal.
    pub(super) fn finish(&mut self) -> LabelSet {
        if *self.previous.0 != *self.packed {
            self.previous = LabelSet(Arc::from(self.packed.as_str()));
        }
        self.packed.clear();
        self.last = "";
        self.previous.clone()
    }
}

#[inline]
fn push_label(packed: &mut String, name: &str, value: &str) {
    push_length(packed, name.len());
    push_length(packed, value.len());
    packed.push_str(name);
    packed.push_str(value);
}

fn push_length(packed: &mut String, mut length: usize) {
    while length >= 0x40 {
        packed.push(char::from(0x40 | (length & 0x3f) as u8));
        length >>= 6;
    }
    packed.push(char::from(length as u8));
}

fn split_length(packed: &str) -> Option<(usize, &str)> {
    let mut length = 0_usize;
    for (index, byte) in packed.bytes().enumerate().take(8) {
        if !byte.is_ascii() {
            return None;
        }
        length |= usize::from(byte & 0x3f) << (6 * index);
        if byte & 0x40 == 0 {
            return Some((length, &packed[index + 1..]));
        }
    }
    None
}

#[inline]
fn split_label(packed: &str) -> Option<(&str, &str, &str)> {
    let (name_length, value_length, rest) = match *packed.as_bytes() {
        [] => return None,
        // Nearly all lengths fit in one byte. This shortcut saves 4% of intake time for a resent
        // alert.
        [name @ ..0x40, value @ ..0x40, ..] => (name.into(), value.into(), packed.get(2..)?),
        _ => {
            let (name, rest) = split_length(packed)?;
            let (value, rest) = split_length(rest)?;
            (name, value, rest)
        }
    };
    let (name, rest) = rest.split_at_checked(name_length)?;
    let (value, rest) = rest.split_at_checked(value_length)?;
    Some((name, value, rest))
}

/// Collects changes to a label set. Setting a label to an empty string deletes it.
///
/// Iteration yields the unchanged base labels and then the changed ones in insertion order. This
/// matches Prometheus's `labels.Builder`, whose order affects `labelmap`.
#[derive(Debug, Clone)]
pub struct LabelSetBuilder {
    base: LabelSet,
    /// Each set label with its insertion order, or `None` for a deleted one. A map, because one
    /// rule may change thousands.
    changes: BTreeMap<SmolStr, Option<(usize, SmolStr)>>,
    next: usize,
}

impl LabelSetBuilder {
    /// Starts from `base`. Its labels with empty values count as deleted.
    #[must_use]
    pub fn new(base: &LabelSet) -> Self {
        let empty = base.iter().filter(|(_, value)| value.is_empty());
        Self {
            base: base.clone(),
            changes: empty.map(|(name, _)| (name.into(), None)).collect(),
            next: 0,
        }
    }

    /// The value of `name` with all changes so far.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        match self.changes.get(name) {
            Some(change) => change.as_ref().map(|(_, value)| &**value),
            None => self.base.get(name),
        }
    }

    /// Sets a label; an empty value deletes it.
    pub fn set(&mut self, name: &str, value: &str) {
        if value.is_empty() {
            self.remove(name);
        } else {
            self.next += 1;
            let change = self.changes.entry(name.into()).or_default();
            *change = Some((change.as_ref().map_or(self.next, |(index, _)| *index), value.into()));
        }
    }

    /// Deletes a label.
    pub fn remove(&mut self, name: &str) {
        self.changes.insert(name.into(), None);
    }

    /// Iterates over the unchanged base labels, then over those that were set.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        let added = self.changes.iter().filter_map(|(name, change)| Some((change.as_ref()?, name)));
        let mut added: Vec<_> = added.collect();
        added.sort_unstable_by_key(|((index, _), _)| *index);
        let base = self.base.iter().filter(|(name, _)| !self.changes.contains_key(*name));
        base.chain(added.into_iter().map(|((_, value), name)| (&**name, &**value)))
    }

    /// Returns the resulting set. It shares the base's allocation if nothing changed.
    #[must_use]
    pub fn build(&self) -> LabelSet {
        let unchanged = self.changes.values().all(Option::is_none)
            && !self.base.iter().any(|(name, _)| self.changes.contains_key(name));
        if unchanged { self.base.clone() } else { self.iter().collect() }
    }
}

/// Returns true if `name` matches `[a-zA-Z_][a-zA-Z0-9_]*`.
#[must_use]
pub fn is_legacy_label_name(name: &str) -> bool {
    let mut bytes = name.bytes();
    bytes.next().is_some_and(|first| first.is_ascii_alphabetic() || first == b'_')
        && bytes.all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Replaces characters that are invalid in a legacy label name with `_`, like Prometheus's
/// `SanitizeLabelName`.
#[must_use]
pub fn to_legacy_label_name(text: &str) -> String {
    text.chars()
        .map(|character| if character.is_ascii_alphanumeric() { character } else { '_' })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sorts_and_keeps_the_last_duplicate() {
        let labels = LabelSet::from_iter([("b", "1"), ("a", "2"), ("b", "3")]);
        assert_eq!(labels.iter().collect::<Vec<_>>(), [("a", "2"), ("b", "3")]);
        assert_eq!(labels.get("b"), Some("3"));
        assert_eq!(labels.get("c"), None);
        assert_eq!(labels.len(), 2);
        assert_eq!(labels.only(|name| name != "a"), LabelSet::from_iter([("b", "3")]));
    }

    #[test]
    fn packs_long_empty_and_multibyte_strings() {
        let long = "ü".repeat(5000);
        let labels = LabelSet::from_iter([("n", long.as_str()), ("🙂", ""), ("", "x")]);
        assert_eq!(
            labels.iter().collect::<Vec<_>>(),
            [("", "x"), ("n", long.as_str()), ("🙂", "")]
        );
        assert_eq!(LabelSet::from_packed(labels.as_packed()), Some(labels));
    }

    #[test]
    fn rejects_malformed_packed_form() {
        for packed in
            ["\u{1}", "\u{1}\u{1}a", "é", "\u{1}\u{1}bx\u{1}\u{1}ax", "\u{7f}\u{7f}\u{7f}"]
        {
            assert_eq!(LabelSet::from_packed(packed), None, "{packed:?}");
        }
    }

    #[test]
    fn compares_as_alertmanager_does() {
        let set = |pairs: &[(&str, &str)]| pairs.iter().copied().collect::<LabelSet>();
        let ordered = [
            set(&[]),
            set(&[("b", "1")]),
            set(&[("a", "1")]),
            set(&[("a", "2")]),
            set(&[("a", "1"), ("b", "1")]),
        ];
        for (index, left) in ordered.iter().enumerate() {
            for (other, right) in ordered.iter().enumerate() {
                assert_eq!(left.compare(right), index.cmp(&other), "{left:?} {right:?}");
            }
        }
    }

    #[test]
    fn builder_deletes_sets_and_keeps_the_base_when_unchanged() {
        let base = LabelSet::from_iter([("a", "1"), ("b", "2"), ("e", "")]);
        let mut builder = LabelSetBuilder::new(&base);
        builder.set("c", "3");
        builder.set("a", "");
        builder.set("b", "4");
        assert_eq!(builder.get("a"), None);
        assert_eq!(builder.get("b"), Some("4"));
        assert_eq!(builder.build(), LabelSet::from_iter([("b", "4"), ("c", "3")]));

        let plain = LabelSet::from_iter([("a", "1")]);
        let unchanged = LabelSetBuilder::new(&plain).build();
        assert!(Arc::ptr_eq(&unchanged.0, &plain.0));
    }
}
