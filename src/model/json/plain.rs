//! Alerts as programs in Go write them: no blanks, labels in the order of their names, nothing unknown, nothing wrong. To read
//! just these takes half the time. Whatever else there is in a body leaves all of it to `alerts`, which alone says
//! what is refused and why.

use std::borrow::Cow;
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
    let mut reader = Reader { rest: std::str::from_utf8(body).ok()?.strip_prefix('[')?, ..Reader::default() };
    let mut alerts = Vec::new();
    while alerts.len() < MOST_ALERTS {
        alerts.push(reader.alert()?);
        if !reader.takes(",") {
            return (reader.rest == "]").then_some(alerts);
        }
    }
    None
}

#[derive(Default)]
struct Reader<'a> {
    rest: &'a str,
    labels: SortedLabels<'a>,
    /// The last URL as it is written, and what that means: the alerts of one rule share it.
    url: Option<(&'a str, Arc<str>)>,
    /// The same of the last start and the last end: one evaluation gives them to all.
    times: [Option<(&'a str, Timestamp)>; 2],
}

impl<'a> Reader<'a> {
    fn alert(&mut self) -> Option<PostedAlert> {
        let before = self.rest.len();
        let (mut labels, mut annotations, mut starts_at, mut ends_at, mut url) =
            (None, None, None, None, None);
        self.object(|reader, name| {
            let is_first = match name {
                "labels" => labels.replace(reader.label_set()?).is_none(),
                "annotations" => annotations.replace(reader.label_set()?).is_none(),
                "startsAt" => starts_at.replace(reader.time(0)?).is_none(),
                "endsAt" => ends_at.replace(reader.time(1)?).is_none(),
                "generatorURL" => url.replace(reader.url()?).is_none(),
                _ => false,
            };
            is_first.then_some(())
        })?;
        let (labels, has_empty) = labels?;
        (!has_empty && before - self.rest.len() <= LONGEST).then(|| PostedAlert {
            labels,
            annotations: annotations.unwrap_or_default().0,
            starts_at: starts_at.filter(|time| !time.is_zero()),
            ends_at: ends_at.filter(|time| !time.is_zero()),
            generator_url: url.unwrap_or_default(),
        })
    }

    /// The set, and whether one of its values is empty.
    fn label_set(&mut self) -> Option<(LabelSet, bool)> {
        let mut has_empty = false;
        self.object(|reader, name| {
            let value = reader.text()?;
            has_empty |= value.is_empty();
            reader.labels.push(name, &value)
        })?;
        Some((self.labels.finish(), has_empty))
    }

    fn time(&mut self, which: usize) -> Option<Timestamp> {
        let text = self.unescaped()?;
        let last = &mut self.times[which];
        if last.is_none_or(|(written, _)| written != text) {
            *last = Some((text, Timestamp::parse(text).ok()?));
        }
        last.map(|(_, time)| time)
    }

    fn url(&mut self) -> Option<Arc<str>> {
        let before = self.rest;
        if let Some((written, url)) = &self.url
            && let Some(rest) = before.strip_prefix(written)
        {
            self.rest = rest;
            return Some(Arc::clone(url));
        }
        let url: Arc<str> = self.text().filter(|url| is_uri(url))?.into();
        self.url = Some((before.get(..before.len() - self.rest.len())?, Arc::clone(&url)));
        Some(url)
    }

    /// `member` gets each name, and reads the value.
    fn object(&mut self, mut member: impl FnMut(&mut Self, &'a str) -> Option<()>) -> Option<()> {
        self.rest = self.rest.strip_prefix('{')?;
        let mut has_more = !self.rest.starts_with('}');
        while has_more {
            let name = self.unescaped()?;
            self.rest = self.rest.strip_prefix(':')?;
            member(self, name)?;
            has_more = self.takes(",");
        }
        self.takes("}").then_some(())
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
    fn takes(&mut self, sign: &str) -> bool {
        self.rest.strip_prefix(sign).map(|rest| self.rest = rest).is_some()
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
        r#""generatorURL":"h:/\u0026","labels":{"a":"1","b":"2"}},{"labels":{},"generatorURL":"h:/\u0026"}]"#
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
            for (piece, removed) in pieces.iter().flat_map(|piece| [(piece, 0), (piece, letter.len_utf8())]) {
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
