//! Label matchers, as used by silences, routes, inhibition rules and filters.
//!
//! Alertmanager has two matcher grammars, classic and UTF-8. [`MatcherMode`] selects between them.
//! A missing label matches like an empty one.

mod classic;
mod matchers;
mod parse;
mod selector;
mod syntax;
mod typed;
mod utf8;

#[cfg(test)]
mod tests;

pub(super) use matchers::write_matcher;
pub use matchers::{Matcher, Matchers};
pub use parse::{MatcherMode, MatcherNotice};
pub use selector::parse_selector;
pub use syntax::MatchType;
