//! URLs in HTML and CSS: the position within one, and the encoding of values for it.

use std::borrow::Cow;

/// What replaces a URL with an unsafe scheme. It is a fragment, so following it does nothing.
pub(super) const REJECTED_URL: &[u8] = b"#ZgotmplZ";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum UrlPart {
    /// A value here chooses the scheme.
    #[default]
    Start,
    /// The authority or the path.
    Path,
    /// The query or the fragment.
    Query,
    /// It depends on which branch of a block was taken.
    Ambiguous,
}

impl UrlPart {
    pub(super) fn after(self, text: &[u8]) -> Self {
        if text.iter().any(|byte| matches!(byte, b'?' | b'#')) {
            Self::Query
        } else if self == Self::Start && !text.trim_ascii().is_empty() {
            Self::Path
        } else {
            self
        }
    }

    pub(super) fn merge(self, other: Self) -> Self {
        if self == other { self } else { Self::Ambiguous }
    }
}

/// Whether the URL is relative, or its scheme is `http`, `https` or `mailto`.
pub(super) fn has_safe_scheme(url: &[u8]) -> bool {
    match url.iter().position(|byte| matches!(byte, b':' | b'/')) {
        Some(colon) if url[colon] == b':' => {
            // Go compares with Unicode case folding, under which a long s is an s.
            let safe = ["http", "https", "mailto", "httpſ"];
            safe.iter().any(|scheme| url[..colon].eq_ignore_ascii_case(scheme.as_bytes()))
        }
        _ => true,
    }
}

/// Encodes what cannot appear in a URL, and keeps its delimiters and escapes. Quotes and
/// parentheses are encoded because they would end an attribute or a CSS `url()`.
pub(super) fn normalize(url: &[u8]) -> Cow<'_, [u8]> {
    percent_encode(url, |byte, after| match byte {
        b'!' | b'#' | b'$' | b'&' | b'*' | b'+' | b',' | b'/' => true,
        b':' | b';' | b'=' | b'?' | b'@' | b'[' | b']' => true,
        b'%' => after.get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit)),
        _ => false,
    })
}

/// Encodes everything but the unreserved characters of RFC 3986.
pub(super) fn encode_component(text: &[u8]) -> Cow<'_, [u8]> {
    percent_encode(text, |_, _| false)
}

/// `keep` gets each reserved byte, and the text after it.
fn percent_encode(text: &[u8], keep: impl Fn(u8, &[u8]) -> bool) -> Cow<'_, [u8]> {
    let (mut out, mut copied) = (Vec::new(), 0);
    for (offset, &byte) in text.iter().enumerate() {
        let is_unreserved =
            byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~');
        if !is_unreserved && !keep(byte, &text[offset + 1..]) {
            out.extend_from_slice(&text[copied..offset]);
            out.push(b'%');
            out.extend([byte >> 4, byte & 15].map(|half| b"0123456789abcdef"[usize::from(half)]));
            copied = offset + 1;
        }
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    out.extend_from_slice(&text[copied..]);
    Cow::Owned(out)
}

/// Checks each image candidate of a `srcset`: a URL, then optional descriptors such as `2x`.
pub(super) fn filter_srcset(srcset: &[u8]) -> Vec<u8> {
    let candidates = srcset.split(|byte| *byte == b',').map(|candidate| {
        let (indent, rest) =
            candidate.split_at(candidate.len() - candidate.trim_ascii_start().len());
        let (url, descriptors) =
            rest.split_at(rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len()));
        let is_plain = |byte: &u8| byte.is_ascii_whitespace() || byte.is_ascii_alphanumeric();
        if has_safe_scheme(url) && descriptors.iter().all(is_plain) {
            [indent, &normalize(url), descriptors].concat()
        } else {
            REJECTED_URL.to_vec()
        }
    });
    candidates.collect::<Vec<_>>().join(&b',')
}

/// Encodes one trusted URL for a `srcset`, where a comma would start another candidate.
pub(super) fn encode_srcset_url(url: &[u8]) -> Vec<u8> {
    normalize(url).split(|byte| *byte == b',').collect::<Vec<_>>().join(b"%2c".as_slice())
}
