//! Hints for mistyped commands. Where a subcommand is optional, a wrong one is read as an alert
//! name, so clap cannot suggest the right one.

use std::ffi::OsString;

use anyhow::anyhow;
use clap::error::{ContextKind, ErrorKind};

use super::terminal;
use crate::config::nearest;
use crate::model::{Matchers, printable_line};

pub(super) const NEEDS_RECEIVERS: &str = "this needs receivers, but tocsin only forwards alerts: \
    ask an Alertmanager, with --alertmanager.url";

const LIST: &[&str] = &["query", "list", "ls", "show", "get"];
const ADD: &[&str] = &["add", "create", "new", "send", "push", "fire"];
const EXPIRE: &[&str] = &["expire", "resolve", "delete", "remove", "rm", "clear", "close"];

/// Each command, with the words that a user may try for it.
const SYNONYMS: &[(&str, &[&str])] = &[
    ("alert query", LIST),
    ("alert add", ADD),
    ("alert expire", EXPIRE),
    ("silence query", LIST),
    ("silence add", ADD),
    ("silence expire", EXPIRE),
    ("silence update", &["update", "edit", "extend"]),
    ("silence import", &["import"]),
    ("rejected", LIST),
    ("rejected retry", &["retry", "resend"]),
    ("history show", &["show", "get"]),
    ("history export", &["export"]),
    ("history", LIST),
];

/// Returns true if this configuration, from `GET /api/v2/status`, is an empty YAML document.
pub(super) fn lacks_receivers(config: &str) -> bool {
    config.lines().all(|line| line.starts_with('#'))
}

/// Returns a hint if the first of the `arguments` of `command` looks like a subcommand.
fn subcommand_hint(command: &str, arguments: &[String]) -> Option<String> {
    // Most alert names are capitalized.
    let word = arguments.first().filter(|word| word.bytes().all(|it| it.is_ascii_lowercase()))?;
    let (meant, _) = SYNONYMS.iter().find(|(meant, words)| {
        meant.starts_with(command) && nearest(word, words.iter().copied()).is_some()
    })?;
    Some(format!("{word:?} was read as an alert name. Did you mean `tocsin {meant}`?"))
}

/// Replaces the error of a selector that starts with a mistyped subcommand.
pub(super) fn selector_error(
    command: &str,
    arguments: &[String],
    error: anyhow::Error,
) -> anyhow::Error {
    subcommand_hint(command, arguments).map_or(error, |hint| anyhow!(hint))
}

/// Follows an empty result with the hint for a mistyped subcommand, if there is one.
pub(super) fn note_subcommand(command: &str, arguments: &[String]) {
    if let Some(hint) = subcommand_hint(command, arguments) {
        terminal::note(&hint);
    }
}

/// Names the filters of an empty result, if it has any. `flags` are names and values, which are
/// empty if not given. The note goes to standard error, because programs parse the result.
pub(super) fn note_no_match(what: &str, matchers: &Matchers, flags: &[(&str, &str)]) {
    let mut filters = Vec::new();
    if !matchers.is_empty() {
        filters.push(matchers.to_string());
    }
    for (flag, value) in flags.iter().filter(|(_, value)| !value.is_empty()) {
        filters.push(format!("--{flag}={value}"));
    }

    if !filters.is_empty() {
        let filters = printable_line(&filters.join(" and "));
        terminal::note(&format!("Note: no {what} matches {filters}."));
    }
}

/// Returns a better message for an unknown flag where clap's would mislead. `arguments` are
/// normalised, and start with the program name.
pub(super) fn unknown_flag(arguments: &[OsString], error: &clap::Error) -> Option<String> {
    if error.kind() != ErrorKind::UnknownArgument {
        return None;
    }
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let command = arguments.get(1)?.to_str()?;

    // `query` is the default subcommand, which normalising has added.
    let mut words = arguments.iter().skip(2).filter_map(|word| word.to_str());
    let word = words.find(|word| !word.starts_with('-') && *word != "query")?;
    if SYNONYMS.iter().any(|(known, _)| known.split_once(' ') == Some((command, word))) {
        return None;
    }
    let hint = subcommand_hint(command, &[word.to_owned()])?;
    Some(format!("unexpected argument '{flag}' found. {hint}\n"))
}
