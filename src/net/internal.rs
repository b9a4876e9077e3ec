//! Items for the other modules. They are not public API unless `client` re-exports them.

#[cfg(feature = "internals")]
pub use super::certificate::alternative_names;
pub use super::client::{
    ClientOptions, HttpClient, Redirect, Request, Response, SendError, StreamedResponse,
};
pub(crate) use super::client::{TokenSource, authority, status_text};
pub(crate) use super::clock::now;
pub use super::error::NetError;
pub use super::host::host_name;
#[cfg(target_os = "linux")]
pub(crate) use super::listen::socket_owner;
pub use super::listen::{
    ActiveRequest, Activity, ClientSocket, Connection, ConnectionLimit, ListenAddress, Listener,
    Peer, SocketOptions, systemd_listeners,
};
pub(crate) use super::listen::{group_id, group_name, is_in_group};
pub use super::peer_tls::PeerTls;
pub use super::redact::Redactor;
pub(crate) use super::reread::Rereader;
pub(crate) use super::sigv4::{clean_path, element as xml_element};
#[cfg(feature = "internals")]
pub use super::smtp::deliver_over;
pub(crate) use super::smtp::xoauth2_response;
pub use super::smtp::{
    Accepted, Credentials, Envelope, RejectedRecipient, SmtpError, SmtpServer, SmtpTimeouts,
    deliver,
};
pub use super::web::{HandshakeError, UserSource, WebError, WebSettings};
