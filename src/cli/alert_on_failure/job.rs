//! Splits the arguments into labels, variables and a command, and starts that command.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Child, Command};

use rustix::io::Errno;

use super::output::Pipes;
use super::secrets::{is_secret, redact};
use super::{USAGE, typos, warn};
use crate::client::ApiLabelSet;
use crate::model::MatcherMode;

/// It has no `Debug`, because the variables can hold passwords.
pub(super) struct Job {
    pub(super) name: String,
    pub(super) labels: ApiLabelSet,
    variables: BTreeMap<String, OsString>,
    command: Vec<OsString>,
}

/// Why a job has no exit status of its own.
#[derive(Debug, thiserror::Error)]
pub(super) enum JobError {
    #[error("no command was given. Usage: {}", USAGE)]
    NoCommand,
    #[error("cannot run {program}: {source}")]
    Spawn { program: String, source: io::Error },
    #[error("cannot read the job's exit status: {0}")]
    Wait(io::Error),
}

impl JobError {
    /// The status that a shell reports.
    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Self::NoCommand => 2,
            Self::Spawn { source, .. } if source.kind() == ErrorKind::NotFound => 127,
            Self::Spawn { .. } => 126,
            Self::Wait(_) => 1,
        }
    }
}

impl Job {
    /// Warns of each word that may not do what the user meant.
    pub(super) fn parse(arguments: &[OsString]) -> Self {
        let name = arguments.first().map(|name| name.to_string_lossy().into_owned());
        let name = name.unwrap_or_default();
        let mut job = Self {
            name: name.clone(),
            labels: ApiLabelSet::new(),
            variables: BTreeMap::new(),
            command: Vec::new(),
        };
        job.set_label("alertname", OsStr::new(&name));
        job.set_label("instance", OsStr::from_bytes(rustix::system::uname().nodename().to_bytes()));

        let (labels, rest) = split_labels(arguments.get(1..).unwrap_or_default());
        let mut words = rest.iter().peekable();
        let has_separator = words.next_if(|word| *word == "--").is_some();
        for (name, value) in labels {
            let is_uppercase = !name.contains(|it: char| it.is_ascii_lowercase());
            if !has_separator && is_uppercase && is_variable_name(&name) {
                job.set_ambiguous(name, value);
                continue;
            }

            if is_secret(&name) {
                warn(&format!(
                    "{name} is a label, so it goes into the page. If it is a secret, move it after \
                     '--'."
                ));
            }
            job.set_label(&name, value);
        }

        while let Some((name, value)) =
            words.peek().and_then(|&word| assignment(word, is_variable_name))
        {
            job.variables.insert(name, value.to_owned());
            words.next();
        }
        job.command = words.cloned().collect();
        job
    }

    /// Without `--`, `ENV=prod` can be a label or a variable, so it becomes both.
    fn set_ambiguous(&mut self, name: String, value: &OsStr) {
        warn(&format!(
            "{name} is ambiguous. Write '-- {name}=VALUE COMMAND' for a variable, or \
             '{name}=VALUE -- COMMAND' for a label, which goes into the page."
        ));

        if !is_secret(&name) {
            self.set_label(&name, value);
        }
        if std::env::var_os(&name).is_none() {
            self.variables.entry(name).or_insert_with(|| value.to_owned());
        }
    }

    /// The name may be quoted, as for `tocsin alert add`. The value is taken literally.
    fn set_label(&mut self, name: &str, value: &OsStr) {
        let name = match MatcherMode::default().parse_one(&format!("{name}=\"\"")) {
            Ok(parsed) => parsed.value.name().to_owned(),
            Err(_) => name.to_owned(),
        };
        self.labels.insert(name, value.to_string_lossy().trim_end_matches('\n').to_owned());
    }

    /// Consumes `pipes`, so that they close when the job's processes have ended.
    pub(super) fn spawn(&self, pipes: Pipes) -> Result<Child, JobError> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Err(JobError::NoCommand);
        };
        let spawn = |command: &mut Command| {
            pipes.attach(command);
            command.args(arguments).envs(&self.variables).spawn()
        };

        let mut child = spawn(&mut Command::new(program));
        // Cron runs a script without `#!` through its shell, but the kernel rejects it.
        if child.as_ref().is_err_and(|error| Errno::from_io_error(error) == Some(Errno::NOEXEC)) {
            child = spawn(Command::new("/bin/sh").args(["-c", r#"exec "$0" "$@""#]).arg(program));
        }
        child.map_err(|source| JobError::Spawn { program: program.display().to_string(), source })
    }
}

/// Returns the labels, and the words from `--` or the command on.
fn split_labels(mut words: &[OsString]) -> (Vec<(String, &OsStr)>, &[OsString]) {
    let mut labels = Vec::new();
    let mut has_typo = false;
    while let [word, rest @ ..] = words {
        if let Some(label) = assignment(word, is_label_name) {
            labels.push(label);
        } else if typos::starts_with_typo(words, &labels, has_typo) {
            has_typo = true;
            warn(&format!(
                "ignoring '{}', which is neither LABEL=VALUE nor a command. Usage: {USAGE}",
                redact(&word.to_string_lossy())
            ));
        } else {
            break;
        }
        words = rest;
    }
    (labels, words)
}

pub(super) fn is_label(word: &OsStr) -> bool {
    assignment(word, is_label_name).is_some()
}

/// Splits `NAME=VALUE`, if `is_valid` accepts the name.
fn assignment(word: &OsStr, is_valid: fn(&str) -> bool) -> Option<(String, &OsStr)> {
    let bytes = word.as_bytes();
    let at = bytes.iter().position(|byte| *byte == b'=')?;
    let name = String::from_utf8_lossy(&bytes[..at]).into_owned();
    is_valid(&name).then(|| (name, OsStr::from_bytes(&bytes[at + 1..])))
}

/// A flag or a path is part of the command.
fn is_label_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with('-') && !name.contains('/')
}

fn is_variable_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_')
}
