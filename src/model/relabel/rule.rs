//! Applies relabeling rules.

use std::borrow::Cow;

use smol_str::SmolStr;

use super::config::{NameValidation, RelabelAction, RelabelConfig, RelabelError};
use crate::model::{LabelSet, LabelSetBuilder, Regex, Replacement};

const DEFAULT_REGEX: &str = "(.*)";

/// A validated and compiled rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelabelRule {
    source_labels: Vec<SmolStr>,
    separator: String,
    regex: Regex,
    modulus: u64,
    target_label: String,
    /// `target_label` and `replacement` as templates over the groups of `regex`.
    target: Replacement,
    replacement: Replacement,
    action: RelabelAction,
    names: NameValidation,
}

/// The result of relabeling a label set.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Relabelled {
    /// The resulting labels. They share the input's allocation if nothing changed.
    Kept(LabelSet),
    Dropped {
        /// The index of the rule that dropped the set.
        rule: usize,
    },
}

#[cfg(feature = "internals")]
impl Relabelled {
    /// The labels, unless the set was dropped.
    #[must_use]
    pub fn kept(self) -> Option<LabelSet> {
        match self {
            Self::Kept(labels) => Some(labels),
            Self::Dropped { .. } => None,
        }
    }
}

/// Applies `rules` in order until one drops the set. Labels with empty values are removed. A rule
/// that does not match allocates only if it joins several source labels.
#[must_use]
pub fn relabel(rules: &[RelabelRule], labels: &LabelSet) -> Relabelled {
    let mut builder = LabelSetBuilder::new(labels);
    match relabel_builder(rules, &mut builder) {
        Some(rule) => Relabelled::Dropped { rule },
        None => Relabelled::Kept(builder.build()),
    }
}

/// Applies `rules` to a builder. Returns the index of the rule that dropped the set, if any.
pub fn relabel_builder(rules: &[RelabelRule], labels: &mut LabelSetBuilder) -> Option<usize> {
    rules.iter().position(|rule| !rule.apply(labels))
}

impl RelabelConfig {
    /// Validates and compiles the rule. The first error is the one that Prometheus would report.
    pub fn compile(&self, names: NameValidation) -> Result<RelabelRule, RelabelError> {
        let action = self.action.ok_or(RelabelError::NoAction)?;
        self.check_target(action, names)?;
        self.check_unused_fields(action)?;
        let regex = match &self.regex {
            Some(regex) => regex.clone(),
            None => Regex::relabel(DEFAULT_REGEX)?,
        };
        Ok(RelabelRule {
            source_labels: self.source_labels.clone().unwrap_or_default(),
            separator: self.separator.clone(),
            modulus: self.modulus,
            target_label: self.target_label.clone(),
            target: Replacement::new(&self.target_label, &regex),
            replacement: Replacement::new(&self.replacement, &regex),
            regex,
            action,
            names,
        })
    }
}

impl RelabelRule {
    /// Returns true if this is a `keep` rule for only this label, and drops this value.
    pub(super) fn keeps_other_than(&self, name: &str, value: &str) -> bool {
        self.action == RelabelAction::Keep
            && self.source_labels == [name]
            && !self.regex.is_match(value)
    }

    /// Returns false if the rule drops the set.
    fn apply(&self, labels: &mut LabelSetBuilder) -> bool {
        let target = self.target_label.as_str();
        let value = self.source_value(labels);
        match self.action {
            RelabelAction::Drop => return !self.regex.is_match(&value),
            RelabelAction::Keep => return self.regex.is_match(&value),
            RelabelAction::DropEqual => return labels.get(target).unwrap_or_default() != value,
            RelabelAction::KeepEqual => return labels.get(target).unwrap_or_default() == value,
            RelabelAction::Replace => {
                if let Some((name, value)) = self.replaced(&value) {
                    labels.set(&name, &value);
                }
            }
            RelabelAction::Lowercase => {
                let lower: String = value.chars().map(lower_character).collect();
                labels.set(target, &lower);
            }
            RelabelAction::Uppercase => {
                let upper: String = value.chars().map(upper_character).collect();
                labels.set(target, &upper);
            }
            RelabelAction::HashMod => {
                let hash = hash(&value) % self.modulus.max(1);
                labels.set(target, &hash.to_string());
            }
            RelabelAction::LabelMap => self.map_labels(labels),
            RelabelAction::LabelDrop => {
                self.remove_labels(labels, |name| self.regex.is_match(name));
            }
            RelabelAction::LabelKeep => {
                self.remove_labels(labels, |name| !self.regex.is_match(name));
            }
        }
        true
    }

    /// Joins the values of `source_labels`. A single value is not copied.
    fn source_value<'a>(&self, labels: &'a LabelSetBuilder) -> Cow<'a, str> {
        let value = |name: &SmolStr| labels.get(name).unwrap_or_default();
        match self.source_labels.as_slice() {
            [single] => value(single).into(),
            names => names.iter().map(value).collect::<Vec<_>>().join(&self.separator).into(),
        }
    }

    /// Returns the label that `replace` sets, where an empty value deletes it. As in Prometheus, a
    /// target that expands to an invalid name is silently skipped.
    fn replaced(&self, value: &str) -> Option<(SmolStr, SmolStr)> {
        if let (Some(name), Some(replacement)) =
            (self.target.constant(), self.replacement.constant())
        {
            let applies = self.regex.is_match(value) && self.names.is_label_name(name);
            return applies.then(|| (SmolStr::new(name), SmolStr::new(replacement)));
        }
        let captures = self.regex.captures(value)?;
        let mut text = String::new();
        self.target.expand(&captures, &mut text);
        if !self.names.is_label_name(&text) {
            return None;
        }
        let name = SmolStr::new(&text);
        text.clear();
        self.replacement.expand(&captures, &mut text);
        Some((name, SmolStr::new(&text)))
    }

    /// Applies `labelmap` to a snapshot of the labels. If several map to one name, the last wins.
    fn map_labels(&self, labels: &mut LabelSetBuilder) {
        let mapped: Vec<(String, SmolStr)> = labels
            .iter()
            .filter(|(name, _)| self.regex.is_match(name))
            .map(|(name, value)| {
                (self.regex.replace_all(name, &self.replacement, usize::MAX), SmolStr::new(value))
            })
            .collect();
        for (name, value) in mapped {
            labels.set(&name, &value);
        }
    }

    fn remove_labels(&self, labels: &mut LabelSetBuilder, matches: impl Fn(&str) -> bool) {
        let removed: Vec<SmolStr> = labels
            .iter()
            .map(|(name, _)| name)
            .filter(|name| matches(name))
            .map(SmolStr::new)
            .collect();
        for name in removed {
            labels.remove(&name);
        }
    }
}

/// The last eight bytes of the MD5, as a big-endian integer.
fn hash(value: &str) -> u64 {
    let sum = md5::compute(value);
    sum.0[8..].iter().fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Unicode's simple case mapping, as in Go: `İ` becomes `i`, not two characters.
fn lower_character(character: char) -> char {
    if character == 'İ' { 'i' } else { single(character, character.to_lowercase()) }
}

/// Unicode's simple case mapping, as in Go: `ß` is unchanged. Greek letters with iota subscript
/// have a one-character mapping that `char::to_uppercase` does not return.
fn upper_character(character: char) -> char {
    match u32::from(character) {
        0x1f80..=0x1f87 | 0x1f90..=0x1f97 | 0x1fa0..=0x1fa7 => {
            char::from_u32(u32::from(character) + 8).unwrap_or(character)
        }
        0x1fb3 | 0x1fc3 | 0x1ff3 => char::from_u32(u32::from(character) + 9).unwrap_or(character),
        _ => single(character, character.to_uppercase()),
    }
}

fn single(character: char, mut mapped: impl Iterator<Item = char>) -> char {
    match (mapped.next(), mapped.next()) {
        (Some(only), None) => only,
        _ => character,
    }
}
