//! Keeps this process alive through the signals that stop a job, and passes them on.
//!
//! If this process died, no alert would fire, and a job that prints during its cleanup would die of
//! SIGPIPE. The job does not always get the signal too. Docker and supervisord signal only their
//! main process, and `timeout` leaves the process group that gets a terminal's Ctrl-C.

use std::io;
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread::{self, Scope};

use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, getpgid, getpgrp, kill_process, waitid};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use signal_hook::low_level::siginfo::Origin;

use super::warn;

/// After one of these, the alert fires whatever the job's status.
const STOP_SIGNALS: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];

/// The signals that commonly end a process.
const NAMES: [(Signal, &str); 11] = [
    (Signal::HUP, "SIGHUP"),
    (Signal::INT, "SIGINT"),
    (Signal::QUIT, "SIGQUIT"),
    (Signal::ILL, "SIGILL"),
    (Signal::ABORT, "SIGABRT"),
    (Signal::BUS, "SIGBUS"),
    (Signal::KILL, "SIGKILL"),
    (Signal::SEGV, "SIGSEGV"),
    (Signal::PIPE, "SIGPIPE"),
    (Signal::TERM, "SIGTERM"),
    (Signal::XFSZ, "SIGXFSZ"),
];

pub(super) fn name(number: i32) -> Option<&'static str> {
    NAMES.iter().find(|(signal, _)| signal.as_raw() == number).map(|(_, name)| *name)
}

/// The signals that this process ignores, with bit 0 for signal 1. Only Linux shows them without
/// unsafe code.
///
/// SIGPIPE cannot be passed on to the job: Rust ignores it before `main`, which erases the caller's
/// choice, and restores the default in every child.
pub(super) fn ignored() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u64::from_str_radix(mask.trim(), 16).ok()
}

pub(super) struct Signals {
    /// `None` if the stop signals cannot be caught.
    incoming: Option<SignalsInfo<WithOrigin>>,
    /// The first stop signal.
    received: Option<i32>,
}

impl Signals {
    /// Installs handlers for the life of the process, except for the signals in `ignored`.
    pub(super) fn catch(ignored: u64) -> Self {
        let incoming = Self::try_catch(ignored)
            .inspect_err(|error| warn(&format!("cannot catch signals: {error}")));
        Self { incoming: incoming.ok(), received: None }
    }

    fn try_catch(ignored: u64) -> io::Result<SignalsInfo<WithOrigin>> {
        let is_wanted = |signal: &i32| ignored & (1 << (signal - 1)) == 0;
        let discard =
            |signal| signal_hook::flag::register(signal, Arc::new(AtomicBool::new(false)));

        // While SIGCHLD is ignored, the kernel discards the job's exit status.
        discard(Signal::CHILD.as_raw())?;
        // This turns output beyond `ulimit -f` into a write error.
        if is_wanted(&Signal::XFSZ.as_raw()) {
            discard(Signal::XFSZ.as_raw())?;
        }

        SignalsInfo::new(STOP_SIGNALS.map(Signal::as_raw).into_iter().filter(is_wanted))
    }

    /// Waits for the job, and passes stop signals on to it. The first one also calls `on_stop`,
    /// which has returned when this does.
    pub(super) fn wait(
        &mut self,
        mut job: Child,
        on_stop: impl Fn(i32) + Sync,
    ) -> io::Result<ExitStatus> {
        let Self { incoming: Some(incoming), received } = self else { return job.wait() };
        let (pid, handle, on_stop) = (Pid::from_child(&job), incoming.handle(), &on_stop);

        thread::scope(|scope| {
            spawn(scope, move || {
                for origin in incoming.forever() {
                    pass_on(&origin, pid);
                    if received.is_none() {
                        *received = Some(origin.signal);
                        // A push can take long, and must not hold up the next signal.
                        spawn(scope, move || on_stop(origin.signal));
                    }
                }
            });

            // The job stays a zombie, so that a late signal cannot hit a new process with its ID.
            let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            let exited = retry_on_intr(|| waitid(WaitId::Pid(pid), options));
            handle.close();
            exited
        })?;
        job.wait()
    }

    /// The first stop signal that has arrived. Later ones have no effect.
    pub(super) fn finish(self) -> Option<i32> {
        self.received.or_else(|| Some(self.incoming?.pending().next()?.signal))
    }
}

/// Unlike [`Scope::spawn`], this does not panic at the limit of processes.
fn spawn<'scope>(scope: &'scope Scope<'scope, '_>, work: impl FnOnce() + Send + 'scope) {
    if let Err(error) = thread::Builder::new().spawn_scoped(scope, work) {
        warn(&format!("cannot handle signals while the job runs: {error}"));
    }
}

/// Many programs skip their cleanup at a second Ctrl-C. So a job does not get a signal that it is
/// known to have already. Of another process's signal, the other recipients are unknown.
fn pass_on(origin: &Origin, job: Pid) {
    let Some(signal) = Signal::from_named_raw(origin.signal) else { return };
    let went_to_group = match origin.process {
        // The job has run `kill 0`.
        Some(sender) => sender.pid == job.as_raw_nonzero().get(),
        // A terminal signals the whole group, but a hangup can go to the session leader alone.
        None => signal != Signal::HUP,
    };
    if went_to_group && getpgid(Some(job)) == Ok(getpgrp()) {
        return;
    }

    if let Err(error) = kill_process(job, signal) {
        warn(&format!("cannot pass a signal on to the job: {error}"));
    }
}
