//! A fast path for pushes as Go programs encode them: no whitespace, sorted labels, and no unknown
//! or invalid fields. It takes half the time of the general decoder. Any other body falls back to
//! that decoder, which produces all error messages.
//!
//! Consecutive alerts usually come from one rule, so values that are byte-identical to the previous
//! alert's are reused without parsing. Generator URLs are reused from any earlier alert.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use memchr::{memchr, memchr2};
use xxhash_rust::xxh64::xxh64;

use super::generator_url::is_forwardable_url;
use super::posted::{MAX_ALERTS, MAX_FIELD_BYTES, PostedAlert};
use crate::model::labels::SortedLabels;
use crate::model::{HashedMap, LabelSet, Timestamp};

/// Alerts up to this size never need truncated annotations.
const MAX_ALERT_BYTES: usize = MAX_FIELD_BYTES / 2;
/// Limits the wasted work when a body falls back and is parsed twice.
const MAX_BODY_BYTES: usize = 4 << 20;
/// Limits the URLs that are remembered, and so the cost of a body with colliding hashes.
const MAX_URLS: usize = 64;

/// Decodes a body, or returns `None` if it needs the general decoder.
pub(super) fn decode(body: &[u8]) -> Option<Vec<PostedAlert>> {
    let body = body.strip_suffix(b"\n").unwrap_or(body);
    if body.len() > MAX_BODY_BYTES || body.iter().copied().fold(u8::MAX, u8::min) < b' ' {
        return None;
    }
    let mut reader = Reader { body: str::from_utf8(body).ok()?, rest: body.strip_prefix(b"[")? };
    let mut alerts = Vec::new();
    let mut previous = PreviousAlert::default();
    while alerts.len() < MAX_ALERTS {
        alerts.push(reader.alert(&mut previous)?);
        if !reader.punctuation(b',') {
            return (reader.rest == b"]").then_some(alerts);
        }
    }
    None
}

/// The parsed values of the previous alert.
#[derive(Default)]
struct PreviousAlert<'a> {
    labels: PreviousSet<'a>,
    annotations: PreviousSet<'a>,
    starts_at: Option<Cached<'a, Timestamp>>,
    ends_at: Option<Cached<'a, Timestamp>>,
    urls: Urls<'a>,
}

/// The generator URLs so far. Each rule has one, and sharing it saves a sixth of an alert's memory.
/// The key is the hash of the source text up to its second quote.
type Urls<'a> = HashedMap<Option<Cached<'a, Arc<str>>>>;

/// The previous alert's labels or annotations: each name with its byte range in the packed set.
struct PreviousSet<'a> {
    sorted: SortedLabels<'a>,
    labels: Vec<Cached<'a, (&'a str, Range<usize>)>>,
}

impl Default for PreviousSet<'_> {
    fn default() -> Self {
        Self { sorted: SortedLabels::new(), labels: Vec::with_capacity(16) }
    }
}

/// A parsed value with its source text. The text ends with a quote, so a prefix match is an exact
/// match.
struct Cached<'a, T> {
    text: &'a [u8],
    value: T,
}

struct Reader<'a> {
    body: &'a str,
    /// The unread end of `body`.
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn alert(&mut self, previous: &mut PreviousAlert<'a>) -> Option<PostedAlert> {
        let length = self.rest.len();
        let mut labels = None;
        let mut annotations = None;
        let mut starts_at = None;
        let mut ends_at = None;
        let mut url = None;

        self.object(|reader| {
            let is_first = match reader.name()? {
                "labels" => labels
                    .replace(reader.set(&mut previous.labels, |value| !value.is_empty())?)
                    .is_none(),
                "annotations" => {
                    annotations.replace(reader.set(&mut previous.annotations, |_| true)?).is_none()
                }
                "startsAt" => starts_at
                    .replace(reader.reuse_or_read(&mut previous.starts_at, Self::time)?)
                    .is_none(),
                "endsAt" => ends_at
                    .replace(reader.reuse_or_read(&mut previous.ends_at, Self::time)?)
                    .is_none(),
                "generatorURL" => url.replace(reader.url(&mut previous.urls)?).is_none(),
                _ => false,
            };
            is_first.then_some(())
        })?;

        (length - self.rest.len() <= MAX_ALERT_BYTES).then_some(PostedAlert {
            labels: labels?,
            has_labels_field: true,
            annotations: annotations.unwrap_or_default(),
            starts_at: starts_at.filter(|time| !time.is_zero()),
            ends_at: ends_at.filter(|time| !time.is_zero()),
            generator_url: url.unwrap_or_default(),
        })
    }

    /// Parses a label set. Copying unchanged labels from the previous set saves a ninth of the
    /// instructions for a resent alert.
    fn set(
        &mut self,
        set: &mut PreviousSet<'a>,
        is_plain: impl Fn(&str) -> bool,
    ) -> Option<LabelSet> {
        let sorted = &mut set.sorted;
        let labels = &mut set.labels;
        let mut count = 0;

        self.object(|reader| {
            if let Some(Cached { text, value: (name, range) }) = labels.get_mut(count)
                && reader.consume(text)
            {
                *range = sorted.push_unchanged(name, range.clone())?;
            } else {
                let label = reader.cached(|reader| {
                    let name = reader.name()?;
                    let value = reader.text().filter(|value| is_plain(value))?;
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
    fn reuse_or_read<T: Clone>(
        &mut self,
        previous: &mut Option<Cached<'a, T>>,
        read: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        match previous {
            Some(Cached { text, value }) if self.consume(text) => Some(value.clone()),
            _ => Some(previous.insert(self.cached(read)?).value.clone()),
        }
    }

    fn cached<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<Cached<'a, T>> {
        let text = self.rest;
        let value = read(self)?;
        Some(Cached { text: text.get(..text.len() - self.rest.len())?, value })
    }

    fn time(&mut self) -> Option<Timestamp> {
        Timestamp::parse(self.unescaped().filter(|text| !text.is_empty())?).ok()
    }

    fn url(&mut self, urls: &mut Urls<'a>) -> Option<Arc<str>> {
        let inside = self.rest.get(1..)?;
        let hash = xxh64(inside.get(..memchr(b'"', inside)?)?, 0);
        if urls.len() > MAX_URLS {
            urls.clear();
        }
        self.reuse_or_read(urls.entry(hash).or_default(), |reader| {
            reader.text().filter(|url| is_forwardable_url(url)).map(Arc::from)
        })
    }

    /// Parses an object. `field` consumes each name and value.
    fn object(&mut self, mut field: impl FnMut(&mut Self) -> Option<()>) -> Option<()> {
        self.punctuation(b'{').then_some(())?;
        let mut has_more = !matches!(self.rest, [b'}', ..]);
        while has_more {
            field(self)?;
            has_more = self.punctuation(b',');
        }
        self.punctuation(b'}').then_some(())
    }

    #[inline]
    fn name(&mut self) -> Option<&'a str> {
        self.unescaped().filter(|_| self.punctuation(b':'))
    }

    #[inline]
    fn text(&mut self) -> Option<Cow<'a, str>> {
        match self.unescaped() {
            Some(text) => Some(Cow::Borrowed(text)),
            None => self.escaped().map(Cow::Owned),
        }
    }

    /// Consumes a string without escapes. Leaves the input untouched if it has any.
    #[inline]
    fn unescaped(&mut self) -> Option<&'a str> {
        let [b'"', inside @ ..] = self.rest else { return None };
        let (start, length) = (self.body.len() - inside.len(), find_quote_or_backslash(inside)?);
        let (text, rest) = self.body.get(start..)?.split_at_checked(length)?;
        let [b'"', rest @ ..] = rest.as_bytes() else { return None };
        self.rest = rest;
        Some(text)
    }

    fn escaped(&mut self) -> Option<String> {
        let rest = self.body.get(self.body.len() - self.rest.len()..)?;
        let mut texts = serde_json::Deserializer::from_str(rest).into_iter();
        let text = texts.next()?.ok()?;
        self.rest = self.rest.get(texts.byte_offset()..)?;
        Some(text)
    }

    #[inline]
    fn consume(&mut self, text: &[u8]) -> bool {
        self.rest.strip_prefix(text).map(|rest| self.rest = rest).is_some()
    }

    /// Like [`Self::consume`] for one byte. Without full optimization, that would call `memcmp`.
    #[inline]
    fn punctuation(&mut self, byte: u8) -> bool {
        let [first, rest @ ..] = self.rest else { return false };
        if *first == byte {
            self.rest = rest;
        }
        *first == byte
    }
}

/// Finds the first quote or backslash. Most strings are so short that testing their first 16 bytes
/// as one integer beats calling `memchr`. Together with reusing timestamps, this saves about 7% of
/// the instructions per alert.
#[inline]
fn find_quote_or_backslash(bytes: &[u8]) -> Option<usize> {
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
