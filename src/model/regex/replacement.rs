//! Replacement strings with `$1`, `$name` and `${name}`, as in relabeling and `reReplaceAll`.

use super::compiled::{Captures, Regex};
use crate::model::unicode::is_word;

/// A longer run of digits is a group name, not a group number.
const MAX_NUMBER_DIGITS: usize = 9;

/// A replacement string whose references are resolved against one regex.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replacement {
    /// The literal text, without the references.
    text: String,
    references: Vec<Reference>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Reference {
    /// Where in the literal text the group is inserted.
    offset: usize,
    /// Several groups can share a name. The first that took part in the match is used.
    groups: Vec<usize>,
}

impl Replacement {
    /// Parses `source`. `$$` is a dollar sign, and so is a `$` that starts no reference.
    #[must_use]
    pub fn new(source: &str, regex: &Regex) -> Self {
        let mut text = String::new();
        let mut references = Vec::new();
        let mut rest = source;
        while let Some((before, after)) = rest.split_once('$') {
            text.push_str(before);
            if let Some((name, after)) = split_name(after) {
                references.push(Reference { offset: text.len(), groups: resolve(name, regex) });
                rest = after;
            } else {
                text.push('$');
                rest = after.strip_prefix('$').unwrap_or(after);
            }
        }
        text.push_str(rest);
        Self { text, references }
    }

    /// The result of every expansion, if the replacement refers to no group.
    #[must_use]
    pub fn constant(&self) -> Option<&str> {
        self.references.is_empty().then_some(&self.text)
    }

    /// Appends the replacement to `expanded`. Unknown and unmatched groups expand to nothing.
    pub fn expand(&self, captures: &Captures<'_>, expanded: &mut String) {
        let mut copied = 0;
        for Reference { offset, groups } in &self.references {
            expanded.push_str(&self.text[copied..*offset]);
            expanded.extend(groups.iter().find_map(|group| captures.group(*group)));
            copied = *offset;
        }
        expanded.push_str(&self.text[copied..]);
    }
}

impl Regex {
    /// Replaces every match in `text`. Stops replacing once the result exceeds `limit` bytes.
    #[must_use]
    pub fn replace_all(&self, text: &str, replacement: &Replacement, limit: usize) -> String {
        let mut replaced = String::new();
        let mut copied = 0;
        for (found, captures) in self.find_all(text) {
            replaced.push_str(text.get(copied..found.start).unwrap_or_default());
            copied = found.end;
            replacement.expand(&captures, &mut replaced);
            if replaced.len() > limit {
                break;
            }
        }
        replaced.push_str(text.get(copied..).unwrap_or_default());
        replaced
    }
}

/// Splits `name…` or `{name}…` into the name, which is as long as possible, and the rest.
fn split_name(text: &str) -> Option<(&str, &str)> {
    let (text, closing) = text.strip_prefix('{').map_or((text, ""), |inner| (inner, "}"));
    let (name, rest) = text.split_at(text.find(|c| !is_word(c)).unwrap_or(text.len()));
    rest.strip_prefix(closing).filter(|_| !name.is_empty()).map(|rest| (name, rest))
}

fn resolve(name: &str, regex: &Regex) -> Vec<usize> {
    let may_be_number = name.len() <= MAX_NUMBER_DIGITS && (name == "0" || !name.starts_with('0'));
    match name.parse() {
        Ok(number) if may_be_number => vec![number],
        _ => regex.groups_named(name).collect(),
    }
}
