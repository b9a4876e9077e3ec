//! The spool, in which `tocsin alert-on-failure` keeps a job's result until tocsin has accepted it.
//!
//! Suppose that the host loses power during a job. No process is left to report that. So the
//! wrapper writes "the job did not finish" to a file before the job starts, and appends the real
//! result afterwards. Each line is the body of a push, and the last complete one counts.
//!
//! The wrapper locks its file, and deletes it once its own push is accepted. The kernel releases the
//! lock however the wrapper dies. tocsin takes the files that it can lock, oldest result first.
//! Each result says when its run began and ended, and `boots` orders the runs of different boots.
//!
//! The directory belongs to tocsin's user, and has mode 3733. So a user can add a file, but can
//! neither list the random names nor remove another user's file.

mod boots;
mod reader;
mod released;
mod result;
mod status;
mod writer;

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use url::Host;

pub(crate) use self::boots::{BOOT, uptime};
pub(crate) use self::reader::{Content, Reader, SpoolError};
pub(crate) use self::result::{FIRING_DURATION, JobResult, RESOLVE_MARGIN, Stamp, restore_times};
pub(crate) use self::status::Status;
pub(crate) use self::writer::{RunFile, Unsynced};
use crate::model::Endpoint;
use crate::net::Listener;

pub(crate) const DIRECTORY: &str = "/var/spool/tocsin";
/// The query parameter with which a push names its file.
pub(crate) const RUN_PARAMETER: &str = "run";

const DEFAULT_SOCKET: &str = "/run/tocsin/tocsin.sock";
/// Enough for a job that runs every minute while tocsin is down for six days.
const MAX_RUNS_PER_USER: usize = 10_000;
const MAX_FILE_BYTES: usize = 64 << 10;

/// Returns true if a push goes to a default address. No tocsin would take the file of another.
pub(crate) fn serves(endpoint: &Endpoint, default: SocketAddr) -> bool {
    if let Some(socket) = endpoint.unix_socket() {
        return socket == Path::new(DEFAULT_SOCKET);
    }
    let url = endpoint.url("");
    matches!(url.host(), Some(Host::Domain("localhost") | Host::Ipv4(Ipv4Addr::LOCALHOST)))
        && url.port() == Some(default.port())
}

/// The default address at which jobs reach this tocsin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DefaultAddress {
    /// Every local user can connect.
    Port,
    /// Only the socket's group can connect.
    SocketOnly,
}

impl DefaultAddress {
    /// `None` for a second tocsin, which must leave the spool alone.
    pub(crate) fn among(listeners: &[Listener], default: SocketAddr) -> Option<Self> {
        let has_port = listeners.iter().filter_map(Listener::local_addr).any(|address| {
            let is_everywhere = address.ip().is_unspecified();
            address == default || (is_everywhere && address.port() == default.port())
        });
        if has_port {
            return Some(Self::Port);
        }

        let socket = format!("unix:{DEFAULT_SOCKET}");
        listeners.iter().any(|listener| listener.address() == socket).then_some(Self::SocketOnly)
    }
}
