//! Decodes the body of `POST /api/v1/alerts`, where Alertmanager 0.25 reads it unlike API v2's.

use serde::Deserialize;
use serde::de::{Deserializer, Error as _, MapAccess};

use super::alerts::{AlertFields, AlertTime, Element, decode_list};
use super::generator_url::is_forwardable_url;
use super::object::{Fields, Name, read_object, set_unless_null, skip};
use super::posted::PostedAlert;
use super::request::{Pairs, RequestError, Text};
use crate::model::{is_legacy_label_name, quote, truncate_for_display};

/// Decodes a push. One malformed alert rejects the whole request.
pub fn decode_alerts_v1(body: &[u8]) -> Result<Vec<PostedAlert>, RequestError> {
    decode_list::<V1Element>(body).map_err(|error| match error.status {
        422 => RequestError { status: 400, ..error },
        _ => error,
    })
}

struct V1Element(Element);

impl From<V1Element> for Element {
    fn from(element: V1Element) -> Self {
        element.0
    }
}

impl<'de> Deserialize<'de> for V1Element {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let V1Fields(mut fields) = read_object(deserializer)?;
        // An alert without labels fails validation, which keeps the rest of the request.
        fields.labels.get_or_insert_default();
        // API v1 accepts any link, but the alert is forwarded with v2.
        fields.generator_url.take_if(|url| !is_forwardable_url(&url.0));
        Ok(Self(Element::new(fields)))
    }
}

#[derive(Default)]
struct V1Fields<'a>(AlertFields<'a>);

impl<'de> Fields<'de> for V1Fields<'de> {
    fn read<A: MapAccess<'de>>(&mut self, name: Name<'_>, map: &mut A) -> Result<(), A::Error> {
        let fields = &mut self.0;
        match name {
            _ if name.is("labels") => read_pairs(&mut fields.labels, map),
            _ if name.is("annotations") => read_pairs(&mut fields.annotations, map),
            _ if name.is("startsAt") => read_time(&mut fields.starts_at, map),
            _ if name.is("endsAt") => read_time(&mut fields.ends_at, map),
            _ if name.is("generatorURL") => set_unless_null(&mut fields.generator_url, map),
            _ => skip(map),
        }
    }
}

/// API v1 predates UTF-8 names. A repeated field replaces the earlier one.
fn read_pairs<'de, A: MapAccess<'de>>(
    field: &mut Option<Pairs<'de>>,
    map: &mut A,
) -> Result<(), A::Error> {
    let pairs = map.next_value::<Option<Pairs<'de>>>()?.unwrap_or_default();
    if let Some((name, _)) = pairs.0.iter().find(|(name, _)| !is_legacy_label_name(name)) {
        let name = quote(&*truncate_for_display(name));
        return Err(A::Error::custom(format!("{name} is not a valid label name in API v1")));
    }

    *field = Some(pairs);
    Ok(())
}

fn read_time<'de, A: MapAccess<'de>>(
    field: &mut Option<AlertTime>,
    map: &mut A,
) -> Result<(), A::Error> {
    let Some(Text(text)) = map.next_value()? else { return Ok(()) };
    if !text.is_empty() && !has_seconds_and_zone(&text) {
        let text = quote(&*truncate_for_display(&text));
        return Err(A::Error::custom(format!("{text} is not a time such as 2006-01-02T15:04:05Z")));
    }

    *field = Some(AlertTime::parse(&text).map_err(A::Error::custom)?);
    Ok(())
}

/// Returns false for the shortened forms of RFC 3339 that only API v2 accepts.
fn has_seconds_and_zone(text: &str) -> bool {
    let Some((_date, rest)) = text.split_once('T') else { return false };
    let (time, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    time.matches(':').count() == 2 && (zone == "Z" || zone.len() == "+01:00".len())
}
