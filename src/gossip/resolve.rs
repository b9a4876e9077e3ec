//! Resolves the names in `--cluster.peer`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::Instant;

/// Delay between attempts at startup.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Further addresses are ignored.
const MAX_ADDRESSES: usize = 1024;

/// Returns all addresses of all names. A name that does not resolve is logged and skipped.
pub(super) async fn resolve(peers: &[String]) -> Vec<SocketAddr> {
    let mut addrs = BTreeSet::new();
    for peer in peers {
        match tokio::net::lookup_host(peer.as_str()).await {
            Ok(found) => {
                addrs.extend(
                    found.map(|addr| SocketAddr::new(addr.ip().to_canonical(), addr.port())),
                );
            }
            Err(err) => tracing::warn!(component = "cluster", peer, %err, "failed to resolve peer"),
        }
    }
    addrs.into_iter().take(MAX_ADDRESSES).collect()
}

/// Retries [`resolve`] until it returns an address or `timeout` expires.
pub(super) async fn wait_for_peers(peers: &[String], timeout: Duration) -> Vec<SocketAddr> {
    let deadline = Instant::now() + timeout;
    loop {
        let addrs = resolve(peers).await;
        if !addrs.is_empty() || peers.is_empty() || Instant::now() + RETRY_INTERVAL > deadline {
            return addrs;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
