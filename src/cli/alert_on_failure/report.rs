//! Turns a run into alerts. They quote nothing from the job's command line or environment, because
//! any word can be a password.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;

use tokio::time::Instant;

use super::signals;
use crate::model::{ApiLabelSet, ApiTime, PostableAlert, format_duration, utc};
use crate::net::clock::now;
use crate::spool::{FIRING_DURATION, RESOLVE_MARGIN};

/// The status of `timeout` after it has stopped its command.
const TIMED_OUT: u8 = 124;
pub(super) const CANNOT_RUN: u8 = 126;
pub(super) const NOT_FOUND: u8 = 127;
/// A shell adds this to the number of the signal that killed a command.
const KILLED_OFFSET: i32 = 128;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Exited(u8),
    Killed(i32),
}

impl From<ExitStatus> for End {
    fn from(status: ExitStatus) -> Self {
        match status.signal() {
            Some(signal) => Self::Killed(signal),
            None => Self::Exited(status.code().and_then(|it| it.try_into().ok()).unwrap_or(1)),
        }
    }
}

impl End {
    pub(super) fn exit_code(self) -> u8 {
        match self {
            Self::Exited(code) => code,
            Self::Killed(signal) => (KILLED_OFFSET + signal).try_into().unwrap_or(u8::MAX),
        }
    }

    /// `stop_signal` is one that this process received while the job ran.
    fn summary(self, stop_signal: Option<i32>) -> String {
        let mut parts = vec![format!("The job exited with status {}", self.exit_code())];
        if let Some(name) = stop_signal.and_then(signals::name) {
            parts.push(format!("after {name}"));
        }
        if let Some(meaning) = self.meaning(stop_signal) {
            parts.push(format!("({meaning})"));
        }
        parts.join(" ")
    }

    fn meaning(self, stop_signal: Option<i32>) -> Option<String> {
        match self {
            Self::Exited(TIMED_OUT) => Some("timed out".to_owned()),
            Self::Exited(CANNOT_RUN) => Some("a command cannot be run".to_owned()),
            Self::Exited(NOT_FOUND) => Some("a command was not found".to_owned()),
            // A script passes on the status of its killed command, but may also have chosen it.
            Self::Exited(code) => {
                let name = signals::name(i32::from(code) - KILLED_OFFSET)?;
                Some(format!("probably killed by {name}"))
            }
            Self::Killed(signal) if stop_signal == Some(signal) => Some("killed".to_owned()),
            Self::Killed(signal) => match signals::name(signal) {
                Some(name) => Some(format!("killed by {name}")),
                None => Some(format!("killed by signal {signal}")),
            },
        }
    }
}

/// Writes the alerts of one run.
pub(super) struct Report<'a> {
    labels: &'a ApiLabelSet,
    started: Instant,
    /// A sentence that says where the job's output is.
    output: String,
}

impl<'a> Report<'a> {
    pub(super) fn start(labels: &'a ApiLabelSet) -> Self {
        Self { labels, started: Instant::now(), output: locate_output() }
    }

    /// The alert that fires if this process reports no other.
    pub(super) fn unfinished(&self) -> PostableAlert {
        let description = format!(
            "It started at {}. Its host went down, or alert-on-failure was killed. {}",
            utc(now(), "%F %T UTC"),
            self.output
        );
        self.firing("The job did not finish".to_owned(), description)
    }

    /// The alert for a job that still runs after a stop signal.
    pub(super) fn stopping(&self, signal: i32, stderr: Option<String>) -> PostableAlert {
        let name = signals::name(signal).unwrap_or("a signal");
        self.firing(format!("The job was told to stop by {name}"), self.description(stderr))
    }

    pub(super) fn failed(
        &self,
        end: End,
        stop_signal: Option<i32>,
        stderr: Option<String>,
    ) -> PostableAlert {
        self.firing(end.summary(stop_signal), self.description(stderr))
    }

    pub(super) fn succeeded(&self) -> PostableAlert {
        PostableAlert {
            labels: self.labels.clone(),
            annotations: ApiLabelSet::from([("summary".to_owned(), End::Exited(0).summary(None))]),
            starts_at: None,
            ends_at: Some(ApiTime::utc(now() - RESOLVE_MARGIN)),
            generator_url: String::new(),
        }
    }

    fn description(&self, stderr: Option<String>) -> String {
        let elapsed = self.started.elapsed();
        let seconds = Duration::from_secs(elapsed.as_secs());
        let duration = format_duration(if seconds.is_zero() { elapsed } else { seconds });

        let stderr = stderr.filter(|text| !text.is_empty());
        let stderr = stderr.map(|text| format!(" Its stderr ends with:\n{text}"));
        format!("It ran for {duration}. {}{}", self.output, stderr.unwrap_or_default())
    }

    fn firing(&self, summary: String, description: String) -> PostableAlert {
        let now = now();
        PostableAlert {
            labels: self.labels.clone(),
            annotations: ApiLabelSet::from([
                ("summary".to_owned(), summary),
                ("description".to_owned(), description),
            ]),
            starts_at: Some(ApiTime::utc(now)),
            ends_at: Some(ApiTime::utc(now + FIRING_DURATION)),
            generator_url: String::new(),
        }
    }
}

/// Names the place to which stderr goes.
fn locate_output() -> String {
    let target = std::fs::read_link("/proc/self/fd/2").unwrap_or_default();
    if io::stderr().is_terminal() {
        "Its output went to a terminal.".to_owned()
    } else if target == Path::new("/dev/null") {
        "Its stderr was discarded.".to_owned()
    } else if target.is_absolute() && target.is_file() {
        format!("Its stderr is in {} on its host.", target.display())
    } else {
        "Look for its output in cron's mail, the systemd journal or the container's log.".to_owned()
    }
}
