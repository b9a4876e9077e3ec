//! Decodes a mapping key by key and reports unknown keys.

use std::path::Path;

use super::decode::Decode;
use super::value::{Value, read};
use crate::config::label_name::label_entries;
use crate::config::position::Position;
use crate::config::suggest::nearest;

/// Returns the keys that `decode` requests, so that no separate list has to be maintained.
pub fn known_keys<T>(decode: impl FnOnce(&mut Fields<'_>) -> T) -> Vec<&'static str> {
    let mut known = Vec::new();
    let ask = |root: &Value<'_>| {
        root.fields(|fields| {
            decode(fields);
            known.clone_from(&fields.requested);
        })
    };
    // Errors about missing keys are expected for empty input.
    drop(read(Path::new(""), "", ask));
    known
}

/// A mapping that is being decoded. Any key that was not requested by the end is reported as
/// unknown, so a decoder must request all its keys, even mutually exclusive ones.
pub struct Fields<'a> {
    value: Value<'a>,
    entries: Vec<(&'a str, Value<'a>)>,
    requested: Vec<&'static str>,
    /// Unsupported keys. They have their own error and are never suggested.
    unsupported: Vec<&'static str>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(value: Value<'a>, entries: Vec<(&'a str, Value<'a>)>) -> Self {
        Self { value, entries, requested: Vec::new(), unsupported: Vec::new() }
    }

    /// Where the mapping begins.
    #[must_use]
    pub fn position(&self) -> Position {
        self.value.position()
    }

    /// The mapping itself, for errors about the whole block.
    #[must_use]
    pub fn value(&self) -> &Value<'a> {
        &self.value
    }

    /// Returns the raw value, which may be null, or `None` if the key is missing.
    pub fn value_of(&mut self, key: &'static str) -> Option<Value<'a>> {
        self.ignore(&[key]);
        self.entries.iter().find(|(name, _)| *name == key).map(|(_, value)| value.clone())
    }

    /// Returns the raw value, unless the key is missing or null.
    pub fn non_null(&mut self, key: &'static str) -> Option<Value<'a>> {
        self.value_of(key).filter(|value| !value.is_null())
    }

    /// Decodes the value. Returns `None` if the key is missing, invalid, or null for a type without
    /// a zero value.
    pub fn get<T: Decode>(&mut self, key: &'static str) -> Option<T> {
        let value = self.value_of(key)?;
        if value.is_null() { T::null() } else { T::decode(&value) }
    }

    /// Decodes the value, or returns `default` if the key is missing. As in Go, null gives the zero
    /// value.
    pub fn get_or<T: Decode>(&mut self, key: &'static str, default: T) -> T {
        self.get(key).unwrap_or(default)
    }

    pub fn get_or_default<T: Decode + Default>(&mut self, key: &'static str) -> T {
        self.get(key).unwrap_or_default()
    }

    /// Decodes the value. Null and the empty string count as missing.
    pub fn get_if_set<T: Decode>(&mut self, key: &'static str) -> Option<T> {
        self.ignore(&[key]);
        T::decode(self.present(&[key]).first()?)
    }

    /// Returns the string, unless it is missing or empty.
    pub fn text(&mut self, key: &'static str) -> Option<String> {
        self.get_if_set(key)
    }

    /// Returns the elements of a list. Empty if the key is missing or null.
    pub fn items(&mut self, key: &'static str) -> Vec<Value<'a>> {
        self.value_of(key).map(|value| value.items()).unwrap_or_default()
    }

    /// Returns the entries of a mapping. Empty if the key is missing or null.
    pub fn entries(&mut self, key: &'static str) -> Vec<(&'a str, Value<'a>)> {
        self.value_of(key).map(|value| value.entries()).unwrap_or_default()
    }

    /// Like [`Self::entries`], for a map of labels.
    pub(crate) fn labels(&mut self, key: &'static str) -> Vec<(&'a str, Value<'a>)> {
        self.value_of(key).map(|value| label_entries(&value)).unwrap_or_default()
    }

    /// Like [`Self::items`], but reports `message` at each null element and skips it.
    pub fn non_null_items(
        &mut self,
        key: &'static str,
        message: &str,
    ) -> impl Iterator<Item = Value<'a>> {
        self.items(key).into_iter().filter(move |item| {
            if item.is_null() {
                item.error(message);
            }
            !item.is_null()
        })
    }

    /// Decodes a nested mapping. Returns `None` if it is missing, null or invalid.
    pub fn block<T, O: Into<Option<T>>>(
        &mut self,
        key: &'static str,
        decode: impl FnOnce(&mut Self) -> O,
    ) -> Option<T> {
        self.non_null(key)?.fields(decode)?.into()
    }

    /// Runs `decode` on an empty mapping at this mapping's position.
    pub fn empty_block<T>(&self, decode: impl FnOnce(&mut Self) -> T) -> Option<T> {
        Some(decode(&mut Self::new(self.value.clone(), Vec::new())))
    }

    /// Decodes a list of mappings. A null element is an error.
    pub fn blocks<T, O: Into<Option<T>>>(
        &mut self,
        key: &'static str,
        decode: impl Fn(&mut Self) -> O,
    ) -> Vec<T> {
        let items = self.non_null_items(key, "empty or null element");
        items.filter_map(|item| item.fields(&decode)?.into()).collect()
    }

    /// Decodes like a Go pointer field: `default` if the key is missing, `None` if it is null.
    pub fn pointer<T: Decode>(&mut self, key: &'static str, default: Option<T>) -> Option<T> {
        let value = self.value_of(key);
        value.map_or(default, |value| if value.is_null() { None } else { T::decode(&value) })
    }

    /// Returns the values of those `keys` that are set to something other than null or an empty
    /// string.
    #[must_use]
    pub fn present(&self, keys: &[&'static str]) -> Vec<Value<'a>> {
        let entries = self.entries.iter().filter(|(name, value)| {
            let zero =
                value.is_null() || value.scalar().is_some_and(|scalar| scalar.text.is_empty());
            keys.contains(name) && !zero
        });
        entries.map(|(_, value)| value.clone()).collect()
    }

    /// Reports an error at the second key if more than one of `keys` is present.
    pub fn at_most_one(&self, keys: &[&'static str], message: &str) {
        if let [_, second, ..] = self.present(keys).as_slice() {
            second.key_error(message);
        }
    }

    /// Reports an error if a value is set both inline and as a file.
    pub fn not_both(&self, inline: &'static str, file: &'static str) {
        self.at_most_one(&[inline, file], &format!("set either {inline} or {file}, not both"));
    }

    /// Reports an error at each of `keys` that is present.
    pub fn error_at_keys(&self, keys: &[&'static str], message: &str) {
        for value in self.present(keys) {
            value.key_error(message);
        }
    }

    /// Reports an error at the key's value, or at the mapping if the key is missing.
    pub fn error_at_value(&self, key: &'static str, message: &str) {
        match self.entries.iter().find(|(name, _)| *name == key) {
            Some((_, value)) => value.error(message),
            None => self.value.error(message),
        }
    }

    /// Reports an error with a hint at each of these unsupported keys that is present.
    pub fn reject(&mut self, keys: &[&'static str], message: &str, help: &str) {
        self.unsupported.extend(keys);
        for value in self.present(keys) {
            value.key_error_with_help(message, help);
        }
    }

    /// Accepts keys without validating their values.
    pub fn ignore(&mut self, keys: &[&'static str]) {
        for key in keys {
            if !self.requested.contains(key) {
                self.requested.push(key);
            }
        }
    }

    /// Accepts all keys that have not been requested, for mappings that allow any key.
    pub fn rest(&mut self) {
        self.entries.retain(|(name, _)| self.requested.contains(name));
    }

    pub(super) fn finish(self) {
        #[cfg(test)]
        super::schema_check::record(&self.value.key_path(), &self.requested);
        for (name, value) in &self.entries {
            let is_known = self.requested.contains(name) || self.unsupported.contains(name);
            if !is_known && !value.error_limit_reached() {
                let message = format!("field {name} not found");
                match nearest(name, self.requested.iter().copied()) {
                    Some(near) => {
                        value.key_error_with_help(message, format!("did you mean {near}?"))
                    }
                    None if self.requested.len() <= 12 => {
                        value.key_error_with_help(
                            message,
                            format!("expected one of: {}", self.requested.join(", ")),
                        );
                    }
                    None => value.key_error(message),
                }
            }
        }
    }
}
