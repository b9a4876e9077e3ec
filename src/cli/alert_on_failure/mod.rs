//! `tocsin alert-on-failure`: runs a job, and reports its end as an alert.
//!
//! No error here may stop the job or cost its alert. So a step that fails prints a warning, and the
//! run continues without it.

mod flags;
mod job;
mod push;
mod report;
mod signals;
mod spooled;
mod stderr;
mod timing;

use std::ffi::OsString;
use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use self::job::{Job, JobError};
use self::push::Outbox;
use self::report::{End, Report};
use self::signals::Signals;
use self::stderr::{Copier, Tail};
use self::timing::Timing;
use crate::model::printable_line;
use crate::spool::JobResult;

/// How long the alert waits for the stderr of a job that has failed. A process that survives the
/// job, such as a hung command under `su`, can keep it open forever.
const STDERR_TIMEOUT: Duration = Duration::from_secs(5);

const USAGE: &str = "tocsin alert-on-failure [OPTIONS] ALERTNAME [LABEL=VALUE...] -- \
                     [VARIABLE=VALUE...] COMMAND [ARGUMENT...]";

/// Run a cron job, and fire an alert if it fails.
///
/// The alert fires until the job next succeeds, or for a year. It has the job's exit status and
/// duration, but none of its output, arguments or variables. The exit status is passed on.
///
/// Assignments before `--` are the alert's labels, and `instance` defaults to the host name. Those
/// right after `--` are the job's environment variables. Without `--`, an uppercase assignment is a
/// variable. The first word that is no assignment is the command.
///
/// Signals are passed on to the job. SIGHUP, SIGINT, SIGQUIT and SIGTERM also fire the alert at
/// once.
///
/// The alert goes to 127.0.0.1:9095, and waits in /var/spool/tocsin while tocsin is down. For
/// another address, pass --tocsin.url, and put the credentials in TOCSIN_HTTP_CONFIG_FILE.
#[derive(Debug, Default, Args)]
#[command(override_usage = USAGE)]
pub(super) struct AlertOnFailure {
    /// Add the last 1,000 bytes of the job's stderr to the alert. They must hold no secret.
    #[arg(long)]
    include_stderr: bool,
    /// URL of the running tocsin: http://HOST:PORT or unix:PATH. Also read from TOCSIN_URL.
    #[arg(long = "tocsin.url", value_name = "URL")]
    url: Option<String>,
    /// The first one before the alert's name.
    #[arg(skip)]
    unknown_flag: Option<String>,
    #[arg(value_name = "ARGUMENT", required = true, num_args = 2.., hide = true)]
    arguments: Vec<OsString>,
}

impl AlertOnFailure {
    pub(super) fn run(self) -> ExitCode {
        // Catching a signal before the job starts would undo `nohup`. Where the ignored signals are
        // unknown, the job must inherit them first.
        let ignored = signals::ignored();

        // If file descriptors are scarce, starting the job has the first claim to them.
        let reserved = [io::pipe(), io::pipe()];
        let signals = ignored.map(Signals::catch);
        let job = Job::parse(&self.arguments);
        let (copier, pipe) = self.include_stderr.then(start_copier).flatten().unzip();
        let report = Report::start(&job.labels);
        let timing = Timing::start(&job.labels);
        // Only stdin shows a person. In a container, cron's output often goes to a terminal.
        let is_from_terminal = io::stdin().is_terminal();
        let while_running = |alert| JobResult { alert, run: timing.running(), is_from_terminal };
        let outbox =
            Outbox::open(&job.name, self.url.as_deref(), while_running(report.unfinished()));
        drop(reserved);

        let known = self.unknown_flag.map_or(Ok(()), |flag| Err(JobError::UnknownFlag(flag)));
        let child = known.and_then(|()| job.spawn(pipe));
        let mut signals = signals.unwrap_or_else(|| Signals::catch(0));

        // SIGKILL may follow a stop signal before the job has ended.
        let tail = copier.as_ref().map(|copier| &copier.tail);
        let on_stop =
            |signal| outbox.send(&while_running(report.stopping(signal, tail.map(Tail::text))));
        let status = child.and_then(|child| signals.wait(child, on_stop).map_err(JobError::Wait));

        let signal = signals.finish();
        let end = status.map(End::from).unwrap_or_else(|error| {
            warn(&error.to_string());
            End::Exited(error.exit_code())
        });
        let alert = if end == End::Exited(0) && signal.is_none() {
            report.succeeded()
        } else {
            let stderr = copier.as_ref().map(|copier| {
                copier.wait(STDERR_TIMEOUT);
                copier.tail.text()
            });
            report.failed(end, signal, stderr)
        };
        outbox.finish(&JobResult { alert, run: timing.finish(), is_from_terminal });

        // Exiting would kill the surviving processes with SIGPIPE, and lose what a slow reader has
        // not taken yet.
        if let Some(copier) = copier {
            copier.wait(Duration::MAX);
        }
        ExitCode::from(end.exit_code())
    }
}

fn start_copier() -> Option<(Copier, io::PipeWriter)> {
    Copier::start()
        .inspect_err(|error| warn(&format!("cannot read the job's stderr: {error}")))
        .ok()
}

/// Unlike `eprintln!`, this does not panic if the disk is full.
fn warn(message: &str) {
    let line = format!("alert-on-failure: {}\n", printable_line(message));
    drop(io::stderr().write_all(line.as_bytes()));
}
