//! Reads the key `flags`, and reports each mistake at its position.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Arg, Command};

use super::{Flags, argument, identity, is_list, is_path, is_secret, key, reason, value_name};
use crate::config::paths::resolve_path;
use crate::config::yaml::{Decode as _, NodeKind, Value};
use crate::config::{ConfigError, nearest, text_file};

const EXPAND_ENV: &str = "config.expand-env";
const FORM: &str = "write each flag as `name: value`, such as `log.level: debug`";

/// Returns the file in `--config.file` that has `flags`, and those flags.
///
/// A file that cannot be read or is not YAML has none here. The loader reports its error.
pub(super) fn find(
    definition: &Command,
    command_line: &Flags,
) -> Result<Option<(PathBuf, Flags)>, ConfigError> {
    let mut found: Option<(PathBuf, Flags)> = None;
    // A pipe can be read only once.
    for path in command_line.config_files().into_iter().filter(|path| path.is_file()) {
        let Ok(text) = text_file::read(&path) else { continue };
        key::reject_unindented(&path, &text, |name| flag_named(definition, name).is_some())?;

        let Some(position) = key::position(&path, &text) else { continue };
        match &found {
            None => found = Some((path.clone(), read(definition, &path, &text, command_line)?)),
            Some((first, _)) if identity(first) == identity(&path) => {}
            Some((first, _)) => {
                let first = first.display();
                let message = format!("flags: already set in {first}; move both into one file");
                return Err(ConfigError::at(&position, message));
            }
        }
    }
    Ok(found)
}

fn flag_named<'a>(definition: &'a Command, name: &str) -> Option<&'a Arg> {
    definition.get_arguments().find(|flag| flag.get_long() == Some(name))
}

fn read(
    definition: &Command,
    path: &Path,
    text: &str,
    command_line: &Flags,
) -> Result<Flags, ConfigError> {
    let expand_env = match command_line.values(EXPAND_ENV).last() {
        Some(value) => value == "true",
        None => {
            let is_set = |flags: &Value<'_>| bool::decode(&flags.get(EXPAND_ENV)?);
            key::peek(path, text, is_set).flatten().unwrap_or(false)
        }
    };
    let directory = path.parent().unwrap_or(path);
    key::read(path, text, expand_env, |flags| decode(definition, flags, directory))
}

fn decode(definition: &Command, section: &Value<'_>, directory: &Path) -> Flags {
    let mut flags = Flags::default();
    // `--heartbeat.url=URL` would be taken for a string or a key, and appear in the error.
    let entries = if section.is_mapping() { section.entries() } else { Vec::new() };
    let is_mapping = section.is_mapping() || section.is_null();
    if !is_mapping || entries.iter().any(|(name, _)| name.contains(['=', ' '])) {
        section.secret_error(FORM);
        return flags;
    }

    let mut parser = definition.clone();
    for (name, value) in entries {
        let Some(flag) = flag_named(definition, name) else {
            let names = definition.get_arguments().filter_map(Arg::get_long);
            let help = match nearest(name.trim_start_matches('-'), names) {
                Some(near) => format!("did you mean {near}?"),
                None => "`tocsin --help` lists the flags".to_owned(),
            };
            value.key_error_with_help("unknown flag", help);
            continue;
        };

        let texts = items(flag, &value).into_iter().filter_map(|it| text(flag, &it, &mut parser));
        let values = Vec::from_iter(texts.map(|text| resolve(flag, text, directory)));
        if !values.is_empty() {
            flags.0.insert(name.to_owned(), values);
        }
    }
    flags
}

/// A list may be written as its only item.
fn items<'a>(flag: &Arg, value: &Value<'a>) -> Vec<Value<'a>> {
    let is_sequence = matches!(value.kind(), NodeKind::Sequence(_));
    if is_list(flag) && (is_sequence || value.is_null()) {
        value.items()
    } else if value.scalar().is_none() {
        let expected = if is_list(flag) { "a string or a list" } else { "one value" };
        let found = if is_sequence { "a list" } else { "a mapping; quote a value with braces" };
        value.secret_error(format!("must be {expected}, not {found}"));
        Vec::new()
    } else {
        vec![value.clone()]
    }
}

/// Returns the value as it would be on the command line, if `parser` accepts it.
fn text(flag: &Arg, value: &Value<'_>, parser: &mut Command) -> Option<String> {
    if value.is_null() {
        value.key_error_with_help("the value is missing", "for an empty value, write \"\"");
        return None;
    }
    let text = match value_name(flag) {
        "BOOL" => bool::decode(value)?.to_string(),
        _ => String::decode(value)?,
    };

    let name = flag.get_long()?;
    let Err(error) = parser.try_get_matches_from_mut([argument(name, text.as_ref())]) else {
        return Some(text);
    };
    if is_secret(flag) {
        value.secret_error(reason(&error));
    } else {
        value.error(reason(&error));
    }
    None
}

/// Makes a path relative to the file.
fn resolve(flag: &Arg, text: String, directory: &Path) -> OsString {
    match (value_name(flag), text.strip_prefix("unix:")) {
        _ if is_path(flag) => resolve_path(directory, &text).into(),
        ("ADDRESS", Some(socket)) => {
            let mut address = OsString::from("unix:");
            address.push(resolve_path(directory, socket));
            address
        }
        _ => text.into(),
    }
}
