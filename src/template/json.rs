//! `toJson`: values as Go's `encoding/json` writes them, with the field names of the webhook body.

use std::io;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Serialize, Serializer, ser::Error as _};

use super::data::{Alert, Data, Kv};
use super::{text::Text, time::Time, value::Items, value::Value};
use crate::model::{push_json, push_labels, push_text, write_json};

/// Encodes a value; an error where the result would be longer than `limit` bytes, or JSON has no form for it.
pub(super) fn encode(value: &Value, limit: usize) -> Result<Vec<u8>, String> {
    let mut bounded = Bounded { json: Vec::new(), limit };
    write_json(value, &mut bounded).map_err(|error| error.to_string())?;
    Ok(bounded.json)
}

impl Data {
    /// Appends the members that `toJson` writes. By hand, and of label sets that are not taken apart, that saves a notification
    /// by webhook an eighth of its instructions.
    pub fn push_members(&self, json: &mut Vec<u8>) {
        self.receiver.push_as(r#""receiver":"#, json);
        self.status.push_as(r#","status":"#, json);
        json.extend_from_slice(br#","alerts":["#);
        for (place, alert) in self.alerts.iter().enumerate() {
            json.extend((place > 0).then_some(b','));
            alert.push(json);
        }
        self.notification_reason.push_as(r#"],"notification_reason":"#, json);
        self.group_labels.push_as(r#","groupLabels":"#, json);
        self.common_labels.push_as(r#","commonLabels":"#, json);
        self.common_annotations.push_as(r#","commonAnnotations":"#, json);
        self.route_labels.push_as(r#","routeLabels":"#, json);
        self.external_url.push_as(r#","externalURL":"#, json);
    }
}

impl Alert {
    fn push(&self, json: &mut Vec<u8>) {
        self.status.push_as(r#"{"status":"#, json);
        self.labels.push_as(r#","labels":"#, json);
        self.annotations.push_as(r#","annotations":"#, json);
        json.extend_from_slice(br#","startsAt":"#);
        push_json(&self.starts_at, json);
        json.extend_from_slice(br#","endsAt":"#);
        push_json(&self.ends_at, json);
        self.generator_url.push_as(r#","generatorURL":"#, json);
        self.fingerprint.push_as(r#","fingerprint":"#, json);
        json.push(b'}');
    }
}

impl Text {
    fn push_as(&self, member: &str, json: &mut Vec<u8>) {
        json.extend_from_slice(member.as_bytes());
        push_text(&self.lossy(), json);
    }
}

impl Kv {
    fn push_as(&self, member: &str, json: &mut Vec<u8>) {
        json.extend_from_slice(member.as_bytes());
        match self.labels() {
            Some(labels) => push_labels(labels, json),
            None => push_json(self, json),
        }
    }
}

/// Lists may share their elements, so that little in memory is much in JSON.
struct Bounded {
    json: Vec<u8>,
    limit: usize,
}

impl io::Write for Bounded {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        if self.json.len() + part.len() > self.limit {
            return Err(io::Error::other(format!("text is longer than {} bytes", self.limit)));
        }
        self.json.extend_from_slice(part);
        Ok(part.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Nil | Self::NilElement => serializer.serialize_unit(),
            Self::Bool(flag) => serializer.serialize_bool(*flag),
            Self::Int(_, int) => serializer.serialize_i64(*int),
            Self::Byte(byte) => serializer.serialize_u8(*byte),
            Self::Float(float) if float.is_finite() => serializer.serialize_f64(*float),
            Self::Float(float) => {
                Err(S::Error::custom(format!("json: unsupported value: {float}")))
            }
            Self::Str(_, text) => text.serialize(serializer),
            Self::Bytes(bytes) => serializer.serialize_str(&STANDARD.encode(bytes)),
            Self::Time(time) => time.serialize(serializer),
            Self::Location(_) => serializer.collect_map::<(), (), _>([]),
            Self::Kv(kv) => kv.serialize(serializer),
            Self::Dict(dict) => serializer.collect_map(&dict.items),
            Self::Pair(pair) => pair.first().serialize(serializer),
            Self::Alert(alert) => alert.serialize(serializer),
            Self::Data(data) => data.serialize(serializer),
            Self::Strings { .. } | Self::List(_) | Self::Pairs(_) | Self::Alerts { .. } => {
                let elements = 0..self.len().unwrap_or_default();
                serializer
                    .collect_seq(elements.map(|index| self.element(index).unwrap_or(Self::Nil)))
            }
        }
    }
}

impl Serialize for Text {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.lossy())
    }
}

impl Serialize for Kv {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.pairs())
    }
}

impl<T: Serialize> Serialize for Items<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl Serialize for Time {
    /// RFC 3339; a moment too far away to be written is the zero time.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text =
            self.rfc3339_nano().or_else(|_far| Self::ZERO.rfc3339_nano()).unwrap_or_default();
        serializer.serialize_str(&String::from_utf8_lossy(&text))
    }
}
