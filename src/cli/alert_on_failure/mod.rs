//! `tocsin alert-on-failure`: runs a job, and reports its end as an alert.
//!
//! No error here may stop the job or cost its alert. So a step that fails prints a warning, and the
//! run continues without it.

mod job;
mod output;
mod push;
mod report;
mod secrets;
mod signals;
mod typos;

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use self::job::{Job, JobError};
use self::output::Output;
use self::push::push;
use self::report::{End, Report};
use self::signals::Signals;
use crate::model::printable_line;
use crate::net::now;

/// How long the alert waits for the output of a job that has exited. A process that survives the
/// job, such as a hung command under `su`, can keep the output open forever.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

const USAGE: &str = "tocsin alert-on-failure ALERTNAME [LABEL=VALUE...] -- [VARIABLE=VALUE...] \
                     COMMAND [ARGUMENT...]";

/// Run a cron job, and fire an alert if it fails.
///
/// The alert fires until the job next succeeds, or for a year. It has the last 1,000 bytes of the
/// job's output. The output and the exit status are passed on, also if tocsin is down.
///
/// SIGHUP, SIGINT, SIGQUIT and SIGTERM fire the alert at once, and are passed on to the job.
///
/// Assignments before `--` are the alert's labels, and `instance` defaults to the host name. Those
/// right after `--` are the job's environment variables.
///
/// Always write `--`. Without it, an uppercase assignment prints a warning, and sets the variable
/// only if it is unset. It is also a label, unless its name contains PASSW, SECRET or TOKEN.
///
/// The alert goes to 127.0.0.1:9095, or to TOCSIN_URL, with the credentials in
/// TOCSIN_HTTP_CONFIG_FILE. If that fails for 30s, amtool's configuration file is tried too.
#[derive(Debug, Args)]
#[command(override_usage = USAGE)]
pub(super) struct AlertOnFailure {
    #[arg(value_name = "ARGUMENT", required = true, num_args = 2.., hide = true)]
    arguments: Vec<OsString>,
}

impl AlertOnFailure {
    /// Recognizes a command line that runs a job. It must bypass the flag parser, which would drop
    /// the `--` and interpret the job's flags.
    pub(super) fn recognize(command_line: &[OsString]) -> Option<Self> {
        match command_line {
            [_, command, arguments @ ..]
                if command == "alert-on-failure" && arguments.len() > 1 =>
            {
                Some(Self { arguments: arguments.to_vec() })
            }
            _ => None,
        }
    }

    pub(super) fn run(self) -> ExitCode {
        // Catching a signal before the job starts would undo `nohup`. Where the ignored signals are
        // unknown, the job must inherit them first.
        let ignored = signals::ignored();

        // If file descriptors are scarce, starting the job has the first claim to them.
        let reserved = [io::pipe(), io::pipe()];
        let signals = ignored.map(Signals::catch);
        let job = Job::parse(&self.arguments);
        let (output, pipes) = Output::start();
        drop(reserved);

        let child = job.spawn(pipes);
        let mut signals = signals.unwrap_or_else(|| Signals::catch(0));

        // SIGKILL may follow a stop signal before the job has ended.
        let tails = output.tails();
        let on_stop = |signal| push(&job, &report::stopping(&job, signal, tails.text(), now()));
        let status = child.and_then(|child| signals.wait(child, on_stop).map_err(JobError::Wait));

        let signal = signals.finish();
        let mut report = match status {
            Ok(status) => Report { end: End::from(status), signal, description: String::new() },
            Err(error) => {
                warn(&error.to_string());
                let description = secrets::redact(&error.to_string());
                Report { end: End::Exited(error.exit_code()), signal, description }
            }
        };

        let write_error = output.wait(OUTPUT_TIMEOUT);
        report.description += &tails.text();
        if let Some(error) = write_error {
            report.add_write_error(&error);
        }
        push(&job, &report.alert(&job, now()));

        // Exiting would kill the surviving processes with SIGPIPE, and lose what a slow reader has
        // not taken yet.
        if let Some(error) = output.wait(Duration::MAX)
            && report.add_write_error(&error)
        {
            push(&job, &report.alert(&job, now()));
        }
        ExitCode::from(report.end.exit_code())
    }
}

/// Unlike `eprintln!`, this does not panic if the disk is full.
fn warn(message: &str) {
    let line = format!("alert-on-failure: {}\n", printable_line(message));
    drop(io::stderr().write_all(line.as_bytes()));
}
