//! The `String` methods of values.

use crate::model::format_go_duration;
use crate::template::{
    data::Pair,
    text::Text,
    time::{MONTHS, WEEKDAYS},
    value::{IntType, Value},
};

/// The result of the value's `String` method. `None` if its type has none.
pub(in crate::template) fn string_of(value: &Value) -> Option<Text> {
    Some(match value {
        Value::Int(IntType::Duration, nanos) => format_go_duration(*nanos).into(),
        Value::Int(IntType::Month, month) => named(&MONTHS, month - 1, "Month", *month),
        Value::Int(IntType::Weekday, day) => named(&WEEKDAYS, *day, "Weekday", *day),
        Value::Time(time) => time.string().into(),
        Value::Location(zone) => zone.name(),
        Value::Kv(kv) => join_pairs(&kv.sorted_pairs()),
        Value::Pairs(pairs) => join_pairs(pairs),
        _ => return None,
    })
}

fn named(names: &[&'static str], index: i64, type_name: &str, value: i64) -> Text {
    match usize::try_from(index).ok().and_then(|index| names.get(index)) {
        Some(name) => Text::from_static(name),
        None => format!("%!{type_name}({})", value as u64).into(),
    }
}

fn join_pairs(pairs: &[Pair]) -> Text {
    let mut out = Vec::new();
    for (index, Pair { name, value }) in pairs.iter().enumerate() {
        if index > 0 {
            out.extend_from_slice(b", ");
        }
        out.extend_from_slice(name);
        out.push(b'=');
        out.extend_from_slice(value);
    }
    out.into()
}
