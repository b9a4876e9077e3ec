//! Splits the arguments into labels, variables and a command, and starts that command.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind, PipeWriter};
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Child, Command};

use rustix::io::Errno;

use super::USAGE;
use super::report::{CANNOT_RUN, NOT_FOUND};
use crate::model::{ApiLabelSet, MatcherMode};

/// The builtins with which a line in a crontab commonly starts.
const BUILTINS: [&str; 10] =
    [".", "cd", "command", "eval", "exec", "export", "set", "source", "ulimit", "umask"];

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
    #[error("unknown flag {0}, so the job was not run. Usage: {usage}", usage = USAGE)]
    UnknownFlag(String),
    #[error("cannot run '{program}': {source}{}", hint(.program, .source))]
    Spawn { program: String, source: io::Error },
    #[error("cannot read the job's exit status: {0}")]
    Wait(io::Error),
}

impl JobError {
    /// The status that a shell reports.
    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Self::NoCommand | Self::UnknownFlag(_) => 2,
            Self::Spawn { source, .. } if source.kind() == ErrorKind::NotFound => NOT_FOUND,
            Self::Spawn { .. } => CANNOT_RUN,
            Self::Wait(_) => 1,
        }
    }
}

/// What to do about a command that was not found.
fn hint(program: &str, error: &io::Error) -> String {
    if error.kind() != ErrorKind::NotFound {
        String::new()
    } else if BUILTINS.contains(&program) || program.contains(' ') {
        ". Only a shell can run that, so write: -- bash -c 'COMMAND LINE'".to_owned()
    } else if program.contains('/') {
        String::new()
    } else {
        format!(
            ". The first word that is no assignment is the command, and must be on PATH. Usage: \
             {USAGE}"
        )
    }
}

impl Job {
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
            // `PGPASSWORD=secret job` must not put the password into a label.
            let is_uppercase = !name.contains(|it: char| it.is_ascii_lowercase());
            if !has_separator && is_uppercase && is_variable_name(&name) {
                job.variables.insert(name, value.to_owned());
            } else {
                job.set_label(&name, value);
            }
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

    /// The name may be quoted, as for `tocsin alert add`. The value is taken literally.
    fn set_label(&mut self, name: &str, value: &OsStr) {
        let name = match MatcherMode::default().parse_one(&format!("{name}=\"\"")) {
            Ok(parsed) => parsed.value.name().to_owned(),
            Err(_) => name.to_owned(),
        };
        self.labels.insert(name, value.to_string_lossy().trim_end_matches('\n').to_owned());
    }

    /// Consumes `stderr`, so that it closes when the job's processes have ended.
    pub(super) fn spawn(&self, stderr: Option<PipeWriter>) -> Result<Child, JobError> {
        let Some((program, arguments)) = self.command.split_first() else {
            return Err(JobError::NoCommand);
        };
        let spawn = |command: &mut Command| {
            if let Some(Ok(pipe)) = stderr.as_ref().map(PipeWriter::try_clone) {
                command.stderr(pipe);
            }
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
    while let [word, rest @ ..] = words
        && let Some(label) = assignment(word, is_label_name)
    {
        labels.push(label);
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
