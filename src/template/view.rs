//! Borrowed values. Printing a value or reading its fields needs no clone.

use std::sync::Arc;

use super::{
    data::{Alert, Kv},
    text::Text,
    time::Time,
    value::{Items, StrType, Value},
};

/// A value borrowed from the notification data, the template or another value.
#[derive(Debug, Clone, Copy)]
pub(super) enum View<'v> {
    /// Any other type. [`View::of`] never uses this variant for the types below.
    Value(&'v Value),
    /// `string`.
    Text(&'v Text),
    /// `template.KV`.
    Kv(&'v Kv),
    /// `time.Time`.
    Time(&'v Time),
    /// `template.Alerts`.
    Alerts(&'v Items<Arc<Alert>>),
}

static NIL: Value = Value::Nil;

impl<'v> View<'v> {
    pub(super) const NIL: View<'static> = View::Value(&NIL);

    pub(super) fn of(value: &'v Value) -> Self {
        match value {
            Value::Str(StrType::String, text) => Self::Text(text),
            Value::Kv(kv) => Self::Kv(kv),
            Value::Time(time) => Self::Time(time),
            Value::Alerts { named: true, items } => Self::Alerts(items),
            value => Self::Value(value),
        }
    }

    /// Clones the value, which at most increments a reference count or boxes a time.
    pub(super) fn to_value(self) -> Value {
        match self {
            Self::Value(value) => value.clone(),
            Self::Text(text) => Value::Str(StrType::String, text.clone()),
            Self::Kv(kv) => Value::Kv(kv.clone()),
            Self::Time(time) => Value::Time(Box::new(time.clone())),
            Self::Alerts(items) => Value::Alerts { named: true, items: items.clone() },
        }
    }

    /// Whether the value counts as true: not zero and not empty.
    pub(super) fn is_true(self) -> bool {
        match self {
            Self::Value(value) => value.is_true(),
            Self::Text(text) => !text.is_empty(),
            Self::Kv(kv) => !kv.is_empty(),
            Self::Time(_) => true,
            Self::Alerts(items) => !items.is_empty(),
        }
    }
}

impl Value {
    /// The entries of a map, sorted by key. `None` if the value is not a map.
    pub(super) fn entries(&self) -> Option<Box<dyn Iterator<Item = (&Text, View<'_>)> + '_>> {
        Some(match self {
            Self::Kv(kv) => Box::new(kv.pairs().map(|(name, value)| (name, View::Text(value)))),
            Self::Dict(dict) => {
                Box::new(dict.items.iter().map(|(key, value)| (key, View::of(value))))
            }
            _ => return None,
        })
    }
}

/// The result of an expression.
#[derive(Debug)]
pub(super) enum Operand<'v> {
    Borrowed(View<'v>),
    Owned(Value),
}

impl Operand<'_> {
    pub(super) const NIL: Operand<'static> = Operand::Borrowed(View::NIL);

    pub(super) fn view(&self) -> View<'_> {
        match self {
            Self::Borrowed(view) => *view,
            Self::Owned(value) => View::of(value),
        }
    }

    /// Turns a nil element of a list or map into a missing value.
    #[inline]
    pub(super) fn or_nil(self) -> Self {
        match self {
            Self::Borrowed(View::Value(Value::NilElement)) | Self::Owned(Value::NilElement) => {
                Self::NIL
            }
            other => other,
        }
    }

    pub(super) fn into_value(self) -> Value {
        match self {
            Self::Borrowed(view) => view.to_value(),
            Self::Owned(value) => value,
        }
    }
}
