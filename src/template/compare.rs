//! The comparison functions `eq`, `ne`, `lt`, `le`, `gt` and `ge`.

use std::{cmp::Ordering, mem::discriminant, sync::Arc};

use super::{format::for_error, machine::Machine, value::Value};

/// What decides how a value compares. Values of different classes do not compare.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
enum Class<'v> {
    Bool(bool),
    Integer(i64),
    Float(f64),
    String(&'v [u8]),
    Nil,
    Map,
    List,
    Struct,
    Pointer,
}

impl<'v> Class<'v> {
    fn of(value: &'v Value) -> Self {
        match value {
            Value::Bool(value) => Self::Bool(*value),
            Value::Int(_, value) => Self::Integer(*value),
            Value::Byte(value) => Self::Integer(i64::from(*value)),
            Value::Float(value) => Self::Float(*value),
            Value::Str(_, text) => Self::String(text),
            Value::Nil | Value::NilElement => Self::Nil,
            Value::Kv(_) | Value::Dict(_) => Self::Map,
            Value::Time(_) | Value::Pair(_) | Value::Alert(_) => Self::Struct,
            Value::Location(_) | Value::Data(_) => Self::Pointer,
            _ => Self::List,
        }
    }

    fn is_scalar(self) -> bool {
        matches!(self, Self::Bool(_) | Self::Integer(_) | Self::Float(_) | Self::String(_))
    }
}

/// Whether the first argument equals any of the others.
pub(super) fn eq(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    if args.len() < 2 {
        return Err("missing argument for comparison".to_owned());
    }
    for other in &args[1..] {
        if equal(machine, &args[0], other)? {
            return Ok(Value::Bool(true));
        }
    }
    Ok(Value::Bool(false))
}

pub(super) fn ne(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    Ok(Value::Bool(!equal(machine, &args[0], &args[1])?))
}

pub(super) fn lt(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    ordered(machine, args, Ordering::is_lt)
}

pub(super) fn le(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    ordered(machine, args, Ordering::is_le)
}

pub(super) fn gt(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    ordered(machine, args, Ordering::is_gt)
}

pub(super) fn ge(machine: &mut Machine<'_>, args: &[Value]) -> Result<Value, String> {
    ordered(machine, args, Ordering::is_ge)
}

fn equal(machine: &mut Machine<'_>, left: &Value, right: &Value) -> Result<bool, String> {
    let (a, b) = (Class::of(left), Class::of(right));
    if a == Class::Nil || b == Class::Nil {
        return Ok(a == b);
    }
    if a.is_scalar() || b.is_scalar() {
        return Ok(compare_scalars(machine, left, right)?.is_eq());
    }
    if a != b {
        let left = format!("{}: {}", for_error(left, 's'), type_name(left));
        let right = format!("{}: {}", type_name(right), for_error(right, 'v'));
        return Err(format!("non-comparable types {left}, {right}"));
    }
    match (left, right) {
        (Value::Time(left), Value::Time(right)) => Ok(left == right),
        (Value::Pair(left), Value::Pair(right)) => Ok(left == right),
        (Value::Location(left), Value::Location(right)) => Ok(left.is_same(right)),
        (Value::Data(left), Value::Data(right)) => Ok(Arc::ptr_eq(left, right)),
        (_, Value::Time(_) | Value::Pair(_) | Value::Location(_) | Value::Data(_)) => Ok(false),
        _ => Err(format!("non-comparable type {}: {}", for_error(right, 's'), type_name(right))),
    }
}

fn ordered(
    machine: &mut Machine<'_>,
    args: &[Value],
    holds: fn(Ordering) -> bool,
) -> Result<Value, String> {
    let (a, b) = (Class::of(&args[0]), Class::of(&args[1]));
    if !a.is_scalar() || !b.is_scalar() || matches!((a, b), (Class::Bool(_), Class::Bool(_))) {
        return Err("invalid type for comparison".to_owned());
    }
    Ok(Value::Bool(holds(compare_scalars(machine, &args[0], &args[1])?)))
}

fn compare_scalars(
    machine: &mut Machine<'_>,
    left: &Value,
    right: &Value,
) -> Result<Ordering, String> {
    machine.spend(left.len().min(right.len()).unwrap_or(0) / 64)?;
    let (a, b) = (Class::of(left), Class::of(right));
    a.partial_cmp(&b).filter(|_| discriminant(&a) == discriminant(&b)).ok_or_else(|| {
        format!("incompatible types for comparison: {} and {}", type_name(left), type_name(right))
    })
}

fn type_name(value: &Value) -> &'static str {
    value.type_name().unwrap_or_default()
}
