//! Breaks text into lines.

use unicode_width::UnicodeWidthChar;

use crate::model::printable_line;

const TAB_COLUMNS: usize = 8;

/// How many columns the text takes.
pub(super) fn width(text: &str) -> usize {
    text.chars().map(char_width).sum()
}

fn char_width(character: char) -> usize {
    if character == '\t' { TAB_COLUMNS } else { character.width().unwrap_or(1) }
}

/// Breaks `text` into lines. The first starts with `first`, and the others with `rest`.
pub(in crate::cli) fn wrap(first: &str, rest: &str, text: &str, columns: usize) -> Vec<String> {
    let text = printable_line(text);
    let mut left = text.as_str();
    let mut lines = Vec::new();
    loop {
        let prefix = if lines.is_empty() { first } else { rest };
        let end = line_end(left, columns.saturating_sub(width(prefix)));
        lines.push(format!("{prefix}{}", left[..end].trim_end()));

        left = left[end..].trim_start();
        if left.is_empty() {
            return lines;
        }
    }
}

/// A line ends at a space, or else after a comma. Code between backticks stays whole, even if it
/// does not fit, so that it can be pasted.
fn line_end(text: &str, columns: usize) -> usize {
    let (mut space, mut comma) = (None, None);
    let (mut used, mut code_end) = (0, 0);
    for (offset, character) in text.char_indices() {
        if offset >= code_end && character == ' ' {
            space = Some(offset);
        } else if offset >= code_end && character == '`' {
            code_end = text[offset + 1..].find('`').map_or(0, |length| offset + length + 2);
        }

        used += char_width(character);
        if used > columns && offset > 0 {
            return match space {
                Some(space) => space,
                None if offset <= code_end => {
                    text[code_end..].find(' ').map_or(text.len(), |length| code_end + length)
                }
                None => comma.unwrap_or(offset),
            };
        }
        if offset >= code_end && character == ',' {
            comma = Some(offset + 1);
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_ends_at_the_best_place() {
        for (text, expected) in [
            ("one two three", "one two|three"),
            ("pass --a=b,c,d", "pass|--a=b,c,d"),
            ("A{a=1,b=2,c=3}", "A{a=1,b=2,|c=3}"),
            ("磁盘已经满了", "磁盘已经满|了"),
            ("Run `tocsin check --drill`. Wait.", "Run|`tocsin check --drill`.|Wait."),
            ("it`s only one mark", "it`s only|one mark"),
        ] {
            assert_eq!(wrap("", "", text, 10).join("|"), expected);
        }
    }
}
