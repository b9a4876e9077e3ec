//! Encodes text with HTML character references.

use crate::template::text::runes;

/// What replaces a value that cannot be made safe. It is easy to search for.
pub(super) const REJECTED: &[u8] = b"ZgotmplZ";

/// `+` is encoded so that no text can be read as UTF-7.
const fn reference(byte: u8) -> Option<&'static str> {
    Some(match byte {
        0 => "\u{fffd}",
        b'"' => "&#34;",
        b'&' => "&amp;",
        b'\'' => "&#39;",
        b'+' => "&#43;",
        b'<' => "&lt;",
        b'>' => "&gt;",
        _ => return None,
    })
}

/// The bytes that have a [`reference()`]. A table makes the common case, no such byte, fast.
const IS_SPECIAL: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < table.len() {
        table[byte] = reference(byte as u8).is_some();
        byte += 1;
    }
    table
};

/// Appends text for element content or a quoted attribute. If `is_html`, the text's own character
/// references are kept.
#[inline]
pub(super) fn push_text(mut text: &[u8], is_html: bool, out: &mut Vec<u8>) {
    while let Some(offset) = text.iter().position(|byte| IS_SPECIAL[usize::from(*byte)]) {
        out.extend_from_slice(&text[..offset]);
        let encoded = reference(text[offset]).filter(|_| !(is_html && text[offset] == b'&'));
        out.extend_from_slice(encoded.map_or_else(|| &text[offset..=offset], str::as_bytes));
        text = &text[offset + 1..];
    }
    out.extend_from_slice(text);
}

/// Appends text for an unquoted attribute, which white space would end.
pub(super) fn push_unquoted(text: &[u8], is_html: bool, out: &mut Vec<u8>) {
    for (offset, c, len) in runes(text) {
        let code = u32::from(c);
        match c {
            '\0' => out.extend_from_slice(b"&#xfffd;"),
            '\t'..='\r' | ' ' | '=' | '`' => out.extend(format!("&#{code};").bytes()),
            '\u{fdd0}'..='\u{fdef}' | '\u{fff0}'..='\u{ffff}' => {
                out.extend(format!("&#x{code:x};").bytes());
            }
            _ => push_text(&text[offset..offset + len], is_html, out),
        }
    }
}
