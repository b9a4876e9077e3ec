//! A compiled regex, with fast paths for patterns that need no automaton.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::budget::{MAX_PROGRAM_STEPS, RegexBudget};
use super::error::RegexError;
use super::lazy_dfa::{LazyDfa, MAX_WORK, SIZE_LIMIT};
use super::rewrite::{NEST_LIMIT, rewrite};

/// A compiled regex. Cloning is cheap. Two are equal if their sources and anchors are.
#[derive(Clone)]
pub struct Regex(Arc<Compiled>);

struct Compiled {
    /// The source with its anchors.
    anchored: String,
    /// The part of `anchored` that the user wrote.
    source: Range<usize>,
    /// The pattern in the `regex` crate's syntax.
    pattern: String,
    /// Compiled on first use for a trusted matcher, with [`FastPath::Literals`], or above
    /// [`MAX_PROGRAM_STEPS`]. `None` if it is too large.
    program: OnceLock<Option<::regex::Regex>>,
    /// The automaton's size for an untrusted pattern, otherwise 0.
    steps: u64,
    lazy_dfa: LazyDfa,
    /// Group names by group number; empty for unnamed groups.
    names: Vec<String>,
    fast_path: FastPath,
}

/// Patterns that need no automaton.
enum FastPath {
    /// Matches any string. Its capture group, if it has one, is the whole string.
    Everything,
    /// Matches exactly these strings.
    Literals(Vec<String>),
    None,
}

impl Regex {
    /// Compiles a regex for a template. It is unanchored.
    pub fn search(source: &str) -> Result<Self, RegexError> {
        Self::anchored("", source, "", None)
    }

    /// Validates `source` without the cost of compiling it.
    pub fn check(source: &str, budget: &mut RegexBudget) -> Result<(), RegexError> {
        budget.parse(source).map(drop)
    }

    /// Compiles a regex for a matcher, as `^(?:…)$`. A dot does not match a newline.
    pub fn matcher(source: &str) -> Result<Self, RegexError> {
        Self::anchored("^(?:", source, ")$", None)
    }

    /// Like [`Self::matcher`], for an untrusted pattern, whose cost is charged to `budget`.
    pub fn untrusted_matcher(source: &str, budget: &mut RegexBudget) -> Result<Self, RegexError> {
        Self::anchored("^(?:", source, ")$", Some(budget))
    }

    /// Compiles a regex for relabeling, as `^(?s:…)$`. A dot also matches a newline.
    pub fn relabel(source: &str) -> Result<Self, RegexError> {
        Self::anchored("^(?s:", source, ")$", None)
    }

    /// Adds the anchors as text, like Prometheus and Alertmanager. So `a)|(b` is valid, and each
    /// branch has only one anchor.
    fn anchored(
        prefix: &str,
        source: &str,
        suffix: &str,
        budget: Option<&mut RegexBudget>,
    ) -> Result<Self, RegexError> {
        let anchored = [prefix, source, suffix].concat();
        let too_large = || RegexError::too_large(&anchored);
        let (steps, rewritten) = match budget {
            Some(budget) => {
                let rewritten = budget.parse(&anchored)?;
                (budget.compile(&rewritten).ok_or_else(too_large)?, rewritten)
            }
            None => (0, rewrite(&anchored, u64::MAX)?),
        };

        let program = OnceLock::new();
        let lazy_dfa = LazyDfa::default();
        if steps > MAX_PROGRAM_STEPS {
            lazy_dfa.compiled(&rewritten.pattern).ok_or_else(too_large)?;
        } else if rewritten.literals.is_none() {
            let built = build(&rewritten.pattern, steps).ok_or_else(too_large)?;
            // Of thousands of routes, the index selects few, and each automaton takes 30 KB.
            if steps > 0 || prefix != "^(?:" {
                program.get_or_init(|| Some(built));
            }
        }

        let fast_path = match rewritten.literals {
            Some(literals) => FastPath::Literals(literals),
            None if prefix == "^(?s:" && matches!(source, ".*" | "(.*)") => FastPath::Everything,
            None => FastPath::None,
        };
        Ok(Self(Arc::new(Compiled {
            anchored,
            source: prefix.len()..prefix.len() + source.len(),
            pattern: rewritten.pattern,
            program,
            steps,
            lazy_dfa,
            names: rewritten.names,
            fast_path,
        })))
    }

    /// The pattern as the user wrote it, without the anchors.
    #[must_use]
    pub fn source(&self) -> &str {
        self.0.anchored.get(self.0.source.clone()).unwrap_or_default()
    }

    /// The anchored pattern in the `regex` crate's syntax, for building indexes.
    #[must_use]
    pub fn pattern(&self) -> &str {
        &self.0.pattern
    }

    /// Whether `text` matches.
    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        self.try_match(text) == Some(true)
    }

    /// Whether `text` matches. Returns `None` if the pattern is untrusted and matching would take
    /// too long.
    #[must_use]
    pub fn try_match(&self, text: &str) -> Option<bool> {
        match &self.0.fast_path {
            FastPath::Everything => Some(true),
            FastPath::Literals(literals) => {
                Some(literals.iter().any(|candidate| candidate == text))
            }
            FastPath::None if self.steps() > MAX_PROGRAM_STEPS || self.work(text) >= MAX_WORK => {
                self.0.lazy_dfa.is_match(&self.0.pattern, text)
            }
            FastPath::None => self.program().map(|program| program.is_match(text)),
        }
    }

    /// The worst-case cost of matching `text`, in automaton steps. 0 for a trusted pattern.
    #[must_use]
    pub fn work(&self, text: &str) -> u64 {
        self.steps().saturating_mul(text.len() as u64).min(MAX_WORK)
    }

    /// The automaton's size. 0 for a trusted pattern, and for one that needs no automaton.
    #[must_use]
    pub fn steps(&self) -> u64 {
        self.0.steps
    }

    fn program(&self) -> Option<&::regex::Regex> {
        self.0.program.get_or_init(|| build(&self.0.pattern, self.0.steps)).as_ref()
    }

    /// All matching strings of a pattern such as `a|b|c`, for building indexes.
    #[must_use]
    pub fn literals(&self) -> Option<&[String]> {
        match &self.0.fast_path {
            FastPath::Literals(literals) => Some(literals),
            FastPath::Everything | FastPath::None => None,
        }
    }

    /// The capture groups, if `text` matches. One result can expand several replacements.
    #[must_use]
    pub fn captures<'t>(&self, text: &'t str) -> Option<Captures<'t>> {
        if let FastPath::Everything = self.0.fast_path {
            return Some(Captures(Groups::Everything(text)));
        }
        if !self.is_match(text) {
            return None;
        }
        self.program()?.captures(text).map(|captures| Captures(Groups::Some(captures)))
    }

    /// Iterates over all non-overlapping matches, each with its position in `text`.
    pub(super) fn find_all<'t>(
        &self,
        text: &'t str,
    ) -> impl Iterator<Item = (Range<usize>, Captures<'t>)> {
        let matches = self.program().into_iter().flat_map(|program| program.captures_iter(text));
        matches.map(|captures| (captures.get_match().range(), Captures(Groups::Some(captures))))
    }

    pub(super) fn groups_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = usize> + 'a {
        (0..self.0.names.len()).filter(move |group| self.0.names[*group] == name)
    }
}

fn build(pattern: &str, steps: u64) -> Option<::regex::Regex> {
    let mut builder = ::regex::RegexBuilder::new(pattern);
    if steps > 0 {
        // The default cache is 2 MiB per regex, and clients can create thousands of regexes.
        builder.dfa_size_limit((steps as usize * 100).clamp(16 << 10, 2 << 20));
    }
    builder.size_limit(SIZE_LIMIT).nest_limit(NEST_LIMIT).build().ok()
}

/// The text that each capture group matched.
#[derive(Debug)]
pub struct Captures<'t>(Groups<'t>);

#[derive(Debug)]
enum Groups<'t> {
    /// Groups 0 and 1 are both this text.
    Everything(&'t str),
    Some(::regex::Captures<'t>),
}

impl Captures<'_> {
    pub(super) fn group(&self, number: usize) -> Option<&str> {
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
