//! Decoding that all request bodies share: errors, lenient Unicode and size limits.

use std::borrow::Cow;
use std::fmt;
use std::iter::{once, repeat_n};

use serde::de::{DeserializeOwned, Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};

use super::go::push_json;
use crate::model::encoding::decode_text;
use crate::model::{quote, truncate_for_display};

/// The limit for the fields of an object and the elements of a list, which take far more space in
/// memory than in a request. This many labels would exceed the size limit anyway.
pub(super) const MAX_ELEMENTS: usize = 100_000;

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
    pub(crate) fn required(name: &str) -> Self {
        Self::invalid(602, format!("{name} in body is required"))
    }

    /// The body is not the expected JSON.
    pub(super) fn malformed(what: &str, error: &serde_json::Error) -> Self {
        let message = format!("parsing {what} body from \"\" failed, because {error}");
        Self { status: 400, code: 400, message }
    }

    /// A field fails validation.
    pub(super) fn invalid(code: u16, message: String) -> Self {
        Self { status: 422, code, message }
    }
}

/// Decodes a JSON body. `what` names it in errors, and `null` gives `None`. As in Go, trailing data
/// is ignored.
pub(super) fn decode<T: DeserializeOwned>(
    what: &str,
    body: &[u8],
) -> Result<Option<T>, RequestError> {
    decode_with(what, body, |text| {
        Option::deserialize(&mut serde_json::Deserializer::from_str(text))
            .map_err(|error| RequestError::malformed(what, &error))
    })
}

/// Passes a body's text to `read`. As in Go, invalid Unicode becomes U+FFFD, so that no alert is
/// lost over it. A byte-order mark selects the encoding, because bodies often come from files.
pub(super) fn decode_with<T, E: From<RequestError>>(
    what: &str,
    body: &[u8],
    read: impl Fn(&str) -> Result<T, E>,
) -> Result<T, E> {
    if body.trim_ascii().is_empty() {
        return Err(RequestError::required(what).into());
    }

    // Validate UTF-8 once for the whole body. Doing it per string would be 10% of intake time.
    let has_mark = encoding_rs::Encoding::for_bom(body).is_some();
    let text = if has_mark { decode_text(body).0 } else { utf8_as_in_go(body) };
    read(&text).or_else(|error| match replace_lone_surrogates(&text) {
        Some(text) => read(&text),
        None => Err(error),
    })
}

/// Replaces each invalid byte with its own U+FFFD, so that a label gets Alertmanager's fingerprint.
fn utf8_as_in_go(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = std::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let parts = bytes
        .utf8_chunks()
        .flat_map(|chunk| once(chunk.valid()).chain(repeat_n("\u{fffd}", chunk.invalid().len())));
    Cow::Owned(parts.collect())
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
pub(super) struct Pairs<'a>(pub(super) Vec<(Cow<'a, str>, Cow<'a, str>)>);

impl<'a> Pairs<'a> {
    /// Decodes the next value of `map` into `field`. As with a Go map, an object adds to the pairs
    /// and `null` removes them.
    pub(super) fn merge<A: MapAccess<'a>>(
        field: &mut Option<Self>,
        map: &mut A,
    ) -> Result<(), A::Error> {
        match (field.as_mut(), map.next_value::<Option<Self>>()?) {
            (Some(Self(pairs)), Some(Self(more))) if pairs.len() + more.len() > MAX_ELEMENTS => {
                return Err(too_many_fields());
            }
            (Some(Self(pairs)), Some(Self(more))) => pairs.extend(more),
            (_, value) => *field = value,
        }
        Ok(())
    }
}

/// Adds a field's name to an error in its value.
pub(super) fn in_field<E: serde::de::Error>(name: &str, error: &E) -> E {
    E::custom(format_args!("{}: {error}", quote(&*truncate_for_display(name))))
}

fn too_many_fields<E: serde::de::Error>() -> E {
    E::custom(format_args!("an object has more than {MAX_ELEMENTS} fields"))
}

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
                while let Some(Text(name)) = fields.next_key()? {
                    let value: Option<Text<'_>> =
                        fields.next_value().map_err(|error| in_field(&name, &error))?;
                    if pairs.len() == MAX_ELEMENTS {
                        return Err(too_many_fields());
                    }
                    pairs.push((name, value.unwrap_or_default().0));
                }
                Ok(Pairs(pairs))
            }
        }
        deserializer.deserialize_map(PairsVisitor)
    }
}
