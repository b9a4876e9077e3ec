//! JSON output that is byte-identical to Go's `encoding/json`, which is what services and clients
//! receive from Alertmanager.

use std::io;

use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

use crate::model::LabelSet;

/// Writes a value with Go's string escapes and number format.
pub fn write_json<T: Serialize + ?Sized>(
    value: &T,
    writer: impl io::Write,
) -> Result<(), serde_json::Error> {
    value.serialize(&mut Serializer::with_formatter(writer, Go))
}

/// Appends a value whose serialization cannot fail.
pub fn push_json<T: Serialize + ?Sized>(value: &T, json: &mut Vec<u8>) {
    let written = write_json(value, json);
    debug_assert!(written.is_ok(), "{written:?}");
}

/// Appends labels as a JSON object. Few labels need escaping, so this writes them raw, scans the
/// result once and starts over if necessary. That saves a third of the time to list alerts.
pub fn push_labels(labels: &LabelSet, json: &mut Vec<u8>) {
    let begin = json.len();
    let mut quotes = 0;
    for (name, value) in labels {
        json.extend_from_slice(if quotes == 0 { br#"{""# } else { br#",""# });
        json.extend_from_slice(name.as_bytes());
        json.extend_from_slice(br#"":""#);
        json.extend_from_slice(value.as_bytes());
        json.push(b'"');
        quotes += 4;
    }
    json.push(b'}');
    if quotes == 0 || count_escaped(&json[begin..]) != quotes {
        json.truncate(begin);
        push_json(labels, json);
    }
}

/// The maximum length of one escaped byte (`\u0000`).
pub const MAX_ESCAPE_BYTES: usize = 6;

/// Returns an upper limit for the length of `text` after JSON escaping.
#[must_use]
pub fn escaped_len(text: &str) -> usize {
    text.len() + count_escaped(text.as_bytes()) * (MAX_ESCAPE_BYTES - 1)
}

fn count_escaped(bytes: &[u8]) -> usize {
    let count = |bytes: &[u8]| {
        usize::from(
            bytes
                .iter()
                .map(|byte| u8::from(needs_json_escape(*byte) | needs_html_escape(*byte)))
                .sum::<u8>(),
        )
    };
    bytes.chunks(128).map(count).sum()
}

/// Appends a JSON string. Most strings need only Go's HTML escapes, such as the `&` in a generator
/// URL. Skipping the general path for them saves 10% when listing alerts.
pub fn push_text(text: &str, json: &mut Vec<u8>) {
    if position(text.as_bytes(), needs_json_escape).is_some() {
        return push_json(text, json);
    }
    json.push(b'"');
    // Writing to a `Vec` cannot fail.
    let _ = Go.write_string_fragment(json, text);
    json.push(b'"');
}

/// Finds the first matching byte, testing 16 bytes at a time.
#[inline]
fn position(bytes: &[u8], predicate: impl Fn(u8) -> bool) -> Option<usize> {
    let has_none =
        |chunk: &&[u8; 16]| !chunk.iter().fold(false, |has, byte| has | predicate(*byte));
    let skipped = bytes.as_chunks().0.iter().take_while(has_none).count() * 16;
    Some(skipped + bytes[skipped..].iter().position(|byte| predicate(*byte))?)
}

#[inline]
fn needs_json_escape(byte: u8) -> bool {
    (byte < b' ') | (byte == b'"') | (byte == b'\\')
}

/// 0xe2 is the first byte of U+2028 and U+2029. The test is branchless so that it vectorizes.
#[inline]
fn needs_html_escape(byte: u8) -> bool {
    (byte == b'<') | (byte == b'>') | (byte == b'&') | (byte == 0xe2)
}

struct Go;

impl Formatter for Go {
    fn write_string_fragment<W: io::Write + ?Sized>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        let mut rest = fragment.as_bytes();
        while let Some(offset) = position(rest, needs_html_escape) {
            writer.write_all(&rest[..offset])?;
            let (written, length): (&[u8], usize) = match rest[offset..] {
                [b'<', ..] => (br"\u003c", 1),
                [b'>', ..] => (br"\u003e", 1),
                [b'&', ..] => (br"\u0026", 1),
                [_, 0x80, 0xa8, ..] => (br"\u2028", 3),
                [_, 0x80, 0xa9, ..] => (br"\u2029", 3),
                _ => (&[0xe2], 1),
            };
            writer.write_all(written)?;
            rest = &rest[offset + length..];
        }
        writer.write_all(rest)
    }

    fn write_f64<W: io::Write + ?Sized>(&mut self, writer: &mut W, value: f64) -> io::Result<()> {
        let magnitude = value.abs();
        let text = if magnitude != 0.0 && !(1e-6..1e21).contains(&magnitude) {
            let text = format!("{value:e}");
            if text.contains("e-") { text } else { text.replace('e', "e+") }
        } else {
            format!("{value}")
        };
        writer.write_all(text.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_matches_go() {
        let json = |value: serde_json::Value| {
            let mut json = Vec::new();
            push_json(&value, &mut json);
            String::from_utf8(json).unwrap()
        };
        assert_eq!(
            json("<a&b>\u{2028}\u{7f}é".into()),
            "\"\\u003ca\\u0026b\\u003e\\u2028\u{7f}é\""
        );
        assert_eq!(json("\u{8}\u{c}\n\r\t\u{1}\"\\/".into()), r#""\b\f\n\r\t\u0001\"\\/""#);
        for (number, text) in [
            (1e30, "1e+30"),
            (1e21, "1e+21"),
            (1e20, "100000000000000000000"),
            (1.5, "1.5"),
            (3.0, "3"),
            (1e-7, "1e-7"),
            (2.5e-10, "2.5e-10"),
            (0.000_001, "0.000001"),
            (-0.5, "-0.5"),
        ] {
            assert_eq!(json(number.into()), text);
        }
    }
}
