//! Finds the key `flags`, apart from the rest of its file.

use std::path::Path;

use crate::config::error::ConfigError;
use crate::config::position::Position;
use crate::config::variables;
use crate::config::yaml::{Input, Value, read_with_remarks};

pub(crate) const KEY: &str = "flags";

fn section<'a>(root: &Value<'a>) -> Option<Value<'a>> {
    root.entries().into_iter().find(|(key, _)| *key == KEY).map(|(_, value)| value)
}

/// Looks at the value of `flags`, whatever errors the file has. Returns `None` without that key,
/// and if the file is not YAML.
pub(crate) fn peek<T>(path: &Path, text: &str, look: impl FnOnce(&Value<'_>) -> T) -> Option<T> {
    let mut found = None;
    drop(read_with_remarks(path, text.into(), None, |root| {
        found = section(root).map(|value| look(&value));
        Some(())
    }));
    found
}

/// Where the file has `flags`.
pub(crate) fn position(path: &Path, text: &str) -> Option<Position> {
    peek(path, text, |value| value.position())
}

/// Rejects each top-level key that is the name of a flag. Without this error, a startup would disable
/// the file's other keys and run without the flag.
pub(super) fn reject_unindented(
    path: &Path,
    text: &str,
    is_flag: impl Fn(&str) -> bool,
) -> Result<(), ConfigError> {
    let mut has_flag = false;
    let result = read_with_remarks(path, text.into(), None, |root| {
        for (_, value) in root.entries().iter().filter(|(name, _)| is_flag(name)) {
            value.key_error_with_help("this is a flag", "indent it under `flags` in tocsin.yml");
            has_flag = true;
        }
        Some(())
    });
    // The loader reports the errors of any other file.
    if has_flag { result.map(drop) } else { Ok(()) }
}

/// Decodes the value of `flags`, and no other key. An error in another key must not stop a startup.
pub(crate) fn read<T: Default>(
    path: &Path,
    text: &str,
    expand_env: bool,
    decode: impl FnOnce(&Value<'_>) -> T,
) -> Result<T, ConfigError> {
    let input =
        Input { section: Some(KEY), ..Input::new(text, variables::from_process(expand_env)) };
    let decode = |root: &Value<'_>| Some(section(root).map(|it| decode(&it)).unwrap_or_default());
    read_with_remarks(path, input, None, decode).map(|(decoded, _remarks)| decoded)
}
