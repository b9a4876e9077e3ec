//! Syntax errors, with the texts that Prometheus and Alertmanager print.

/// An invalid regex. Quoted fragments come from the anchored pattern, as in Go's errors.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {kind}: `{fragment}`")]
pub struct RegexError {
    kind: ErrorKind,
    fragment: String,
}

impl RegexError {
    /// Returns true if the pattern exceeds a size limit, although its syntax may be valid.
    #[must_use]
    pub(crate) fn is_too_large(&self) -> bool {
        self.kind == ErrorKind::TooLarge
    }

    pub(super) fn too_large(source: &str) -> Self {
        ErrorKind::TooLarge.at(&source.chars().take(100).collect::<String>())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum ErrorKind {
    #[error("missing closing )")]
    UnclosedGroup,
    #[error("unexpected )")]
    UnopenedGroup,
    #[error("invalid named capture")]
    GroupName,
    #[error("invalid or unsupported Perl syntax")]
    GroupFlags,
    #[error("missing closing ]")]
    UnclosedClass,
    #[error("invalid character class range")]
    ClassItem,
    #[error("invalid escape sequence")]
    Escape,
    #[error("trailing backslash at end of expression")]
    UnfinishedEscape,
    #[error("missing argument to repetition operator")]
    NothingToRepeat,
    #[error("invalid nested repetition operator")]
    DoubleRepetition,
    #[error("invalid repeat count")]
    RepetitionCount,
    #[error("expression nests too deeply")]
    TooDeep,
    #[error("expression too large")]
    TooLarge,
}

impl ErrorKind {
    pub(super) fn at(self, fragment: &str) -> RegexError {
        RegexError { kind: self, fragment: fragment.to_owned() }
    }
}
