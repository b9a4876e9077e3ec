//! A fast path for pushes as Go programs encode them: no whitespace, sorted labels, and no unknown
//! or invalid fields. It takes half the time of the general decoder. Any other body falls back to
//! that decoder, which produces all error messages.
//!
//! Consecutive alerts usually come from one rule, so values that are byte-identical to the previous
//! alert's are reused without parsing.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use memchr::memchr2;

use super::alerts::{MOST_ALERTS, PostedAlert, TEXTS_MAX, is_uri};
use crate::model::labels::SortedLabels;
use crate::model::{LabelSet, Timestamp};

/// Alerts up to this size never need truncated annotations.
const LONGEST: usize = TEXTS_MAX / 2;
/// Limits the wasted work when a body falls back and is parsed twice.
const LARGEST: usize = 4 << 20;

/// Decodes a body, or returns `None` if it needs the general decoder.
pub(super) fn decode(body: &[u8]) -> Option<Vec<PostedAlert>> {
    let body = body.strip_suffix(b"\n").unwrap_or(body);
    if body.len() > LARGEST || body.iter().copied().fold(u8::MAX, u8::min) < b' ' {
        return None;
    }
    let mut reader = Reader { rest: std::str::from_utf8(body).ok()?.strip_prefix('[')? };
    let (mut alerts, mut before) = (Vec::new(), Before::default());
    while alerts.len() < MOST_ALERTS {
        alerts.push(reader.alert(&mut before)?);
        if !reader.takes(",") {
            return (reader.rest == "]").then_some(alerts);
        }
    }
    None
}

/// The parsed values of the previous alert.
#[derive(Default)]
struct Before<'a> {
    labels: Set<'a>,
    annotations: Set<'a>,
    starts_at: Option<Written<'a, Timestamp>>,
    ends_at: Option<Written<'a, Timestamp>>,
    url: Option<Written<'a, Arc<str>>>,
}

/// The previous alert's labels or annotations: each name with its byte range in the packed set.
struct Set<'a> {
    sorted: SortedLabels<'a>,
    labels: Vec<Written<'a, (&'a str, Range<usize>)>>,
}

impl Default for Set<'_> {
    fn default() -> Self {
        Self { sorted: SortedLabels::new(), labels: Vec::with_capacity(16) }
    }
}

/// A parsed value with its source text. The text ends with a quote, so a prefix match is an exact
/// match.
struct Written<'a, T> {
    text: &'a str,
    value: T,
}

struct Reader<'a> {
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn alert(&mut self, before: &mut Before<'a>) -> Option<PostedAlert> {
        let length = self.rest.len();
        let (mut labels, mut annotations, mut starts_at, mut ends_at, mut url) =
            (None, None, None, None, None);
        self.object(|reader| {
            let is_first = match reader.name()? {
                "labels" => labels
                    .replace(reader.set(&mut before.labels, |value| !value.is_empty())?)
                    .is_none(),
                "annotations" => {
                    annotations.replace(reader.set(&mut before.annotations, |_| true)?).is_none()
                }
                "startsAt" => {
                    starts_at.replace(reader.like(&mut before.starts_at, Self::time)?).is_none()
                }
                "endsAt" => {
                    ends_at.replace(reader.like(&mut before.ends_at, Self::time)?).is_none()
                }
                "generatorURL" => url.replace(reader.like(&mut before.url, Self::url)?).is_none(),
                _ => false,
            };
            is_first.then_some(())
        })?;
        (length - self.rest.len() <= LONGEST).then_some(PostedAlert {
            labels: labels?,
            annotations: annotations.unwrap_or_default(),
            starts_at: starts_at.filter(|time| !time.is_zero()),
            ends_at: ends_at.filter(|time| !time.is_zero()),
            generator_url: url.unwrap_or_default(),
        })
    }

    /// Parses a label set. Copying unchanged labels from the previous set saves a ninth of the
    /// instructions for a resent alert.
    fn set(&mut self, set: &mut Set<'a>, is_plain: impl Fn(&str) -> bool) -> Option<LabelSet> {
        let (sorted, labels, mut count) = (&mut set.sorted, &mut set.labels, 0);
        self.object(|reader| {
            if let Some(Written { text, value: (name, place) }) = labels.get_mut(count)
                && reader.takes(text)
            {
                *place = sorted.push_again(name, place.clone())?;
            } else {
                let label = reader.written(|reader| {
                    let (name, value) =
                        (reader.name()?, reader.text().filter(|value| is_plain(value))?);
                    Some((name, sorted.push(name, &value)?))
                })?;
                match labels.get_mut(count) {
                    Some(known) => *known = label,
                    None => labels.push(label),
                }
            }
            count += 1;
            Some(())
        })?;
        labels.truncate(count);
        Some(sorted.finish())
    }

    /// Reuses the `previous` value if the input is identical, and otherwise calls `read`.
    fn like<T: Clone>(
        &mut self,
        before: &mut Option<Written<'a, T>>,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        match before {
            Some(Written { text, value }) if self.takes(text) => Some(value.clone()),
            _ => Some(before.insert(self.written(read)?).value.clone()),
        }
    }

    fn written<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Written<'a, T>> {
        let text = self.rest;
        let value = read(self)?;
        Some(Written { text: text.get(..text.len() - self.rest.len())?, value })
    }

    fn time(&mut self) -> Option<Timestamp> {
        Timestamp::parse(self.unescaped()?).ok()
    }

    fn url(&mut self) -> Option<Arc<str>> {
        self.text().filter(|url| is_uri(url)).map(Arc::from)
    }

    /// Parses an object. `field` consumes each name and value.
    fn object(&mut self, mut member: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.rest = self.rest.strip_prefix('{')?;
        let mut has_more = !self.rest.starts_with('}');
        while has_more {
            member(self)?;
            has_more = self.takes(",");
        }
        self.takes("}").then_some(())
    }

    #[inline]
    fn name(&mut self) -> Option<&'a str> {
        self.unescaped().filter(|_| self.takes(":"))
    }

    #[inline]
    fn text(&mut self) -> Option<Cow<'a, str>> {
        self.unescaped().map(Cow::Borrowed).or_else(|| self.escaped().map(Cow::Owned))
    }

    /// Consumes a string without escapes. Leaves the input untouched if it has any.
    #[inline]
    fn unescaped(&mut self) -> Option<&'a str> {
        let inside = self.rest.strip_prefix('"')?;
        let (text, rest) = inside.split_at_checked(end_of_text(inside.as_bytes())?)?;
        self.rest = rest.strip_prefix('"')?;
        Some(text)
    }

    fn escaped(&mut self) -> Option<String> {
        let mut texts = serde_json::Deserializer::from_str(self.rest).into_iter();
        let text = texts.next()?.ok()?;
        self.rest = self.rest.get(texts.byte_offset()..)?;
        Some(text)
    }

    #[inline]
    fn takes(&mut self, text: &str) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }
}

/// Finds the first quote or backslash. Most strings are so short that testing their first 16 bytes
/// as one integer beats calling `memchr`. Together with reusing timestamps, this saves about 7% of
/// the instructions per alert.
#[inline]
fn end_of_text(bytes: &[u8]) -> Option<usize> {
    const ONES: u128 = u128::MAX / 0xff;
    let first = bytes.first_chunk().map_or(0, |first| u128::from_le_bytes(*first));
    // The lowest set bit is in the first matching byte.
    let equal = |byte: u8| {
        let zeros = first ^ (ONES * u128::from(byte));
        zeros.wrapping_sub(ONES) & !zeros & (ONES << 7)
    };
    match equal(b'"') | equal(b'\\') {
        0 => memchr2(b'"', b'\\', bytes),
        found => Some(found.trailing_zeros() as usize / 8),
    }
}

#[cfg(test)]
mod tests {
    use super::super::alerts::decode_any;
    use super::decode;

    const BODY: &str = concat!(
        r#"[{"annotations":{"a":"","b":"\"é\n"},"endsAt":"2026-01-02T03:04:05.678Z","startsAt":"0001-01-01T00:00:00Z","#,
        r#""generatorURL":"h:/\u0026","labels":{"a":"1","b":"2","c":"3"}},{"labels":{"a":"11","b":"2"},"#,
        r#""endsAt":"2026-01-02T03:04:05.678Z","annotations":{"a":"","b":"\"é\n"},"generatorURL":"h:/\u0026"},"#,
        r#"{"labels":{"a":"1","b":"2","c":"3"}},{"labels":{},"annotations":{"a":""}}]"#
    );

    #[test]
    fn whatever_is_read_here_means_the_same_as_with_care() {
        assert_eq!(decode(BODY.as_bytes()), Some(decode_any(BODY.as_bytes()).unwrap()));
        let long = "x".repeat(70_000);
        let pieces = [
            "",
            " ",
            "\n",
            "\"",
            "\\",
            ",",
            ":",
            "{",
            "}",
            "]",
            "a",
            "c",
            "0",
            r"\ud800",
            r#","labels":{}"#,
            &long,
        ];
        let mut read = 0;
        for (place, letter) in BODY.char_indices() {
            for (piece, removed) in
                pieces.iter().flat_map(|piece| [(piece, 0), (piece, letter.len_utf8())])
            {
                let body = [&BODY[..place], piece, &BODY[place + removed..]].concat();
                if let Some(alerts) = decode(body.as_bytes()) {
                    assert_eq!(Ok(alerts), decode_any(body.as_bytes()), "{body}");
                    read += 1;
                }
            }
        }
        assert!(read > BODY.len(), "{read}");
    }
}
