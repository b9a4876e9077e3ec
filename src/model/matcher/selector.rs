//! Alert selectors in command arguments: `DiskFull`, `team=db` or PromQL-style
//! `DiskFull{team="db"}`.

use super::syntax::{MatchType, MatcherError};
use super::{Matcher, MatcherMode};

/// Parses one argument. With `may_be_name`, a string that is not a matcher is an alert's name.
///
/// # Errors
///
/// The string is not a selector.
pub fn parse_selector(
    text: &str,
    may_be_name: bool,
    mode: MatcherMode,
) -> Result<Vec<Matcher>, MatcherError> {
    let has_operator = |text: &str| text.contains('=') || text.contains("!~");
    let named = |name: &str| {
        Matcher::new(MatchType::Equal, "alertname", name)
            .map_err(|error| MatcherError(error.to_string()))
    };

    if let Some((name, rest)) = text.split_once('{')
        && !has_operator(name)
        && (has_operator(rest) || rest.trim() == "}")
    {
        let list = rest
            .strip_suffix('}')
            .ok_or_else(|| MatcherError("the closing brace is missing".to_owned()))?;
        let mut matchers = Vec::new();
        if !name.trim().is_empty() {
            matchers.push(named(name.trim())?);
        }
        if !list.trim().is_empty() {
            matchers.extend(mode.parse_list(&format!("{{{list}}}"))?.value.iter().cloned());
        }
        return Ok(matchers);
    }

    // `Latency >= 5s` is a name, but `team=~(` is a broken matcher.
    let label = text.split(['=', '!']).next().unwrap_or_default().trim();
    let is_name = !has_operator(text) || label.contains(' ');
    match mode.parse_one(text) {
        Ok(parsed) => Ok(vec![parsed.value]),
        Err(_) if may_be_name && is_name => Ok(vec![named(text)?]),
        Err(error) => Err(error),
    }
}
