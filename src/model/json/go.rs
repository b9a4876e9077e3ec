//! JSON as Go's `encoding/json` writes it: what services and clients have always got from Alertmanager.

use std::io;

use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

use crate::model::LabelSet;

/// Writes a value with Go's escapes and numbers. Members stand in the order of the fields, those of a map in the
/// order of their names.
pub fn write_json<T: Serialize + ?Sized>(
    value: &T,
    writer: impl io::Write,
) -> Result<(), serde_json::Error> {
    value.serialize(&mut Serializer::with_formatter(writer, Go))
}

/// Appends a value that has a form in JSON.
pub fn push_json<T: Serialize + ?Sized>(value: &T, json: &mut Vec<u8>) {
    let written = write_json(value, json);
    debug_assert!(written.is_ok(), "{written:?}");
}

/// Appends labels as an object. Few have anything to escape: to write them as they are, and then to look at all of it at
/// once, saves a third of what a list of alerts costs.
pub fn push_labels(labels: &LabelSet, json: &mut Vec<u8>) {
    let (begin, mut quotes) = (json.len(), 0);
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

/// How many bytes one may become.
pub const LONGEST_ESCAPE: usize = 6;

/// How long a text is in JSON at most.
#[must_use]
pub fn escaped_len(text: &str) -> usize {
    text.len() + count_escaped(text.as_bytes()) * (LONGEST_ESCAPE - 1)
}

fn count_escaped(bytes: &[u8]) -> usize {
    let count = |bytes: &[u8]| {
        usize::from(
            bytes
                .iter()
                .map(|byte| u8::from(is_escaped_by_all(*byte) | is_escaped_by_go(*byte)))
                .sum::<u8>(),
        )
    };
    bytes.chunks(128).map(count).sum()
}

/// Appends a text. Most need only Go's own escapes, such as the `&` of each generator URL: a tenth of a list of alerts.
pub fn push_text(text: &str, json: &mut Vec<u8>) {
    if position(text.as_bytes(), is_escaped_by_all).is_some() {
        return push_json(text, json);
    }
    json.push(b'"');
    // Memory takes everything.
    let _ = Go.write_string_fragment(json, text);
    json.push(b'"');
}

/// Where the first such byte is. Sixteen are passed over at a time.
#[inline]
fn position(bytes: &[u8], is_it: impl Fn(u8) -> bool) -> Option<usize> {
    let has_none = |chunk: &&[u8; 16]| !chunk.iter().fold(false, |has, byte| has | is_it(*byte));
    let passed = bytes.as_chunks().0.iter().take_while(has_none).count() * 16;
    Some(passed + bytes[passed..].iter().position(|byte| is_it(*byte))?)
}

#[inline]
fn is_escaped_by_all(byte: u8) -> bool {
    (byte < b' ') | (byte == b'"') | (byte == b'\\')
}

/// U+2028 and U+2029 begin with 0xe2. Without branches many bytes are looked at at once.
#[inline]
fn is_escaped_by_go(byte: u8) -> bool {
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
        while let Some(at) = position(rest, is_escaped_by_go) {
            writer.write_all(&rest[..at])?;
            let (written, length): (&[u8], usize) = match rest[at..] {
                [b'<', ..] => (br"\u003c", 1),
                [b'>', ..] => (br"\u003e", 1),
                [b'&', ..] => (br"\u0026", 1),
                [_, 0x80, 0xa8, ..] => (br"\u2028", 3),
                [_, 0x80, 0xa9, ..] => (br"\u2029", 3),
                _ => (&[0xe2], 1),
            };
            writer.write_all(written)?;
            rest = &rest[at + length..];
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
    fn writes_what_go_writes() {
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
