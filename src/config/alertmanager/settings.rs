//! Blocks whose keys are declared once: each with its type and with what it is if the file leaves it out.

use std::time::Duration;

use crate::config::go_duration::GoDuration;
use crate::config::http::Source;
use crate::config::url::ServiceUrl;
use crate::config::yaml::{Decode, Fields};

/// Declares a block of keys and how it is read. A key is written
///
/// - `title: String` if its type's zero value stands for a key that is left out,
/// - `title: String = template("…")` if something else does,
/// - `title: String => |key| …` where more is to be said: it gets the [`Key`], sees the keys above it as options, and gives
///   `None` after recording a fault,
///
/// with `as "type"` after its name if the file has another. All keys are read whatever is wrong with the others, so that
/// all faults are reported at once.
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

/// One key of a block while it is read.
pub(in crate::config) struct Key<'k, 'f> {
    pub(super) fields: &'k mut Fields<'f>,
    pub(super) name: &'static str,
    /// The key that names a file with the value.
    file: &'static str,
}

impl<'k, 'f> Key<'k, 'f> {
    pub(super) fn new(fields: &'k mut Fields<'f>, name: &'static str, file: &'static str) -> Self {
        Self { fields, name, file }
    }

    /// What `read` makes of the key.
    pub(super) fn read<T>(self, read: impl FnOnce(Self) -> Option<T>) -> Option<T> {
        read(self)
    }

    pub(super) fn or_default<T: Decode + Default>(self) -> T {
        self.fields.get_or_default(self.name)
    }

    pub(super) fn or<T: Decode>(self, default: T) -> T {
        self.fields.get_or(self.name, default)
    }

    /// A pointer of Go's: `default` if the key is left out, none if it is null.
    pub(super) fn pointer<T: Decode>(self, default: Option<T>) -> Option<T> {
        self.fields.pointer(self.name, default)
    }

    /// The text, or what inherits if it is left out or empty.
    pub(super) fn text_or(self, inherited: &str) -> Option<String> {
        Some(self.fields.text(self.name).unwrap_or_else(|| inherited.to_owned()))
    }

    /// A text that must be there.
    pub(super) fn text(self, missing: &str) -> Option<String> {
        let text = self.fields.text(self.name);
        self.needed(text, missing)
    }

    /// One of a few texts.
    pub(super) fn one_of(self, default: &str, known: &[&str], unknown: &str) -> Option<String> {
        let text = self.fields.get_or(self.name, default.to_owned());
        if !known.contains(&text.as_str()) {
            self.fields.fault_at_key(self.name, unknown);
        }
        Some(text)
    }

    /// A duration in Go's form; zero by default.
    pub(super) fn go_duration(self, default: Duration) -> Option<Duration> {
        let GoDuration(duration) = self.fields.get_or(self.name, GoDuration(default));
        Some(duration)
    }

    /// The mappings in the list at the key.
    pub(super) fn blocks<T>(self, decode: impl Fn(&mut Fields<'f>) -> Option<T>) -> Option<Vec<T>> {
        Some(self.fields.blocks(self.name, decode))
    }

    /// The value, or the file that has it: at most one of both keys may be there.
    pub(super) fn source<T: Decode>(&mut self) -> Option<Source<T>> {
        let value: Option<T> = self.fields.get_if_set(self.name);
        let path = self.fields.get_if_set(self.file);
        let (name, file) = (self.name, self.file);
        self.fields.at_most_one(
            &[name, file],
            &format!("at most one of {name} & {file} must be configured"),
        );
        value.map(Source::Inline).or_else(|| path.map(Source::File))
    }

    /// Like [`Self::source`], with the file joined to the directory of the configuration: the token becomes part of the
    /// HTTP client, where Alertmanager joins all paths.
    pub(super) fn joined_source<T: Decode>(&mut self) -> Option<Source<T>> {
        let unjoined = self.source()?;
        let path = self.fields.value_of(self.file).filter(|_| matches!(unjoined, Source::File(_)));
        match path {
            Some(path) => Decode::decode(&path.joining_paths(true)).map(Source::File),
            None => Some(unjoined),
        }
    }

    /// A value or its file, of which one must be there.
    pub(super) fn own_source<T: Decode>(mut self) -> Option<Source<T>> {
        let value = self.source();
        let missing = format!("one of {} or {} must be configured", self.name, self.file);
        self.needed(value, &missing)
    }

    /// A value or its file, or else what `global` has.
    pub(super) fn source_or<T: Decode + Clone>(
        mut self,
        global: &Option<Source<T>>,
        missing: &str,
    ) -> Option<Source<T>> {
        let value = self.source().or_else(|| global.clone());
        self.needed(value, missing)
    }

    /// A URL that is known, or the one in the file; none if that is null.
    pub(super) fn url(self, known: &str) -> Option<Option<ServiceUrl>> {
        Some(self.fields.pointer(self.name, ServiceUrl::new(known).ok()))
    }

    /// A URL, or else that of `global`.
    pub(super) fn url_or(self, global: &Option<ServiceUrl>, missing: &str) -> Option<ServiceUrl> {
        let url = self.fields.pointer(self.name, None).or_else(|| global.clone());
        self.needed(url, missing)
    }

    /// Records that a value is missing in the block, unless the key is there: then its own fault says what is wrong.
    pub(super) fn needed<T>(&self, value: Option<T>, missing: &str) -> Option<T> {
        if value.is_none() && self.fields.present(&[self.name, self.file]).is_empty() {
            self.fields.value().fault(missing);
        }
        value
    }
}

/// The template that calls the template `name`.
pub(super) fn template(name: &str) -> String {
    format!("{{{{ template \"{name}\" . }}}}")
}
