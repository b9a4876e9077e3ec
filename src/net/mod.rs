//! Networking: listeners, TLS, SMTP, enforcement of the web config file, and the HTTP client.
//!
//! This module knows nothing about alerts. All input from peers is limited in size, files are
//! reread because they can change at runtime, and secrets appear only in requests.

pub(crate) mod blocking;
mod certificate;
mod client;
pub mod clock;
mod error;
mod handshake_signature;
mod host;
mod listen;
mod peer_tls;
mod pem;
mod redact;
mod reread;
mod sigv4;
mod smtp;
#[cfg(test)]
pub(crate) mod testing;
mod token_cache;
#[cfg(test)]
pub(crate) use smtp::mock as smtp_mock;
mod tls_versions;
mod web;

#[cfg(feature = "internals")]
pub use self::certificate::alternative_names;
pub use self::client::{
    ClientOptions, HttpClient, Redirect, Request, Response, SendError, StreamedResponse,
};
pub(crate) use self::client::{TokenSource, authority, status_text};
pub use self::error::NetError;
pub use self::host::host_name;
#[cfg(target_os = "linux")]
pub(crate) use self::listen::socket_owner;
pub use self::listen::{
    ActiveRequest, Activity, ClientSocket, Connection, ConnectionLimit, ListenAddress, Listener,
    Peer, SocketOptions, systemd_listeners,
};
pub(crate) use self::listen::{group_id, group_name, is_in_group, unmapped_user};
pub use self::peer_tls::PeerTls;
pub use self::redact::Redactor;
pub(crate) use self::reread::Rereader;
pub(crate) use self::sigv4::{clean_path, element as xml_element};
#[cfg(feature = "internals")]
pub use self::smtp::deliver_over;
pub(crate) use self::smtp::xoauth2_response;
pub use self::smtp::{
    Accepted, Credentials, Envelope, RejectedRecipient, SmtpError, SmtpServer, SmtpTimeouts,
    deliver,
};
pub use self::web::{HandshakeError, UserSource, WebError, WebSettings};
