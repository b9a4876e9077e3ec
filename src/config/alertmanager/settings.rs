//! The `settings!` macro, which declares a config struct and its decoder together.

use std::time::Duration;

use crate::config::duration::GoDuration;
use crate::config::http::Source;
use crate::config::url::ServiceUrl;
use crate::config::yaml::{Decode, Fields};

/// Declares a config struct and its decoder. A field has one of three forms:
///
/// - `title: String` defaults to the type's zero value.
/// - `title: String = template("…")` has an explicit default.
/// - `title: String => |key| …` has a custom decoder. It receives the [`Key`], sees earlier fields
///   as `Option`s, and returns `None` after reporting an error.
///
/// Add `as "type"` after the field name if the YAML key differs. Every field is decoded even if
/// another fails, so that all errors are reported at once.
macro_rules! settings {
    (
        $(#[$about:meta])*
        $name:ident$(($inherited:ident: $from:ty))? {
            $($(#[$attribute:meta])* $key:ident $(as $written:literal)?: $type:ty $(= $default:expr)? $(=> $read:expr)?),*
            $(,)?
        }
    ) => {
        $(#[$about])*
        #[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
        pub struct $name {
            $(
                #[doc = concat!("`", stringify!($key), "`.")]
                $(#[$attribute])*
                $(#[serde(rename = $written)])?
                pub $key: $type,
            )*
        }

        impl $name {
            pub(in crate::config) fn decode(
                fields: &mut crate::config::yaml::Fields<'_>,
                $($inherited: $from,)?
            ) -> Option<Self> {
                $(
                    let key = settings!(@key fields, $key $($written)?);
                    let $key: Option<$type> = settings!(@read key $(= $default)? $(=> $read)?);
                )*
                Some(Self { $($key: $key?),* })
            }
        }
    };
    (@key $fields:ident, $key:ident) => { settings!(@key $fields, $key stringify!($key)) };
    (@key $fields:ident, $key:ident $written:expr) => {
        crate::config::alertmanager::settings::Key::new($fields, $written, concat!(stringify!($key), "_file"))
    };
    (@read $key:ident) => { Some($key.or_default()) };
    (@read $key:ident = $default:expr) => { Some($key.or($default)) };
    (@read $key:ident => $read:expr) => { $key.read($read) };
}

/// The key that is being decoded, with access to its block.
pub(in crate::config) struct Key<'k, 'f> {
    pub(super) fields: &'k mut Fields<'f>,
    pub(super) name: &'static str,
    /// The name of the matching `_file` key.
    file: &'static str,
}

impl<'k, 'f> Key<'k, 'f> {
    pub(super) fn new(fields: &'k mut Fields<'f>, name: &'static str, file: &'static str) -> Self {
        Self { fields, name, file }
    }

    /// Calls a custom decoder. Passing it through here gives its closure a parameter type.
    pub(super) fn read<T>(self, read: impl FnOnce(Self) -> Option<T>) -> Option<T> {
        read(self)
    }

    pub(super) fn or_default<T: Decode + Default>(self) -> T {
        self.fields.get_or_default(self.name)
    }

    pub(super) fn or<T: Decode>(self, default: T) -> T {
        self.fields.get_or(self.name, default)
    }

    /// Decodes like a Go pointer field: `default` if the key is missing, `None` if it is null.
    pub(super) fn pointer<T: Decode>(self, default: Option<T>) -> Option<T> {
        self.fields.pointer(self.name, default)
    }

    /// Returns the string, or `inherited` if it is missing or empty.
    pub(super) fn text_or(self, inherited: &str) -> Option<String> {
        Some(self.fields.text(self.name).unwrap_or_else(|| inherited.to_owned()))
    }

    /// Returns a required string.
    pub(super) fn text(self, missing: &str) -> Option<String> {
        let text = self.fields.text(self.name);
        self.require(text, missing)
    }

    /// Returns a string that must be one of `known`.
    pub(super) fn one_of(self, default: &str, known: &[&str], unknown: &str) -> Option<String> {
        let text = self.fields.get_or(self.name, default.to_owned());
        if !known.contains(&text.as_str()) {
            self.fields.error_at_value(self.name, unknown);
        }
        Some(text)
    }

    /// Returns a duration in Go syntax.
    pub(super) fn go_duration(self, default: Duration) -> Option<Duration> {
        let GoDuration(duration) = self.fields.get_or(self.name, GoDuration(default));
        Some(duration)
    }

    /// Decodes a list of mappings.
    pub(super) fn blocks<T>(self, decode: impl Fn(&mut Fields<'f>) -> Option<T>) -> Option<Vec<T>> {
        Some(self.fields.blocks(self.name, decode))
    }

    /// Returns the inline value or its file. Setting both keys is an error.
    pub(super) fn source<T: Decode>(&mut self) -> Option<Source<T>> {
        let value: Option<T> = self.fields.get_if_set(self.name);
        let path = self.fields.get_if_set(self.file);
        self.fields.not_both(self.name, self.file);
        value.map(Source::Inline).or_else(|| path.map(Source::File))
    }

    /// Like [`Self::source`], but resolves the file against the config's directory. The token
    /// becomes part of the HTTP client settings, where Alertmanager resolves all paths.
    pub(super) fn resolved_source<T: Decode>(&mut self) -> Option<Source<T>> {
        let unjoined = self.source()?;
        let path = self.fields.value_of(self.file).filter(|_| matches!(unjoined, Source::File(_)));
        match path {
            Some(path) => Decode::decode(&path.resolving_paths(true)).map(Source::File),
            None => Some(unjoined),
        }
    }

    /// Like [`Self::source`], but one of the two keys is required.
    pub(super) fn required_source<T: Decode>(mut self) -> Option<Source<T>> {
        let value = self.source();
        let missing = format!("one of {} or {} must be configured", self.name, self.file);
        self.require(value, &missing)
    }

    /// Like [`Self::source`], but falls back to the global value.
    pub(super) fn source_or<T: Decode + Clone>(
        mut self,
        global: &Option<Source<T>>,
        missing: &str,
    ) -> Option<Source<T>> {
        let value = self.source().or_else(|| global.clone());
        self.require_inherited(value, missing)
    }

    /// Returns the configured URL, `known` if the key is missing, or `None` if it is null.
    pub(super) fn url(self, known: &str) -> Option<Option<ServiceUrl>> {
        Some(self.fields.pointer(self.name, ServiceUrl::new(known).ok()))
    }

    /// Returns the configured URL, or else the global one.
    pub(super) fn url_or(self, global: &Option<ServiceUrl>, missing: &str) -> Option<ServiceUrl> {
        let url = self.fields.pointer(self.name, None).or_else(|| global.clone());
        self.require_inherited(url, missing)
    }

    /// Like [`Self::require`], for a value that `global` may provide. An invalid `global` counts as
    /// providing it, because its error would otherwise be repeated for every receiver.
    pub(super) fn require_inherited<T>(&self, value: Option<T>, missing: &str) -> Option<T> {
        if self.fields.value().has_errors_in("global") {
            value
        } else {
            self.require(value, missing)
        }
    }

    /// Reports `missing` if there is no value. A key that is present but invalid has already been
    /// reported.
    pub(super) fn require<T>(&self, value: Option<T>, missing: &str) -> Option<T> {
        if value.is_none() && self.fields.present(&[self.name, self.file]).is_empty() {
            self.fields.value().error(missing);
        }
        value
    }
}

/// Returns a template that invokes the template `name`.
pub(super) fn template(name: &str) -> String {
    format!("{{{{ template \"{name}\" . }}}}")
}
