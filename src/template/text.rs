//! Template strings: bytes that are usually UTF-8. A template can cut a character in half, as in
//! `slice "é" 0 1`, so no code in this module may assume that a string is valid.

use std::{
    borrow::{Borrow, Cow},
    fmt,
    ops::Deref,
};

use bytes::Bytes;

/// An immutable string of bytes, cheap to clone and to slice.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Text(Bytes);

impl Text {
    #[must_use]
    pub const fn new() -> Self {
        Self(Bytes::new())
    }

    /// Wraps a static string without copying it.
    #[must_use]
    pub const fn from_static(text: &'static str) -> Self {
        Self(Bytes::from_static(text.as_bytes()))
    }

    /// The bytes in `start..end`, without copying. Empty if the range is invalid.
    #[must_use]
    pub fn slice(&self, start: usize, end: usize) -> Self {
        if start <= end && end <= self.0.len() {
            Self(self.0.slice(start..end))
        } else {
            Self::new()
        }
    }

    /// The string, with invalid UTF-8 replaced by U+FFFD.
    #[must_use]
    pub fn lossy(&self) -> Cow<'_, str> {
        match std::str::from_utf8(&self.0) {
            Ok(text) => Cow::Borrowed(text),
            Err(_not_utf8) => String::from_utf8_lossy(&self.0),
        }
    }

    /// Wraps a buffer such as a label set, so that [`Self::part`] can slice it without copying.
    #[must_use]
    pub fn from_owner(owner: impl AsRef<[u8]> + Send + 'static) -> Self {
        Self(Bytes::from_owner(owner))
    }

    /// Converts `part`, without copying if it is a slice of this string.
    #[must_use]
    pub fn part(&self, part: &str) -> Self {
        let (whole, within) = (self.0.as_ptr_range(), part.as_bytes().as_ptr_range());
        if whole.start <= within.start && within.end <= whole.end {
            Self(self.0.slice_ref(part.as_bytes()))
        } else {
            part.into()
        }
    }
}

impl Deref for Text {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl AsRef<[u8]> for Text {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Borrow<[u8]> for Text {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self(Bytes::copy_from_slice(text.as_bytes()))
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl From<Vec<u8>> for Text {
    fn from(text: Vec<u8>) -> Self {
        Self(text.into())
    }
}

impl From<&[u8]> for Text {
    fn from(text: &[u8]) -> Self {
        Self(Bytes::copy_from_slice(text))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.lossy(), f)
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lossy())
    }
}

/// The first character and its length. As in Go, an invalid byte is U+FFFD with length 1.
pub(super) fn decode_rune(bytes: &[u8]) -> Option<(char, usize)> {
    let first = *bytes.first()?;
    if first < 0x80 {
        return Some((char::from(first), 1));
    }
    let head = bytes.get(..bytes.len().min(4)).unwrap_or(bytes);
    let valid = head.utf8_chunks().next()?.valid();
    Some(valid.chars().next().map_or((char::REPLACEMENT_CHARACTER, 1), |c| (c, c.len_utf8())))
}

/// Iterates over `(offset, character, length)`, decoding as [`decode_rune`] does.
pub(super) fn runes(bytes: &[u8]) -> impl Iterator<Item = (usize, char, usize)> + '_ {
    let mut offset = 0;
    std::iter::from_fn(move || {
        let (c, len) = decode_rune(bytes.get(offset..)?)?;
        let start = offset;
        offset += len;
        Some((start, c, len))
    })
}

/// The number of characters, each invalid byte counting as one.
pub(super) fn rune_count(bytes: &[u8]) -> usize {
    if bytes.is_ascii() { bytes.len() } else { runes(bytes).count() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn part_copies_only_foreign_strings() {
        let whole = Text::from_owner(b"alertname");
        let inside = std::str::from_utf8(&whole).unwrap().get(5..).unwrap();
        assert_eq!(whole.part(inside), Text::from("name"));
        assert_eq!(whole.part(inside).as_ptr(), inside.as_ptr());
        assert_eq!(whole.part("elsewhere"), Text::from("elsewhere"));
        assert_eq!(whole.slice(0, 5).part(inside), Text::from("name"));
    }
}
