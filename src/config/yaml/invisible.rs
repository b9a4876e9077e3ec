//! Explains YAML errors that come from invisible characters, such as the no-break spaces in text
//! that was copied from a web page.

use super::node::{SyntaxError, parse};
use crate::model::{name_invisible, without_invisible};

/// Finds an invisible character where YAML needs a space: in the indentation, in the key, or after
/// the key's colon. Returns its column and a description with the fix.
pub(super) fn in_line(line: &str) -> Option<(u32, String)> {
    let (key, value) = line.split_once(':').unwrap_or((line, ""));
    let characters = key.chars().chain([':']).chain(value.chars().take(1));
    let mut before_text = characters.take_while(|character| !"#\"'=".contains(*character)).zip(1..);
    before_text.find_map(|(character, column)| {
        let fix = if character.is_whitespace() { "replace it with a space" } else { "remove it" };
        Some((column, format!("{}; {fix}", name_invisible(character)?)))
    })
}

/// Returns a better error for a file that does not parse, if it does without invisible characters.
pub(super) fn syntax_error(text: &str) -> Option<SyntaxError> {
    let (line, (column, found)) =
        text.lines().zip(1..).find_map(|(line, number)| Some((number, in_line(line)?)))?;
    let message = format!("invalid YAML because of {found} here and wherever else it occurs");
    parse(&without_invisible(text)).is_ok().then_some(SyntaxError { line, column, message })
}
