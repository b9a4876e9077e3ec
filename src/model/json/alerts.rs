//! Decodes a push to API v2 or v1.

use std::fmt;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};

use super::annotations::truncate_annotations;
use super::fast_path;
use super::generator_url::is_forwardable_url;
use super::object::{Fields, Name, read_object, set_unless_null, skip};
use super::posted::{MAX_ALERTS, PostedAlert};
use super::request::{Pairs, RequestError, Text, decode_with};
use crate::model::{LabelSet, Timestamp};

/// Decodes a push: an array of alerts, or several arrays and bare objects in a row, as `jq -c` prints
/// them. As in Alertmanager, one malformed alert rejects the whole body.
pub fn decode_alerts(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    fast_path::decode(body).map_or_else(|| decode_general(body), Ok)
}

/// The general decoder, for any JSON that the fast path does not handle.
fn decode_general(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    decode_with("alerts", body, read_alerts)
}

fn read_alerts(text: &str) -> Result<Vec<PostedAlert>, RequestError> {
    let malformed = |error| RequestError::malformed("alerts", &error);
    let mut deserializer = serde_json::Deserializer::from_str(text);
    let first = Option::<PostedAlerts>::deserialize(&mut deserializer).map_err(malformed)?;
    let mut alerts = first.unwrap_or_default().into_result()?;

    // A rest without `{`, such as a stray quote, holds no alert.
    let last_object = text.rfind('{');
    let mut values = deserializer.into_iter::<Option<LaterAlerts>>();
    while last_object.is_some_and(|offset| values.byte_offset() <= offset)
        && let Some(value) = values.next()
    {
        let LaterAlerts(later) = value.map_err(malformed)?.unwrap_or_default();
        alerts.extend(later.into_result()?);
        if alerts.len() > MAX_ALERTS {
            return Err(too_many_alerts());
        }
    }
    Ok(alerts)
}

fn too_many_alerts() -> RequestError {
    let message = format!("more than {MAX_ALERTS} alerts in one request");
    RequestError { status: 413, code: 413, message }
}

/// The alerts up to the first malformed one. The rest are skipped without allocating.
#[derive(Default)]
struct PostedAlerts {
    alerts: Vec<PostedAlert>,
    error: Option<RequestError>,
}

/// A JSON value that follows the body's first.
#[derive(Default)]
struct LaterAlerts(PostedAlerts);

impl PostedAlerts {
    fn into_result(self) -> Result<Vec<PostedAlert>, RequestError> {
        self.error.map_or(Ok(self.alerts), Err)
    }

    fn push(&mut self, element: Option<AlertFields<'_>>) -> Result<(), RequestError> {
        let number = self.alerts.len();
        if number == MAX_ALERTS {
            return Err(too_many_alerts());
        }

        let fields = element.ok_or_else(|| RequestError::required(&number.to_string()))?;
        self.alerts.push(fields.into_alert(self.alerts.last()));
        Ok(())
    }
}

impl<'de> Deserialize<'de> for PostedAlerts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AlertsVisitor { is_first: true })
    }
}

impl<'de> Deserialize<'de> for LaterAlerts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AlertsVisitor { is_first: false }).map(Self)
    }
}

struct AlertsVisitor {
    /// A first object without labels is another format. A later one is only an invalid alert.
    is_first: bool,
}

impl<'de> Visitor<'de> for AlertsVisitor {
    type Value = PostedAlerts;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON array of alerts")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<PostedAlerts, A::Error> {
        let mut posted = PostedAlerts::default();
        while posted.error.is_none()
            && let Some(element) = elements.next_element()?
        {
            posted.error = posted.push(element).err();
        }

        // Consume the rest, so that a later syntax error takes precedence.
        while elements.next_element::<IgnoredAny>()?.is_some() {}
        Ok(posted)
    }

    /// PowerShell encodes a piped list of one alert as that alert.
    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<PostedAlerts, A::Error> {
        let alert = AlertFields::deserialize(MapAccessDeserializer::new(map))?.into_alert(None);
        if self.is_first && !alert.has_labels_field {
            let message = "the object has no \"labels\", expected a JSON array of alerts";
            return Err(A::Error::custom(message));
        }
        Ok(PostedAlerts { alerts: vec![alert], error: None })
    }
}

/// `startsAt` or `endsAt`. The zero time means that it was not given.
struct AlertTime(Timestamp);

impl<'de> Deserialize<'de> for AlertTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Text(text) = Text::deserialize(deserializer)?;
        // An unset shell variable must not end the alert in 1970.
        if text.is_empty() {
            return Ok(Self(Timestamp::ZERO));
        }
        Timestamp::parse(&text).map(Self).map_err(D::Error::custom)
    }
}

/// The JSON fields of an alert.
#[derive(Default)]
struct AlertFields<'a> {
    labels: Option<Pairs<'a>>,
    annotations: Option<Pairs<'a>>,
    starts_at: Option<AlertTime>,
    ends_at: Option<AlertTime>,
    generator_url: Option<Text<'a>>,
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

impl<'de> Deserialize<'de> for AlertFields<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_object(deserializer)
    }
}

impl AlertFields<'_> {
    fn into_alert(self, previous: Option<&PostedAlert>) -> PostedAlert {
        let has_labels_field = self.labels.is_some();
        let mut pairs = self.labels.unwrap_or_default().0;
        let mut labels = LabelSet::from_pairs(&mut pairs);
        // Only now, because an empty value also overrides an earlier one of the same name.
        if pairs.iter().any(|(_, value)| value.is_empty()) {
            labels = labels.iter().filter(|(_, value)| !value.is_empty()).collect();
        }

        let mut annotations = self.annotations.unwrap_or_default().0;
        truncate_annotations(&mut annotations);

        let Text(url) = self.generator_url.unwrap_or_default();
        let generator_url = match previous {
            // Alerts of one rule have the same URL, so share the allocation.
            Some(alert) if *alert.generator_url == *url => Arc::clone(&alert.generator_url),
            _ if is_forwardable_url(&url) => Arc::from(url),
            _ => Arc::default(),
        };

        PostedAlert {
            labels,
            has_labels_field,
            annotations: LabelSet::from_pairs(&mut annotations),
            starts_at: self.starts_at.map(|time| time.0).filter(|time| !time.is_zero()),
            ends_at: self.ends_at.map(|time| time.0).filter(|time| !time.is_zero()),
            generator_url,
        }
    }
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
