//! Tells the check and the history whose pushes `--web.config.file` lets in, and whose get a 401.

use std::net::SocketAddr;
use std::sync::Arc;

use http::{HeaderValue, Request};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use super::access::{Loopback, user_of};
use super::refusals::LogLimit;
use crate::check::{CheckHandle, LocalSender};
use crate::daemon::{Handle, clock};
use crate::model::LabelSet;
use crate::net::Peer;

/// The user at the other end of a connection, who is looked up at most once.
#[derive(Debug)]
pub(crate) struct ClientUser {
    peer: Peer,
    listener: Option<SocketAddr>,
    user: OnceCell<Option<u32>>,
}

impl ClientUser {
    pub(crate) fn new(peer: Peer, listener: Option<SocketAddr>) -> Arc<Self> {
        Arc::new(Self { peer, listener, user: OnceCell::new() })
    }

    /// `None` for a client on another host.
    async fn get(&self) -> Option<u32> {
        let client = match self.peer {
            Peer::Unix { uid, .. } => return Some(uid),
            Peer::Tcp(client) => client,
        };
        let mut server = self.listener.filter(|_| client.ip().to_canonical().is_loopback())?;
        if server.ip().is_unspecified() {
            server.set_ip(client.ip());
        }
        *self.user.get_or_init(|| user_of(Loopback { client, server })).await
    }
}

/// Who has sent a push.
pub(crate) struct PushSender {
    user: Arc<ClientUser>,
    agent: Option<HeaderValue>,
}

impl PushSender {
    pub(crate) fn of<B>(request: &Request<B>) -> Option<Self> {
        let agent = request.headers().get(http::header::USER_AGENT).cloned();
        Some(Self { user: Arc::clone(request.extensions().get()?), agent })
    }

    async fn local(&self) -> Option<LocalSender> {
        let agent = self.agent.as_ref().and_then(|agent| agent.to_str().ok());
        LocalSender::new(self.user.get().await?, agent.unwrap_or_default())
    }

    pub(crate) async fn note_admitted(&self, check: &CheckHandle, has_login: bool) {
        if (has_login || check.logins.has_denials())
            && let Some(sender) = self.local().await
        {
            check.logins.admit(sender, has_login);
        }
    }

    /// `client` describes the sender. Anyone can cause a 401, so `limit` keeps them from filling the history.
    pub(crate) async fn note_denied(
        &self,
        daemon: &Handle,
        check: &CheckHandle,
        client: &str,
        limit: &LogLimit<()>,
    ) {
        let now = clock::now();
        daemon.pushes.record_denial(now);
        if limit.admit((), Instant::now()).is_some() {
            let reason = format!("{client} has no password that --web.config.file accepts");
            daemon.record_rejected(std::iter::once((LabelSet::default(), reason)), 401, now);
        }
        if let Some(sender) = self.local().await {
            check.logins.deny(&sender, now);
        }
    }
}
