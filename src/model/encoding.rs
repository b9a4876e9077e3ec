//! Decodes text as editors and shells save it, and names the characters that they hide.

use std::borrow::Cow;
use std::iter::{once, repeat_n};

/// Why bytes are not text in a supported encoding. Never quotes the input, which may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    #[error(
        "line {line} is not valid UTF-8: the encoding is probably Windows-1252 or another legacy \
         one; save the file as UTF-8"
    )]
    Legacy { line: usize },
    #[error("the file starts as UTF-16 but is not valid UTF-16; save it as UTF-8")]
    InvalidUtf16,
    #[error("the encoding is UTF-32; save the file as UTF-8")]
    Utf32,
    #[error("the file is compressed with gzip; decompress it")]
    Gzip,
}

/// Decodes UTF-8 or UTF-16 and drops a byte-order mark. If there is an error, the text has U+FFFD
/// in place of the invalid bytes.
#[must_use]
pub fn decode_text(bytes: &[u8]) -> (Cow<'_, str>, Option<EncodingError>) {
    let unsupported = |error| (String::from_utf8_lossy(bytes), Some(error));
    // Without a byte-order mark, the zero bytes of the first ASCII characters show the encoding.
    match bytes {
        [0xff, 0xfe, 0, 0, ..]
        | [0, 0, 0xfe, 0xff, ..]
        | [1..=255, 0, 0, 0, ..]
        | [0, 0, 0, 1..=255, ..] => unsupported(EncodingError::Utf32),
        [0x1f, 0x8b, ..] => unsupported(EncodingError::Gzip),
        [0xff, 0xfe, rest @ ..] | rest @ [1..=255, 0, 1..=255, 0, ..] => {
            utf16(rest, u16::from_le_bytes)
        }
        [0xfe, 0xff, rest @ ..] | rest @ [0, 1..=255, 0, 1..=255, ..] => {
            utf16(rest, u16::from_be_bytes)
        }
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => utf8(rest),
    }
}

fn utf8(bytes: &[u8]) -> (Cow<'_, str>, Option<EncodingError>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Cow::Borrowed(text), None),
        Err(error) => {
            let line = memchr::memchr_iter(b'\n', &bytes[..error.valid_up_to()]).count() + 1;
            // One replacement per byte, as in Go, so that a label gets Alertmanager's fingerprint.
            let parts = bytes.utf8_chunks().flat_map(|chunk| {
                once(chunk.valid()).chain(repeat_n("\u{fffd}", chunk.invalid().len()))
            });
            (Cow::Owned(parts.collect()), Some(EncodingError::Legacy { line }))
        }
    }
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> (Cow<'_, str>, Option<EncodingError>) {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut is_valid = rest.is_empty();
    let text = char::decode_utf16(pairs.iter().copied().map(unit)).map(|character| {
        is_valid &= character.is_ok();
        character.unwrap_or(char::REPLACEMENT_CHARACTER)
    });
    (Cow::Owned(text.collect()), (!is_valid).then_some(EncodingError::InvalidUtf16))
}

/// Names a character that is invisible or looks like a space, as in `a no-break space (U+00A0)`.
/// Returns `None` for any other character.
#[must_use]
pub fn name_invisible(character: char) -> Option<String> {
    let name = match character {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
        '\u{ad}' => "a soft hyphen",
        '\u{200b}' => "a zero-width space",
        '\u{2060}' => "a word joiner",
        '\u{feff}' => "a byte-order mark",
        '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            "a text direction mark"
        }
        _ if character.is_whitespace() && !character.is_ascii() => "a non-ASCII space",
        _ => return None,
    };
    Some(format!("{name} (U+{:04X})", u32::from(character)))
}

/// Turns unusual spaces into ASCII spaces and removes other invisible characters.
#[must_use]
pub fn without_invisible(text: &str) -> String {
    let replace = |character: char| match name_invisible(character) {
        None => Some(character),
        Some(_) => character.is_whitespace().then_some(' '),
    };
    text.chars().filter_map(replace).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_utf16_decode_to_the_same_text() {
        let text = "a: Störung 障害 🔥\r\n";
        for mark in ["", "\u{feff}"] {
            let marked = format!("{mark}{text}");
            let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
            let encoded: [Vec<u8>; 3] =
                [marked.as_bytes().to_vec(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
            for bytes in encoded {
                assert_eq!(decode_text(&bytes), (text.into(), None), "{bytes:x?}");
            }
        }
        assert_eq!(decode_text(b""), ("".into(), None));
    }

    #[test]
    fn other_encodings_are_named() {
        for (bytes, error) in [
            (&b"a\nSt\xf6rung"[..], EncodingError::Legacy { line: 2 }),
            (b"\xff\xfea\0b", EncodingError::InvalidUtf16),
            (b"\xff\xfe\x00\xd8a\0", EncodingError::InvalidUtf16),
            (b"\xff\xfe\0\0a\0\0\0", EncodingError::Utf32),
            (b"\0\0\0a", EncodingError::Utf32),
            (b"\x1f\x8b\x08", EncodingError::Gzip),
        ] {
            assert_eq!(decode_text(bytes).1, Some(error), "{bytes:x?}");
        }
        assert_eq!(decode_text(b"St\xf6rung").0, "St\u{fffd}rung");
    }
}
