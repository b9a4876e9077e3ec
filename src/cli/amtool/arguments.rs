//! Rewrites an amtool-style command line into one that clap can parse. amtool allows flags before
//! the command, has default subcommands (`alert` means `alert query`), and reads flag defaults from
//! a configuration file.
//!
//! The files are `$HOME/.config/amtool/config.yml` and `/etc/amtool/config.yml`. Each maps flag
//! names to values, and the first takes precedence. The environment overrides both.
//!
//! Those files usually name an Alertmanager, and `tocsin alert expire` must not go there. So they are
//! read only if the program's name is `amtool`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Command;

use crate::config::yaml::{Decode as _, read};
use crate::config::{ConfigError, text_file};
use crate::flags::SIDECAR_ADDRESS;
use crate::model::Endpoint;

/// A command with its subcommands.
struct Node {
    name: &'static str,
    default_child: Option<&'static str>,
    children: &'static [Self],
}

const fn leaf(name: &'static str) -> Node {
    Node { name, default_child: None, children: &[] }
}

const COMMANDS: &[Node] = &[
    Node {
        name: "alert",
        default_child: Some("query"),
        children: &[leaf("query"), leaf("add"), leaf("expire")],
    },
    Node {
        name: "silence",
        default_child: Some("query"),
        children: &[leaf("query"), leaf("add"), leaf("expire"), leaf("update"), leaf("import")],
    },
    Node {
        name: "config",
        default_child: Some("show"),
        children: &[
            leaf("show"),
            Node {
                name: "routes",
                default_child: Some("show"),
                children: &[leaf("show"), leaf("test")],
            },
        ],
    },
    Node { name: "cluster", default_child: Some("show"), children: &[leaf("show")] },
];

/// The flags of [`super::Amtool`], which may precede the command.
const WITH_VALUE: [&str; 8] = [
    "--date.format",
    "--alertmanager.url",
    "--tocsin.url",
    "--output",
    "-o",
    "--timeout",
    "--http.config.file",
    "--enable-feature",
];
const WITHOUT_VALUE: [&str; 4] = ["--verbose", "-v", "--version-check", "--no-version-check"];

pub(in crate::cli) const ALERTMANAGER_URL: &str = "alertmanager.url";
const TOCSIN_URL: &str = "tocsin.url";
pub(in crate::cli) const HTTP_CONFIG: &str = "http.config.file";

/// Flags, and the environment variables that supply them.
const VARIABLES: [(&str, &str); 3] = [
    (ALERTMANAGER_URL, "TOCSIN_URL"),
    (TOCSIN_URL, "TOCSIN_URL"),
    (HTTP_CONFIG, "TOCSIN_HTTP_CONFIG_FILE"),
];

/// The flags that the environment or one file sets.
type Settings = BTreeMap<String, String>;

/// Moves the command to the front, adds default subcommands and adds the flags from the environment
/// and the configuration files. Without a URL, `alert` and `silence` use the local sidecar.
pub(in crate::cli) fn normalise(
    arguments: Vec<OsString>,
    program: fn() -> Command,
) -> Result<Vec<OsString>, ConfigError> {
    let Some((path, rest)) = command_first(&arguments) else {
        return Ok(with_client_flags(arguments, program));
    };

    let program = program();
    let mut command = &program;
    for name in &path {
        let Some(child) = command.find_subcommand(name) else { return Ok(arguments) };
        command = child;
    }

    let mut sources: Vec<Settings> = vec![from_environment().collect()];
    if arguments.first().is_some_and(|name| Path::new(name).ends_with("amtool")) {
        sources.extend(from_files(&files())?);
    } else if matches!(path[..], ["alert" | "silence", ..]) {
        sources.push([(ALERTMANAGER_URL.to_owned(), format!("http://{SIDECAR_ADDRESS}"))].into());
    }

    let mut normalised: Vec<OsString> = arguments.first().cloned().into_iter().collect();
    normalised.extend(path.iter().map(OsString::from));
    normalised.extend(missing_flags(sources, command, &rest));
    normalised.extend(rest);
    Ok(normalised)
}

/// Adds the environment's flags to a command that has `--tocsin.url`.
fn with_client_flags(mut arguments: Vec<OsString>, program: fn() -> Command) -> Vec<OsString> {
    let name = arguments.get(1).and_then(|name| name.to_str());
    let Some(name) = name.filter(|name| !name.starts_with('-')) else { return arguments };
    let program = program();
    let connects = |command: &&Command| {
        command.get_arguments().any(|flag| flag.get_long() == Some(TOCSIN_URL))
    };
    let Some(command) = program.find_subcommand(name).filter(connects) else { return arguments };

    let rest = arguments.split_off(2);
    arguments.extend(missing_flags(vec![from_environment().collect()], command, &rest));
    arguments.extend(rest);
    arguments
}

/// Returns true if a normalised command line runs a command that amtool also has.
pub(in crate::cli) fn is_command(arguments: &[OsString]) -> bool {
    let is_ours =
        |word: &OsString| word == "template" || COMMANDS.iter().any(|node| word == node.name);
    arguments.get(1).is_some_and(is_ours)
}

/// Splits a command line into the command's path and the other arguments. Returns `None` if it is
/// not an amtool command, or asks for the help of a command group.
fn command_first(arguments: &[OsString]) -> Option<(Vec<&'static str>, Vec<OsString>)> {
    let mut path = Vec::new();
    let mut rest = Vec::new();
    let mut children = COMMANDS;
    let mut default_child = None;
    let mut words = arguments.get(1..)?.iter().peekable();

    while let Some(word) = words.peek().and_then(|word| word.to_str()) {
        if WITH_VALUE.contains(&word) {
            rest.extend(words.by_ref().take(2).cloned());
            continue;
        }
        let flag = word.split('=').next().unwrap_or_default();
        if WITHOUT_VALUE.contains(&flag) || WITH_VALUE.contains(&flag) {
            rest.extend(words.next().cloned());
            continue;
        }

        let Some(node) = children.iter().find(|node| node.name == word) else { break };
        path.push(node.name);
        (children, default_child) = (node.children, node.default_child);
        words.next();
    }

    let left: Vec<OsString> = words.cloned().collect();
    let help = left.first().is_some_and(|word| word == "-h" || word == "--help");
    if path.is_empty() || (help && default_child.is_some()) {
        return None;
    }

    while let Some(name) = default_child {
        path.push(name);
        default_child =
            children.iter().find(|node| node.name == name).and_then(|node| node.default_child);
    }

    rest.extend(left);
    Some((path, rest))
}

/// The flags of `command` that are in `sources` but not in `given`.
fn missing_flags(sources: Vec<Settings>, command: &Command, given: &[OsString]) -> Vec<OsString> {
    let given: Vec<&str> =
        given.iter().filter_map(|word| word.to_str()).take_while(|word| *word != "--").collect();
    let defaults = merge(sources, given_url(&given));

    let known = command.get_arguments().filter_map(|argument| {
        let long = argument.get_long()?;
        let value = defaults.get(long)?;
        let aliases = argument.get_all_aliases().unwrap_or_default();
        let is_given = given.iter().any(|word| {
            let name = word.split('=').next().unwrap_or_default();
            let name = name.strip_prefix("--no-").or_else(|| name.strip_prefix("--"));
            name.is_some_and(|name| name == long || aliases.contains(&name))
                || argument.get_short().is_some_and(|short| {
                    !word.starts_with("--")
                        && word.strip_prefix('-').is_some_and(|word| word.starts_with(short))
                })
        });

        let takes_value = argument.get_action().takes_values();
        match (is_given, takes_value, value.as_str()) {
            (true, ..) => None,
            (false, true, value) => Some(OsString::from(format!("--{long}={value}"))),
            (false, false, "true") => Some(OsString::from(format!("--{long}"))),
            (false, false, _) => None,
        }
    });
    known.collect()
}

/// Merges the sources, of which the first takes precedence. One that names a server gives its
/// credentials to no other.
pub(in crate::cli) fn merge(sources: Vec<Settings>, given_url: Option<&str>) -> Settings {
    let mut url = given_url.map(str::to_owned);
    let mut merged = Settings::new();
    for mut source in sources {
        if let Some(own) = source.get(ALERTMANAGER_URL)
            && !is_same_server(own, url.get_or_insert_with(|| own.clone()))
        {
            source.remove(HTTP_CONFIG);
        }
        source.append(&mut merged);
        merged = source;
    }
    merged
}

fn given_url<'a>(given: &[&'a str]) -> Option<&'a str> {
    given.iter().enumerate().rev().find_map(|(index, &word)| {
        let (flag, value) = match word.split_once('=') {
            Some(pair) => pair,
            None => (word, *given.get(index + 1)?),
        };
        [ALERTMANAGER_URL, TOCSIN_URL].contains(&flag.strip_prefix("--")?).then_some(value)
    })
}

fn is_same_server(one: &str, other: &str) -> bool {
    let server = |text| {
        let endpoint = Endpoint::parse(text).ok()?;
        Some((endpoint.unix_socket().map(Path::to_owned), endpoint.url("").origin()))
    };
    one == other || server(one).is_some_and(|one| Some(one) == server(other))
}

/// The flags that the environment sets. An empty variable counts as unset.
pub(in crate::cli) fn from_environment() -> impl Iterator<Item = (String, String)> {
    VARIABLES.into_iter().filter_map(|(flag, variable)| {
        let value = std::env::var_os(variable).filter(|value| !value.is_empty())?;
        Some((flag.to_owned(), value.to_string_lossy().into_owned()))
    })
}

fn files() -> Vec<PathBuf> {
    let home =
        std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".config/amtool/config.yml"));
    home.into_iter().chain([PathBuf::from("/etc/amtool/config.yml")]).collect()
}

/// Reads the files that exist.
fn from_files(files: &[PathBuf]) -> Result<Vec<Settings>, ConfigError> {
    files.iter().filter(|file| file.exists()).map(|file| load(file)).collect()
}

fn load(file: &Path) -> Result<Settings, ConfigError> {
    let text = text_file::read(file).map_err(|error| ConfigError::read(file, error))?;
    if text.trim().is_empty() {
        return Ok(Settings::new());
    }

    let mut settings = read(file, &text, Settings::decode)?;
    if let Some(value) = settings.remove("comment_required") {
        settings.insert("require-comment".to_owned(), value);
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::CommandLine;

    fn first(words: &[&str]) -> Option<String> {
        let words: Vec<OsString> = ["tocsin"].iter().chain(words).map(OsString::from).collect();
        let (path, rest) = command_first(&words)?;
        let rest: Vec<_> = rest.iter().map(|word| word.to_string_lossy().into_owned()).collect();
        Some(format!("{} | {}", path.join(" "), rest.join(" ")))
    }

    #[test]
    fn the_command_is_moved_first_and_completed() {
        let cases: [(&[&str], &str); 7] = [
            (&["alert"], "alert query | "),
            (&["alert", "foo"], "alert query | foo"),
            (&["-o", "json", "alert", "add", "foo"], "alert add | -o json foo"),
            (
                &["--alertmanager.url=x", "config", "--timeout", "1s", "routes", "test", "a=b"],
                "config routes test | --alertmanager.url=x --timeout 1s a=b",
            ),
            (&["config", "routes"], "config routes show | "),
            (&["silence", "-q", "expire"], "silence query | -q expire"),
            (&["cluster", "show", "--help"], "cluster show | --help"),
        ];
        for (words, expected) in cases {
            assert_eq!(first(words).as_deref(), Some(expected), "{words:?}");
        }
        assert_eq!(first(&["--config.file=x"]), None);
        assert_eq!(first(&["silence", "--help"]), None);
        assert_eq!(first(&["queues"]), None);
    }

    #[test]
    fn config_files_supply_missing_flags() {
        let directory = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let mine = file(
            "mine",
            "alertmanager.url: http://mine\ncomment_required: \"false\"\nauthor: me\n",
        );
        let all = file("all", "alertmanager.url: http://all\noutput: extended\nunknown: x\n");
        let defaults = from_files(&[mine, PathBuf::from("/nowhere"), all]).unwrap();
        let program = CommandLine::command();
        let command = program.find_subcommand("silence").unwrap().find_subcommand("add").unwrap();
        let given = ["-ojson", "foo"].map(OsString::from);
        let mut flags = missing_flags(defaults, command, &given);
        flags.sort();
        assert_eq!(
            flags,
            ["--alertmanager.url=http://mine", "--author=me", "--require-comment=false"]
        );
        assert!(from_files(&[file("bad", "- a\n")]).is_err());
    }
}
