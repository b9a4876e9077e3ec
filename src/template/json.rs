//! JSON encoding for `toJson` and the webhook body. The output matches Go's `encoding/json`.

use std::io;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::{Serialize, Serializer, ser::Error as _};

use super::data::{Alert, Data, Kv};
use super::{text::Text, time::Time, value::Items, value::Value};
use crate::model::{push_json, push_labels, push_text, write_json};

/// Encodes a value. Fails if it has no JSON form or the result exceeds `limit` bytes.
pub(super) fn encode(value: &Value, limit: usize) -> Result<Vec<u8>, String> {
    let mut writer = LimitedWriter { json: Vec::new(), limit };
    write_json(value, &mut writer).map_err(|error| error.to_string())?;
    Ok(writer.json)
}

impl Data {
    /// Appends the fields that `toJson` writes, without the braces. Bypassing serde and leaving
    /// label sets packed saves an eighth of a webhook notification's instructions.
    pub fn push_json_fields(&self, json: &mut Vec<u8>) {
        self.receiver.push_field(r#""receiver":"#, json);
        self.status.push_field(r#","status":"#, json);
        json.extend_from_slice(br#","alerts":["#);
        for (index, alert) in self.alerts.iter().enumerate() {
            json.extend((index > 0).then_some(b','));
            alert.push(json);
        }
        self.notification_reason.push_field(r#"],"notification_reason":"#, json);
        self.group_labels.push_field(r#","groupLabels":"#, json);
        self.common_labels.push_field(r#","commonLabels":"#, json);
        self.common_annotations.push_field(r#","commonAnnotations":"#, json);
        self.route_labels.push_field(r#","routeLabels":"#, json);
        self.external_url.push_field(r#","externalURL":"#, json);
    }
}

impl Alert {
    fn push(&self, json: &mut Vec<u8>) {
        self.status.push_field(r#"{"status":"#, json);
        self.labels.push_field(r#","labels":"#, json);
        self.annotations.push_field(r#","annotations":"#, json);
        json.extend_from_slice(br#","startsAt":"#);
        push_json(&self.starts_at, json);
        json.extend_from_slice(br#","endsAt":"#);
        push_json(&self.ends_at, json);
        self.generator_url.push_field(r#","generatorURL":"#, json);
        self.fingerprint.push_field(r#","fingerprint":"#, json);
        json.push(b'}');
    }
}

impl Text {
    fn push_field(&self, prefix: &str, json: &mut Vec<u8>) {
        json.extend_from_slice(prefix.as_bytes());
        push_text(&self.lossy(), json);
    }
}

impl Kv {
    fn push_field(&self, prefix: &str, json: &mut Vec<u8>) {
        json.extend_from_slice(prefix.as_bytes());
        match self.labels() {
            Some(labels) => push_labels(labels, json),
            None => push_json(self, json),
        }
    }
}

/// A writer with a size limit. Lists can share elements, so a small value can have a huge encoding.
struct LimitedWriter {
    json: Vec<u8>,
    limit: usize,
}

impl io::Write for LimitedWriter {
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
    /// RFC 3339. A time that it cannot express is written as the zero time.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = self
            .rfc3339_nano()
            .or_else(|_out_of_range| Self::ZERO.rfc3339_nano())
            .unwrap_or_default();
        serializer.serialize_str(&String::from_utf8_lossy(&text))
    }
}
