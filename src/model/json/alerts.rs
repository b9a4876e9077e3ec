//! Decodes the body of `POST /api/v2/alerts`.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::{
    DeserializeOwned, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

use super::fast_path;
use super::generator_url::is_valid_url;
use super::object::{Fields, Name, read_object, set_unless_null, skip};
use super::posted::{MAX_ALERTS, MAX_FIELD_BYTES, PostedAlert};
use super::request::{Pairs, RequestError, Text, decode};
use crate::model::{LabelSet, TimeError, Timestamp, quote};

/// Decodes a push. As in Alertmanager, one malformed alert rejects the whole request.
pub fn decode_alerts(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    fast_path::decode(body).map_or_else(|| decode_general(body), Ok)
}

/// The general decoder, for any JSON that the fast path does not handle.
fn decode_general(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    decode_list::<Element>(body)
}

/// Decodes a list of alerts. `E` is an alert in the format of one API version.
pub(super) fn decode_list<E: DeserializeOwned + Into<Element>>(
    body: &[u8],
) -> Result<Vec<PostedAlert>, RequestError> {
    let Some(posted) = decode::<PostedAlerts<E>>("alerts", body)? else { return Ok(Vec::new()) };
    posted.error.map_or(Ok(posted.alerts), Err)
}

/// The alerts up to the first malformed one. The rest are skipped without allocating.
struct PostedAlerts<E> {
    alerts: Vec<PostedAlert>,
    error: Option<RequestError>,
    format: PhantomData<E>,
}

impl<E: Into<Element>> PostedAlerts<E> {
    fn push(&mut self, element: Option<E>) -> Result<(), RequestError> {
        let number = self.alerts.len();
        if number == MAX_ALERTS {
            let message = format!("more than {MAX_ALERTS} alerts in one request");
            return Err(RequestError { status: 413, code: 413, message });
        }
        let Element { mut alert, has_labels } =
            element.ok_or_else(|| RequestError::required(&number.to_string()))?.into();
        match self.alerts.last() {
            // Alerts of one rule have the same URL, so share the allocation.
            Some(last) if last.generator_url == alert.generator_url => {
                alert.generator_url = Arc::clone(&last.generator_url);
            }
            _ if !is_valid_url(&alert.generator_url) => {
                let url = quote(&*alert.generator_url);
                let message = format!("{number}.generatorURL in body must be of type uri: {url}");
                return Err(RequestError::invalid(601, message));
            }
            _ => {}
        }
        if !has_labels {
            return Err(RequestError::required(&format!("{number}.labels")));
        }
        self.alerts.push(alert);
        Ok(())
    }
}

impl<'de, E: Deserialize<'de> + Into<Element>> Deserialize<'de> for PostedAlerts<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct AlertsVisitor<E>(PhantomData<E>);
        impl<'de, E: Deserialize<'de> + Into<Element>> Visitor<'de> for AlertsVisitor<E> {
            type Value = PostedAlerts<E>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a sequence")
            }

            fn visit_seq<A: SeqAccess<'de>>(
                self,
                mut elements: A,
            ) -> Result<Self::Value, A::Error> {
                let mut posted =
                    PostedAlerts::<E> { alerts: Vec::new(), error: None, format: PhantomData };
                while posted.error.is_none()
                    && let Some(element) = elements.next_element()?
                {
                    posted.error = posted.push(element).err();
                }
                // Consume the rest, so that a later syntax error takes precedence.
                while elements.next_element::<IgnoredAny>()?.is_some() {}
                Ok(posted)
            }
        }
        deserializer.deserialize_seq(AlertsVisitor(PhantomData))
    }
}

pub(super) struct Element {
    alert: PostedAlert,
    /// Whether the `labels` field is present, even if empty.
    has_labels: bool,
}

/// `startsAt` or `endsAt`. The zero time means that it was not given.
pub(super) struct AlertTime(Timestamp);

impl AlertTime {
    pub(super) fn parse(text: &str) -> Result<Self, TimeError> {
        // An unset shell variable must not end the alert in 1970.
        if text.is_empty() {
            return Ok(Self(Timestamp::ZERO));
        }
        Timestamp::parse(text).map(Self)
    }
}

impl<'de> Deserialize<'de> for AlertTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&Text::deserialize(deserializer)?.0).map_err(D::Error::custom)
    }
}

/// The JSON fields of an alert.
#[derive(Default)]
pub(super) struct AlertFields<'a> {
    pub(super) labels: Option<Pairs<'a>>,
    pub(super) annotations: Option<Pairs<'a>>,
    pub(super) starts_at: Option<AlertTime>,
    pub(super) ends_at: Option<AlertTime>,
    pub(super) generator_url: Option<Text<'a>>,
}

impl<'de> Fields<'de> for AlertFields<'de> {
    fn read<A: MapAccess<'de>>(&mut self, name: Name<'_>, map: &mut A) -> Result<(), A::Error> {
        match name {
            _ if name.is("labels") => Pairs::merge(&mut self.labels, map),
            _ if name.is("annotations") => Pairs::merge(&mut self.annotations, map),
            _ if name.is("startsAt") => set_unless_null(&mut self.starts_at, map),
            _ if name.is("endsAt") => set_unless_null(&mut self.ends_at, map),
            _ if name.is("generatorURL") => map.next_value().map(|url| self.generator_url = url),
            _ => skip(map),
        }
    }
}

impl<'de> Deserialize<'de> for Element {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_object(deserializer).map(Self::new)
    }
}

impl Element {
    pub(super) fn new(fields: AlertFields<'_>) -> Self {
        let has_labels = fields.labels.is_some();
        let mut pairs = fields.labels.unwrap_or_default().0;
        let mut labels = LabelSet::from_pairs(&mut pairs);
        // Only now, because an empty value also overrides an earlier one of the same name.
        if pairs.iter().any(|(_, value)| value.is_empty()) {
            labels = labels.iter().filter(|(_, value)| !value.is_empty()).collect();
        }
        let mut annotations = fields.annotations.unwrap_or_default().0;
        truncate_annotations(&mut annotations);
        let alert = PostedAlert {
            labels,
            annotations: LabelSet::from_pairs(&mut annotations),
            starts_at: fields.starts_at.map(|time| time.0).filter(|time| !time.is_zero()),
            ends_at: fields.ends_at.map(|time| time.0).filter(|time| !time.is_zero()),
            generator_url: Arc::from(&*fields.generator_url.unwrap_or_default().0),
        };
        Self { alert, has_labels }
    }
}

/// Truncates oversized annotations and marks the cut, because rejecting the alert would lose a
/// page. The shortest annotations are kept whole.
fn truncate_annotations(annotations: &mut Vec<(Cow<'_, str>, Cow<'_, str>)>) {
    // The packed form adds up to 8 bytes for the two lengths.
    let size = |(name, value): &(Cow<'_, str>, Cow<'_, str>)| name.len() + value.len() + 8;
    if annotations.iter().map(size).sum::<usize>() <= MAX_FIELD_BYTES {
        return;
    }
    annotations.sort_by_key(size);
    let mut budget = MAX_FIELD_BYTES;
    let mut kept = 0;
    for annotation in &mut *annotations {
        if let Some(left) = budget.checked_sub(size(annotation)) {
            budget = left;
            kept += 1;
            continue;
        }
        let (name, value) = annotation;
        let mark = format!("… (cut by tocsin: {} bytes)", value.len());
        if let Some(left) = budget.checked_sub(name.len() + mark.len() + 8) {
            *value = (value[..value.floor_char_boundary(left)].to_owned() + &mark).into();
            kept += 1;
        }
        break;
    }
    annotations.truncate(kept);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::decode_general;
    use super::fast_path::decode;

    const BODY: &str = concat!(
        r#"[{"annotations":{"a":"","b":"\"é\n"},"endsAt":"2026-01-02T03:04:05.678Z","startsAt":"0001-01-01T00:00:00Z","#,
        r#""generatorURL":"h:/\u0026","labels":{"a":"1","b":"2","c":"3"}},{"labels":{"a":"11","b":"2"},"#,
        r#""endsAt":"2026-01-02T03:04:05.678Z","annotations":{"a":"","b":"\"é\n"},"generatorURL":"h:/\u0026"},"#,
        r#"{"labels":{"a":"1","b":"2","c":"3"}},{"labels":{},"annotations":{"a":""}}]"#
    );

    #[test]
    #[ignore = "slow"]
    fn fast_path_agrees_with_the_general_decoder() {
        assert_eq!(decode(BODY.as_bytes()), Some(decode_general(BODY.as_bytes()).unwrap()));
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
        for (offset, letter) in BODY.char_indices() {
            for (piece, removed) in
                pieces.iter().flat_map(|piece| [(piece, 0), (piece, letter.len_utf8())])
            {
                let body = [&BODY[..offset], piece, &BODY[offset + removed..]].concat();
                if let Some(alerts) = decode(body.as_bytes()) {
                    assert_eq!(Ok(alerts), decode_general(body.as_bytes()), "{body}");
                    read += 1;
                }
            }
        }
        assert!(read > BODY.len(), "{read}");
    }

    #[test]
    fn equal_urls_share_memory_even_if_rules_alternate() {
        // The last two are equal up to an escaped quote.
        let urls = [r"http://h/a\u0026", "http://h/b", r#"http://h/\"c"#, r#"http://h/\"d"#];
        let alerts =
            urls.map(|url| format!(r#"{{"labels":{{}},"generatorURL":"{url}"}}"#)).join(",");
        let body = format!("[{alerts},{alerts}]");
        let alerts = decode(body.as_bytes()).unwrap();
        assert_eq!(alerts, decode_general(body.as_bytes()).unwrap());
        assert!(Arc::ptr_eq(&alerts[0].generator_url, &alerts[4].generator_url));
        assert!(Arc::ptr_eq(&alerts[1].generator_url, &alerts[5].generator_url));
    }
}
