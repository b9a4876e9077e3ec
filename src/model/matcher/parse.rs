//! Matcher modes, and the fallback from the UTF-8 grammar to the classic one.

use super::{MatchType, Matcher, Matchers, classic, utf8};
use crate::model::{Allowance, RegexError, is_legacy_label_name};

/// A matcher syntax error. The messages match Alertmanager's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MatcherError(pub(super) String);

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
        self.parse_list_by(input, &mut compile_freely)
    }

    /// Like [`Self::parse_list`], for untrusted input. Compiling regexes is charged to `allowance`.
    pub fn parse_list_within(
        self,
        input: &str,
        allowance: &mut Allowance,
    ) -> Result<Parsed<Matchers>, MatcherError> {
        let mut compile = |written: &Written| {
            Matcher::from_outside(written.kind, &written.name, &written.value, allowance)
        };
        self.parse_list_by(input, &mut compile)
    }

    /// Parses one matcher, as given on the command line.
    pub fn parse_one(self, input: &str) -> Result<Parsed<Matcher>, MatcherError> {
        self.parse_one_by(input, &mut compile_freely)
    }

    /// Parses one matcher from an API request. Compiling its regex is charged to `allowance`.
    pub fn parse_filter(
        self,
        input: &str,
        allowance: &mut Allowance,
    ) -> Result<Matcher, MatcherError> {
        let mut compile = |written: &Written| {
            Matcher::from_outside(written.kind, &written.name, &written.value, allowance)
        };
        self.parse_one_by(input, &mut compile).map(|parsed| parsed.value)
    }

    /// Like [`Self::parse_filter`], for a list with optional braces.
    pub fn parse_filters(
        self,
        input: &str,
        allowance: &mut Allowance,
    ) -> Result<Matchers, MatcherError> {
        self.parse_list_within(input, allowance).map(|parsed| parsed.value)
    }

    fn parse_list_by(
        self,
        input: &str,
        compile: Compile<'_>,
    ) -> Result<Parsed<Matchers>, MatcherError> {
        let read = (|| utf8::parse_list(input), || classic::parse_list(input));
        let parsed = self.choose(read.0, read.1, compile)?;
        Ok(Parsed { value: parsed.value.into(), notice: parsed.notice })
    }

    fn parse_one_by(
        self,
        input: &str,
        compile: Compile<'_>,
    ) -> Result<Parsed<Matcher>, MatcherError> {
        if self != Self::Classic && (input.starts_with('{') || input.ends_with('}')) {
            return Err(MatcherError(format!("unexpected open or close brace: {input}")));
        }
        let one = |written| vec![written];
        let read = (|| utf8::parse_one(input).map(one), || classic::parse_one(input).map(one));
        let mut parsed = self.choose(read.0, read.1, compile)?;
        let value = parsed.value.pop().ok_or_else(|| MatcherError("no matchers".to_owned()))?;
        Ok(Parsed { value, notice: parsed.notice })
    }

    fn choose(
        self,
        utf8: impl FnOnce() -> Result<Vec<Written>, MatcherError>,
        classic: impl FnOnce() -> Result<Vec<Written>, MatcherError>,
        compile: Compile<'_>,
    ) -> Result<Parsed<Vec<Matcher>>, MatcherError> {
        let plain = |value| Parsed { value, notice: None };
        match self {
            Self::Classic => compiled(&classic()?, "", compile).map(plain),
            Self::Utf8Strict => compiled(&utf8()?, OF_UTF8, compile).map(plain),
            Self::Fallback => {
                let (newer, written) = (utf8(), classic());
                if newer == written {
                    return compiled(&written?, "", compile).map(plain);
                }
                let newer = newer.and_then(|newer| compiled(&newer, OF_UTF8, compile));
                match (newer, written.and_then(|written| compiled(&written, "", compile))) {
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

/// A parsed matcher whose regex has not been compiled yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) kind: MatchType,
    pub(super) name: String,
    pub(super) value: String,
}

type Compile<'a> = &'a mut dyn FnMut(&Written) -> Result<Matcher, RegexError>;

fn compile_freely(written: &Written) -> Result<Matcher, RegexError> {
    Matcher::new(written.kind, &written.name, &written.value)
}

/// The prefix that Alertmanager's UTF-8 parser adds to regex errors.
const OF_UTF8: &str = "failed to create matcher: ";

fn compiled(
    written: &[Written],
    prefix: &str,
    compile: Compile<'_>,
) -> Result<Vec<Matcher>, MatcherError> {
    let matchers: Result<_, _> = written.iter().map(compile).collect();
    matchers.map_err(|error| MatcherError(format!("{prefix}{error}")))
}
