//! Alert selectors in command arguments: `DiskFull`, `team=db` or PromQL-style
//! `DiskFull{team="db"}`.

use super::parse::{Compile, compile_trusted};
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
    parse_argument(text, may_be_name, mode, &mut compile_trusted)
}

impl MatcherMode {
    /// Parses a command's arguments, of which the first may be an alert's name.
    pub(crate) fn parse_arguments(
        self,
        arguments: &[String],
    ) -> Result<Vec<Matcher>, MatcherError> {
        self.parse_arguments_by(arguments, &mut compile_trusted)
    }

    pub(super) fn parse_arguments_by(
        self,
        arguments: &[String],
        compile: Compile<'_>,
    ) -> Result<Vec<Matcher>, MatcherError> {
        let mut matchers = Vec::new();
        for (index, text) in arguments.iter().enumerate() {
            let read = parse_argument(text.trim(), index == 0, self, compile);
            if read.is_err() && parse_argument(text.trim(), true, self, compile).is_ok() {
                return Err(MatcherError(format!(
                    "only the first argument can be an alert name, but {text:?} follows {:?}: \
                     write DiskFull team=db, and quote a name with spaces",
                    arguments[0]
                )));
            }
            matchers.extend(read.map_err(|error| {
                MatcherError(format!(
                    "invalid alert selector {text:?}: write DiskFull, team=db or \
                     'DiskFull{{team=\"db\"}}': {error}"
                ))
            })?);
        }
        Ok(matchers)
    }
}

pub(super) fn has_operator(text: &str) -> bool {
    text.contains('=') || text.contains("!~")
}

fn parse_argument(
    text: &str,
    may_be_name: bool,
    mode: MatcherMode,
    compile: Compile<'_>,
) -> Result<Vec<Matcher>, MatcherError> {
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
            matchers.extend(mode.parse_list_by(&format!("{{{list}}}"), compile)?.value);
        }
        return Ok(matchers);
    }

    // `Latency >= 5s` is a name, but `team=~(` is a broken matcher.
    let label = text.split(['=', '!']).next().unwrap_or_default().trim();
    let is_name = !has_operator(text) || label.contains(' ');
    match mode.parse_one_by(text, compile) {
        Ok(parsed) => Ok(vec![parsed.value]),
        Err(_) if may_be_name && is_name => Ok(vec![named(text)?]),
        // Several matchers need no braces, as in `a="b",c="d"`.
        Err(error) => match mode.parse_list_by(&format!("{{{text}}}"), compile) {
            Ok(list) if list.value.len() > 1 => Ok(list.value.into_iter().collect()),
            _ => Err(error),
        },
    }
}
