//! Resolves `.Name` on a value to a method, a field or a map entry.

mod time;

use std::sync::Arc;

use super::{
    data::{Alert, ByStatus, Pair},
    fields::field,
    format::string_of,
    function::{Param, Signature},
    machine::Machine,
    text::Text,
    value::{IntType, Items, Value},
    view::View,
};

/// A method's implementation. The caller has checked the arguments against the signature.
pub(super) type MethodBody = fn(&mut Machine<'_>, View<'_>, &[Value]) -> Result<Value, String>;

#[derive(Clone, Copy)]
pub(super) enum Implementation {
    Body(MethodBody),
    /// The method has too many results for a template. Calling it gives this error.
    Unusable(&'static str),
}

pub(super) struct Method {
    pub(super) name: &'static str,
    pub(super) signature: Signature,
    pub(super) implementation: Implementation,
}

const fn method(name: &'static str, fixed: &'static [Param], body: MethodBody) -> Method {
    Method {
        name,
        signature: Signature { fixed, variadic: None },
        implementation: Implementation::Body(body),
    }
}

const fn unusable(name: &'static str, reason: &'static str) -> Method {
    Method {
        name,
        signature: Signature { fixed: &[], variadic: None },
        implementation: Implementation::Unusable(reason),
    }
}

/// What a name resolves to.
pub(super) enum Member<'v> {
    Method(&'static Method),
    Field(View<'v>),
    Entry(View<'v>),
    Unexported,
}

/// Resolves a name. As in Go, a method takes precedence over a map entry.
pub(super) fn member<'v>(value: View<'v>, name: &[u8]) -> Option<Member<'v>> {
    if let Some(method) = methods(value).iter().find(|method| method.name.as_bytes() == name) {
        return Some(Member::Method(method));
    }
    let is_unexported = match value {
        View::Time(_) => matches!(name, b"wall" | b"ext" | b"loc"),
        View::Value(Value::Data(_)) => name == b"routeLabelsRendered",
        View::Value(Value::Location(_)) => LOCATION_FIELDS.contains(&name),
        _ => false,
    };
    if is_unexported {
        return Some(Member::Unexported);
    }
    let member = match value {
        View::Kv(_) | View::Value(Value::Dict(_)) => Member::Entry,
        _ => Member::Field,
    };
    field(value, name).map(member)
}

/// A field or map entry, unless a method has the same name.
#[inline(always)]
pub(super) fn plain_field<'v>(value: View<'v>, name: &[u8]) -> Option<View<'v>> {
    let hidden = methods(value).iter().any(|method| method.name.as_bytes() == name);
    if hidden { None } else { field(value, name) }
}

#[inline]
fn methods(value: View<'_>) -> &'static [Method] {
    match value {
        View::Kv(_) => &KV,
        View::Alerts(_) => &ALERTS,
        View::Time(_) => &time::TIME,
        View::Text(_) => &[],
        View::Value(value) => match value {
            Value::Pairs(_) => &PAIRS,
            Value::Strings { named: true, .. } => &STRINGS,
            Value::Int(IntType::Duration, _) => &time::DURATION,
            Value::Int(IntType::Month | IntType::Weekday, _) | Value::Location(_) => &STRING_ONLY,
            _ => &[],
        },
    }
}

const LOCATION_FIELDS: [&[u8]; 7] =
    [b"name", b"zone", b"tx", b"extend", b"cacheStart", b"cacheEnd", b"cacheZone"];

static KV: [Method; 5] = [
    method("SortedPairs", &[], |machine, value, _| {
        let pairs = ordered_pairs(value);
        machine.spend(pairs.len() * 4)?;
        Ok(Value::Pairs(pairs))
    }),
    method("Names", &[], |machine, value, _| strings(machine, value, |pair| &pair.name)),
    method("Values", &[], |machine, value, _| strings(machine, value, |pair| &pair.value)),
    method("Remove", &[Param::Strings], |machine, value, args| {
        let View::Kv(kv) = value else { return Ok(Value::Nil) };
        let names: &[Text] = match args.first() {
            Some(Value::Strings { items, .. }) => items,
            _ => &[],
        };
        machine.spend(kv.len().saturating_mul(4 + names.len()))?;
        Ok(Value::Kv(kv.remove(names)))
    }),
    method("String", &[], to_string),
];

static PAIRS: [Method; 3] = [
    method("Names", &[], |machine, value, _| strings(machine, value, |pair| &pair.name)),
    method("Values", &[], |machine, value, _| strings(machine, value, |pair| &pair.value)),
    method("String", &[], to_string),
];

static STRINGS: [Method; 1] = [method("Join", &[Param::String], |machine, value, args| {
    let separator = args.first().and_then(Value::as_string).cloned().unwrap_or_default();
    match value {
        View::Value(Value::Strings { items, .. }) => {
            let joined = super::alertmanager::join_strings(machine, &separator, items)?;
            Ok(Value::string(joined))
        }
        _ => Ok(Value::Nil),
    }
})];

static ALERTS: [Method; 2] = [
    method("Firing", &[], |machine, value, _| with_status(machine, value, |alerts| &alerts.firing)),
    method("Resolved", &[], |machine, value, _| {
        with_status(machine, value, |alerts| &alerts.resolved)
    }),
];

static STRING_ONLY: [Method; 1] = [method("String", &[], to_string)];

fn with_status(
    machine: &mut Machine<'_>,
    value: View<'_>,
    choose: fn(&ByStatus) -> &Items<Arc<Alert>>,
) -> Result<Value, String> {
    let View::Alerts(alerts) = value else { return Ok(Value::Nil) };
    machine.spend(alerts.len())?;
    Ok(Value::Alerts { named: false, items: choose(machine.by_status(alerts)).clone() })
}

fn to_string(machine: &mut Machine<'_>, value: View<'_>, _args: &[Value]) -> Result<Value, String> {
    machine.make_text(string_of(&value.to_value()).unwrap_or_default())
}

/// The pairs of a `Kv`, in display order.
fn ordered_pairs(value: View<'_>) -> Items<Pair> {
    match value {
        View::Kv(kv) => kv.sorted_pairs(),
        View::Value(Value::Pairs(pairs)) => pairs.clone(),
        _ => Vec::new().into(),
    }
}

/// The names or the values of the pairs.
fn strings(
    machine: &mut Machine<'_>,
    value: View<'_>,
    side: fn(&Pair) -> &Text,
) -> Result<Value, String> {
    let pairs = ordered_pairs(value);
    machine.spend(pairs.len() * 4)?;
    Ok(Value::Strings { named: true, items: pairs.iter().map(side).cloned().collect() })
}
