//! Regexes in Go's RE2 syntax, as Prometheus and Alertmanager accept them.
//!
//! The `regex` crate's syntax is close but not the same. There, `\d` matches any Unicode digit,
//! `[a&&b]` is an intersection, and `a**` and `x{1001}` are valid. So every pattern is validated as
//! RE2, with Go's error texts, and rewritten for the crate.

mod budget;
mod class;
mod compiled;
mod error;
mod lazy_dfa;
mod lexer;
mod literals;
mod replacement;
mod rewrite;
#[cfg(test)]
mod tests;

pub use budget::RegexBudget;
pub use compiled::Regex;
pub use error::RegexError;
pub use replacement::Replacement;
