//! Measures a run, for the order of the job's results.
//!
//! A wrapper that is killed cannot record its end. Suppose that tocsin is down, and later finds its
//! file beside a success. That success resolves the failure only if it ended after the kill. So each
//! run holds one of its job's abstract socket names, which the kernel releases however the run ends.
//! A run that finds no other name in use has ended last. Nothing is ever sent to these sockets.

use std::io::{self, ErrorKind};
use std::os::unix::net::{SocketAddr, UnixDatagram};

use crate::model::{ApiLabelSet, Run, hash_labels};
use crate::spool::{BOOT, uptime};

const MAX_OVERLAPPING_RUNS: usize = 256;

pub(super) struct Timing {
    job: u64,
    /// The socket, and the number in its name.
    held: Option<(UnixDatagram, usize)>,
    began: u64,
}

impl Timing {
    pub(super) fn start(labels: &ApiLabelSet) -> Self {
        let job = hash_labels(&labels.iter().collect());
        let bind = |number| Some((UnixDatagram::bind_addr(&name(job, number).ok()?).ok()?, number));
        Self { job, held: (0..MAX_OVERLAPPING_RUNS).find_map(bind), began: uptime() }
    }

    /// `None` if the boot is unknown.
    pub(super) fn running(&self) -> Option<Run> {
        Some(Run { boot: (*BOOT)?, began: self.began, ended: None, ended_last: false })
    }

    pub(super) fn finish(self) -> Option<Run> {
        let ended_last = self.held.as_ref().is_some_and(|(socket, own)| {
            (0..MAX_OVERLAPPING_RUNS).filter(|number| number != own).all(|number| {
                let connected = name(self.job, number).and_then(|it| socket.connect_addr(&it));
                connected.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
            })
        });
        Some(Run { ended: Some(uptime()), ended_last, ..self.running()? })
    }
}

#[cfg(target_os = "linux")]
fn name(job: u64, number: usize) -> io::Result<SocketAddr> {
    use std::os::linux::net::SocketAddrExt as _;
    SocketAddr::from_abstract_name(format!("tocsin-run-{job:x}-{number}"))
}

#[cfg(not(target_os = "linux"))]
fn name(_job: u64, _number: usize) -> io::Result<SocketAddr> {
    Err(ErrorKind::Unsupported.into())
}
