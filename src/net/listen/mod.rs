//! Listening sockets: TCP, Unix and systemd socket activation.
//!
//! A bound [`Listener`] never fails: accept errors are logged and retried with backoff. A
//! [`ConnectionLimit`] caps the number of open connections.

mod address;
mod connection;
mod groups;
mod limit;
mod listener;
#[cfg(target_os = "linux")]
mod owner;
#[cfg(test)]
mod tests;
mod unix;

pub use address::ListenAddress;
pub(super) use connection::Stream;
pub use connection::{ClientSocket, Connection, Peer};
pub(crate) use groups::{group_id, group_name, is_in_group, unmapped_user};
pub use limit::{ActiveRequest, Activity, ConnectionLimit};
pub use listener::{Listener, systemd_listeners};
#[cfg(target_os = "linux")]
pub(crate) use owner::socket_owner;
pub use unix::SocketOptions;
