//! String quoting compatible with Go's `strconv.Quote` and `Unquote`, for errors, matchers, label
//! sets and templates.

use std::fmt::Write as _;

use super::LabelSet;
use super::unicode::is_print;

/// Quotes `text` like Go's `%q`, which differs from Rust's `{:?}`. Control characters and invalid
/// UTF-8 become short escapes or `\x7f`, and other unprintable characters become `\u2028` or
/// `\U000e0001`.
#[must_use]
pub fn quote(text: impl AsRef<[u8]>) -> String {
    quote_with(text.as_ref(), '"', false)
}

/// Quotes `text` with `delimiter`. If `ascii` is set, non-ASCII characters are escaped too.
#[must_use]
pub fn quote_with(text: &[u8], delimiter: char, ascii: bool) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push(delimiter);
    for chunk in text.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => quoted.push_str("\\\\"),
                _ if character == delimiter => quoted.extend(['\\', character]),
                _ if is_print(character) && (!ascii || character.is_ascii()) => {
                    quoted.push(character)
                }
                '\u{7}' => quoted.push_str("\\a"),
                '\u{8}' => quoted.push_str("\\b"),
                '\u{c}' => quoted.push_str("\\f"),
                '\n' => quoted.push_str("\\n"),
                '\r' => quoted.push_str("\\r"),
                '\t' => quoted.push_str("\\t"),
                '\u{b}' => quoted.push_str("\\v"),
                ..' ' | '\u{7f}' => push_code(&mut quoted, 'x', 2, u32::from(character)),
                ..='\u{ffff}' => push_code(&mut quoted, 'u', 4, u32::from(character)),
                _ => push_code(&mut quoted, 'U', 8, u32::from(character)),
            }
        }

        for byte in chunk.invalid() {
            push_code(&mut quoted, 'x', 2, u32::from(*byte));
        }
    }

    quoted.push(delimiter);
    quoted
}

fn push_code(quoted: &mut String, letter: char, digits: usize, code: u32) {
    let written = write!(quoted, "\\{letter}{code:0digits$x}");
    debug_assert!(written.is_ok(), "writing to a String cannot fail");
}

/// Like [`unquote_bytes`], but also returns `None` if the result is not valid UTF-8.
#[must_use]
pub fn unquote(literal: &str) -> Option<String> {
    String::from_utf8(unquote_bytes(literal)?).ok()
}

/// Unquotes an interpreted (`"…"`) or raw (`` `…` ``) Go string literal. Returns `None` if it is
/// malformed.
#[must_use]
pub fn unquote_bytes(literal: &str) -> Option<Vec<u8>> {
    if let Some(raw) = literal.strip_prefix('`').and_then(|rest| rest.strip_suffix('`')) {
        return (!raw.contains('`')).then(|| raw.bytes().filter(|byte| *byte != b'\r').collect());
    }
    let mut rest = literal.strip_prefix('"')?.strip_suffix('"')?;
    let mut bytes = Vec::with_capacity(rest.len());
    while !rest.is_empty() {
        let (unit, after) = unquote_unit(rest, '"')?;
        match unit {
            Unit::Char(character) => {
                bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes())
            }
            Unit::Byte(byte) => bytes.push(byte),
        }
        rest = after;
    }
    Some(bytes)
}

/// One unit of a literal: a character, or a byte given by `\x` or an octal escape.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Char(char),
    Byte(u8),
}

/// Decodes the first character or escape of a literal's contents, and returns it with the rest.
#[must_use]
pub fn unquote_unit(text: &str, delimiter: char) -> Option<(Unit, &str)> {
    let mut characters = text.chars();
    let first = characters.next()?;
    if first == delimiter || first == '\n' {
        return None;
    }
    if first != '\\' {
        return Some((Unit::Char(first), characters.as_str()));
    }

    let escaped = characters.as_str();
    let letter = characters.next()?;
    let character = match letter {
        'a' => '\u{7}',
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\u{b}',
        '\\' => '\\',
        _ if letter == delimiter => delimiter,
        'x' => return byte(characters.as_str(), 2, 16),
        '0'..='7' => return byte(escaped, 3, 8),
        'u' | 'U' => {
            let (code, rest) =
                split_number(characters.as_str(), if letter == 'u' { 4 } else { 8 }, 16)?;
            return Some((Unit::Char(char::from_u32(code)?), rest));
        }
        _ => return None,
    };
    Some((Unit::Char(character), characters.as_str()))
}

fn byte(text: &str, digits: usize, radix: u32) -> Option<(Unit, &str)> {
    let (code, rest) = split_number(text, digits, radix)?;
    Some((Unit::Byte(u8::try_from(code).ok()?), rest))
}

fn split_number(text: &str, digits: usize, radix: u32) -> Option<(u32, &str)> {
    let (number, rest) = text.split_at_checked(digits)?;
    if !number.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return None;
    }
    Some((u32::from_str_radix(number, radix).ok()?, rest))
}

/// A label set as Prometheus prints it: `{a="x", b="y"}`.
#[must_use]
pub fn format_label_set(labels: &LabelSet) -> String {
    let mut text = String::with_capacity(2 * labels.as_packed().len() + 2);
    text.push('{');
    for (index, (name, value)) in labels.iter().enumerate() {
        if index > 0 {
            text.push_str(", ");
        }
        text.push_str(name);
        text.push('=');
        text.push_str(&quote(value));
    }
    text.push('}');
    text
}

/// Quotes `text` for a POSIX shell, unless it needs no quotes.
#[must_use]
pub fn shell_word(text: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-.:/=,@+".contains(it);
    if !text.is_empty() && text.chars().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_as_go_does() {
        let cases = [
            ("", r#""""#),
            ("a b", r#""a b""#),
            ("\"\\", r#""\"\\""#),
            ("\u{7}\u{8}\u{c}\n\r\t\u{b}", r#""\a\b\f\n\r\t\v""#),
            ("\0\u{1f}\u{7f}", r#""\x00\x1f\x7f""#),
            ("\u{85}\u{a0}\u{ad}\u{2028}\u{feff}", r#""\u0085\u00a0\u00ad\u2028\ufeff""#),
            ("é日🙂\u{fffd}", "\"é日🙂\u{fffd}\""),
            ("\u{e0001}\u{10ffff}", r#""\U000e0001\U0010ffff""#),
        ];
        for (text, quoted) in cases {
            assert_eq!(quote(text), quoted);
            assert_eq!(unquote(quoted).as_deref(), Some(text));
        }
    }

    #[test]
    fn unquotes_every_escape_and_nothing_else() {
        assert_eq!(unquote(r#""\x41\101\u00e9\U0001F642\xc3\xa9""#).as_deref(), Some("AAé🙂é"));
        for bad in [
            "",
            "\"",
            "a",
            "\"a",
            r#""\d""#,
            r#""\'""#,
            r#""\x4""#,
            r#""\400""#,
            r#""\ud800""#,
            r#""\xff""#,
            r#""a"b""#,
            "\"a\nb\"",
            r#""\""#,
            r#""\x+1""#,
            r#""\u{41}""#,
        ] {
            assert_eq!(unquote(bad), None, "{bad}");
        }
    }

    #[test]
    fn handles_invalid_utf8_and_other_delimiters() {
        assert_eq!(quote(b"\xffa\xe2\x82"), r#""\xffa\xe2\x82""#);
        assert_eq!(unquote_bytes(r#""\xff""#), Some(vec![0xff]));
        assert_eq!(unquote_bytes("`a\\n\r`"), Some(b"a\\n".to_vec()));
        assert_eq!(quote_with("é😀'".as_bytes(), '\'', true), r"'\u00e9\U0001f600\''");
    }

    #[test]
    fn prints_label_sets() {
        assert_eq!(format_label_set(&LabelSet::default()), "{}");
        let labels = LabelSet::from_iter([("b", "y\n"), ("a", "x")]);
        assert_eq!(format_label_set(&labels), r#"{a="x", b="y\n"}"#);
    }
}
