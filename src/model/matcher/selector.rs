//! Alert selectors in command arguments: `DiskFull`, `team=db` or PromQL-style
//! `DiskFull{team="db"}`.

use super::syntax::MatcherError;
use super::{Matcher, MatcherMode};
use crate::model::quote;

/// Parses one argument. With `may_be_name`, a string without an operator is an alert's name.
///
/// # Errors
///
/// The string is not a selector.
pub fn parse_selector(text: &str, may_be_name: bool) -> Result<Vec<Matcher>, MatcherError> {
    let mode = MatcherMode::default();
    let is_name = |text: &str| !text.contains('=') && !text.contains("!~");
    let named = |name: &str| mode.parse_one(&format!("alertname={}", quote(name)));
    if let Some((name, rest)) = text.split_once('{').filter(|(name, _)| is_name(name)) {
        let list = rest
            .strip_suffix('}')
            .ok_or_else(|| MatcherError("the closing brace is missing".to_owned()))?;
        let mut matchers = Vec::new();
        if !name.trim().is_empty() {
            matchers.push(named(name.trim())?.value);
        }
        if !list.trim().is_empty() {
            matchers.extend(mode.parse_list(list)?.value.iter().cloned());
        }
        return Ok(matchers);
    }
    if may_be_name && is_name(text) {
        return Ok(vec![named(text)?.value]);
    }
    Ok(vec![mode.parse_one(text)?.value])
}
