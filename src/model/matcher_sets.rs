//! The matchers of a silence, both as received and compiled.

use std::fmt;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::matcher::write_matcher;
use super::{
    LabelSet, MatchType, Matcher, Regex, RegexBudget, RegexError, is_legacy_label_name, quote,
    truncate_for_display,
};

/// The limit per silence.
const MAX_MATCHERS: usize = 1000;

/// An uncompiled silence matcher. A peer may send an invalid regex, which must still be stored and
/// gossiped.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SilenceMatcher {
    pub kind: MatchType,
    pub name: SmolStr,
    /// The value or the regular expression.
    pub value: SmolStr,
}

impl SilenceMatcher {
    pub(super) fn validate(&self, classic_mode: bool) -> Result<(), String> {
        let name = self.name.as_str();
        let valid = if classic_mode { is_legacy_label_name(name) } else { !name.is_empty() };
        if !valid {
            return Err(format!("invalid label name {}", quote(name)));
        }
        Ok(())
    }
}

impl From<&Matcher> for SilenceMatcher {
    fn from(matcher: &Matcher) -> Self {
        Self { kind: matcher.kind(), name: matcher.name().into(), value: matcher.value().into() }
    }
}

impl fmt::Display for SilenceMatcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_matcher(f, &self.name, self.kind, &self.value)
    }
}

/// Matches if all matchers of any one set match. The sets are compiled on first use, and later
/// clones share the result.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct MatcherSets {
    sets: Vec<Vec<SilenceMatcher>>,
    #[serde(skip)]
    compiled: OnceLock<Arc<CompiledSets>>,
}

/// The compiled form of [`MatcherSets`].
#[derive(Debug)]
pub struct CompiledSets {
    /// One result per set, in order. A set with an unusable regex is an error.
    pub sets: Vec<Result<Vec<Matcher>, RegexError>>,
    /// The memory of the regexes, in the units of [`RegexBudget::spent`].
    pub steps: u64,
    /// The cached result of [`MatcherSets::check`].
    pub(super) checked: Result<(), String>,
    /// Whether a limit has left a comparison undecided. It is only reported, and decides nothing.
    was_undecided: AtomicBool,
}

impl CompiledSets {
    /// Returns true if all matchers of one set are known to match. Without `may_run_regexes`, only
    /// `=` and `!=` are evaluated.
    pub(crate) fn matches(&self, labels: &LabelSet, may_run_regexes: bool) -> bool {
        self.sets.iter().flatten().filter(|set| !set.is_empty()).any(|set| {
            let mut is_decided = true;
            for matcher in set {
                let value = labels.get(matcher.name()).unwrap_or_default();
                let may_run = may_run_regexes || !matcher.kind().is_regex();
                match may_run.then(|| matcher.try_match(value)).flatten() {
                    Some(true) => {}
                    Some(false) => return false,
                    None => is_decided = false,
                }
            }
            if !is_decided {
                self.was_undecided.store(true, Ordering::Relaxed);
            }
            is_decided
        })
    }

    /// Says why the silence does not mute all that it should, and what to do.
    pub(super) fn warning(&self) -> Option<String> {
        if let Some(error) = self.sets.iter().find_map(|set| set.as_ref().err()) {
            let (text, advice) = (error.to_string(), advice(error));
            return Some(format!(
                "This silence does not apply: {}{advice}",
                truncate_for_display(&text)
            ));
        }
        self.was_undecided.load(Ordering::Relaxed).then(|| {
            "This silence did not apply to an alert whose labels are too long for its regular \
             expressions; simplify them, or match other labels"
                .to_owned()
        })
    }
}

/// What to append to the error about a silence's regex.
pub(super) fn advice(error: &RegexError) -> &'static str {
    if error.is_too_large() {
        r"; write literal dots as \., simplify the expression, or split it over several silences"
    } else {
        ""
    }
}

impl MatcherSets {
    /// Checks the number of matchers and the regex syntax without compiling anything.
    pub fn check(&self) -> Result<(), String> {
        if self.sets.iter().map(|set| set.len().max(1)).sum::<usize>() > MAX_MATCHERS {
            return Err(format!("more than {MAX_MATCHERS} matchers"));
        }
        let mut budget = RegexBudget::default();
        for (index, set) in self.sets.iter().enumerate() {
            for (number, matcher) in
                set.iter().enumerate().filter(|(_, matcher)| matcher.kind.is_regex())
            {
                if let Err(error) = Regex::check(&matcher.value, &mut budget) {
                    let what = format!(
                        "invalid regular expression {}: {error}{}",
                        quote(&*truncate_for_display(&matcher.value)),
                        advice(&error)
                    );
                    return Err(format!("invalid label matcher {number} in set {index}: {what}"));
                }
            }
        }
        Ok(())
    }

    /// Returns the compiled sets. All regexes of a silence share one [`RegexBudget`].
    pub fn compiled(&self) -> &CompiledSets {
        self.compiled.get_or_init(|| {
            let mut budget = RegexBudget::default();
            let mut compile = |matcher: &SilenceMatcher| {
                Matcher::new_untrusted(matcher.kind, &matcher.name, &matcher.value, &mut budget)
            };
            let sets: Vec<Result<Vec<_>, _>> =
                self.sets.iter().map(|set| set.iter().map(&mut compile).collect()).collect();
            Arc::new(CompiledSets {
                sets,
                steps: budget.spent(),
                checked: self.check(),
                was_undecided: AtomicBool::new(false),
            })
        })
    }
}

impl From<Vec<Vec<SilenceMatcher>>> for MatcherSets {
    fn from(sets: Vec<Vec<SilenceMatcher>>) -> Self {
        Self { sets, compiled: OnceLock::new() }
    }
}

impl Deref for MatcherSets {
    type Target = Vec<Vec<SilenceMatcher>>;

    fn deref(&self) -> &Self::Target {
        &self.sets
    }
}

impl DerefMut for MatcherSets {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self.compiled = OnceLock::new();
        &mut self.sets
    }
}

impl PartialEq for MatcherSets {
    fn eq(&self, other: &Self) -> bool {
        self.sets == other.sets
    }
}

impl Eq for MatcherSets {}
