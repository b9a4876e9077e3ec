//! Decodes the body of `POST /api/v2/silences`.

use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use smol_str::SmolStr;

use super::object::{Fields, Name, Object, read_object, set_unless_null, skip};
use super::request::{MAX_ELEMENTS, Pairs, RequestError, decode};
use super::{ApiMatcher, PostableMatcher, PostableSilence};
use crate::model::{Silence, SilenceMatcher, Timestamp};

/// Decodes the body of `POST /api/v2/silences` and checks the required fields in alphabetical
/// order, as Alertmanager does. `updated_at` is zero, and `id` is empty for a new silence.
pub fn decode_silence(body: &[u8]) -> Result<Silence, RequestError> {
    let posted: PostableSilence = decode("silence", body)?.unwrap_or_default();
    let comment = posted.comment.ok_or_else(|| RequestError::required("comment"))?;
    let created_by = posted.created_by.ok_or_else(|| RequestError::required("createdBy"))?;
    let ends_at = posted.ends_at.ok_or_else(|| RequestError::required("endsAt"))?;
    let matchers = posted.matchers.ok_or_else(|| RequestError::required("matchers"))?;
    if matchers.is_empty() {
        return Err(RequestError::invalid(
            612,
            "matchers in body should have at least 1 items".to_owned(),
        ));
    }

    let matchers = matchers.into_iter().enumerate().map(|(index, matcher)| {
        let missing = |field: &str| RequestError::required(&format!("matchers.{index}.{field}"));
        Ok(SilenceMatcher::from(ApiMatcher {
            is_equal: matcher.is_equal,
            is_regex: matcher.is_regex.ok_or_else(|| missing("isRegex"))?,
            name: matcher.name.ok_or_else(|| missing("name"))?,
            value: matcher.value.ok_or_else(|| missing("value"))?,
        }))
    });

    Ok(Silence {
        matcher_sets: vec![matchers.collect::<Result<_, _>>()?].into(),
        id: SmolStr::new(posted.id.unwrap_or_default()),
        starts_at: posted.starts_at.ok_or_else(|| RequestError::required("startsAt"))?.at,
        ends_at: ends_at.at,
        updated_at: Timestamp::ZERO,
        created_by,
        comment,
        annotations: posted.annotations.unwrap_or_default(),
        wire: None,
    })
}

/// The JSON fields of a silence.
#[derive(Default)]
struct SilenceFields<'a> {
    /// The fields that need no state of their own.
    silence: PostableSilence,
    annotations: Option<Pairs<'a>>,
    matchers: MatcherList,
}

impl<'de> Fields<'de> for SilenceFields<'de> {
    fn read<A: MapAccess<'de>>(&mut self, name: Name<'_>, map: &mut A) -> Result<(), A::Error> {
        let silence = &mut self.silence;
        match name {
            _ if name.is("id") => set_unless_null(&mut silence.id, map)?,
            _ if name.is("annotations") => Pairs::merge(&mut self.annotations, map)?,
            _ if name.is("comment") => silence.comment = map.next_value()?,
            _ if name.is("createdBy") => silence.created_by = map.next_value()?,
            _ if name.is("endsAt") => silence.ends_at = map.next_value()?,
            _ if name.is("matchers") => map.next_value_seed(&mut self.matchers)?,
            _ if name.is("startsAt") => silence.starts_at = map.next_value()?,
            _ => skip(map)?,
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for PostableSilence {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let SilenceFields { silence, annotations, matchers } = read_object(deserializer)?;
        let MatcherList { elements, length } = matchers;
        let annotations = annotations.map(|Pairs(pairs)| {
            pairs.into_iter().map(|(name, value)| (name.into_owned(), value.into_owned())).collect()
        });
        Ok(Self {
            annotations,
            matchers: length.map(|length| elements.into_iter().take(length).collect()),
            ..silence
        })
    }
}

impl<'de> Fields<'de> for PostableMatcher {
    fn read<A: MapAccess<'de>>(&mut self, name: Name<'_>, map: &mut A) -> Result<(), A::Error> {
        match name {
            _ if name.is("isEqual") => self.is_equal = map.next_value()?,
            _ if name.is("isRegex") => self.is_regex = map.next_value()?,
            _ if name.is("name") => self.name = map.next_value()?,
            _ if name.is("value") => self.value = map.next_value()?,
            _ => skip(map)?,
        }
        Ok(())
    }
}

impl<'de> Deserialize<'de> for PostableMatcher {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        read_object(deserializer)
    }
}

/// The field `matchers`. As with a Go slice, a repeated list is decoded into the elements of the
/// earlier ones, and only `null` and `[]` discard them.
#[derive(Default)]
struct MatcherList {
    elements: Vec<PostableMatcher>,
    /// The length of the last list. `None` if the field is missing or `null`.
    length: Option<usize>,
}

impl<'de> DeserializeSeed<'de> for &mut MatcherList {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut MatcherList {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        *self = MatcherList::default();
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        let mut length = 0;
        loop {
            if length == self.elements.len() {
                self.elements.push(PostableMatcher::default());
            }
            if list.next_element_seed(Object(&mut self.elements[length]))?.is_none() {
                break;
            }
            length += 1;
            if length > MAX_ELEMENTS {
                let message = format!("a list has more than {MAX_ELEMENTS} elements");
                return Err(A::Error::custom(message));
            }
        }
        if length == 0 {
            self.elements.clear();
        }
        self.length = Some(length);
        Ok(())
    }
}
