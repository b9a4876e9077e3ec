//! Keeps this process alive through the signals that stop a job.
//!
//! systemd and a terminal signal every process of the job, including this one. If it died, no alert
//! would fire, and a job that prints during its cleanup would die of SIGPIPE.

use std::io;
use std::time::Duration;

use rustix::process::Signal;
use tokio::runtime::Runtime;
use tokio::signal::unix::{self, SignalKind};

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

#[derive(Default)]
pub(super) struct Signals {
    listeners: Vec<(Signal, unix::Signal)>,
    runtime: Option<Runtime>,
}

impl Signals {
    /// Installs handlers for the life of the process, except for the signals in `ignored`.
    pub(super) fn catch(ignored: u64) -> Self {
        Self::try_catch(ignored).unwrap_or_else(|error| {
            warn(&format!("cannot catch signals: {error}"));
            Self::default()
        })
    }

    fn try_catch(ignored: u64) -> io::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let is_ignored = |signal: Signal| ignored & (1 << (signal.as_raw() - 1)) != 0;
        let listen = |signal: Signal| {
            let _entered = runtime.enter();
            unix::signal(SignalKind::from_raw(signal.as_raw()))
        };

        // While SIGCHLD is ignored, the kernel discards the job's exit status.
        drop(listen(Signal::CHILD)?);
        // This turns output beyond `ulimit -f` into a write error.
        if !is_ignored(Signal::XFSZ) {
            drop(listen(Signal::XFSZ)?);
        }

        let mut listeners = Vec::new();
        for signal in STOP_SIGNALS {
            if !is_ignored(signal) {
                listeners.push((signal, listen(signal)?));
            }
        }
        Ok(Self { listeners, runtime: Some(runtime) })
    }

    /// The number of a stop signal that has arrived.
    pub(super) fn received(&mut self) -> Option<i32> {
        let runtime = self.runtime.as_ref()?;
        runtime.block_on(async {
            // The runtime hands signals to the listeners only while it waits.
            tokio::time::sleep(Duration::from_millis(10)).await;

            for (signal, listener) in &mut self.listeners {
                if tokio::time::timeout(Duration::ZERO, listener.recv()).await.is_ok() {
                    return Some(signal.as_raw());
                }
            }
            None
        })
    }
}
