//! Notification templates: Go's template language, as text or HTML, with Alertmanager's functions.
//!
//! A `TemplateSet` holds the default templates and those from the config's template files. It
//! compiles each config string into a `Template` once, at load time. The `Template` is then
//! rendered with the `Data` of each notification. The output matches Go 1.27 byte for byte, and so
//! do most errors.
//!
//! `syntax` parses a source, `program` links it with the templates that it includes, `html` adds an
//! escaper to each action of an HTML template, and `eval` renders the result.
//!
//! This module reads no clock: the time is part of the `Environment`. `Limits` caps the nesting,
//! output and work of each rendering, so a template cannot hang the process or exhaust its memory.

mod alertmanager;
mod builtin;
mod compare;
mod data;
mod error;
mod escape;
mod eval;
mod fields;
mod format;
mod function;
mod html;
mod json;
mod lint;
mod machine;
mod methods;
mod program;
mod set;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod time;
mod title;
mod value;
mod view;

pub use data::{Alert, BackupData, Data, Kv};
pub use error::Error;
pub use escape::escape_html;
pub use lint::{Warning, WarningKind};
pub use machine::Environment;
#[cfg(feature = "internals")]
pub use machine::Limits;
pub use set::{BackupAccess, Template, TemplateSet, UiLinks};
pub use text::Text;
pub use time::{Time, Zone};
