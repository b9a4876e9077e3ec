//! The classic grammar (Alertmanager's `pkg/labels`): lenient about values, strict about names.

use super::syntax::{MatchType, MatcherError, RawMatcher};

/// Parses a list. A leading and a trailing brace are stripped independently. Commas inside double
/// quotes do not separate matchers.
pub(super) fn parse_list(input: &str) -> Result<Vec<RawMatcher>, MatcherError> {
    let input = input.strip_prefix('{').unwrap_or(input);
    let input = input.strip_suffix('}').unwrap_or(input);
    let quotes = input.match_indices('"').map(|(offset, _)| offset);
    let quotes: Vec<usize> = quotes.filter(|&offset| !ends_in_escape(&input[..offset])).collect();
    let is_unquoted =
        |offset: &usize| quotes.partition_point(|quote| quote < offset).is_multiple_of(2);
    let mut matchers = Vec::new();
    let mut start = 0;
    for comma in input.match_indices(',').map(|(offset, _)| offset).filter(is_unquoted) {
        matchers.push(parse_one(&input[start..comma])?);
        start = comma + 1;
    }
    match input[start..].trim() {
        "" => {}
        last => matchers.push(parse_one(last)?),
    }
    Ok(matchers)
}

/// Returns true if `text` ends in an odd number of backslashes. Commas are skipped, because
/// Alertmanager takes the quote in `\,"` as escaped.
fn ends_in_escape(text: &str) -> bool {
    let backwards = text.bytes().rev().filter(|&byte| byte != b',');
    !backwards.take_while(|&byte| byte == b'\\').count().is_multiple_of(2)
}

/// Parses one matcher: a legacy name (colons are allowed), an operator and an optionally quoted
/// value.
pub(super) fn parse_one(input: &str) -> Result<RawMatcher, MatcherError> {
    let (name, kind, raw) =
        split(input).ok_or_else(|| MatcherError(format!("bad matcher format: {input}")))?;
    let value = unescape(raw).ok_or_else(|| {
        MatcherError(format!("matcher value contains unescaped double quote: {raw}"))
    })?;
    Ok(RawMatcher { kind, name: name.to_owned(), value })
}

fn split(input: &str) -> Option<(&str, MatchType, &str)> {
    let trimmed = input.trim_matches(is_space);
    let first = trimmed.chars().next()?;
    if first.is_ascii_digit() {
        return None;
    }
    let end = trimmed.find(|c: char| !(c.is_ascii_alphanumeric() || matches!(c, '_' | ':')))?;
    let (name, rest) = trimmed.split_at(end);
    let rest = rest.trim_start_matches(is_space);
    let (kind, value) = [
        (MatchType::Regex, "=~"),
        (MatchType::Equal, "="),
        (MatchType::NotEqual, "!="),
        (MatchType::NotRegex, "!~"),
    ]
    .into_iter()
    .find_map(|(kind, operator)| Some((kind, rest.strip_prefix(operator)?)))?;
    (!name.is_empty()).then(|| (name, kind, value.trim_start_matches(is_space)))
}

/// Go's `\s`.
fn is_space(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\u{c}' | '\r' | ' ')
}

/// Unescapes `\n`, `\"` and `\\`, and keeps any other backslash. Returns `None` for a misplaced
/// quote.
fn unescape(raw: &str) -> Option<String> {
    let (inner, mut opened) = raw.strip_prefix('"').map_or((raw, false), |inner| (inner, true));
    let mut value = String::with_capacity(inner.len());
    let mut characters = inner.char_indices();
    while let Some((offset, character)) = characters.next() {
        let last = offset + 1 == inner.len();
        match character {
            '\\' if !last => match characters.next() {
                Some((_, 'n')) => value.push('\n'),
                Some((_, escaped @ ('"' | '\\'))) => value.push(escaped),
                Some((_, other)) => value.extend(['\\', other]),
                None => {}
            },
            '"' if opened && last => opened = false,
            '"' => return None,
            other => value.push(other),
        }
    }
    (!opened).then_some(value)
}
