//! Keeps this process alive through the signals that would end it, and passes them on.
//!
//! If this process died, the job's status would be lost. The job does not always get the signal
//! too. Docker and supervisord signal only their main process, and `timeout` leaves the process
//! group that gets a terminal's Ctrl-C.

use std::io;
use std::process::{Child, Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread::{self, Scope};

use rustix::io::retry_on_intr;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, getpgid, getpgrp, getpid, kill_process, waitid,
};
use signal_hook::consts::FORBIDDEN;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithOrigin;
use signal_hook::low_level::siginfo::Origin;

use super::warn;

/// After one of these, the alert fires whatever the job's status.
const STOP_SIGNALS: [Signal; 4] = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];

/// These end no process, so they keep their default action.
const HARMLESS: [Signal; 7] = [
    Signal::CHILD,
    Signal::CONT,
    Signal::TSTP,
    Signal::TTIN,
    Signal::TTOU,
    Signal::URG,
    Signal::WINCH,
];
/// The last real-time signal of Linux.
const MAX_SIGNAL: i32 = 64;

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

fn is_among(signals: &[Signal], number: i32) -> bool {
    signals.iter().any(|signal| signal.as_raw() == number)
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
    /// `None` if no signal can be caught.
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
        // While SIGCHLD is ignored, the kernel discards the job's exit status.
        signal_hook::flag::register(Signal::CHILD.as_raw(), Arc::new(AtomicBool::new(false)))?;

        let incoming = SignalsInfo::new(std::iter::empty::<i32>())?;
        for signal in 1..=MAX_SIGNAL {
            // Safe code cannot handle SIGILL, SIGFPE or SIGSEGV. The spool reports such a death.
            let is_fatal = !is_among(&HARMLESS, signal) && !FORBIDDEN.contains(&signal);
            if is_fatal && ignored & (1 << (signal - 1)) == 0 {
                // The C library reserves a few numbers.
                drop(incoming.add_signal(signal));
            }
        }
        Ok(incoming)
    }

    /// Waits for the job, and passes signals on to it. The first stop signal also calls
    /// `on_stop`, which has returned when this does.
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
                    if received.is_none() && is_among(&STOP_SIGNALS, origin.signal) {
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
        self.received.or_else(|| {
            let mut pending = self.incoming?.pending().map(|origin| origin.signal);
            pending.find(|signal| is_among(&STOP_SIGNALS, *signal))
        })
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
    let sender = origin.process.and_then(|process| Pid::from_raw(process.pid));
    // A write of this process has failed, for example beyond `ulimit -f`.
    if sender == Some(getpid()) {
        return;
    }

    let went_to_group = match origin.process {
        // The job has run `kill 0`.
        Some(_) => sender == Some(job),
        // A terminal's keys signal the whole group, but a hangup can go to the session leader alone.
        None => is_among(&[Signal::INT, Signal::QUIT], origin.signal),
    };
    if went_to_group && getpgid(Some(job)) == Ok(getpgrp()) {
        return;
    }

    if let Err(error) = send(origin.signal, job) {
        warn(&format!("cannot pass a signal on to the job: {error}"));
    }
}

fn send(number: i32, job: Pid) -> io::Result<()> {
    if let Some(signal) = Signal::from_named_raw(number) {
        return Ok(kill_process(job, signal)?);
    }

    // Safe code cannot name a real-time signal.
    let kill = format!("kill -{number} {}", job.as_raw_nonzero());
    Command::new("/bin/sh").args(["-c", &kill]).status().map(drop)
}
