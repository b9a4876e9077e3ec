//! Relabeling rules as configured, and their validation.

use std::fmt;
use std::str::FromStr;

use smol_str::SmolStr;

use crate::model::{Regex, RegexError, is_legacy_label_name, quote};

/// What a rule does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RelabelAction {
    /// Sets the target label to the expanded replacement, if the value matches.
    Replace,
    /// Drops the set unless the value matches.
    Keep,
    /// Drops the set if the value matches.
    Drop,
    /// Drops the set unless the value equals that of the target label.
    KeepEqual,
    /// Drops the set if the value equals that of the target label.
    DropEqual,
    /// Sets the target label to the value's hash, modulo the modulus.
    HashMod,
    /// Copies the labels whose names match to the names that the replacement gives.
    LabelMap,
    /// Deletes the labels whose names match.
    LabelDrop,
    /// Deletes the labels whose names do not match.
    LabelKeep,
    /// Sets the target label to the value in lower case.
    Lowercase,
    /// Sets the target label to the value in upper case.
    Uppercase,
}

impl RelabelAction {
    const NAMES: [(Self, &str); 11] = [
        (Self::Replace, "replace"),
        (Self::Keep, "keep"),
        (Self::Drop, "drop"),
        (Self::KeepEqual, "keepequal"),
        (Self::DropEqual, "dropequal"),
        (Self::HashMod, "hashmod"),
        (Self::LabelMap, "labelmap"),
        (Self::LabelDrop, "labeldrop"),
        (Self::LabelKeep, "labelkeep"),
        (Self::Lowercase, "lowercase"),
        (Self::Uppercase, "uppercase"),
    ];

    fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(action, _)| *action == self).map_or("", |(_, name)| name)
    }
}

impl fmt::Display for RelabelAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for RelabelAction {
    type Err = RelabelError;

    /// Reads an action's name in any case.
    fn from_str(text: &str) -> Result<Self, RelabelError> {
        let lower = text.to_lowercase();
        Self::NAMES
            .iter()
            .find(|(_, name)| *name == lower)
            .map(|(action, _)| *action)
            .ok_or_else(|| RelabelError::UnknownAction(text.to_owned()))
    }
}

/// Which label names are valid (`global.metric_name_validation_scheme`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum NameValidation {
    /// Any non-empty string.
    #[default]
    Utf8,
    /// `[a-zA-Z_][a-zA-Z0-9_]*`.
    Legacy,
}

impl NameValidation {
    /// Whether `name` is a valid label name.
    #[must_use]
    pub fn is_label_name(self, name: &str) -> bool {
        match self {
            Self::Utf8 => !name.is_empty(),
            Self::Legacy => is_legacy_label_name(name),
        }
    }
}

/// A rule as configured, with Prometheus's defaults applied. A null key gives an empty string or
/// zero, and a null `regex` matches only the empty string.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelabelConfig {
    /// The labels whose values are joined; `None` if the key is absent, which differs from an empty
    /// list.
    pub source_labels: Option<Vec<SmolStr>>,
    /// The separator between the joined values.
    pub separator: String,
    /// The pattern for the joined value or the label name. `None` is the default `(.*)`, which
    /// validation distinguishes from an explicit `(.*)`.
    pub regex: Option<Regex>,
    /// For `hashmod`.
    pub modulus: u64,
    /// The label to set or compare.
    pub target_label: String,
    /// The template for the new value, or for the new name in `labelmap`.
    pub replacement: String,
    /// `None` if the key is null.
    pub action: Option<RelabelAction>,
}

impl Default for RelabelConfig {
    fn default() -> Self {
        Self {
            source_labels: None,
            separator: DEFAULT_SEPARATOR.to_owned(),
            regex: None,
            modulus: 0,
            target_label: String::new(),
            replacement: DEFAULT_REPLACEMENT.to_owned(),
            action: Some(RelabelAction::Replace),
        }
    }
}

/// An invalid rule.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RelabelError {
    #[error("unknown relabel action {}", quote(.0))]
    UnknownAction(String),
    /// `action:` without a value.
    #[error("relabel action cannot be empty")]
    NoAction,
    /// `hashmod` without a modulus.
    #[error("hashmod needs a modulus above 0")]
    NoModulus,
    /// An action that needs a target label has none.
    #[error("{0} needs target_label")]
    NoTarget(RelabelAction),
    /// The target is not a valid label name.
    #[error("{} is invalid 'target_label' for {action} action", quote(.target))]
    BadTarget { target: String, action: RelabelAction },
    /// The replacement of a `labelmap` cannot produce a valid label name.
    #[error("{} is invalid 'replacement' for {action} action", quote(.replacement))]
    BadReplacement { replacement: String, action: RelabelAction },
    /// `replacement` is set for an action that does not use it.
    #[error("'replacement' can not be set for {0} action")]
    UnusedReplacement(RelabelAction),
    /// `keepequal` or `dropequal` has a key other than `source_labels` and `target_label`.
    #[error("{0} accepts only source_labels and target_label")]
    OnlyLabels(RelabelAction),
    /// `labeldrop` or `labelkeep` has a key other than `regex`.
    #[error("{0} accepts only regex")]
    OnlyRegex(RelabelAction),
    /// The default regex failed to compile. Configured regexes are compiled earlier, during
    /// decoding.
    #[error(transparent)]
    Regex(#[from] RegexError),
}

const DEFAULT_SEPARATOR: &str = ";";
const DEFAULT_REPLACEMENT: &str = "$1";

impl RelabelConfig {
    pub(super) fn check_target(
        &self,
        action: RelabelAction,
        names: NameValidation,
    ) -> Result<(), RelabelError> {
        use RelabelAction::{
            DropEqual, HashMod, KeepEqual, LabelMap, Lowercase, Replace, Uppercase,
        };
        if action == HashMod && self.modulus == 0 {
            return Err(RelabelError::NoModulus);
        }

        let target = self.target_label.as_str();
        let targets =
            matches!(action, Replace | HashMod | Lowercase | Uppercase | KeepEqual | DropEqual);
        if targets && target.is_empty() {
            return Err(RelabelError::NoTarget(action));
        }
        let valid = match action {
            Replace if target.contains('$') => is_name_template(target, names),
            _ => !targets || names.is_label_name(target),
        };
        if !valid {
            return Err(RelabelError::BadTarget { target: target.to_owned(), action });
        }

        let replacement = self.replacement.as_str();
        if matches!(action, Lowercase | Uppercase | KeepEqual | DropEqual)
            && replacement != DEFAULT_REPLACEMENT
        {
            return Err(RelabelError::UnusedReplacement(action));
        }
        if action == LabelMap && !is_name_template(replacement, names) {
            return Err(RelabelError::BadReplacement {
                replacement: replacement.to_owned(),
                action,
            });
        }
        Ok(())
    }

    pub(super) fn check_unused_fields(&self, action: RelabelAction) -> Result<(), RelabelError> {
        let has_settings = self.modulus != 0
            || self.separator != DEFAULT_SEPARATOR
            || self.replacement != DEFAULT_REPLACEMENT;
        match action {
            RelabelAction::DropEqual | RelabelAction::KeepEqual
                if has_settings || self.regex.is_some() =>
            {
                Err(RelabelError::OnlyLabels(action))
            }
            RelabelAction::LabelDrop | RelabelAction::LabelKeep
                if has_settings
                    || self.source_labels.is_some()
                    || !self.target_label.is_empty() =>
            {
                Err(RelabelError::OnlyRegex(action))
            }
            _ => Ok(()),
        }
    }
}

/// Returns true if the template can produce a valid label name. With UTF-8 names, any non-empty
/// template can. With legacy names, it may contain letters, underscores, `$name`, `${name}` and
/// non-leading digits.
fn is_name_template(template: &str, names: NameValidation) -> bool {
    if names == NameValidation::Utf8 {
        return !template.is_empty();
    }

    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let mut rest = template.as_bytes();
    while let [first, after @ ..] = rest {
        rest = after;
        if *first != b'$' {
            let leading_digit = first.is_ascii_digit() && after.len() + 1 == template.len();
            if leading_digit || !is_word(first) {
                return false;
            }
            continue;
        }

        let (name, braced) = after.strip_prefix(b"{").map_or((after, false), |inner| (inner, true));
        let length = name.iter().take_while(|byte| is_word(byte)).count();
        rest = &name[length..];
        if length == 0 || (braced && rest.first() != Some(&b'}')) {
            return false;
        }
        if braced {
            rest = &rest[1..];
        }
    }
    !template.is_empty()
}
