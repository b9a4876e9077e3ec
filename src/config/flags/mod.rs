//! Combines the command line with the key `flags` of a `tocsin.yml`.
//!
//! Each key becomes `--KEY=VALUE`, and the server's clap *definition* parses those together with the
//! command line. So a flag means the same in both places.

mod file;
pub(crate) mod key;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::error::ConfigError;

const CONFIG_FILE: &str = "config.file";

pub(crate) fn is_list(flag: &Arg) -> bool {
    matches!(flag.get_action(), ArgAction::Append)
}

/// How `--help` names the flag's value, such as `FILE`.
pub(crate) fn value_name(flag: &Arg) -> &str {
    flag.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str())
}

pub(crate) fn is_path(flag: &Arg) -> bool {
    matches!(value_name(flag), "FILE" | "DIR")
}

/// Returns true if no error may show the flag's value. A URL may have a token or a password, and
/// may be given in place of a path.
pub(crate) fn is_secret(flag: &Arg) -> bool {
    value_name(flag) == "URL" || is_path(flag)
}

/// Makes the last value of a repeated flag count, unless the flag is a list.
pub(crate) fn last_wins(flag: Arg) -> Arg {
    if is_list(&flag) {
        return flag;
    }
    let id = flag.get_id().clone();
    flag.overrides_with(id)
}

/// Why clap has rejected flags, without its usage text.
pub(crate) fn reason(error: &clap::Error) -> String {
    if let Some(cause) = std::error::Error::source(error) {
        return cause.to_string();
    }
    let text = error.to_string();
    text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned()
}

/// Flags by name, with their values as they were written.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Flags(BTreeMap<String, Vec<OsString>>);

/// A value may be a secret.
impl fmt::Debug for Flags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}

impl Flags {
    /// The server's flags on a command line.
    pub(crate) fn given(definition: &Command, matches: &ArgMatches) -> Self {
        let given = definition.get_arguments().filter_map(|flag| {
            let id = flag.get_id().as_str();
            matches.value_source(id).filter(|source| *source == ValueSource::CommandLine)?;
            let values = matches.get_raw(id)?.map(OsStr::to_owned).collect();
            Some((flag.get_long()?.to_owned(), values))
        });
        Self(given.collect())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    fn values(&self, name: &str) -> &[OsString] {
        self.0.get(name).map_or(&[], Vec::as_slice)
    }

    /// The values of `--config.file`.
    pub(crate) fn config_files(&self) -> Vec<PathBuf> {
        self.values(CONFIG_FILE).iter().map(PathBuf::from).collect()
    }

    /// Adds values to `--config.file`.
    pub(crate) fn with_config_files(mut self, files: &[PathBuf]) -> Self {
        for file in files {
            self.0.entry(CONFIG_FILE.to_owned()).or_default().push(file.into());
        }
        self
    }

    fn arguments(&self) -> impl Iterator<Item = OsString> {
        self.0.iter().flat_map(|(name, values)| values.iter().map(|value| argument(name, value)))
    }

    /// Each name, and `enable-feature=NAME` for each feature. A flag that is empty or false asks
    /// for nothing, and is left out.
    fn requests(&self) -> Vec<String> {
        let mut requests = Vec::new();
        for (name, values) in &self.0 {
            let Some(value) = values.iter().find(|it| !it.is_empty() && *it != "false") else {
                continue;
            };
            if name == "enable-feature" {
                let features = value.to_string_lossy();
                requests.extend(features.split(',').map(|it| format!("{name}={it}")));
            } else {
                requests.push(name.clone());
            }
        }
        requests
    }
}

fn argument(name: &str, value: &OsStr) -> OsString {
    let mut argument = OsString::from(format!("--{name}="));
    argument.push(value);
    argument
}

/// Where the options came from.
#[derive(Debug, Clone, Default)]
pub struct FlagSources {
    pub(crate) command_line: Flags,
    /// The file that has `flags`.
    pub(crate) file: Option<PathBuf>,
    /// The keys of that file that have no effect, because the command line sets them too.
    pub(crate) overridden: Vec<String>,
    /// The file's flags and the command line's together.
    merged: Flags,
}

impl FlagSources {
    /// Reads the `flags` of the files that the command line names. This blocks.
    pub(crate) fn read(definition: &Command, command_line: Flags) -> Result<Self, ConfigError> {
        let (file, in_file) = file::find(definition, &command_line)?.unzip();
        let lists = definition.get_arguments().filter(|flag| is_list(flag));
        let lists: HashSet<&str> = lists.filter_map(Arg::get_long).collect();

        let (mut merged, mut overridden) = (in_file.unwrap_or_default(), Vec::new());
        for (name, given) in &command_line.0 {
            let values = merged.0.entry(name.clone()).or_default();
            if !values.is_empty() && !lists.contains(name.as_str()) {
                overridden.push(name.clone());
                values.clear();
            }
            values.extend_from_slice(given);
        }

        if let Some(files) = merged.0.get_mut(CONFIG_FILE) {
            let mut seen = HashSet::new();
            files.retain(|file| seen.insert(identity(file.as_ref())));
        }
        Ok(Self { command_line, file, overridden, merged })
    }

    /// A command line with all the flags.
    pub(crate) fn arguments(&self) -> impl Iterator<Item = OsString> {
        self.merged.arguments()
    }

    /// See [`Flags::requests`].
    pub(crate) fn requests(&self) -> Vec<String> {
        self.merged.requests()
    }

    /// The names of the flags that differ in `other`.
    pub(crate) fn changes(&self, other: &Self) -> Vec<String> {
        let (old, new) = (&self.merged, &other.merged);
        let names: BTreeSet<&str> = old.names().chain(new.names()).collect();
        let changed = names.into_iter().filter(|name| old.values(name) != new.values(name));
        changed.map(str::to_owned).collect()
    }
}

/// The same for each spelling of a path. A symlink is not its target, because two links that have
/// the same target today may differ after a deployment.
pub(crate) fn identity(path: &Path) -> PathBuf {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve = || Some(absolute.parent()?.canonicalize().ok()?.join(absolute.file_name()?));
    resolve().unwrap_or(absolute)
}
