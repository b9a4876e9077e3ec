//! Decodes the body of `POST /api/v2/alerts`.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use serde::de::{
    DeserializeOwned, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use serde::{Deserialize, Serialize};
use url::Url;

use super::ApiTime;
use super::go::{push_json, push_labels, push_text};
use crate::model::{Alert, LabelSet, MatcherMode, Timestamp, quote};

/// The limit per request. Prometheus sends batches of 256.
pub(super) const MAX_ALERTS: usize = 100_000;
/// The limit for the fields of an object and the elements of a list, which take far more space in
/// memory than in a request. This many labels would exceed the size limit anyway.
const MAX_ELEMENTS: usize = 100_000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PostedAlert {
    /// The labels, without those whose value is empty.
    pub labels: LabelSet,
    /// The annotations, empty ones included.
    pub annotations: LabelSet,
    /// `None` if `startsAt` is missing or the zero time.
    pub starts_at: Option<Timestamp>,
    /// `None` if `endsAt` is missing or the zero time.
    pub ends_at: Option<Timestamp>,
    /// May be empty.
    pub generator_url: Arc<str>,
}

/// An error that rejects the whole request, in the format of Alertmanager's go-openapi layer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, Serialize)]
#[error("{message}")]
pub struct RequestError {
    #[serde(skip)]
    pub status: u16,
    /// The `code` field of the response body.
    pub code: u16,
    /// The `message` field of the response body.
    pub message: String,
}

impl RequestError {
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        let mut json = Vec::new();
        push_json(self, &mut json);
        json
    }

    /// A required field is missing.
    pub(super) fn required(name: &str) -> Self {
        Self::invalid(602, format!("{name} in body is required"))
    }

    /// A field fails validation.
    pub(super) fn invalid(code: u16, message: String) -> Self {
        Self { status: 422, code, message }
    }
}

/// Decodes a JSON body. `what` names it in errors, and `null` gives `None`. As in Go, trailing data
/// is ignored and invalid Unicode becomes U+FFFD, so that no alert is lost over it.
pub(super) fn decode<T: DeserializeOwned>(
    what: &str,
    body: &[u8],
) -> Result<Option<T>, RequestError> {
    if body.trim_ascii().is_empty() {
        return Err(RequestError::required(what));
    }
    // Validate UTF-8 once for the whole body. Doing it per string would be 10% of intake time.
    let text =
        std::str::from_utf8(body).map_or_else(|_| String::from_utf8_lossy(body), Cow::Borrowed);
    let read = |text: &str| Option::deserialize(&mut serde_json::Deserializer::from_str(text));
    let value = read(&text).or_else(|error| match replace_lone_surrogates(&text) {
        Some(text) => read(&text),
        None => Err(error),
    });
    value.map_err(|error| RequestError {
        status: 400,
        code: 400,
        message: format!("parsing {what} body from \"\" failed, because {error}"),
    })
}

/// Replaces each escaped lone surrogate with U+FFFD. Returns `None` if there is none.
fn replace_lone_surrogates(json: &str) -> Option<String> {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut text = String::new();
    let mut rest = json;
    let mut found = false;
    while let Some(index) = rest.find('\\') {
        let (before, escape) = rest.split_at(index);
        text.push_str(before);
        let length = match unit(escape) {
            Some(0xd800..=0xdbff) if matches!(unit(&escape[6..]), Some(0xdc00..=0xdfff)) => 12,
            Some(0xd800..=0xdfff) => 6,
            _ => escape.chars().take(2).map(char::len_utf8).sum(),
        };
        let is_lone = length == 6;
        found |= is_lone;
        text.push_str(if is_lone { "\\ufffd" } else { &escape[..length] });
        rest = &escape[length..];
    }
    text.push_str(rest);
    found.then_some(text)
}

/// Decodes a push. As in Alertmanager, one malformed alert rejects the whole request.
pub fn decode_alerts(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    super::plain::decode(body).map_or_else(|| decode_general(body), Ok)
}

/// The general decoder, for any JSON that the fast path does not handle.
pub(super) fn decode_general(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    let posted: PostedAlerts = decode("alerts", body)?.unwrap_or_default();
    posted.error.map_or(Ok(posted.alerts), Err)
}

/// The alerts up to the first malformed one. The rest are skipped without allocating.
#[derive(Default)]
struct PostedAlerts {
    alerts: Vec<PostedAlert>,
    error: Option<RequestError>,
}

impl PostedAlerts {
    fn push(&mut self, element: Option<Element>) -> Result<(), RequestError> {
        let number = self.alerts.len();
        if number == MAX_ALERTS {
            let message = format!("more than {MAX_ALERTS} alerts in one request");
            return Err(RequestError { status: 413, code: 413, message });
        }
        let Element { mut alert, has_labels } =
            element.ok_or_else(|| RequestError::required(&number.to_string()))?;
        match self.alerts.last() {
            // Alerts of one rule have the same URL, so share the allocation.
            Some(last) if last.generator_url == alert.generator_url => {
                alert.generator_url = Arc::clone(&last.generator_url);
            }
            _ if !is_uri(&alert.generator_url) => {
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

impl<'de> Deserialize<'de> for PostedAlerts {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct AlertsVisitor;
        impl<'de> Visitor<'de> for AlertsVisitor {
            type Value = PostedAlerts;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a sequence")
            }

            fn visit_seq<A: SeqAccess<'de>>(
                self,
                mut elements: A,
            ) -> Result<PostedAlerts, A::Error> {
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
        }
        deserializer.deserialize_seq(AlertsVisitor)
    }
}

pub(super) fn is_uri(text: &str) -> bool {
    text.is_empty() || text.starts_with('/') || Url::parse(text).is_ok()
}

/// Deserializes an optional list of at most [`MAX_ELEMENTS`].
pub(super) fn list<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Option<Vec<T>>, D::Error> {
    struct List<T>(PhantomData<T>);
    impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
        type Value = Option<Vec<T>>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a sequence")
        }

        fn visit_unit<E>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
            let mut list = Vec::new();
            while let Some(element) = elements.next_element()? {
                if list.len() == MAX_ELEMENTS {
                    return Err(A::Error::custom(format_args!(
                        "a list has more than {MAX_ELEMENTS} elements"
                    )));
                }
                list.push(element);
            }
            Ok(Some(list))
        }
    }
    deserializer.deserialize_any(List(PhantomData))
}

struct Element {
    alert: PostedAlert,
    /// Whether the `labels` field is present, even if empty.
    has_labels: bool,
}

/// The JSON fields of an alert. Go clients without JSON tags capitalize the names.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AlertFields<'a> {
    #[serde(borrow, alias = "Labels")]
    labels: Option<Pairs<'a>>,
    #[serde(borrow, alias = "Annotations")]
    annotations: Option<Pairs<'a>>,
    #[serde(alias = "StartsAt")]
    starts_at: Option<ApiTime>,
    #[serde(alias = "EndsAt")]
    ends_at: Option<ApiTime>,
    #[serde(borrow, rename = "generatorURL", alias = "GeneratorURL")]
    generator_url: Option<Text<'a>>,
}

impl<'de> Deserialize<'de> for Element {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let fields = AlertFields::deserialize(deserializer)?;
        let has_labels = fields.labels.is_some();
        let mut labels = fields.labels.unwrap_or_default().0;
        labels.retain(|(_, value)| !value.is_empty());
        let mut annotations = fields.annotations.unwrap_or_default().0;
        truncate_annotations(&mut annotations);
        let alert = PostedAlert {
            labels: LabelSet::from_pairs(&mut labels),
            annotations: LabelSet::from_pairs(&mut annotations),
            starts_at: fields.starts_at.map(|time| time.at).filter(|time| !time.is_zero()),
            ends_at: fields.ends_at.map(|time| time.at).filter(|time| !time.is_zero()),
            generator_url: Arc::from(&*fields.generator_url.unwrap_or_default().0),
        };
        Ok(Self { alert, has_labels })
    }
}

/// A JSON string, borrowed from the input unless it has escapes.
#[derive(Default)]
pub(super) struct Text<'a>(pub(super) Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Text<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct TextVisitor;
        impl<'de> Visitor<'de> for TextVisitor {
            type Value = Text<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string")
            }

            fn visit_borrowed_str<E>(self, text: &'de str) -> Result<Text<'de>, E> {
                Ok(Text(text.into()))
            }

            fn visit_str<E>(self, text: &str) -> Result<Text<'de>, E> {
                Ok(Text(text.to_owned().into()))
            }
        }
        deserializer.deserialize_str(TextVisitor)
    }
}

/// A JSON object of strings. Null values become empty strings.
#[derive(Default)]
struct Pairs<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'de: 'a, 'a> Deserialize<'de> for Pairs<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct PairsVisitor;
        impl<'de> Visitor<'de> for PairsVisitor {
            type Value = Pairs<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object of strings")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Pairs<'de>, A::Error> {
                let mut pairs = Vec::with_capacity(16);
                while let Some((Text(name), value)) = fields.next_entry::<_, Option<Text<'_>>>()? {
                    if pairs.len() == MAX_ELEMENTS {
                        return Err(A::Error::custom(format_args!(
                            "an object has more than {MAX_ELEMENTS} members"
                        )));
                    }
                    pairs.push((name, value.unwrap_or_default().0));
                }
                Ok(Pairs(pairs))
            }
        }
        deserializer.deserialize_map(PairsVisitor)
    }
}

/// Appends an alert in the format of Prometheus's notifier. An alert without an explicit end gets
/// the zero time, so that the Alertmanager applies its own `resolve_timeout`.
pub fn push_alert(alert: &Alert, json: &mut Vec<u8>) {
    json.push(b'{');
    if !alert.annotations.is_empty() {
        json.extend_from_slice(br#""annotations":"#);
        push_labels(&alert.annotations, json);
        json.push(b',');
    }
    json.extend_from_slice(br#""endsAt":""#);
    json.extend_from_slice(
        &if alert.timeout { Timestamp::ZERO } else { alert.ends_at }.rfc3339_millis(),
    );
    json.extend_from_slice(br#"","startsAt":""#);
    json.extend_from_slice(&alert.starts_at.rfc3339_millis());
    json.push(b'"');
    push_alert_end(alert, json);
}

/// Appends the last fields of every API v2 alert, `generatorURL` and `labels`, and the closing
/// brace.
pub fn push_alert_end(alert: &Alert, json: &mut Vec<u8>) {
    if !alert.generator_url.is_empty() {
        json.extend_from_slice(br#","generatorURL":"#);
        push_text(&alert.generator_url, json);
    }
    json.extend_from_slice(br#","labels":"#);
    push_labels(&alert.labels, json);
    json.push(b'}');
}

/// Appends alerts as the body of a push.
pub fn push_alerts<'a>(alerts: impl IntoIterator<Item = &'a Alert>, json: &mut Vec<u8>) {
    json.push(b'[');
    for (index, alert) in alerts.into_iter().enumerate() {
        json.extend((index > 0).then_some(b','));
        push_alert(alert, json);
    }
    json.push(b']');
}

/// The size limit for each of an alert's labels, annotations and generator URL.
pub(super) const MAX_FIELD_BYTES: usize = 64 << 10;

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

/// Why a well-formed alert is invalid. Messages match Alertmanager's where it has the same check.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AlertError {
    /// The alert ends before it starts.
    #[error("start time must be before end time")]
    EndsBeforeStart,
    /// No label has a value.
    #[error("at least one label pair required")]
    NoLabels,
    /// A label name is invalid in the active matcher mode.
    #[error("invalid label set: invalid name {}", quote(.0))]
    LabelName(String),
    /// An annotation name is invalid in the active matcher mode.
    #[error("invalid annotations: invalid name {}", quote(.0))]
    AnnotationName(String),
    /// The labels exceed [`MAX_FIELD_BYTES`].
    #[error("the labels of the alert {} have {bytes} bytes, more than the {MAX_FIELD_BYTES} that there may be", quote(.name))]
    LabelsTooLong {
        /// The `alertname` label, truncated.
        name: String,
        bytes: usize,
    },
}

impl PostedAlert {
    /// Whether the alert counts as firing when it arrives at `now`.
    #[must_use]
    pub fn is_firing_at(&self, now: Timestamp) -> bool {
        self.ends_at.is_none_or(|ends_at| ends_at > now)
    }

    /// Validates the alert as received at `now`. A missing start defaults to the end, or to `now`.
    /// A missing end defaults to `now + resolve_timeout` and sets the `timeout` flag.
    pub fn validate(
        self,
        now: Timestamp,
        resolve_timeout: Duration,
        names: MatcherMode,
    ) -> Result<Alert, AlertError> {
        let starts_at = self.starts_at.or(self.ends_at).unwrap_or(now);
        let timeout = self.ends_at.is_none();
        let ends_at = self.ends_at.unwrap_or(now + resolve_timeout);
        if ends_at < starts_at {
            return Err(AlertError::EndsBeforeStart);
        }
        if self.labels.is_empty() {
            return Err(AlertError::NoLabels);
        }
        let bad_name = |labels: &LabelSet| {
            // Outside classic mode only the empty name is invalid, and it sorts first.
            let count = if names == MatcherMode::Classic { usize::MAX } else { 1 };
            labels
                .iter()
                .take(count)
                .map(|(name, _)| name)
                .find(|name| !names.is_label_name(name))
                .map(str::to_owned)
        };
        if let Some(name) = bad_name(&self.labels) {
            return Err(AlertError::LabelName(name));
        }
        if let Some(name) = bad_name(&self.annotations) {
            return Err(AlertError::AnnotationName(name));
        }
        let bytes = self.labels.as_packed().len();
        if bytes > MAX_FIELD_BYTES {
            let name = self.labels.get("alertname").unwrap_or_default().chars().take(100).collect();
            return Err(AlertError::LabelsTooLong { name, bytes });
        }
        Ok(Alert {
            labels: self.labels,
            annotations: self.annotations,
            starts_at,
            ends_at,
            updated_at: now,
            generator_url: if self.generator_url.len() > MAX_FIELD_BYTES {
                "".into()
            } else {
                self.generator_url
            },
            timeout,
        })
    }
}
