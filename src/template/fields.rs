//! The fields of the notification data, an alert and a pair, by the names that templates use.

use super::{
    data::{Alert, Data},
    text::Text,
    value::Value,
    view::View,
};

pub(super) const DATA_FIELDS: &[&str] = &[
    "Receiver",
    "Status",
    "Alerts",
    "NotificationReason",
    "GroupLabels",
    "CommonLabels",
    "CommonAnnotations",
    "RouteLabels",
    "ExternalURL",
];

pub(super) const ALERT_FIELDS: &[&str] =
    &["Status", "Labels", "Annotations", "StartsAt", "EndsAt", "GeneratorURL", "Fingerprint"];

/// The value of a label or annotation that is not set.
static MISSING_LABEL: Text = Text::new();

/// The value of a key that a `dict` does not have.
static MISSING_ELEMENT: Value = Value::NilElement;

/// The fields of a struct, in the order in which they are printed.
pub(super) fn field_names(value: &Value) -> &'static [&'static str] {
    match value {
        Value::Data(_) => DATA_FIELDS,
        Value::Alert(_) => ALERT_FIELDS,
        Value::Pair(_) => &["Name", "Value"],
        _ => &[],
    }
}

/// A struct's field or a map's entry.
#[inline(always)]
pub(super) fn field<'v>(value: View<'v>, name: &[u8]) -> Option<View<'v>> {
    match value {
        View::Kv(kv) => Some(View::Text(kv.get(name).unwrap_or(&MISSING_LABEL))),
        View::Value(Value::Pair(pair)) => match name {
            b"Name" => Some(View::Text(&pair.first()?.name)),
            b"Value" => Some(View::Text(&pair.first()?.value)),
            _ => None,
        },
        View::Value(Value::Alert(alert)) => alert_field(alert, name),
        View::Value(Value::Data(data)) => data_field(data, name),
        View::Value(Value::Dict(dict)) => {
            Some(View::of(dict.items.get(name).unwrap_or(&MISSING_ELEMENT)))
        }
        _ => None,
    }
}

fn alert_field<'v>(alert: &'v Alert, name: &[u8]) -> Option<View<'v>> {
    Some(match name {
        b"Status" => View::Text(&alert.status),
        b"Labels" => View::Kv(&alert.labels),
        b"Annotations" => View::Kv(&alert.annotations),
        b"StartsAt" => View::Time(&alert.starts_at),
        b"EndsAt" => View::Time(&alert.ends_at),
        b"GeneratorURL" => View::Text(&alert.generator_url),
        b"Fingerprint" => View::Text(&alert.fingerprint),
        _ => return None,
    })
}

fn data_field<'v>(data: &'v Data, name: &[u8]) -> Option<View<'v>> {
    Some(match name {
        b"Receiver" => View::Text(&data.receiver),
        b"Status" => View::Text(&data.status),
        b"Alerts" => View::Alerts(&data.alerts),
        b"NotificationReason" => View::Text(&data.notification_reason),
        b"GroupLabels" => View::Kv(&data.group_labels),
        b"CommonLabels" => View::Kv(&data.common_labels),
        b"CommonAnnotations" => View::Kv(&data.common_annotations),
        b"RouteLabels" => View::Kv(&data.route_labels),
        b"ExternalURL" => View::Text(&data.external_url),
        _ => return None,
    })
}
