//! Decodes text as editors and shells save it, and names the characters that they hide.

use std::borrow::Cow;

/// The text is in another encoding, or is no text. Never quotes the input, which may be a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid UTF-8 text; save the file as UTF-8")]
pub struct EncodingError {
    line: usize,
}

/// Decodes UTF-8, or UTF-16 with a byte-order mark, and drops the mark. If there is an error, the
/// text has U+FFFD in place of the invalid bytes.
#[must_use]
pub fn decode_text(bytes: &[u8]) -> (Cow<'_, str>, Option<EncodingError>) {
    let (text, _encoding, has_errors) = encoding_rs::UTF_8.decode(bytes);

    // UTF-16 without a mark, and UTF-32, can decode without errors, but leave NUL characters.
    let is_invalid = |it| it == '\0' || (has_errors && it == char::REPLACEMENT_CHARACTER);
    let error =
        text.find(is_invalid).map(|end| EncodingError { line: text[..end].split('\n').count() });
    (text, error)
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
    fn a_byte_order_mark_selects_the_encoding() {
        let text = "a: Störung 障害 🔥\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect();
        let encoded: [Vec<u8>; 4] =
            [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
        for bytes in encoded {
            assert_eq!(decode_text(&bytes), (text.into(), None), "{bytes:x?}");
        }
        assert_eq!(decode_text(b""), ("".into(), None));
    }

    #[test]
    fn other_encodings_are_errors() {
        for (encoding, bytes, line) in [
            ("Windows-1252", &b"a\nSt\xf6rung"[..], 2),
            ("UTF-16 without a mark", b"a\0b\0", 1),
            ("truncated UTF-16", b"\xff\xfea\0b", 1),
            ("UTF-32", b"\xff\xfe\0\0a\0\0\0", 1),
            ("gzip", b"\x1f\x8b\x08", 1),
        ] {
            assert_eq!(decode_text(bytes).1, Some(EncodingError { line }), "{encoding}");
        }
        assert_eq!(decode_text(b"St\xf6rung").0, "St\u{fffd}rung");
    }
}
