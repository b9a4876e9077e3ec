//! Resolves the names in `--cluster.peer`.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

/// Delay between attempts at startup.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Further addresses of a name are ignored.
const MAX_ADDRESSES: usize = 1024;

/// Returns the addresses of a name. A name that does not resolve is logged and has none.
pub(super) async fn resolve(peer: String) -> Vec<SocketAddr> {
    match tokio::net::lookup_host(peer.as_str()).await {
        Ok(found) => {
            let canonical =
                |addr: SocketAddr| SocketAddr::new(addr.ip().to_canonical(), addr.port());
            found.take(MAX_ADDRESSES).map(canonical).collect()
        }
        Err(err) => {
            tracing::warn!(component = "cluster", peer, %err, "failed to resolve peer");
            Vec::new()
        }
    }
}

/// Resolves all names concurrently, and passes the addresses of each to `found` as they arrive.
/// Retries until `deadline` if no name resolves. A lookup may run beyond the deadline.
pub(super) async fn resolve_all<F: Future<Output = ()>>(
    peers: &[String],
    deadline: Instant,
    found: impl Fn(Vec<SocketAddr>) -> F,
) {
    loop {
        let mut lookups: JoinSet<_> = peers.iter().cloned().map(resolve).collect();
        let mut is_done = peers.is_empty();
        while let Some(addrs) = lookups.join_next().await {
            let addrs = addrs.unwrap_or_default();
            is_done |= !addrs.is_empty();
            found(addrs).await;
        }
        if is_done || Instant::now() + RETRY_INTERVAL > deadline {
            return;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
