//! The values that templates compute with. Each corresponds to a Go type in Alertmanager, because
//! the type decides how a value prints, which methods it has and which functions accept it.

use std::{collections::BTreeMap, ops::Deref, sync::Arc};

use super::{
    data::{Alert, Data, Kv, Pair},
    text::Text,
    time::{Time, Zone},
};

/// The maximum nesting of `list` and `dict` values.
pub(super) const MAX_VALUE_DEPTH: usize = 50;

/// A shared list, or a slice of one.
#[derive(Debug, Clone)]
pub struct Items<T> {
    all: Arc<[T]>,
    start: usize,
    end: usize,
}

impl<T> Items<T> {
    /// The items in `start..end`, without copying. Empty if the range is invalid.
    #[must_use]
    pub fn slice(&self, start: usize, end: usize) -> Self {
        let fits = start <= end && end <= self.len();
        let (start, end) = if fits { (start, end) } else { (0, 0) };
        Self { all: Arc::clone(&self.all), start: self.start + start, end: self.start + end }
    }

    /// Whether both are the same slice of the same allocation.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.all, &other.all) && (self.start, self.end) == (other.start, other.end)
    }

    /// Repoints a slice of `whole` to the item at `index`, without touching the reference count.
    pub(super) fn point_at(&mut self, whole: &Self, index: usize) {
        self.start = whole.start + index;
        self.end = self.start + 1;
    }

    /// The slice that contains only the item at `index`.
    pub(super) fn single(&self, index: usize) -> Option<Self> {
        (index < self.len()).then(|| self.slice(index, index + 1))
    }
}

impl<T> Deref for Items<T> {
    type Target = [T];

    fn deref(&self) -> &[T] {
        self.all.get(self.start..self.end).unwrap_or_default()
    }
}

impl<T: PartialEq> PartialEq for Items<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Eq> Eq for Items<T> {}

impl<T> From<Vec<T>> for Items<T> {
    fn from(items: Vec<T>) -> Self {
        let end = items.len();
        Self { all: items.into(), start: 0, end }
    }
}

impl<T> FromIterator<T> for Items<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let all: Arc<[T]> = items.into_iter().collect();
        let end = all.len();
        Self { all, start: 0, end }
    }
}

/// The signed integer types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum IntType {
    /// `int`.
    Int,
    /// `int64`.
    Int64,
    /// `time.Duration`, in nanoseconds.
    Duration,
    /// `time.Month`. January is 1.
    Month,
    /// `time.Weekday`. Sunday is 0.
    Weekday,
}

/// The string types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StrType {
    /// `string`.
    String,
    /// `template.HTML`, from `safeHtml`: trusted markup that is not escaped.
    Html,
    /// `template.URL`, from `safeUrl`: a trusted URL whose scheme is not checked.
    Url,
}

/// The content of a `list` or `dict`, with its nesting depth.
#[derive(Debug, Clone)]
pub(super) struct Nested<T> {
    pub(super) items: T,
    pub(super) depth: usize,
}

/// A template value. A word-sized tag makes moving values measurably faster.
#[derive(Debug, Clone)]
#[repr(u64)]
pub(super) enum Value {
    /// `nil`, or a missing value. An action prints it as `<no value>`.
    Nil,
    /// A nil element of a `list` or `dict`. Unlike `Nil`, reading a field of it is an error.
    NilElement,
    /// `bool`.
    Bool(bool),
    /// An integer of one of the types.
    Int(IntType, i64),
    /// `uint8`, an element of a string or of bytes.
    Byte(u8),
    /// `float64`.
    Float(f64),
    Str(StrType, Text),
    /// `[]byte`.
    Bytes(Text),
    /// `time.Time`.
    Time(Box<Time>),
    /// `*time.Location`.
    Location(Zone),
    /// `[]string`, or `template.Strings` (with methods).
    Strings {
        /// Whether it is `template.Strings`.
        named: bool,
        items: Items<Text>,
    },
    /// `[]interface {}`.
    List(Arc<Nested<Items<Self>>>),
    /// `map[string]interface {}`.
    Dict(Arc<Nested<BTreeMap<Text, Self>>>),
    /// `template.KV`.
    Kv(Kv),
    /// `template.Pairs`.
    Pairs(Items<Pair>),
    /// `template.Pair`. It is a slice of one item, so that it shares its list's storage.
    Pair(Items<Pair>),
    /// `template.Alerts` (with methods), or `[]template.Alert`.
    Alerts {
        /// Whether it is `template.Alerts`.
        named: bool,
        items: Items<Arc<Alert>>,
    },
    /// `template.Alert`.
    Alert(Arc<Alert>),
    /// `*template.Data`.
    Data(Arc<Data>),
}

impl Value {
    pub(super) fn string(text: impl Into<Text>) -> Self {
        Self::Str(StrType::String, text.into())
    }

    pub(super) fn int(value: impl TryInto<i64>) -> Self {
        Self::Int(IntType::Int, value.try_into().unwrap_or(i64::MAX))
    }

    pub(super) fn is_nil(&self) -> bool {
        matches!(self, Self::Nil | Self::NilElement)
    }

    /// The text of a `string`, but not that of a `safeHtml` or `safeUrl` value.
    pub(super) fn as_string(&self) -> Option<&Text> {
        match self {
            Self::Str(StrType::String, text) => Some(text),
            _ => None,
        }
    }

    /// The value of an integer of any type.
    pub(super) fn as_integer(&self) -> Option<i64> {
        match self {
            Self::Int(_, integer) => Some(*integer),
            Self::Byte(byte) => Some(i64::from(*byte)),
            _ => None,
        }
    }

    pub(super) fn list(items: Items<Self>) -> Result<Self, String> {
        let depth = nested_depth(items.iter())?;
        Ok(Self::List(Arc::new(Nested { items, depth })))
    }

    pub(super) fn dict(items: BTreeMap<Text, Self>) -> Result<Self, String> {
        let depth = nested_depth(items.values())?;
        Ok(Self::Dict(Arc::new(Nested { items, depth })))
    }

    fn depth(&self) -> usize {
        match self {
            Self::List(list) => list.depth,
            Self::Dict(dict) => dict.depth,
            _ => 0,
        }
    }

    /// The name of the Go type. `None` for nil.
    pub(super) fn type_name(&self) -> Option<&'static str> {
        Some(match self {
            Self::Nil | Self::NilElement => return None,
            Self::Bool(_) => "bool",
            Self::Int(IntType::Int, _) => "int",
            Self::Int(IntType::Int64, _) => "int64",
            Self::Int(IntType::Duration, _) => "time.Duration",
            Self::Int(IntType::Month, _) => "time.Month",
            Self::Int(IntType::Weekday, _) => "time.Weekday",
            Self::Byte(_) => "uint8",
            Self::Float(_) => "float64",
            Self::Str(StrType::String, _) => "string",
            Self::Str(StrType::Html, _) => "template.HTML",
            Self::Str(StrType::Url, _) => "template.URL",
            Self::Bytes(_) => "[]uint8",
            Self::Time(_) => "time.Time",
            Self::Location(_) => "*time.Location",
            Self::Strings { named: false, .. } => "[]string",
            Self::Strings { named: true, .. } => "template.Strings",
            Self::List(_) => "[]interface {}",
            Self::Dict(_) => "map[string]interface {}",
            Self::Kv(_) => "template.KV",
            Self::Pairs(_) => "template.Pairs",
            Self::Pair(_) => "template.Pair",
            Self::Alerts { named: false, .. } => "[]template.Alert",
            Self::Alerts { named: true, .. } => "template.Alerts",
            Self::Alert(_) => "template.Alert",
            Self::Data(_) => "*template.Data",
        })
    }

    /// Whether the value counts as true: not zero and not empty.
    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Nil | Self::NilElement => false,
            Self::Bool(value) => *value,
            Self::Int(_, value) => *value != 0,
            Self::Byte(value) => *value != 0,
            Self::Float(value) => *value != 0.0,
            Self::Time(_) | Self::Location(_) | Self::Pair(_) | Self::Alert(_) | Self::Data(_) => {
                true
            }
            _ => self.len().is_some_and(|len| len > 0),
        }
    }

    /// The number of bytes in a string or of items in a list or map. `None` for other types.
    pub(super) fn len(&self) -> Option<usize> {
        Some(match self {
            Self::Str(_, text) | Self::Bytes(text) => text.len(),
            Self::Strings { items, .. } => items.len(),
            Self::List(list) => list.items.len(),
            Self::Dict(dict) => dict.items.len(),
            Self::Kv(kv) => kv.len(),
            Self::Pairs(pairs) => pairs.len(),
            Self::Alerts { items, .. } => items.len(),
            _ => return None,
        })
    }

    /// The element at `index` of a string, bytes or a list.
    pub(super) fn element(&self, index: usize) -> Option<Self> {
        Some(match self {
            Self::Str(_, text) | Self::Bytes(text) => Self::Byte(*text.get(index)?),
            Self::Strings { items, .. } => Self::string(items.get(index)?.clone()),
            Self::List(list) => list.items.get(index)?.clone().into_element(),
            Self::Pairs(pairs) => Self::Pair(pairs.single(index)?),
            Self::Alerts { items, .. } => Self::Alert(Arc::clone(items.get(index)?)),
            _ => return None,
        })
    }

    /// Converts the value for storage in a `list` or `dict`.
    pub(super) fn into_element(self) -> Self {
        if matches!(self, Self::Nil) { Self::NilElement } else { self }
    }
}

fn nested_depth<'a>(items: impl Iterator<Item = &'a Value>) -> Result<usize, String> {
    let depth = 1 + items.map(Value::depth).max().unwrap_or_default();
    if depth > MAX_VALUE_DEPTH {
        return Err(format!("values nested more than {MAX_VALUE_DEPTH} deep"));
    }
    Ok(depth)
}
