//! Regular expressions as Go reads them.
//!
//! Prometheus and Alertmanager compile RE2 syntax with Go's `regexp`. The `regex` crate has nearly the same
//! syntax, but not the same: `\d` is Unicode there and ASCII here, `[a&&b]` an intersection there and a list
//! here, `a**` and `x{1001}` are accepted there and refused here. So every text is parsed by Go's rules
//! ([`translate`]), with Go's errors, and rewritten for the crate with nothing left to its defaults.

mod allowance;
mod class;
mod long;
mod node;
mod replacement;
mod translate;

#[cfg(test)]
mod tests;

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

pub use allowance::Allowance;
pub use replacement::Replacement;

/// What Go says when a text is no regular expression. The quoted part is of the anchored text, as there.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {code}: `{part}`")]
pub struct RegexError {
    code: &'static str,
    part: String,
}

impl RegexError {
    fn too_large(source: &str) -> Self {
        Self { code: "expression too large", part: source.chars().take(100).collect() }
    }
}

/// The most memory that one compiled expression may take, in bytes.
const SIZE_LIMIT: usize = 32 << 20;

/// A compiled regular expression. Cloning is cheap; two are equal when their sources and their anchors are.
#[derive(Clone)]
pub struct Regex(Arc<Compiled>);

struct Compiled {
    /// The text with its anchors.
    anchored: String,
    /// Where in `anchored` the text is that the user wrote.
    source: Range<usize>,
    /// The expression in the crate's syntax.
    pattern: String,
    /// Compiled when first needed, if [`Shortcut::Texts`] answers most questions; `None` if it is too large.
    program: OnceLock<Option<::regex::Regex>>,
    /// How many steps the automaton has, where that matters: the expression came from outside.
    steps: u64,
    long: long::Search,
    /// Names of the groups, by number; unnamed ones have the empty name.
    names: Vec<String>,
    shortcut: Shortcut,
}

/// Forms that need no automaton.
enum Shortcut {
    /// Matches every text; the number of groups, each of which is the whole text, is 0 or 1.
    Everything,
    /// Matches exactly these texts.
    Texts(Vec<String>),
    None,
}

impl Regex {
    /// The form of templates: as it stands, matching anywhere in a text.
    pub fn search(source: &str) -> Result<Self, RegexError> {
        Self::anchored("", source, "", None)
    }

    /// Whether a text is an expression; without the cost of compiling it.
    pub fn check(source: &str, allowance: &mut Allowance) -> Result<(), RegexError> {
        allowance.read(source).map(drop)
    }

    /// The form of matchers: `^(?:…)$`, where a dot does not match a line feed.
    pub fn matcher(source: &str) -> Result<Self, RegexError> {
        Self::anchored("^(?:", source, ")$", None)
    }

    /// Like [`Self::matcher`], for an expression from outside, which must not cost more than is left of `allowance`.
    pub fn from_outside(source: &str, allowance: &mut Allowance) -> Result<Self, RegexError> {
        Self::anchored("^(?:", source, ")$", Some(allowance))
    }

    /// The form of relabelling: `^(?s:…)$`, where a dot matches everything.
    pub fn relabel(source: &str) -> Result<Self, RegexError> {
        Self::anchored("^(?s:", source, ")$", None)
    }

    /// The anchors are put around the text, not around the expression, as upstream does it: `a)|(b` compiles
    /// and half-escapes them.
    fn anchored(
        prefix: &str,
        source: &str,
        suffix: &str,
        allowance: Option<&mut Allowance>,
    ) -> Result<Self, RegexError> {
        let anchored = [prefix, source, suffix].concat();
        let too_large = || RegexError::too_large(&anchored);
        let (steps, translated) = match allowance {
            Some(allowance) => {
                let translated = allowance.read(&anchored)?;
                (allowance.compile(&translated).ok_or_else(too_large)?, translated)
            }
            None => (0, translate::translate(&anchored, u64::MAX)?),
        };
        let program = OnceLock::new();
        if translated.texts.is_none() {
            let built = build(&translated.pattern, steps).ok_or_else(too_large)?;
            program.get_or_init(|| Some(built));
        }
        let shortcut = match translated.texts {
            Some(texts) => Shortcut::Texts(texts),
            None if prefix == "^(?s:" && matches!(source, ".*" | "(.*)") => Shortcut::Everything,
            None => Shortcut::None,
        };
        Ok(Self(Arc::new(Compiled {
            anchored,
            source: prefix.len()..prefix.len() + source.len(),
            pattern: translated.pattern,
            program,
            steps,
            long: long::Search::default(),
            names: translated.names,
            shortcut,
        })))
    }

    /// The text as the user wrote it, without the anchors.
    #[must_use]
    pub fn source(&self) -> &str {
        self.0.anchored.get(self.0.source.clone()).unwrap_or_default()
    }

    /// The anchored expression in the syntax of the `regex` crate; serves indexes.
    #[must_use]
    pub fn pattern(&self) -> &str {
        &self.0.pattern
    }

    /// Whether `text` matches.
    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        self.try_match(text) == Some(true)
    }

    /// Whether `text` matches; `None` if the expression came from outside and it would take too long to say.
    #[must_use]
    pub fn try_match(&self, text: &str) -> Option<bool> {
        match &self.0.shortcut {
            Shortcut::Everything => Some(true),
            Shortcut::Texts(texts) => Some(texts.iter().any(|candidate| candidate == text)),
            Shortcut::None if self.work(text) >= long::MOST_WORK => {
                self.0.long.is_match(&self.0.pattern, text)
            }
            Shortcut::None => self.program().map(|program| program.is_match(text)),
        }
    }

    /// What it costs at most to say whether `text` matches, in steps of the automaton. Nothing, if the expression did not
    /// come from outside.
    #[must_use]
    pub fn work(&self, text: &str) -> u64 {
        self.steps().saturating_mul(text.len() as u64).min(long::MOST_WORK)
    }

    /// How many steps the automaton has; none, if there is none or the expression did not come from outside.
    #[must_use]
    pub fn steps(&self) -> u64 {
        self.0.steps
    }

    fn program(&self) -> Option<&::regex::Regex> {
        self.0.program.get_or_init(|| build(&self.0.pattern, self.0.steps)).as_ref()
    }

    /// The texts that this matches, when they are few and known (`a|b|c`); serves indexes.
    #[must_use]
    pub fn texts(&self) -> Option<&[String]> {
        match &self.0.shortcut {
            Shortcut::Texts(texts) => Some(texts),
            Shortcut::Everything | Shortcut::None => None,
        }
    }

    /// The groups of a match, for [`Replacement::expand`]; `None` without a match. `text` alone decides, so a
    /// caller asks once and expands several replacements.
    #[must_use]
    pub fn captures<'t>(&self, text: &'t str) -> Option<Captures<'t>> {
        if let Shortcut::Everything = self.0.shortcut {
            return Some(Captures(Groups::Everything(text)));
        }
        if !self.is_match(text) {
            return None;
        }
        self.program()?.captures(text).map(|captures| Captures(Groups::Some(captures)))
    }

    /// `text` with every match replaced (Go's `ReplaceAllString`); stops once that is longer than `limit`. With
    /// intact anchors it is the whole text or nothing.
    #[must_use]
    pub fn replace_all(&self, text: &str, replacement: &Replacement, limit: usize) -> String {
        let mut replaced = String::new();
        let mut copied = 0;
        for captures in self.program().into_iter().flat_map(|program| program.captures_iter(text)) {
            let found = captures.get_match();
            replaced.push_str(text.get(copied..found.start()).unwrap_or_default());
            copied = found.end();
            replacement.expand(&Captures(Groups::Some(captures)), &mut replaced);
            if replaced.len() > limit {
                break;
            }
        }
        replaced.push_str(text.get(copied..).unwrap_or_default());
        replaced
    }

    fn groups_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = usize> + 'a {
        (0..self.0.names.len()).filter(move |group| self.0.names[*group] == name)
    }
}

fn build(pattern: &str, steps: u64) -> Option<::regex::Regex> {
    let mut builder = ::regex::RegexBuilder::new(pattern);
    if steps > 0 {
        // What it remembers of texts is 2 MiB by default, and thousands may come from outside.
        builder.dfa_size_limit((steps as usize * 100).clamp(16 << 10, 2 << 20));
    }
    builder.size_limit(SIZE_LIMIT).nest_limit(translate::NEST_LIMIT).build().ok()
}

/// What each group of an expression matched.
#[derive(Debug)]
pub struct Captures<'t>(Groups<'t>);

#[derive(Debug)]
enum Groups<'t> {
    /// Group 0 and, if there is one, group 1 are this text.
    Everything(&'t str),
    Some(::regex::Captures<'t>),
}

impl Captures<'_> {
    fn group(&self, number: usize) -> Option<&str> {
        match &self.0 {
            Groups::Everything(text) => (number < 2).then_some(text),
            Groups::Some(captures) => captures.get(number).map(|group| group.as_str()),
        }
    }
}

impl PartialEq for Regex {
    fn eq(&self, other: &Self) -> bool {
        self.0.anchored == other.0.anchored
    }
}

impl Eq for Regex {}

impl Hash for Regex {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.anchored.hash(state);
    }
}

impl fmt::Display for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.source())
    }
}

impl fmt::Debug for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Regex({:?})", self.0.anchored)
    }
}
