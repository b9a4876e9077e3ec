//! Alerts as programs in Go write them: no blanks, labels in the order of their names, nothing unknown, nothing wrong. To read
//! just these takes half the time. Whatever else there is in a body leaves all of it to `alerts`, which alone says
//! what is refused and why.
//!
//! The alerts of one rule come together and are much alike. What is written as in the alert before is not read again.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use memchr::memchr2;

use super::alerts::{MOST_ALERTS, PostedAlert, TEXTS_MAX, is_uri};
use crate::model::labels::SortedLabels;
use crate::model::{LabelSet, Timestamp};

/// The most bytes of an alert: nothing of such a one has to be cut.
const LONGEST: usize = TEXTS_MAX / 2;
/// The most bytes of a body: it may have to be read twice.
const LARGEST: usize = 4 << 20;

/// The alerts of a body, if it is plain.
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

/// The alert before.
#[derive(Default)]
struct Before<'a> {
    labels: Set<'a>,
    annotations: Set<'a>,
    starts_at: Option<Written<'a, Timestamp>>,
    ends_at: Option<Written<'a, Timestamp>>,
    url: Option<Written<'a, Arc<str>>>,
}

/// Its labels or annotations: of each the name, and its place in the set.
struct Set<'a> {
    sorted: SortedLabels<'a>,
    labels: Vec<Written<'a, (&'a str, Range<usize>)>>,
}

impl Default for Set<'_> {
    fn default() -> Self {
        Self { sorted: SortedLabels::new(), labels: Vec::with_capacity(16) }
    }
}

/// A piece of the body that ends with a quote, and what it means.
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

    /// To take over the labels that are as in the set before saves a ninth of the instructions for a repeat.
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

    /// What `read` gives, unless it is written as `before`.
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

    /// `member` reads each name with its value.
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

    /// A text without escapes; of another nothing is taken.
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

/// Where the first quote or backslash is. Most texts are so short that to call a search costs more than to look at their first
/// sixteen bytes as one number. With the times that are read only once, some 7 % of the instructions for an alert.
#[inline]
fn end_of_text(bytes: &[u8]) -> Option<usize> {
    const ONES: u128 = u128::MAX / 0xff;
    let first = bytes.first_chunk().map_or(0, |first| u128::from_le_bytes(*first));
    // The lowest bit that is set lies in the first byte that is equal.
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
