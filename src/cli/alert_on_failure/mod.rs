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

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;

use self::job::{Job, JobError};
use self::output::Output;
use self::report::{End, Report};
use self::signals::Signals;
use crate::model::printable_line;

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
        let job = Job::parse(&self.arguments);
        let (output, pipes) = Output::start();

        // Catching a signal before the job starts would undo `nohup`. Where the ignored signals are
        // unknown, the job must inherit them first.
        let signals = signals::ignored().map(Signals::catch);
        let child = job.spawn(pipes);
        let mut signals = signals.unwrap_or_else(|| Signals::catch(0));

        let status = child.and_then(|mut child| child.wait().map_err(JobError::Wait));
        let signal = signals.received();
        let mut report = match status {
            Ok(status) => Report { end: End::from(status), signal, description: String::new() },
            Err(error) => {
                warn(&error.to_string());
                let description = secrets::redact(&error.to_string());
                Report { end: End::Exited(error.exit_code()), signal, description }
            }
        };

        let write_error = output.wait(OUTPUT_TIMEOUT);
        report.description += &output.tail();
        if let Some(error) = write_error {
            report.add_write_error(&error);
        }
        push::push(&job, &report);

        // Exiting would kill the surviving processes with SIGPIPE, and lose what a slow reader has
        // not taken yet.
        if let Some(error) = output.wait(Duration::MAX)
            && report.add_write_error(&error)
        {
            push::push(&job, &report);
        }
        ExitCode::from(report.end.exit_code())
    }
}

/// Unlike `eprintln!`, this does not panic if the disk is full.
fn warn(message: &str) {
    let line = format!("alert-on-failure: {}\n", printable_line(message));
    drop(std::io::stderr().write_all(line.as_bytes()));
}
