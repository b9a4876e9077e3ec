//! The general-purpose functions of the template language.

use super::{format, machine::Machine, value::Value};

pub(super) fn not(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    Ok(Value::Bool(!args[0].is_true()))
}

pub(super) fn len(_: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    args[0].len().map(Value::int).ok_or_else(|| match &args[0] {
        Value::Nil => "reflect: call of reflect.Value.Type on zero Value".to_owned(),
        Value::NilElement => "len of nil pointer".to_owned(),
        other => format!("len of type {}", pointee_type(other)),
    })
}

pub(super) fn index(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    if args[0].is_nil() {
        return Err("index of untyped nil".to_owned());
    }
    let mut value = args[0].clone();
    for key in &args[1..] {
        machine.spend(key.len().unwrap_or(0) / 64)?;
        value = index_once(&value, key)?;
    }
    Ok(value)
}

fn index_once(collection: &Value, key: &Value) -> Result<Value, String> {
    let map_key = || {
        key.as_string().ok_or_else(|| match key.type_name() {
            Some(name) => format!("value has type {name}; should be string"),
            None => "value is nil; should be of type string".to_owned(),
        })
    };
    match (collection, collection.len()) {
        (Value::Kv(kv), _) => Ok(Value::string(kv.get(map_key()?).cloned().unwrap_or_default())),
        (Value::Dict(dict), _) => Ok(dict.items.get(map_key()?).cloned().unwrap_or(Value::Nil)),
        (_, Some(len)) => collection.element(position(key, len)?).ok_or_else(|| {
            let kind = if matches!(collection, Value::Str(..)) { "string" } else { "slice" };
            format!("reflect: {kind} index out of range")
        }),
        _ if collection.is_nil() => Err("index of nil pointer".to_owned()),
        _ => Err(format!("can't index item of type {}", pointee_type(collection))),
    }
}

pub(super) fn slice(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let (sequence, bounds) = (&args[0], &args[1..]);
    if sequence.is_nil() {
        return Err("slice of untyped nil".to_owned());
    }
    if bounds.len() > 3 {
        return Err(format!("too many slice indexes: {}", bounds.len()));
    }
    if bounds.len() == 3 && matches!(sequence, Value::Str(..)) {
        return Err("cannot 3-index slice a string".to_owned());
    }

    let range = |len: usize| {
        // The third bound is a capacity, which is checked but has no other effect.
        let mut positions = [0, len, len];
        for (slot, bound) in positions.iter_mut().zip(bounds) {
            *slot = position(bound, len)?;
        }
        match positions.windows(2).find(|pair| pair[0] > pair[1]) {
            Some(pair) => Err(format!("invalid slice index: {} > {}", pair[0], pair[1])),
            None => Ok((positions[0], positions[1])),
        }
    };

    let len = sequence.len().unwrap_or(0);
    match sequence {
        Value::Str(kind, text) => range(len).map(|(i, j)| Value::Str(*kind, text.slice(i, j))),
        Value::Bytes(bytes) => range(len).map(|(i, j)| Value::Bytes(bytes.slice(i, j))),
        Value::Pairs(pairs) => range(len).map(|(i, j)| Value::Pairs(pairs.slice(i, j))),
        Value::Strings { named, items } => {
            range(len).map(|(i, j)| Value::Strings { named: *named, items: items.slice(i, j) })
        }
        Value::Alerts { named, items } => {
            range(len).map(|(i, j)| Value::Alerts { named: *named, items: items.slice(i, j) })
        }
        Value::List(list) => {
            let (start, end) = range(len)?;
            machine.spend(end - start)?;
            Value::list(list.items.slice(start, end))
        }
        _ => Err(format!("can't slice item of type {}", pointee_type(sequence))),
    }
}

/// An integer from 0 to `len`, inclusive.
fn position(value: &Value, len: usize) -> Result<usize, String> {
    let integer = value.as_integer().ok_or_else(|| match value.type_name() {
        Some(name) => format!("cannot index slice/array with type {name}"),
        None => "cannot index slice/array with nil".to_owned(),
    })?;
    let position = usize::try_from(integer).ok().filter(|position| *position <= len);
    position.ok_or_else(|| format!("index out of range: {integer}"))
}

fn pointee_type(value: &Value) -> &'static str {
    value.type_name().unwrap_or_default().trim_start_matches('*')
}

pub(super) fn print(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.make_text(format::print(args, machine.environment.limits.output))
}

pub(super) fn println(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    machine.make_text(format::println(args, machine.environment.limits.output))
}

pub(super) fn printf(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    let template = args[0].as_string().map_or(&[][..], |text| text);
    let (text, work) = format::printf(template, &args[1..], machine.environment.limits.output);
    machine.check_size(work)?;
    machine.spend(work / 8)?;
    machine.make_text(text)
}
