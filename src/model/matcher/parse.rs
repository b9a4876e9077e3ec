//! Matcher modes, and the fallback from the UTF-8 grammar to the classic one.

use super::matchers::{Matcher, Matchers};
use super::syntax::{MatcherError, RawMatcher};
use super::{classic, utf8};
use crate::model::{LabelSet, RegexBudget, RegexError, is_legacy_label_name};

/// Selects the matcher grammar and the valid label names (`--enable-feature`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MatcherMode {
    /// Both grammars are tried and the classic one wins where they differ; names are UTF-8.
    #[default]
    Fallback,
    /// The classic grammar and classic names (`classic-mode`).
    Classic,
    /// The UTF-8 grammar and UTF-8 names (`utf8-strict-mode`).
    Utf8Strict,
}

/// A parse result with an optional warning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parsed<T> {
    pub value: T,
    /// Set only in [`MatcherMode::Fallback`].
    pub notice: Option<MatcherNotice>,
}

/// A warning that the input should be rewritten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MatcherNotice {
    /// The UTF-8 grammar rejects the input, so the classic one was used.
    Incompatible {
        /// The UTF-8 grammar's error.
        error: MatcherError,
        /// An equivalent input that both grammars accept.
        suggestion: String,
    },
    /// The grammars interpret the input differently, and the classic result was used.
    Disagreement,
}

impl MatcherMode {
    /// Returns true if `name` is a valid label or annotation name.
    #[must_use]
    pub fn is_label_name(self, name: &str) -> bool {
        match self {
            Self::Classic => is_legacy_label_name(name),
            Self::Fallback | Self::Utf8Strict => !name.is_empty(),
        }
    }

    /// Parses a list of matchers with optional braces, as in config files.
    pub fn parse_list(self, input: &str) -> Result<Parsed<Matchers>, MatcherError> {
        self.parse_list_by(input, &mut compile_trusted)
    }

    /// Like [`Self::parse_list`], for untrusted input. Compiling regexes is charged to `budget`.
    pub fn parse_list_within(
        self,
        input: &str,
        budget: &mut RegexBudget,
    ) -> Result<Parsed<Matchers>, MatcherError> {
        let mut compile =
            |raw: &RawMatcher| Matcher::new_untrusted(raw.kind, &raw.name, &raw.value, budget);
        self.parse_list_by(input, &mut compile)
    }

    /// Parses one matcher, as given on the command line.
    pub fn parse_one(self, input: &str) -> Result<Parsed<Matcher>, MatcherError> {
        self.parse_one_by(input, &mut compile_trusted)
    }

    /// Parses one matcher from an API request. Compiling its regex is charged to `budget`.
    pub fn parse_filter(
        self,
        input: &str,
        budget: &mut RegexBudget,
    ) -> Result<Matcher, MatcherError> {
        let mut compile =
            |raw: &RawMatcher| Matcher::new_untrusted(raw.kind, &raw.name, &raw.value, budget);
        self.parse_one_by(input, &mut compile).map(|parsed| parsed.value)
    }

    /// Like [`Self::parse_filter`], for a list with optional braces.
    pub fn parse_filters(
        self,
        input: &str,
        budget: &mut RegexBudget,
    ) -> Result<Matchers, MatcherError> {
        self.parse_list_within(input, budget).map(|parsed| parsed.value)
    }

    pub(super) fn parse_list_by(
        self,
        input: &str,
        compile: Compile<'_>,
    ) -> Result<Parsed<Matchers>, MatcherError> {
        let read = (|| utf8::parse_list(input), || classic::parse_list(input));
        let parsed = self.choose(read.0, read.1, compile)?;
        Ok(Parsed { value: parsed.value.into(), notice: parsed.notice })
    }

    pub(super) fn parse_one_by(
        self,
        input: &str,
        compile: Compile<'_>,
    ) -> Result<Parsed<Matcher>, MatcherError> {
        if self != Self::Classic && (input.starts_with('{') || input.ends_with('}')) {
            return Err(MatcherError(format!("unexpected open or close brace: {input}")));
        }
        let one = |raw| vec![raw];
        let read = (|| utf8::parse_one(input).map(one), || classic::parse_one(input).map(one));
        let mut parsed = self.choose(read.0, read.1, compile)?;
        let value = parsed.value.pop().ok_or_else(|| MatcherError("no matchers".to_owned()))?;
        Ok(Parsed { value, notice: parsed.notice })
    }

    fn choose(
        self,
        utf8: impl FnOnce() -> Result<Vec<RawMatcher>, MatcherError>,
        classic: impl FnOnce() -> Result<Vec<RawMatcher>, MatcherError>,
        compile: Compile<'_>,
    ) -> Result<Parsed<Vec<Matcher>>, MatcherError> {
        let plain = |value| Parsed { value, notice: None };
        match self {
            Self::Classic => compiled(&classic()?, "", compile).map(plain),
            Self::Utf8Strict => compiled(&utf8()?, UTF8_ERROR_PREFIX, compile).map(plain),
            Self::Fallback => {
                let (utf8_result, raw) = (utf8(), classic());
                if utf8_result == raw {
                    return compiled(&raw?, "", compile).map(plain);
                }

                let utf8_result = utf8_result
                    .and_then(|utf8_result| compiled(&utf8_result, UTF8_ERROR_PREFIX, compile));
                match (utf8_result, raw.and_then(|raw| compiled(&raw, "", compile))) {
                    (Err(_), Err(error)) => Err(error),
                    (Err(error), Ok(value)) => {
                        let texts: Vec<String> = value.iter().map(ToString::to_string).collect();
                        let notice =
                            MatcherNotice::Incompatible { error, suggestion: texts.join(",") };
                        Ok(Parsed { value, notice: Some(notice) })
                    }
                    (Ok(_), Ok(value)) => {
                        Ok(Parsed { value, notice: Some(MatcherNotice::Disagreement) })
                    }
                    (Ok(value), Err(_)) => Ok(plain(value)),
                }
            }
        }
    }
}

impl Matchers {
    /// Like [`Self::passes_filter`], for labels formatted by
    /// [`format_label_set`](crate::model::format_label_set).
    #[must_use]
    pub fn passes_formatted(&self, labels: &str) -> bool {
        LabelSet::from_formatted(labels).is_some_and(|labels| self.passes_filter(&labels))
    }
}

impl LabelSet {
    /// Reverses [`format_label_set`](crate::model::format_label_set).
    pub(crate) fn from_formatted(labels: &str) -> Option<Self> {
        let labels = MatcherMode::default().parse_list(labels).ok()?.value;
        Some(labels.iter().map(|label| (label.name(), label.value())).collect())
    }
}

pub(super) type Compile<'a> = &'a mut dyn FnMut(&RawMatcher) -> Result<Matcher, RegexError>;

pub(super) fn compile_trusted(raw: &RawMatcher) -> Result<Matcher, RegexError> {
    Matcher::new(raw.kind, &raw.name, &raw.value)
}

/// The prefix that Alertmanager's UTF-8 parser adds to regex errors.
const UTF8_ERROR_PREFIX: &str = "failed to create matcher: ";

fn compiled(
    raw: &[RawMatcher],
    prefix: &str,
    compile: Compile<'_>,
) -> Result<Vec<Matcher>, MatcherError> {
    let matchers: Result<_, _> = raw.iter().map(compile).collect();
    matchers.map_err(|error| MatcherError(format!("{prefix}{error}")))
}
