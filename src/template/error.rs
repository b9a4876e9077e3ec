//! Template errors. They use Go's wording, because that is what users search for.

use thiserror::Error;

/// A template cannot be parsed, escaped or executed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum Error {
    /// A syntax error: `template: NAME:LINE: …`.
    #[error("template: {name}:{line}: {message}")]
    Parse {
        /// The file name. Empty for a config string.
        name: String,
        /// Counted from 1.
        line: usize,
        message: String,
    },
    /// An action cannot be escaped safely in the HTML around it: `html/template: …`.
    #[error("{0}")]
    Escape(String),
    /// Rendering failed: `template: NAME:LINE:COLUMN: executing "NAME" at <NODE>: …`.
    #[error("template: {location}: executing {template} at <{node}>: {message}")]
    Execute {
        /// `NAME:LINE:COLUMN`. As in Go, the column counts bytes from 0.
        location: String,
        /// The quoted name of the template that was running.
        template: String,
        /// The part of the template that failed.
        node: String,
        message: String,
    },
    /// No template has this name.
    #[error("template: no template {0} associated with template \"\"")]
    NoSuchTemplate(String),
    /// A route label that refers to itself.
    #[error("route label cycle detected: {0}")]
    RouteLabelCycle(String),
}
