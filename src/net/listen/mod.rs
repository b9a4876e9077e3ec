//! Listening sockets: TCP, Unix and systemd socket activation.
//!
//! A bound [`Listener`] never fails: accept errors are logged and retried with backoff. A
//! [`ConnectionLimit`] caps the number of open connections.

mod address;
mod connection;
mod limit;
mod listener;
#[cfg(test)]
mod tests;
mod unix;

pub use address::ListenAddress;
pub(super) use connection::Stream;
pub use connection::{ClientSocket, Connection, Peer};
pub use limit::{ActiveRequest, Activity, ConnectionLimit};
pub use listener::{Listener, systemd_listeners};
pub use unix::SocketOptions;
