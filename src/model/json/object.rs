//! Decodes a JSON object as Go decodes one into a struct. Names match in any case, unknown fields
//! are skipped, and a repeated field is decoded into the value that it already has.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, Visitor};

use super::request::{Text, in_field};

/// A type that is filled in one field at a time.
pub(super) trait Fields<'de> {
    /// Decodes the value of the field `name`, or calls [`skip`].
    fn read<A: MapAccess<'de>>(&mut self, name: Name<'_>, map: &mut A) -> Result<(), A::Error>;
}

/// The name of a field, as the client spelled it.
#[derive(Clone, Copy)]
pub(super) struct Name<'a>(&'a str);

impl Name<'_> {
    /// Compares with an ASCII name. Under Unicode case folding, the long s equals `s`.
    pub(super) fn is(self, known: &str) -> bool {
        self.0.eq_ignore_ascii_case(known)
            || (!self.0.is_ascii() && self.0.replace('ſ', "s").eq_ignore_ascii_case(known))
    }
}

pub(super) fn skip<'de, A: MapAccess<'de>>(map: &mut A) -> Result<(), A::Error> {
    map.next_value::<IgnoredAny>().map(drop)
}

/// Decodes a value that `null` leaves unchanged, as it does a string or a time in Go.
pub(super) fn set_unless_null<'de, A: MapAccess<'de>, T: serde::Deserialize<'de>>(
    field: &mut Option<T>,
    map: &mut A,
) -> Result<(), A::Error> {
    if let Some(value) = map.next_value()? {
        *field = Some(value);
    }
    Ok(())
}

/// Decodes an object into a new `T`.
pub(super) fn read_object<'de, D: Deserializer<'de>, T: Fields<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    let mut fields = T::default();
    Object(&mut fields).deserialize(deserializer)?;
    Ok(fields)
}

/// Decodes an object into an existing `T`, whose other fields keep their values.
pub(super) struct Object<'t, T>(pub(super) &'t mut T);

impl<'de, T: Fields<'de>> DeserializeSeed<'de> for Object<'_, T> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de, T: Fields<'de>> Visitor<'de> for Object<'_, T> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(Text(name)) = map.next_key()? {
            self.0.read(Name(&name), &mut map).map_err(|error| in_field(&name, &error))?;
        }
        Ok(())
    }
}
