//! Turns the end of a job into an alert.

use std::io::{self, ErrorKind};
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Signal;

use super::job::Job;
use super::{signals, warn};
use crate::client::{ApiLabelSet, ApiTime, PostableAlert, Timestamp};

/// Long enough that the alert of a rare job does not time out between runs.
const FIRING_DURATION: Duration = Duration::from_secs(365 * 24 * 60 * 60);
/// A resolve is dated this much earlier, in case this host's clock is ahead.
const CLOCK_MARGIN: Duration = Duration::from_secs(60);

/// The status of `timeout` after it has stopped its command.
const TIMED_OUT: u8 = 124;
/// A shell adds this to the number of the signal that killed a command.
const KILLED_OFFSET: i32 = 128;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    Exited(u8),
    Killed(i32),
    /// The job succeeded, but its stdout could not be written.
    OutputLost(ErrorKind),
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
            Self::OutputLost(ErrorKind::BrokenPipe) => {
                Self::Killed(Signal::PIPE.as_raw()).exit_code()
            }
            Self::OutputLost(_) => 1,
        }
    }
}

pub(super) struct Report {
    pub(super) end: End,
    /// A stop signal that this process received while the job ran.
    pub(super) signal: Option<i32>,
    pub(super) description: String,
}

impl Report {
    /// Returns true if the error turns a success into a failure.
    pub(super) fn add_write_error(&mut self, error: &io::Error) -> bool {
        let message = format!("could not write the job's output: {error}");
        if error.kind() != ErrorKind::BrokenPipe {
            warn(&message);
        }
        if self.end != End::Exited(0) {
            return false;
        }

        self.end = End::OutputLost(error.kind());
        self.description = format!("alert-on-failure: {message}");
        true
    }

    pub(super) fn alert(&self, job: &Job, now: Timestamp) -> PostableAlert {
        if self.end != End::Exited(0) || self.signal.is_some() {
            return firing(job, self.summary(), self.description.clone(), now);
        }
        resolved(job, self.summary(), now)
    }

    fn summary(&self) -> String {
        let mut parts = vec![format!("The job exited with status {}", self.end.exit_code())];
        if let Some(name) = self.signal.and_then(signals::name) {
            parts.push(format!("after {name}"));
        }
        if let Some(cause) = self.cause() {
            parts.push(format!("({cause})"));
        }
        parts.join(" ")
    }

    /// What the exit status means.
    fn cause(&self) -> Option<String> {
        match self.end {
            End::Exited(TIMED_OUT) => Some("timed out".to_owned()),
            // A script passes on the status of its killed command, but may also have chosen it.
            End::Exited(code) => {
                let name = signals::name(i32::from(code) - KILLED_OFFSET)?;
                Some(format!("probably killed by {name}"))
            }
            End::Killed(signal) if self.signal == Some(signal) => Some("killed".to_owned()),
            End::Killed(signal) => match signals::name(signal) {
                Some(name) => Some(format!("killed by {name}")),
                None => Some(format!("killed by signal {signal}")),
            },
            End::OutputLost(_) => Some("its output could not be written".to_owned()),
        }
    }
}

/// The alert for a job that still runs after a stop signal.
pub(super) fn stopping(job: &Job, signal: i32, output: String, now: Timestamp) -> PostableAlert {
    let name = signals::name(signal).unwrap_or("a signal");
    firing(job, format!("The job was told to stop by {name}"), output, now)
}

fn resolved(job: &Job, summary: String, now: Timestamp) -> PostableAlert {
    PostableAlert {
        labels: job.labels.clone(),
        annotations: ApiLabelSet::from([("summary".to_owned(), summary)]),
        starts_at: None,
        ends_at: Some(ApiTime::utc(now - CLOCK_MARGIN)),
        generator_url: String::new(),
    }
}

fn firing(job: &Job, summary: String, description: String, now: Timestamp) -> PostableAlert {
    let mut alert = resolved(job, summary, now);
    alert.annotations.insert("description".to_owned(), description);
    alert.starts_at = Some(ApiTime::utc(now));
    alert.ends_at = Some(ApiTime::utc(now + FIRING_DURATION));
    alert
}
