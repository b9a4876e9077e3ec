//! A serde serializer that builds the tree for the YAML printer.
//!
//! Like Go's `omitempty`, it omits struct fields that are null, false, 0 or empty. [`Always`] and
//! `Some` keep a field regardless. A [`Source`] prints under its key, with the suffix `_file` for a
//! file. A field with an empty name is flattened into its parent.
//!
//! [`Source`]: crate::config::Source

use std::fmt;

use serde::ser::{self, Impossible, Serialize, Serializer};

/// A value to print.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum OutputNode {
    Null,
    /// A number or a boolean, and whether it is the zero value.
    Plain(String, bool),
    Text(String),
    List(Vec<Self>),
    Map(Vec<(String, Self)>),
    /// A value that is printed even if it is zero.
    Always(Box<Self>),
    /// An inline value or the path of its file.
    Source {
        is_file: bool,
        value: Box<Self>,
    },
}

impl OutputNode {
    fn is_zero(&self) -> bool {
        match self {
            Self::Null => true,
            Self::Plain(_, zero) => *zero,
            Self::Text(text) => text.is_empty(),
            Self::List(items) => items.is_empty(),
            Self::Map(pairs) => pairs.is_empty(),
            Self::Always(_) => false,
            Self::Source { value, .. } => value.is_zero(),
        }
    }
}

/// A field that is printed whatever its value.
pub struct Always<T>(pub T);

const ALWAYS: &str = "Always";

impl<T: Serialize> Serialize for Always<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(ALWAYS, &self.0)
    }
}

/// For `serialize_with`: the field is printed whatever its value.
pub fn always<T: Serialize, S: Serializer>(value: &T, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_newtype_struct(ALWAYS, value)
}

/// A value that cannot be represented, such as a mapping with a non-string key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(super) struct PrintError(String);

impl ser::Error for PrintError {
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self(message.to_string())
    }
}

pub(super) fn to_tree<T: Serialize + ?Sized>(value: &T) -> Result<OutputNode, PrintError> {
    value.serialize(TreeSerializer)
}

struct TreeSerializer;

macro_rules! numbers {
    ($($method:ident: $number:ty),*) => {
        $(fn $method(self, number: $number) -> Result<OutputNode, PrintError> {
            Ok(OutputNode::Plain(number.to_string(), number == <$number>::default()))
        })*
    };
}

/// Appends a struct field, applying the rules for omitting and flattening.
fn add_field(pairs: &mut Vec<(String, OutputNode)>, key: &str, value: OutputNode) {
    let with_suffix = |is_file: bool| if is_file { format!("{key}_file") } else { key.to_owned() };
    match value {
        OutputNode::Map(inner) if key.is_empty() => pairs.extend(inner),
        OutputNode::Always(inner) if key.is_empty() => add_field(pairs, key, *inner),
        value if value.is_zero() => {}
        OutputNode::Source { is_file, value } => pairs.push((with_suffix(is_file), *value)),
        OutputNode::Always(value) => match *value {
            OutputNode::Source { is_file, value } => pairs.push((with_suffix(is_file), *value)),
            value => pairs.push((key.to_owned(), value)),
        },
        value => pairs.push((key.to_owned(), value)),
    }
}

impl Serializer for TreeSerializer {
    type Ok = OutputNode;
    type Error = PrintError;
    type SerializeSeq = List;
    type SerializeTuple = Impossible<OutputNode, PrintError>;
    type SerializeTupleStruct = Impossible<OutputNode, PrintError>;
    type SerializeTupleVariant = Impossible<OutputNode, PrintError>;
    type SerializeMap = Pairs;
    type SerializeStruct = Pairs;
    type SerializeStructVariant = Impossible<OutputNode, PrintError>;

    numbers! {
        serialize_bool: bool, serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64,
        serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_f32: f32,
        serialize_f64: f64
    }

    fn serialize_char(self, value: char) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Text(value.to_string()))
    }

    fn serialize_str(self, value: &str) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Text(value.to_owned()))
    }

    fn serialize_bytes(self, _value: &[u8]) -> Result<OutputNode, PrintError> {
        Err(unsupported_type("bytes"))
    }

    fn serialize_none(self) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<OutputNode, PrintError> {
        Ok(match to_tree(value)? {
            // As in Go, an empty list is omitted even in `Some`. A source is omitted if its value
            // is zero.
            value @ (OutputNode::List(_) | OutputNode::Source { .. } | OutputNode::Always(_)) => {
                value
            }
            value => OutputNode::Always(Box::new(value)),
        })
    }

    fn serialize_unit(self) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Null)
    }

    fn serialize_unit_struct(self, _name: &'static str) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Null)
    }

    fn serialize_unit_variant(
        self,
        _name: &'static str,
        _index: u32,
        variant: &'static str,
    ) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Text(variant.to_owned()))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        value: &T,
    ) -> Result<OutputNode, PrintError> {
        Ok(match (name, to_tree(value)?) {
            (ALWAYS, value) => OutputNode::Always(Box::new(value)),
            (_, value) => value,
        })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        _index: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<OutputNode, PrintError> {
        let value = to_tree(value)?;
        if name == "Source" {
            return Ok(OutputNode::Source { is_file: variant == "file", value: Box::new(value) });
        }
        // A source prints in an enum variant as in a struct field.
        let value = match value {
            OutputNode::Source { .. } => value,
            _ => OutputNode::Always(Box::new(value)),
        };
        let mut pairs = Vec::new();
        add_field(&mut pairs, variant, value);
        Ok(OutputNode::Map(pairs))
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<List, PrintError> {
        Ok(List(Vec::with_capacity(length.unwrap_or(0))))
    }

    fn serialize_tuple(self, _length: usize) -> Result<Self::SerializeTuple, PrintError> {
        Err(unsupported_type("a tuple"))
    }

    fn serialize_tuple_struct(
        self,
        name: &'static str,
        _length: usize,
    ) -> Result<Self::SerializeTupleStruct, PrintError> {
        Err(unsupported_type(name))
    }

    fn serialize_tuple_variant(
        self,
        name: &'static str,
        _index: u32,
        _variant: &'static str,
        _length: usize,
    ) -> Result<Self::SerializeTupleVariant, PrintError> {
        Err(unsupported_type(name))
    }

    fn serialize_map(self, _length: Option<usize>) -> Result<Pairs, PrintError> {
        Ok(Pairs::default())
    }

    fn serialize_struct(self, _name: &'static str, _length: usize) -> Result<Pairs, PrintError> {
        Ok(Pairs::default())
    }

    fn serialize_struct_variant(
        self,
        name: &'static str,
        _index: u32,
        _variant: &'static str,
        _length: usize,
    ) -> Result<Self::SerializeStructVariant, PrintError> {
        Err(unsupported_type(name))
    }
}

fn unsupported_type(what: &str) -> PrintError {
    PrintError(format!("cannot serialize {what}"))
}

struct List(Vec<OutputNode>);

impl ser::SerializeSeq for List {
    type Ok = OutputNode;
    type Error = PrintError;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), PrintError> {
        self.0.push(to_tree(value)?);
        Ok(())
    }

    fn end(self) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::List(self.0))
    }
}

/// Collects map entries or struct fields. `key` waits for its value.
#[derive(Default)]
struct Pairs {
    pairs: Vec<(String, OutputNode)>,
    key: Option<String>,
}

impl ser::SerializeMap for Pairs {
    type Ok = OutputNode;
    type Error = PrintError;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), PrintError> {
        match to_tree(key)? {
            OutputNode::Text(key) | OutputNode::Plain(key, _) => self.key = Some(key),
            _ => return Err(PrintError("a key must be a string".to_owned())),
        }
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), PrintError> {
        self.pairs.push((self.key.take().unwrap_or_default(), to_tree(value)?));
        Ok(())
    }

    fn end(self) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Map(self.pairs))
    }
}

impl ser::SerializeStruct for Pairs {
    type Ok = OutputNode;
    type Error = PrintError;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        key: &'static str,
        value: &T,
    ) -> Result<(), PrintError> {
        add_field(&mut self.pairs, key, to_tree(value)?);
        Ok(())
    }

    fn end(self) -> Result<OutputNode, PrintError> {
        Ok(OutputNode::Map(self.pairs))
    }
}
