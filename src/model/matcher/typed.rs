//! Selectors as people type them, in a field of the web UI or in a command.
//!
//! A field is split as a shell splits a command line, and the commands' parser reads the parts. So
//! `DiskFull instance=db1` selects the same alerts in both.

use super::selector::has_operator;
use super::syntax::{MatcherError, RawMatcher};
use super::{Matcher, MatcherMode};
use crate::model::RegexBudget;

impl MatcherMode {
    /// Like [`Self::parse_arguments`], and accepts a phone's quotes around a value.
    pub(crate) fn parse_typed_arguments(
        self,
        arguments: &[String],
    ) -> Result<Vec<Matcher>, MatcherError> {
        self.parse_arguments(&Vec::from_iter(arguments.iter().map(|text| straightened(text))))
    }

    /// Parses a field that holds a selector.
    pub(crate) fn parse_typed(self, text: &str) -> Result<Vec<Matcher>, MatcherError> {
        self.parse_untrusted_arguments(&split(text))
    }

    /// Parses a search field. Returns its matchers, and the words to search for.
    pub(crate) fn parse_search(
        self,
        text: &str,
    ) -> Result<(Vec<Matcher>, Vec<String>), MatcherError> {
        // The `=` in a URL's query is no operator.
        let is_selector = |text: &String| {
            let name = text.split(['=', '!', '{']).next().unwrap_or_default();
            has_operator(text) && !name.contains('?') && !name.contains("://")
        };
        let (selectors, words): (Vec<_>, Vec<_>) = split(text).into_iter().partition(is_selector);
        Ok((self.parse_untrusted_arguments(&selectors)?, words))
    }

    fn parse_untrusted_arguments(self, arguments: &[String]) -> Result<Vec<Matcher>, MatcherError> {
        let budget = &mut RegexBudget::default();
        let mut compile =
            |raw: &RawMatcher| Matcher::new_untrusted(raw.kind, &raw.name, &raw.value, budget);
        self.parse_arguments_by(arguments, &mut compile)
    }
}

/// Splits a field at whitespace, except in quotes, in braces and around an operator.
fn split(text: &str) -> Vec<String> {
    let mut arguments = Vec::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (argument, after) = match quoted(rest) {
            // As in a shell, quotes around a whole argument are not part of it.
            Some((inner, after))
                if after.chars().next().is_none_or(char::is_whitespace)
                    && !starts_with_operator(after) =>
            {
                (inner, after)
            }
            _ => rest.split_at(argument_length(rest)),
        };
        let argument = argument.strip_suffix(',').unwrap_or(argument);
        arguments.extend((!argument.is_empty()).then(|| straightened(argument)));
        rest = after.trim_start();
    }
    arguments
}

fn argument_length(text: &str) -> usize {
    let (mut at, mut open_braces) = (0, 0_usize);
    while let Some(character) = text[at..].chars().next() {
        let (before, rest) = text.split_at(at);
        if let Some((_, after)) = quoted_after(before, rest) {
            at = text.len() - after.len();
            continue;
        }

        match character {
            '{' => open_braces += 1,
            '}' => open_braces = open_braces.saturating_sub(1),
            _ if !character.is_whitespace() => {}
            _ if open_braces == 0 && !continues(before, rest) => return at,
            _ => {
                at = text.len() - rest.trim_start().len();
                continue;
            }
        }
        at += character.len_utf8();
    }
    at
}

/// Returns true for the spaces in `a = b`, and false for the one in `a= b=c`.
fn continues(before: &str, rest: &str) -> bool {
    let next = rest.split_whitespace().next().unwrap_or_default();
    let is_value = !has_operator(next) || quoted(next).is_some();
    starts_with_operator(rest) || (ends_with_operator(before) && is_value)
}

/// Gives each quoted value straight double quotes. A phone curls them, and the grammars would then
/// compare them as part of the value.
fn straightened(text: &str) -> String {
    let mut result = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        let Some((inner, after)) = quoted_after(&result, rest) else {
            result.push(character);
            rest = &rest[character.len_utf8()..];
            continue;
        };

        result.push('"');
        let mut is_escaped = false;
        for character in inner.chars() {
            if character == '"' && !is_escaped {
                result.push('\\');
            }
            is_escaped = character == '\\' && !is_escaped;
            result.push(character);
        }
        result.push('"');
        rest = after;
    }
    result
}

/// Like [`quoted`], but only where a name or a value starts. Elsewhere a quote is text, as in `it's`.
fn quoted_after<'a>(before: &str, text: &'a str) -> Option<(&'a str, &'a str)> {
    let first = text.chars().next().filter(|first| !first.is_whitespace())?;
    let starts_name =
        || first == '"' && (before.is_empty() || before.trim_end().ends_with(['{', ',']));
    if ends_with_operator(before) || starts_name() { quoted(text) } else { None }
}

/// Returns what the quotes at the start of `text` contain, and what follows them. The last double
/// quote of a field may be missing.
fn quoted(text: &str) -> Option<(&str, &str)> {
    let first = text.chars().next()?;
    let closing: &[char] = match first {
        '"' => &['"'],
        '“' | '”' | '„' => &['"', '“', '”'],
        '\'' => &['\''],
        '‘' | '’' | '‚' => &['\'', '‘', '’'],
        _ => return None,
    };

    let inner = &text[first.len_utf8()..];
    let mut characters = inner.char_indices();
    while let Some((at, character)) = characters.next() {
        if character == '\\' {
            characters.next();
        } else if closing.contains(&character) {
            return Some((&inner[..at], &inner[at + character.len_utf8()..]));
        }
    }
    closing.contains(&'"').then_some((inner, ""))
}

fn starts_with_operator(text: &str) -> bool {
    ["=", "!=", "!~"].iter().any(|operator| text.trim_start().starts_with(operator))
}

fn ends_with_operator(text: &str) -> bool {
    ["=", "=~", "!~"].iter().any(|operator| text.trim_end().ends_with(operator))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Matchers;

    fn read(text: &str) -> Result<String, MatcherError> {
        MatcherMode::default().parse_typed(text).map(|it| Matchers::from(it).to_string())
    }

    #[test]
    fn a_field_is_used_whole_or_rejected() {
        for (typed, expected) in [
            ("DiskFull instance=db1", r#"{alertname="DiskFull",instance="db1"}"#),
            (r#"'DiskFull{instance="db1"}'"#, r#"{alertname="DiskFull",instance="db1"}"#),
            (r#""Disk full" a = b, c != "d e""#, r#"{alertname="Disk full",a="b",c!="d e"}"#),
            (r#"a="b",c="d""#, r#"{a="b",c="d"}"#),
            (r#"{ "a b"="c", d="e" }"#, r#"{"a b"="c",d="e"}"#),
            (r#"a=~"db\d+""#, r#"{a=~"db\\d+"}"#),
            ("a=db1,db2", r#"{a="db1,db2"}"#),
            ("a= b=c", r#"{a="",b="c"}"#),
            ("a=“b c” d='e \"f\"' g=it's", r#"{a="b c",d="e \"f\"",g="it's"}"#),
            (r#"a="“b”" c="d"#, r#"{a="“b”",c="d"}"#),
        ] {
            assert_eq!(read(typed).unwrap(), expected, "{typed}");
            assert_eq!(read(expected).unwrap(), expected);
        }
        for typed in ["a=~db[0-9]{1}", "severity: critical", "a=b c", "{a=b", "a=~("] {
            assert!(read(typed).is_err(), "{typed}");
        }
    }

    #[test]
    fn a_search_keeps_words_and_urls_as_text() {
        let typed = "HighLoad team=db don't http://wiki/?id=4";
        let (matchers, words) = MatcherMode::default().parse_search(typed).unwrap();
        assert_eq!(Matchers::from(matchers).to_string(), r#"{team="db"}"#);
        assert_eq!(words, ["HighLoad", "don't", "http://wiki/?id=4"]);
    }
}
