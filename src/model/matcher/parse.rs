//! Reading matchers: the modes, and what falls back to which grammar.

use super::{MatchType, Matcher, Matchers, classic, utf8};
use crate::model::{Allowance, RegexError, is_legacy_label_name};

/// Why a text is no matcher, or no list of matchers, in Alertmanager's words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MatcherError(pub(super) String);

/// Which grammar reads matchers and which label names are valid (`--enable-feature`).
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

/// What was read, and what an operator should know about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parsed<T> {
    /// The matcher or the matchers.
    pub value: T,
    /// Something to warn about, in [`MatcherMode::Fallback`] only.
    pub notice: Option<MatcherNotice>,
}

/// Why a text should be written differently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MatcherNotice {
    /// The UTF-8 grammar refuses it; the classic one was used.
    Incompatible {
        /// What the UTF-8 grammar says.
        error: MatcherError,
        /// A text that both read in the same way.
        suggestion: String,
    },
    /// Both grammars accept it and read it differently; the classic reading was used.
    Disagreement,
}

impl MatcherMode {
    /// Whether `name` may be the name of a label or an annotation.
    #[must_use]
    pub fn is_label_name(self, name: &str) -> bool {
        match self {
            Self::Classic => is_legacy_label_name(name),
            Self::Fallback | Self::Utf8Strict => !name.is_empty(),
        }
    }

    /// Reads a list of matchers, with or without braces, as configuration files have them.
    pub fn parse_list(self, input: &str) -> Result<Parsed<Matchers>, MatcherError> {
        self.parse_list_by(input, &mut compile_freely)
    }

    /// Like [`Self::parse_list`], for a file from outside, whose expressions must not cost more than is left of `allowance`.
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

    /// Reads one matcher, as the command line has them.
    pub fn parse_one(self, input: &str) -> Result<Parsed<Matcher>, MatcherError> {
        self.parse_one_by(input, &mut compile_freely)
    }

    /// Reads one matcher of a request, whose expressions must not cost more than is left of `allowance`.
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

    /// Reads a list of matchers of a request, with or without braces, as [`Self::parse_filter`] reads one.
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

/// A matcher as it is written, before its expression is compiled.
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

/// What the UTF-8 grammar says first of an expression that is none.
const OF_UTF8: &str = "failed to create matcher: ";

fn compiled(
    written: &[Written],
    prefix: &str,
    compile: Compile<'_>,
) -> Result<Vec<Matcher>, MatcherError> {
    let matchers: Result<_, _> = written.iter().map(compile).collect();
    matchers.map_err(|error| MatcherError(format!("{prefix}{error}")))
}
