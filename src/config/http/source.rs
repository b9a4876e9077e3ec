//! Values that are given inline or in a separate file.

use std::path::PathBuf;

use serde::Serialize;

use crate::config::yaml::{Decode, Fields};

/// An inline value, or a file that is read each time the value is needed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Source<T> {
    Inline(T),
    /// The file to read. Passwords, tokens and headers are trimmed.
    File(PathBuf),
}

impl<T: Default> Default for Source<T> {
    /// The empty value, used when both keys are missing.
    fn default() -> Self {
        Self::Inline(T::default())
    }
}

impl<T: Decode + Default + PartialEq> Source<T> {
    /// Like [`Self::decode_pair`], but also rejects the key `reference`. That key needs a secret
    /// manager, which only programs that embed Prometheus have.
    pub(crate) fn decode(
        fields: &mut Fields<'_>,
        inline: &'static str,
        file: &'static str,
        reference: &'static str,
    ) -> Option<Self> {
        let help = format!("use {inline} or {file}");
        fields.reject(&[reference], "cannot use secret ref without manager", &help);
        Self::decode_pair(fields, inline, file)
    }

    /// Decodes the key `inline` or `file`. Returns `None` if both are missing, and reports
    /// an error if both are set.
    pub(crate) fn decode_pair(
        fields: &mut Fields<'_>,
        inline: &'static str,
        file: &'static str,
    ) -> Option<Self> {
        let value: T = fields.get_or_default(inline);
        let path: PathBuf = fields.get_or_default(file);
        fields.not_both(inline, file);
        if !path.as_os_str().is_empty() {
            return Some(Self::File(path));
        }
        (value != T::default()).then_some(Self::Inline(value))
    }
}
