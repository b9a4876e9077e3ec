//! Configuration errors with their file positions.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use annotate_snippets::{AnnotationKind, Level, Renderer, Snippet};

use super::position::Position;
use super::text_file;

/// A configuration that cannot be used. Diagnostics display as one `file:line:column: key: message`
/// line each and never contain a secret.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{}: {source}", .path.display())]
    Read { path: PathBuf, source: Arc<std::io::Error> },
    /// The file is invalid.
    #[error("{}", lines(.0))]
    Invalid(Vec<Diagnostic>),
    /// Two files were given of a kind that cannot be joined.
    #[error("{} and {} are both {kind} files: pass at most one in --config.file; local routes go in --delivery.local-routes", .first.display(), .second.display())]
    DuplicateKind {
        /// `prometheus.yml` or `alertmanager.yml`.
        kind: &'static str,
        /// The file given first.
        first: PathBuf,
        second: PathBuf,
    },
    /// A file changed its kind after the first successful load.
    #[error(
        "{}: was {was} and is now {is}: restart tocsin to change the kind of a config file",
        .path.display()
    )]
    KindChanged { path: PathBuf, was: &'static str, is: &'static str },
    /// The file with an entry's tenant cannot be read. Only a startup continues without it.
    #[error("{0}")]
    UnknownTenant(String),
    /// A subscriber rejected the configuration.
    #[error("{0}")]
    Rejected(Arc<dyn std::error::Error + Send + Sync>),
}

impl ConfigError {
    /// Creates an error for a file that cannot be read or decoded.
    #[must_use]
    pub fn read(path: &Path, source: std::io::Error) -> Self {
        Self::Read { path: path.to_owned(), source: Arc::new(source) }
    }

    /// Creates an error for a problem found after parsing, such as an unreadable certificate.
    #[must_use]
    pub fn at(position: &Position, message: impl Into<String>) -> Self {
        let message = message.into();
        Self::Invalid(vec![Diagnostic {
            position: position.clone(),
            path: String::new(),
            message,
            help: None,
            line: None,
        }])
    }

    /// Passes each message that a subscriber may have written through `redact`.
    pub(super) fn redacted(mut self, redact: impl Fn(&str) -> String) -> Self {
        match &mut self {
            Self::Invalid(diagnostics) => {
                diagnostics.iter_mut().for_each(|found| found.message = redact(&found.message));
            }
            Self::Rejected(error) => {
                *error =
                    Box::<dyn std::error::Error + Send + Sync>::from(redact(&error.to_string()))
                        .into();
            }
            Self::Read { .. }
            | Self::DuplicateKind { .. }
            | Self::KindChanged { .. }
            | Self::UnknownTenant(_) => {}
        }
        self
    }

    /// Returns the diagnostics in file order. Empty for errors without a position.
    #[must_use]
    pub fn diagnostics(&self) -> &[Diagnostic] {
        match self {
            Self::Invalid(diagnostics) => diagnostics,
            _ => &[],
        }
    }

    /// Renders the error for a terminal, with a source snippet for each diagnostic. A snippet shows
    /// only the offending key or value, and never a secret.
    #[must_use]
    pub fn render(&self, color: bool) -> String {
        let diagnostics = self.diagnostics();
        if diagnostics.is_empty() {
            return format!("error: {self}");
        }
        let renderer = if color { Renderer::styled() } else { Renderer::plain() };
        let rendered: Vec<String> =
            diagnostics.iter().map(|diagnostic| diagnostic.render(&renderer)).collect();
        rendered.join("\n\n")
    }
}

fn lines(diagnostics: &[Diagnostic]) -> String {
    diagnostics.iter().map(Diagnostic::to_string).collect::<Vec<_>>().join("\n")
}

/// One error or warning in a file. Displays as `file:line:column: key: message (help)`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    pub position: Position,
    /// The key path, such as `alerting.alertmanagers[0].timeout`. Empty for the whole file.
    pub path: String,
    pub message: String,
    /// How to fix it, if known.
    pub help: Option<String>,
    pub(super) line: Option<SourceLine>,
}

impl Diagnostic {
    fn title(&self) -> String {
        if self.path.is_empty() {
            self.message.clone()
        } else {
            format!("{}: {}", self.path, self.message)
        }
    }

    fn render(&self, renderer: &Renderer) -> String {
        let title = self.title();
        let file = self.position.file().display().to_string();
        let Some(line) = &self.line else {
            return format!("error: {title}\n --> {}", self.position);
        };
        let snippet = Snippet::source(line.text.as_str())
            .line_start(self.position.line() as usize)
            .path(file)
            .annotation(AnnotationKind::Primary.span(line.start..line.end));
        let report = Level::ERROR.primary_title(title.as_str()).element(snippet);
        match &self.help {
            None => renderer.render(&[report]),
            Some(help) => renderer.render(&[report.element(Level::HELP.message(help.as_str()))]),
        }
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.position, self.title())?;
        self.help.as_ref().map_or(Ok(()), |help| write!(f, " ({help})"))
    }
}

/// A source line that is safe to print: the indentation, the key, and the offending text unless it
/// is a secret. The rest is elided because it might contain one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SourceLine {
    text: String,
    /// The byte range of the offending part of `text`.
    start: usize,
    end: usize,
}

impl SourceLine {
    /// Extracts the line at `position`. The offending part is `width` characters long.
    pub(super) fn new(text: &str, position: &Position, width: u32, secret: bool) -> Option<Self> {
        let line = text.lines().nth(position.line() as usize - 1)?;
        let byte =
            |column: usize| line.char_indices().nth(column).map_or(line.len(), |(byte, _)| byte);
        let first = position.column() as usize - 1;
        let (start, end) = (byte(first), byte(first + width as usize));
        let (before, offending, after) = (&line[..start], &line[start..end], &line[end..]);

        let mut snippet_text =
            if is_key_prefix(before) { before.to_owned() } else { "… ".to_owned() };
        let start = snippet_text.len();
        snippet_text.push_str(if secret { "<secret>" } else { offending });
        let end = snippet_text.len();
        let colon = after.starts_with(':');
        snippet_text.push_str(if colon { ":" } else { "" });
        if !after[usize::from(colon)..].trim().is_empty() {
            snippet_text.push_str(" …");
        }
        Some(Self { text: snippet_text, start, end })
    }
}

/// Returns true if `text` has only indentation, list dashes and at most one plain key.
fn is_key_prefix(text: &str) -> bool {
    let text = text.trim_start_matches([' ', '\t', '-']);
    let key = text.trim_end();
    let key = key.strip_suffix(':').unwrap_or(key);
    let plain =
        key.chars().all(|character| character.is_alphanumeric() || "_-.".contains(character));
    text.is_empty() || (plain && text.contains(':'))
}

/// Reads a configuration file.
pub(super) fn read_file(path: &Path) -> Result<String, ConfigError> {
    text_file::read(path).map_err(|error| ConfigError::read(path, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snippet_text(text: &str, column: u32, width: u32, secret: bool) -> String {
        let position = Position::new(Arc::from(Path::new("f.yml")), 1, column);
        SourceLine::new(text, &position, width, secret).unwrap().text
    }

    #[test]
    fn snippet_elides_possible_secrets() {
        assert_eq!(snippet_text("  - pasword: hunter2", 5, 7, false), "  - pasword: …");
        assert_eq!(
            snippet_text("  timeout: 5 minutes # x", 12, 9, false),
            "  timeout: 5 minutes …"
        );
        assert_eq!(snippet_text("  password: [hunter2]", 13, 9, true), "  password: <secret>");
        assert_eq!(snippet_text("{password: hunter2, tmeout: 1s}", 21, 6, false), "… tmeout: …");
        assert_eq!(snippet_text("a: b", 40, 1, false), "… ");
    }

    #[test]
    fn displays_on_one_line_and_renders_on_several() {
        let position = Position::new(Arc::from(Path::new("f.yml")), 3, 5);
        let diagnostic = Diagnostic {
            line: SourceLine::new("\n\n    tmeout: 1s\n", &position, 6, false),
            position,
            path: "alerting".to_owned(),
            message: "field tmeout not found".to_owned(),
            help: Some("did you mean timeout?".to_owned()),
        };
        let error = ConfigError::Invalid(vec![diagnostic]);
        assert_eq!(
            error.to_string(),
            "f.yml:3:5: alerting: field tmeout not found (did you mean timeout?)"
        );
        insta::assert_snapshot!(error.render(false), @r"
        error: alerting: field tmeout not found
         --> f.yml:3:5
          |
        3 |     tmeout: …
          |     ^^^^^^
          |
          = help: did you mean timeout?
        ");
    }
}
