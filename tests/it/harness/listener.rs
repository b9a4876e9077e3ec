//! The accept loop of the mock server and the proxy.

use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio_util::task::AbortOnDropHandle;

pub(crate) const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));

/// Closes its port and its connections when it is dropped.
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    _task: AbortOnDropHandle<()>,
}

impl Listener {
    /// Waits until `address` is free. The result of `serve` is ignored, because tests break
    /// connections on purpose.
    pub(super) async fn start<F: Future<Output: Send> + Send + 'static>(
        address: SocketAddr,
        mut serve: impl FnMut(TcpStream) -> F + Send + 'static,
    ) -> Self {
        let bind = || async { TcpListener::bind(address).await.ok() };
        let listener = super::eventually("a free port", bind).await;
        let address = listener.local_addr().expect("a local address");
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream));
            }
        });
        Self { address, _task: AbortOnDropHandle::new(task) }
    }
}
