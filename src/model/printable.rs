//! Makes untrusted strings safe for terminals and log lines.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Escapes control characters and bidirectional overrides in JSON style (`\u001b`). Newlines and
/// tabs are kept.
#[must_use]
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 16);
    for character in text.chars() {
        if needs_escape(character) {
            let written = write!(escaped, "\\u{:04x}", u32::from(character));
            debug_assert!(written.is_ok(), "writing to a String cannot fail");
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

/// Truncates a string to `max` characters and an ellipsis.
#[must_use]
pub fn clip(text: &str, max: usize) -> String {
    match text.char_indices().nth(max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Truncates a string to 300 bytes, for list rows and history entries.
#[must_use]
pub fn truncate_for_display(text: &str) -> Cow<'_, str> {
    const MAX_BYTES: usize = 300;
    if text.len() <= MAX_BYTES {
        text.into()
    } else {
        format!("{}…", &text[..text.floor_char_boundary(MAX_BYTES)]).into()
    }
}

/// Like [`printable`], but also joins the lines with spaces.
#[must_use]
pub fn printable_line(text: &str) -> String {
    Vec::from_iter(text.lines().map(printable)).join(" ")
}

/// Returns true for line separators, bidirectional marks, and control characters other than newline
/// and tab.
fn needs_escape(character: char) -> bool {
    matches!(character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        || (character.is_control() && !matches!(character, '\n' | '\t'))
}

/// Ends a sentence whose last part, such as an error, may have its own punctuation.
#[must_use]
pub fn sentence(text: &str) -> String {
    let text = text.trim_end().trim_end_matches(['.', ',', ':', ';', ' ']);
    if text.ends_with(['?', '!', '…']) { text.to_owned() } else { format!("{text}.") }
}

/// Formats `a`, `a and b`, `a, b and c`, or `a, b, c and 2 others`.
#[must_use]
pub fn name_list(names: &[impl AsRef<str>]) -> String {
    const MAX_NAMES: usize = 4;

    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.split_last() {
        None => String::new(),
        Some((only, [])) => (*only).to_owned(),
        Some((last, rest)) if names.len() <= MAX_NAMES => format!("{} and {last}", rest.join(", ")),
        Some(_) => {
            let (named, others) = names.split_at(MAX_NAMES - 1);
            format!("{} and {} others", named.join(", "), others.len())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_terminal_control_characters() {
        assert_eq!(printable("Über\tzwei\nZeilen 漢字"), "Über\tzwei\nZeilen 漢字");
        assert_eq!(
            printable("\u{1b}[2J \u{9b}31m a\rb \u{202e}txt.exe"),
            r"\u001b[2J \u009b31m a\u000db \u202etxt.exe"
        );
        assert_eq!(printable_line("500: no\n\u{1b}[2J"), r"500: no \u001b[2J");
        assert_eq!(printable_line("High.\r\nValue: 7%\n"), "High. Value: 7%");
    }
}
