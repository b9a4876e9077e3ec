//! Keeps a sidecar's loopback port from giving more than its Unix socket.
//!
//! Every local user can connect to the port, including a web server that has been broken into. Such
//! an *outside user* may push, because jobs run as any user. But it must not read other users'
//! alerts, or create a silence that tocsin hands to Alertmanager with its own credentials. Nor may its push
//! end another user's alert, which the engine decides.
//!
//! A website can reach the port too, through a member's browser, if it points its own name at
//! 127.0.0.1 (DNS rebinding). So a request with a foreign `Host` also counts as an outside user's.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::OnceCell;

use super::route::Route;
use crate::api::v1::operations::is_verbose;
use crate::engine::Pusher;
use crate::net::{NetError, Rereader, group_id, group_name, is_in_group, unmapped_user};

const ROOT: u32 = 0;
/// A push waits no longer for the ID of its user.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(2);

/// The two ends of a connection to a loopback listener.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Loopback {
    pub(crate) client: SocketAddr,
    pub(crate) server: SocketAddr,
}

/// Root, tocsin's user, and the group of its socket.
#[derive(Debug)]
pub struct Members {
    user: u32,
    group: u32,
    group_name: String,
    /// In a user namespace, the ID as which every unmapped user appears.
    unmapped: Option<u32>,
    rereader: Rereader,
}

/// Returns true if an outside user may make this request. Every other route is closed.
pub(crate) fn is_open(route: Route, query: Option<&str>) -> bool {
    match route {
        Route::PostAlerts | Route::PostAlertsV1 | Route::Healthy | Route::Metrics => true,
        // The details name alerts and receivers.
        Route::Ready => !is_verbose(query),
        _ => false,
    }
}

impl Members {
    /// `socket_group` is `--web.socket-group`, which defaults to the process's group.
    ///
    /// # Errors
    ///
    /// The group does not exist.
    pub fn new(socket_group: Option<&str>) -> Result<Self, NetError> {
        let own_group = rustix::process::getegid().as_raw();
        let group = socket_group.map_or(Ok(own_group), group_id)?;
        Ok(Self {
            user: rustix::process::geteuid().as_raw(),
            group,
            group_name: group_name(group),
            unmapped: unmapped_user(),
            rereader: Rereader::default(),
        })
    }

    /// Returns the reason to reject a client, or `None` for a member.
    pub(crate) async fn check(&self, connection: Loopback) -> Option<String> {
        let name = &self.group_name;
        let who = match owner(connection).await {
            Ok(user) if self.includes(user).await => return None,
            Ok(user) if Some(user) == self.unmapped => format!(
                "In tocsin's user namespace, user {user} may be any user of the host. Use its Unix \
                 socket, or a login."
            ),
            Ok(_) if self.group == 0 => "To let others in, set --web.socket-group.".to_owned(),
            Ok(user) => {
                format!("User {user} is not in it. To join it, run: sudo usermod -aG {name} USER")
            }
            Err(error) => {
                format!(
                    "tocsin cannot identify this client ({error}). Use its Unix socket, or a login."
                )
            }
        };
        Some(format!("Only root, tocsin's user and the group {name} may do this. {who}"))
    }

    /// Who pushes over this connection.
    pub(crate) async fn identify(&self, connection: Loopback) -> Pusher {
        match tokio::time::timeout(IDENTIFY_TIMEOUT, owner(connection)).await {
            Ok(Ok(user)) => self.pusher(user).await,
            Ok(Err(_)) | Err(_) => Pusher::Unidentified,
        }
    }

    pub(crate) async fn pusher(&self, user: u32) -> Pusher {
        if self.includes(user).await { Pusher::Member(user) } else { Pusher::Outside(user) }
    }

    /// Reads the files each time, so that a change of the group applies at once.
    async fn includes(&self, user: u32) -> bool {
        let group = self.group;
        let is_listed = self.rereader.run("/etc/group", move || is_in_group(user, group));
        Some(user) != self.unmapped
            && (user == ROOT || user == self.user || is_listed.await == Some(true))
    }
}

/// The client's user ID, unless it may be anyone's.
pub(super) async fn user_of(connection: Loopback) -> Option<u32> {
    static UNMAPPED: OnceCell<Option<u32>> = OnceCell::const_new();
    let read = || async { tokio::task::spawn_blocking(unmapped_user).await.ok().flatten() };
    let unmapped = *UNMAPPED.get_or_init(read).await;

    let user = tokio::time::timeout(IDENTIFY_TIMEOUT, owner(connection)).await.ok()?.ok();
    user.filter(|_| cfg!(target_os = "linux") && user != unmapped)
}

/// The client's user ID.
#[cfg(target_os = "linux")]
async fn owner(connection: Loopback) -> std::io::Result<u32> {
    let Loopback { client, server } = connection;
    // The first lookup may wait for the kernel to load a module.
    tokio::task::spawn_blocking(move || crate::net::socket_owner(client, server)).await?
}

/// Other systems do not report the client's user, so every user has full access.
#[cfg(not(target_os = "linux"))]
async fn owner(Loopback { client: _client, server: _server }: Loopback) -> std::io::Result<u32> {
    Ok(ROOT)
}
