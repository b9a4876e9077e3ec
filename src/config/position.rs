//! Source positions of config values.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// The file, line and column of a value, for errors that are found after parsing, such as a missing
/// certificate. Displays as `file:line:column`.
///
/// All positions compare as equal, so that configurations compare by content alone.
#[derive(Clone)]
pub struct Position {
    file: Arc<Path>,
    line: u32,
    column: u32,
}

impl Position {
    /// `line` and `column` start at 1. Columns count characters.
    #[must_use]
    pub fn new(file: Arc<Path>, line: u32, column: u32) -> Self {
        Self { file, line, column }
    }

    /// The file, as it was named when it was opened.
    #[must_use]
    pub fn file(&self) -> &Path {
        &self.file
    }

    /// The line, counted from 1.
    #[must_use]
    pub fn line(&self) -> u32 {
        self.line
    }

    /// The column in characters, counted from 1.
    #[must_use]
    pub fn column(&self) -> u32 {
        self.column
    }
}

impl Default for Position {
    /// The position of a value that did not come from a file, such as one built in a test.
    fn default() -> Self {
        Self { file: Arc::from(Path::new("(built in)")), line: 1, column: 1 }
    }
}

impl PartialEq for Position {
    fn eq(&self, _other: &Self) -> bool {
        true
    }
}

impl Eq for Position {}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.file.display(), self.line, self.column)
    }
}

impl fmt::Debug for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
